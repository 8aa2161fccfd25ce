"""Builds the retained messages that show each workload's plan and the loans of a node.

ResourceManager reads in a plan what the workload lacks, borrows or has as preallocation. What it would give to
others is only copied from its agent's status.
"""

from collections.abc import Iterable
from typing import Final

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement import tuning
from components.policy_manager.output.messages import joined
from components.policy_manager.output.shortages import why_no_room
from components.policy_manager.rules import permit, weights
from components.policy_manager.rules.background import why_not_borrowing
from components.policy_manager.rules.degradation import next_limit
from components.policy_manager.rules.leak import course_of
from components.policy_manager.rules.plan import WorkloadPlan
from components.policy_manager.rules.ranges import (
    ANNOUNCED,
    ANNOUNCED_OVER,
    BORROWS,
    LimitChoice,
    announced_raise,
    baseline_in_mode,
    cap,
    floor,
    preallocation_target,
    used_preallocation,
    why_not_preallocated,
)
from schemas.codec import TEXT_LENGTH_MAX
from schemas.enums import CauseType, Reason
from schemas.limits import KINDS, ROOMS, Limits, amount_of
from schemas.messages.allocation import Leak, ModeCap, Rising, WorkloadDemand
from schemas.messages.announcements import AnnouncedPeak
from schemas.messages.instant import LimitStatus
from schemas.messages.scaling import LOANS_MAX, Loan

RATE_DEADBAND: Final = 0.2
"""The rate of rising memory usage is published again when it has changed by this share."""
ATTENTION_AFTER: Final = 2
"""A limit needs attention after this many refusals in a row.

A first refusal is usually a race, for example when ResourceManager has not heard of a new mode yet.
"""


def demand(facts: Facts, name: str) -> LimitChoice:
    """Return the limit that a workload would have on an empty node, without unused preallocation."""
    limit = facts.limits[name]
    mark = facts.mark(name)
    guaranteed = floor(facts, name)
    if name == WEIGHT:
        return weights.weight(facts)
    if name == CPU_LIMIT and facts.borrows:
        return LimitChoice(limit, CauseType.LEND, BORROWS)
    if _is_held_back(facts, name):
        return LimitChoice(
            max(guaranteed.limit, facts.need(name) or next_limit(facts, name)), CauseType.PERF, mark.why
        )
    if choice := cap(facts, name) or announced_raise(facts, name):
        return choice
    kept = LimitChoice(min(limit, mark.earned) if mark.preallocated else limit, CauseType.PERF, mark.why)
    used = LimitChoice(used_preallocation(facts, name), CauseType.PERF, "it uses this much of its preallocation")
    if name in facts.requested and guaranteed.limit < limit and not facts.is_raised(name):
        kept = kept._replace(why=f"{guaranteed.why}; its memory returns when it is no longer used")
    elif facts.is_raised_for_announcement(name):
        returning = f"{ANNOUNCED_OVER}; its {KINDS[name].noun} returns when it is no longer used"
        kept = kept._replace(why=ANNOUNCED if facts.announced(name) else returning)
    elif name == CPU_LIMIT and facts.peak_need and not facts.late and mark.cause is CauseType.PERF:
        kept = kept._replace(why=f"its peaks need {KINDS[name].show(facts.peak_need)} CPU")
    return max(guaranteed, kept, used, key=lambda part: part.limit)


def _is_held_back(facts: Facts, name: str) -> bool:
    """Return whether a workload asks for more than it has, or would if its node had room."""
    episode = facts.episode
    is_short = name in episode.short - episode.given_up and (name in episode.denied or facts.refusal(name))
    return facts.paused is None and bool(facts.need(name) or is_short)


