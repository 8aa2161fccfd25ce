"""Records how events and actions begin, continue and end an episode.

An episode lasts from a workload's first `perf/degraded` event until it recovers.
"""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.effect import Step, limit_at_kill, reading_of, symptom_of
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import (
    CPU_LIMIT,
    MEMORY_LIMIT,
    UNTIL_NEXT_RAISE,
    WEIGHT,
    Mark,
    PolicyRecord,
    ScalingEpisode,
)
from components.policy_manager.rules import startup, verdict
from components.policy_manager.rules.bottlenecks import (
    BottleneckFinding,
    is_about_cpu,
    somebody_waits,
)
from components.policy_manager.rules.ranges import baseline_in_mode
from schemas.enums import CauseType
from schemas.limits import KINDS, ROOMS
from schemas.messages.performance import PerfEvent
from schemas.messages.scaling import Cause, ScalingAction

STEPS_MAX: Final = 64
"""At most this many raises of one episode are kept for its verdict."""


def with_findings(facts: Facts, by_limit: Mapping[str, BottleneckFinding]) -> PolicyRecord:
    """Return the record with the limits that are short. An unmet need for any other limit is dropped."""
    short = frozenset(name for name, finding in by_limit.items() if finding.short)
    diagnoses = tuple(by_limit[name].diagnosis(name) for name in sorted(short))
    record = facts.record.with_episode(short=short, diagnoses=diagnoses)
    # An event may be based on a single sample. So the CPU need also stays if the recent samples show a shortage.
    still_needed = short | {CPU_LIMIT} if facts.cpu_short else short
    return record.without_needs(facts.limits.keys() - still_needed)


def with_event(facts: Facts, event: PerfEvent) -> PolicyRecord:
    """Return the record with the event's episode. A new episode takes over the raises that have no verdict yet."""
    record = facts.record
    episode = facts.record.episode
    if episode is None or episode.episode_id != event.episode_id:
        episode = ScalingEpisode(
            episode_id=event.episode_id,
            last_event_at=facts.now,
            steps=episode.steps if episode else (),
            peak_need=facts.peak_need,
        )
    episode = replace(
        episode,
        event_id=event.event_id,
        last_event_at=facts.now,
        reading=reading_of(event, facts.now, facts.signs),
        symptom=symptom_of(event, facts.name),
        urgent=somebody_waits(event),
        about_cpu=is_about_cpu(event),
        is_saturated=_is_saturated(facts, event),
        caller=None if event.workload_id == facts.name else event.workload_id,
    )
    record = replace(record, killed_at_mib=max(record.killed_at_mib, limit_at_kill(event)))
    return startup.after_event(facts, replace(record, episode=episode, needed_baseline_at=facts.now), event)


def _is_saturated(facts: Facts, event: PerfEvent) -> bool:
    used = event.usage.cpu if event.usage else 0
    throttled_percent = event.strain.cpu_throttled_percent if event.strain else None
    return facts.signs.saturated(used, facts.limits.get(CPU_LIMIT), throttled_percent or 0)


def measured_under(limits: Mapping[str, int], event: PerfEvent) -> bool:
    """Return whether the event was measured under at least these limits.

    Otherwise it cannot show that they are too low.
    """
    sampled = event.limits.numbers if event.limits is not None else {}
    both = sampled.keys() & limits.keys()
    return bool(both) and not any(KINDS[name].exceeds(limits[name], sampled[name]) for name in both)


def recovered(facts: Facts, event: PerfEvent, open_actions: Iterable[ScalingAction] = ()) -> PolicyRecord:
    """Return the record after a `perf/recovered` event, which ends the workload's own episode."""
    for action in open_actions:  # a raise can take effect before its final status arrives
        if action.cause.type is CauseType.PERF and measured_under(action.target.numbers, event):
            facts = replace(facts, record=_with_step(facts.record, action, facts.now))
    own_episode = facts.record.episode is not None and facts.record.episode.caller is None
    record = end_episode(facts, event) if own_episode else facts.record
    return startup.after_event(facts, record, event)


