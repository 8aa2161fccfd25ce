"""How the samples of one metric arrive: at what interval, and whether in a burst.

The sender's clock is never compared with ours. Only the steps between its stamps are.
"""

from collections import deque
from statistics import median_low
from typing import Final

NEVER: Final = float("-inf")

STALE_INTERVALS: Final = 3
FIRST_SAMPLE_S: Final = 30.0
"""How long a sample is awaited while the interval is not known."""
INTERVAL_MAX_S: Final = 300.0
TOGETHER_S: Final = 0.03
"""Three samples in a row with this mean distance, or less, are a burst."""
BURST_OVER_S: Final = 0.5
"""A burst ends this long after its last samples that came together."""
BURST_MAX_S: Final = 3.0
"""A sender that keeps up a burst for longer is just fast."""
BACKLOG_MAX_S: Final = 60.0
"""Stamps that run ahead for longer are in another unit, or come from two senders."""


class Pace:
    """The arrivals of one metric. Times are monotonic seconds."""

    def __init__(self) -> None:
        self.at = self._before = NEVER
        """When the newest sample came, and the one before it."""
        self.interval_s: float | None = None
        """The median of the last five gaps, so that a silence does not change it. Two long gaps in a row do."""
        self.burst_at: float | None = None
        """When the burst began that the newest sample is part of; None: it came by itself."""
        self._gaps: deque[float] = deque(maxlen=5)
        self._sent_s: float | None = None
        self._run_at = self._together_at = NEVER
        self._in_run = False

    def arrive(self, now: float, sent_s: float | None = None) -> None:
        """Note a sample. `sent_s` is its stamp by the sender's clock, if it has one."""
        gap = now - self.at
        if now - self._before <= 2 * TOGETHER_S:
            self._together_at = now
        together = now - self._together_at <= BURST_OVER_S
        step = 0.0 if sent_s is None or self._sent_s is None else abs(sent_s - self._sent_s)
        backlog = step > 2 * gap + TOGETHER_S
        if (together or backlog) and not (self._in_run and (gap <= BURST_OVER_S or backlog)):
            self._run_at = self.at
        self._in_run = together or backlog
        young = now - self._run_at <= (BACKLOG_MAX_S if backlog else BURST_MAX_S)
        self.burst_at = self._run_at if self._in_run and young else None
        if self.at != NEVER and self.burst_at is None and (together or gap > 2 * TOGETHER_S):
            self._gaps.append(min(gap, INTERVAL_MAX_S))
            self.interval_s = max(median_low(self._gaps), min(list(self._gaps)[-2:]))
        self._before, self.at, self._sent_s = self.at, now, sent_s

    def stale_s(self, least_s: float) -> float:
        """The age at which a sample is stale: several intervals, and at least `least_s`."""
        return max(least_s, FIRST_SAMPLE_S if self.interval_s is None else STALE_INTERVALS * self.interval_s)
