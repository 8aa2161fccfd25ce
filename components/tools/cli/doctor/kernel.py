"""Which signs of a shortage this kernel does not count."""

from pathlib import Path

from components.node_agent.cgroup.kinds import CONTROLLERS
from components.node_agent.cgroup.paths import Cgroups
from components.node_agent.runtime import QueryFailedError
from components.tools.cli.doctor.checks import Finding, note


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
        memory, cpu = (Path(str(cgroups.root_directory(name))) for name in ("memory", "cpu"))
        if "workingset_refault" not in _text(memory / "memory.stat"):
            text = "cannot see whether a container rereads files from disk, so a starved page cache is not raised"
            found.append(note(text, "boot with systemd.unified_cgroup_hierarchy=1, or use a newer kernel"))
        if not _text(cpu / "cpu.cfs_quota_us"):
            found.append(note("this kernel has no CPU limits", "use a kernel with CONFIG_CFS_BANDWIDTH"))
    return found


def _text(path: Path) -> str:
    try:
        return path.read_text(encoding="ascii").strip()
    except OSError:
        return ""
