"""The estimator: the CPU limit that a container needs, from the kernel's counters. Pure.

    need = max(recent use ÷ cpu_percent, what its bursts take, a limit that still throttles it)

A limit counts in each period of 100 ms, so the mean alone says little: 20 ms of work once a second use 20m, and
take the whole second under that limit. `law.py` acts on the estimate, and `sizing/` turns it into advice.
"""

import math
from collections import deque
from collections.abc import Sequence
from statistics import fmean
from typing import NamedTuple

from components.common.peaks import Peaks
from components.common.signs import CpuSigns, Signs, spends_quota
from components.policy_manager import tuning
from schemas.metrics import ContainerUse, Strain
from schemas.units import MILLICORES_PER_CPU


def burst_need(mean: float, peak: float, periods: float = 1) -> float:
    """The millicores with which a burst is done in so many CFS periods. `peak` is a sample's `cpu_peak`."""
    peak_s = tuning.PEAK_PERIODS * tuning.PERIOD_S
    burst_work = (peak - mean) * peak_s / (1 - peak_s)  # one burst a second is part of the mean, too
    return max(mean, peak, burst_work / (periods * tuning.PERIOD_S))


class Interval(NamedTuple):
    """CPU use over some time, in millicores."""

    seconds: float
    used: float
    peak: float = 0.0
    throttled_percent: float = 0.0
    throttled_ms: float = 0.0
    pressure_percent: float = 0.0

    def shows(self, signs: Signs, limit: int | None) -> CpuSigns:
        """The signs of a shortage under a limit."""
        strain = Strain(cpu_throttled_percent=self.throttled_percent, cpu_pressure_percent=self.pressure_percent)
        return signs.cpu(self.used, limit, strain)


def merged(parts: Sequence[Interval]) -> Interval:
    """Consecutive intervals as one."""
    seconds = sum(one.seconds for one in parts)
    return Interval(
        seconds,
        sum(one.used * one.seconds for one in parts) / seconds,
        max(one.peak for one in parts),
        sum(one.throttled_percent * one.seconds for one in parts) / seconds,
        sum(one.throttled_ms for one in parts),
        sum(one.pressure_percent * one.seconds for one in parts) / seconds,
    )


