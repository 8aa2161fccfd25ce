"""How busy each processor is, from the idle time that the kernel counts. Used by the agent and its watcher."""

from collections import deque
from collections.abc import Callable, Collection, Mapping
from typing import Final, NamedTuple

from components.node_agent.watcher.kernel_text import read_text

SHORTEST_SPAN_S: Final = 0.09
"""The kernel counts in ticks of 10 ms, so a shorter time says too little."""


class Ticks(NamedTuple):
    """The time of one processor since the boot."""

    idle: float
    total: float


def read_ticks() -> dict[int, Ticks]:
    """The counters of each online processor, by its number. Waiting for a disk counts as idle."""
    lines = (line.split() for line in read_text("/proc/stat").splitlines() if line[3:4].isdigit())
    return {int(name[3:]): Ticks(int(it[3]) + int(it[4]), sum(map(int, it[:8]))) for name, *it in lines}


def busy_shares(earlier: Mapping[int, Ticks], later: Mapping[int, Ticks]) -> dict[int, float]:
    """The share of the time between two readings in which each processor was busy."""
    shares = dict.fromkeys(later, 0.0)
    for number in later.keys() & earlier.keys():
        idle, total = (now - before for before, now in zip(earlier[number], later[number], strict=True))
        if total > 0:
            shares[number] = min(1.0, max(0.0, 1 - idle / total))
    return shares


class IdleTime:
    """Keeps the readings of the last `window_s`."""

    def __init__(self, read: Callable[[], Mapping[int, Ticks]], window_s: float) -> None:
        self._read, self._window_s = read, window_s
        self._readings: deque[tuple[float, Mapping[int, Ticks]]] = deque()

    def follow(self, now: float, spacing_s: float = SHORTEST_SPAN_S) -> None:
        """Take a reading, unless the last one is that recent."""
        while self._readings and now - self._readings[0][0] > self._window_s:
            self._readings.popleft()
        if not self._readings or now - self._readings[-1][0] > spacing_s:
            self._readings.append((now, self._read()))

    def online(self, now: float) -> Collection[int]:
        """The numbers of the processors."""
        self.follow(now)
        return self._readings[-1][1].keys()

    def busy(self, now: float) -> tuple[float, dict[int, float]]:
        """The seconds that are known up to now, and each processor's busy share in them, if they are enough."""
        self.follow(now, spacing_s=0.0)
        (began_at, first), (_, last) = self._readings[0], self._readings[-1]
        return now - began_at, busy_shares(first, last) if now - began_at >= SHORTEST_SPAN_S else {}
