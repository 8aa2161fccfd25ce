"""Whether a Podman can change limits here: its service and version, the runtime below it, and the cgroups."""

import os
import resource
import shutil
import tomllib
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from components.common.settings import NodeAgentSettings, Settings
from components.node_agent.cgroup.kinds import CGROUP_KINDS
from components.node_agent.cgroup.paths import NOT_MOUNTED, NOT_MOUNTED_REMEDY
from components.node_agent.podman.adapter import FIRST_WITH_UPDATE
from components.node_agent.podman.api.catalog import from_list
from components.node_agent.podman.api.events import NO_EVENTS, NO_EVENTS_REMEDY, keeps_events
from components.node_agent.podman.api.rest import (
    PodmanRest,
    default_url,
    is_rootless,
    oci_runtime,
    start_command,
    version_in,
)
from components.node_agent.runtime import ContainerRuntimeError, RuntimeTimeoutError
from components.tools.cli.doctor.checks import Finding, note, ok, wrong
from components.tools.cli.doctor.devices import check_devices
from components.tools.cli.doctor.kernel import missing_here
from components.tools.cli.doctor.systemd import check_systemd

ANSWER_WITHIN_S: Final = 6.0
"""For each question."""
_FIRST_NAMESPACES: Final = {"pid": ("processes", 0xEFFFFFFC), "cgroup": ("cgroups", 0xEFFFFFFB)}
"""Inode numbers that the kernel gives the namespaces it boots with (include/linux/proc_ns.h)."""
CAP_SYS_RESOURCE: Final = 1 << 24
DEFAULT_OPEN_FILES: Final = 1_048_576
"""Podman 4 asks for this limit for each container of root, even if the machine cannot grant it."""


@dataclass(frozen=True)
class Cgroups:
    """What is mounted."""

    version: int
    """1 or 2: which controls CPU and memory; 0: neither."""
    hybrid: bool
    """v1 and v2 are mixed."""
    unsupported: frozenset[str] = frozenset()
    """The controllers of the limits that the kernel lacks. Delegating them would not help."""


def read_cgroups(root: Path = Path("/")) -> Cgroups:
    """Read /proc/self/mounts below `root`."""
    lines = (root / "proc/self/mounts").read_text(encoding="utf-8").splitlines()
    mounts = [fields for line in lines if len(fields := line.split()) > 3]
    v1 = {option for fields in mounts if fields[2] == "cgroup" for option in fields[3].split(",")}
    v2 = any(fields[2] == "cgroup2" for fields in mounts)
    if {"cpu", "memory"} <= v1:
        return Cgroups(1, hybrid=v2)
    unsupported = frozenset(CGROUP_KINDS[limit].controller for limit in missing_here(root))
    return Cgroups(2 if v2 else 0, hybrid=v2 and bool(v1), unsupported=unsupported)


def check_podman(settings: NodeAgentSettings, cgroups: Cgroups, policies: Settings | None = None) -> list[Finding]:
    """Socket, version, OCI runtime, cgroups and delegated controllers. Without `policies`, only labels count."""
    if settings.runtime == "simulated":
        return [ok("not needed: node_agent.runtime is simulated")]
    url = settings.podman_url or default_url()
    path = Path(url.removeprefix("unix://"))
    if url.startswith("unix://") and (trouble := _judge_socket(path, url)):
        return [trouble]
    try:
        with closing(PodmanRest(url, ANSWER_WITHIN_S)) as rest:
            rest.version()
            try:
                version, host = rest.info(ANSWER_WITHIN_S)
            except RuntimeTimeoutError:
                text = f"not checked: Podman answers, but `podman info` takes more than {ANSWER_WITHIN_S:g} s"
                return [wrong(text, "the agent waits for it; run doctor again when the machine is less busy")]
            containers = [from_list(row) for row in rest.containers()]
            of_systemd = list(check_systemd(containers, rest, policies or Settings()))
            of_devices = list(check_devices(containers, rest))
    except (ContainerRuntimeError, ValueError) as error:
        return [wrong(str(error), f"restart it: {start_command(url)}")]
    running = {one.id: one.pid for one in containers if one.pid}
    found = [*_judge_version(version), *judge_host(host, cgroups, running=bool(running)), *judge_sight(running)]
    works = ok(f"Podman {version} on cgroup v{cgroups.version} can change limits")
    return [*(found or [works]), *judge_ulimits(version), *of_systemd, *of_devices]


def _judge_socket(path: Path, url: str) -> Finding | None:
    """Why this socket cannot be used. None if it may work."""
    try:
        there = path.is_socket()
    except PermissionError:
        there = True
    if there and os.access(path, os.R_OK | os.W_OK):
        return None
    if there:
        remedy = "run as root, or set node_agent.podman_url to the socket of this user's own Podman"
        return wrong(f"{path}: permission denied", remedy)
    if shutil.which("podman") is None:
        return wrong("Podman is not installed", "apt-get install podman runc (4.3 or later)")
    return wrong(f"no Podman service listens on {path}", start_command(url))


