"""Finds bursts that a CPU limit delays again and again. Pure.

Each burst spoils only a sample or two, so the window never has enough bad ones. A service is late nevertheless if
its metric turns bad twice within ten seconds, and each time after throttling. A single burst does not count.
"""

from typing import Final, NamedTuple

from components.monitoring_server.confirmation import BEFORE_S
from components.monitoring_server.pace import NEVER
from components.monitoring_server.window import Window
from schemas.metrics import ContainerUse

RECURS_WITHIN_S: Final = 10.0


class Throttling(NamedTuple):
    """A container sample that shows throttling, with its arrival and the time that it covers."""

    use: ContainerUse
    at: float
    span_s: float


class Recurrence:
    """Pairs the bad samples of one workload with the throttling under its present limit."""

    __slots__ = ("_delayed_at", "_throttling", "_unexplained")

    def __init__(self) -> None:
        self._throttling: Throttling | None = None
        """The newest throttling, unless it has explained a bad sample already."""
        self._unexplained: tuple[Window, float] | None = None
        """A bad sample whose throttling the next container sample may still report."""
        self._delayed_at = NEVER

    def add_bad(self, window: Window, value: float, now: float) -> Throttling | None:
        """Add the first bad sample of a series. If that makes the workload late, returns the evidence."""
        self._unexplained = (window, value)
        covers_s = max(BEFORE_S, window.interval_s or 0)
        return self._pair(now) if self._throttling and now - self._throttling.at <= covers_s else None

    def add_use(self, throttling: Throttling | None, now: float) -> Throttling | None:
        """Add the throttling of a container sample, or None if it has none. Returns the same as `add_bad`."""
        if throttling is None:
            self._unexplained = None
            return None
        self._throttling = throttling
        return self._pair(now)

    def _pair(self, now: float) -> Throttling | None:
        if self._unexplained is None:
            return None
        (window, value), throttling = self._unexplained, self._throttling
        recurs = now - self._delayed_at <= RECURS_WITHIN_S and window.fresh(now)
        self._unexplained, self._throttling, self._delayed_at = None, None, now
        if recurs:
            window.fill(value)
        return throttling if recurs else None
