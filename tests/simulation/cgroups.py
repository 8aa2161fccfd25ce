"""The cgroups of one run of a container, and what systemd remembers of them."""

from enum import StrEnum

from schemas.limits import ROOMS, Limits
from tests.fixtures.memory_high import MemoryHigh

INNER, SCOPE = "container", "scope"


class Layout(StrEnum):
    """Where a node keeps the limits of a container."""

    PLAIN = "plain"
    """In one cgroup that systemd never writes, as with cgroupfs or a quadlet."""
    CRUN = "crun"
    """In a scope of systemd, and in an inner cgroup that systemd never writes."""
    RUNC = "runc"
    """Only in a scope of systemd."""


_LEVELS = {Layout.PLAIN: (INNER,), Layout.CRUN: (INNER, SCOPE), Layout.RUNC: (SCOPE,)}


class Cgroups:
    """The kernel enforces the lowest of their limits."""

    def __init__(self, layout, limits):
        self.files = dict.fromkeys(_LEVELS[layout], limits)
        """The limits of each cgroup, the innermost first."""
        self.properties = limits.only(ROOMS)
        """What systemd was last told."""
        self.enforced = limits
        self.high = MemoryHigh()
        """Of the innermost cgroup."""

    def write(self, limits, levels=(INNER, SCOPE)):
        """Write to the files directly. systemd does not learn of it."""
        for level in self.files.keys() & levels:
            self.files[level] = self.files[level].merged(limits)
        found = {name: [one.number(name) for one in self.files.values() if one.number(name)] for name in ROOMS}
        lowest = Limits(**{name: min(values) for name, values in found.items() if values})
        self.enforced = next(iter(self.files.values())).merged(lowest)

    def move(self, name, value):
        """Write as the watcher does: the innermost cgroup, and the others if they have less."""
        innermost = next(iter(self.files))
        lower = [level for level, limits in self.files.items() if (limits.number(name) or value) < value]
        self.write(Limits(**{name: value}), [innermost, *lower])

    def update(self, limits):
        """The runtime tells systemd, and then writes the files."""
        self.set_properties(limits)
        self.write(limits)

    def set_properties(self, limits):
        """Systemd writes all limits of a scope whenever one of them is set."""
        self.properties = self.properties.merged(limits.only(ROOMS))
        self.write(self.properties, [SCOPE])
        if INNER not in self.files:
            self.high.set(None)

    def lift(self, names):
        """Remove limits."""
        self.files = {level: one.only(one.by_name.keys() - names) for level, one in self.files.items()}
        self.properties = self.properties.only(ROOMS.keys() - names)
        self.write(Limits())
