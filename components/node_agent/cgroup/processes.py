"""The processes and threads of a container. Reading their names needs no capability."""

import os
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice
from pathlib import Path
from typing import Final

from components.node_agent.cgroup.paths import Placement

PROCESSES_MAX: Final = 32
THREADS_MAX: Final = 32
"""The most threads of one process that are looked at. A language runtime starts its own threads first."""


def processes(pid: int, placement: Placement) -> list[int]:
    """The processes of the container whose first process is `pid`, in ascending order. Raises OSError."""
    pids = {pid}
    for cgroup in next((levels.own for levels in placement.levels.values() if levels.own), ()):
        with suppress(FileNotFoundError, ProcessLookupError):
            pids.update(map(int, Path(cgroup, "cgroup.procs").read_bytes().split()))
    return sorted(pids)


def thread_names(proc: Path, pid: int, placement: Placement) -> frozenset[str]:
    """The names of the first threads of the container's first processes; empty: they cannot be seen.

    The command line is not read, because that waits for a lock which a process holds while it is short of memory.
    """
    try:
        pids = processes(pid, placement)[:PROCESSES_MAX]
    except OSError:
        return frozenset()
    return frozenset(name for process in pids for name in _names(proc / str(process) / "task"))


def _names(tasks: Path) -> Iterator[str]:
    with suppress(OSError), os.scandir(tasks) as threads:
        for thread in islice(threads, THREADS_MAX):
            with suppress(OSError):
                yield Path(thread.path, "comm").read_bytes().decode(errors="replace").rstrip("\n")
