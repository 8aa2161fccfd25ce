"""The memory usage between peaks, and how steadily it grows. Pure, and bounded. Amounts are in MiB.

The floor at a moment is the lowest usage since that moment. So a peak leaves no trace once it is freed, and
neither does the sawtooth of a garbage collector. A leak lifts the floor.
"""

import math
from bisect import bisect_left
from collections.abc import Iterator
from itertools import pairwise
from statistics import median
from typing import Final, NamedTuple

from schemas.metrics import ContainerUse

POINTS_MAX: Final = 96
SHORTEST_S: Final = 2.0
"""Growth that ends sooner is a single large allocation."""
LONG_S: Final = 2 * 3600.0
"""Caches are warm by then."""
LEAST_MIB: Final = 8
NEXT_SPAN: Final = 0.75
"""Spans are tried from the whole run downwards, because a leak may begin late. Each is this share of the last."""
PARTS: Final = 3
EVERY_PART, LAST_PART = 1 / 3, 2 / 3
"""Growth is steady if the parts of a span have these shares of the median growth. A cache levels off instead."""


class Point(NamedTuple):
    """The last moment at which the usage was as low as `mib`."""

    at: float
    mib: int


class Rise(NamedTuple):
    """A span in which the floor rose steadily."""

    start: Point
    end: Point
    mib_per_s: float
    """The median of its parts, so that a peak which is not freed yet does not count."""

    @property
    def seconds(self) -> float:
        """How long it has lasted."""
        return self.end.at - self.start.at


class MemoryFloor:
    """The floor of a workload's present run."""

    def __init__(self) -> None:
        self._points: list[Point] = []
        self._run = ("", 0)
        """The container's id, and its age in ms."""
        self.rises: tuple[Rise, ...] = ()
        """Those that end with the newest sample, the longest first."""
        self.last_rises: tuple[Rise, ...] = ()
        """The newest that there were. A kill is reported only after the usage has dropped."""
        self.freed: Rise | None = None
        """The last rise of this run that turned out to be a peak."""
        self.kill: Point | None = None
        """The last OOM kill at its own limit, with that limit."""

    @property
    def rises_for_long(self) -> bool:
        """Whether it has risen for so long that it may be a leak at any usage."""
        return bool(self.rises) and self.rises[0].seconds >= LONG_S

    def add(self, sample: ContainerUse, now: float) -> None:
        """Add a sample, or the report of a kill."""
        if sample.oom_kills:
            if not sample.killed_by_other_limit:
                self.kill, self.freed = Point(now, sample.limits.memory_limit or 0), None
                self._points, self.rises = [], ()
            return
        (container, age_ms), self._run = self._run, (sample.runtime_id, sample.age_ms or 0)
        used, points = sample.usage.memory, self._points
        if container != sample.runtime_id or self._run[1] < age_ms / 2:
            self.freed = None
            points.clear()
        elif points and (freed := next((one for one in self.last_rises if _undoes(used, one, points[-1])), None)):
            self.freed = None if self.kill and self.kill.at >= freed.start.at else freed
        while points and points[-1].mib >= used:
            points.pop()
        points.append(Point(now, used))
        if len(points) > POINTS_MAX:  # recent points stay closer together than old ones
            inner = range(1, POINTS_MAX)
            gaps = {at: (points[at + 1].at - points[at - 1].at) / (now - points[at].at + 1) for at in inner}
            del points[min(gaps, key=gaps.__getitem__)]
        self.rises = tuple(self._rises(now))
        self.last_rises = self.rises or self.last_rises

    def _rises(self, now: float) -> Iterator[Rise]:
        points, span_s = self._points, now - self._points[0].at
        while span_s >= SHORTEST_S:
            moments = (now - span_s * part / PARTS for part in range(PARTS, 0, -1))
            marks = [*(bisect_left(points, (at - 1e-6, -math.inf)) for at in moments), len(points) - 1]
            if points[-1].mib - points[marks[0]].mib < LEAST_MIB:
                return
            if _is_steady([points[at] for at in marks]):
                yield _rise(points, marks)
            span_s *= NEXT_SPAN


def _undoes(used: int, rise: Rise, newest: Point) -> bool:
    """Whether the usage has just fallen into the lower half of a rise."""
    return used < (rise.start.mib + rise.end.mib) / 2 <= newest.mib


def _is_steady(borders: list[Point]) -> bool:
    """`borders` are the floors at the borders of equal parts."""
    steps = [after.mib - before.mib for before, after in pairwise(borders)]
    usual = median(steps)
    return PARTS * usual >= LEAST_MIB and min(steps) >= EVERY_PART * usual and steps[-1] >= LAST_PART * usual


def _rise(points: list[Point], marks: list[int]) -> Rise:
    """The rate leaves out the first and the last point, because the usage may have rested there."""
    inner = [points[at] for at in sorted({marks[0] + 1, *marks[1:-1], marks[-1] - 1})]
    rate = median((after.mib - before.mib) / max(after.at - before.at, 0.1) for before, after in pairwise(inner))
    before_last, newest = points[marks[-2]], points[-1]
    grown = rate * (newest.at - before_last.at)
    in_peak = newest.mib - before_last.mib > (1 + EVERY_PART) * grown
    return Rise(points[marks[0]], Point(newest.at, before_last.mib + round(grown)) if in_peak else newest, rate)
