"""The messages that PolicyManager publishes: actions, outcomes, effects, and its retained plans."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final, TypedDict

from components.common.messaging.repeater import request_id
from components.policy_manager.allocation.background import why_not_borrowing
from components.policy_manager.allocation.plan import Move, Plan
from components.policy_manager.inputs.effect import Result, worst_before
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.control_law import phase_of
from components.policy_manager.rules.demand import baseline_in_mode
from components.policy_manager.rules.leak import course_of
from components.policy_manager.rules.preallocation import target
from schemas.allocation import Leak, Rising, WorkloadDemand
from schemas.codec import TEXT_LENGTH_MAX, BadRequest
from schemas.enums import CauseType, EventOutcome, OnShortage, Reason
from schemas.limits import KINDS, ROOMS, Limits, amount_of
from schemas.performance import NEEDLESS, PerfEffect, PerfEvent, PerfOutcome, RaiseVerdict
from schemas.scaling import LOANS_MAX, PRIORITY_DEFAULT, Loan, ScalingAction

FREED_WITHIN_S: Final = 3.0
"""How long a raise waits for other workloads' limits to be lowered, so that their capacity becomes free."""
RATE_DEADBAND: Final = 0.2
"""The rate of rising memory usage is published again when it has changed by this share."""
ATTENTION_AFTER: Final = 2
"""A limit needs attention after this many refusals in a row.

A first refusal is usually a race, for example when ResourceManager has not heard of a new mode yet.
"""
AFTER_A_KILL: Final = "an OOM kill changed the metric, and the raise has not been put to the test since"


class Stamp(TypedDict):
    """The id and timestamp of a message. They stay the same when it is repeated."""

    id: str
    ts: int


MEMORY_STEP: Final = 16


def action_id_of(event_id: str) -> str:
    """The id of the action that answers an event. A repeated event gets the same id, so it cannot scale twice."""
    return request_id(f"act-{event_id}")


def action_of(plan: Plan, moves: Mapping[str, Move], event_id: str | None, stamp: Stamp) -> ScalingAction:
    """The action for some moves of a plan. With an `event_id`, the action is the answer to that event."""
    facts, episode, cause = plan.facts, plan.facts.record.episode, next(iter(moves.values())).cause
    action_id = action_id_of(event_id or f"{cause.type.lower()}-{stamp['id']}")
    reasons = [move.cause.message or "" for move in moves.values()]
    reasons += [
        plan.lacks[name] for name in moves if name in plan.lacks and moves[name].limit > facts.limits[name]
    ]
    episode_event_id = (
        episode.event_id if episode is not None and cause.for_workload in (None, episode.caller) else None
    )
    waits = any(move.waits for move in moves.values())
    return ScalingAction(
        id=action_id,
        ts=stamp["ts"],
        action_id=action_id,
        node=plan.workload.node,
        workload_id=facts.name,
        current=Limits.model_validate(facts.limits),
        target=Limits.model_validate({name: move.limit for name, move in moves.items()}),
        base_generation=plan.workload.generation(facts.now),
        dry_run=plan.dry_run,
        on_shortage=OnShortage.WAIT if waits else OnShortage.REJECT,
        wait_s=FREED_WITHIN_S,
        keeps_room=waits,
        priority=facts.policy.priority if facts.policy.priority != PRIORITY_DEFAULT else None,
        cause=cause.model_copy(
            update={"event_id": event_id or episode_event_id or None, "message": _joined(reasons)}
        ),
    )


def _joined(reasons: Iterable[str]) -> str:
    """Join reasons into one text. A clause that occurs in several of them appears only once."""
    return "; ".join(dict.fromkeys(part for reason in reasons for part in reason.split("; ")))[:TEXT_LENGTH_MAX]


def describe_dry_run(action: ScalingAction) -> str:
    """What a dry run stands for: "would raise CPU 0.2 → 0.4, because …"."""
    changes = (
        f"{KINDS[name].noun} {KINDS[name].plain(before)} → {KINDS[name].plain(action.target.number(name))}"
        for name, before in action.replaced.numbers.items()
    )
    return f"would raise {', '.join(changes)}, because {action.cause.message}"


def identity_of(event: PerfEvent | BadRequest) -> dict[str, object]:
    """The fields that identify an event and its workload, even if the event cannot be read."""
    fields = event.identity if isinstance(event, BadRequest) else vars(event)
    return {name: fields[name] for name in PerfEvent.identity} | {"wire": event.wire}


