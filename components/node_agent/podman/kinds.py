"""How each kind of limit is read from the kernel, and what is sent to Podman to change it.

Podman is sent a bare OCI `LinuxResources`, safe with every version and OCI runtime. The pairs belong together: a
quota without its period resets the period with old runc, a memory limit above the stored memory+swap is refused.
A wrapper around the body would be ignored with 201; zeros mean "leave", or 0.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Any, Final

from components.node_agent.podman.cgroups import Placement
from components.node_agent.podman.formats import Format, number
from components.node_agent.runtime import Host
from schemas.limits import KINDS, ROOMS, Limits
from schemas.units import BYTES_PER_MIB, MILLICORES_PER_CPU

UNLIMITED: Final = -1

Resources = dict[str, dict[str, Any]]
"""A bare OCI `LinuxResources`."""


@dataclass(frozen=True, slots=True)
class OwnValues:
    """The values in a container's own cgroup, as the OCI runtime wrote them. None: unlimited."""

    quota_us: int | None
    period_us: int
    memory: int | None
    """Bytes."""
    swap: int | None
    """Memory and swap together, bytes."""
    swap_known: bool
    """Whether the kernel accounts for swap; without, `swap` must not be written."""

    @property
    def unlimited(self) -> frozenset[str]:
        """Which of CPU and memory have no limit."""
        values = {"cpu_limit": self.quota_us, "memory_limit": self.memory}
        return frozenset(name for name, value in values.items() if value is None)


def quota_us(millicores: int, period_us: int) -> int:
    """CFS quota for a CPU limit, microseconds in each period."""
    return round(millicores * period_us / MILLICORES_PER_CPU)


def least(values: Iterable[int | None]) -> int | None:
    """The tightest limit."""
    return min((value for value in values if value is not None), default=None)


def nearest(values: Iterable[Any]) -> Any:
    """The value of the nearest cgroup that has one."""
    return next((value for value in values if value is not None), None)


@dataclass(frozen=True, kw_only=True)
class CgroupKind:
    """Where a kind of limit is in the cgroup, and how it is sent to Podman."""

    controller: str
    """Its name in cgroup v1. In v2 it is the first word of the file."""
    files: tuple[str, str]
    """The file names in cgroup v1 and v2. Where the file is absent the limit cannot be changed."""
    value: Callable[[Format, str], Any] | None = None
    """Reads the limit from a cgroup directory, if it is not simply the number in the file."""
    binds: Callable[[Iterable[Any]], Any]
    """Which of the values from the container's own cgroup up to the root is in force."""
    inherited: bool = True
    """Whether cgroups above the container's own bind it, too."""
    oci: Callable[[Any, OwnValues], Resources] | None = None
    """Builds the OCI resources that change the limit; None: Podman's API does not support it."""
    write: Callable[[Format, str, Any], str] = lambda _form, _directory, value: str(value)
    """Builds the text that the agent itself writes to the file, if Podman cannot set the limit."""
    since: tuple[int, ...] = ()
    """The first Linux version that has this limit."""

    def read(self, form: Format, directory: str) -> Any:
        """The limit of the cgroup in a directory; None: no limit."""
        if self.value is not None:
            return self.value(form, directory)
        return number(f"{directory}/{self.files[form.version - 1]}")

    def own_files(self, placement: Placement) -> list[str]:
        """The limit's files in the container's own cgroups, the nearest first."""
        levels, file = placement.levels.get(self.controller), self.files[placement.version - 1]
        return [f"{directory}/{file}" for directory in levels.own] if levels else []


def _cpu_limit(form: Format, directory: str) -> int | None:
    quota, period = form.quota(directory)
    return None if quota is None else max(1, round(quota * MILLICORES_PER_CPU / period))


