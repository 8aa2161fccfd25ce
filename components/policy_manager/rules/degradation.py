"""Decides what a `perf/degraded` event asks for. Begin with `decide`.

A workload's CPU maximum is *open* when the permit lets the node's watcher raise the CPU limit without an event.
The watcher then does so whenever the limit holds the container back. The application's metric decides when the
maximum opens and closes:

1. A service with a threshold is left alone while it meets it. MonitoringServer says when it is late.
2. An event that finds a limit too low asks for that limit times `factor`, and gets an action. The verdict later
   judges that action. Once the action is granted, or has found no room, the maximum is open.
3. The maximum stays open while the service keeps a raise, so that it is late once and not twice. It closes if the
   service is in time while it is still saturated. With `raise_on = "throttling"`, which `class=service` implies,
   or with preallocation, it is open without an event. It is also open from the answer to an announcement of CPU
   until that ends. The maximum of a job is open only during its episode.
4. While the watcher makes the further raises, an episode needs one action for the limit and one for the weight.
5. Raises that have clearly not helped are taken back, and the maximum closes. `verdict.py` has that rule.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

from components.capacity.steps import one_step_up
from components.policy_manager.inputs.effect import limit_at_kill
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, UNTIL_NEXT_RAISE, WEIGHT, PolicyRecord
from components.policy_manager.measurement.tuning import MEAN_S
from components.policy_manager.rules import episodes, verdict
from components.policy_manager.rules.bottlenecks import BottleneckFinding, findings, memory_ran_out
from components.policy_manager.rules.ranges import (
    BORROWS,
    Ceiling,
    CeilingKind,
    baseline_in_mode,
    ceiling,
    preallocation_target,
)
from components.signals.signs import cache_is_short, exhausts_limit
from components.wording.refusals import describe
from schemas.enums import Reason
from schemas.limit_status import Condition
from schemas.limits import KINDS
from schemas.messages.diagnosis import Bottleneck
from schemas.messages.metrics import Strain
from schemas.messages.performance import PerfEvent


class DegradationDecision(NamedTuple):
    """The decision on a performance event, with the workload's updated record.

    If `record.pending_event_id` names the event, `moves.py` answers it. Otherwise no action is needed, and
    `reason` and `message` are the event's outcome.
    """

    record: PolicyRecord
    reason: Reason | None = None
    message: str = ""
    bounds: frozenset[CeilingKind] = frozenset()
    """With the reason AT_MAXIMUM, these are the ceilings that keep the short limits from rising."""


def maximum_is_open(facts: Facts, *, throttling_is_enough: bool, awaits_room: bool = False) -> bool:
    """Return whether the node may raise a CPU limit without an event (rules 1 to 3).

    `throttling_is_enough` says that throttling alone is a reason to raise this workload. `awaits_room` says that
    ResourceManager has not granted its open action yet.
    """
    record = facts.record
    episode = facts.episode
    if CPU_LIMIT not in facts.limits or facts.boosted or facts.has_loan or CPU_LIMIT in episode.given_up:
        return False
    if facts.service and (throttling_is_enough or CPU_LIMIT in facts.preallocates or facts.peak_need):
        return True
    # The announcement may be too low, or a neighbour may take the raise before the peak uses it.
    if facts.service and facts.announced(CPU_LIMIT) and CPU_LIMIT not in facts.announcing:
        return True
    has_asked = facts.late and (CPU_LIMIT in episode.short or record.searched_at > record.recovered_at)
    # A service that polls is saturated at any limit, although it is in time.
    polls = facts.usage.cpu.relieved_at < min(record.recovered_at, facts.usage.cpu.saturated_at)
    keeps_raise = facts.service and facts.was_raised and record.useless_until != UNTIL_NEXT_RAISE and not polls
    awaits_first_raise = not facts.was_raised and (awaits_room or record.pending_event_id is not None)
    is_in_episode = has_asked and not awaits_first_raise
    return (is_in_episode or keeps_raise) and not facts.waits_for_metric


def decide(facts: Facts, event: PerfEvent, *, raising: str | None = None) -> DegradationDecision:
    """Decide what an event asks for. `raising` is the id of an open raise, if there is one.

    The event is either the workload's own, or the event of a late caller with this workload's usage filled in.
    """
    # A workload has one action at a time. After another OOM kill, the next one asks for more.
    pending = facts.record.pending_event_id
    killed_again = _killed_at_requested_limit(facts, event)
    if pending is not None or (raising is not None and not killed_again):
        if killed_again:
            without_pending = replace(facts, record=replace(facts.record, pending_event_id=None))
            record = decide(without_pending, event).record
        else:
            record = _record_without_action(facts, event)
        text = f"action {raising or 'for its last event'} has not ended yet"
        return DegradationDecision(replace(record, pending_event_id=pending), Reason.COOLDOWN, text)

    # A lender first gets its baseline back. A later event shows whether it needs more than that.
    ran_out = memory_ran_out(facts, event)
    if _is_lending(facts) and (facts.paused is not None or not ran_out):
        return DegradationDecision(
            replace(facts.record, needed_baseline_at=facts.now, pending_event_id=event.event_id)
        )

    # During a pause the need is only recorded, so that it is met when the pause ends.
    if facts.paused is not None:
        unpaused = decide(replace(facts, paused=None), event)
        text = f"automatic scaling is paused {facts.paused}"
        return DegradationDecision(replace(unpaused.record, pending_event_id=None), Reason.PAUSED, text)

    # From here on the episode is open. An action also needs evidence from the present limits.
    previous = facts.episode.reading
    facts = replace(facts, record=episodes.with_event(facts, event))
    if event.usage is None:
        return DegradationDecision(
            facts.record, Reason.NO_DATA, f"the use of {facts.name} on {event.node} is not known"
        )
    left_s = facts.record.ended_at + facts.policy.cooldown_s - facts.now
    if left_s > 0 and not episodes.measured_under(facts.limits, event) and not ran_out:
        return DegradationDecision(
            facts.record, Reason.COOLDOWN, f"{left_s:.1f} s of {facts.policy.cooldown_s:g} s are left"
        )

    # The kernel's counters say which limits are short. The metric says whether the raises so far were in vain.
    by_limit = findings(facts, event)
    facts = replace(facts, record=episodes.with_findings(facts, by_limit))
    facts = replace(facts, record=verdict.while_late(facts, previous))
    return _decide_on_findings(facts, event, by_limit, ran_out=ran_out)


def _decide_on_findings(
    facts: Facts, event: PerfEvent, by_limit: Mapping[str, BottleneckFinding], *, ran_out: bool
) -> DegradationDecision:
    """Ask for more of each limit that is short and can be raised, or say why there is no such limit.

    `ran_out` says that the workload has run out of memory.
    """
    record = facts.record
    episode = facts.episode
    evidence = "; ".join(finding.text for finding in by_limit.values())
    if not episode.short and not facts.limits.keys() & {CPU_LIMIT, MEMORY_LIMIT}:
        return DegradationDecision(record, Reason.UNLIMITED, f"nothing to raise: {evidence}")

    # Memory that has run out is raised even if earlier raises did not help.
    given_up = episode.given_up - {MEMORY_LIMIT} if ran_out else episode.given_up
    short = sorted(episode.short - given_up)
    if not short and episode.given_up:
        return DegradationDecision(record, Reason.NO_EFFECT, f"{episode.gave_up.why}; now {evidence}")
    if not short:
        return DegradationDecision(record, Reason.NO_BOTTLENECK, f"neither is short: {evidence}")

    # A limit gets no action if the watcher, a boost or a loan sets it, or if it is at its maximum.
    delegated = _left_to_others(facts, event, {name: by_limit[name] for name in short})
    maxima = {name: _event_ceiling(facts, name) for name in short if name not in delegated}
    raisable = [name for name, maximum in maxima.items() if facts.limits[name] < maximum.limit]
    if not raisable and (MEMORY_LIMIT in delegated or not maxima):
        return delegated.get(MEMORY_LIMIT) or delegated.get(CPU_LIMIT) or delegated[WEIGHT]
    if not raisable:
        text = "; ".join(f"{by_limit[name].text}; {maximum.why}" for name, maximum in maxima.items())
        return DegradationDecision(
            record, Reason.AT_MAXIMUM, text, frozenset(maximum.bound for maximum in maxima.values())
        )

    # The record asks for more of the remaining limits, and `moves.py` then makes the action.
    for name in raisable:
        record = _with_raise(replace(facts, record=record), event, name, by_limit[name].text)
    return DegradationDecision(replace(record, pending_event_id=event.event_id))


def _record_without_action(facts: Facts, event: PerfEvent) -> PolicyRecord:
    """Return the record after an event that gets no action, because another action is open."""
    # The open action may be a proposal of the node that came before the first event, and so has no findings.
    is_first = facts.record.episode is None and event.usage is not None
    facts = replace(facts, record=episodes.with_event(facts, event))
    return episodes.with_findings(facts, findings(facts, event)) if is_first else facts.record


def _killed_at_requested_limit(facts: Facts, event: PerfEvent) -> bool:
    """Return whether the container was OOM-killed although it had the memory limit that was last asked for.

    Such an event must be acted on even while that raise is still open, because no later event would come in time.
    """
    mark = facts.record.marks.get(MEMORY_LIMIT)
    limit = limit_at_kill(event)
    return bool(mark and limit and limit >= (mark.need or mark.limit))


def _event_ceiling(facts: Facts, name: str) -> Ceiling:
    """Return the highest limit that an event may ask for."""
    return ceiling(facts, name, by_threads=True)


def _is_lending(facts: Facts) -> bool:
    """Return whether one of the workload's limits is below its baseline because it lends to another workload."""
    return any(
        facts.mark(name).lent_to and limit < baseline_in_mode(facts, name) for name, limit in facts.limits.items()
    )


