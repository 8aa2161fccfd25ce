"""The share of samples that miss a threshold, while misses keep recurring. Pure.

Misses that are far apart begin no episode, or only short ones. Their share tells what no single episode shows.
"""

from typing import Final, NamedTuple

from components.monitoring_server.window import MISSES_WITHIN_S, Window

SPAN_SAMPLES: Final = 60
"""A span has at least this many samples, and lasts at least `MISSES_WITHIN_S`."""
RECURRENCES: Final = 4
"""The metric must have turned bad this often."""
PERCENT: Final = (2.0, 4.0)
"""A share is reported from the higher of these on, until it falls below the lower."""
NEWS_FACTOR: Final = 1.5
"""Each change is published, so a share is replaced only by one that differs by this factor."""


class Missed(NamedTuple):
    """What is reported of a series of misses."""

    percent: int
    throttled: bool
    """Whether its CPU limit throttled the container before most of them."""


class MissRate:
    """One series of misses. It begins with a miss, and counts from its second span on."""

    def __init__(self, now: float, cpu_limit: int, throttled_ms: float) -> None:
        self.missed: Missed | None = None
        self._began_at = self._turned_at = self._halved_at = now
        self._cpu_limit, self._throttled_ms = cpu_limit, throttled_ms
        self._samples = self._bad = self._turns = self._throttled_turns = 0.0

    def is_over(self, window: Window, now: float, cpu_limit: int) -> bool:
        """Whether a span has passed without a new miss, or the container has got more CPU than at the first."""
        return now - self._turned_at > _span_s(window) or cpu_limit > self._cpu_limit

    def add(self, window: Window, now: float, throttled_ms: float) -> None:
        """Count the window's newest sample. `throttled_ms` is the container's total."""
        self._samples += 1
        self._bad += window.bad
        if not window.turned_bad:
            return
        self._turns += 1
        self._throttled_turns += throttled_ms > self._throttled_ms
        self._turned_at, self._throttled_ms = now, throttled_ms
        if self.missed or (self._turns >= RECURRENCES and now - self._began_at >= _span_s(window)):
            self._judge()
        if now - self._halved_at >= 2 * _span_s(window):  # so that the last spans weigh most
            self._samples, self._bad, self._halved_at = self._samples / 2, self._bad / 2, now
            self._turns, self._throttled_turns = self._turns / 2, self._throttled_turns / 2

    def _judge(self) -> None:
        percent, known = 100 * self._bad / self._samples, self.missed
        if percent < PERCENT[known is None]:
            self.missed = None
            return
        if known and known.percent / NEWS_FACTOR < percent < known.percent * NEWS_FACTOR:
            percent = known.percent
        self.missed = Missed(round(percent), throttled=self._throttled_turns > self._turns / 2)


def _span_s(window: Window) -> float:
    return max(MISSES_WITHIN_S, SPAN_SAMPLES * (window.interval_s or 0))
