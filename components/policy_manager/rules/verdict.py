"""Whether the raises of an episode helped, and giving up on those that did not. Pure.

While a queue grows, each single step looks useless. So all raises of an episode get one verdict.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.effect import Reading, Result, Step, rounded, trend_of, used_by, worst_before
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, UNTIL_NEXT_RAISE, GaveUp, Record
from components.policy_manager.measurement import tuning
from components.policy_manager.measurement.threads import uses_whole_processors
from components.policy_manager.rules.demand import ceiling
from schemas.diagnosis import Bottleneck
from schemas.performance import Ending, PerfEvent, PerfRecovered, RaiseVerdict

CLEAR_DROP: Final = 0.3
"""A use has clearly dropped when it is lower by this share."""
TURNS_WITHIN_S: Final = 3.0
"""A queue shrinks once there is CPU enough. A metric that stays at its worst for longer has another cause."""
SMALL_BURST_PERIODS: Final = 3
"""Work that fits into so many quotas waits for no more periods than that."""
RELAPSE_S: Final = 60.0
"""A few samples can hide a metric's noise. An episode within this time after a verdict may show it."""


def at_recovery(facts: Facts, event: PerfEvent) -> Record:
    """The record with the result of the episode that a recovery ends."""
    steps = facts.episode.steps
    found = next((one for one in event.indicators if steps and one.metric == steps[0].before.metric), None)
    if found is None:
        return facts.record
    after = replace(
        steps[0].before, value=found.value, used=used_by(event), trend=trend_of(event, found.metric), at=facts.now
    )
    result = _result(facts, steps, after, better=not found.over or after.better_than(worst_before(steps)))
    if isinstance(event, PerfRecovered) and event.ending and event.ending is not Ending.RECOVERED:
        result = replace(result, doubt=event.ending.words)
    return _with_result(facts, result)


def while_late(facts: Facts, previous: Reading | None) -> Record:
    """The record after an event of an episode that goes on. `previous` is the reading of the event before."""
    facts = replace(facts, record=_after_relapse(facts))
    facts = replace(facts, record=_with_preallocation_on_trial(facts))
    record, episode = facts.record, facts.episode
    steps = episode.steps or (episode.judged.steps if episode.judged else ())
    steps = steps or ((episode.preallocation,) if episode.preallocation else ())
    if (now := episode.reading) is None or not steps:
        return _resumed(record) if now and _worse_since_giving_up(episode.gave_up, now) else record
    if now.in_time or (not _out_of_patience(facts, now) and _may_still_help(facts, steps, now, previous)):
        return record
    before = worst_before(steps)
    if now.metric != before.metric:  # such as a metric that fell silent; the raises wait for its return
        return record
    better = not now.is_app_metric or now.better_than(before)
    if _files_never_fit(facts, steps):  # any cache helps a little
        better = _half_as_good(before, now)
    if better and not episode.steps:
        return record
    record = _with_result(facts, result := _result(facts, steps, now, better=better))
    if better and not _out_of_patience(facts, now):
        return record.with_episode(judged=result if now.is_app_metric else None)
    return _give_up(replace(facts, record=record), result, undo=facts.policy.undo and not better)


def _with_preallocation_on_trial(facts: Facts) -> Record:
    """The record in which preallocated CPU is judged like a raise, for as long as a late service uses it up.

    A hung service spins at its preallocated limit. It may never get a raise whose verdict would expose it.
    """
    record, episode, reading = facts.record, facts.episode, facts.episode.reading
    if not facts.is_preallocated(CPU_LIMIT) or reading is None or not reading.is_app_metric:
        return record
    spins = CPU_LIMIT in episode.short or uses_whole_processors(reading.used.cpu)
    if not spins or CPU_LIMIT in episode.given_up:
        return record.with_episode(preallocation=None)
    # The spinning itself may have been recorded as a peak, just before the episode began.
    peaks = facts.headroom.peaks if facts.headroom else ()
    peak_need = next((it.millicores for it in peaks if facts.running_s - it.running_s > tuning.DRAIN_S), 0)
    needed = max(facts.account(CPU_LIMIT).baseline, peak_need)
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


def _after_relapse(facts: Facts) -> Record:
    """The record in which the last help is doubted, if the noise that is known by now explains it."""
    record, last, now = facts.record, facts.record.last_help, facts.episode.reading
    if last is None or now is None or now.trend is None or now.metric != last.after.metric:
        return record
    if facts.now - last.after.at > RELAPSE_S:
        return replace(record, last_help=None)
    if now.trend.crosses_by_chance and (doubt := _within_noise(last.steps, replace(last.after, trend=now.trend))):
        return replace(record, last_help=None, results=(*record.results, replace(last, doubt=doubt)))
    return record


