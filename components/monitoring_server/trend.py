"""The longer course of one metric of an application: its noise, and when it turned for the better. Pure."""

import math
from array import array
from statistics import NormalDist, median_low
from typing import Final

from components.monitoring_server.pace import NEVER
from components.monitoring_server.rules import Threshold
from schemas.message import LARGEST_INTEGER
from schemas.performance import Trend

SAMPLES_KEPT: Final = 64
BEND_PER_SIGMA: Final = math.sqrt(6) * NormalDist().inv_cdf(0.75)
"""The median second difference of normal noise. A slope has none, and a step only two."""
CHANCE_SIGMAS: Final = 3
"""Noise reaches so many standard deviations from the median."""
NEAR_WORST: Final = 0.8
"""A metric has not turned while it misses its threshold by this share of its worst miss."""
SAMPLES_BEHIND: Final = 2
"""A sample tells of the interval before it, and that may hold work from the one before."""


class TrendMeter:
    """Unlike a window, it outlasts changes of limits."""

    __slots__ = ("_before_at_limit", "_count", "_ring", "_threshold", "_worst_at", "_worst_miss")

    def __init__(self, threshold: Threshold) -> None:
        self._threshold = threshold
        self._ring, self._count = array("d", [0.0]) * SAMPLES_KEPT, 0
        self._worst_miss, self._worst_at = 0.0, NEVER
        self._before_at_limit: float | None = None

    def add(self, value: float, now: float) -> None:
        """Add a sample."""
        self._ring[self._count % SAMPLES_KEPT] = value
        self._count += 1
        if (miss := self._miss(value)) > NEAR_WORST * self._worst_miss:
            self._worst_miss, self._worst_at = max(miss, self._worst_miss), now

    @property
    def _values(self) -> list[float]:
        return [self._ring[at % SAMPLES_KEPT] for at in range(max(0, self._count - SAMPLES_KEPT), self._count)]

    def _miss(self, value: float) -> float:
        return (value - self._threshold.value) * (-1 if self._threshold.lower_is_worse else 1)

    def begin_episode(self, now: float, *, was_saturated: bool) -> None:
        """Forget the worst of earlier times."""
        self._worst_miss, self._worst_at = max([0.0, *map(self._miss, self._values[-1:])]), now
        usual = median_low(self._values) if was_saturated and self._values else None
        self._before_at_limit = usual if usual is not None and self._miss(usual) <= 0 else None

    def trend(self, now: float, interval_s: float, least_noise: float = 0.0) -> Trend:
        """The trend in the open episode. `interval_s` is the time between two samples."""
        values = self._values
        bends = [abs(values[at - 2] - 2 * values[at - 1] + values[at]) for at in range(2, len(values))]
        noise = median_low(bends or [0.0]) / BEND_PER_SIGMA
        return Trend(
            metric=self._threshold.metric,
            noise=min(LARGEST_INTEGER, max(noise, least_noise)),
            crosses_by_chance=bool(values) and -CHANCE_SIGMAS * noise < self._miss(median_low(values)) <= 0,
            improving_s=round(now - self._worst_at + SAMPLES_BEHIND * interval_s, 3),
            before_at_limit=self._before_at_limit,
        )
