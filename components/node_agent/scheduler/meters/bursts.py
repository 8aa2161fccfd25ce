"""Tells a container that has recurring bursts, such as a garbage collector's, from one that has peaks."""

import math
from collections import deque
from typing import Final, NamedTuple

REMEMBERED_S: Final = 60.0
"""Bursts and peaks are remembered for this long."""
SLOT_S: Final = 20.0
"""That time is divided into slots of this length, and only the busiest period of each is kept."""
LATELY_S: Final = 2.0
"""The last few seconds are kept in two shorter slots of this length."""
LONGEST_BURST_S: Final = 2.0
"""A container that needs more than its floor for longer than this has a peak."""
USUAL_SIZE_FACTOR: Final = 2.0
"""A burst is of the usual size until it has taken this multiple of the CPU time of the larger of the last two."""


class _Burst(NamedTuple):
    ended_at: float
    used_us: int


class Bursts:
    """Follows the times at which one container needs more than its floor."""

    def __init__(self) -> None:
        self._busy_s = 0.0
        self._used_while_busy_us = 0
        self._peak_at = -math.inf
        self._last_two_bursts = deque([_Burst(-math.inf, 0), _Burst(-math.inf, 0)], maxlen=2)
        self._busiest_by_slot: dict[float, float] = {}
        self._short_slot = -math.inf
        self._busiest_in_short_slot = 0.0
        self._busiest_before_short_slot = 0.0

    def add_busy_window(self, seconds: float, used_us: int, now: float) -> None:
        """Note a window in which it has needed more than its floor, and the CPU time that it has used there."""
        self._busy_s += seconds
        self._used_while_busy_us += used_us
        if self._busy_s > LONGEST_BURST_S:
            self._peak_at = now

    def end_burst(self, now: float) -> None:
        """Note that its floor is enough again."""
        if self._busy_s:
            self._last_two_bursts.append(_Burst(now, self._used_while_busy_us))
            self._busy_s = 0.0
            self._used_while_busy_us = 0

    def add_period(self, usage: float, now: float) -> None:
        """Note its usage in one period of the kernel's quota."""
        slot = now // SLOT_S
        if slot not in self._busiest_by_slot:
            self._busiest_by_slot = {
                earlier: busiest
                for earlier, busiest in self._busiest_by_slot.items()
                if (slot - earlier) * SLOT_S <= REMEMBERED_S
            }
        self._busiest_by_slot[slot] = max(usage, self._busiest_by_slot.get(slot, 0.0))

        short_slot = now // LATELY_S
        if short_slot == self._short_slot:
            self._busiest_in_short_slot = max(usage, self._busiest_in_short_slot)
            return
        is_next = short_slot == self._short_slot + 1
        self._busiest_before_short_slot = self._busiest_in_short_slot if is_next else 0.0
        self._busiest_in_short_slot = usage
        self._short_slot = short_slot

    def busiest_lately(self, now: float) -> float:
        """Return the usage in its busiest period of the present short slot and the one before."""
        slots_ago = now // LATELY_S - self._short_slot
        if slots_ago == 0:
            return max(self._busiest_in_short_slot, self._busiest_before_short_slot)
        if slots_ago == 1:
            return self._busiest_in_short_slot
        return 0.0

    def busiest(self, now: float) -> float:
        """Return the usage in its busiest period of the last minute."""
        remembered = [
            busiest for slot, busiest in self._busiest_by_slot.items() if now - (slot + 1) * SLOT_S < REMEMBERED_S
        ]
        return max(remembered, default=0.0)

    def recur(self, now: float) -> bool:
        """Return whether it has had at least two bursts and no peak in the last minute."""
        has_two_bursts = now - self._last_two_bursts[0].ended_at <= REMEMBERED_S
        return has_two_bursts and now - self._peak_at > REMEMBERED_S

    def is_usual_burst(self, used_in_window_us: int, now: float) -> bool:
        """Return whether its present work is no more than one of its recurring bursts.

        The CPU time decides, because the same burst takes longer under a lower limit.
        """
        usual_us = max(burst.used_us for burst in self._last_two_bursts)
        present_us = self._used_while_busy_us + used_in_window_us
        return self.recur(now) and present_us <= USUAL_SIZE_FACTOR * usual_us
