"""What piriscale's processes cost."""

import time

import psutil


def cpu_seconds(pid: int) -> float:
    """The CPU time of all threads, to the nanosecond. /proc counts only in steps of 10 ms."""
    return time.clock_gettime((~pid << 3) | 2)  # the id of a process's CPU clock, see clock_getcpuclockid(3)


def with_children(pid: int) -> list[int]:
    """A process and all that it has started, such as an agent and its watcher."""
    return [pid, *(child.pid for child in psutil.Process(pid).children(recursive=True))]
