"""Measures how much memory a container uses, and how fast that grows.

Usage is the memory that the kernel cannot reclaim. The total also includes the page cache.
"""

import math
from collections import deque
from dataclasses import dataclass
from itertools import pairwise
from typing import Final

from components.node_agent.scheduler.plan import Growth
from components.node_agent.scheduler.readings import Memory

SHORTEST_PERIOD_S: Final = 0.01
LONGEST_PERIOD_S: Final = 0.05
"""The time between two readings lies between these bounds."""
SHORTEST_SPAN_S: Final = SHORTEST_PERIOD_S / 2
"""Growth is spread over at least this time, even if two readings follow each other faster."""
FASTEST_MIB_S: Final = 4000.0
"""A container is read before it could fill its room at this rate. One thread fills about 1500 MiB a second."""
FULL_SHARE: Final = 0.9
"""Above this share of the limit, usage can grow at the expense of the page cache while the total stands still."""
RECENT_S: Final = 0.1
"""The rate is the fastest growth within this time. A throttled program pauses for up to one CPU period."""
GROWN_SHARE: Final = 0.02
GROWN_MIB: Final = 4
"""Usage has grown when it exceeds an earlier level by that share of the limit, or by this amount."""
LEAST_GROWN_MIB: Final = 1
"""Close to the limit, half of the room above that level suffices, but no less than this amount."""
SWING_MIB: Final = 12
"""Usage that falls by no more than this is likely to come back, like a buffer that each request takes."""
STEPS_MAX: Final = 16
HIGHEST_S: Final = 5.0
"""The highest usage is remembered for this long. Usage that drops and returns to it cannot outgrow the limit."""
STEADY_S: Final = 0.5
"""Growth has ended when the usage has reached no new high for this long."""
NEW_RUN_S: Final = 60.0
"""A run that is this young at its first reading counts as having grown from zero since its start."""
SHORTEST_START_S: Final = 1.0
"""That growth is spread over at least this time, because the moment of the start is not known exactly."""


@dataclass(slots=True)
class _Level:
    at: float
    used: float


@dataclass(slots=True)
class _Rate:
    at: float
    mib_s: float


