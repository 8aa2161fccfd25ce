"""Containers that ended because the kernel killed them for lack of memory.

Their cgroups and counters are gone, and only some Podman versions notice. But the machine counts all OOM kills. A
kill that no living container shows is attributed to a container that died of SIGKILL at that time.
"""

import threading
import time
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Final

from components.node_agent.runtime import Counters

KILLED: Final = 137
"""The exit code of a first process that was ended by SIGKILL."""
TOGETHER_S: Final = 5.0
"""A kill and the death that it caused are reported within this time of each other."""
RUNS_MAX: Final = 20_000


class OomDeaths:
    """Matches the deaths that Podman reports with the kills that the kernel counts. Thread-safe."""

    def __init__(self, machine: Callable[[], int | None], clock: Callable[[], float] = time.monotonic) -> None:
        """`machine` returns how many processes were killed on the whole machine; None: nobody knows."""
        self._machine = machine
        self._clock = clock
        self._counted = machine()
        self._spare: list[float] = []
        """When kills were seen that no living container showed."""
        self._killed: list[tuple[float, str]] = []
        """The time and id of each container that died of SIGKILL."""
        self._of_run: dict[tuple[str, int], int] = {}
        self._shown = 0
        self._lock = threading.Lock()

    def read(self, run: tuple[str, int], counters: Counters) -> None:
        """Note what a living container's own cgroup shows; `run` is its id and pid."""
        kills = counters.oom_kills
        if kills is None:
            return
        with self._lock:
            self._shown += max(0, kills - self._of_run.pop(run, kills))
            self._of_run[run] = kills
            if len(self._of_run) > RUNS_MAX:
                del self._of_run[next(iter(self._of_run))]

    def died(self, container_id: str, exit_code: int | None) -> None:
        """Note the end of a container's first process."""
        if exit_code == KILLED:
            with self._lock:
                self._killed.append((self._clock(), container_id))

    def take(self) -> Mapping[str, int]:
        """Deaths by OOM kills since the last time, by container id."""
        with self._lock:
            counted, now = self._machine(), self._clock()
            if counted is None or self._counted is None:
                return {}
            more = counted - self._counted - self._shown
            self._counted, self._shown = counted, 0
            # Negative: a container shows only now a kill that the machine had counted before.
            self._spare = self._spare[: len(self._spare) + more] if more < 0 else [*self._spare, *[now] * more]
            found = Counter(name for _, name in self._killed[: len(self._spare)])
            self._killed, self._spare = self._killed[len(self._spare) :], self._spare[len(self._killed) :]
            self._killed = [one for one in self._killed if one[0] >= now - TOGETHER_S]
            self._spare = [moment for moment in self._spare if moment >= now - TOGETHER_S][-RUNS_MAX:]
            return found
