"""Chooses the earlier scrape with which the counters of a new scrape are compared. Pure.

Usually that is the previous one. But each worker of a server such as gunicorn may keep its own counters, and any
worker may answer. The difference between two workers counts old requests again.

A restart lowers the counters too, but the old ones never come back. So the counters belong to several processes if
they fall, and then resume a course that they had left. That shows in one of three ways:

1. The start time of the earlier process is back.
2. The sum of the durations is exactly what it was.
3. They fall once more soon afterwards.
"""

import math
from typing import Final, NamedTuple

from components.metrics_adapter.selection import DISTRIBUTIONS, Scraped

PROCESSES_MAX: Final = 32
SOON_SCRAPES: Final = 10
REMEMBERED_SCRAPES: Final = 120
"""After this many scrapes without a sign of several processes, the endpoint counts as one process again."""


class Seen(NamedTuple):
    """A scrape, and its monotonic time."""

    at: float
    scraped: Scraped


class Processes:
    """The last scrape of each process that has answered for one metric."""

    def __init__(self) -> None:
        self._seen: list[Seen] = []
        """The newest is the last."""
        self._scrapes = 0
        self._resumed_at = self._several_at = -math.inf

    @property
    def are_several(self) -> bool:
        """Whether the endpoint has per-process counters."""
        return self._scrapes - self._several_at < REMEMBERED_SCRAPES

    def earlier(self, new: Seen) -> Seen | None:
        """Remember a scrape, and return the one to compare it with."""
        self._scrapes += 1
        now, last = new.scraped, self._seen[-1] if self._seen else None
        own = [one for one in self._seen if one.scraped.started == now.started and _continues(now, one.scraped)]
        if last:
            self._look_for_several(now, last, own)
        if self.are_several:
            # Without a start time, several scrapes may fit. The highest counts no old slow request again.
            last = max(own, key=lambda one: sum(one.scraped.values.values()), default=None)
        replaced = last if any(one is last for one in own) else None
        self._seen = [*(one for one in self._seen if one is not replaced), new][-PROCESSES_MAX:]
        return last

    def _look_for_several(self, now: Scraped, last: Seen, own: list[Seen]) -> None:
        is_other_start = now.started != last.scraped.started
        fell = not any(one is last for one in own) and not _continues(now, last.scraped)
        resumed = [one.scraped for one in own if one is not last]
        resumed = [one for one in resumed if fell or not _continues(last.scraped, one)]
        is_same_sum = now.kind != "counter" and any(one.values == now.values for one in resumed)
        fell_again = fell and self._scrapes - self._resumed_at <= SOON_SCRAPES
        if (resumed and is_other_start) or is_same_sum or fell_again:
            self._several_at = self._scrapes
        if resumed:
            self._resumed_at = self._scrapes


def _continues(after: Scraped, before: Scraped) -> bool:
    """Whether no counter decreased. A series that a histogram or summary lacks counts as 0."""
    from_zero = after.kind in DISTRIBUTIONS
    pairs = ((after.counts, before.counts), (after.values, before.values), (after.buckets, before.buckets))
    return not any(
        new.get(key, 0 if from_zero else value) < value for new, old in pairs for key, value in old.items()
    )
