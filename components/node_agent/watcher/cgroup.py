"""The few cgroup files that the watcher needs, for v1 and v2. Those that it reads often stay open."""

import os
from typing import Final

from components.node_agent.watcher.plan import CPU, CpuCounters, Place

MIB: Final = 1024 * 1024
UNLIMITED_BYTES: Final = 2**60
_UNRECLAIMABLE: Final = {
    1: (b"total_rss", b"total_shmem"),
    2: (b"anon", b"shmem", b"kernel_stack", b"pagetables", b"sock", b"slab_unreclaimable"),
}
"""These lines of `memory.stat` are added up. The total less the page cache would be wrong while a cache grows,
because the kernel updates the total first."""


class CgroupFiles:
    """Implements `Cgroup` for one run of a container."""

    def __init__(self, place: Place) -> None:
        self._place, self._v1 = place, place["version"] == 1
        self._open: dict[str, int] = {}
        self.group = place["cpu_time"].rpartition("/")[0]

    def limit(self, name: str) -> int | None:
        """The lowest limit of its own cgroups."""
        return min(self._limits(name).values(), default=None)

    def _limits(self, name: str) -> dict[str, int]:
        """The limit of each of its own cgroups that has one, the innermost first."""
        found = {}
        for directory in self._place["cpu" if name == CPU else "memory"]:
            text = _read(self._file(name, directory)).split()[0]
            if text != b"max" and 0 < (value := int(text)) < UNLIMITED_BYTES:
                found[directory] = round(value * 1000 / self._place["period_us"]) if name == CPU else value // MIB
        return found

    def _file(self, name: str, directory: str) -> str:
        if name == CPU:
            return f"{directory}/{'cpu.cfs_quota_us' if self._v1 else 'cpu.max'}"
        return f"{directory}/{'memory.limit_in_bytes' if self._v1 else 'memory.max'}"

    def set_limit(self, name: str, value: int) -> None:
        """Under cgroup v1 no cgroup may have more than the one above it, so a raise begins at the outermost."""
        limits, period_us = self._limits(name), self._place["period_us"]
        rises = value > min(limits.values(), default=0)
        for directory in reversed(limits) if rises else limits:
            if name == CPU:
                quota_us = value * period_us // 1000
                _write(self._file(name, directory), f"{quota_us}" if self._v1 else f"{quota_us} {period_us}")
                continue
            if self._v1:
                _raise_swap(directory, (value - limits[directory]) * MIB)
            _write(self._file(name, directory), str(value * MIB))

    def memory_total(self) -> float:
        """Its memory with the page cache, in MiB."""
        file = "memory.usage_in_bytes" if self._v1 else "memory.current"
        return int(self._poll(self._place["memory"][0], file)) / MIB

    def memory_used(self) -> float:
        """Its memory that the kernel cannot reclaim, in MiB."""
        stat = self._poll(self._place["memory"][0], "memory.stat")
        return sum(_field(stat, key) for key in _UNRECLAIMABLE[self._place["version"]]) / MIB

    def cpu(self) -> CpuCounters:
        """With crun, two cgroups have the same quota, and either of them may do the throttling."""
        stats = [self._poll(directory, "cpu.stat") for directory in self._place["cpu"]]
        if self._v1:
            used_us = int(self._poll(self._place["cpu_time"], "cpuacct.usage")) // 1000
            return CpuCounters(used_us, max(_field(stat, b"throttled_time") for stat in stats) // 1000)
        return CpuCounters(_field(stats[0], b"usage_usec"), max(_field(stat, b"throttled_usec") for stat in stats))

    def activity(self) -> bytes:
        """Its CPU time, as text."""
        return self._poll(self._place["cpu_time"], "cpuacct.usage" if self._v1 else "cpu.stat")

    def group_activity(self) -> bytes:
        """The CPU time of the parent cgroup, as text."""
        return self._poll(self.group, "cpuacct.usage" if self._v1 else "cpu.stat")

    def _poll(self, directory: str, file: str) -> bytes:
        path = f"{directory}/{file}"
        if path not in self._open:
            self._open[path] = os.open(path, os.O_RDONLY)
        return os.pread(self._open[path], 8192, 0)

    def close(self) -> None:
        """Close the files."""
        while self._open:
            os.close(self._open.popitem()[1])


def _raise_swap(directory: str, more: int) -> None:
    """Cgroup v1 limits memory and swap together. That limit rises first, so the swap allowance stays the same."""
    file = f"{directory}/memory.memsw.limit_in_bytes"
    try:
        together = int(_read(file))
    except FileNotFoundError:  # the kernel does not account for swap
        return
    if together < UNLIMITED_BYTES:
        _write(file, str(together + more))


def _field(text: bytes, key: bytes) -> int:
    """The number in the line "key number"; 0: there is no such line."""
    rest = (b"\n" + text).partition(b"\n" + key + b" ")[2]
    return int(rest.partition(b"\n")[0] or 0)


def _read(path: str) -> bytes:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        return os.read(descriptor, 256)
    finally:
        os.close(descriptor)


def _write(path: str, text: str) -> None:
    descriptor = os.open(path, os.O_WRONLY | os.O_TRUNC)
    try:
        os.write(descriptor, text.encode())
    finally:
        os.close(descriptor)
