"""How many threads of a container want a processor at once. More CPU than one for each cannot help. Pure."""

import math
from typing import Final

from schemas.units import MILLICORES_PER_CPU

WANTED_ERROR: Final = 0.05
"""CPUs. A count from throttled time can be this much too high."""
PEAK_ERROR: Final = 0.2
"""CPUs. So can the peak of a fast sample, which the kernel counts in ticks."""
WHOLE_WITHIN: Final = 0.1
"""A usage within so many CPUs of a whole number is that of busy threads."""


def from_throttling(limit: int, throttled_ms: float, seconds: float) -> int | None:
    """The kernel adds up throttled time over processors. With the limit, that is how many were wanted at once."""
    if not throttled_ms:
        return None
    # Half of the throttled time counts: a thread that moves is throttled on two processors.
    wanted = limit + throttled_ms / seconds / 2
    return math.ceil(max(limit / MILLICORES_PER_CPU, wanted / MILLICORES_PER_CPU - WANTED_ERROR))


def from_peak(millicores: int) -> int:
    """The threads that it takes to use so much."""
    return math.ceil(millicores / MILLICORES_PER_CPU - PEAK_ERROR)


def uses_whole_processors(millicores: float) -> bool:
    """Whether a usage is that of one or more threads that never sleep."""
    processors = round(millicores / MILLICORES_PER_CPU)
    return processors > 0 and abs(millicores / MILLICORES_PER_CPU - processors) < WHOLE_WITHIN
