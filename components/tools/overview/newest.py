"""Bounded collections: the newest value of each key, and the latest ids."""

from typing import Final, TypeVar

from cachetools import FIFOCache

SILENT_MS: Final = 300_000
"""A measure expires after this time, as in MonitoringServer (`fleet.SILENT_S`)."""

NODES_MAX: Final = 1_000
WORKLOADS_MAX: Final = 20_000

Key = tuple[str, str]
"""Node and workload."""

K = TypeVar("K")
V = TypeVar("V")


class ExpiringMap(dict[K, V]):
    """The newest value of each workload, until it expires. Add values with `put`."""

    def __init__(self) -> None:
        self._received_ms: dict[K, int] = {}

    def put(self, key: K, value: V, now_ms: int, *, always: bool = False) -> bool:
        """Keep a value. Returns whether there was room."""
        if room := always or key in self or len(self) < WORKLOADS_MAX:
            self[key], self._received_ms[key] = value, now_ms
        return room

    def expire(self, now_ms: int) -> None:
        """Forget the values that are too old."""
        self._received_ms = {key: at_ms for key in self if now_ms - (at_ms := self._received_ms[key]) <= SILENT_MS}
        for key in self.keys() - self._received_ms.keys():
            del self[key]


class RecentIds(FIFOCache[K, None]):
    """The latest ids, to recognise repeated messages."""

    def add(self, one: K) -> bool:
        """Note an id. Returns whether it is new."""
        new, self[one] = one not in self, None
        return new
