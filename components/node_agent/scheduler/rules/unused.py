"""The rules by which the time for which a raise is unused adds up across runs.

1. The status of a limit says for how long it could have stepped back. PolicyManager stores that.
2. The permit gives it back, and a new run goes on from there as soon as it has that same limit.
3. Any use of the raise ends that time at once. So a raise that each run needs for a moment never steps back.

A memory raise of the watcher needs none of this, because the next run starts with only what the last one used.
"""

import math

from components.capacity.unused_time import is_count_due
from components.node_agent.scheduler.permit import LimitRange


class UnusedTime:
    """Applies these rules to one limit of one run."""

    def __init__(self, started_at: float) -> None:
        self._started_at = started_at
        self._limit = 0
        self._counted_s = 0
        self._counted_at = -math.inf
        self._may_inherit = True

    def inherit(self, bounds: LimitRange, limit: int) -> int:
        """Return the time that earlier runs have counted for this limit. It is returned only once."""
        if not self._may_inherit or limit == self._limit or limit != bounds.unused_limit:
            return 0
        self._may_inherit = False
        return bounds.unused_s

    def count(self, limit: int, unused_s: float, now: float) -> None:
        """Note for how long a limit has been unused, including what it has inherited."""
        has_ended = limit != self._limit or unused_s < self._counted_s
        uncounted_s = min(unused_s, now - self._counted_at)
        if has_ended or is_count_due(now - self._started_at, uncounted_s):
            self._limit = limit
            self._counted_s = math.floor(unused_s)
            self._counted_at = now
        # From now on, the permit only repeats what this run has counted.
        self._may_inherit &= self._counted_s == 0

    def stated_s(self, bounds: LimitRange, limit: int) -> int | None:
        """Return the time for the status of a limit. It is None while PolicyManager has nothing to learn."""
        if limit != self._limit or not (self._counted_s or bounds.unused_s):
            return None
        return self._counted_s