def _left_to_others(
    facts: Facts, event: PerfEvent, short: Mapping[str, BottleneckFinding]
) -> dict[str, DegradationDecision]:
    """Return the short limits that get no action, each with the decision that says why."""
    record = facts.record
    delegated = {}
    if CPU_LIMIT in short and facts.boosted:
        delegated[CPU_LIMIT] = DegradationDecision(
            record, Reason.COOLDOWN, "it has just started, and has more for a while"
        )
    elif CPU_LIMIT in short and facts.has_loan:
        maximum = ceiling(facts, CPU_LIMIT)
        bound = maximum.bound if facts.limits[CPU_LIMIT] >= maximum.limit else CeilingKind.IDLE_CPU
        delegated[CPU_LIMIT] = DegradationDecision(record, Reason.AT_MAXIMUM, BORROWS, frozenset({bound}))
    elif CPU_LIMIT in short and facts.node_moves_cpu and facts.service and _is_left_to_watcher(facts, event):
        delegated[CPU_LIMIT] = DegradationDecision(
            record, Reason.COOLDOWN, f"{short[CPU_LIMIT].text}; its agent is moving that limit"
        )
    # The action's own work would only add to the waiting. An application's metric can show whether a try helps.
    if WEIGHT in short and short[WEIGHT].is_futile and facts.node_moves_cpu and _is_by_kernel(event):
        delegated[WEIGHT] = DegradationDecision(
            record, None, f"{short[WEIGHT].text}; the jobs have the lowest weight already"
        )
    can_grow = MEMORY_LIMIT in short and facts.limits[MEMORY_LIMIT] < ceiling(facts, MEMORY_LIMIT).limit
    if can_grow and (why := _why_left_to_node(facts, event, short[MEMORY_LIMIT])):
        delegated[MEMORY_LIMIT] = DegradationDecision(record, None, why)
    return delegated


