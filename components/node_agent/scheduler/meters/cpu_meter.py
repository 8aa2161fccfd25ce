"""Measures how much CPU a container uses, and whether its limit holds it back.

A container is suspected of a shortage if its limit has held it back for a tenth of a period. It is short if it
then uses up its next quota too. After a raise, it is short again if it uses up the new quota. A queue does so at
once: 100m become 200m after 8 ms, 400m after 24 ms and 1000m after 56 ms, and the container runs all that time.
A mere burst ends earlier.
"""

import math
from collections import deque
from dataclasses import dataclass
from typing import Final, NamedTuple

from components.capacity.steps import STARTUP_WORK_S
from components.node_agent.scheduler.meters.bursts import Bursts
from components.node_agent.scheduler.meters.pressure import Pressure
from components.node_agent.scheduler.permit import WORTHWHILE_SHARE
from components.node_agent.scheduler.readings import CpuCounters
from components.node_agent.scheduler.writes import Shortage

CPU_PERIOD_S: Final = 0.025
"""The usual time between two readings of a container that runs."""
SUSPECT_PERIOD_S: Final = 0.01
"""The time between two readings of a container that has just been held back."""
THROTTLED_SHARE: Final = 0.1
"""Throttling counts from this share of a period on."""
QUOTA_SHARE: Final = 0.8
"""A quota counts as used up from this share on, as under the default `cpu_percent` of ordinary raises."""
SPENT_SHARE: Final = 0.95
"""A container that has used this share of its limit for `WINDOW_S` uses its whole limit."""
WINDOW_S: Final = 0.3
"""Usage is a mean over this time. A container that was not held back for this long has had enough."""
PEAK_S: Final = 0.2
"""A sample's `cpu_peak` is the highest mean over this time."""
USUAL_WINDOWS: Final = 10
"""The usual usage is the median of this many windows. A neighbour that keeps asking would find every short dip."""
NEAR_WINDOWS: Final = 3
"""A container that has nearly used its limit in this many recent windows does not begin a peak."""
QUEUE_PERIODS: Final = 2.5
"""A container that is short twice within this many periods has a queue."""
LASTS_S: Final = 0.5
"""A shortage counts as lasting after this long.

By then, a limit that is enough has usually worked off a burst, or the queue from before its raise.
"""
GUESS_EXPIRES_S: Final = 60.0
"""A wrong guess that a container could use more is forgotten after this time, or when its usage decreases."""
THREAD: Final = 1000
"""What one running thread uses."""
TICK_ERROR: Final = 0.25
"""The kernel counts CPU time at its ticks, so a short measurement can be too high by this part of a thread."""


class Usage(NamedTuple):
    """What a container has used."""

    mean: float
    """The mean within `WINDOW_S`. The time that it waited for a processor counts as usage."""
    busiest: float
    """The usage in its busiest period within `WINDOW_S`."""
    busiest_of_minute: float
    has_only_bursts: bool
    was_throttled: bool
    """Whether its limit had really held it back before its last raise."""
    busiest_lately: float = 0.0
    """The usage in its busiest period of the last seconds, or of the last minute if it has only bursts."""


class _Suspicion(NamedTuple):
    """A container was held back. If it uses up a quota beyond `used_us` by `until`, it is short of CPU."""

    until: float
    since: float
    used_us: int
    throttled_ms: int


@dataclass(slots=True)
class _Reading:
    at: float
    counters: CpuCounters
    period_usage: float = 0.0
    """The usage in the period that ended with this reading."""


