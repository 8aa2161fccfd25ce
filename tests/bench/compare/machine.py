"""What surrounds the containers of a run: busy processors, and a node with little memory."""

import contextlib
import os
import subprocess

from tests.bench.drive.contenders import CPUS
from tests.bench.drive.counters import CGROUP_V1
from tests.fixtures.podman import CGROUPS

SHARED_MIB = 320
"""A small node has this much memory beyond the created limits."""


def small_node(mib):
    """The sections that tell piriscale the node's memory. The machine's own processes are not part of that."""
    return {"node_agent": {"capacity": {"memory": mib}}, "resource_manager": {"reserved": {"memory": 0}}}


@contextlib.contextmanager
def busy_processors():
    """One process for each processor spins outside any container, at the usual priority."""
    with contextlib.ExitStack() as stack:
        for _ in range(CPUS):
            stack.callback(stack.enter_context(subprocess.Popen(["sha256sum", "/dev/zero"])).kill)
        yield


@contextlib.contextmanager
def bounded_parent(mib):
    """The option of `podman run` that puts a container below a new cgroup with this memory, and no swap."""
    name = f"piriscale-bench-{os.getpid()}"
    directory = CGROUPS / "memory" / name if CGROUP_V1 else CGROUPS / name
    limit, swap = ("limit_in_bytes", "memsw.limit_in_bytes") if CGROUP_V1 else ("max", "swap.max")
    directory.mkdir()
    try:
        (directory / f"memory.{limit}").write_text(str(mib << 20))
        if (file := directory / f"memory.{swap}").exists():
            file.write_text(str(mib << 20 if CGROUP_V1 else 0))
        yield f"--cgroup-parent=/{name}"
    finally:
        for top in [*CGROUPS.glob(f"*/{name}"), *CGROUPS.glob(name)]:  # Podman made it in each hierarchy
            for folder, _, _ in os.walk(top, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(folder)  # noqa: PTH106 - os.walk gives strings
