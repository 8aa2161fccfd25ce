"""Tells the watcher where a container's files are, and finds the limits that it must not write."""

import os

from components.node_agent.cgroup.formats import Format
from components.node_agent.cgroup.kinds import CGROUP_KINDS
from components.node_agent.cgroup.paths import Placement
from components.node_agent.cgroup.units import unit_directory
from components.node_agent.watcher.plan import CPU, MEMORY, Place


def place_of(placement: Placement, period_us: int, *, with_unit: bool) -> Place:
    """`with_unit`: the limits of the container's systemd unit count as its own."""
    levels = {
        name: [*CGROUP_KINDS[name].own(placement), *([unit_directory(placement, name)] if with_unit else [])]
        for name in (CPU, MEMORY)
    }
    counting = placement.levels.get("cpuacct", placement.levels["cpu"]).own
    return Place(
        version=placement.version,
        cpu=levels[CPU],
        memory=levels[MEMORY],
        cpu_time=counting[-1] if counting else "",
        period_us=period_us,
    )


def why_not_writable(
    form: Format, placement: Placement, name: str, period_us: int, *, with_unit: bool
) -> str | None:
    """Why a direct write of a container's own limit is impossible or would have no effect. Raises OSError."""
    kind = CGROUP_KINDS[name]
    files = kind.own(placement)
    if with_unit and kind.read(form, unit := unit_directory(placement, name)) is not None:
        files[unit] = f"{unit}/{kind.files[placement.version - 1]}"
        if name == CPU and form.quota(unit)[1] != period_us:
            return "its systemd unit has another CPU period than its container"
    if all(kind.read(form, directory) is None for directory in files):
        return "its limit is that of its pod, unit or slice"
    levels = placement.levels["memory"]
    if name == MEMORY and any(form.memory_high(level) for level in (*levels.own, *levels.above[:1])):
        return "memory.high bounds it"
    if not all(os.access(file, os.W_OK) for file in files.values()):
        return "the agent may not write to its cgroup; mount /sys/fs/cgroup writable for the agent"
    return None
