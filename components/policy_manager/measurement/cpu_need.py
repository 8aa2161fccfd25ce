"""The CPU limit that a container needed in the last few seconds. The control law and `recommend` ask here. Pure.

A limit counts in each period of 100 ms, so the mean alone says little: 20 ms of work once a second use 20m, and
take the whole second under that limit. If the limit held a burst back, the throttling tells its size.
"""

from dataclasses import dataclass
from typing import Final

from components.common.signs import DEFAULT_SIGNS, exhausts_limit
from components.policy_manager.measurement.tuning import CFS_PERIOD_S, PEAK_PERIODS
from schemas.metrics import ContainerUse

SPAN_S: Final = 3.0
"""For a recommendation, samples are judged together over this time."""
IDLE_PERIODS: Final = 2
"""After a burst, the kernel counts so many more periods before it stops its timer."""
FAST_S: Final = 0.5
"""A shorter sample shows a part of a burst, a longer one whole bursts."""
BURST_PERIODS_MAX: Final = 10
"""Throttling for longer is no burst, but more load than the limit carries. How much more is not known."""
SATURATED_FACTOR: Final = 2


def burst_need(mean: float, peak: float, periods: float) -> float:
    """The millicores with which a burst is done in so many CFS periods. `peak` is a sample's `cpu_peak`."""
    peak_s = PEAK_PERIODS * CFS_PERIOD_S
    burst_work = (peak - mean) * peak_s / (1 - peak_s)  # one burst a second is part of the mean, too
    return max(mean, peak, burst_work / (periods * CFS_PERIOD_S))


@dataclass(slots=True)
class Backlog:
    """The time since a queue began to grow. Work is in millicore-seconds.

    Under its limit a container uses less than its load, and while it works off the queue, more. But it cannot have
    done more than came. So the mean since the beginning is a lower bound, and is exact when the queue is gone.
    """

    seconds: float = 0.0
    work: float = 0.0
    load: float = 0.0
    """The highest of those means, in millicores."""

    def add(self, millicores: float, seconds: float) -> None:
        """Add the use of so many seconds."""
        self.seconds += seconds
        self.work += millicores * seconds
        self.load = max(self.load, self.work / self.seconds)


@dataclass(slots=True)
class Span:
    """The samples of a few seconds under one CPU limit. Work is in millicore-seconds."""

    limit: int | None = None
    unfinished: float = 0.0
    """The work of the throttled burst that is under way."""
    seconds: float = 0.0
    work: float = 0.0
    throttled_work: float = 0.0
    peak: int = 0
    bursts: float = 0.0
    burst_work: float = 0.0
    overloaded: bool = False
    """Whether a burst was too long to tell its size."""

    def add(self, use: ContainerUse, seconds: float) -> None:
        """Add a sample that covers so many seconds."""
        work, throttled = use.usage.cpu * seconds, min(1, (use.cpu_throttled_percent or 0) / 100)
        self.seconds += seconds
        self.work += work
        self.throttled_work += work * throttled
        self.peak = max(self.peak, use.cpu_peak or 0, use.usage.cpu if seconds > FAST_S else 0)
        if self.limit is None or not (throttled or self.unfinished):
            return
        quota, whole = self.limit * CFS_PERIOD_S, seconds > FAST_S
        if throttled == 1 or (whole and exhausts_limit(use.usage.cpu, self.limit, throttled=throttled > 0)):
            self.unfinished += work
            self.overloaded |= self.unfinished > BURST_PERIODS_MAX * quota
            return
        # A burst of n periods is throttled in all but the last, which it half fills.
        size = quota * ((1 + IDLE_PERIODS * throttled) / (1 - throttled) - 0.5) if whole else work
        size, self.unfinished = self.unfinished + min(size, work), 0.0
        if 0 < size <= BURST_PERIODS_MAX * quota:
            count = max(1, work / size) if throttled else 1
            self.bursts += count
            self.burst_work += count * size

    @property
    def held(self) -> bool:
        """Whether the limit held the container back."""
        return self.limit is not None and 100 * self.throttled_work > DEFAULT_SIGNS.throttled_percent * self.work

    def need(self, latency_ms: float | None) -> float:
        """The millicores with which this work would have been done within the latency threshold."""
        mean = self.work / self.seconds
        periods = PEAK_PERIODS if latency_ms is None else max(1, (latency_ms + 50) // 100)
        seen = burst_need(mean, self.peak, periods)
        if self.limit is None:
            return seen
        if not self.held:
            return min(seen, self.limit)
        if self.overloaded or not self.bursts:
            return SATURATED_FACTOR * self.limit
        return max(self.limit, self.burst_work / self.bursts / (periods * CFS_PERIOD_S))
