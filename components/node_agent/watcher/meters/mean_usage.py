"""The CPU usage of all containers over many seconds, from which the loans follow. Pure."""

import math
from collections.abc import Mapping
from typing import Final

from components.node_agent.watcher.plan import CpuCounters

MEAN_S: Final = 20.0
"""With a shorter time, the loans would follow each peak of a service, and always too late."""
INTERVAL_S: Final = 0.9


class MeanUsage:
    """Amounts are in millicores, by container id."""

    def __init__(self) -> None:
        self.mean: dict[str, float] = {}
        self.newest: dict[str, float] = {}
        self.throttled: dict[str, float] = {}
        """The share of the newest interval for which each was throttled."""
        self._counters: Mapping[str, CpuCounters] = {}
        self._began_at = self._at = -math.inf

    def is_due(self, now: float) -> bool:
        """Whether the counters should be read."""
        return now - self._at >= INTERVAL_S

    def add(self, counters: Mapping[str, CpuCounters], now: float) -> None:
        """Add a reading. It is a plain mean at first, and old values fade later."""
        before, span_s = self._counters, now - self._at
        self._counters, self._at = counters, now
        if span_s > MEAN_S:
            self._began_at, self.mean, self.newest = now, {}, {}
            return
        known = [(key, one, before[key]) for key, one in counters.items() if key in before]
        self.newest = {key: max(0, one.used_us - last.used_us) / 1000 / span_s for key, one, last in known}
        self.throttled = {key: (one.throttled_us - last.throttled_us) / 1e6 / span_s for key, one, last in known}
        weight = span_s / min(MEAN_S, now - self._began_at)
        self.mean = {key: self.mean.get(key, 0) * (1 - weight) + weight * it for key, it in self.newest.items()}
