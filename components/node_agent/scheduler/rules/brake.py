"""The rules for the brake. `memory.high` of cgroup v2 makes a peak wait until the watcher has reacted.

1. `memory.max` stays the limit. The brake stands a band below it: at 56 of 64 MiB, or at 992 of 1024.
2. It is set only below the maximum, and only above the container's total with its page cache.
3. It holds for one reaction. The memory rules decide on a raise, and the brake moves up with the limit. Without a
   raise it is removed, and stays away for `AWAY_S`. So a full node, steady usage and page cache are not held.
4. While a call to Podman or systemd may write the limit, a raise waits and the brake holds, for up to `CALL_S`.
   For such a raise the brake is set even below the total, and the kernel reclaims the page cache above it.
   A need waits in the same way if only a call keeps a neighbour from giving the memory for it.
5. The kernel does not wake a task when its brake moves. If that sleep could be long, a thaw ends it.
6. No brake outlives its watcher, and an owner's own `memory.high` is left alone. The watcher's
   `kernel/brake_files.py` sees to both.
7. A run has no brake in its first `BRAKE_AFTER_S`, because Node sizes its heap by the lower of both files.

Several methods take `call`. That is the limit which a call under way writes, as `notes.memory_in_call` returns it.
"""

import math
from typing import Final

from components.node_agent.scheduler.meters.memory_meter import SHORTEST_PERIOD_S
from components.node_agent.scheduler.rules.memory_rule import ROOM_SHARE, MemoryNeed
from components.node_agent.scheduler.writes import BrakeResult, MoveBrake, ReleaseBrake
from schemas.brake import BRAKE_AFTER_S

AWAY_S: Final = 2.0
CALL_S: Final = 10.0
BAND_MIB: Final = 32
"""The band of a large limit."""
MIN_BAND_SHARE: Final = 1 / 32
"""The band of a very large limit. The kernel lets nobody sleep for less than an eightieth above the brake."""
CLEARANCE_MIB: Final = 2
"""A brake is set at least one huge page above the total."""
LONG_SLEEP_S: Final = 0.025


def band(limit: int) -> int:
    """Return how far below a limit its brake stands."""
    return math.floor(max(min(ROOM_SHARE * limit, BAND_MIB), MIN_BAND_SHARE * limit))


def sleep_s(total: float, level: int) -> float:
    """Return for how long the kernel lets a task sleep that takes a huge page above the brake."""
    return min(2.0, 8 * 64 * (max(0.0, total - level) / level) ** 2)


def _level_below(limit: int, call: float | None) -> int:
    lower_limit = int(min(limit, call or limit))
    return lower_limit - band(lower_limit)


class Brake:
    """The brake of one run. A reaction is `trip`, then the raise if there is one, and then `settle`."""

    def __init__(self, container_id: str, started_at: float, *, is_firm: bool) -> None:
        """A brake is not firm if systemd erases it whenever it writes the limits, as with runc."""
        self.level: int | None = None
        self.waiting_raise: MemoryNeed | None = None
        """The raise that waits for the end of a call."""
        self._container_id = container_id
        self._is_firm = is_firm
        self._start_ends_at = started_at + BRAKE_AFTER_S
        self._away_until = self._start_ends_at
        self._limit = 0
        self._call_began_at = math.inf
        self._trips = 0
        self._stalled_s: float | None = None
        self._holding_since: float | None = None
        self._total_at_trip = 0.0
        """A task sleeps according to this total, even if another task frees memory meanwhile."""

    @property
    def guards(self) -> bool:
        """Whether it can be relied on, so that the container needs no fast readings while it rests."""
        return self.level is not None and self._is_firm

    @property
    def is_armed(self) -> bool:
        """Whether it is set, and the container is not known to have run into it."""
        return self.level is not None and self._holding_since is None

    @property
    def is_engaged(self) -> bool:
        """Whether the container waits for the watcher."""
        return self._holding_since is not None or self.waiting_raise is not None

    def is_exceeded(self, total: float) -> bool:
        """Return whether a total is above the brake."""
        return self.level is not None and total > self.level

    def has_new_trips(self, trips: int) -> bool:
        """Return whether the kernel's count has changed since the brake last moved."""
        return trips != self._trips

    def trip(self, total: float, last_looked_at: float) -> None:
        """Note that the container has run into the brake, at some time since the watcher's last look."""
        self._holding_since = last_looked_at
        self._total_at_trip = total

    def can_hold(self, now: float) -> bool:
        """Return whether a raise may wait for the end of a call."""
        return self.level is not None and now - self._call_began_at < CALL_S

    def set_for_call(self, used: float, limit: int, call: float, now: float) -> MoveBrake | None:
        """Apply rule 4 to a brake that is away. It cannot hold a usage that is already far past its level."""
        level = _level_below(limit, call)
        is_allowed = now >= self._start_ends_at and now - self._call_began_at < CALL_S
        if self.level is None and is_allowed and used <= level + CLEARANCE_MIB:
            return self._move_to(level, used)
        return None

    def settle(self, total: float, limit: int, maximum: int, call: float | None, now: float) -> MoveBrake | None:
        """Return the write that puts the brake where the rules want it."""
        self._call_began_at = math.inf if call is None else min(self._call_began_at, now)
        if limit != self._limit:
            self._limit = limit
            self._away_until = self._start_ends_at
            self.waiting_raise = None
        elif self.waiting_raise:
            return self._move_to(self.level, total)  # The call may have erased the brake.
        elif self._holding_since is not None:
            self._away_until = now + AWAY_S  # It has held, and no raise has followed.

        level = _level_below(limit, call)
        is_clear = level == self.level or total + CLEARANCE_MIB <= level
        is_wanted = is_clear and limit < maximum and now >= self._away_until
        return self._move_to(level if is_wanted else None, total)

    def moved(self, result: BrakeResult, now: float) -> float:
        """Note what became of a write. Return the seconds of the hold that it has ended."""
        if result.level == self.level:
            return 0.0
        holding_since = self._holding_since
        stalled_before_s = self._stalled_s
        self.level = result.level
        self._trips = result.trips
        self._stalled_s = result.stalled_s
        self._holding_since = None
        self._total_at_trip = 0.0
        if holding_since is None:
            return 0.0
        # The trip has no time stamp, and the kernel's count has other waits too. Each is an upper bound.
        held_s = now - holding_since + SHORTEST_PERIOD_S
        if stalled_before_s is not None and result.stalled_s is not None:
            held_s = min(held_s, result.stalled_s - stalled_before_s)
        return held_s

    def release(self, now: float) -> ReleaseBrake:
        """Let go of a container that the watcher cannot follow any more."""
        write = ReleaseBrake(self._container_id, self.level is not None, self.is_engaged, self._trips)
        self.level = None
        self.waiting_raise = None
        self._holding_since = None
        self._total_at_trip = 0.0
        self._away_until = max(self._away_until, now + AWAY_S)
        return write

    def _move_to(self, level: int | None, total: float) -> MoveBrake | None:
        if self.level is None:
            return None if level is None else MoveBrake(self._container_id, None, level, thaws=False)
        thaws = sleep_s(max(total, self._total_at_trip), self.level) > LONG_SLEEP_S
        return MoveBrake(self._container_id, self.level, level, thaws)