def _memory_limit(form: Format, directory: str) -> int | None:
    limit = form.memory(directory)
    return None if limit is None else max(1, limit // BYTES_PER_MIB)


def _with_swap(mib: int, own: OwnValues) -> Resources:
    """A limit above the stored memory+swap would be refused. The swap allowance stays."""
    memory = {"limit": mib * BYTES_PER_MIB}
    if own.swap_known:
        if own.swap is None:
            memory["swap"] = UNLIMITED
        elif own.memory is None:
            memory["swap"] = max(memory["limit"], own.swap)
        else:
            memory["swap"] = memory["limit"] + max(0, own.swap - own.memory)
    return {"memory": memory}


CGROUP_KINDS: Final[Mapping[str, CgroupKind]] = MappingProxyType(
    {
        "cpu_limit": CgroupKind(
            controller="cpu",
            files=("cpu.cfs_quota_us", "cpu.max"),
            value=_cpu_limit,
            binds=least,
            # A quota without its period resets the period with old runc.
            oci=lambda value, own: {"cpu": {"quota": quota_us(value, own.period_us), "period": own.period_us}},
        ),
        "memory_limit": CgroupKind(
            controller="memory",
            files=("memory.limit_in_bytes", "memory.max"),
            value=_memory_limit,
            binds=least,
            oci=_with_swap,
        ),
        "cpu_shares": CgroupKind(
            controller="cpu",
            files=("cpu.shares", "cpu.weight"),
            value=lambda form, directory: form.shares(directory),
            binds=nearest,
            inherited=False,
            oci=lambda value, _: {"cpu": {"shares": value}},
        ),
        "cpuset_cpus": CgroupKind(
            controller="cpuset",
            files=("cpuset.cpus", "cpuset.cpus"),
            value=lambda form, directory: form.cpuset(directory),
            binds=nearest,
            oci=lambda value, _: {"cpu": {"cpus": value}},
        ),
        "pids_limit": CgroupKind(
            controller="pids",
            files=("pids.max", "pids.max"),
            binds=least,
            oci=lambda value, _: {"pids": {"limit": value}},
        ),
        "cpu_burst": CgroupKind(
            controller="cpu",
            files=("cpu.cfs_burst_us", "cpu.max.burst"),
            binds=nearest,
            inherited=False,
            # The kernel refuses more than the quota.
            write=lambda form, directory, value: str(min(value, form.quota(directory)[0] or value)),
            since=(5, 14),
        ),
    }
)
"""By their names on the wire."""
CONTROLLERS: Final = frozenset({"cpuacct", *(kind.controller for kind in CGROUP_KINDS.values())})
"""The cgroup controllers that are read."""


def resources_for(changes: Limits, own: OwnValues) -> Resources:
    """The body that makes `changes` and keeps the container's CFS period and swap allowance."""
    body: Resources = {}
    for name, value in changes.asked.items():
        oci = CGROUP_KINDS[name].oci
        for part, values in oci(value, own).items() if oci else ():
            body.setdefault(part, {}).update(values)
    return body


def before(changed: Limits, own: OwnValues, shown: Limits, host: Host) -> Resources:
    """The body that stores what was in force before `changed` was asked for.

    "Unlimited" cannot be asked for reliably (a quota of -1 becomes 1 % with some versions), so it is written as
    all the machine has.
    """
    present = shown.asked
    known = {name: present[name] for name in changed.asked if name not in ROOMS and name in present}
    old = Limits(**{name: KINDS[name].none(host.total) for name in changed.asked} | known)
    body = resources_for(old, own)
    if "cpu" in body and "quota" in body["cpu"] and own.quota_us is not None:
        body["cpu"]["quota"] = own.quota_us
    if "memory" in body and own.memory is not None:
        body["memory"]["limit"] = own.memory
        if own.swap is not None:
            body["memory"]["swap"] = own.swap
    return body


def full_set(body: Resources, own: OwnValues, stored: Mapping[str, Any]) -> Resources:
    """`body` over everything else that is in force or stored.

    `stored` is the HostConfig of `inspect`, for versions that forget what is not sent; else empty.
    """
    cpu: dict[str, Any] = {
        "shares": stored.get("CpuShares"),
        "cpus": stored.get("CpusetCpus"),
        "mems": stored.get("CpusetMems"),
        "realtimePeriod": stored.get("CpuRealtimePeriod"),
        "realtimeRuntime": stored.get("CpuRealtimeRuntime"),
    }
    if own.quota_us is not None:
        cpu |= {"quota": own.quota_us, "period": own.period_us}
    memory: dict[str, Any] = {"limit": own.memory, "reservation": stored.get("MemoryReservation")}
    if own.memory is not None and own.swap_known:
        memory["swap"] = UNLIMITED if own.swap is None else own.swap
    whole = {
        "cpu": cpu,
        "memory": memory,
        "pids": {"limit": stored.get("PidsLimit")},
        "blockIO": {"weight": stored.get("BlkioWeight")},
    }
    for part, values in body.items():
        whole.setdefault(part, {}).update(values)
    kept = {part: {key: value for key, value in values.items() if value} for part, values in whole.items()}
    return {part: values for part, values in kept.items() if values}
