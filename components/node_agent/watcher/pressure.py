"""The share of its time in which a container has waited for a processor. Pure."""

import math
from collections import deque
from typing import Final

PRESSURE_PERIOD_S: Final = 0.1
"""The time between two readings of a service for which others give."""
MEAN_S: Final = 0.19
"""The share covers two such readings, because one large request can fill a single one."""
VALID_S: Final = 0.6


class Pressure:
    """Follows one container. The kernel counts throttling as waiting too, so that is subtracted."""

    def __init__(self) -> None:
        self._readings: deque[tuple[float, int]] = deque()

    @property
    def read_at(self) -> float:
        """The time of the last reading."""
        return self._readings[-1][0] if self._readings else -math.inf

    def add(self, waited_us: int | None, throttled_us: int, now: float) -> None:
        """Add a reading of both counters. A kernel that does not count waiting gives None."""
        self._readings.append((now, 0 if waited_us is None else waited_us - throttled_us))
        while len(self._readings) > 2 and now - self._readings[1][0] >= MEAN_S:
            self._readings.popleft()

    def share(self, now: float) -> float:
        """From 0 to 1. Without recent readings it is 0."""
        if now - self.read_at > VALID_S:
            return 0.0
        (began_at, before_us), (at, waited_us) = self._readings[0], self._readings[-1]
        return min(1.0, max(0, waited_us - before_us) / 1e6 / max(MEAN_S, at - began_at))

    def unhindered(self, usage: float, now: float) -> float:
        """What a container with this usage could have used if it had never waited."""
        return usage / max(0.1, 1 - self.share(now))
