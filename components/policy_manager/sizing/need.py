"""The CPU limit that a container needed in the last few seconds. Pure.

A limit counts in each period of 100 ms, so the mean use says little: 20 ms of work once a second use 20m, and take
the whole second under that limit. What counts is the size of a burst, and how many periods it may take.
"""

from dataclasses import dataclass
from typing import Final

from schemas.metrics import ContainerUse

SPAN_S: Final = 3.0
"""Samples are judged together over this time."""
PERIOD_S: Final = 0.1
PEAK_PERIODS: Final = 2
"""`cpu_peak` is the mean of so many periods. Without a latency threshold, a burst may take as long."""
ONE_PERIOD_FACTOR: Final = 2.25
"""One burst a second exceeds the mean by so much more within its period than it does as `cpu_peak`."""
IDLE_PERIODS: Final = 2
"""After a burst, the kernel counts so many more periods before it stops its timer."""
FAST_S: Final = 0.5
"""A shorter sample shows a part of a burst, a longer one whole bursts."""
THROTTLED: Final = 0.1
"""From this share of throttled work on, the limit hid the need."""
SATURATED: Final = 0.9
BURST_PERIODS_MAX: Final = 10
"""Throttling for longer is no burst, but more load than the limit carries. How much more is not known."""
SATURATED_FACTOR: Final = 2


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
    saturated: bool = False

    def add(self, use: ContainerUse, seconds: float) -> None:
        """Add a sample that covers so many seconds."""
        work, throttled = use.usage.cpu * seconds, min(1, (use.cpu_throttled_percent or 0) / 100)
        self.seconds += seconds
        self.work += work
        self.throttled_work += work * throttled
        self.peak = max(self.peak, use.cpu_peak or 0, use.usage.cpu if seconds > FAST_S else 0)
        if self.limit is None or not (throttled or self.unfinished):
            return
        quota, whole = self.limit * PERIOD_S, seconds > FAST_S
        if throttled == 1 or (throttled and whole and use.usage.cpu >= SATURATED * self.limit):
            self.unfinished += work
            self.saturated |= self.unfinished > BURST_PERIODS_MAX * quota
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
        return self.limit is not None and self.throttled_work > THROTTLED * self.work

    def need(self, latency_ms: float | None) -> float:
        """The millicores with which this work would have been done within the latency threshold."""
        mean = self.work / self.seconds
        periods = PEAK_PERIODS if latency_ms is None else max(1, (latency_ms + 50) // 100)
        seen = max(mean, self.peak)
        if periods < PEAK_PERIODS:
            seen = mean + ONE_PERIOD_FACTOR * (seen - mean)
        if self.limit is None:
            return seen
        if not self.held:
            return min(seen, self.limit)
        if self.saturated or not self.bursts:
            return SATURATED_FACTOR * self.limit
        return max(self.limit, self.burst_work / self.bursts / (periods * PERIOD_S))
