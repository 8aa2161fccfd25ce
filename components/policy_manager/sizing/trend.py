"""Whether memory keeps growing throughout a run. Pure, and bounded."""

from dataclasses import dataclass, field
from itertools import pairwise
from typing import Final

SLICES_MAX: Final = 16
PARTS: Final = 4
GROWTH_MIN: Final = 0.05
GROWTH_MIN_MIB: Final = 4
"""Growth counts only if it exceeds both GROWTH_MIN, as a share of the memory, and this many MiB."""


@dataclass(slots=True)
class Trend:
    """The least memory in each slice of a run. So neither spikes nor a garbage collector's sawtooth count."""

    _slice_s: float = 1.0
    _lows: list[int] = field(default_factory=list)

    def add(self, mib: int, elapsed_s: float) -> bool:
        """Add a sample. Returns whether a slice has ended. Slices get longer as the run does."""
        if elapsed_s < len(self._lows) * self._slice_s:
            self._lows[-1] = min(self._lows[-1], mib)
            return False
        if len(self._lows) == SLICES_MAX:
            self._lows, self._slice_s = list(map(min, self._lows[::2], self._lows[1::2])), 2 * self._slice_s
        self._lows.append(mib)
        return True

    def growth_mib(self) -> int:
        """By how much it grew, if it did in every part of the run and does not level off; else 0."""
        lows = self._lows[1:-1]  # the first slice contains the start, and the last is incomplete
        if len(lows) <= PARTS or lows[-1] - min(lows) < GROWTH_MIN_MIB:
            return 0
        marks = [min(lows[part * (len(lows) - 1) // PARTS :]) for part in range(PARTS + 1)]
        growth = marks[-1] - marks[0]
        steady = all(after - before >= growth / PARTS / 3 for before, after in pairwise(marks))
        return growth if steady and growth >= max(GROWTH_MIN_MIB, GROWTH_MIN * marks[0]) else 0
