"""Judges whether the raises of an episode helped, and hands those that did not to `giving_up.py`.

While a queue grows, the metric gets worse after each single raise, even if the raises will help in the end. So all
raises of an episode get one verdict together. They have helped if they changed the metric's level or its course.
They are taken back only if they clearly have not. In doubt they stay. That includes a service for which the node
has no more CPU, and `doubted_raise.py` says what becomes of its raise.

A restart may have changed the program or emptied its queue, so the metric of two runs is not compared.

`at_recovery` and `while_late` put a `Result` into the record, with the doubt that `doubts.py` finds, if any.
`conclusion.py` later turns it into a verdict.
"""

import math
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.effect import (
    MIN_CHANGE,
    EffectReading,
    Result,
    Step,
    trend_of,
    used_by,
    worst_before,
)
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import (
    CPU_LIMIT,
    MEMORY_LIMIT,
    WEIGHT,
    PolicyRecord,
    ScalingEpisode,
)
from components.policy_manager.measurement import tuning
from components.policy_manager.rules import doubted_raise, doubts, giving_up
from components.policy_manager.rules.doubted_raise import OVERLOADED_OR_HUNG, is_doubted
from components.policy_manager.rules.ranges import ceiling
from components.signals.threads import all_threads_run
from schemas.enums import RaiseOn
from schemas.messages.diagnosis import Bottleneck
from schemas.messages.performance import PerfEvent, PerfRecovered

UNTRIED_S: Final = 2 * tuning.DRAIN_S
"""A service that only waits for a processor cannot try its higher limit, so its verdict is put off this long.

It is not put off for ever, because a hung service on a busy node waits too.
"""
SAMPLES_TO_JUDGE: Final = 6
"""A verdict also waits for this many samples. Fewer cannot show that a long queue has begun to shrink."""
RELAPSE_S: Final = 60.0
"""A new episode within this time can put the last verdict in doubt.

That verdict may have rested on too few samples to show how noisy the metric is.
"""


def at_recovery(facts: Facts, event: PerfEvent) -> PolicyRecord:
    """Return the record with the result of the episode's raises, when a recovery ends the episode."""
    steps = facts.episode.steps
    if not steps:
        return facts.record
    metric = steps[0].before.metric
    indicator = next((indicator for indicator in event.indicators if indicator.metric == metric), None)
    if indicator is None:
        return facts.record
    after = replace(
        steps[0].before,
        value=indicator.value,
        used=used_by(event),
        trend=trend_of(event, indicator.metric),
        at=facts.now,
    )
    doubt = doubts.about_ending(event) if isinstance(event, PerfRecovered) else ""
    better = not indicator.over or after.better_than(worst_before(steps))
    return _with_result(facts, _result(facts, steps, after, better=better, doubt=doubt))


def while_late(facts: Facts, previous: EffectReading | None) -> PolicyRecord:
    """Return the record after another event of an open episode. `previous` is the reading of the event before.

    The raises are judged as soon as waiting longer, or raising further, can no longer help.
    """
    facts = replace(facts, record=_after_relapse(facts))
    facts = replace(facts, record=_with_preallocation_on_trial(facts))
    facts = replace(facts, record=_with_early_raises_on_trial(facts))
    facts = replace(facts, record=doubted_raise.after_event(facts))
    record = facts.record
    reading = facts.episode.reading
    if reading is None:
        return record
    steps = _steps_on_trial(facts.episode)
    if not steps:
        return giving_up.after_event(facts, reading, previous)
    before = worst_before(steps)
    if reading.in_time or reading.metric != before.metric:  # the verdict waits for a metric that is not reported
        return record
    if _may_still_help(facts, steps, reading, previous):
        return record
    return _judge(facts, steps, before, reading) if _are_in_force(facts, steps) else record


