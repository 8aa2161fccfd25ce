"""Measures the share of its time in which a container has waited for a processor.

The share has the scale of the kernel's CPU pressure (PSI), which is a mean over the processors that the container
occupies. Throttled time is a sum over them, which `per_processor` converts.
"""

import math
from collections import deque
from typing import Final, NamedTuple

from components.capacity.contention import is_full
from components.node_agent.scheduler.readings import CpuCounters

PRESSURE_PERIOD_S: Final = 0.1
"""The time between two readings of a service for which others give."""
MEAN_S: Final = 0.19
"""The share covers two such readings, because one large request can fill a single one."""
VALID_S: Final = 0.6
"""A reading that is older than this says nothing about the present."""


def per_processor(stalled: float, running: float) -> float:
    """Return the mean share of a stall. Both arguments are sums in CPUs: 2 stalled beside 2 running give 0.5."""
    return stalled / max(1.0, stalled + running)


class _Reading(NamedTuple):
    at: float
    waited_us: int
    counters: CpuCounters


class Pressure:
    """Follows one container."""

    def __init__(self) -> None:
        self.read_at = -math.inf
        self._readings: deque[_Reading] = deque()
        self._slept_at = -math.inf

    def add(self, waited_us: int | None, counters: CpuCounters, now: float) -> None:
        """Add a reading of its counters. A kernel that does not count waiting gives None."""
        is_first = now - self.read_at > VALID_S
        self.read_at = now
        self._readings.append(_Reading(now, waited_us or 0, counters))
        while len(self._readings) > 2 and now - self._readings[1].at >= MEAN_S:
            self._readings.popleft()
        oldest = self._readings[0]
        # The kernel counts throttling as waiting too.
        awake_us = counters.used_us - oldest.counters.used_us + (waited_us or 0) - oldest.waited_us
        if is_first or not is_full(awake_us / 1e6 / max(MEAN_S, now - oldest.at)):
            self._slept_at = now

    def awake_s(self, now: float) -> float:
        """Return for how long it has not got to sleep, but has run, or waited for a processor or a quota."""
        if now - self.read_at > VALID_S:
            return 0.0
        return self.read_at - self._slept_at

    def share(self, now: float) -> float:
        """Return the share of waiting, from 0 to 1. Without recent readings it is 0."""
        if now - self.read_at > VALID_S:
            return 0.0
        oldest = self._readings[0]
        newest = self._readings[-1]
        span_us = 1e6 * max(MEAN_S, newest.at - oldest.at)
        running = (newest.counters.used_us - oldest.counters.used_us) / span_us
        throttled = (newest.counters.throttled_us - oldest.counters.throttled_us) / span_us
        waiting = (newest.waited_us - oldest.waited_us) / span_us
        # The kernel counts throttling as waiting too.
        return min(1.0, max(0.0, waiting - per_processor(throttled, running)))

    def hindrance(self, usage: float, now: float) -> float:
        """Return the share of waiting that has cost a container with this usage some of its work.

        One that still sleeps between its requests has done all of them, so its usage is all that it needs.
        """
        share = self.share(now)
        return share if is_full(usage / 1000 + share) else 0.0

    def unhindered(self, usage: float, now: float) -> float:
        """Return what a container with this usage would have used if it had never waited."""
        return usage / max(0.1, 1 - self.hindrance(usage, now))
