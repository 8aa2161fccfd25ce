"""How performance events begin, continue and end an episode.

Pure: each function takes facts and returns a record.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from components.common.measurement.signs import exhausts_limit, spends_quota
from components.policy_manager.inputs.effect import Step, limit_at_kill, reading_of, symptom_of
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import (
    CPU_LIMIT,
    MEMORY_LIMIT,
    UNTIL_NEXT_RAISE,
    WEIGHT,
    Account,
    Episode,
    Record,
)
from components.policy_manager.measurement.tuning import DEADBAND, HANDOVER_S
from components.policy_manager.rules import control_law, memory_growth, refusals, startup, verdict
from components.policy_manager.rules.bottlenecks import (
    Finding,
    findings,
    is_about_cpu,
    memory_ran_out,
    somebody_waits,
)
from components.policy_manager.rules.demand import BORROWS, baseline_in_mode, ceiling, demand
from schemas.enums import CauseType, Reason
from schemas.limits import KINDS, ROOMS
from schemas.performance import PerfEvent
from schemas.scaling import Cause, ScalingAction

STEPS_MAX: Final = 64
"""The most raises of one episode that are kept for its verdict."""


class Decision(NamedTuple):
    """What an event leads to.

    If `record.pending_event_id` names the event, the reconciler answers it. Otherwise no action is needed, and
    `reason` and `message` are the event's outcome.
    """

    record: Record
    reason: Reason | None = None
    message: str = ""


def degraded(facts: Facts, event: PerfEvent, *, raising: str | None = None) -> Decision:
    """Decide what a `perf/degraded` event asks for. `raising` is the id of an open raise, if there is one.

    The event is either the workload's own, or the event of a late caller with this workload's usage filled in.
    """
    pending, is_news = facts.record.pending_event_id, _killed_at_requested_limit(facts, event)
    if pending is not None or (raising is not None and not is_news):
        # The action for the pending event then also covers this kill.
        unanswered = replace(facts, record=replace(facts.record, pending_event_id=None))
        record = degraded(unanswered, event).record if is_news else _record_event(facts, event)
        text = f"action {raising or 'for its last event'} has not ended yet"
        return Decision(replace(record, pending_event_id=pending), Reason.COOLDOWN, text)
    if _is_lending(facts) and (facts.paused is not None or not memory_ran_out(facts, event)):
        # A lender first gets its baseline back. A later event shows whether it needs more than that.
        return Decision(replace(facts.record, needed_baseline_at=facts.now, pending_event_id=event.event_id))
    if facts.paused is not None:  # the need is recorded, so that it is met when the pause ends
        noted, text = degraded(replace(facts, paused=None), event), f"automatic scaling is paused {facts.paused}"
        return Decision(replace(noted.record, pending_event_id=None), Reason.PAUSED, text)
    previous = facts.episode.reading
    facts = replace(facts, record=_record_event(facts, event))
    if event.usage is None:
        return Decision(facts.record, Reason.NO_DATA, f"the use of {facts.name} on {event.node} is not known")
    left_s = facts.record.ended_at + facts.policy.cooldown_s - facts.now
    if left_s > 0 and not _measured_under(facts.limits, event) and not memory_ran_out(facts, event):
        return Decision(facts.record, Reason.COOLDOWN, f"{left_s:.1f} s of {facts.policy.cooldown_s:g} s are left")
    found = findings(facts, event)
    record = verdict.while_late(replace(facts, record=_record_findings(facts, found)), previous)
    return _answer(replace(facts, record=record), event, found)


def _is_lending(facts: Facts) -> bool:
    """Whether one of the workload's limits is below its baseline because it lends to another workload."""
    return any(
        facts.account(name).lent_to and limit < baseline_in_mode(facts, name)
        for name, limit in facts.limits.items()
    )


def _record_findings(facts: Facts, found: Mapping[str, Finding]) -> Record:
    """The record with the limits that are short. An unmet need for any other limit is dropped."""
    short = frozenset(name for name, finding in found.items() if finding.short)
    diagnoses = tuple(found[name].diagnosis(name) for name in sorted(short))
    record = facts.record.with_episode(short=short, diagnoses=diagnoses)
    # An event may be based on a single sample. So the CPU need also stays if the recent samples show a shortage.
    still_needed = short | {CPU_LIMIT} if facts.cpu_short else short
    return _cap_needs(record, {name: limit for name, limit in facts.limits.items() if name not in still_needed})