def _is_left_to_watcher(facts: Facts, event: PerfEvent) -> bool:
    """Return whether the watcher has moved the CPU limit since the event, or says that it follows it (rule 4).

    The watcher follows each limit with an open maximum, unless its status is blocked or ignored. Bursts that do
    not use up the limit always get an action.
    """
    limit = facts.limits[CPU_LIMIT]
    sampled = event.limits.cpu_limit if event.limits else None
    if sampled and not KINDS[CPU_LIMIT].same(sampled, limit):
        return True
    status = facts.limit_status(CPU_LIMIT)
    condition = status.condition if status else Condition.STEADY
    is_blocked = condition is Condition.BLOCKED or facts.refusal(CPU_LIMIT) is not None
    if is_blocked or facts.starting or limit >= _event_ceiling(facts, CPU_LIMIT).limit:
        return False
    throttled = bool(event.strain and event.strain.cpu_throttled_percent)
    if not exhausts_limit(event.usage.cpu if event.usage else 0, limit, throttled=throttled):
        return False
    if _is_by_kernel(event):
        return True  # No application is known to be late, so this can wait even while the watcher ignores a start.

    # A late application waits only after its first action, and only while its limit keeps rising.
    is_moving = facts.now - facts.record.searched_at < MEAN_S
    has_action = any(CPU_LIMIT in step.target for step in facts.episode.steps)
    return has_action and is_moving and condition is not Condition.IGNORED