class CpuMeter:
    """Follows the CPU counters of one run of a container."""

    def __init__(self, quota_period_s: float, started_at: float) -> None:
        self.limit = math.inf
        """The limit as it was last read or written. It is infinite until then."""
        self.pressure = Pressure()
        self._quota_period_s = quota_period_s
        self._readings: deque[_Reading] = deque()

        self._ignores_throttling_until = started_at + STARTUP_WORK_S
        self._throttled_since = -math.inf
        self._throttled_at = -math.inf
        self._suspicion: _Suspicion | None = None
        self._short_at = -math.inf
        self._reach = THREAD

        self._raised_at = -math.inf
        """When the watcher last raised the limit."""
        self._granted_at = -math.inf
        """When anybody last raised it, unless that was a guess."""
        self._was_throttled = False
        self._guessed_at = -math.inf
        self._limit_before_guess = 0

        self._window_began_at = -math.inf
        self._used_before_window_us = 0
        self._windows: deque[float] = deque(maxlen=USUAL_WINDOWS)
        self._bursts = Bursts()
        self._busiest = 0.0

    # Readings go in.

    @property
    def period_s(self) -> float:
        """The time until the next reading."""
        return SUSPECT_PERIOD_S if self._suspicion else CPU_PERIOD_S

    def forget_if_restarted(self, counters: CpuCounters, now: float) -> None:
        """Begin anew if the counters have fallen. The container has then restarted before the permit knows it."""
        if self._readings and counters.used_us < self._readings[-1].counters.used_us:
            # A raise for the work of this start would replace the higher one that it is about to get back.
            self._ignores_throttling_until = now + STARTUP_WORK_S
            self._readings.clear()
            self._suspicion = None
            self._window_began_at = -math.inf
            self._used_before_window_us = 0
            self.pressure = Pressure()

    def needs_limit(self, counters: CpuCounters, now: float) -> bool:
        """Return whether the limit must be read beside these counters. That is rare for a calm container."""
        is_suspect = self._suspicion is not None and now <= self._suspicion.until
        return is_suspect or self.is_window_over(now) or self._has_more_throttling(counters)

    def add(self, counters: CpuCounters, limit: int | None, now: float, *, has_real_time: bool = False) -> bool:
        """Add a reading. Return whether the limit has held the container back within the last period.

        `limit` is None unless the meter `needs_limit`. `has_real_time` matters only if that limit has risen.
        """
        has_more_throttling = self._has_more_throttling(counters)
        previous = self._readings[-1] if self._readings else _Reading(now, counters)
        self._append(counters, now)
        if self._suspicion and now > self._suspicion.until:
            self._suspicion = None
        was_suspect = self._suspicion is not None
        if limit:
            self._observe_limit(limit, now, has_real_time=has_real_time)
        if not has_more_throttling:
            return was_suspect
        if limit:
            self._judge_throttling(previous, limit, now)
        return self._suspicion is not None

    def unchanged(self, now: float) -> None:
        """Note that the container had not run until `now`."""
        if self._readings and now > self._readings[-1].at:
            self._append(self._readings[-1].counters, now)

    def is_window_over(self, now: float) -> bool:
        """Return whether `WINDOW_S` have passed since the last call of `end_window`."""
        return now - self._window_began_at >= WINDOW_S

    def end_window(self, floor: float, now: float) -> None:
        """Note the usage since the last call, and begin the next window."""
        began_at = self._window_began_at
        used_us = self._readings[-1].counters.used_us
        used_in_window_us = used_us - self._used_before_window_us
        usage = used_in_window_us / 1000 / (now - began_at)
        self._window_began_at = now
        self._used_before_window_us = used_us

        if now - self._raised_at > WINDOW_S:
            self._windows.append(usage)
        needed_more_than_floor = usage > floor or self._short_at > began_at
        if needed_more_than_floor:
            self._bursts.add_busy_window(WINDOW_S, used_in_window_us, now)
        has_slept = now - began_at > 2 * WINDOW_S  # Nobody looks at a container that does not run.
        if has_slept or not needed_more_than_floor:
            self._bursts.end_burst(now)
        if usage < self._limit_before_guess * (1 - WORTHWHILE_SHARE):
            self._limit_before_guess = 0

    def _has_more_throttling(self, counters: CpuCounters) -> bool:
        return bool(self._readings) and counters.throttled_us != self._readings[-1].counters.throttled_us

    def _append(self, counters: CpuCounters, now: float) -> None:
        readings = self._readings
        has_run = bool(readings) and counters.used_us != readings[-1].counters.used_us
        newest = _Reading(now, counters)
        readings.append(newest)
        kept_s = max(WINDOW_S, self._quota_period_s)
        while len(readings) > 2 and now - readings[1].at >= kept_s:
            readings.popleft()
        if has_run:
            newest.period_usage = self._mean(self._quota_period_s)
            self._bursts.add_period(newest.period_usage, now)
            # Nearly every start takes all that it gets for a moment. That causes no raise, so it keeps none.
            if now >= self._ignores_throttling_until:
                self._busiest = max(self._busiest, newest.period_usage)

    def _judge_throttling(self, previous: _Reading, limit: int, now: float) -> None:
        """Suspect a shortage if the throttling in the last period was long enough."""
        # The kernel can report the throttling of one period in parts, so compare with the start of that period.
        since = max(now - self._quota_period_s, self._throttled_at)
        earlier = next((reading for reading in self._readings if since <= reading.at < now), previous)
        throttled_us = self._readings[-1].counters.throttled_us - earlier.counters.throttled_us

        # The throttled time is a sum over the processors.
        is_long = throttled_us >= THROTTLED_SHARE * self._quota_period_s * 1e6 * max(1, limit / THREAD)
        # Threads that need most of the period for their quota are hardly throttled, however long their queue is.
        # That is so just below all that they can use, and while they also wait for processors.
        could_use_more = self._mean(WINDOW_S) >= SPENT_SHARE * limit and limit < _reach(limit)
        if not (is_long or could_use_more):
            return
        self._note_throttled(now)
        if now >= self._ignores_throttling_until:
            first = self._suspicion or _Suspicion(now, previous.at, previous.counters.used_us, 0)
            self._suspicion = first._replace(until=now + self._quota_period_s, throttled_ms=throttled_us // 1000)

    def _note_throttled(self, now: float) -> None:
        if now - self._throttled_at > max(WINDOW_S, 2 * self._quota_period_s):
            self._throttled_since = now
        self._throttled_at = now

    # The limit changes.

    def changed_limit(self, limit: int, now: float) -> None:
        """Note a limit that was written just now. The write has also given the container a fresh quota."""
        self.limit = limit
        # The kernel reports throttled time when the throttling ends, so the next report is about the old limit.
        self._ignores_throttling_until = max(self._ignores_throttling_until, now + self._quota_period_s / 2)

    def raised(self, shortage: Shortage, limit: int, now: float, *, has_real_time: bool) -> None:
        """Note the watcher's own raise. `has_real_time` matters only if the container `could_outgrow` it."""
        self.changed_limit(limit, now)
        self._raised_at = now
        self._was_throttled = shortage.is_throttled
        self._suspicion = None
        if shortage.is_guess:
            self._limit_before_guess = shortage.limit
            self._guessed_at = now
            return
        self._granted_at = now
        self._suspect_new_limit(shortage.throttled_ms, now, has_real_time=has_real_time)

    def could_outgrow(self, limit: float) -> bool:
        """Return whether its threads could use clearly more than this limit."""
        return limit * (1 + WORTHWHILE_SHARE) <= self._reach

    def _observe_limit(self, limit: int, now: float, *, has_real_time: bool) -> None:
        if limit <= self.limit:
            self.limit = limit
            return
        # Somebody else has raised it.
        self.changed_limit(limit, now)
        self._granted_at = now
        suspicion = self._suspicion
        self._suspicion = None
        if suspicion:
            self._suspect_new_limit(suspicion.throttled_ms, now, has_real_time=has_real_time)

    def _suspect_new_limit(self, throttled_ms: int, now: float, *, has_real_time: bool) -> None:
        """After a raise, using up the new quota is enough for the next one."""
        # Real-time threads use up any quota, so beside them only throttling shows a shortage.
        if self.could_outgrow(self.limit) and not has_real_time:
            newest = self._readings[-1]
            until = now + self._quota_period_s
            self._suspicion = _Suspicion(until, newest.at, newest.counters.used_us, throttled_ms)

    # Shortages come out.

    def confirm_shortage(self, limit: int) -> Shortage | None:
        """Return the shortage of a suspected container, or None if it has not used up its next quota so far."""
        suspicion = self._suspicion
        if suspicion is None:
            return None
        newest = self._readings[-1]
        now = newest.at
        used_us = newest.counters.used_us - suspicion.used_us
        if used_us < QUOTA_SHARE * limit * self._quota_period_s * 1000:
            return None

        has_queue = now - self._short_at <= QUEUE_PERIODS * self._quota_period_s
        self._short_at = now
        self._suspicion = None
        usage = self._mean(min(WINDOW_S, now - self._raised_at))
        # Several threads may wait behind each other, which is no evidence.
        waiting_share = self.pressure.share(now) if self.threads(now) == 1 else 0.0
        # Only the fresh quota of its last raise, or its waiting for a processor, has kept it from being throttled.
        if usage >= limit * (1 - waiting_share):
            self._note_throttled(now)
        self._reach = _reach(used_us / 1000 / max(now - suspicion.since, SUSPECT_PERIOD_S))
        if self._reach > THREAD or limit >= THREAD:
            # Several threads run. Those that wait for processors show only in the sum of their throttled times.
            self._reach = max(self._reach, _reach(limit + suspicion.throttled_ms / self._quota_period_s))

        # Throttling is reported when its period ends, so the queue is one period older than the first report.
        queued_s = now - self._throttled_since + self._quota_period_s
        demand = self.pressure.unhindered(self._mean(min(WINDOW_S, queued_s)), now)
        shortage = Shortage(limit, min(usage, limit), suspicion.throttled_ms, has_queue, self._reach, demand)
        if self._throttled_at <= self._raised_at:
            return shortage
        throttled_s = self._throttled_at - self._throttled_since
        lasts = throttled_s >= LASTS_S or self._begins_peak(limit, suspicion.throttled_ms, now)
        return shortage._replace(is_throttled=True, throttled_s=throttled_s, lasts=lasts)

    def guess_shortage(self, limit: int, now: float) -> Shortage | None:
        """Guess that a container which uses its whole limit without being throttled could use more.

        Go runs only as many threads as its limit allows, and at least two. So it is never throttled.
        """
        is_settled = now - WINDOW_S >= max(self._ignores_throttling_until, self._throttled_at)
        # A guess is repeated at once only if it has been right.
        is_new = limit > self._limit_before_guess or now - self._guessed_at >= GUESS_EXPIRES_S
        if not (is_settled and is_new and self.nearly_uses(limit)):
            return None
        # Its threads never sleep, so a little waiting explains a lower usage. More waiting earns it a weight.
        waiting_share = min(WORTHWHILE_SHARE, self.pressure.share(now))
        can_use = min(limit, max(limit, _reach(limit)) * (1 - waiting_share))
        if self._mean(WINDOW_S) < SPENT_SHARE * can_use:
            return None
        return Shortage(limit, limit, 0, has_queue=False, reach=limit, is_guess=True)

    def nearly_uses(self, limit: int) -> bool:
        """Return whether several threads use so much that a little waiting for processors explains the rest."""
        return _reach(limit) > THREAD and self._mean(WINDOW_S) >= QUOTA_SHARE * limit

    def _begins_peak(self, limit: int, throttled_ms: int, now: float) -> bool:
        """Return whether its load has clearly jumped."""
        # After a jump, it is throttled for most of the time that its quota leaves of a period.
        is_deep = throttled_ms / 1000 >= self._quota_period_s * (1 - limit / THREAD) / 2
        # A container that has nearly used its limit for a second looks the same after any short wait.
        recent_windows = list(self._windows)[-NEAR_WINDOWS - 1 :]
        near_windows = [usage for usage in recent_windows if usage >= QUOTA_SHARE * limit]
        return is_deep and len(near_windows) < NEAR_WINDOWS and not self._bursts.recur(now)

    # Usage comes out.

    @property
    def used_us(self) -> int | None:
        """Its CPU time at the last reading."""
        return self._readings[-1].counters.used_us if self._readings else None

    def catches_up(self, now: float) -> bool:
        """Return whether it was raised a moment ago, so that its usage does not show yet what its queue needs."""
        return now - self._granted_at < WINDOW_S

    def has_backlog(self, now: float) -> bool:
        """Return whether it does not get to sleep, or its present limit has throttled it a moment ago."""
        is_throttled = self._throttled_at > max(now - LASTS_S, self._ignores_throttling_until)
        return is_throttled or self.pressure.awake_s(now) > 0

    def has_usual_burst(self, now: float) -> bool:
        """Return whether it has recurring bursts, and its present work is no more than one of them."""
        used_in_window_us = (self.used_us or 0) - self._used_before_window_us
        return self._bursts.is_usual_burst(used_in_window_us, now)

    def threads(self, now: float) -> int:
        """Return how many of its threads run or wait at the same time, now or when it was last held back."""
        present_reach = _reach(self.pressure.unhindered(self.recent_usage(now, PEAK_S), now))
        return max(self._reach, present_reach) // THREAD

    def take_busiest(self) -> float:
        """Return the usage in its busiest period since the last call."""
        busiest = self._busiest
        self._busiest = 0.0
        return busiest

    def recent_usage(self, now: float, seconds: float = WINDOW_S) -> float:
        """Return the mean usage over the given time, whether or not the container was held back."""
        if not self._readings or now - self._readings[-1].at >= WINDOW_S:
            return 0.0
        return self._mean(seconds)

    def usage(self, now: float) -> Usage | None:
        """Return its usage, or None if it was short of CPU a moment ago or has not been read for long enough."""
        readings = self._readings
        if not readings or now - max(self._throttled_at, self._raised_at, readings[0].at) < WINDOW_S:
            return None
        whole_periods_s = WINDOW_S - self._quota_period_s
        period_usages = [reading.period_usage for reading in readings if now - reading.at < whole_periods_s]
        mean = self.pressure.unhindered(self._mean(WINDOW_S), now)
        # The earlier windows of about the same load keep a short dip from counting.
        same_load = sorted(usage for usage in self._windows if mean / 2 < usage < 2 * mean)
        if same_load:
            mean = max(mean, same_load[len(same_load) // 2])
        busiest_of_minute = self._bursts.busiest(now)
        has_only_bursts = self._bursts.recur(now)
        return Usage(
            mean=mean,
            busiest=max(period_usages, default=0.0),
            busiest_of_minute=busiest_of_minute,
            has_only_bursts=has_only_bursts,
            was_throttled=self._was_throttled,
            busiest_lately=busiest_of_minute if has_only_bursts else self._bursts.busiest_lately(now),
        )

    def _mean(self, seconds: float) -> float:
        """Return the usage in the last `seconds`. Between two readings, it is taken to be even."""
        newest = self._readings[-1]
        began_at = newest.at - seconds
        seconds = max(seconds, SUSPECT_PERIOD_S)
        later = newest
        for earlier in reversed(self._readings):
            if earlier.at < began_at:
                part = (later.at - began_at) / (later.at - earlier.at)
                before_us = later.counters.used_us - part * (later.counters.used_us - earlier.counters.used_us)
                return (newest.counters.used_us - before_us) / 1000 / seconds
            later = earlier
        return (newest.counters.used_us - later.counters.used_us) / 1000 / seconds


def _reach(usage: float) -> int:
    """Return what the threads behind a usage could use if they never stopped."""
    return THREAD * max(1, math.ceil(usage / THREAD - TICK_ERROR))
