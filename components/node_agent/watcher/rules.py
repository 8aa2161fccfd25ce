"""When a limit is raised instantly, and how far. Pure. The permit and the node's free capacity bound the result.

Memory: if what cannot be reclaimed has grown, and is within an eighth of the limit or within 40 ms of it at its
present rate, multiply the limit by `factor`.

CPU: if the limit has held the container back for a tenth of a period, and the container then uses up its next
quota too, multiply the limit by `factor`. Repeat that as long as it uses up each new quota, up to a whole CPU.
A queue does so at once: 100m become 200m after 8 ms, 400m after 24 ms and 1000m after 56 ms, and the container
runs all that time. A burst ends earlier, and so gets only what it needs.

On a full node, the CPU comes from neighbours, and each keeps a quarter more than it uses. Against a queue it also
keeps twice its usage, up to an even split of both limits. A first raise may be for a mere burst, so against that
it keeps twice its busiest period, up to an equal limit. With less, two services would keep trading.
"""

import math
from collections import deque
from typing import Final, NamedTuple

from components.node_agent.watcher.plan import CpuCounters
from components.node_agent.watcher.pool import WORTH

MEMORY_PERIOD_S: Final = (0.01, 0.05)
"""The shortest and the longest time between two readings of a container's memory."""
FASTEST_MIB_S: Final = 4000.0
"""A container is read before it could fill its room at this rate. One thread fills about 1500 MiB a second."""
ROOM_SHARE: Final = 1 / 8
LOOKAHEAD_S: Final = 0.04
"""Four readings, because the watcher may have to wait for a processor."""
GROWN_SHARE: Final = 0.02
"""Memory has grown when it exceeds an earlier level by this share of the limit. Less is the jitter of a heap."""
HIGHEST_S: Final = 5.0
"""The highest usage is remembered for this long. Usage that falls and rises to it again is not growth."""
FULL_SHARE: Final = 0.9
"""Above this share of the limit, memory can grow at the expense of the page cache while the total stands still."""

CPU_PERIOD_S: Final = 0.025
HELD_BACK_SHARE: Final = 0.1
SUSPECT_PERIOD_S: Final = 0.01
"""The time between two readings of a container that has just been held back."""
QUOTA_SHARE: Final = 0.8
"""A quota counts as used up from this share on, as under the default `cpu_percent` of ordinary raises."""
WHOLE_CPU: Final = 1000
START_S: Final = 2.0
"""Nearly every start is throttled for a moment. The ordinary chain helps a start that is really slow."""
IDLE_WINDOW_S: Final = 0.3
BUSY_MARGIN: Final = 2.0
"""On a busy node a container waits for a processor, so its load can be this multiple of its usage."""
BURSTS_S: Final = 60.0
"""A container's busiest period is remembered for this long."""
QUEUE_PERIODS: Final = 2.5
"""A container that needs another raise within this many periods has a queue."""


class Need(NamedTuple):
    """The limit that a container should get, and the measurements behind that."""

    wanted: int
    evidence: dict[str, int]
    queued_under: int | None = None
    """The present CPU limit, if the container has a queue."""


class _Suspicion(NamedTuple):
    """A container was held back. If it uses up a quota beyond `used_us` by `until`, it is short of CPU."""

    until: float
    used_us: int
    throttled_ms: int


class _Highest(NamedTuple):
    """The most memory that a container has used under a limit lately."""

    used: float
    limit: int
    at: float


class MemoryRule:
    """Follows the memory of one container, in MiB."""

    def __init__(self) -> None:
        self._total = -1.0
        """The memory with the page cache at the last reading."""
        self._used = self._level = math.inf
        """The unreclaimable memory at the last reading, and its lowest value so far."""
        self._at = 0.0
        self._highest = _Highest(math.inf, 0, -math.inf)

    def may_have_grown(self, total: float, limit: int) -> bool:
        """Whether the unreclaimable memory must be read, which costs ten times as much as reading the total."""
        before, self._total = self._total, total
        return total != before or total > FULL_SHARE * limit

    def unchanged(self, now: float) -> None:
        """Note that the memory was the same at `now`, so that later growth is not spread over that time."""
        self._at = max(self._at, now)

    def is_new_high(self, used: float, limit: int, now: float) -> bool:
        """Whether a reading is clearly above the recent ones. Call this before `need`."""
        if limit != self._highest.limit or now - self._highest.at > HIGHEST_S:
            self._highest = _Highest(min(self._used, used), limit, now)
        is_higher = used >= self._highest.used + GROWN_SHARE * limit
        if is_higher:
            self._highest = _Highest(used, limit, now)
        return is_higher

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


class Usage(NamedTuple):
    """A container's millicores: in the last `IDLE_WINDOW_S`, and in the busiest period of the last minute."""

    now: float
    busiest: float

    def keeps(self, limit: int, against: Need) -> int:
        """The part of its `limit` that the container keeps when a neighbour has a need."""
        if against.queued_under is None:
            room = min(BUSY_MARGIN * self.busiest, against.wanted)
        else:
            room = min(BUSY_MARGIN * self.now, (limit + against.queued_under) / 2)
        return math.ceil(max(self.now / QUOTA_SHARE, room))


