"""The brake: `memory.high` of cgroup v2 makes a peak wait until the watcher has reacted. Amounts are in MiB.

1. `memory.max` stays the limit. The brake stands a band below it: at 56 of 64 MiB, or at 992 of 1024.
2. It is set only below the maximum, and only above the container's total with its page cache.
3. It holds for one reaction. The memory law decides on a raise, and the brake moves up with the limit. Without a
   raise it is removed, and stays away for `REST_S`. So a full node, steady usage and page cache are not held.
4. While a call to Podman or systemd may write the limit, a raise waits and the brake holds, for up to `CALL_S`.
   For such a raise the brake is set even below the total, and the kernel reclaims the page cache above it.
5. The kernel does not wake a task when its brake moves. If that sleep could be long, a thaw ends it.
6. No brake outlives its watcher, and an owner's own `memory.high` is left alone. `brake_files` sees to both.
7. A run has no brake in its first `BRAKE_AFTER_S`, because Node sizes its heap by the lower of both files.
"""

import math
from contextlib import suppress
from typing import Final, Protocol

from components.node_agent.watcher.law.memory_rule import ROOM_SHARE, SHORTEST_PERIOD_S
from components.node_agent.watcher.plan import Need
from schemas.brake import BRAKE_AFTER_S

REST_S, CALL_S = 2.0, 10.0
BAND_MIB, LEAST_BAND_SHARE = 32, 1 / 32
"""The band of a large limit. The kernel lets nobody sleep for less than an eightieth above the brake."""
CLEARANCE_MIB: Final = 2
"""A brake is set at least one huge page above the total."""
LONG_SLEEP_S: Final = 0.025


def band(limit: int) -> int:
    """How far below a limit its brake stands."""
    return math.floor(max(min(ROOM_SHARE * limit, BAND_MIB), LEAST_BAND_SHARE * limit))


def _level_below(limit: int, call: float | None) -> int:
    bound = int(min(limit, call or limit))
    return bound - band(bound)


def sleep_s(total: float, level: int) -> float:
    """For how long the kernel lets a task sleep that takes a huge page above the brake."""
    return min(2.0, 8 * 64 * (max(0.0, total - level) / level) ** 2)


class Lever(Protocol):
    """The kernel's side of one container's brake. Its methods raise OSError."""

    @property
    def is_firm(self) -> bool:
        """False: systemd erases the brake whenever it writes the limits, as with runc."""

    def set(self, level: int | None) -> bool:
        """Put the brake at this level, or remove it. Returns whether there is one now."""

    def trips(self) -> int:
        """How often the container has run into a brake."""

    def stalled_s(self) -> float | None:
        """For how long it has waited for memory; None: the kernel does not count that."""

    def thaw(self) -> None:
        """Wake its sleeping tasks."""

    def close(self) -> None:
        """Close the files, which gives up the brake. They are opened again when needed."""


class Brake:
    """The brake of one run. A reaction is `check`, then the raise if there is one, and then `settle`."""

    def __init__(self, lever: Lever, started_at: float) -> None:
        self.level: int | None = None
        self.waiting: Need | None = None
        """The raise that waits for the end of a call."""
        self.away_until = started_at + BRAKE_AFTER_S
        self._lever, self._starts_until = lever, self.away_until
        self._limit = self._trips = 0
        self._call_at = math.inf
        self._braking_since: float | None = None
        self._stalled_s: float | None = None
        self._highest = 0.0
        """The highest total since the trip. A task sleeps on, even if another one frees memory."""

    @property
    def is_firm(self) -> bool:
        """Whether the container needs no fast readings while it rests."""
        return self.level is not None and self._lever.is_firm

    @property
    def is_engaged(self) -> bool:
        """Whether the container waits for the watcher."""
        return self._braking_since is not None or self.waiting is not None

    def can_hold(self, now: float) -> bool:
        """Whether a raise may wait for the end of a call."""
        return self.level is not None and now - self._call_at < CALL_S

    def hold(self, used: float, limit: int, call: float, now: float) -> bool:
        """Set the brake for a raise during a call, unless the usage is far past it. Returns whether it holds."""
        level = _level_below(limit, call)
        is_due = now >= self._starts_until and now - self._call_at < CALL_S
        if self.level is None and is_due and used <= level + CLEARANCE_MIB:
            self._move(level, used, now)
        return self.can_hold(now)

    def check(self, total: float, looked_at: float) -> bool:
        """Whether the container has newly run into the brake. The watcher was last awake at `looked_at`."""
        if self.level is None or self._braking_since is not None:
            return False
        if total <= self.level and self._lever.trips() == self._trips:
            return False
        self._braking_since, self._highest = looked_at, total
        return True

    def settle(self, total: float, limit: int, most: int, call: float | None, now: float) -> float:
        """Put the brake where the law wants it. Returns the seconds of the hold that this has ended.

        `call` is the limit that a call under way writes, which is infinite if it repeats the present one.
        """
        self._call_at = math.inf if call is None else min(self._call_at, now)
        if limit != self._limit:
            self._limit, self.away_until, self.waiting = limit, self._starts_until, None
        elif self.waiting:
            return self._move(self.level, total, now)
        elif self._braking_since is not None:
            self.away_until = now + REST_S
        level = _level_below(limit, call)
        is_clear = level == self.level or total + CLEARANCE_MIB <= level
        return self._move(level if is_clear and limit < most and now >= self.away_until else None, total, now)

    def remove(self, now: float) -> None:
        """Let go of a container that the watcher cannot follow, whatever state its files are in."""
        with suppress(OSError, ValueError):
            self.check(0.0, now)
            self._move(None, math.inf if self.is_engaged else 0.0, now)
        self._lever.close()
        self.level = self.waiting = self._braking_since = None
        self.away_until = max(self.away_until, now + REST_S)

    def _move(self, level: int | None, total: float, now: float) -> float:
        before, since, stalled_s = self.level, self._braking_since, self._stalled_s
        if level is None and before is None:
            return 0.0
        self.level = level if self._lever.set(level) else None
        if self.level == before:
            return 0.0
        total, self._highest, self._braking_since = max(total, self._highest), 0.0, None
        self._trips, self._stalled_s = self._lever.trips(), self._lever.stalled_s()
        if before and sleep_s(total, before) > LONG_SLEEP_S:
            self._lever.thaw()
        # The trip has no time stamp, and the kernel's count has other waits too. Each is an upper bound.
        counted_s = math.inf if stalled_s is None or self._stalled_s is None else self._stalled_s - stalled_s
        return 0.0 if since is None else min(counted_s, now - since + SHORTEST_PERIOD_S)