def _steps_on_trial(episode: ScalingEpisode) -> tuple[Step, ...]:
    """Return the raises that the next verdict is about: new ones, those judged before, or the preallocation."""
    if episode.judged and is_doubted(episode):
        return (*episode.judged.steps, *episode.steps)
    if episode.steps:
        return episode.steps
    if episode.judged and episode.judged.steps:
        return episode.judged.steps
    return (episode.preallocation,) if episode.preallocation else ()


def _are_in_force(facts: Facts, steps: Sequence[Step]) -> bool:
    """Return whether anything is left of the raises. If a neighbour took them, the metric cannot judge them."""
    return any(
        name not in facts.limits or facts.limits[name] > limit
        for step in steps
        for name, limit in step.came_from.items()
    )


def _judge(facts: Facts, steps: tuple[Step, ...], before: EffectReading, reading: EffectReading) -> PolicyRecord:
    """Return the record with the result of raises after which the workload is still late.

    If they have not helped, the record also gives up on them.
    """
    is_shown = not reading.is_app_metric or reading.better_than(before) or doubts.changed_course(steps, reading)
    open_doubt = "" if is_shown else _why_it_may_have_helped(facts, steps, reading)
    better = is_shown or bool(open_doubt)
    if _files_never_fit(facts, steps):  # more page cache always helps a little, so require a factor of two
        better = before.half_as_good_as(reading)
    if not _is_news(facts.episode, better=better, doubt=open_doubt):
        return facts.record
    result = _result(facts, steps, reading, better=better, doubt=open_doubt if better else "")
    record = _with_result(facts, result)
    if better:
        return record.with_episode(judged=result if reading.is_app_metric else None)
    return giving_up.give_up(replace(facts, record=record), result, undo=facts.policy.undo)


def _is_news(episode: ScalingEpisode, *, better: bool, doubt: str) -> bool:
    """Return whether a result must be reported, because it is about a new raise, or changes the earlier result."""
    if episode.steps:
        return True
    if is_doubted(episode):
        return doubt != OVERLOADED_OR_HUNG
    has_passed_second_trial = episode.judged is not None and episode.second_trial
    return not has_passed_second_trial and (not better or doubt == OVERLOADED_OR_HUNG)


def _why_it_may_have_helped(facts: Facts, steps: Sequence[Step], after: EffectReading) -> str:
    """Return why the raises may have helped although the metric is no better, or an empty text."""
    first = steps[0]
    episode = facts.episode
    compared_with = episode.judged.after if episode.judged and not episode.steps else first.before
    if doubts.is_of_earlier_run(facts, compared_with):
        return doubts.RESTARTED
    has_stopped = (after.course or 0) >= MIN_CHANGE * (first.before.course or 0)  # as at a time-out
    if after.has_better_course(first.before) and (episode.second_trial or not has_stopped):
        return "it only gets worse more slowly"
    if doubted_raise.stays_in_doubt(facts):
        return OVERLOADED_OR_HUNG
    is_used = peak_cpu(facts, first, after) > first.came_from.get(CPU_LIMIT, math.inf)
    has_enough = is_used and not giving_up.takes_all(facts, after)
    is_no_worse = after.same(first.before) or after.has_better_course(first.before)
    if has_enough and is_no_worse:
        return "it has enough CPU now, and its metric may follow later"
    return OVERLOADED_OR_HUNG if doubted_raise.lacks_room(facts, after) else ""


def peak_cpu(facts: Facts, first: Step, after: EffectReading) -> int:
    """Return the highest CPU usage since the first raise."""
    return max(after.used.cpu, facts.usage.cpu.peak_uses.since(first.at) or 0)


