"""Measures one container's CPU: its usage, whether it is saturated, and how many of its threads are busy.

A container is saturated when it uses its whole quota and is throttled in most periods. Its usage then says only
that it needs more than its limit.
"""

import math
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from components.policy_manager.measurement import tuning
from components.signals import thread_estimate as threads
from components.signals.peaks import Peaks
from components.signals.periods import CFS_PERIOD_S
from components.signals.signs import CpuSigns, Signs
from components.signals.threads import ordinary_usage
from schemas.messages.metrics import ContainerUse, Strain
from schemas.units import MILLICORES_PER_CPU


class Interval(NamedTuple):
    """The mean CPU usage over some time in millicores, with the throttling and the CPU pressure of that time."""

    seconds: float
    used: float
    throttled_percent: float = 0.0
    throttled_ms: float = 0.0
    pressure_percent: float = 0.0

    def shows(self, signs: Signs, limit: int | None) -> CpuSigns:
        """Return the signs of a CPU shortage that this interval shows, if it was measured under `limit`."""
        strain = Strain(cpu_throttled_percent=self.throttled_percent, cpu_pressure_percent=self.pressure_percent)
        return signs.cpu(self.used, limit, strain)


def merged(parts: Sequence[Interval]) -> Interval:
    """Merge consecutive intervals into one. Means are weighted by the length of each interval."""
    seconds = sum(part.seconds for part in parts)
    return Interval(
        seconds,
        sum(part.used * part.seconds for part in parts) / seconds,
        sum(part.throttled_percent * part.seconds for part in parts) / seconds,
        sum(part.throttled_ms for part in parts),
        sum(part.pressure_percent * part.seconds for part in parts) / seconds,
    )


def _merge_newest(intervals: Sequence[Interval], seconds: float) -> Interval | None:
    """Merge the fewest newest intervals that cover `seconds`. Returns None if all of them cover less."""
    parts = []
    for interval in reversed(intervals):
        parts.append(interval)
        seconds -= interval.seconds
        if seconds <= 0:
            return merged(parts)
    return None


@dataclass(slots=True)
class Backlog:
    """The load of a container since its queue began to grow. Work is in millicore-seconds.

    While it is throttled, it uses less than its load, and while it drains the queue, more. But it cannot have done
    more work than has arrived. So 1 s at a limit of 200m and then 1 s of draining at 800m show a load of 500m.
    """

    since: float
    until: float = math.inf
    seconds: float = 0.0
    work: float = 0.0
    load: float = 0.0
    """The highest mean usage since the queue began, in millicores."""

    def add(self, millicores: float, seconds: float) -> None:
        """Add a sample with this usage and this length."""
        self.seconds += seconds
        self.work += millicores * seconds
        self.load = max(self.load, self.work / self.seconds)


