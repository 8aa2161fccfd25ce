"""On cgroup v2 a container's counters vanish with it. Its slice still shows whether any limit ran out."""

import shutil
import time
from contextlib import closing

import pytest

from components.node_agent.oom.causes import Machine
from tests.node_agent.cgroup.test_cgroups import CONTAINER, SYSTEMD, crun_with_systemd
from tests.node_agent.podman.quadlet.test_units import UNIT, quadlet


@pytest.mark.parametrize(("ooms", "causes"), [(0, ["NODE"]), (1, ["NODE", "CONTAINER"])])
def test_a_kill_is_the_nodes_if_no_limit_ran_out_since_a_neighbours_kill(tmp_path, ooms, causes):
    def count(ooms, kills):
        tree.cgroup("machine.slice", memory__events=f"oom {ooms}\noom_kill {kills}")
        tree.write("proc/vmstat", f"\nallocstall_normal {kills}\noom_kill {kills}\n")
        machine.oom_kills()

    tree = crun_with_systemd(tmp_path, {"memory__events": "oom 0\noom_kill 0"}, {})
    with closing(Machine(tree.reader().cgroups, tmp_path)) as machine:
        count(0, 0)
        witness = machine.witness(CONTAINER)
        count(1, 1)
        witness.refresh()
        tree.cgroup(SYSTEMD, memory__events=f"oom {ooms}\noom_kill 1")
        shutil.rmtree(tmp_path / "sys/fs/cgroup" / SYSTEMD)
        count(1 + ooms, 2)
        assert [one.cause for one in witness.suspects(time.time() + 1, 0)] == causes


@pytest.mark.parametrize(("scaled", "suspect"), [(True, ("CONTAINER", None)), (False, ("PARENT", 64))])
def test_the_limit_of_a_scaled_unit_is_the_workloads_own(tmp_path, scaled, suspect):
    def count(ooms):
        for file in ("memory.events", "memory.events.local"):
            (tmp_path / "sys/fs/cgroup" / UNIT / file).write_text(f"oom {ooms}\noom_kill {ooms}\n")

    kernel = quadlet(tmp_path, {"memory__max": str(64 << 20)}, {"memory__events": "oom 0\noom_kill 0"})
    count(0)
    with closing(Machine(kernel.cgroups, tmp_path)) as machine:
        witness = machine.witness(CONTAINER, lambda _: scaled)
        count(1)
        assert witness.suspects(time.time(), 0) == [suspect]
