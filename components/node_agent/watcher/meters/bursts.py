"""Tells a container that has recurring bursts, such as a garbage collector's, from one that has peaks. Pure."""

import math
from collections import deque
from typing import Final

BURSTS_S: Final = 60.0
"""Bursts and peaks are remembered for this long."""
SLOT_S: Final = 20.0
LATELY_S: Final = 2.0
LONGEST_BURST_S: Final = 2.0
"""A container that needs more than its floor for longer has a peak."""


class Bursts:
    """Follows the times at which one container needs more than its floor."""

    def __init__(self) -> None:
        self._busy_s = 0.0
        self._peak_at = -math.inf
        self._bursts_at = deque([-math.inf] * 2, maxlen=2)
        self._busiest: dict[float, float] = {}
        """By slot of `SLOT_S`, the usage in its busiest period."""
        self._lately = (-math.inf, 0.0, 0.0)
        """The present slot of `LATELY_S`, its busiest period, and that of the slot before."""

    def add_window(self, busy_s: float, now: float) -> None:
        """Note for how long it has needed more than its floor; 0: it has stopped doing so."""
        if self._busy_s and not busy_s:
            self._bursts_at.append(now)
        self._busy_s = self._busy_s + busy_s if busy_s else 0.0
        if self._busy_s > LONGEST_BURST_S:
            self._peak_at = now

    def add_period(self, usage: float, now: float) -> None:
        """Note its usage in one period."""
        if (slot := now // SLOT_S) not in self._busiest:
            self._busiest = {one: it for one, it in self._busiest.items() if (slot - one) * SLOT_S <= BURSTS_S}
        self._busiest[slot] = max(usage, self._busiest.get(slot, 0.0))
        (last, present, before), slot = self._lately, now // LATELY_S
        self._lately = (
            (slot, max(usage, present), before) if slot == last else (slot, usage, present * (slot == last + 1))
        )

    def busiest_lately(self, now: float) -> float:
        """The usage in its busiest period of the last `LATELY_S` to twice that."""
        slot, present, before = self._lately
        return {0: max(present, before), 1: present}.get(int(min(2, now // LATELY_S - slot)), 0.0)

    def busiest(self, now: float) -> float:
        """The usage in its busiest period."""
        return max((it for slot, it in self._busiest.items() if now - (slot + 1) * SLOT_S < BURSTS_S), default=0.0)

    def recur(self, now: float) -> bool:
        """Whether it has had at least two bursts, and no peak."""
        return now - self._bursts_at[0] <= BURSTS_S < now - self._peak_at
