"""The memory law. Pure. Amounts are in MiB, and usage is the memory that the kernel cannot reclaim.

1. A container keeps its usage plus a margin, and at least its floor. The margin is 40 ms of its recent growth, and
   at least 12 MiB. With a usage of 100 MiB that grows by 500 MiB/s, it keeps 120 MiB.
2. When it grows to within an eighth of its limit, or to within 40 ms of it, its limit is multiplied by `factor`,
   as far as the node has free memory. A raise takes longer on a large node, so that time is at least 0.2 ms for
   each container of the node. Once it has grown into its margin, it needs one more margin.
3. If free memory does not cover that need, its neighbours give what they hold above what they keep, the largest
   surplus first. They give for the need alone, and only preallocation goes for the multiplication too.
   They also give when the limits and the floors exceed the node, as after the start of a new container.
4. Needs that arise at the same moment are served by priority.
5. Nothing else returns early. A limit is divided by `factor` when the result has sufficed for `restore_after_s`.

The permit has each container's floor and maximum. `room.py` has the order of rule 3, and `Watcher` that of rule 4.
"""

import math
from collections import deque
from itertools import pairwise
from typing import Final

from components.node_agent.watcher.plan import Growth, Memory, Need

LOOKAHEAD_S: Final = 0.04
"""That is four readings, because the watcher may have to wait for a processor."""
LOOKAHEAD_EACH_S: Final = 0.0002
"""A raise reads every limit of the node, and may first wait while the agent stores a plan of all containers."""
LEAST_MARGIN_MIB: Final = 12
"""A program that was at rest can fill about this much before its next reading."""
ROOM_SHARE: Final = 1 / 8
RECENT_S: Final = 0.1
"""The margin follows the fastest growth within this time. A throttled program pauses for up to one CPU period."""
GROWN_SHARE, GROWN_MIB = 0.02, 4
"""Usage has grown when it exceeds an earlier level by this share of the limit, or by this amount."""
STEPS_MAX: Final = 16
HIGHEST_S: Final = 5.0
"""The highest usage is remembered for this long. Usage that drops and returns to it cannot outgrow the limit."""
STEADY_S: Final = 0.5
"""Growth has ended when the usage has reached no new high for this long."""
NEW_RUN_S: Final = 60.0
"""A run that is this young at its first reading counts as having grown from zero since its start."""
SHORTEST_START_S: Final = 1.0
"""That growth is spread over at least this time, because the moment of the start is not known exactly."""

SHORTEST_PERIOD_S, LONGEST_PERIOD_S = 0.01, 0.05
"""The bounds of the time between two readings."""
FASTEST_MIB_S: Final = 4000.0
"""A container is read before it could fill its room at this rate. One thread fills about 1500 MiB a second."""
FULL_SHARE: Final = 0.9
"""Above this share of the limit, usage can grow at the expense of the page cache while the total stands still."""