def _with_preallocation_on_trial(facts: Facts) -> PolicyRecord:
    """Return the record in which preallocated or instant CPU is judged like a raise, if a late service uses it up.

    A hung service spins at that limit. It may never get a raise whose verdict would expose it.
    """
    record = facts.record
    episode = facts.episode
    reading = facts.episode.reading
    if reading is None or not reading.is_app_metric:
        return record
    # An event can be quicker than the state that reports the watcher's raise.
    exceeds_limit = reading.used.cpu > facts.limits.get(CPU_LIMIT, 0) * tuning.SHORT_MARGIN
    if not (_is_raised_ahead(facts) or (facts.node_moves_cpu and exceeds_limit)):
        return record
    spins = CPU_LIMIT in episode.short or all_threads_run(reading.used.cpu, facts.usage.cpu.busy_threads)
    if not spins or CPU_LIMIT in episode.given_up:
        return record.with_episode(preallocation=None)
    # The spinning itself may have been recorded as a peak, during the episode or just before it began.
    peaks = facts.headroom.at_most(episode.peak_need).peaks if facts.headroom else ()
    peak_need = next((peak.millicores for peak in peaks if facts.running_s - peak.running_s > tuning.DRAIN_S), 0)
    needed = max(facts.baseline(CPU_LIMIT), peak_need)
    if episode.preallocation is not None or reading.used.cpu <= needed:
        return record
    step = Step(
        action_id="",
        event_id=episode.event_id,
        before=reading,
        came_from={CPU_LIMIT: needed},
        target={CPU_LIMIT: facts.limits[CPU_LIMIT]},
        at=facts.now,
    )
    return record.with_episode(preallocation=step, peak_need=peak_need)


def _is_raised_ahead(facts: Facts) -> bool:
    """Return whether preallocation or the watcher raised the CPU limit before any event could show a need."""
    return facts.is_preallocated(CPU_LIMIT) or (
        facts.is_raised(CPU_LIMIT) and _raised_by_node_at(facts) is not None
    )


def _raised_by_node_at(facts: Facts) -> float | None:
    """Return when the node last raised the CPU limit by itself."""
    return facts.record.marks[CPU_LIMIT].instant_at if CPU_LIMIT in facts.record.marks else None


def _with_early_raises_on_trial(facts: Facts) -> PolicyRecord:
    """Return the record in which a late metric judges the raises that came before it.

    Such raises exist only with `raise_on = "throttling"`.
    """
    reading = facts.episode.reading
    steps = facts.episode.steps
    if facts.policy.raise_on is not RaiseOn.THROTTLING:
        return facts.record
    if reading is None or not reading.is_app_metric or reading.in_time:
        return facts.record
    level = replace(reading, trend=None)  # its course came after the raises, so they cannot have stopped it
    judged = (replace(step, before=level, at=facts.now) if step.before.from_kernel else step for step in steps)
    return facts.record.with_episode(steps=tuple(judged))


def _after_relapse(facts: Facts) -> PolicyRecord:
    """Return the record in which the last verdict HELPED is in doubt, if the metric's noise explains the gain."""
    record = facts.record
    last = facts.record.last_help
    reading = facts.episode.reading
    if last is None or reading is None or reading.trend is None or reading.metric != last.after.metric:
        return record
    if facts.now - last.after.at > RELAPSE_S or doubts.is_of_earlier_run(facts, last.after):
        return replace(record, last_help=None)
    if not reading.trend.crosses_by_chance:
        return record
    noisier = replace(last.after, trend=reading.trend)
    doubt = doubts.within_noise(last.steps, noisier) or doubts.as_good_before(noisier, last.after.trend)
    if doubt:
        return replace(record, last_help=None, results=_queued(record, replace(last, doubt=doubt)))
    return record


def _result(facts: Facts, steps: tuple[Step, ...], after: EffectReading, *, better: bool, doubt: str) -> Result:
    """Build the result of some raises. Unless there is a `doubt` already, a better metric is checked for one."""
    if better and not doubt:
        doubt = doubts.about_gain(facts, steps, after)
    episode = facts.episode
    steps = _with_instant_raises(facts, steps)
    killed_at_mib = facts.record.killed_at_mib
    # No event reports a kill that came between the request for a raise and its arrival, but a sample does.
    if not killed_at_mib and facts.usage.killed_at >= steps[0].before.at:
        killed_at_mib = facts.usage.killed_at_mib
    if not killed_at_mib and episode.judged and episode.judged.steps == steps:
        killed_at_mib = episode.judged.killed_at_mib
    is_compared = better and (after.is_app_metric or after.from_kernel) and not killed_at_mib
    return Result(
        episode_id=episode.episode_id,
        steps=steps,
        after=after,
        better=better,
        doubt=doubts.RESTARTED if is_compared and doubts.is_of_earlier_run(facts, steps[0].before) else doubt,
        peak_need=episode.peak_need,
        killed_at_mib=killed_at_mib,
    )


