"""Which limits this kernel cannot enforce, which signs of a shortage it does not count, and its slower cores."""

from pathlib import Path

from components.node_agent.cgroup.kinds import CONTROLLERS
from components.node_agent.cgroup.paths import Cgroups
from components.node_agent.cgroup.support import Missing, missing_features
from components.node_agent.runtime import QueryFailedError
from components.tools.cli.doctor.checks import Finding, note, wrong
from schemas.limits import ROOMS, format_cpuset


def check_kernel(root: Path = Path("/")) -> list[Finding]:
    """One finding for each missing feature. Without limits of CPU or memory it is wrong, otherwise a note."""
    limits: dict[Missing, list[str]] = {}
    for limit, missing in missing_here(root).items():
        limits.setdefault(missing, []).append(limit)
    found = []
    for missing, names in limits.items():
        finding = note if ROOMS.keys().isdisjoint(names) else wrong
        found.append(finding(f"{missing.cause}, so {', '.join(names)} cannot be changed", missing.remedy))
    return found + check_counters(root) + check_cores(root)


def missing_here(root: Path) -> dict[str, Missing]:
    """What the kernel lacks, by the name of the limit."""
    try:
        return missing_features(Cgroups(root, CONTROLLERS), root)
    except QueryFailedError:
        return {}  # the check of Podman reports it


def check_counters(root: Path = Path("/")) -> list[Finding]:
    """A note for each counter that is missing."""
    try:
        cgroups = Cgroups(root, CONTROLLERS)
    except QueryFailedError:
        return []  # the check of Podman reports it
    found = []
    has_psi = cgroups.version == 2 and _text(root / "proc/pressure/cpu")
    if not has_psi and _text(root / "proc/self/schedstat") in ("", "0 0 0"):
        text = "cannot see whether a container waits for a processor, so busy neighbours are not found"
        found.append(note(text, "use cgroup v2 and boot with psi=1, or a kernel with CONFIG_SCHEDSTATS"))
    if cgroups.version == 1:
        memory = Path(str(cgroups.root_directory("memory")))
        if "workingset_refault" not in _text(memory / "memory.stat"):
            text = "cannot see whether a container rereads files from disk, so a starved page cache is not raised"
            found.append(note(text, "boot with systemd.unified_cgroup_hierarchy=1, or use a newer kernel"))
    return found


def check_cores(root: Path) -> list[Finding]:
    """A note if the cores are unequal. Only kernels that know their speeds have `cpu_capacity`."""
    cores: dict[int, list[str]] = {}
    for file in root.glob("sys/devices/system/cpu/cpu[0-9]*/cpu_capacity"):
        if (capacity := _text(file)).isdigit():
            cores.setdefault(int(capacity), []).append(file.parent.name.removeprefix("cpu"))
    if len(cores) < 2:
        return []
    *slower, fastest = (f"{format_cpuset(','.join(cores[one]))} (cpu_capacity {one})" for one in sorted(cores))
    text = f"the processors {' and '.join(slower)} are slower than {fastest}, and a CPU limit counts only time"
    return [note(text, "pin a service that must be on time to cores of one kind, with --cpuset-cpus")]


def _text(path: Path) -> str:
    try:
        return path.read_text(encoding="ascii").strip()
    except OSError:
        return ""