def _judge_version(version: str) -> Iterator[Finding]:
    if version_in(version) < FIRST_WITH_UPDATE:
        oldest = ".".join(map(str, FIRST_WITH_UPDATE))
        yield wrong(f"Podman {version} cannot change limits", f"upgrade to Podman {oldest} or later")


def judge_host(host: dict[str, Any], cgroups: Cgroups, *, running: bool = False) -> Iterator[Finding]:
    """Judge Podman's report of its host: the runtime, and whether a user may set limits at all.

    `running`: containers run. Podman updates each with the runtime that created it, whatever the default is.
    """
    rootless = is_rootless(host)
    if not keeps_events(host):
        yield wrong(NO_EVENTS, NO_EVENTS_REMEDY)
    if cgroups.hybrid and oci_runtime(host)[0] == "crun":
        remedy = 'apt-get install runc; set runtime = "runc" under [engine] of /etc/containers/containers.conf'
        text = "crun cannot create containers where cgroup v1 and v2 are mixed"
        yield note(f"{text}; those that run are not affected", remedy) if running else wrong(text, remedy)
    if cgroups.version == 0:
        yield wrong(NOT_MOUNTED, NOT_MOUNTED_REMEDY)
    elif cgroups.version == 1 and rootless:
        remedy = "run Podman and the agent as root, or boot with systemd.unified_cgroup_hierarchy=1"
        yield wrong("without root, limits need cgroup v2, and this machine has v1", remedy)
    elif cgroups.version == 2:
        # The check of the kernel reports what it lacks.
        controllers = {*(host.get("cgroupControllers") or ()), *cgroups.unsupported}
        yield from _judge_controllers(controllers, rootless=rootless)


def _judge_controllers(controllers: set[str], *, rootless: bool) -> Iterator[Finding]:
    remedy = (
        "mkdir -p /etc/systemd/system/user@.service.d && "
        "printf '[Service]\\nDelegate=cpu cpuset io memory pids\\n' "
        "> /etc/systemd/system/user@.service.d/delegate.conf && systemctl daemon-reload, then log in again"
        if rootless
        else "enable them for the slices above: see cgroup.subtree_control in /sys/fs/cgroup"
    )
    if missing := [name for name in ("cpu", "memory") if name not in controllers]:
        yield wrong(f"cgroup controllers not delegated: {', '.join(missing)}", remedy)
    elif "cpuset" not in controllers:
        yield note("cgroup controller cpuset not delegated: CPU affinity cannot be changed", remedy)


def judge_ulimits(version: str, root: Path = Path("/")) -> Iterator[Finding]:
    """Whether a plain `podman run` fails on this machine, as it does on many nested ones."""
    if os.geteuid() != 0 or version_in(version) >= (5,) or _sets_ulimits(root):
        return
    status = (root / "proc/self/status").read_text(encoding="utf-8", errors="replace")
    may_raise = int(status.partition("CapBnd:")[2].split()[0], 16) & CAP_SYS_RESOURCE
    if not may_raise and resource.getrlimit(resource.RLIMIT_NOFILE)[1] < DEFAULT_OPEN_FILES:
        folder = "/etc/containers/containers.conf.d"
        yield note(
            "`podman run` fails here (setrlimit RLIMIT_NOFILE, or rlimit type 7): root may not raise its limits",
            f"mkdir -p {folder} && printf '[containers]\\ndefault_ulimits = []\\n' > {folder}/ulimits.conf",
        )


def _sets_ulimits(root: Path) -> bool:
    """Whether one of the files that Podman reads its configuration from has `default_ulimits`."""
    files = [root / f"{folder}/containers/containers.conf" for folder in ("usr/share", "etc")]
    files += (root / "etc/containers/containers.conf.d").glob("*.conf")
    for file in [Path(named)] if (named := os.environ.get("CONTAINERS_CONF")) else files:
        with suppress(OSError, ValueError):
            if "default_ulimits" in tomllib.loads(file.read_text(encoding="utf-8")).get("containers", {}):
                return True
    return False


def judge_sight(running: Mapping[str, int], root: Path = Path("/")) -> Iterator[Finding]:
    """Whether an agent here would see the containers. `running`: process ids by container id."""
    names = [
        text
        for kind, (text, number) in _FIRST_NAMESPACES.items()
        if (link := root / "proc/self/ns" / kind).is_symlink() and str(link.readlink()) != f"{kind}:[{number}]"
    ]
    if names and not any(_sees(root, *one) for one in running.items()):
        sight = "does not see Podman's" if running else "sees containers only if Podman runs in it, too"
        text = f"this runs in a container with its own {' and '.join(names)}; an agent here {sight}"
        yield note(text, "run the agent in the host's: podman run --pid=host --cgroupns=host")


def _sees(root: Path, container_id: str, pid: int) -> bool:
    try:
        return container_id in (root / f"proc/{pid}/cgroup").read_text(encoding="utf-8")
    except OSError:
        return False