def _is_by_kernel(event: PerfEvent) -> bool:
    """Return whether the event has metrics, but no metric of the application misses its threshold."""
    is_app_late = any(indicator.is_app_metric and indicator.over for indicator in event.indicators)
    return bool(event.indicators) and not is_app_late


def _why_left_to_node(facts: Facts, event: PerfEvent, finding: BottleneckFinding) -> str | None:
    """Return why a shortage of memory is left to the watcher, or None if it needs an action."""
    # The watcher reacts only to a growing usage.
    is_growth = (
        event.indicators and not facts.high_memory_is_short and finding.bottleneck is not Bottleneck.PAGE_CACHE
    )
    if not (facts.node_moves_memory and is_growth):
        return None
    refusal = facts.refusal(MEMORY_LIMIT)
    if facts.mark(MEMORY_LIMIT).instant_at is not None and facts.policy.reclaim:
        # The watcher has raised this limit before, so only a kill needs an action. But on a full node, a raise
        # after a kill would only take what the neighbours' next peaks need.
        is_node_full = refusal is not None and not refusal.parent
        needs_action = bool(limit_at_kill(event)) and not is_node_full
    else:
        # No neighbour can take a raise while its action is open, so a needless one can get that neighbour killed.
        needs_action = memory_ran_out(facts, event) and not _only_streams_files(event)
    if needs_action:
        return None
    if refusal and refusal.attainable <= facts.limits[MEMORY_LIMIT]:
        return f"{finding.text}; its agent cannot raise that limit, because {describe(refusal)}"
    return f"{finding.text}; its agent raises that limit at the moment of need"


def _only_streams_files(event: PerfEvent) -> bool:
    """Return whether its application is not late, and nothing shows that it waits for more than dropping cache.

    The sample that reports a fast growth may have no counts. Those of a lasting shortage have them.
    """
    strain = event.strain or Strain()
    return _is_by_kernel(event) and not (strain.memory_limit_hits or strain.oom_kills or cache_is_short(strain))


def next_limit(facts: Facts, name: str, too_low: int = 0) -> int:
    """Return the limit that an event asks for: normally the present limit times the policy's `factor`.

    `too_low` is a limit above the present one that has proved too low as well.
    """
    limit = facts.limits[name]
    if name == WEIGHT:
        return ceiling(facts, name).limit
    need = one_step_up(max(limit, too_low), facts.policy.factor)
    while KINDS[name].same(need, limit):  # the kernel's rounding would swallow the step of a small factor
        need += 1
    # Unless the user has chosen a factor, a service goes straight to what it is known to need.
    if name == CPU_LIMIT and facts.service and "factor" not in facts.policy.model_fields_set:
        need = max(need, facts.peak_need, preallocation_target(facts, name))
    return min(max(need, facts.policy.min.number(name) or 0), _event_ceiling(facts, name).limit)


def _with_raise(facts: Facts, event: PerfEvent, name: str, evidence: str) -> PolicyRecord:
    """Return the record that asks for more of one limit."""
    episode = facts.episode
    mark = facts.mark(name)
    # A memory limit may have been rolled back since the event, which shows that even the higher one was too low.
    too_low = 0
    if name == MEMORY_LIMIT and event.limits:
        too_low = event.limits.memory_limit or 0
    # The policy's baseline counts as soon as there is any need, and may move the maximum. So the next limit is
    # computed with a placeholder for the need.
    asking = replace(facts, record=facts.record.with_marks(**{name: replace(mark, need=1)}))
    mark = replace(
        mark,
        need=max(mark.need, next_limit(asking, name, too_low)),
        why="; ".join(filter(None, (episode.symptom, evidence))),
        urgent=episode.urgent,
        caller=episode.caller,
    )
    searched_at = facts.now if name == CPU_LIMIT else facts.record.searched_at
    record = replace(facts.record.with_marks(**{name: mark}), searched_at=searched_at)
    if name not in episode.gave_up.back_to:
        return record
    # This limit was about to be taken back, but the workload has run out of memory.
    back_to = dict(episode.gave_up.back_to)
    del back_to[name]
    return record.with_episode(gave_up=replace(episode.gave_up, back_to=back_to))