def outcome_of(
    identity: Mapping[str, object], outcome: EventOutcome, reason: Reason | None, text: str, stamp: Stamp
) -> PerfOutcome:
    """The outcome of an event."""
    result = {"outcome": outcome, "reason": reason, "message": text[:TEXT_LENGTH_MAX]}
    return PerfOutcome.model_validate({**identity, **stamp, **result})


def effects_of(
    node: str, workload: str, result: Result, verdict: RaiseVerdict, stamp: Callable[[], Stamp]
) -> Iterator[PerfEffect]:
    """The verdict of an episode, once for each of its raises."""
    before, doubt = worst_before(result.steps), AFTER_A_KILL if result.killed_at_mib else result.doubt
    for step in (
        candidate for candidate in result.steps if candidate.action_id
    ):  # preallocation has no action to judge
        yield PerfEffect(
            event_id=step.event_id,
            episode_id=result.episode_id,
            action_id=step.action_id,
            node=node,
            workload_id=workload,
            metric=before.metric,
            from_kernel=before.from_kernel or None,
            before=before.value,
            after=result.after.value,
            threshold=result.after.threshold,
            helped=verdict is RaiseVerdict.HELPED,
            verdict=verdict,
            oom_limit=result.killed_at_mib or None,
            doubt=doubt if verdict is RaiseVerdict.CANNOT_TELL else None,
            message=str(result) + (NEEDLESS if verdict is RaiseVerdict.NEEDLESS else ""),
            **stamp(),
        )


def demand_of(plan: Plan, before: WorkloadDemand | None) -> WorkloadDemand | None:
    """The retained message that shows a workload's plan. `before` is the message that is retained now.

    It is None if there is nothing to show: the workload is in time at its baseline, and has no special role.
    """
    facts, baseline, preallocated = plan.facts, _baselines(plan.facts), _preallocated(plan)
    limits = {name: limit - preallocated.get(name, 0) for name, limit in facts.limits.items()}
    wanted = {name: plan.demands[name].limit for name in baseline}
    changed = [name for name in baseline if not baseline[name] == limits[name] == wanted[name]]
    course = course_of(facts, plan.workload.outgrown_mib)
    attention = _attention(plan, course.leak)
    if not (changed or attention or course.rising or _is_worth_publishing(plan)):
        return None
    extra = {name: max(0, limits[name] - baseline[name]) for name in baseline if name in ROOMS}
    borrowed = extra.pop(CPU_LIMIT) if facts.borrows else 0  # the CPU that a background job borrows is not extra
    under_law = CPU_LIMIT in limits and not facts.borrows
    headroom, reclaimable = _headroom_and_reclaimable(plan, before)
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
        borrowed=borrowed if facts.yields else None,
        not_borrowing=why_not_borrowing(plan.workload, facts),
        held_for=facts.policy_at_risk if CPU_LIMIT in limits else None,
        observe=facts.policy.observe,
        message=_explanation(plan, changed),
        attention=attention[:TEXT_LENGTH_MAX] or None,
        need=Limits(cpu_limit=min(facts.account(CPU_LIMIT).need, wanted[CPU_LIMIT]))
        if under_law and CPU_LIMIT in changed
        else None,
        diagnoses=plan.workload.diagnoses,
        missed=plan.workload.rank.is_late or None,
        phase=phase_of(facts) if under_law else None,
        peak_need=facts.peak_need or None,
        headroom=headroom,
        reclaimable=reclaimable,
        reclaimable_memory=_reclaimable_memory(plan),
        preallocated=amount_of(preallocated) if any(preallocated.values()) else None,
        preallocation_target=Limits.model_validate(_targets(facts)) if facts.preallocates else None,
        unmet=Limits.model_validate(plan.unmet) if plan.unmet else None,
        not_preallocated=_why_not_preallocated(plan),
        outgrown_memory=plan.workload.outgrown_mib,
        leak=course.leak,
        rising=_at_known_rate(course.rising, before.rising if before else None),
    )


def _without_request(facts: Facts) -> Limits | None:
    accounts = {name: facts.account(name) for name in facts.requested}
    own = {name: min(one.given, max(one.baseline, one.need, one.with_spare)) for name, one in accounts.items()}
    return Limits.model_validate(own) if own else None


def _at_known_rate(rising: Rising | None, before: Rising | None) -> Rising | None:
    """Each change costs a message, so small ones are skipped."""
    if rising and before and abs(rising.mib_per_s - before.mib_per_s) < RATE_DEADBAND * before.mib_per_s:
        return rising.model_copy(update={"mib_per_s": before.mib_per_s})
    return rising