def demand_of(node: Node, plan: WorkloadPlan, before: WorkloadDemand | None) -> WorkloadDemand | None:
    """Build the retained message that shows a workload's plan. `before` is the message that is retained now.

    It is None if there is nothing to show: the workload is in time at its baseline, and has no special role.
    """
    facts = plan.facts
    baseline = _baselines(plan.facts)
    demands = {name: demand(facts, name) for name in baseline}
    wanted = {name: part.limit for name, part in demands.items()}
    preallocated = {
        name: max(0, facts.limits[name] - wanted[name]) for name in ROOMS if facts.is_preallocated(name)
    }
    # From here on, a limit does not include its unused preallocation.
    limits = {name: limit - preallocated.get(name, 0) for name, limit in facts.limits.items()}
    changed = [name for name in baseline if limits[name] != baseline[name] or wanted[name] != baseline[name]]
    course = course_of(facts, plan.workload.outgrown_mib)
    attention = _attention(plan, course.leak)
    mode_cap = _mode_cap(facts)
    is_raising = _awaited_memory(plan.workload)
    if not (changed or is_raising or attention or course.rising or mode_cap or _is_worth_publishing(plan)):
        return None
    extra = {name: max(0, limits[name] - baseline[name]) for name in baseline if name in ROOMS}
    borrowed = extra.pop(CPU_LIMIT) if facts.borrows else 0  # the CPU that a background job borrows is not extra
    has_own_cpu = CPU_LIMIT in limits and not facts.borrows
    need = headroom = used = None
    if has_own_cpu:
        need, headroom, used = _cpu_figures(plan, wanted[CPU_LIMIT], before)
    unmet = _unmet(plan, wanted)
    return WorkloadDemand(
        node=plan.workload.node,
        workload_id=facts.name,
        priority=facts.policy.priority,
        baseline=Limits.model_validate(baseline),
        baseline_revisions=_baseline_revisions(plan),
        demand=Limits.model_validate(wanted),
        given=Limits.model_validate({name: facts.limits[name] for name in baseline}),
        extra=amount_of(extra),
        without_request=_without_request(facts),
        announced=_announced(plan),
        borrowed=borrowed if facts.yields else None,
        not_borrowing=why_not_borrowing(plan.workload, facts),
        held_for=facts.policy_at_risk if CPU_LIMIT in limits else None,
        observe=facts.policy.observe,
        message=_explanation(node, plan, {name: demands[name] for name in changed}),
        attention=attention[:TEXT_LENGTH_MAX] or None,
        need=Limits(cpu_limit=need) if need and CPU_LIMIT in changed else None,
        diagnoses=plan.workload.diagnoses,
        missed=plan.workload.rank.is_late or None,
        phase=_phase(facts) if has_own_cpu else None,
        peak_need=facts.peak_need or None,
        headroom=headroom,
        used_cpu=used,
        reclaimable=_unused_raise(facts, CPU_LIMIT) if has_own_cpu and facts.service else None,
        yielding_cpu=_yielding_cpu(facts) if has_own_cpu else None,
        reclaimable_memory=_unused_raise(facts, MEMORY_LIMIT) if facts.is_raised(MEMORY_LIMIT) else None,
        preallocated=amount_of(preallocated) if any(preallocated.values()) else None,
        preallocation_target=Limits.model_validate(_targets(facts)) if facts.preallocates else None,
        unmet=Limits.model_validate(unmet) if unmet else None,
        not_preallocated=_why_not_preallocated(plan),
        outgrown_memory=plan.workload.outgrown_mib,
        leak=course.leak,
        rising=_at_known_rate(course.rising, before.rising if before else None),
        mode_cap=mode_cap,
    )


def _mode_cap(facts: Facts) -> ModeCap | None:
    """Return the maxima of the vehicle's mode that the workload has reached, or None if there are none."""
    maxima = facts.policy.mode_max
    reached = [name for name, maximum in maxima.numbers.items() if facts.limits.get(name, 0) >= maximum]
    if facts.policy.mode is None or not reached:
        return None
    return ModeCap(mode=facts.policy.mode, max=maxima.only(reached))


def _phase(facts: Facts) -> str:
    if CPU_LIMIT in facts.episode.given_up:
        return "GAVE_UP"
    if facts.need(CPU_LIMIT) or (facts.saturated and (facts.late or facts.was_raised)):
        return "SEARCHING"
    return "READY" if facts.was_raised else "BASELINE"


