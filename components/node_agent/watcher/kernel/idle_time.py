"""How busy each processor is, from the idle time that the kernel counts. Used by the agent and its watcher."""

import math
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Final, NamedTuple

from components.node_agent.watcher.kernel.kernel_text import read_text

SHORTEST_INTERVAL_S: Final = 0.4
"""The containers are not read at the same moment as the processors, which would spoil a shorter one."""
INTERVALS_KEPT: Final = 5
"""Load outside containers counts with its median over these. A call to Podman is over before it counts."""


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


class _Interval(NamedTuple):
    """The millicores that each processor and each container has run between two readings."""

    busy: Mapping[int, float]
    used: Mapping[str, float]

    def unexplained(self, processors: Iterable[int], containers: Iterable[str]) -> float:
        busy = sum(self.busy.get(number, 0) for number in processors)
        return max(0, busy - sum(self.used.get(key, 0) for key in containers))


class ProcessorLoad:
    """Compares the processors' busy time with the containers' CPU time. Amounts are in millicores."""

    def __init__(self, read: Callable[[], Mapping[int, Ticks]]) -> None:
        self._read, self._at, self._ticks = read, -math.inf, read()
        self._used_us: Mapping[str, int] = {}
        self._intervals = deque([_Interval({}, {})], maxlen=INTERVALS_KEPT)

    @property
    def online(self) -> Collection[int]:
        """The numbers of the processors."""
        return self._ticks.keys()

    def add(self, used_us: Mapping[str, int], now: float) -> None:
        """Read the processors, unless that was done a moment ago. `used_us` is each container's CPU time."""
        if (seconds := now - self._at) < SHORTEST_INTERVAL_S:
            return
        ticks = self._read()
        if self._used_us:
            busy = {number: 1000 * share for number, share in busy_shares(self._ticks, ticks).items()}
            used = {key: max(0, us - self._used_us.get(key, us)) / 1000 / seconds for key, us in used_us.items()}
            self._intervals.append(_Interval(busy, used))
        self._at, self._ticks, self._used_us = now, ticks, used_us

    def of_others(self, processors: Collection[int], container: str) -> float:
        """What all but one container have last used of these processors."""
        return self._intervals[-1].unexplained(processors, [container])

    def outside(self, processors: Collection[int], confined: Collection[str]) -> float:
        """What programs outside containers use of these processors, to which some containers are `confined`."""
        loads = sorted(
            min(one.unexplained(processors, confined), one.unexplained(one.busy, one.used))
            for one in self._intervals
        )
        return loads[(len(loads) - 1) // 2]
