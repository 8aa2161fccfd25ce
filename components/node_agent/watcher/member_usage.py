"""The usage of the members where it counts: inside a pod or slice, and on a machine that is short of memory."""

import math
from collections.abc import Collection
from typing import Final

from components.node_agent.watcher.plan import MEMORY, Cgroup, Memory

CPU_WINDOW_S: Final = 0.2
"""CPU usage is a mean over at least this time, which is two of the usual periods."""


class MemberUsage:
    """Reads only on request, because most members have limits."""

    def __init__(self) -> None:
        self._cpu: dict[str, tuple[float, int, int]] = {}
        """By container id, the time and the CPU counter of the last reading, and the usage before it."""
        self._memory: dict[str, tuple[float, float]] = {}
        """By container id, the total and the resident memory at the watcher's last reading."""

    def memory(self, key: str, cgroup: Cgroup) -> Memory:
        """Read the memory of a watched container. Raises OSError or ValueError."""
        total, memory = cgroup.memory_total(), cgroup.memory()
        self._memory[key] = (total, memory.resident)
        return memory

    def resident(self, key: str, cgroup: Cgroup, *, is_watched: bool) -> float:
        """The watcher's last reading holds while the total is the same, which is ten times cheaper to read."""
        total, resident = self._memory.get(key, (None, 0.0))
        return resident if is_watched and total == cgroup.memory_total() else cgroup.memory().resident

    def read(self, key: str, cgroup: Cgroup, name: str, started_at: float, now: float) -> int | None:
        """In MiB or millicores; None: the container does not run."""
        try:
            if name == MEMORY:
                return math.ceil(sum(cgroup.memory()))
            at, counted_us, used = self._cpu.get(key, (-math.inf, 0, 0))
            if at < started_at:
                at, counted_us = min(started_at, now - 2 * CPU_WINDOW_S), 0
            if now - at >= CPU_WINDOW_S:
                counter_us = cgroup.cpu_time_us()
                used = max(0, round((counter_us - counted_us) / (now - at) / 1000))
                self._cpu[key] = (now, counter_us, used)
        except (OSError, ValueError):
            return None
        return used

    def keep_only(self, keys: Collection[str]) -> None:
        """Forget all other containers."""
        self._cpu = {key: one for key, one in self._cpu.items() if key in keys}
        self._memory = {key: one for key, one in self._memory.items() if key in keys}
