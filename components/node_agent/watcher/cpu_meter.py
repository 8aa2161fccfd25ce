"""Whether a container's CPU limit holds it back, and how much it uses. Pure. Amounts are in millicores.

A container is short if its limit has held it back for a tenth of a period, and it then uses up its next quota too.
After a raise, it is short again if it uses up the new quota. A queue does so at once: 100m become 200m after 8 ms,
400m after 24 ms and 1000m after 56 ms, and the container runs all that time. A burst ends earlier.
"""

import math
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from components.node_agent.watcher.budget import WORTH
from components.node_agent.watcher.plan import CpuCounters

CPU_PERIOD_S: Final = 0.025
HELD_BACK_SHARE: Final = 0.1
SUSPECT_PERIOD_S: Final = 0.01
"""The time between two readings of a container that has just been held back."""
QUOTA_SHARE: Final = 0.8
"""A quota counts as used up from this share on, as under the default `cpu_percent` of ordinary raises."""
SPENT_SHARE: Final = 0.95
"""A container that has used this share of its limit for `WINDOW_S` is held back by any throttling."""
START_S: Final = 2.0
"""Nearly every start is throttled for a moment. The ordinary chain helps a start that is really slow."""
WINDOW_S: Final = 0.3
"""Usage is a mean over this time. A container that was not held back for this long has had enough."""
PEAK_S: Final = 0.2
"""A sample's `cpu_peak` is the highest mean over this time."""
USUAL_WINDOWS: Final = 10
"""The usual usage is the median of this many windows. A neighbour that keeps asking would find every short dip."""
BURSTS_S: Final = 60.0
"""A container's busiest period is remembered for this long."""
QUEUE_PERIODS: Final = 2.5
"""A container that is short twice within this many periods has a queue."""
LASTS_S: Final = 0.5
"""By then, a container whose limit is enough has usually worked off the queue that grew before its raise."""
WHOLE_CPU: Final = 1000
NEVER_IDLE: Final = 900
"""From this sum of usage and time in the run queue on, a container's usage hides its load.

Below it, the container sleeps at times. Its work is then only delayed, and its usage is all that it needs.
"""


class Shortage(NamedTuple):
    """How a container's limit holds it back."""

    limit: int
    usage: float
    """Its mean under that limit."""
    throttled_ms: int
    has_queue: bool
    lasts: bool
    """Whether it has been held back for `LASTS_S`, and still is."""


class Usage(NamedTuple):
    """A container's mean and its busiest period within `WINDOW_S`, and its busiest period within `BURSTS_S`."""

    mean: float
    busiest: float
    busiest_of_minute: float
    was_short_for_long: bool = False
    """Whether its last raise came after a shortage that had lasted."""


class _Suspicion(NamedTuple):
    """A container was held back. If it uses up a quota beyond `used_us` by `until`, it is short of CPU."""

    until: float
    used_us: int
    throttled_ms: int


class _Reading(NamedTuple):
    at: float
    counters: CpuCounters
    period: float
    """The usage in the period that ended with this reading."""