class MemoryRule:
    """Follows the memory of one run of a container. Its decisions are about the reading that was added last."""

    def __init__(self, started_at: float = -math.inf) -> None:
        self._started_at = started_at
        self.limit, self.used = 0, math.inf
        self._unwritten = self._at = 0.0
        self._total = -1.0
        self._lowest = math.inf
        """The lowest usage since the limit last decreased."""
        self._rates: deque[tuple[float, float]] = deque()
        """The time and the growth in MiB/s of each recent reading that showed any."""
        self._steps: deque[tuple[float, float]] = deque(maxlen=STEPS_MAX)
        """The time and the usage of the readings that show its last `GROWN_MIB` of growth."""
        self._highs: deque[tuple[float, float]] = deque()
        """The time and the usage of the recent new highs. The first is the level from which they rose."""
        self._needed_at = -math.inf
        """When the limit was last raised or stepped back, or the usage was too high for the next step back."""

    # The law.

    def keeps(self) -> int:
        """The lowest safe limit. Cache that is not on disk yet counts, because the kernel may kill for it."""
        return math.ceil(self.used + self._unwritten + self._margin)

    def need(self, factor: float, containers: int = 1, at_least: int = 0) -> Need | None:
        """The raise that one of a node's `containers` should get; None: it has not grown close to its limit."""
        wanted, rate, ahead_s = self.limit, self._rate, max(LOOKAHEAD_S, LOOKAHEAD_EACH_S * containers)
        if rate and self._has_grown(self._lowest):
            while wanted - self.used < max(ROOM_SHARE * wanted, ahead_s * rate):
                wanted = max(wanted + 1, math.ceil(wanted * factor))
        if wanted == self.limit:
            return None
        needed = math.ceil(self.used + 2 * self._margin) if self.used + self._margin > self.limit else self.limit
        return Need(
            max(wanted, at_least),
            min(needed, wanted),
            {"used_memory": self.reported_usage, "growth_mib_s": round(self._sustained_rate)},
        )

    def step_back(self, floor: int, factor: float, after_s: float, share: float = 1.0) -> int | None:
        """The lower limit that has sufficed for `after_s`; None: there is none. Call this after each reading.

        At most `share` of that limit may be used.
        """
        lower = max(floor, math.floor(self.limit / factor))
        if self.used + self._unwritten > min(share, 1 - ROOM_SHARE) * lower:
            self._needed_at = self._at
        grows = len(self._highs) > 1 and self._at - self._highs[-1][0] < STEADY_S
        if lower >= self.limit or self._at - self._needed_at < after_s or grows:
            return None
        self._needed_at = self._at
        return lower

    @property
    def _margin(self) -> float:
        return max(LEAST_MARGIN_MIB, LOOKAHEAD_S * self._rate)

    # The readings.

    @property
    def period_s(self) -> float:
        """The time until the next reading."""
        return min(LONGEST_PERIOD_S, max(SHORTEST_PERIOD_S, (self.limit - self.used) / FASTEST_MIB_S))

    @property
    def reported_usage(self) -> int:
        """The messages require at least 1 MiB, but the kernel's counters can show no usage at all."""
        return max(1, math.ceil(self.used))

    @property
    def grows(self) -> bool:
        """Whether a recent reading showed growth."""
        return self._rate > 0

    def may_have_grown(self, total: float) -> bool:
        """Whether the usage must be read, which costs ten times as much as reading the total with the cache."""
        before, self._total = self._total, total
        return total != before or total > FULL_SHARE * self.limit

    def unchanged(self, now: float) -> None:
        """Note that the memory was the same at `now`, so that later growth is not spread over that time."""
        self._at = max(self._at, now)

    def add(self, memory: Memory, limit: int, now: float) -> Growth | None:
        """Add a reading. Returns the growth if the usage has reached a new high."""
        self.set_limit(limit, now)
        used = memory.resident + memory.swapped
        if self.used == math.inf and now - self._started_at < NEW_RUN_S:
            self._lowest = 0.0
            self._rates.append((now, used / max(SHORTEST_START_S, now - self._started_at)))
        before = (min(self._at, now - SHORTEST_PERIOD_S / 2), min(self.used, used))
        self.used, self._unwritten, self._at, self._lowest = used, memory.unwritten, now, min(self._lowest, used)
        while self._rates and now - self._rates[0][0] > RECENT_S:
            self._rates.popleft()
        if used > before[1]:
            self._rates.append((now, (used - before[1]) / (now - before[0])))
            self._note_step(used, used - before[1], now)
        if not self._highs or now - self._highs[-1][0] > HIGHEST_S:
            self._highs = deque([before])
        if not self._has_grown(self._highs[-1][1]):
            return None
        recent = [high for high in self._highs if now - high[0] <= STEADY_S and high[0] <= before[0]] or [before]
        self._highs = deque([*recent, (now, used)])
        return Growth(at=now, used=used, mib_s=(used - recent[0][1]) / (now - recent[0][0]))

    def set_limit(self, limit: int, now: float) -> None:
        """Note the limit in force. After a decrease, only new growth is a reason for a raise."""
        if limit < self.limit:
            self._lowest = self.used
            self._highs.clear()
        elif limit > self.limit:
            self._needed_at = now
        self.limit = limit

    @property
    def _rate(self) -> float:
        return max((rate for at, rate in self._rates if self._at - at <= RECENT_S), default=0.0)

    def _note_step(self, used: float, step: float, now: float) -> None:
        while self._steps and (step >= GROWN_MIB or self._steps[-1][1] >= used):
            self._steps.pop()
        self._steps.append((now, used))
        while len(self._steps) > 2 and used - self._steps[1][1] >= GROWN_MIB:
            self._steps.popleft()

    @property
    def _sustained_rate(self) -> float:
        """The growth that is reported. A leak of 1 MiB a second takes that MiB within a single reading."""
        rates = [
            (used - before) / (at - then) for (then, before), (at, used) in pairwise(self._steps) if at > then
        ]
        return min(self._rate, sorted(rates)[(len(rates) - 1) // 2]) if rates else self._rate

    def _has_grown(self, level: float) -> bool:
        return self.used >= level + min(GROWN_SHARE * self.limit, GROWN_MIB)