def _reclaimable_memory(plan: Plan) -> int | None:
    """The memory that the agent would take for others. It is rounded down, so that jitter publishes nothing."""
    if (claim := plan.claims.get(MEMORY_LIMIT)) is None or not plan.facts.is_left_to_node(MEMORY_LIMIT):
        return None
    kept = claim.baseline if claim.floor <= claim.baseline else -(-claim.floor // MEMORY_STEP) * MEMORY_STEP
    return max(0, plan.facts.limits[MEMORY_LIMIT] - kept) or None


def _preallocated(plan: Plan) -> dict[str, int]:
    """The part of each limit that the workload has only through preallocation."""
    facts = plan.facts
    names = (name for name in ROOMS if facts.is_preallocated(name))
    return {name: max(0, facts.limits[name] - plan.demands[name].limit) for name in names}


def _targets(facts: Facts) -> dict[str, int]:
    return {name: target(facts, name) for name in ROOMS if name in facts.preallocates and name in facts.limits}


def _why_not_preallocated(plan: Plan) -> str | None:
    """Why a workload has less than its preallocation target; None: it has the target, or is about to get it."""
    facts, targets = plan.facts, _targets(plan.facts)
    if facts.preallocates and not targets:
        return "it has no limit to raise"
    labels = plan.workload.labels
    if labels and targets and (labels.untouchable or labels.frozen_limits & targets.keys()):
        return labels.refusal(facts.name) if labels.untouchable else "the label of one of its bounds is unreadable"
    coming = {name: move.limit for name, move in plan.moves.items() if not plan.dry_run}
    for action in (candidate for candidate in plan.workload.actions.values() if not candidate.dry_run):
        coming |= action.target.numbers
    short = (
        name for name, aim in targets.items() if KINDS[name].exceeds(aim, coming.get(name, facts.limits[name]))
    )
    return _joined(plan.not_preallocated[name] for name in short) or None


def _baselines(facts: Facts) -> dict[str, int]:
    """The baselines of the limits that take capacity, and of any other limit that piriscale has changed."""
    names = (name for name in facts.limits if name in ROOMS or name in facts.record.accounts)
    return {name: facts.account(name).baseline for name in names}


def _baseline_revisions(plan: Plan) -> dict[str, int] | None:
    """The revisions of ResourceManager's baselines that the plan's baselines follow. A guess has none."""
    revisions = {name: plan.facts.account(name).revision for name in _baselines(plan.facts)}
    return {name: revision for name, revision in revisions.items() if revision} or None


def _is_worth_publishing(plan: Plan) -> bool:
    """Whether a plan is of interest although it leaves the workload at its baseline."""
    policy = plan.facts.policy
    standing = policy.observe or policy.background or plan.workload.has_preallocation
    return bool(plan.facts.limits and (plan.workload.diagnoses or plan.workload.outgrown_mib or standing))


def _attention(plan: Plan, leak: Leak | None) -> str:
    names = plan.workload.unknown_dependencies
    unknown = (f"it depends on {name!r}, but its node has no such workload" for name in names)
    return "; ".join(
        (*_application_faults(plan, leak), *_limits_not_applied(plan), *_not_borrowing_texts(plan), *unknown)
    )


def _explanation(plan: Plan, changed: Sequence[str]) -> str:
    """Why the `changed` limits are not at their baseline, and what the workload lacks."""
    account, demands = plan.facts.account, plan.demands
    reasons = (demands[name].why for name in changed if demands[name].limit != account(name).baseline)
    borrowers = filter(None, (account(name).lent_to for name in changed))
    lent = (f"it lends to {'the node' if one == plan.facts.name else one}" for one in borrowers)
    lacks = (text for name, text in plan.lacks.items() if not account(name).lent_to)
    return _joined([*reasons, *lent, *lacks, *filter(None, [plan.overbooked])])


def _headroom_and_reclaimable(plan: Plan, before: WorkloadDemand | None) -> tuple[int | None, int | None]:
    """The headroom and the reclaimable CPU to publish. Small changes keep the values that were published before.

    Both are refreshed when the CPU limit changes. The reclaimable CPU is also refreshed when the headroom changes.
    """
    before = before if before and before.given.cpu_limit == plan.facts.limits.get(CPU_LIMIT) else None
    headroom = _debounced(plan, _headroom(plan), before.headroom if before else None)
    published = before.reclaimable if before and before.headroom == headroom else None
    return headroom, _debounced(plan, _reclaimable(plan), published)


def _headroom(plan: Plan) -> int:
    """The millicores between a service's present usage and its peak need, as far as its limit covers them."""
    facts = plan.facts
    known = facts.peak_need and facts.sampled and not plan.workload.stopped
    return min(facts.peak_need, facts.limits.get(CPU_LIMIT, 0)) - round(facts.usage.cpu.use) if known else 0


def _reclaimable(plan: Plan) -> int:
    """The millicores of a service's limit that another service could take at once."""
    claim = plan.claims.get(CPU_LIMIT)
    if claim is None or not claim.service or plan.facts.policy.observe:
        return 0
    return plan.facts.limits[CPU_LIMIT] - max(claim.floor, claim.idle, claim.kept, claim.use, claim.search)


def _debounced(plan: Plan, millicores: int, before: int | None) -> int | None:
    """The published value of a figure that follows the usage.

    Each change costs a message, so small ones are skipped.
    """
    if millicores <= 0:
        return None
    near = before is not None and abs(millicores - before) < tuning.DEADBAND * plan.facts.limits[CPU_LIMIT]
    return before if near else millicores


def _not_borrowing_texts(plan: Plan) -> Iterable[str]:
    """Why a background job borrows no CPU, if a user has to act on that.

    Nobody has to act while the job's weight is about to change, while the job is paused or only observed, or while
    it is starved on a busy node.
    """
    facts, reported = plan.facts, plan.workload.reported
    coming = facts.yields and reported and facts.now - reported.at < tuning.SETTLED_S
    if not (coming or facts.starved or facts.paused or facts.policy.observe) and (
        why := why_not_borrowing(plan.workload, facts)
    ):
        yield f"it is background work, but borrows no CPU: {why}"


def _application_faults(plan: Plan, leak: Leak | None) -> Iterable[str]:
    """The signs that the application itself needs repair: a memory leak, or a hang."""
    if leak and leak.held_back:
        yield str(leak)
    elif leak:
        more = "If it should level off, or has only loaded data, create it with more memory or a higher maximum"
        yield f"{leak}. If it leaks, mend the application. {more}"
    if plan.facts.episode.gave_up.spins:
        hung = "likely hung: it used all the CPU that it got, and was no better for it. Look at the application"
        yield f"{hung}. If it is only overloaded, give it less work or a higher cpu-max"


def _limits_not_applied(plan: Plan) -> Iterable[str]:
    """The limits that a workload should have, but that PolicyManager cannot or may not set."""
    limits = plan.facts.limits
    lower = {name for name in limits if plan.dry_run and limits[name] < baseline_in_mode(plan.facts, name)}
    if lower:
        what = "a lower CPU weight than its baseline" if lower == {WEIGHT} else "less than its baseline"
        yield f"it has {what}, and is only observed; `piriscale restore {plan.facts.name}` changes that"
    mode, most, peak = plan.facts.policy.mode, plan.facts.policy.max.memory_limit, plan.facts.memory_peak
    if mode and most and peak and MEMORY_LIMIT in limits and plan.demands[MEMORY_LIMIT].limit > most:
        yield f"the maximum of {most}Mi in the mode {mode} is not applied: it has taken up to {peak}Mi"
    for name, refused in plan.workload.refusals.items():
        cause = refused.action.cause
        lasts = refused.times >= ATTENTION_AFTER and refused.reason is not Reason.SUPERSEDED
        if lasts and cause.type is not CauseType.PERF and not cause.preallocation:
            wanted = KINDS[name].words(refused.action.target.number(name))
            yield f"{wanted} ({cause.message}) was refused: {refused.text}"


def loans_of(plans: Iterable[Plan], known: Iterable[Loan], now_ms: int) -> tuple[Loan, ...]:
    """The loans of a node: how far each lender is below its baseline, and for which borrower."""
    since, loans = {loan.lender: loan.since for loan in known}, []
    for facts in (plan.facts for plan in plans):
        baseline = {name: baseline_in_mode(facts, name) for name in ROOMS if name in facts.limits}
        lent = {name: baseline[name] - facts.limits[name] for name in baseline if facts.account(name).lent_to}
        if lent := {name: amount for name, amount in lent.items() if amount > 0}:
            loan = Loan(
                lender=facts.name,
                borrower=facts.account(next(iter(lent))).lent_to or facts.name,
                lent=amount_of(lent),
                had=amount_of(baseline),
                since=since.get(facts.name, now_ms),
            )
            loans.append(loan)
    return tuple(sorted(loans, key=lambda loan: (loan.since, loan.lender))[:LOANS_MAX])
