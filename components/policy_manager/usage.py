"""What a container has lately used, from its agent's samples."""

import math
from typing import Final

from schemas.limits import Amount

STALE_S: Final = 60.0
SECOND_S: Final = 0.9
"""Agents sample about once a second."""
PEAKS_MAX: Final = 64
GROWS_BY: Final = 1.02
"""Memory that stays below this multiple of an earlier value is steady."""


class Peaks:
    """The highest value since any moment. It keeps only values that no later one has reached."""

    def __init__(self) -> None:
        self._falling: list[tuple[float, int]] = []

    def add(self, value: int, now: float) -> None:
        """Add a value."""
        while self._falling and self._falling[-1][1] <= value:
            self._falling.pop()
        self._falling.append((now, value))
        if len(self._falling) > PEAKS_MAX:  # the oldest peak stands in for the next one, which errs upwards
            self._falling[:2] = [(self._falling[1][0], self._falling[0][1])]

    def since(self, moment: float) -> int | None:
        """The peak; None: no value came since."""
        return next((value for at, value in self._falling if at >= moment), None)


class Usage:
    """The peaks of one container. Memory counts in every sample. CPU counts as the mean of about a second."""

    def __init__(self) -> None:
        self.cpu, self.memory = Peaks(), Peaks()
        self.grew_at = self._since = self._at = -math.inf
        """When its memory last grew."""
        self._worked = 0.0
        self._level = 0

    def add(self, used: Amount, now: float) -> None:
        """Add what the container used since the last sample."""
        if now - self._at > STALE_S:
            self._since, self._worked = now, 0.0
        else:
            self._worked += used.cpu * (now - self._at)
        self._at = now
        if now - self._since >= SECOND_S:
            self.cpu.add(math.ceil(self._worked / (now - self._since)), now)
            self._since, self._worked = now, 0.0
        self.memory.add(used.memory, now)
        if used.memory > self._level * GROWS_BY:
            self.grew_at, self._level = now, used.memory
        self._level = min(self._level, used.memory)