def _unmet(plan: WorkloadPlan, wanted: dict[str, int]) -> dict[str, int]:
    """Return the limits that the workload wants and lacks.

    ResourceManager frees the capacity that it holds for stopped containers, in order to meet them.
    """
    facts = plan.facts
    workload = plan.workload
    unmet = {}
    for name in ROOMS.keys() & facts.limits.keys():
        # A need for which no action was tried yet may be met without freeing that capacity.
        is_tried = name in plan.asks or name in workload.refusals or workload.raises(name) or not facts.need(name)
        target = max(wanted[name] if is_tried else 0, permit.resting_target(workload, facts, name) or 0)
        if name == MEMORY_LIMIT:
            target = max(target, _awaited_memory(workload))
        if KINDS[name].exceeds(target, facts.limits[name]):
            unmet[name] = target
    return unmet


def _awaited_memory(workload: Workload) -> int:
    """Return the target of a memory raise that waits for its room, or 0. No event may have asked for it."""
    waiting = (action for action in workload.open_raises(MEMORY_LIMIT) if action.keeps_room)
    return max((action.target.memory_limit or 0 for action in waiting), default=0)


def _without_request(facts: Facts) -> Limits | None:
    names = facts.requested | {name for name in ROOMS if facts.is_raised_for_announcement(name)}
    own = {name: min(facts.limits[name], max(facts.baseline(name), facts.mark(name).earned)) for name in names}
    return Limits.model_validate(own) if own else None


def _announced(plan: WorkloadPlan) -> AnnouncedPeak | None:
    announcement = plan.facts.record.announcement
    if announcement is None:
        return None
    shortfall = plan.workload.announcement_shortfall
    return AnnouncedPeak(
        usage=Limits.model_validate(announcement.usage), until=announcement.until_ms, shortfall=shortfall
    )


def _at_known_rate(rising: Rising | None, before: Rising | None) -> Rising | None:
    """Keep the published rate if the new one differs only a little, because each change costs a message."""
    if rising and before and abs(rising.mib_per_s - before.mib_per_s) < RATE_DEADBAND * before.mib_per_s:
        return rising.model_copy(update={"mib_per_s": before.mib_per_s})
    return rising


def _yielding_cpu(facts: Facts) -> int | None:
    """Return the CPU above the workload's floor that its agent would take for a manual action that waits."""
    status = facts.limit_status(CPU_LIMIT)
    return _raise_above(facts, status, status.lowest_for_manual) if status else None


def _unused_raise(facts: Facts, name: str) -> int | None:
    """Return the part of a raise that the workload's agent would take for anybody."""
    status = facts.limit_status(name)
    return _raise_above(facts, status, status.lowest_safe) if status else None


def _raise_above(facts: Facts, status: LimitStatus, lowest: int) -> int | None:
    # The status and the workload's state arrive separately, so either may be the older one.
    limit = min(status.in_force, facts.limits.get(status.limit, 0))
    if limit <= lowest:
        return None
    return max(0, limit - max(lowest, floor(facts, status.limit).limit)) or None


def _targets(facts: Facts) -> dict[str, int]:
    targets = {name: preallocation_target(facts, name) for name in ROOMS if name in facts.limits}
    return {name: target for name, target in targets.items() if target}


def _why_not_preallocated(plan: WorkloadPlan) -> str | None:
    """Return why a workload lacks its preallocation target, or None if it has that or is about to get it."""
    facts = plan.facts
    targets = _targets(plan.facts)
    if facts.preallocates and not targets:
        return "it has no limit to raise"
    labels = plan.workload.labels
    if labels and targets and (labels.untouchable or labels.frozen_limits & targets.keys()):
        return labels.refusal(facts.name) if labels.untouchable else "the label of one of its bounds is unreadable"
    coming = {name: move.limit for name, move in plan.moves.items() if not plan.dry_run}
    for action in plan.workload.actions.values():
        if not action.dry_run:
            coming |= action.target.numbers
    short = (
        name for name, aim in targets.items() if KINDS[name].exceeds(aim, coming.get(name, facts.limits[name]))
    )
    return joined(_obstacle_to_preallocation(plan, name) for name in short) or None