class CpuMeter:
    """Follows the CPU counters of one container. `period_s` is the kernel's period for its limit."""

    def __init__(self, period_s: float, started_at: float) -> None:
        self._period_s, self._deaf_until = period_s, started_at + START_S
        self._readings: deque[_Reading] = deque()
        self._held_since = self._held_at = self._raised_at = self._short_at = -math.inf
        self._suspicion: _Suspicion | None = None
        self._limit = math.inf
        self._busiest = (0.0, -math.inf)
        """The usage in the busiest recent period, and when that was."""
        self._windows: deque[float] = deque(maxlen=USUAL_WINDOWS)
        """The usage between the last readings of the run queue."""
        self._was_short_for_long = False
        self._run_queue: tuple[float, int | None, int] = (-math.inf, None, 0)
        """The time of the last reading of the run queue, its counter, and the CPU time by then."""
        self._hidden = 0.0
        """The time in the run queue before that reading, if it counts as usage."""

    @property
    def period_s(self) -> float:
        """The time until the next reading."""
        return SUSPECT_PERIOD_S if self._suspicion else CPU_PERIOD_S

    def unchanged(self, now: float) -> None:
        """Note that the container had not run until `now`."""
        if self._readings and now > self._readings[-1].at:
            self._add(self._readings[-1].counters, now)

    def may_be_short(self, counters: CpuCounters, now: float, read_limit: Callable[[], int | None]) -> bool:
        """Add a reading. Returns whether the limit has held the container back within the last period."""
        if self._readings and counters.used_us < self._readings[-1].counters.used_us:
            # It has restarted, and the plan does not know that yet.
            self._readings.clear()
            self._suspicion, self._run_queue = None, (-math.inf, None, 0)
        before = self._readings[-1].counters if self._readings else counters
        self._add(counters, now)
        if self._suspicion and now > self._suspicion.until:
            self._suspicion = None
        if counters.throttled_us == before.throttled_us:
            return self._suspicion is not None
        since = max(now - self._period_s, self._held_at)  # one period's throttling can be reported in parts
        earlier = next((one.counters for one in self._readings if since <= one.at < now), before)
        held_us = counters.throttled_us - earlier.throttled_us
        if held_us >= HELD_BACK_SHARE * self._period_s * 1e6 or self._spends_quota(read_limit()):
            self._note_held_back(now)
            if now >= self._deaf_until:
                used_us = (self._suspicion or before).used_us
                self._suspicion = _Suspicion(now + self._period_s, used_us, held_us // 1000)
        return self._suspicion is not None

    def shortage(self, limit: int) -> Shortage | None:
        """For a container that `may_be_short`; None: it has not used up its next quota so far."""
        suspicion, (now, (used_us, _), _) = self._suspicion, self._readings[-1]
        if suspicion is None or used_us - suspicion.used_us < QUOTA_SHARE * limit * self._period_s * 1000:
            return None
        has_queue, self._short_at = now - self._short_at <= QUEUE_PERIODS * self._period_s, now
        self._suspicion, usage = None, self._mean(min(WINDOW_S, now - self._raised_at))
        if usage >= limit:  # only the fresh quota of its last raise has let it run
            self._note_held_back(now)
        lasts = self._held_at > self._raised_at and self._held_at - self._held_since >= LASTS_S
        return Shortage(limit, min(usage, limit), suspicion.throttled_ms, has_queue, lasts)

    def observed_limit(self, limit: int, now: float) -> None:
        """Note a limit that was read from the kernel. If it is higher than before, somebody else has raised it."""
        before, self._limit = self._limit, limit
        if limit > before:
            self.changed_limit(limit, now)
            self._follow_raise(self._suspicion.throttled_ms if self._suspicion else None, now)

    def changed_limit(self, limit: int, now: float) -> None:
        """Note a limit that was written just now. The write has also given the container a fresh quota."""
        # The kernel reports throttled time when the throttling ends, so the next report is about the old limit.
        self._limit, self._deaf_until = limit, max(self._deaf_until, now + self._period_s / 2)

    def raised(self, short: Shortage, limit: int, now: float) -> None:
        """Note the watcher's own raise."""
        self.changed_limit(limit, now)
        self._raised_at, self._was_short_for_long = now, short.lasts
        self._follow_raise(short.throttled_ms, now)

    def _follow_raise(self, throttled_ms: int | None, now: float) -> None:
        """Below a whole CPU, using up the new quota is enough for the next raise.

        From a whole CPU on, the container must be throttled again, because a single thread could not use more.
        """
        self._suspicion = None
        if throttled_ms is not None and self._limit * (1 + WORTH) <= WHOLE_CPU:
            self._suspicion = _Suspicion(now + self._period_s, self._readings[-1].counters.used_us, throttled_ms)

    def is_run_queue_due(self, now: float) -> bool:
        """That reading takes a file for each thread, so it is made once in `WINDOW_S`."""
        return now - self._run_queue[0] >= WINDOW_S

    def add_run_queue(self, waited_us: int | None, now: float) -> None:
        """Add the time that the container has waited for a processor; None: it was not read."""
        (at, before_us, used_before_us), used_us = self._run_queue, self._readings[-1].counters.used_us
        waited = 0.0 if waited_us is None or before_us is None else (waited_us - before_us) / 1000 / (now - at)
        used = (used_us - used_before_us) / 1000 / (now - at)
        if now - self._raised_at > WINDOW_S:
            self._windows.append(used)
        self._run_queue, self._hidden = (now, waited_us, used_us), waited if used + waited >= NEVER_IDLE else 0.0

    def recent_usage(self, now: float, seconds: float = WINDOW_S) -> float:
        """The mean CPU usage over the given time, whether or not the container was held back."""
        return self._mean(seconds) if self._readings and now - self._readings[-1].at < WINDOW_S else 0.0

    def usage(self, now: float) -> Usage | None:
        """None: the container was short of CPU a moment ago, or that is not known."""
        readings = self._readings
        if now - max(self._held_at, self._raised_at) < WINDOW_S or not readings or now - readings[0].at < WINDOW_S:
            return None
        hidden = self._hidden if now - self._run_queue[0] < 2 * WINDOW_S else 0.0
        busiest = max((one.period for one in readings if now - one.at < WINDOW_S - self._period_s), default=0.0)
        of_minute, at = self._busiest
        mean = self._mean(WINDOW_S)
        same_load = sorted(one for one in self._windows if mean / 2 < one < 2 * mean) or [mean]
        mean = max(mean, same_load[len(same_load) // 2])
        return Usage(mean + hidden, busiest, of_minute if now - at <= BURSTS_S else 0, self._was_short_for_long)

    def _spends_quota(self, limit: int | None) -> bool:
        """One thread that needs most of the period for its quota is hardly throttled, however long its queue is.

        That is so just below a whole CPU, and while it also waits for a processor.
        """
        return limit is not None and limit < WHOLE_CPU and self._mean(WINDOW_S) >= SPENT_SHARE * limit

    def _note_held_back(self, now: float) -> None:
        self._held_since = self._held_since if now - self._held_at <= max(WINDOW_S, 2 * self._period_s) else now
        self._held_at = now

    def _add(self, counters: CpuCounters, now: float) -> None:
        readings = self._readings
        moved = bool(readings) and counters.used_us != readings[-1].counters.used_us
        readings.append(_Reading(now, counters, 0.0))
        while len(readings) > 2 and now - readings[1].at >= max(WINDOW_S, self._period_s):
            readings.popleft()
        if moved:
            period, (busiest, at) = self._mean(self._period_s), self._busiest
            readings[-1] = _Reading(now, counters, period)
            self._busiest = (period, now) if period >= busiest or now - at > BURSTS_S else self._busiest

    def _mean(self, seconds: float) -> float:
        """The usage in the last `seconds`. Between two readings, it is taken to be even."""
        newest = later = self._readings[-1]
        begin, seconds = newest.at - seconds, max(seconds, SUSPECT_PERIOD_S)
        for earlier in reversed(self._readings):
            if earlier.at < begin:
                part = (later.at - begin) / (later.at - earlier.at)
                before_us = later.counters.used_us - part * (later.counters.used_us - earlier.counters.used_us)
                return (newest.counters.used_us - before_us) / 1000 / seconds
            later = earlier
        return (newest.counters.used_us - later.counters.used_us) / 1000 / seconds