def _within_noise(steps: Sequence[Step], after: Reading) -> str:
    if after.trend is None or after.beyond_noise(worst_before(steps).value):
        return ""
    return f"that is within its noise of ± {rounded(after.trend.noise)}"


def _result(facts: Facts, steps: tuple[Step, ...], after: Reading, *, better: bool) -> Result:
    episode, doubt = facts.episode, (_doubt(steps, after) or _barely_used(facts, steps, after)) if better else ""
    return Result(
        episode_id=episode.episode_id,
        steps=steps,
        after=after,
        better=better,
        doubt=doubt,
        peak_need=episode.peak_need,
    )


def _doubt(steps: Sequence[Step], after: Reading) -> str:
    """Why a better metric is no evidence for the raises; empty: it is."""
    if (trend := after.trend) is None:
        return ""
    if doubt := _within_noise(steps, after):
        return doubt
    if any(MEMORY_LIMIT in step.target for step in steps):  # a cache takes its time to fill
        return ""
    if trend.before_at_limit is not None and not after.better_than(replace(after, value=trend.before_at_limit)):
        return "it was as good at its earlier limit, so that may be noise"
    delay_s = after.at - trend.improving_s - steps[-1].at
    return f"it stayed as bad for {delay_s:.0f} s after the last raise" if delay_s > TURNS_WITHIN_S else ""


def _barely_used(facts: Facts, steps: Sequence[Step], after: Reading) -> str:
    """The doubt about a latency that fell by more than the earlier CPU limit can have cost; empty: none."""
    if after.metric != "latency_ms" or any(step.came_from.keys() != {CPU_LIMIT} for step in steps):
        return ""
    limit, peak = steps[0].came_from[CPU_LIMIT], facts.usage.cpu.peak_uses.since(steps[0].at)
    fits = (
        peak is not None and after.used.cpu <= limit and peak * tuning.PEAK_PERIODS <= limit * SMALL_BURST_PERIODS
    )
    gain_s = (worst_before(steps).value - after.value) / 1000
    return "it barely used the raise" if fits and gain_s > SMALL_BURST_PERIODS * tuning.CFS_PERIOD_S else ""


def _files_never_fit(facts: Facts, steps: Sequence[Step]) -> bool:
    """Whether the page cache is still short, and no raise of the CPU limit shares the verdict."""
    still_short = any(one.bottleneck is Bottleneck.PAGE_CACHE for one in facts.episode.diagnoses)
    return still_short and not any(CPU_LIMIT in step.target for step in steps)


def _may_still_help(facts: Facts, steps: Sequence[Step], now: Reading, previous: Reading | None) -> bool:
    """Whether more is to come, or the workload is still working on its queue or filling its cache."""
    episode = facts.episode
    for name in episode.short - episode.given_up:
        can_have = facts.account(name).need <= facts.limits[name] or facts.waits_for_extra
        if can_have and facts.limits[name] < ceiling(facts, name).limit:
            return True
    queue_moves = CPU_LIMIT in episode.short and previous is not None and not now.same(previous)
    warms_up = any(MEMORY_LIMIT in step.target for step in steps) and MEMORY_LIMIT not in episode.short
    if warms_up and facts.now - facts.usage.cache_grew_at < tuning.DRAIN_S:
        return True
    return queue_moves or facts.now - _last_new_high(steps) < tuning.DRAIN_S


def _last_new_high(steps: Sequence[Step]) -> float:
    """When a limit last rose to where it had not been in the episode."""
    names = {name for step in steps for name in step.target}
    return max(max(steps, key=lambda step: step.target.get(name, 0)).at for name in names)


def _out_of_patience(facts: Facts, now: Reading) -> bool:
    """Whether `patience` is set, and so many raises in a row have left the application's metric as it was."""
    if facts.patience is None or not now.is_app_metric:
        return False
    last = facts.episode.steps[-facts.patience :]
    return len(last) == facts.patience and all(now.same(step.before) for step in last)


def _with_result(facts: Facts, result: Result) -> Record:
    return replace(facts.record.with_episode(steps=(), judged=None), results=(*facts.record.results, result))