def _answer(facts: Facts, event: PerfEvent, found: Mapping[str, Finding]) -> Decision:
    """Ask for more of each limit that is short, or give the first reason why no limit can be raised."""
    record, episode, evidence = facts.record, facts.episode, "; ".join(finding.text for finding in found.values())
    if not episode.short and not facts.limits.keys() & {CPU_LIMIT, MEMORY_LIMIT}:
        return Decision(record, Reason.UNLIMITED, f"nothing to raise: {evidence}")
    proven = {MEMORY_LIMIT} if memory_ran_out(facts, event) else set()
    short = episode.short - (episode.given_up - proven)
    if not short and episode.given_up:
        return Decision(record, Reason.NO_EFFECT, f"{episode.gave_up.why}; now {evidence}")
    if not short:
        return Decision(record, Reason.NO_BOTTLENECK, f"neither is short: {evidence}")
    if (stays := _why_cpu_stays(facts, event, found[CPU_LIMIT])) and not (short := short - {CPU_LIMIT}):
        return Decision(record, *stays)
    raisable = [name for name in sorted(short) if facts.limits[name] < ceiling(facts, name).limit]
    if not raisable:
        text = "; ".join(f"{found[name].text}; {ceiling(facts, name).why}" for name in sorted(short))
        return Decision(record, Reason.AT_MAXIMUM, text)
    if MEMORY_LIMIT in raisable and (why := refusals.why_no_action(facts, event, found[MEMORY_LIMIT])):
        raisable.remove(MEMORY_LIMIT)
        if not raisable:
            return Decision(record, None, why)
    for name in raisable:
        record = _with_raise(replace(facts, record=record), event, name, found[name].text)
    return Decision(replace(record, pending_event_id=event.event_id))


def _why_cpu_stays(facts: Facts, event: PerfEvent, found: Finding) -> tuple[Reason, str] | None:
    """Why a CPU limit that is short gets no raise now, because something else sets it; None: it may get one."""
    if facts.boosted:
        return Reason.COOLDOWN, "it has just started, and has more for a while"
    if facts.has_loan:
        return Reason.AT_MAXIMUM, BORROWS
    if facts.node_moves_cpu and _is_left_to_watcher(facts, event):
        return Reason.COOLDOWN, f"{found.text}; its agent is moving that limit"
    return None


def _is_left_to_watcher(facts: Facts, event: PerfEvent) -> bool:
    """Whether the watcher has moved the limit since the event, or has not yet refused what the event reports.

    It follows a service that uses up its quotas. It ignores a start, and does not know an application's metric.
    So a late metric usually gets an action. But right after an action, the watcher makes the next step if that
    needs CPU from the neighbours.
    """
    limit, sampled = facts.limits.get(CPU_LIMIT, 0), event.limits.cpu_limit if event.limits else None
    if sampled and not KINDS[CPU_LIMIT].same(sampled, limit):
        return True
    by_kernel = event.indicators and not any(one.is_app_metric for one in event.indicators)
    throttled = bool(event.strain and event.strain.cpu_throttled_percent)
    used = event.usage.cpu if event.usage else 0
    saturated = exhausts_limit(used, limit, throttled=throttled)
    is_next_step = facts.now - facts.record.ended_at < HANDOVER_S and spends_quota(used, limit)
    takes_over = is_next_step and facts.unclaimed_cpu() < DEADBAND * limit
    return bool(((by_kernel and saturated) or takes_over) and not facts.starting and not facts.refusal(CPU_LIMIT))


def _with_raise(facts: Facts, event: PerfEvent, name: str, evidence: str) -> Record:
    """The record that asks for more of one limit. A weight follows from the priority, so it needs no search."""
    if name == WEIGHT:
        return control_law.require(facts, name, ceiling(facts, name).limit, evidence)
    if name == CPU_LIMIT:
        return control_law.step(facts, name, evidence)
    rolled_back_from = (event.limits and event.limits.memory_limit) or 0
    return memory_growth.on_trial(facts, control_law.step(facts, name, evidence, rolled_back_from), event)


def _record_event(facts: Facts, event: PerfEvent) -> Record:
    """The record with the event's episode. A new episode takes over the raises that have no verdict yet."""
    record, episode = facts.record, facts.record.episode
    if episode is None or episode.episode_id != event.episode_id:
        episode = Episode(
            episode_id=event.episode_id,
            last_event_at=facts.now,
            steps=episode.steps if episode else (),
            peak_need=record.search.peak_need if record.search else facts.peak_need,
        )
    episode = replace(
        episode,
        event_id=event.event_id,
        last_event_at=facts.now,
        reading=reading_of(event, facts.now, facts.signs),
        symptom=symptom_of(event, facts.name),
        urgent=somebody_waits(event),
        about_cpu=is_about_cpu(event),
        caller=None if event.workload_id == facts.name else event.workload_id,
    )
    record = replace(record, killed_at_mib=max(record.killed_at_mib, limit_at_kill(event)))
    return startup.after_event(facts, replace(record, episode=episode, needed_baseline_at=facts.now), event)


def _killed_at_requested_limit(facts: Facts, event: PerfEvent) -> bool:
    """Whether the container was OOM-killed although it already had the memory limit that was last asked for.

    Such an event must be acted on even while that raise is still open, because no later event would come in time.
    """
    account, limit = facts.record.accounts.get(MEMORY_LIMIT), limit_at_kill(event)
    return bool(account and limit and limit >= account.need)


