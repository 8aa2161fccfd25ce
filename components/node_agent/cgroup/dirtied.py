"""The pages that the machine has written to files. No cgroup counts its own on every kernel."""

from contextlib import suppress

from components.node_agent.cgroup.paths import read_text


def dirtied_pages(proc: str) -> int:
    """The count since the boot, which is an upper bound for any one container; 0: it is not known."""
    with suppress(OSError, ValueError):
        return int(read_text(f"{proc}/vmstat").partition("nr_dirtied ")[2].partition("\n")[0])
    return 0
