"""Estimates how many threads of a container want to run at once. More than one CPU for each cannot help."""

import math
from typing import Final

from schemas.units import MILLICORES_PER_CPU

WANTED_ERROR: Final = 0.05
"""An estimate from the throttled time can be too high by this share."""
PEAK_ERROR: Final = 0.2
"""The peak of a fast sample can be too high by this many CPUs, because the kernel counts CPU time in ticks."""
MEAN_ERROR: Final = 0.05
"""The mean of several seconds can be too high by this many CPUs."""


def from_throttling(limit: int, throttled_ms: float, seconds: float) -> int | None:
    """Return the number of busy threads that the throttled time shows, or None if there was no throttling.

    The kernel adds up the throttled time of all processors. The limit plus the throttled time per second is
    therefore the CPU that the container wanted. For example, 2600 ms of throttling in one second under a limit of
    200m give 200m + 2600m ÷ 2 = 1500m, which takes two threads.
    """
    if not throttled_ms:
        return None
    # A single thread that migrates is throttled on two processors. So only half of the time counts while one
    # thread could have used up the limit.
    wanted = limit + throttled_ms / seconds / (2 if limit <= MILLICORES_PER_CPU else 1)
    return math.ceil(max(limit, wanted / (1 + WANTED_ERROR)) / MILLICORES_PER_CPU)


def from_peak(millicores: int) -> int:
    """Return the smallest number of threads that can use this much CPU."""
    return math.ceil(millicores / MILLICORES_PER_CPU - PEAK_ERROR)


def from_mean(millicores: float) -> int:
    """Return the smallest number of threads that can use this much CPU for several seconds."""
    return math.ceil(millicores / MILLICORES_PER_CPU - MEAN_ERROR)