class CpuRule:
    """Follows the CPU counters of one container. `period_s` is the kernel's period for its limit."""

    def __init__(self, period_s: float, started_at: float) -> None:
        self._period_s, self._deaf_until = period_s, started_at + START_S
        self._readings: deque[tuple[float, CpuCounters]] = deque()
        self._busy_at = self._needed_at = -math.inf
        """When the container was last held back or raised, and when it last needed a raise."""
        self._suspicion: _Suspicion | None = None
        self._busiest = (0, -math.inf)
        """The CPU time of the busiest recent period in microseconds, and when that was."""

    @property
    def period_s(self) -> float:
        """The time until the next reading."""
        return SUSPECT_PERIOD_S if self._suspicion else CPU_PERIOD_S

    def unchanged(self, now: float) -> None:
        """Note that the container had not run until `now`."""
        if self._readings and now > self._readings[-1][0]:
            self._add(self._readings[-1][1], now)

    def may_be_short(self, counters: CpuCounters, now: float) -> bool:
        """Add a reading. Returns whether the limit has held the container back within the last period."""
        before = self._readings[-1][1] if self._readings else counters
        self._add(counters, now)
        if self._suspicion and now > self._suspicion.until:
            self._suspicion = None
        if (held_us := counters.throttled_us - before.throttled_us) >= HELD_BACK_SHARE * self._period_s * 1e6:
            self._busy_at = now
            if now >= self._deaf_until:
                used_us = (self._suspicion or before).used_us
                self._suspicion = _Suspicion(now + self._period_s, used_us, held_us // 1000)
        return self._suspicion is not None

    def need(self, limit: int, factor: float) -> Need | None:
        """The raise for a container that `may_be_short`; None: it has not used up its next quota so far."""
        suspicion, (now, (used_us, _)) = self._suspicion, self._readings[-1]
        if suspicion is None or used_us - suspicion.used_us < QUOTA_SHARE * limit * self._period_s * 1000:
            return None
        has_queue, self._needed_at = now - self._needed_at <= QUEUE_PERIODS * self._period_s, now
        self._suspicion, wanted = None, math.ceil(limit * factor)
        # A queue skips the last small step. Just below a whole CPU it would drain slowly, but be hardly throttled.
        if _is_below_whole_cpu(limit) and wanted * (factor if has_queue else 1) > WHOLE_CPU:
            wanted = WHOLE_CPU
        return Need(wanted, {"throttled_ms": suspicion.throttled_ms}, limit if has_queue else None)

    def changed_limit(self, limit: int, now: float, raised_for: Need | None = None) -> None:
        """Note a new limit. The write has also given the container a fresh quota."""
        # The kernel reports throttled time when the throttling ends, so the next report is about the old limit.
        self._deaf_until = max(self._deaf_until, now + self._period_s / 2)
        self._busy_at = self._busy_at if raised_for is None else now
        if raised_for is not None and _is_below_whole_cpu(limit):
            used_us, throttled_ms = self._readings[-1][1].used_us, raised_for.evidence["throttled_ms"]
            self._suspicion = _Suspicion(now + self._period_s, used_us, throttled_ms)

    def usage(self, now: float) -> Usage | None:
        """None: the container was short of CPU a moment ago, or that is not known."""
        if now - self._busy_at < IDLE_WINDOW_S or not self._readings or now - self._readings[0][0] < IDLE_WINDOW_S:
            return None
        busiest_us, at = self._busiest
        busiest = busiest_us / 1000 / self._period_s if now - at <= BURSTS_S else 0
        return Usage(self._work_us(IDLE_WINDOW_S) / 1000 / IDLE_WINDOW_S, busiest)

    def _add(self, counters: CpuCounters, now: float) -> None:
        moved = bool(self._readings) and counters.used_us != self._readings[-1][1].used_us
        self._readings.append((now, counters))
        while len(self._readings) > 2 and now - self._readings[1][0] >= max(IDLE_WINDOW_S, self._period_s):
            self._readings.popleft()
        if moved:
            work_us, (busiest_us, at) = self._work_us(self._period_s), self._busiest
            self._busiest = (work_us, now) if work_us >= busiest_us or now - at > BURSTS_S else self._busiest

    def _work_us(self, seconds: float) -> int:
        """The CPU time in the shortest span of readings that covers `seconds`."""
        now, newest = self._readings[-1]
        _, oldest = next((one for one in reversed(self._readings) if now - one[0] >= seconds), self._readings[0])
        return newest.used_us - oldest.used_us


def _is_below_whole_cpu(limit: int) -> bool:
    """One thread can use up a whole CPU without being held back. Only new throttling shows that it has more."""
    return limit * (1 + WORTH) <= WHOLE_CPU
