"""When a CPU limit is raised instantly, and how far. Pure. The permit and the node's capacity bound the result.

If the limit has held the container back for a tenth of a period, and the container then uses up its next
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

from components.node_agent.watcher.budget import WORTH
from components.node_agent.watcher.plan import CpuCounters, Need
from schemas._sharing import BUSY_MARGIN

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
BURSTS_S: Final = 60.0
"""A container's busiest period is remembered for this long."""
QUEUE_PERIODS: Final = 2.5
"""A container that needs another raise within this many periods has a queue."""


class _Suspicion(NamedTuple):
    """A container was held back. If it uses up a quota beyond `used_us` by `until`, it is short of CPU."""

    until: float
    used_us: int
    throttled_ms: int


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
        return Need(wanted, wanted, {"throttled_ms": suspicion.throttled_ms}, limit if has_queue else None)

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