def _measured_under(limits: Mapping[str, int], event: PerfEvent) -> bool:
    """Whether the event was measured under at least these limits.

    Otherwise it cannot show that they are too low.
    """
    sampled = event.limits.numbers if event.limits is not None else {}
    both = sampled.keys() & limits.keys()
    return bool(both) and not any(KINDS[name].exceeds(limits[name], sampled[name]) for name in both)


def _cap_needs(record: Record, limits: Mapping[str, int]) -> Record:
    """The record in which no need exceeds these limits. A need is never capped below its baseline."""
    accounts = {name: account for name, account in record.accounts.items() if name in limits}
    return record.with_accounts(
        **{
            name: replace(account, need=min(account.need, max(limits[name], account.baseline)))
            for name, account in accounts.items()
        }
    )


def recovered(facts: Facts, event: PerfEvent, open_actions: Iterable[ScalingAction] = ()) -> Decision:
    """Decide on a `perf/recovered` event, which ends the workload's own episode."""
    for action in open_actions:  # a raise can take effect before its final status arrives
        if action.cause.type is CauseType.PERF and _measured_under(action.target.numbers, event):
            facts = replace(facts, record=_with_step(facts.record, action, facts.now))
    own_episode = facts.record.episode is not None and facts.record.episode.caller is None
    record = end_episode(facts, event) if own_episode else facts.record
    return Decision(startup.after_event(facts, record, event), None, "recovered, nothing to do")


def end_episode(facts: Facts, recovery: PerfEvent | None = None) -> Record:
    """The record after its episode has ended.

    Without a `recovery` the outcome is unknown, so there is no verdict.
    """
    record = verdict.at_recovery(facts, recovery) if recovery else facts.record
    return replace(
        _cap_needs(record, facts.limits), episode=None, recovered_at=facts.now, proposed={}, killed_at_mib=0
    )


def applied(facts: Facts, action: ScalingAction, generation: int) -> Record:
    """The record after an action came into force."""
    record, cause, before, target = facts.record, action.cause, action.replaced.numbers, action.target.numbers
    earlier = replace(facts, limits=before)
    for name in before:
        account = earlier.account(name)
        unnamed = facts.name if name in ROOMS and target[name] < baseline_in_mode(earlier, name) else None
        lent_to = (cause.for_workload or unnamed) if cause.type is CauseType.LEND else account.lent_to
        lends = cause.type in (CauseType.LEND, CauseType.RETURN) and target[name] < account.baseline
        with_spare = max(account.with_spare, target[name] if cause.type is CauseType.PERF else 0)
        account = replace(
            account,
            given=target[name],
            with_spare=with_spare,
            cause=cause.type,
            instant_at=None,
            lent_to=lent_to if lends else None,
        )
        account = _with_preallocation(facts, name, account, cause)
        record = record.with_accounts(**{name: account})
    record = replace(record, ended_at=facts.now, generation=generation)
    if cause.type is CauseType.LEND and CPU_LIMIT in target and facts.borrows:
        return replace(record, borrowed_at=facts.now)
    if cause.type is not CauseType.PERF:
        return record
    if CPU_LIMIT in target and record.useless_until == UNTIL_NEXT_RAISE:
        record = replace(record, useless_until=record.recovered_at)
    if (episode := record.episode) is None or episode.reading is None:
        return replace(record, held_since=facts.now)
    if not episode.urgent and all(
        target[name] <= replace(facts, limits=before).account(name).with_spare for name in before
    ):
        return record  # the job only got back a limit that it had before, so there is nothing to judge
    return _with_step(record, action, facts.now)


def _with_preallocation(facts: Facts, name: str, account: Account, cause: Cause) -> Account:
    """The account after an action.

    When preallocation has been switched off and the limit is back at the demand, the rest is ordinary spare. An
    action that began before the switch may end after it, and leaves the limit preallocated.
    """
    preallocated = account.given > account.baseline and bool(account.preallocated or cause.preallocation)
    switched_off = preallocated and name in facts.limits and name not in facts.preallocates
    if switched_off and account.given <= demand(facts, name).limit:
        return replace(account, preallocated=False, with_spare=account.given)
    return replace(account, preallocated=preallocated)


def _with_step(record: Record, action: ScalingAction, now: float) -> Record:
    """The record in which a raise waits for the verdict of the open episode."""
    if (episode := record.episode) is None or episode.reading is None or action.dry_run:
        return record
    step = Step(
        action_id=action.action_id,
        event_id=action.cause.event_id or episode.event_id,
        before=episode.reading,
        came_from=action.replaced.numbers,
        target=action.target.numbers,
        at=now,
    )
    return record.with_episode(steps=(*episode.steps, step)[:STEPS_MAX])