def _with_instant_raises(facts: Facts, steps: tuple[Step, ...]) -> tuple[Step, ...]:
    """Return the steps with the CPU limit that the watcher has reached since, as the verdict is about that."""
    reached = 0 if _raised_by_node_at(facts) is None else facts.record.marks[CPU_LIMIT].limit
    return tuple(
        replace(step, target={**step.target, CPU_LIMIT: reached})
        if step.target.get(CPU_LIMIT, reached) < reached
        else step
        for step in steps
    )


def _files_never_fit(facts: Facts, steps: Sequence[Step]) -> bool:
    """Return whether the page cache is still too small after the raises, and none of them raised the CPU limit."""
    still_short = any(diagnosis.bottleneck is Bottleneck.PAGE_CACHE for diagnosis in facts.episode.diagnoses)
    return still_short and not any(CPU_LIMIT in step.target for step in steps)


def _may_still_help(
    facts: Facts, steps: Sequence[Step], reading: EffectReading, previous: EffectReading | None
) -> bool:
    """Return whether it is too early for a verdict: another raise is possible, a queue drains or a cache fills."""
    episode = facts.episode
    for name in episode.short - episode.given_up:
        is_denied = name in episode.denied or facts.need(name) or facts.refusal(name)
        # A second trial has taken CPU back from the neighbours, so it must come to a verdict.
        can_have = not is_denied or (facts.others_hold_extra(name) and not episode.second_trial)
        if can_have and facts.limits[name] < ceiling(facts, name, by_threads=True).limit:
            return True
    only_waits = facts.node_moves_cpu and episode.short == {WEIGHT} and reading.is_app_metric
    is_untried = only_waits and any(CPU_LIMIT in step.target for step in steps)
    queue_moves = CPU_LIMIT in episode.short and previous is not None and not reading.same(previous)
    warms_up = any(MEMORY_LIMIT in step.target for step in steps) and MEMORY_LIMIT not in episode.short
    if warms_up and facts.now - facts.usage.cache_grew_at < tuning.DRAIN_S:
        return True
    samples_s = SAMPLES_TO_JUDGE * reading.interval_s
    due_s = max(UNTRIED_S if is_untried else tuning.DRAIN_S, samples_s)
    return queue_moves or facts.now - _last_new_high_at(facts, steps) < due_s


def _last_new_high_at(facts: Facts, steps: Sequence[Step]) -> float:
    """Return when a limit last reached a new maximum in the episode. Regaining an earlier value does not count."""
    names = {*step.target for step in steps}
    highs = [max(steps, key=lambda step: step.target.get(name, 0)).at for name in names]
    cpu = facts.record.marks.get(CPU_LIMIT)
    if cpu and cpu.instant_at and all(cpu.limit > step.target.get(CPU_LIMIT, 0) for step in steps):
        highs.append(cpu.instant_at)
    return max(highs)


def _with_result(facts: Facts, result: Result) -> PolicyRecord:
    record = facts.record.with_episode(steps=(), judged=None)
    return replace(record, results=_queued(record, result), killed_at_mib=0)


def _queued(record: PolicyRecord, result: Result) -> tuple[Result, ...]:
    """Add a result to the queue. Results after a kill stay last, so that they can wait without delaying others."""
    return tuple(sorted((*record.results, result), key=lambda queued: bool(queued.killed_at_mib)))