def end_episode(facts: Facts, recovery: PerfEvent | None = None) -> PolicyRecord:
    """Return the record after its episode has ended.

    Without a `recovery` the outcome is unknown, so there is no verdict.
    """
    record = verdict.at_recovery(facts, recovery) if recovery else facts.record
    return replace(
        record.without_needs(facts.limits), episode=None, recovered_at=facts.now, proposed={}, killed_at_mib=0
    )


def applied(facts: Facts, action: ScalingAction, generation: int) -> PolicyRecord:
    """Return the record after an action has come into force."""
    record = facts.record
    cause = action.cause
    before = action.replaced.numbers
    target = action.target.numbers
    earlier = replace(facts, limits={**facts.limits, **before})
    record = record.with_marks(**{name: _mark_after(earlier, name, target[name], cause) for name in before})
    record = replace(record, ended_at=facts.now, generation=generation)
    if cause.type is not CauseType.PERF:
        return record

    answers_event = action.action_id.startswith(f"act-{cause.event_id}")
    if CPU_LIMIT in target and not answers_event:  # the node has proposed this raise
        record = record.with_marks(cpu_limit=replace(record.marks[CPU_LIMIT], instant_at=facts.now))
    searched_at = facts.now if CPU_LIMIT in target else record.searched_at
    record = replace(record, raised_at=facts.now, searched_at=searched_at)
    is_weight_for_rank = facts.rival and target.keys() == {WEIGHT} and WEIGHT not in facts.episode.short
    if is_weight_for_rank:  # no event has asked for it, so there is nothing to judge
        return record
    if CPU_LIMIT in target and record.useless_until == UNTIL_NEXT_RAISE:
        record = replace(record, useless_until=record.recovered_at)
    if (episode := record.episode) is None or episode.reading is None:
        return record
    if not (episode.urgent or answers_event):
        return record  # the node has proposed this raise of a job, and no event waits for its verdict
    if target.keys() == {MEMORY_LIMIT} and not (answers_event or MEMORY_LIMIT in episode.short):
        return record  # this raise prevents a kill, so the workload's lateness says nothing about it
    return _with_step(record, action, facts.now)


def overtaken(facts: Facts, action: ScalingAction, instant_cpu: int) -> PolicyRecord | None:
    """Return the record after a CPU raise was rejected because the watcher made it first, and otherwise None.

    The episode's verdict is then about that raise, and the event needs no second action.
    """
    is_raise = action.cause.type is CauseType.PERF and action.target.numbers.keys() - {WEIGHT} == {CPU_LIMIT}
    was_made = is_raise and min(instant_cpu, action.target.cpu_limit or 0) > (action.replaced.cpu_limit or 0)
    return _with_step(facts.record.without_needs([CPU_LIMIT]), action, facts.now) if was_made else None


def _mark_after(facts: Facts, name: str, limit: int, cause: Cause) -> Mark:
    """Return the mark of a limit after an action has set it. `facts` has the limits from before the action."""
    mark = facts.mark(name)
    baseline = facts.baseline(name)
    is_need = cause.type is CauseType.PERF
    is_decrease = limit < facts.limits[name]

    lent_to = mark.lent_to
    if cause.type is CauseType.LEND and name in ROOMS and limit < baseline_in_mode(facts, name):
        lent_to = cause.for_workload or facts.name
    still_lends = cause.type in (CauseType.LEND, CauseType.RETURN) and limit < baseline

    # When preallocation has been switched off, what is left of it is an ordinary raise.
    is_leftover = bool(cause.preallocation) and is_decrease and name not in facts.preallocates
    if is_need or is_leftover:
        earned = limit
    elif cause.type is CauseType.LEND:
        earned = 0
    else:
        earned = min(mark.earned, limit)

    return replace(
        mark,
        limit=limit,
        cause=mark.cause_at(limit, baseline) if cause.type is CauseType.RESTORE else cause.type,
        why=(cause.message or "") if is_need or is_decrease else mark.why,
        need=0 if limit >= mark.need else mark.need,
        earned=earned,
        lent_to=lent_to if still_lends else None,
        preallocated=limit > baseline and bool(mark.preallocated or cause.preallocation) and not is_leftover,
        instant_at=mark.instant_at if is_decrease and name == CPU_LIMIT else None,
    )


def _with_step(record: PolicyRecord, action: ScalingAction, now: float) -> PolicyRecord:
    """Return the record in which this raise waits for the verdict of the open episode."""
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
