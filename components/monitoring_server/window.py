"""One metric of one workload: its last samples, compared with its threshold.

This code runs for every sample of the fleet. So it judges by bit masks, not by the samples themselves.
"""

import math
from collections import deque
from statistics import median_high, median_low
from typing import Final

from components.common.monitoring_settings import MonitoringSettings
from components.monitoring_server.pace import NEVER, Pace
from components.monitoring_server.rules import Threshold
from schemas.performance import LOWER_IS_WORSE, Indicator

WORSE_BY: Final = 0.25
"""A value is clearly worse by this share. Less may be noise."""
WITHIN_S: Final = 10.0
"""So long within the threshold is a recovery, however narrowly. A capped frame rate never gets further."""


class Window:
    """The last `window` samples. A gap that makes them stale empties the window.

    The metric of an application has a `pace`, by which its samples grow stale. Others do after `stale_s`.
    """

    def __init__(self, threshold: Threshold, settings: MonitoringSettings, pace: Pace | None = None) -> None:
        self.threshold = threshold
        self._pace = pace
        self.at = NEVER
        """When the newest sample came, monotonic seconds."""
        self.over = False
        """Whether `needed` of the last samples are over the threshold."""
        self.calm = True
        """Whether none of them is."""
        self.first_bad_at = NEVER
        """When the first bad sample of the latest series arrived."""
        self.within_since = math.inf
        """Since when all samples are within the threshold, also across changes of limits."""
        self._within = 0
        """How many samples those are."""
        margin = settings.hysteresis_percent / 100
        self._sign = -1.0 if threshold.lower_is_worse else 1.0
        self._bad = threshold.value * self._sign
        self._good = self._bad - abs(threshold.value) * margin
        self.needed = settings.needed
        self._least_s = settings.stale_s
        self._stale_s = pace.stale_s(self._least_s) if pace else self._least_s
        self._full = (1 << settings.window) - 1
        self._samples: deque[tuple[float, float]] = deque(maxlen=settings.window)
        self.reset()

    def reset(self) -> None:
        """Forget all samples: they are out of date."""
        self._samples.clear()
        self._over_bits = self._unclear_bits = self._taken = self._unreported = 0
        self.over, self.calm = False, True
        self.at = NEVER

    def add(
        self, value: float, now: float, *, count_as_good: bool = False, already_reported: bool = False
    ) -> None:
        """Add a sample. With `count_as_good` its value does not matter.

        `already_reported`: the rest of a burst that has had its event. It can show recovery, but not degradation.
        """
        if self._pace is not None:
            self._stale_s = self._pace.stale_s(self._least_s)
        if now - self.at > self._stale_s:
            self._within = self._within if self.at == NEVER else 0
            self.reset()
        signed = value * self._sign
        unclear = signed > self._good and not count_as_good
        bad = unclear and signed > self._bad and not already_reported
        if bad and not self._over_bits:
            self.first_bad_at = now
        if unclear and signed > self._bad:
            self._within, self.within_since = 0, math.inf
        else:
            self._within, self.within_since = self._within + 1, self.within_since if self._within else now
        self._taken += 1
        self._unreported = 0 if already_reported else self._unreported + 1
        self.at = now
        self._samples.append((now, value))
        self._over_bits = ((self._over_bits << 1) | bad) & self._full
        self._unclear_bits = ((self._unclear_bits << 1) | unclear) & self._full
        self.over = self._over_bits.bit_count() >= self.needed
        self.calm = not self._over_bits

    def add_conclusive(self, value: float, now: float) -> None:
        """Add a sample that is proof by itself: it counts `needed` times."""
        for _ in range(self.needed):
            self.add(value, now)

    def fill(self) -> None:
        """Let the newest sample stand for a full window."""
        at, value = self._samples[-1]
        for _ in range(self._full.bit_length()):
            self.add(value, at)

    def worsened(self, before: float | None, value: float) -> bool:
        """Whether a value is clearly worse than an earlier one, if there was one."""
        return before is None or (value - before) * self._sign > WORSE_BY * abs(before)

    def fresh(self, now: float) -> bool:
        """Whether there are samples and the newest is not stale."""
        return now - self.at <= self._stale_s

    @property
    def stale_at(self) -> float:
        """When the metric goes stale if no sample comes. Unlike `fresh`, it is not changed by a reset."""
        return self.arrived_at + self._stale_s

    @property
    def arrived_at(self) -> float:
        """When the metric's last sample came, also before a reset."""
        return self._pace.at if self._pace else self.at

    @property
    def interval_s(self) -> float | None:
        """The time between two samples of an application; None: not known."""
        return self._pace.interval_s if self._pace else None

    def arrives(self, now: float) -> bool:
        """Whether the metric's sender is not silent."""
        return now <= self.stale_at

    @property
    def since(self) -> float:
        """The time of the first sign of degradation or of the oldest sample, whichever is later."""
        return max(self.first_bad_at, self._samples[0][0]) if self._samples else NEVER

    @property
    def bad(self) -> bool:
        """Whether the newest sample is over the threshold."""
        return bool(self._over_bits & 1)

    @property
    def good(self) -> bool:
        """Whether the newest sample is well under the threshold."""
        return bool(self._taken) and not self._unclear_bits & 1

    @property
    def enough(self) -> bool:
        """Whether there are enough samples to judge by."""
        return self._taken >= self.needed

    @property
    def full(self) -> bool:
        """Whether the window holds as many samples as it can, and none that was already reported."""
        return self._unreported >= self._full.bit_length()

    @property
    def clear(self) -> bool:
        """Whether enough samples are all under the threshold by the hysteresis, or within it for long."""
        lasts = self.within and self.at - self.within_since >= WITHIN_S
        return lasts or (self.enough and not self._unclear_bits)

    @property
    def within(self) -> bool:
        """Whether a whole window of samples is within the threshold."""
        return self._within >= self._full.bit_length()

    @property
    def indicator(self) -> Indicator:
        """The median of the last samples, with the threshold. If two samples are in the middle, the worse one."""
        metric, below = self.threshold.metric, self.threshold.lower_is_worse
        value = (median_low if below else median_high)(value for _, value in self._samples)
        unusual = below if below != (metric in LOWER_IS_WORSE) else None
        return Indicator(
            metric=metric,
            value=value,
            threshold=self.threshold.value,
            below=unusual,
            from_kernel=self.threshold.from_kernel or None,
        )
