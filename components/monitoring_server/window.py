"""One metric of one workload: its last samples, compared with its threshold.

This code runs for every sample of the fleet. So it judges by bit masks, not by the samples themselves.
"""

from collections import deque
from dataclasses import dataclass
from statistics import median_high, median_low
from typing import Final

from components.common.settings import MonitoringSettings, ThresholdSettings
from schemas.performance import LOWER_IS_WORSE, Indicator

LATENCY: Final = "latency_ms"
THROUGHPUT: Final = "throughput"
CPU: Final = "cpu_percent"
THROTTLED: Final = "throttled_percent"
MEMORY: Final = "memory_percent"

NEVER: Final = float("-inf")


@dataclass(frozen=True)
class Threshold:
    """The value beyond which a metric counts as degraded."""

    metric: str
    value: float
    lower_is_worse: bool = False


def thresholds_of(found: ThresholdSettings) -> list[Threshold]:
    """The configured thresholds of a workload: symptoms that users feel first, then their causes."""
    given = (
        (LATENCY, found.latency_ms),
        (THROUGHPUT, found.throughput_min),
        (CPU, found.cpu_percent),
        (THROTTLED, found.throttled_percent),
        (MEMORY, found.memory_percent),
    )
    return [Threshold(name, value, name in LOWER_IS_WORSE) for name, value in given if isinstance(value, float)]


class Window:
    """The last `window` samples. A gap of more than `stale_s` empties the window."""

    def __init__(self, threshold: Threshold, settings: MonitoringSettings) -> None:
        self.threshold = threshold
        self.at = NEVER
        """When the newest sample came, monotonic seconds."""
        self.over = False
        """Whether `needed` of the last samples are over the threshold."""
        self.sign_at = NEVER
        """When the first bad sample of the latest series arrived."""
        self.good_at = NEVER
        """When the latest series of good samples began."""
        margin = settings.hysteresis_percent / 100
        self._sign = -1.0 if threshold.lower_is_worse else 1.0
        self._bad = threshold.value * self._sign
        self._good = self._bad - threshold.value * margin
        self._needed = settings.needed
        self._stale_s = settings.stale_s
        self._full = (1 << settings.window) - 1
        self._samples: deque[tuple[float, float]] = deque(maxlen=settings.window)
        self.reset()

    def reset(self) -> None:
        """Forget all samples: they are out of date."""
        self._samples.clear()
        self._over_bits = self._unclear_bits = self._taken = 0
        self.over = False
        self.at = NEVER

    def add(self, value: float, now: float) -> None:
        """Add a sample."""
        if now - self.at > self._stale_s:
            self.reset()
        signed = value * self._sign
        bad, unclear = signed > self._bad, signed > self._good
        if bad and not self._over_bits:
            self.sign_at = now
        if not unclear and (self._unclear_bits & 1 or not self._taken):
            self.good_at = now
        self._taken += 1
        self.at = now
        self._samples.append((now, value))
        self._over_bits = ((self._over_bits << 1) | bad) & self._full
        self._unclear_bits = ((self._unclear_bits << 1) | unclear) & self._full
        self.over = self._over_bits.bit_count() >= self._needed

    def prove(self, value: float, now: float) -> None:
        """Add a sample that is proof by itself: it counts `needed` times."""
        for _ in range(self._needed):
            self.add(value, now)

    def fresh(self, now: float) -> bool:
        """Whether there are samples and the newest is not stale."""
        return now - self.at <= self._stale_s

    @property
    def since(self) -> float:
        """The time of the first sign of degradation or of the oldest sample, whichever is later."""
        return max(self.sign_at, self._samples[0][0]) if self._samples else NEVER

    @property
    def good(self) -> bool:
        """Whether the newest sample is well under the threshold."""
        return bool(self._taken) and not self._unclear_bits & 1

    @property
    def calm(self) -> bool:
        """Whether none of the last samples is over the threshold."""
        return not self._over_bits

    @property
    def enough(self) -> bool:
        """Whether there are enough samples to judge by."""
        return self._taken >= self._needed

    @property
    def full(self) -> bool:
        """Whether the window holds as many samples as it can."""
        return len(self._samples) == self._samples.maxlen

    @property
    def clear(self) -> bool:
        """Whether there are enough samples, and all of them are under the threshold by the hysteresis."""
        return self.enough and not self._unclear_bits

    @property
    def indicator(self) -> Indicator:
        """The median of the last samples, with the threshold. If two samples are in the middle, the worse one."""
        worse = median_low if self.threshold.lower_is_worse else median_high
        value = worse(value for _, value in self._samples)
        return Indicator(metric=self.threshold.metric, value=value, threshold=self.threshold.value)