class MemoryMeter:
    """Follows the memory of one run of a container."""

    def __init__(self, started_at: float) -> None:
        self.limit = 0
        self.used = math.inf
        """This is infinite until the first reading."""
        self.unwritten = 0.0
        self.read_at = 0.0
        """The last moment at which the usage is known to have been `used`."""
        self.needed_at = -math.inf
        """When the limit was last raised or stepped back, or the usage was too high for the next step back."""
        self.raised_at = -math.inf
        """When the limit was first read, or last found higher than before."""
        self.last_total = -1.0
        """The total at the last check, whether or not the usage was read then."""
        self._started_at = started_at
        self._lowest = math.inf
        """The lowest usage since the limit last decreased."""
        self._top = 0.0
        """The highest usage since it last fell by more than `SWING_MIB`."""
        self._rates: deque[_Rate] = deque()
        """The recent readings that showed any growth."""
        self._steps: deque[_Level] = deque(maxlen=STEPS_MAX)
        """The readings that show its last `GROWN_MIB` of growth."""
        self._highs: deque[_Level] = deque()
        """The recent new highs. The first entry is the level from which they rose."""

    @property
    def period_s(self) -> float:
        """The time until the next reading."""
        until_full_s = (self.limit - self.used) / FASTEST_MIB_S
        return min(LONGEST_PERIOD_S, max(SHORTEST_PERIOD_S, until_full_s))

    @property
    def reported_usage(self) -> int:
        """The messages require at least 1 MiB, but the kernel's counters can show no usage at all."""
        return max(1, math.ceil(self.used))

    @property
    def rate(self) -> float:
        """The fastest recent growth, in MiB/s."""
        return max([rate.mib_s for rate in self._rates if self.read_at - rate.at <= RECENT_S], default=0.0)

    @property
    def sustained_rate(self) -> float:
        """The growth that is reported. `rate` overstates a slow leak, which takes a whole MiB in one reading."""
        rates = [
            (later.used - earlier.used) / (later.at - earlier.at)
            for earlier, later in pairwise(self._steps)
            if later.at > earlier.at
        ]
        if not rates:
            return self.rate
        median = sorted(rates)[(len(rates) - 1) // 2]
        return min(self.rate, median)

    @property
    def swing(self) -> float:
        """How far the usage is below a level that it is likely to come back to."""
        return max(0.0, self._top - self.used)

    @property
    def has_grown(self) -> bool:
        """Whether the usage is clearly above its lowest level since the limit last decreased."""
        half_of_room = max(LEAST_GROWN_MIB, (self.limit - self._lowest) / 2)
        return self._is_clearly_above(self._lowest) or self.used >= self._lowest + half_of_room

    @property
    def has_recent_high(self) -> bool:
        """Whether the usage has reached a new high within `STEADY_S`."""
        return len(self._highs) > 1 and self.read_at - self._highs[-1].at < STEADY_S

    @property
    def is_rising(self) -> bool:
        """Whether the usage has reached a new high within `HIGHEST_S`, however slowly."""
        return len(self._highs) > 1 and self.read_at - self._highs[-1].at < HIGHEST_S

    def may_have_grown(self, total: float) -> bool:
        """Return whether the usage must be read, which costs ten times as much as reading this total."""
        return total != self.last_total or total > FULL_SHARE * self.limit

    def unchanged(self, now: float) -> None:
        """Note that the memory was the same at `now`, so that later growth is not spread over the time before."""
        self.read_at = max(self.read_at, now)

    def set_limit(self, limit: int, now: float) -> None:
        """Note the limit in force."""
        if limit < self.limit:
            # After a decrease, only new growth is a reason for a raise.
            self._lowest = self.used
            self._highs.clear()
        elif limit > self.limit:
            self.needed_at = now
            self.raised_at = now
        self.limit = limit

    def add(self, memory: Memory, limit: int, now: float) -> Growth | None:
        """Add a reading. Return the growth if the usage has reached a new high."""
        self.set_limit(limit, now)
        used = memory.resident + memory.swapped
        is_first = self.used == math.inf
        if is_first and now - self._started_at < NEW_RUN_S:
            self._lowest = 0.0
            self._rates.append(_Rate(now, used / max(SHORTEST_START_S, now - self._started_at)))
        before = _Level(min(self.read_at, now - SHORTEST_SPAN_S), min(self.used, used))

        self.used = used
        self.unwritten = memory.unwritten
        self.read_at = now
        self._lowest = min(self._lowest, used)
        if not 0 <= self._top - used <= SWING_MIB:
            self._top = used
        while self._rates and now - self._rates[0].at > RECENT_S:
            self._rates.popleft()
        if used > before.used:
            self._rates.append(_Rate(now, (used - before.used) / (now - before.at)))
            self._note_step(used - before.used, now)
        return self._note_high(before, now)

    def _note_step(self, step: float, now: float) -> None:
        while self._steps and (step >= GROWN_MIB or self._steps[-1].used >= self.used):
            self._steps.pop()
        self._steps.append(_Level(now, self.used))
        while len(self._steps) > 2 and self.used - self._steps[1].used >= GROWN_MIB:
            self._steps.popleft()

    def _note_high(self, before: _Level, now: float) -> Growth | None:
        if not self._highs or now - self._highs[-1].at > HIGHEST_S:
            self._highs = deque([before])
        if not self._is_clearly_above(self._highs[-1].used):
            return None
        recent = [high for high in self._highs if now - high.at <= STEADY_S and high.at <= before.at] or [before]
        self._highs = deque([*recent, _Level(now, self.used)])
        first = recent[0]
        return Growth(at=now, used=self.used, mib_s=(self.used - first.used) / (now - first.at))

    def _is_clearly_above(self, level: float) -> bool:
        return self.used >= level + min(GROWN_SHARE * self.limit, GROWN_MIB)
