"""The quantile of a histogram, placed inside its bucket by the histogram's sum. Pure.

The counts say which bucket holds the quantile. Interpolating there, as Prometheus does, gives one value for every
latency in that bucket. So the observations of each bucket are put at one point, such that all add up to the sum:

    point = lower + width * odds / (1 + odds)       odds = tilt * lean

`lean` draws a bucket's point towards its denser neighbour, and `tilt` is solved for. If all observations share one
bucket, their point is the mean.
"""

import math
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

STEPS_MAX: Final = 30
TILT_MAX: Final = 1e15
"""Reached when the sum is more than its buckets can hold."""
PRECISION: Final = 1e-7
"""The share of the sum that may stay unexplained."""


class Observations(NamedTuple):
    """What one series of a histogram observed in an interval."""

    cumulative: Mapping[float, float]
    """Counts by upper bound."""
    total: float | None
    """None: the exporter gives no sum."""


class _Bucket(NamedTuple):
    lower: float
    width: float
    observed: float
    bounded: bool

    def place(self, odds: float) -> tuple[float, float]:
        """The point at these odds, and its derivative by them."""
        damping = 1 + odds if self.bounded else 1
        return self.lower + self.width * odds / damping, self.width / damping / damping

    @property
    def density(self) -> float:
        return self.observed / self.width if self.width else 0


def quantile(every: Sequence[Observations], share: float) -> float | None:
    """The quantile of all series together; None: nothing was observed."""
    points = sorted(point for series in every for point in _points(series))
    above = (1 - share) * sum(count for _, count in points)
    for point, count in reversed(points):
        above -= count
        if above < -PRECISION:
            return point
    return points[0][0] if points else None


def _points(series: Observations) -> list[tuple[float, float]]:
    """The point and the count of each bucket that has observations."""
    buckets = _buckets(series.cumulative)
    density = [0, *(bucket.density for bucket in buckets), 0]
    leaning = [
        (bucket, (own + after) / (own + before) if own else 1)
        for bucket, before, own, after in zip(buckets, density, density[1:], density[2:], strict=False)
        if bucket.observed
    ]
    tilt = 1 if series.total is None else _solve_tilt(leaning, series.total)
    return [(bucket.place(tilt * lean)[0], bucket.observed) for bucket, lean in leaning]


def _buckets(cumulative: Mapping[float, float]) -> list[_Bucket]:
    buckets, lower, below = [], min(0.0, *cumulative), 0.0
    for upper, count in sorted(cumulative.items()):
        bounded = upper < math.inf
        buckets.append(
            _Bucket(lower, upper - lower if bounded else abs(lower) or 1, max(0, count - below), bounded)
        )
        lower, below = upper, max(below, count)
    return buckets


def _solve_tilt(leaning: list[tuple[_Bucket, float]], total: float) -> float:
    """Newton's method. The sum is concave in the tilt, so steps from 0 never overshoot."""
    tilt = 0.0
    for _ in range(STEPS_MAX):
        missing, slope = total, 0.0
        for bucket, lean in leaning:
            point, derivative = bucket.place(tilt * lean)
            missing -= bucket.observed * point
            slope += bucket.observed * derivative * lean
        if missing <= PRECISION * total or slope <= 0 or tilt >= TILT_MAX:
            break
        tilt = min(tilt + missing / slope, TILT_MAX)
    return tilt
