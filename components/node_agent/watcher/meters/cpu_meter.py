"""What holds a container back, and how much CPU it uses. Pure. Amounts are in millicores.

A container is short if its limit has held it back for a tenth of a period, and it then uses up its next quota too.
After a raise, it is short again if it uses up the new quota. A queue does so at once: 100m become 200m after 8 ms,
400m after 24 ms and 1000m after 56 ms, and the container runs all that time. A burst ends earlier.
"""

import math
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from components.node_agent.watcher.meters.bursts import Bursts
from components.node_agent.watcher.meters.pressure import Pressure
from components.node_agent.watcher.plan import WORTH, CpuCounters

CPU_PERIOD_S: Final = 0.025
THROTTLED_SHARE: Final = 0.1
SUSPECT_PERIOD_S: Final = 0.01
"""The time between two readings of a container that has just been held back."""
QUOTA_SHARE: Final = 0.8
"""A quota counts as used up from this share on, as under the default `cpu_percent` of ordinary raises."""
SPENT_SHARE: Final = 0.95
"""A container that has used this share of its limit for `WINDOW_S` uses its whole limit."""
IGNORED_AFTER_START_S: Final = 2.0
"""Nearly every start is throttled for a moment. The ordinary chain helps a start that is really slow."""
WINDOW_S: Final = 0.3
"""Usage is a mean over this time. A container that was not held back for this long has had enough."""
PEAK_S: Final = 0.2
"""A sample's `cpu_peak` is the highest mean over this time."""
USUAL_WINDOWS: Final = 10
"""The usual usage is the median of this many windows. A neighbour that keeps asking would find every short dip."""
NEAR_WINDOWS: Final = 3
QUEUE_PERIODS: Final = 2.5
"""A container that is short twice within this many periods has a queue."""
LASTS_S: Final = 0.5
"""By then, a limit that is enough has usually worked off a burst, or the queue from before its raise."""
GUESS_EXPIRES_S: Final = 60.0
"""A wrong guess that a container could use more is forgotten after this time, or when its usage decreases."""
THREAD: Final = 1000
"""What one running thread uses."""
TICK_ERROR: Final = 0.25
"""The kernel counts CPU time at its ticks, so a short measurement can be too high by this part of a thread."""


class Shortage(NamedTuple):
    """How a container's limit holds it back."""

    limit: int
    usage: float
    """Its mean under that limit."""
    throttled_ms: int
    has_queue: bool
    reach: int
    """What its running threads could use without a limit."""
    demand: float = 0.0
    """Its mean since it was first held back, within `WINDOW_S`. Waiting for a processor counts as usage."""
    is_throttled: bool = False
    """Whether this very limit has held it back. After a raise, it may only have used most of the new quota."""
    throttled_s: float = 0.0
    """For how long it has been held back, if it `is_throttled`."""
    lasts: bool = False
    """Whether its queue counts as a peak. It does at once if its load has clearly jumped, or after `LASTS_S`."""
    is_guess: bool = False
    """Whether it only uses its whole limit, so that nothing shows whether it could use more."""


class Usage(NamedTuple):
    """What a container has used."""

    mean: float
    """Within `WINDOW_S`. The time that it waited for a processor counts as usage."""
    busiest: float
    """Its busiest period within `WINDOW_S`."""
    busiest_of_minute: float
    has_only_bursts: bool
    was_throttled: bool
    """Whether its limit had really held it back before its last raise."""
    busiest_lately: float = 0.0
    """Its busiest period of the last seconds, or of the last minute if it has only bursts."""


class _Suspicion(NamedTuple):
    """A container was held back. If it uses up a quota beyond `used_us` by `until`, it is short of CPU."""

    until: float
    since: float
    used_us: int
    throttled_ms: int


class _Reading(NamedTuple):
    at: float
    counters: CpuCounters
    period: float
    """The usage in the period that ended with this reading."""


