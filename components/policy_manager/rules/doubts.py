"""Finds the reasons why a better metric may not prove that the raises have helped.

A *doubt* is a sentence that says why that cannot be told. It is empty if there is no doubt.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.effect import (
    NOISE_SPAN,
    TURNS_WITHIN_S,
    EffectReading,
    Step,
    rounded,
    worst_before,
)
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import (
    CPU_LIMIT,
    MEMORY_LIMIT,
    WEIGHT,
)
from components.policy_manager.measurement import tuning
from components.signals.periods import CFS_PERIOD_S, PEAK_PERIODS
from schemas.messages.diagnosis import Detail
from schemas.messages.performance import Ending, PerfRecovered, Trend

SMALL_BURST_PERIODS: Final = 3
"""A burst that fits into the quota of this many CFS periods is delayed by at most that many periods."""
START_KNOWN_S: Final = 1.0
"""The time at which a run began is known only to within this many seconds."""
RESTARTED: Final = "it was restarted in between"
_IF_IT_POLLS: Final = " (if it polls, it takes all that it gets: give it a cpu-max)"


def about_gain(facts: Facts, steps: Sequence[Step], after: EffectReading) -> str:
    """Return the first doubt that a better metric leaves."""
    return (
        _unproven(facts, steps, after) or _barely_used(facts, steps, after) or _still_waited(facts, steps, after)
    )


def about_ending(event: PerfRecovered) -> str:
    """Return a doubt if an episode has ended without a clear recovery."""
    if event.ending and event.ending is not Ending.RECOVERED:
        return event.ending.words
    return "only single samples were late, and those may be outliers" if event.sporadic else ""


def is_of_earlier_run(facts: Facts, reading: EffectReading) -> bool:
    """Return whether the container has been restarted since a reading."""
    return reading.at + START_KNOWN_S < facts.running_since < facts.now


def changed_course(steps: Sequence[Step], after: EffectReading) -> bool:
    """Return whether the metric has begun to improve since the raises, or has stayed where they caught it.

    A long mean stops getting worse once its service has enough, and improves only when the bad samples leave it.
    A hang goes on to its time-out. If that is close by, it looks the same, so a stop counts only for `RETRY_S`.
    """
    first = steps[0].before
    is_improving = (after.course or 0) > 0 and (first.course is None or after.has_better_course(first))
    was_caught = after.has_better_course(first) and after.same(first) and after.at - first.at < tuning.RETRY_S
    return is_improving or was_caught


def within_noise(steps: Sequence[Step], after: EffectReading) -> str:
    """Return a doubt if the gain is no larger than the metric's noise."""
    if after.trend is None or after.beyond_noise(worst_before(steps).value):
        return ""
    return f"a change of up to {rounded(NOISE_SPAN * after.trend.noise)} is within its noise"


def as_good_before(after: EffectReading, trend: Trend | None) -> str:
    """Return a doubt if the metric is no better than it once was at the earlier limit."""
    if trend is None or trend.before_at_limit is None:
        return ""
    is_better = after.better_than(replace(after, value=trend.before_at_limit))
    return "" if is_better else f"it was as good at its earlier limit, so that may be noise{_IF_IT_POLLS}"


def _unproven(facts: Facts, steps: Sequence[Step], after: EffectReading) -> str:
    """Return a doubt if the last reading does not prove that the raises helped."""
    if after.from_kernel and not after.better_than(worst_before(steps)):
        return "it is held back no less than before"  # its load may have grown, so the raises stay
    if (trend := after.trend) is None:
        return ""
    if not after.in_time and changed_course(steps, after):
        # The first samples of a noisy level can look like a slope, which then seems to have ended.
        return within_noise(steps, after) if trend.noise and not after.course else ""
    if doubt := within_noise(steps, after):
        may_poll = trend.before_at_limit is not None
        return doubt + _IF_IT_POLLS if may_poll else doubt
    if any(MEMORY_LIMIT in step.target for step in steps):  # a cache fills slowly, so a late gain is no doubt
        return ""
    if doubt := as_good_before(after, trend):
        return doubt
    delay_s = after.at - trend.improving_s - steps[-1].at
    return f"it stayed as bad for {delay_s:.0f} s after the last raise" if delay_s > TURNS_WITHIN_S else ""


def _barely_used(facts: Facts, steps: Sequence[Step], after: EffectReading) -> str:
    """Return a doubt if the latency improved by more than the earlier CPU limit can explain.

    If each burst fitted into three periods of the earlier limit, that limit cost at most 300 ms. A latency that
    dropped from 2000 ms to 50 ms then had another cause.
    """
    if after.metric != "latency_ms" or any(step.came_from.keys() != {CPU_LIMIT} for step in steps):
        return ""
    limit = steps[0].came_from[CPU_LIMIT]
    peak = facts.usage.cpu.peak_uses.since(steps[0].at)
    fits = peak is not None and after.used.cpu <= limit and peak * PEAK_PERIODS <= limit * SMALL_BURST_PERIODS
    gain_s = (worst_before(steps).value - after.value) / 1000
    return "it barely used the raise" if fits and gain_s > SMALL_BURST_PERIODS * CFS_PERIOD_S else ""


def _still_waited(facts: Facts, steps: Sequence[Step], after: EffectReading) -> str:
    """Return a doubt if a service waited for a processor even after the raises.

    The kernel's figure also improves if waiting merely replaces throttling, and when the peak ends.
    """
    episode = facts.episode
    if after.from_kernel and WEIGHT in episode.short and episode.last_event_at > steps[-1].at:
        return "it still waited for a processor after the last raise"
    is_behind_job = any(diagnosis.detail == Detail.BORROWING_JOB for diagnosis in episode.diagnoses)
    only_weight = all(step.target.keys() == {WEIGHT} for step in steps)
    if is_behind_job and only_weight:
        return "it waited for a background job, which had the lowest weight already"
    return ""