def _obstacle_to_preallocation(plan: WorkloadPlan, name: str) -> str:
    facts = plan.facts
    workload = plan.workload
    refused = plan.workload.refusals.get(name)
    if facts.paused is not None and not facts.policy.observe:
        return f"automatic scaling is paused {facts.paused}"
    if why := why_not_preallocated(facts, name):
        return why
    if workload.reported is None or workload.reported.state.actual is None:
        return "it does not run"
    if refused is not None and facts.now < refused.retry_at:
        return f"its last action was refused: {refused.text}"
    if any(parent.limits.number(name) for parent in workload.parents):
        return "the limit of its pod, unit or slice leaves no room"
    return f"{workload.node} has no free {KINDS[name].noun} left, or its limits have only just changed"


def _baselines(facts: Facts) -> dict[str, int]:
    """Return the baselines of the limits that take capacity, and of any other limit that piriscale has changed."""
    return {name: facts.baseline(name) for name in facts.limits if name in ROOMS or name in facts.record.marks}


def _baseline_revisions(plan: WorkloadPlan) -> dict[str, int] | None:
    """Return the revisions of ResourceManager's baselines that the plan follows. An assumed baseline has none."""
    revisions = {name: plan.facts.mark(name).revision for name in _baselines(plan.facts)}
    return {name: revision for name, revision in revisions.items() if revision} or None


def _is_worth_publishing(plan: WorkloadPlan) -> bool:
    """Return whether a plan is of interest although it leaves the workload at its baseline."""
    policy = plan.facts.policy
    has_role = policy.observe or policy.background or plan.workload.has_preallocation
    has_news = plan.workload.diagnoses or plan.workload.outgrown_mib or plan.facts.record.announcement
    return bool(plan.facts.limits and (has_news or has_role))


def _attention(plan: WorkloadPlan, leak: Leak | None) -> str:
    names = plan.workload.unknown_dependencies
    unknown = (f"it depends on {name!r}, but its node has no such workload" for name in names)
    return "; ".join(
        (*_application_faults(plan, leak), *_limits_not_applied(plan), *_not_borrowing_texts(plan), *unknown)
    )


def _explanation(node: Node, plan: WorkloadPlan, changed: dict[str, LimitChoice]) -> str:
    """Say why the `changed` limits are not at their baseline, and what the workload lacks."""
    facts = plan.facts
    reasons = (part.why for name, part in changed.items() if part.limit != facts.baseline(name))
    borrowers = filter(None, (facts.mark(name).lent_to for name in changed))
    lent = (f"it lends to {'the node' if borrower == facts.name else borrower}" for borrower in borrowers)
    short = (name for name, part in changed.items() if part.limit > facts.limits[name] and name in ROOMS)
    lacks = (why_no_room(node, facts, name, changed[name].limit) for name in short if facts.refusal(name))
    return joined(filter(None, (*reasons, *lent, *lacks)))


def _cpu_figures(plan: WorkloadPlan, wanted: int, before: WorkloadDemand | None) -> tuple[int | None, ...]:
    """Return the need, the headroom, and the usage of a service whose raise may be taken back."""
    facts = plan.facts
    limit = plan.facts.limits[CPU_LIMIT]
    floor_limit = floor(facts, CPU_LIMIT).limit
    is_known = facts.sampled and not facts.stopped
    if wanted > limit or not is_known or facts.saturated:
        need = wanted  # The usage does not show what the workload needs.
        used = limit
    else:
        need = min(wanted, max(floor_limit, facts.cpu_limit_for_usage))
        used = max(floor_limit, round(facts.present_cpu * tuning.MARGIN))
    headroom = min(facts.peak_need, limit) - round(facts.usage.cpu.use) if facts.peak_need and is_known else 0
    is_flexible = facts.service and facts.policy.reclaim and facts.paused is None
    figures = (need, headroom, used if is_flexible and used < limit else 0)
    published: tuple[int | None, ...] = (None, None, None)
    if before is not None and (before.given.cpu_limit, before.demand.cpu_limit) == (limit, wanted):
        published = (before.need.cpu_limit if before.need else None, before.headroom, before.used_cpu)
    return tuple(_figure_to_publish(new, old, limit) for new, old in zip(figures, published, strict=True))