def conclude(facts: Facts) -> tuple[Record, RaiseVerdict] | None:
    """The record without its oldest result, and the verdict on that; None: none is due."""
    record = facts.record
    if not record.results:
        return None
    result, needed = record.results[0], _was_needed(facts, record.results[0])
    if needed is None and len(record.results) == 1:
        return None
    if result.better and needed is False:
        verdict = RaiseVerdict.NEEDLESS
    elif result.doubt:
        verdict = RaiseVerdict.CANNOT_TELL
    else:
        verdict = RaiseVerdict.HELPED if result.better else RaiseVerdict.DID_NOT_HELP
    if verdict.in_vain and CPU_LIMIT in result.came_from:
        keeps_raise = record.episode is None and not result.peak_need  # as spare, whose use is no peak either
        record = record.without_peaks_above(result.peak_need, UNTIL_NEXT_RAISE if keeps_raise else facts.now)
    last_help = result if verdict is RaiseVerdict.HELPED and result.after.in_time else record.last_help
    return replace(record, results=record.results[1:], last_help=last_help), verdict


def _was_needed(facts: Facts, result: Result) -> bool | None:
    """Whether the earlier limits held the workload back; None: a memory raise is still on trial.

    A metric can recover by itself, as after a backlog of old samples. The raise has not helped then.
    """
    first, names = result.steps[0], result.came_from.keys()
    if CPU_LIMIT in names:
        used = max(result.after.used.cpu, facts.usage.cpu.peak_uses.since(first.at) or 0)
        if first.before.throttled or used > result.came_from[CPU_LIMIT]:
            return True
    memory = facts.record.accounts.get(MEMORY_LIMIT)
    if MEMORY_LIMIT not in names or memory is None:
        return names != {CPU_LIMIT}
    if max(memory.need, memory.with_spare) <= result.came_from[MEMORY_LIMIT]:
        return False
    exceeds_earlier_limit = (facts.safe_memory(memory.baseline) or 0) > result.came_from[MEMORY_LIMIT]
    return True if memory.on_trial_from is None or exceeds_earlier_limit else None


def _give_up(facts: Facts, result: Result, *, undo: bool) -> Record:
    """No more raises of the result's limits. With `undo` they go back to where they came from."""
    record, count = facts.record, sum(bool(step.action_id) for step in result.steps)
    why = {0: "preallocated CPU", 1: "one scaling"}.get(count, f"{count} scalings") + " did not help"
    why += f"{' enough' if result.better else ''}: {result}"
    on_trial = facts.episode.preallocation
    came_from = {**result.came_from, **(on_trial.came_from if on_trial else {})}
    names = came_from.keys() & facts.limits.keys()
    for name in names:
        need = facts.limits[name]
        if undo:
            need = min(need, max(came_from[name], facts.policy.min.number(name) or 0))
        if undo and name == CPU_LIMIT:
            record = record.without_peaks_above(facts.episode.peak_need, facts.now)
        account = replace(facts.account(name), need=need, with_spare=need, why=why, urgent=False)
        record = record.with_accounts(**{name: account})
    used = result.after.used.cpu
    spins = CPU_LIMIT in facts.episode.short or on_trial is not None
    gave_up = GaveUp(at=facts.now, why=why, reading=result.after, cpu=used, spins=spins)
    return record.with_episode(given_up=facts.episode.given_up | names, gave_up=gave_up, preallocation=None)


def _worse_since_giving_up(gave_up: GaveUp, now: Reading) -> bool:
    """Whether the metric has become half as good. So the raises had helped after all."""
    then = gave_up.reading
    return then is not None and then.metric == now.metric and _half_as_good(now, then)


def _half_as_good(one: Reading, other: Reading) -> bool:
    return one.gain(other) <= (-0.5 if one.lower_is_worse else -1)


def reconsider(facts: Facts) -> Record:
    """Giving up ends when the evidence changes: the workload is saturated, and was seen to need less."""
    record, last = facts.record, facts.cpu_use(tuning.MEAN_S)
    if record.episode is None or not record.episode.given_up:
        return record
    gave_up = record.episode.gave_up
    needs_more = facts.usage.cpu.saturated and not facts.signs.near_limit(gave_up.cpu, facts.usage.cpu.limit)
    if needs_more or (gave_up.spins and facts.now - gave_up.at >= tuning.RETRY_S):
        return _resumed(record)
    if last and not facts.cpu_short and last.used < gave_up.cpu * (1 - CLEAR_DROP):
        return record.with_episode(gave_up=replace(gave_up, cpu=int(last.used), spins=False))
    return record


def _resumed(record: Record) -> Record:
    return record.with_episode(given_up=frozenset(), gave_up=GaveUp())
