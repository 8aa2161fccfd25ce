"""The brake in the kernel's files. All that is known of it is stored on the cgroup, and so ends with it.

An extended attribute lists the last values that a watcher wrote to `memory.high`. Any other value is the owner's.
A second attribute marks a thaw under way. The watcher holds a lock on the cgroup, which the kernel ends with its
process. So anybody can find an abandoned brake, without a configuration or a state file.
"""

import fcntl
import mmap
import os
import select
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from components.node_agent.watcher.kernel import reclaiming
from components.node_agent.watcher.kernel.cgroup import MIB
from components.node_agent.watcher.kernel.kernel_text import read_text, write_text
from components.node_agent.watcher.kernel.memory_usage import field

VALUES, THAWING = "user.piriscale.brake", "user.piriscale.thawing"
VALUES_KEPT: Final = 8
"""A reader of `memory.high` still recognises its value if the brake has moved on meanwhile."""
_EVENTS: Final = "memory.events.local"
_NONE: Final = "max"


class BrakeFiles:
    """Implements `Lever` for a container's innermost cgroup. `alarms` becomes readable when it trips."""

    def __init__(self, directory: str, alarms: select.epoll) -> None:
        self._directory, self._alarms = directory, alarms
        self._events, self._is_registered = -1, False
        self.is_firm = not directory.endswith(".scope")

    def set(self, level: int | None) -> bool:
        """The value lacks one page, so that it never equals an owner's round number."""
        if self._events < 0:
            self._events = _lock(self._directory, fcntl.LOCK_EX)
        file, value = f"{self._directory}/memory.high", str(level * MIB - mmap.PAGESIZE) if level else _NONE
        present, ours = read_text(file).strip(), brake_values(self._directory)
        is_free = present in (_NONE, *ours)
        self._listen(wanted=is_free and bool(level))
        if is_free and present != value:
            if level:
                os.setxattr(self._directory, VALUES, " ".join([value, *ours][:VALUES_KEPT]).encode())
            reclaims = level and int(read_text(f"{self._directory}/memory.current")) > int(value)
            (reclaiming.write if reclaims else write_text)(file, value)
        return self._is_registered

    def _listen(self, *, wanted: bool) -> None:
        """A container without a brake has events all the time, if its cache fills its limit."""
        if wanted and not self._is_registered:
            self._alarms.register(self._events, select.EPOLLPRI | select.EPOLLET)
        elif self._is_registered and not wanted:
            self._alarms.unregister(self._events)
        self._is_registered = wanted

    def trips(self) -> int:
        """The kernel's count for this cgroup alone."""
        return field(os.pread(self._events, 256, 0), b"high")

    def stalled_s(self) -> float | None:
        """From the kernel's pressure stall information."""
        with suppress(OSError):
            return int(read_text(f"{self._directory}/memory.pressure").partition("total=")[2].split()[0]) / 1e6
        return None

    def thaw(self) -> None:
        """Freeze and thaw, unless somebody else has frozen it."""
        _thaw(self._directory)

    def close(self) -> None:
        """Give up the lock and the alarms."""
        if self._events >= 0:
            os.close(self._events)
        self._events, self._is_registered = -1, False


def brake_values(directory: str) -> list[str]:
    """The values of a cgroup's `memory.high` that are brakes. Empty: it has never had a brake."""
    return [one for one in _attribute(directory, VALUES).split() if one.isdecimal()]


def abandoned(mounts: str = "/proc/self/mounts") -> Iterator[str]:
    """The cgroups in which a dead watcher has left a brake or a freeze. Each is locked while it is yielded."""
    top = ""
    with suppress(OSError), open(mounts, encoding="utf-8", errors="replace") as lines:
        top = next((one[1] for one in map(str.split, lines) if one[2] == "cgroup2"), "")
    for directory in filter(brake_values, (one for one, _, _ in os.walk(top))):
        with suppress(OSError), open(_lock(directory, fcntl.LOCK_SH), "rb"):  # it is gone, or has its watcher
            if _level(directory) or _attribute(directory, THAWING):
                yield directory


def remove_abandoned(mounts: str = "/proc/self/mounts") -> dict[str, OSError | None]:
    """Remove what dead watchers have left. Returns each such cgroup, with the error if that has failed."""
    found: dict[str, OSError | None] = {}
    for directory in abandoned(mounts):
        try:
            if level := _level(directory):
                write_text(f"{directory}/memory.high", _NONE)
            if _attribute(directory, THAWING) or int(read_text(f"{directory}/memory.current")) > level:
                _thaw(directory)
            found[directory] = None
        except OSError as error:
            found[directory] = error if os.path.exists(directory) else None
    return found


def _level(directory: str) -> int:
    """The bytes at which a brake stands; 0: there is none."""
    present = read_text(f"{directory}/memory.high").strip()
    return int(present) if present in brake_values(directory) else 0


def _thaw(directory: str) -> None:
    with open(f"{_freezer(directory)}/cgroup.freeze", "r+b", buffering=0) as file:
        if not _attribute(directory, THAWING):
            if file.read(1) == b"1":
                return
            os.setxattr(directory, THAWING, b"1")
            os.pwrite(file.fileno(), b"1", 0)
        os.pwrite(file.fileno(), b"0", 0)
    os.removexattr(directory, THAWING)


def _freezer(directory: str) -> str:
    """`podman pause` freezes the innermost cgroup. A thaw of the scope or unit around it cannot undo that."""
    parent, _, name = directory.rpartition("/")
    if name == "container":
        return parent
    is_quadlet = name.startswith("libpod-payload-") and parent.endswith(".service")
    return (
        parent
        if is_quadlet and f"/{os.path.basename(parent)}/" not in read_text("/proc/self/cgroup")
        else directory
    )


def _lock(directory: str, kind: int) -> int:
    descriptor = os.open(f"{directory}/{_EVENTS}", os.O_RDONLY)
    try:
        fcntl.flock(descriptor, kind | fcntl.LOCK_NB)
    except OSError:
        os.close(descriptor)
        raise
    return descriptor


def _attribute(directory: str, name: str) -> str:
    try:
        return os.getxattr(directory, name).decode(errors="replace")
    except OSError:  # it has none; before Linux 5.7 no cgroup can have one
        return ""
