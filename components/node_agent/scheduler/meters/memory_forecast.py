"""Says how much memory a container may use by the time that an action has changed a limit."""

from collections import deque
from typing import Final, NamedTuple

GROWTH_S: Final = 0.5
"""Growth is averaged over this time, so that a single allocation does not pass for a steep peak."""
AHEAD_S: Final = 1.5
"""On a busy host an action takes half a second, and it may have to wait for an earlier one of its workload."""
KEPT_S: Final = 5.0
"""The highest forecast is remembered for this long. The steps of one peak follow each other faster."""


class _Level(NamedTuple):
    until: float
    mib: float


class MemoryForecast:
    """Extrapolates the memory usage of one run, in MiB."""

    def __init__(self) -> None:
        self.expected = 0.0
        """The usage after `AHEAD_S`, if it goes on growing as in the last `GROWTH_S`."""
        self._lows: deque[_Level] = deque()
        """The usages of the last `GROWTH_S` that no later one has undercut, the lowest first."""
        self._highs: deque[_Level] = deque()
        """The forecasts of the last `KEPT_S` that no later one has reached, the highest first."""

    @property
    def highest(self) -> float:
        """The highest forecast of the last `KEPT_S`."""
        return self._highs[0].mib if self._highs else 0.0

    def begin_anew(self) -> None:
        """Forget the growth so far, because a raise has answered it."""
        self._lows.clear()

    def add(self, before: float, before_at: float, used: float, now: float) -> None:
        """Add a reading. The usage was `before` until `before_at`, which may be long ago."""
        unseen_s = now - before_at
        if before < used and unseen_s > GROWTH_S:
            before = used - (used - before) * GROWTH_S / unseen_s
        low = min(before, used)
        while self._lows and self._lows[-1].mib >= low:
            self._lows.pop()
        self._lows.append(_Level(now, low))
        while now - self._lows[0].until >= GROWTH_S:
            self._lows.popleft()
        self.expected = used + AHEAD_S * (used - self._lows[0].mib) / GROWTH_S

        while self._highs and self._highs[-1].mib <= self.expected:
            self._highs.pop()
        self._highs.append(_Level(now, self.expected))
        while now - self._highs[0].until >= KEPT_S:
            self._highs.popleft()
