"""The usage of the members of a pod or slice that count with it, such as those without a limit of their own."""

import math
from collections.abc import Collection
from typing import Final

from components.node_agent.watcher.plan import MEMORY, Cgroup

CPU_WINDOW_S: Final = 0.2
"""CPU usage is a mean over at least this time, which is two of the usual periods."""


class MemberUsage:
    """Reads only on request, because most members have limits."""

    def __init__(self) -> None:
        self._cpu: dict[str, tuple[float, int, int]] = {}
        """By container id, the time and the CPU counter of the last reading, and the usage before it."""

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
