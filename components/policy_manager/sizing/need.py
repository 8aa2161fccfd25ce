"""The CPU limit that a container needed in the last few seconds. Pure.

Where the limit held nothing back, that is the estimator's need. Else the size of a burst is inferred from how it
was throttled: a workload that is only observed gets no search.
"""

from dataclasses import dataclass
from typing import Final

from components.common.signs import DEFAULT_SIGNS, SATURATED_PERCENT
from components.policy_manager.estimate import burst_need
from components.policy_manager.tuning import PEAK_PERIODS, PERIOD_S
from schemas.metrics import ContainerUse

SPAN_S: Final = 3.0
"""Samples are judged together over this time."""
IDLE_PERIODS: Final = 2
"""After a burst, the kernel counts so many more periods before it stops its timer."""
FAST_S: Final = 0.5
"""A shorter sample shows a part of a burst, a longer one whole bursts."""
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
        if throttled == 1 or (throttled and whole and 100 * use.usage.cpu >= SATURATED_PERCENT * self.limit):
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
        if self.saturated or not self.bursts:
            return SATURATED_FACTOR * self.limit
        return max(self.limit, self.burst_work / self.bursts / (periods * PERIOD_S))