class CpuMeter:
    """Follows the CPU counters of one container. `period_s` is the kernel's period for its limit."""

    def __init__(self, period_s: float, started_at: float, has_real_time: Callable[[], bool]) -> None:
        self._has_real_time = has_real_time
        """Real-time threads use up any quota, so beside them only throttling shows a shortage."""
        self._period_s, self._deaf_until = period_s, started_at + IGNORED_AFTER_START_S
        self._readings: deque[_Reading] = deque()
        self._throttled_since = self._throttled_at = self._raised_at = self._short_at = -math.inf
        self._suspicion: _Suspicion | None = None
        self._granted_at = -math.inf
        """When anybody last raised its limit, unless that was a guess."""
        self.limit = math.inf
        """As it was last read or written."""
        self._reach = THREAD
        self._guessed_from, self._guessed_at = 0, -math.inf
        """The limit before the last raise that was a guess, and its time."""
        self._bursts = Bursts()
        self._windows: deque[float] = deque(maxlen=USUAL_WINDOWS)
        self._window_start = (-math.inf, 0)
        """When the present window began, and the CPU time by then."""
        self._was_throttled = False
        self._busiest = 0.0
        self.pressure = Pressure()

    @property
    def period_s(self) -> float:
        """The time until the next reading."""
        return SUSPECT_PERIOD_S if self._suspicion else CPU_PERIOD_S

    @property
    def used_us(self) -> int | None:
        """Its CPU time at the last reading."""
        return self._readings[-1].counters.used_us if self._readings else None

    def unchanged(self, now: float) -> None:
        """Note that the container had not run until `now`."""
        if self._readings and now > self._readings[-1].at:
            self._add(self._readings[-1].counters, now)

    def may_be_short(self, counters: CpuCounters, now: float, read_limit: Callable[[], int | None]) -> bool:
        """Add a reading. Returns whether the limit has held the container back within the last period."""
        if self._readings and counters.used_us < self._readings[-1].counters.used_us:
            # It has restarted, and the plan does not know that yet.
            self._readings.clear()
            self._suspicion, self._window_start, self.pressure = None, (-math.inf, 0), Pressure()
        read_at, before, _ = self._readings[-1] if self._readings else _Reading(now, counters, 0.0)
        self._add(counters, now)
        if self._suspicion and now > self._suspicion.until:
            self._suspicion = None
        if counters.throttled_us == before.throttled_us:
            return self._suspicion is not None
        since = max(now - self._period_s, self._throttled_at)  # one period's throttling can be reported in parts
        earlier = next((one.counters for one in self._readings if since <= one.at < now), before)
        throttled_us = counters.throttled_us - earlier.throttled_us
        if (limit := read_limit()) and self._is_throttled(throttled_us, limit):
            self._note_throttled(now)
            if now >= self._deaf_until:
                first = self._suspicion or _Suspicion(now, read_at, before.used_us, 0)
                self._suspicion = first._replace(until=now + self._period_s, throttled_ms=throttled_us // 1000)
        return self._suspicion is not None

    def shortage(self, limit: int) -> Shortage | None:
        """For a container that `may_be_short`; None: it has not used up its next quota so far."""
        suspicion, (now, (used_us, _), _) = self._suspicion, self._readings[-1]
        if suspicion is None or used_us - suspicion.used_us < QUOTA_SHARE * limit * self._period_s * 1000:
            return None
        has_queue, self._short_at = now - self._short_at <= QUEUE_PERIODS * self._period_s, now
        self._suspicion, usage = None, self._mean(min(WINDOW_S, now - self._raised_at))
        if usage >= limit:  # only the fresh quota of its last raise has let it run
            self._note_throttled(now)
        self._reach = _reach((used_us - suspicion.used_us) / 1000 / max(now - suspicion.since, SUSPECT_PERIOD_S))
        if self._reach > THREAD or limit >= THREAD:
            # Several threads run. Those that wait for processors show only in the sum of their throttled times.
            self._reach = max(self._reach, _reach(limit + suspicion.throttled_ms / self._period_s))
        is_throttled = self._throttled_at > self._raised_at
        held_s = self._throttled_at - self._throttled_since
        queued_s = now - self._throttled_since + self._period_s  # throttling is reported when its period ends
        return Shortage(
            limit,
            min(usage, limit),
            suspicion.throttled_ms,
            has_queue,
            self._reach,
            demand=self.pressure.unhindered(self._mean(min(WINDOW_S, queued_s)), now),
            is_throttled=is_throttled,
            throttled_s=held_s if is_throttled else 0.0,
            lasts=is_throttled and (held_s >= LASTS_S or self._begins_peak(limit, suspicion.throttled_ms, now)),
        )

    def guessed_shortage(self, limit: int, now: float) -> Shortage | None:
        """Go runs only as many threads as its limit allows, and at least two. So it is never throttled.

        The guess that such a program could use more is repeated at once only if it has been right.
        """
        is_settled = now - WINDOW_S >= max(self._deaf_until, self._throttled_at)
        is_new = limit > self._guessed_from or now - self._guessed_at >= GUESS_EXPIRES_S
        # Its threads never sleep, and more waiting than this earns a weight.
        can_use = min(limit, max(limit, _reach(limit)) * (1 - min(WORTH, self.pressure.share(now))))
        uses_whole = self._mean(WINDOW_S) >= SPENT_SHARE * can_use
        if not (is_settled and is_new and uses_whole and self.nearly_uses(limit)) or self._has_real_time():
            return None
        return Shortage(limit, limit, 0, has_queue=False, reach=limit, is_guess=True)

    def nearly_uses(self, limit: int) -> bool:
        """Whether several threads use so much that a little waiting for processors can explain the rest."""
        return _reach(limit) > THREAD and self._mean(WINDOW_S) >= QUOTA_SHARE * limit

    def observed_limit(self, limit: int, now: float) -> None:
        """Note a limit that was read from the kernel. If it is higher than before, somebody else has raised it."""
        before, self.limit = self.limit, limit
        if limit > before:
            self.changed_limit(limit, now)
            self._granted_at = now
            self._follow_raise(self._suspicion.throttled_ms if self._suspicion else None, now)

    def changed_limit(self, limit: int, now: float) -> None:
        """Note a limit that was written just now. The write has also given the container a fresh quota."""
        # The kernel reports throttled time when the throttling ends, so the next report is about the old limit.
        self.limit, self._deaf_until = limit, max(self._deaf_until, now + self._period_s / 2)

    def raised(self, short: Shortage, limit: int, now: float) -> None:
        """Note the watcher's own raise."""
        self.changed_limit(limit, now)
        self._raised_at, self._was_throttled = now, short.is_throttled
        if short.is_guess:
            self._guessed_from, self._guessed_at = short.limit, now
        else:
            self._granted_at = now
        self._follow_raise(None if short.is_guess else short.throttled_ms, now)

    def _follow_raise(self, throttled_ms: int | None, now: float) -> None:
        """Using up the new quota is enough for the next raise, while its threads could use clearly more."""
        self._suspicion = None
        if throttled_ms is not None and self.limit * (1 + WORTH) <= self._reach and not self._has_real_time():
            at, counters, _ = self._readings[-1]
            self._suspicion = _Suspicion(now + self._period_s, at, counters.used_us, throttled_ms)

    def catches_up(self, now: float) -> bool:
        """Whether it was raised a moment ago, so that its usage does not show yet what its queue needs."""
        return now - self._granted_at < WINDOW_S

    def threads(self, now: float) -> int:
        """How many of its threads run or wait at the same time, now or when its limit last held it back."""
        return max(self._reach, _reach(self.pressure.unhindered(self.recent_usage(now, PEAK_S), now))) // THREAD

    def ends_window(self, now: float, floor: float) -> bool:
        """Whether `WINDOW_S` have passed since it last said so. It then notes the usage of that time."""
        (at, used_before_us), used_us = self._window_start, self._readings[-1].counters.used_us
        if now - at < WINDOW_S:
            return False
        self._window_start, used = (now, used_us), (used_us - used_before_us) / 1000 / (now - at)
        if now - self._raised_at > WINDOW_S:
            self._windows.append(used)
        self._bursts.add_window(WINDOW_S if used > floor or self._short_at > at else 0.0, now)
        if now - at > 2 * WINDOW_S:  # it has slept, and nobody looked at it meanwhile
            self._bursts.add_window(0.0, now)
        if used < self._guessed_from * (1 - WORTH):
            self._guessed_from = 0
        return True

    def take_busiest(self) -> float:
        """The usage in its busiest period since the last call."""
        busiest, self._busiest = self._busiest, 0.0
        return busiest

    def recent_usage(self, now: float, seconds: float = WINDOW_S) -> float:
        """The mean CPU usage over the given time, whether or not the container was held back."""
        return self._mean(seconds) if self._readings and now - self._readings[-1].at < WINDOW_S else 0.0

    def usage(self, now: float) -> Usage | None:
        """None: the container was short of CPU a moment ago, or that is not known."""
        readings = self._readings
        if not readings or now - max(self._throttled_at, self._raised_at, readings[0].at) < WINDOW_S:
            return None
        busiest = max((one.period for one in readings if now - one.at < WINDOW_S - self._period_s), default=0.0)
        mean = self.pressure.unhindered(self._mean(WINDOW_S), now)
        same_load = sorted(one for one in self._windows if mean / 2 < one < 2 * mean) or [mean]
        mean = max(mean, same_load[len(same_load) // 2])
        of_minute, recur = self._bursts.busiest(now), self._bursts.recur(now)
        lately = of_minute if recur else self._bursts.busiest_lately(now)
        return Usage(mean, busiest, of_minute, recur, self._was_throttled, lately)

    def _begins_peak(self, limit: int, throttled_ms: int, now: float) -> bool:
        """Whether its load has clearly jumped. It is then throttled for most of what its quota leaves of a period.

        A container that has nearly used its limit for a second looks the same after any short wait.
        """
        near = sum(one >= QUOTA_SHARE * limit for one in list(self._windows)[-NEAR_WINDOWS - 1 :])
        is_deep = throttled_ms / 1000 >= self._period_s * (1 - limit / THREAD) / 2
        return is_deep and near < NEAR_WINDOWS and not self._bursts.recur(now)

    def _is_throttled(self, throttled_us: int, limit: int) -> bool:
        """The throttled time is a sum over the processors.

        Threads that need most of the period for their quota are hardly throttled, however long their queue is.
        That is so just below all that they can use, and while they also wait for processors.
        """
        is_long = throttled_us >= THROTTLED_SHARE * self._period_s * 1e6 * max(1, limit / THREAD)
        return is_long or (self._mean(WINDOW_S) >= SPENT_SHARE * limit and limit < _reach(limit))

    def _note_throttled(self, now: float) -> None:
        if now - self._throttled_at > max(WINDOW_S, 2 * self._period_s):
            self._throttled_since = now
        self._throttled_at = now

    def _add(self, counters: CpuCounters, now: float) -> None:
        readings = self._readings
        moved = bool(readings) and counters.used_us != readings[-1].counters.used_us
        readings.append(_Reading(now, counters, 0.0))
        while len(readings) > 2 and now - readings[1].at >= max(WINDOW_S, self._period_s):
            readings.popleft()
        if moved:
            readings[-1] = _Reading(now, counters, self._mean(self._period_s))
            self._bursts.add_period(readings[-1].period, now)
            self._busiest = max(self._busiest, readings[-1].period)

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


def _reach(usage: float) -> int:
    """What the threads behind a usage could use if they never stopped."""
    return THREAD * max(1, math.ceil(usage / THREAD - TICK_ERROR))
