"""When a limit is raised instantly, and how far. Pure. The permit and the node's free capacity bound the result.

Memory: if what cannot be reclaimed has grown, and is within an eighth of the limit or within 40 ms of it at its
present rate, multiply the limit by `factor`.

CPU: if the limit has held the container back for a tenth of a period, and it has used half its quota, give it a
whole CPU, which is all that one thread can use. Beyond that, double the limit.
"""

import math
from collections import deque
from typing import Final, NamedTuple

from components.watcher.plan import CpuCounters
from components.watcher.pool import WORTH

MEMORY_PERIOD_S: Final = (0.01, 0.05)
"""The shortest and the longest time between two readings of a container's memory."""
FASTEST_MIB_S: Final = 4000.0
"""A container is read before it could fill its room at this rate. One thread fills about 1500 MiB a second."""
ROOM_SHARE: Final = 1 / 8
LOOKAHEAD_S: Final = 0.04
"""Four readings, because the watcher may have to wait for a processor."""
GROWN_SHARE: Final = 0.02
"""Memory has grown when it exceeds an earlier level by this share of the limit. Less is the jitter of a heap."""
FULL_SHARE: Final = 0.9
"""Above this share of the limit, memory can grow at the expense of the page cache while the total stands still."""

CPU_PERIOD_S: Final = 0.025
HELD_BACK_SHARE: Final = 0.1
QUOTA_SHARE: Final = 0.5
"""Many threads can be throttled far below the quota, because the kernel hands it out in slices per processor."""
WHOLE_CPU: Final = 1000
START_S: Final = 2.0
"""Nearly every start is throttled for a moment. The ordinary chain helps a start that is really slow."""
IDLE_WINDOW_S: Final = 0.3
IDLE_MARGIN: Final = 1.4
"""A container can do with this multiple of its usage in the last `IDLE_WINDOW_S`. Others may take the rest."""


class Need(NamedTuple):
    """The limit that a container should get, and the measurements behind that."""

    wanted: int
    evidence: dict[str, int]


class MemoryRule:
    """Follows the memory of one container, in MiB."""

    def __init__(self) -> None:
        self._total = -1.0
        """The memory with the page cache at the last reading."""
        self._used = self._level = math.inf
        """The unreclaimable memory at the last reading, and its lowest value so far."""
        self._at = 0.0

    def may_have_grown(self, total: float, limit: int) -> bool:
        """Whether the unreclaimable memory must be read, which costs ten times as much as reading the total."""
        before, self._total = self._total, total
        return total != before or total > FULL_SHARE * limit

    def unchanged(self, now: float) -> None:
        """Note that the memory was the same at `now`, so that later growth is not spread over that time."""
        self._at = max(self._at, now)

    def need(self, used: float, limit: int, factor: float, now: float) -> Need | None:
        """The raise that a reading calls for; None: it needs none."""
        rate = max(0.0, used - self._used) / max(now - self._at, MEMORY_PERIOD_S[0] / 2)
        self._used, self._at, self._level = used, now, min(self._level, used)
        wanted = limit
        if rate and used >= self._level + GROWN_SHARE * limit:
            while wanted - used < max(ROOM_SHARE * wanted, LOOKAHEAD_S * rate):
                wanted = max(wanted + 1, math.ceil(wanted * factor))
        evidence = {"used_memory": math.ceil(used), "growth_mib_s": round(rate)}
        return Need(wanted, evidence) if wanted > limit else None

    def period_s(self, limit: int) -> float:
        """The time until the next reading."""
        shortest, longest = MEMORY_PERIOD_S
        return min(longest, max(shortest, (limit - self._used) / FASTEST_MIB_S))


class CpuRule:
    """Follows the CPU counters of one container. `period_s` is the kernel's period for its limit."""

    def __init__(self, period_s: float, started_at: float) -> None:
        self._period_s, self._deaf_until = period_s, started_at + START_S
        self._readings: deque[tuple[float, CpuCounters]] = deque()
        self._busy_at = -math.inf
        """When the container was last held back or raised."""

    def unchanged(self, now: float) -> None:
        """Note that the container had not run until `now`."""
        if self._readings and now > self._readings[-1][0]:
            self._add(self._readings[-1][1], now)

    def changed_limit(self, now: float) -> None:
        """The kernel reports throttled time at the end of a period, so the next report is about the old limit."""
        self._deaf_until, self._busy_at = max(self._deaf_until, now + self._period_s / 2), now

    def is_held_back(self, counters: CpuCounters, now: float) -> bool:
        """Add a reading. Returns whether the limit has held the container back since the one before."""
        held_us = counters.throttled_us - self._readings[-1][1].throttled_us if self._readings else 0
        self._add(counters, now)
        if held_us < HELD_BACK_SHARE * self._period_s * 1e6:
            return False
        self._busy_at = now
        return now >= self._deaf_until

    def need(self, limit: int, factor: float | None) -> Need | None:
        """The raise for a container that `is_held_back`; None: it has not used its quota."""
        work_us = self._work_us(2 * self._period_s)
        if work_us < QUOTA_SHARE * limit * self._period_s * 1000:
            return None
        held_us = self._readings[-1][1].throttled_us - self._readings[-2][1].throttled_us
        wanted = (
            math.ceil(limit * factor) if factor else WHOLE_CPU if limit * (1 + WORTH) <= WHOLE_CPU else 2 * limit
        )
        return Need(wanted, {"throttled_ms": held_us // 1000})

    def recent_usage(self, now: float) -> int | None:
        """The millicores that it has used lately; None: it was short of CPU, or that is not known."""
        if now - self._busy_at < IDLE_WINDOW_S or not self._readings or now - self._readings[0][0] < IDLE_WINDOW_S:
            return None
        return math.ceil(self._work_us(IDLE_WINDOW_S) / 1000 / IDLE_WINDOW_S)

    def _add(self, counters: CpuCounters, now: float) -> None:
        self._readings.append((now, counters))
        while len(self._readings) > 2 and now - self._readings[1][0] >= max(IDLE_WINDOW_S, 2 * self._period_s):
            self._readings.popleft()

    def _work_us(self, seconds: float) -> int:
        """The CPU time in the shortest span of readings that covers `seconds`."""
        now, newest = self._readings[-1]
        _, oldest = next((one for one in reversed(self._readings) if now - one[0] >= seconds), self._readings[0])
        return newest.used_us - oldest.used_us
