"""The CPU limit that a container needed in the last few seconds. Pure.

A limit counts in each period of 100 ms, so the mean use says little: 20 ms of work once a second use 20m, and take
the whole second under that limit.
"""

from dataclasses import dataclass
from typing import Final

from schemas.metrics import ContainerUse

SPAN_S: Final = 3.0
"""Samples are judged together over this time, so that a burst is seen with its end."""
PERIOD_MS: Final = 100
PEAK_PERIODS: Final = 2
"""`cpu_peak` is the mean of so many periods. Without a latency threshold, a burst may take as long."""
THROTTLED: Final = 0.1
"""From this share of throttled work on, the limit hid the need."""
SATURATED: Final = 0.9
"""From this use of the limit on, bursts have no end by which to measure them."""
SATURATED_FACTOR: Final = 2
BURST_PERIODS_MAX: Final = 16
ONE_PERIOD_FACTOR: Final = 2.25
"""One burst a second, within one period, exceeds the mean by so much more than it does as `cpu_peak`."""


@dataclass(slots=True)
class Span:
    """The samples of a few seconds. Work is in millicore-seconds."""

    seconds: float = 0.0
    work: float = 0.0
    throttled_work: float = 0.0
    peak: int = 0
    limit: int | None = None

    def add(self, use: ContainerUse, seconds: float) -> None:
        """Add a sample that covers so many seconds."""
        work = use.usage.cpu * seconds
        self.seconds += seconds
        self.work += work
        self.throttled_work += work * (use.cpu_throttled_percent or 0) / 100
        self.peak = max(
            self.peak, use.cpu_peak or 0, use.usage.cpu if seconds * 1000 > PERIOD_MS * PEAK_PERIODS else 0
        )
        self.limit = use.limits.cpu_limit

    @property
    def held(self) -> bool:
        """Whether the limit held the container back."""
        return self.limit is not None and self.throttled_work > THROTTLED * self.work

    def need(self, latency_ms: float | None) -> float:
        """The millicores with which this work would have been done within the latency threshold."""
        mean = self.work / self.seconds
        periods = PEAK_PERIODS if latency_ms is None else max(1, int(latency_ms / PERIOD_MS + 0.5))
        seen = max(mean, self.peak)
        if periods < PEAK_PERIODS:
            seen = mean + ONE_PERIOD_FACTOR * (seen - mean)
        if self.limit is None:
            return seen
        seen = min(seen, self.limit)
        if not self.held:
            return seen
        if mean >= SATURATED * self.limit:
            return SATURATED_FACTOR * self.limit
        # A burst that takes n periods is throttled in all but the last.
        burst_periods = 1 / max(1 - self.throttled_work / self.work, 1 / BURST_PERIODS_MAX)
        return max(seen, self.limit * burst_periods / periods)