class CpuUsage:
    """The recent CPU usage of one container. Times are seconds on the journal's clock."""

    def __init__(self) -> None:
        self.limit: int | None = None
        """The CPU limit in the newest sample."""
        self.sampled_at = -math.inf
        """The time of the newest sample."""
        self.raised_at = math.inf
        """The time of the newest sample in which the limit has risen, or of the first one with a limit."""
        self.saturated_at = -math.inf
        """The time of the newest sample that showed a saturation."""
        self.saturated_since = math.inf
        """When the present saturation began, or infinity. A change of the limit does not end a saturation."""
        self.relieved_at = -math.inf
        """The time of the newest sample outside a saturation."""
        self.threads: int | None = None
        """How many threads wanted to run at once when the container was last throttled, if that is known."""
        self.busy_threads: int | None = None
        """The agent's newest count of the threads that always run or wait, if it has counted them."""
        self.peak_uses = Peaks()
        self.backlog: Backlog | None = None
        """The backlog of the newest saturation."""
        self.first_at = math.inf
        """The time of the first sample."""
        self._under_limit: deque[Interval] = deque(maxlen=round(tuning.SETTLED_S / CFS_PERIOD_S))
        """The newest samples that were taken entirely under the present `limit`."""
        self._recent: deque[Interval] = deque(maxlen=self._under_limit.maxlen)
        """The newest samples, under whichever limits they were taken."""

    def add(self, sample: ContainerUse, now: float, signs: Signs) -> None:
        """Add a sample, which has the container's usage since the previous sample."""
        seconds = now - self.sampled_at
        if seconds <= 0:
            return
        if sample.real_time_cpu:  # those threads need no limit, and a peak does not say whose it was
            usage = sample.usage.model_copy(update={"cpu": ordinary_usage(sample.usage.cpu, sample)})
            sample = sample.model_copy(update={"usage": usage, "cpu_peak": None})
        if seconds >= tuning.STALE_S:  # this is the first sample, or the first after a long gap
            seconds = CFS_PERIOD_S
        self.sampled_at = now
        self.first_at = min(self.first_at, now)
        self.busy_threads = sample.busy_threads
        self.peak_uses.add(max(sample.usage.cpu, sample.cpu_peak or 0), now)
        self._recent.append(Interval(seconds, sample.usage.cpu))
        if sample.limits.cpu_limit == self.limit:
            strain = (sample.cpu_throttled_percent, sample.cpu_throttled_ms, sample.cpu_pressure_percent)
            self._under_limit.append(Interval(seconds, sample.usage.cpu, *(value or 0 for value in strain)))
        else:  # this sample was taken partly under the previous limit
            if self.limit and self.threads is None:
                self.threads = threads.from_throttling(self.limit, sample.cpu_throttled_ms or 0, seconds)
            if (sample.limits.cpu_limit or math.inf) > (self.limit or 0):
                self.raised_at = now
            self.limit = sample.limits.cpu_limit
            self._under_limit.clear()
        if self.limit:
            self._measure_under(self.limit, signs)
        self._follow_backlog(sample.usage.cpu, seconds, now)

    def _measure_under(self, limit: int, signs: Signs) -> None:
        """Update the saturation and the number of threads from the newest samples."""
        last = self.newest
        if last:
            self._note_saturation(last, limit, signs)
        elif self.threads is None:
            last = self.last(0)  # a single sample is enough for a first estimate
        if last:
            self._count_threads(last, limit, signs)

    def _follow_backlog(self, millicores: int, seconds: float, now: float) -> None:
        """Begin a backlog with each saturation, and add the samples to it until the saturation has ended."""
        if self.backlog is None or self.backlog.until != math.inf:
            if not self.saturated:
                return
            self.backlog = Backlog(since=now - seconds)
        self.backlog.add(millicores, seconds)
        if self.saturated_since == math.inf:
            self.backlog.until = now

    @property
    def newest(self) -> Interval | None:
        """The shortest recent interval that can show a saturation."""
        return self.last(tuning.SATURATED_S)

    def last(self, seconds: float) -> Interval | None:
        """Return the usage over at least `seconds`, or None if the present limit was not sampled for so long."""
        return _merge_newest(self._under_limit, seconds)

    @property
    def saturated(self) -> bool:
        """Whether the newest samples show that the container is saturated."""
        return self.saturated_at == self.sampled_at > -math.inf

    @property
    def use(self) -> float:
        """The mean usage of about the last second in millicores, even if the limit changed in that time."""
        if not self._recent:
            return 0
        return (_merge_newest(self._recent, tuning.MEAN_S) or merged(self._recent)).used

    def _note_saturation(self, last: Interval, limit: int, signs: Signs) -> None:
        if signs.saturated(last.used, limit, last.throttled_percent):
            self.saturated_at = self.sampled_at
            self.saturated_since = min(self.saturated_since, self.sampled_at)
        elif self.sampled_at - self.saturated_at >= tuning.RELIEVED_S and self.last(tuning.RELIEVED_S):
            self.saturated_since = math.inf
            self.relieved_at = self.sampled_at

    def _count_threads(self, last: Interval, limit: int, signs: Signs) -> None:
        """Estimate the number of busy threads from the time for which the container was throttled.

        The estimate can be too high, so the lowest count is kept. It rises only when it has proved too low: when
        the container is still throttled under a limit of one CPU for each counted thread, uses more than that,
        or has more busy threads by the agent's count.
        """
        if self.threads is not None and limit >= self.threads * MILLICORES_PER_CPU:
            proof = self.last(tuning.SATURATED_S if self.saturated else tuning.MEAN_S)
            estimate = threads.from_throttling(limit, proof.throttled_ms, proof.seconds) if proof else None
            by_usage = threads.from_peak(round(min(last.used, limit)))
            self.threads = max(estimate or self.threads, by_usage, self.busy_threads or 0)
        elif signs.near_limit(last.used, limit):
            estimate = threads.from_throttling(limit, last.throttled_ms, last.seconds)
            if estimate:
                at_recent_peak = threads.from_peak(self.peak_uses.since(self.sampled_at - tuning.STALE_S) or 0)
                estimate = max(estimate, at_recent_peak)  # under a low limit, not all threads get to run
                self.threads = min(estimate, self.threads or estimate)
