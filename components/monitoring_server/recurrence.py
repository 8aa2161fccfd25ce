"""Finds bursts that a CPU limit delays again and again. Pure.

Each burst spoils only a sample or two, so the window never has enough bad ones. A service is late nevertheless if
its metric turns bad twice within ten seconds, and each time after throttling. A single burst does not count.

Outliers of a service that is throttled anyway look the same. Both get their raise, and the episode is *sporadic*.
"""

from typing import Final

from components.common.measurement.signs import exhausts_limit
from components.monitoring_server.confirmation import BEFORE_S
from components.monitoring_server.pace import NEVER
from components.monitoring_server.window import Window
from schemas.metrics import ContainerUse

RECURS_WITHIN_S: Final = 10.0


class Recurrence:
    """Pairs the bad samples of one workload with the throttling under its present limit."""

    __slots__ = ("_delayed_at", "_stays_saturated", "_throttled", "_throttled_at", "_unpaired")

    def __init__(self) -> None:
        self._throttled: ContainerUse | None = None
        """The newest container sample with throttling, unless it is paired with a bad sample already."""
        self._unpaired: tuple[Window, float] | None = None
        """A bad sample whose throttling the next container sample may still report."""
        self._throttled_at = self._delayed_at = NEVER
        self._stays_saturated = False
        """Whether it has used up its limit ever since the last pair. Its misses are no outliers then."""

    def add_bad(self, window: Window, value: float, now: float) -> ContainerUse | None:
        """Add the first bad sample of a series. If that makes the workload late, returns the evidence."""
        self._unpaired = (window, value)
        return self._pair(now) if now - self._throttled_at <= BEFORE_S + (window.interval_s or 0) else None

    def add_use(self, use: ContainerUse, now: float, *, is_throttled: bool) -> ContainerUse | None:
        """Add a container sample. Returns the same as `add_bad`."""
        self._stays_saturated &= exhausts_limit(use.usage.cpu, use.limits.cpu_limit, throttled=is_throttled)
        if not is_throttled:
            self._unpaired = None
            return None
        self._throttled, self._throttled_at = use, now
        return self._pair(now)

    def _pair(self, now: float) -> ContainerUse | None:
        if self._unpaired is None or self._throttled is None:
            return None
        (window, value), evidence = self._unpaired, self._throttled
        recurs = now - self._delayed_at <= RECURS_WITHIN_S and window.fresh(now)
        self._unpaired, self._throttled, self._delayed_at = None, None, now
        was_saturated, self._stays_saturated = self._stays_saturated, True
        if recurs:
            window.fill(value, is_proved=was_saturated)
        return evidence if recurs else None
