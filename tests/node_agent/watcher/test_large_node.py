"""The watcher sees no peak while it reads, so no single look may read the usage of hundreds of containers."""

import pytest

from components.node_agent.watcher.plan import MEMORY
from tests.node_agent.watcher.node import STEP_S, FakeCgroup, Node

SERVICES = 100


@pytest.fixture
def node():
    node = Node(cpu=100_000, memory=100_000)
    for number in range(SERVICES):
        node.add(f"s{number}")
    node.run(1)
    return node


@pytest.fixture
def read(node, monkeypatch):
    """The containers whose usage has been read."""
    found, memory = set(), FakeCgroup.memory
    monkeypatch.setattr(FakeCgroup, "memory", lambda cgroup: found.add(id(cgroup)) or memory(cgroup))
    return found


def test_a_peak_during_a_new_plan_does_not_wait_for_the_sleeping_containers(node, read):
    node.add("new")
    node.cgroups["s99"].used = 60
    node.run(STEP_S)
    assert node.limits(MEMORY)["s99"] > 64
    assert id(node.cgroups["new"]) in read
    assert len(read) < SERVICES / 5


def test_all_sleeping_containers_get_their_turn_while_plans_keep_coming(node, read):
    node.run(0.1, node.install)
    assert len(read) == SERVICES


def test_a_raise_on_a_full_machine_reads_only_the_neighbours_whose_memory_has_changed(node, read):
    node.terms, node.machine_mib = {"host_margin": 0}, 64 * SERVICES + 40
    node.install()
    node.run(1)
    read.clear()
    swapped_out = node.cgroups["s1"]
    swapped_out.used, swapped_out.seen = 2, (2, 0)
    node.cgroups["s0"].used = 60
    node.run(0.05)
    assert node.limits(MEMORY)["s0"] == 64 + 40
    assert read == {id(node.cgroups["s0"]), id(swapped_out)}
