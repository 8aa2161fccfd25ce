"""The worst of several series that arrive in separate messages. Pure."""

import math
from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from typing import Final

SILENCE_S: Final = 150.0
"""After this long without a value, a series is forgotten. Frigate publishes once a minute."""
STALE_GAPS: Final = 3
"""A series counts for this many of its longest gaps."""
GAP_MIN_S: Final = 0.5
FIRST_GAP_S: Final = 10.0
"""Stands for the gap until a second value comes. It is the pace of Telegraf and collectd."""
REMEMBERED_MAX: Final = 256
"""Beyond this many series the best are forgotten. Their next values count as usual."""


@dataclass
class _Latest:
    value: float
    at: float
    gap_s: float
    """0: it is the series' first value."""
    sampled: bool = False
    """Whether a sample was taken since it came."""

    def fresh(self, now: float) -> bool:
        return now - self.at <= STALE_GAPS * (self.gap_s or FIRST_GAP_S)


class WorstSeries:
    """The latest value of each series. A value is a sample at most once: one spike must not fill a window."""

    def __init__(self, *, lower_is_worse: bool) -> None:
        self.compared = 0
        """How many series are fresh."""
        self._sign = 1 if lower_is_worse else -1
        self._latest: dict[Hashable, _Latest] = {}

    def sample(self, values: Mapping[Hashable, float], now: float) -> float | None:
        """Take one message's values; NaN ends a series. Returns the worst of all, if it is new."""
        latest = {key: one for key, one in self._latest.items() if now - one.at <= SILENCE_S}
        for key, value in values.items():
            before = latest.get(key)
            latest[key] = _Latest(value, now, max(before.gap_s, now - before.at, GAP_MIN_S) if before else 0)
        ranked = sorted(
            (item for item in latest.items() if not math.isnan(item[1].value)),
            key=lambda item: (not item[1].fresh(now), self._sign * item[1].value, not item[1].sampled),
        )
        self._latest = dict(ranked[:REMEMBERED_MAX])
        self.compared = sum(one.fresh(now) for _, one in ranked)
        if not self.compared or (worst := ranked[0][1]).sampled:
            return None
        for one in self._latest.values():
            one.sampled = True
        return worst.value