def _figure_to_publish(figure: int, published: int | None, limit: int) -> int | None:
    """Keep the published figure if the new one differs only a little, because each change costs a message."""
    if figure <= 0:
        return None
    if published and abs(figure - published) < tuning.DEADBAND * limit:
        return published
    return figure


def _not_borrowing_texts(plan: WorkloadPlan) -> Iterable[str]:
    """Yield why a background job borrows no CPU, if a user has to act on that.

    Nobody has to act while the job's weight is about to change, while the job is paused or only observed, or while
    it is starved on a busy node.
    """
    facts = plan.facts
    reported = plan.workload.reported
    is_about_to_change = facts.yields and reported and facts.now - reported.at < tuning.SETTLED_S
    if is_about_to_change or facts.starved or facts.paused or facts.policy.observe:
        return
    if why := why_not_borrowing(plan.workload, facts):
        yield f"it is background work, but borrows no CPU: {why}"


def _application_faults(plan: WorkloadPlan, leak: Leak | None) -> Iterable[str]:
    """Yield the signs that the application itself needs repair: a memory leak, or a hang."""
    if leak and leak.held_back:
        yield str(leak)
    elif leak:
        more = "If it should level off, or has only loaded data, create it with more memory or a higher maximum"
        yield f"{leak}. If it leaks, mend the application. {more}"
    if plan.facts.episode.gave_up.spins:
        hung = "likely hung: it used all the CPU that it got, and was no better for it. Look at the application"
        yield f"{hung}. If it is only overloaded, give it less work or a higher cpu-max"


def _limits_not_applied(plan: WorkloadPlan) -> Iterable[str]:
    """Yield the limits that a workload should have, but that PolicyManager cannot or may not set."""
    limits = plan.facts.limits
    lower = {name for name in limits if plan.dry_run and limits[name] < baseline_in_mode(plan.facts, name)}
    if lower:
        what = "a lower CPU weight than its baseline" if lower == {WEIGHT} else "less than its baseline"
        yield f"it has {what}, and is only observed; `piriscale restore {plan.facts.name}` changes that"
    mode = plan.facts.policy.mode
    maximum = plan.facts.policy.mode_max.memory_limit
    peak = plan.facts.memory_peak
    if mode and maximum and peak and MEMORY_LIMIT in limits and demand(plan.facts, MEMORY_LIMIT).limit > maximum:
        yield f"the maximum of {maximum}Mi in the mode {mode} is not applied: it has taken up to {peak}Mi"
    for name, refused in plan.workload.refusals.items():
        cause = refused.action.cause
        lasts = refused.times >= ATTENTION_AFTER and refused.reason is not Reason.SUPERSEDED
        if lasts and cause.type is not CauseType.PERF and not cause.preallocation:
            wanted = KINDS[name].words(refused.action.target.number(name))
            yield f"{wanted} ({cause.message}) was refused: {refused.text}"


def loans_of(plans: Iterable[WorkloadPlan], known: Iterable[Loan], now_ms: int) -> tuple[Loan, ...]:
    """Return the loans of a node: how far each lender is below its baseline, and for which borrower."""
    since = {loan.lender: loan.since for loan in known}
    loans = []
    for facts in (plan.facts for plan in plans):
        baseline = {name: baseline_in_mode(facts, name) for name in ROOMS if name in facts.limits}
        lent = {name: baseline[name] - facts.limits[name] for name in baseline if facts.mark(name).lent_to}
        lent = {name: amount for name, amount in lent.items() if amount > 0}
        if lent:
            loan = Loan(
                lender=facts.name,
                borrower=facts.mark(next(iter(lent))).lent_to or facts.name,
                lent=amount_of(lent),
                had=amount_of(baseline),
                since=since.get(facts.name, now_ms),
            )
            loans.append(loan)
    return tuple(sorted(loans, key=lambda loan: (loan.since, loan.lender))[:LOANS_MAX])