class CpuEstimator:
    """The recent CPU use of one container. Times are seconds of the journal's clock."""

    def __init__(self) -> None:
        self.limit: int | None = None
        """The limit in the newest sample."""
        self.sampled_at = self.saturated_at = -math.inf
        """The newest sample, and the newest that showed a saturation."""
        self.saturated_since = math.inf
        """When the present saturation began. Half a second without one ends it; another limit does not."""
        self._queued_at = -math.inf
        """When the container last worked off a queue. With all threads busy, it is not throttled meanwhile."""
        self.threads: int | None = None
        """How many threads wanted a processor at once, when its limit last held them back."""
        self.peak_needs, self.peak_uses = Peaks(), Peaks()
        self._under_limit: deque[Interval] = deque(maxlen=round(2 * tuning.SECOND_S / tuning.PERIOD_S))
        """The newest samples that were taken wholly under `limit`."""
        self._open_second: Interval | None = None
        self._seconds: deque[Interval] = deque(maxlen=round(tuning.CALM_S))
        self._uses: deque[float] = deque(maxlen=tuning.MEAN_OVER_S)
        """The use in each of the last seconds, since the last queue or clear change of the load."""

    def add(self, sample: ContainerUse, now: float, signs: Signs) -> None:
        """Add what the container used since the last sample."""
        if (seconds := now - self.sampled_at) <= 0:
            return
        self.sampled_at = now
        seconds = seconds if seconds < tuning.STALE_S else tuning.PERIOD_S
        strain = (
            sample.cpu_throttled_percent or 0,
            sample.cpu_throttled_ms or 0,
            sample.cpu_pressure_percent or 0,
        )
        interval = Interval(seconds, sample.usage.cpu, sample.cpu_peak or 0, *strain)
        self.peak_uses.add(max(sample.usage.cpu, sample.cpu_peak or 0), now)
        if sample.limits.cpu_limit == self.limit:
            self._under_limit.append(interval)
        else:
            if (sample.limits.cpu_limit or 0) * (1 - tuning.CLEAR_DROP) > (self.limit or 0):
                self._queued_at = now  # a search can be quicker than the samples that show its queue
            self.limit = sample.limits.cpu_limit
            self._under_limit.clear()
        if self.limit and (last := self.last(tuning.SATURATED_S)):
            self._note_saturation(last, self.limit, signs)
            self._count_threads(last, self.limit, signs)
        elif self.limit and self._under_limit and self.threads is None:  # a search may leave only one sample
            self._count_threads(interval, self.limit, signs)
        self._open_second = merged((self._open_second, interval)) if self._open_second else interval
        # A second ends with the agent's regular sample, which alone has a peak. Fast ones come in between.
        regular = sample.cpu_peak or seconds > tuning.SECOND_S / 2
        if self._open_second.seconds >= tuning.SECOND_S * (0.75 if regular else 2):
            self._close_second(self._open_second, signs)
            self._open_second = None

    def _note_saturation(self, last: Interval, limit: int, signs: Signs) -> None:
        saturated = signs.saturated(last.used, limit, last.throttled_percent)
        if saturated or (self._just_drained and spends_quota(last.used, limit)):
            self._queued_at = self.sampled_at
        if saturated:
            self.saturated_at, self.saturated_since = self.sampled_at, min(self.saturated_since, self.sampled_at)
        elif self.sampled_at - self.saturated_at >= tuning.SECOND_S / 2 and self.last(tuning.SECOND_S / 2):
            self.saturated_since = math.inf

    def _count_threads(self, last: Interval, limit: int, signs: Signs) -> None:
        """Count the threads while the limit holds them back. A count rises only when it has proved too low."""
        if self.threads is not None and limit >= self.threads * MILLICORES_PER_CPU:
            proof = last if self.saturated else self.last(tuning.SECOND_S)
            self.threads = (proof and _threads(limit, proof)) or self.threads
        elif signs.near_limit(last.used, limit) and (threads := _threads(limit, last)):
            lately = (self.peak_uses.since(self.sampled_at - tuning.STALE_S) or 0) / MILLICORES_PER_CPU
            threads = max(threads, math.ceil(lately - 2 * tuning.DEADBAND))  # a low limit hides threads
            self.threads = min(threads, self.threads or threads)

    def last(self, seconds: float) -> Interval | None:
        """The use of at least the last seconds; None: `limit` has not been sampled for so long."""
        parts = []
        for one in reversed(self._under_limit):
            parts.append(one)
            if (seconds := seconds - one.seconds) <= 0:
                return merged(parts)
        return None

    @property
    def saturated(self) -> bool:
        """Whether the newest samples show the container saturated."""
        return self.saturated_at == self.sampled_at > -math.inf

    @property
    def second_ended(self) -> bool:
        """Whether the newest sample completed a second."""
        return self._open_second is None

    @property
    def _just_drained(self) -> bool:
        """Whether the second before the last may still hold the work on a queue."""
        return self.sampled_at - self._queued_at <= 2 * tuning.CALM_S

    @property
    def falling(self) -> bool:
        """Whether the load is on its way down. Less use after a saturation only means that the queue is gone."""
        return not self._just_drained and self._seconds[-1].used < self._seconds[0].used * (1 - tuning.DEADBAND)

    def need(self, now: float, signs: Signs) -> float | None:
        """The millicores at which the container is just not held back; None: not known."""
        if not self._seconds or now - self.sampled_at > tuning.STALE_S or self.saturated_since <= now:
            return None
        headroom = 100 / signs.cpu_percent
        # A burst counts if each second has one: the second in which a load ends looks like one, too.
        bursts = min(burst_need(one.used, one.peak) for one in self._seconds)
        recent = list(self._uses)[-2:]  # a second in which others had the processor is made up for in the next
        used = max(fmean(recent), fmean(self._uses))
        need = max(used * headroom, min(bursts, self.limit or bursts))
        if (second := self.last(tuning.SECOND_S)) and second.shows(signs, self.limit).throttled:
            need = max(need, self.limit or 0)
        if now - self.saturated_at > tuning.CALM_S:
            return need
        last = self.last(tuning.SECOND_S / 2)  # the whole seconds may be from before the load rose
        return max(need, last.used * headroom) if last else None

    def _close_second(self, second: Interval, signs: Signs) -> None:
        self._seconds.append(second)
        level = fmean(self._uses or (0,))
        if self._just_drained or abs(second.used - level) > tuning.CLEAR_DROP * level:
            self._uses.clear()
        self._uses.append(second.used)
        last = self.last(second.seconds - tuning.PERIOD_S / 2)
        reached = self.limit if self.limit and last and last.throttled_percent else 0
        in_one_period = second.used + (second.peak - second.used) * tuning.PEAK_PERIODS
        need = max(second.used * 100 / signs.cpu_percent, min(in_one_period, self.limit or math.inf), reached)
        self.peak_needs.add(math.ceil(need), self.sampled_at)


def _threads(limit: int, throttled: Interval) -> int | None:
    """The kernel adds up throttled time over processors. With the limit, that is how many were wanted at once."""
    if not throttled.throttled_ms:
        return None
    wanted = limit + throttled.throttled_ms / throttled.seconds / 2
    # Half of the throttled time counts: a thread that moves is throttled on two processors.
    return math.ceil(max(limit / MILLICORES_PER_CPU, wanted / MILLICORES_PER_CPU - tuning.DEADBAND / 2))
