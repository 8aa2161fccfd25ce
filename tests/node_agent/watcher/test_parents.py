"""Raises inside a pod or slice with a limit, and the answer when there is no more to give."""

import math

import pytest

from components.node_agent.permit import refusals as refusing
from components.node_agent.scheduler.permit import NodePermit
from components.node_agent.scheduler.plan import CPU, MEMORY
from tests.node_agent.watcher.node import Node, plan_of


def in_pod(node, name, size, *, memory=None, used=10.0, cpu=None):
    """Without `memory`, the member has no limits of its own, and is reported with those of its pod."""
    parents = {"pod": {MEMORY: size} | ({CPU: cpu} if cpu else {})}
    if memory:
        cgroup = node.add(name, memory=memory, parents=parents)
    else:
        cgroup = node.add(name, cpu=cpu or 0, memory=size, permitted=False, parents=parents)
        cgroup.limit, cgroup.limits[CPU] = lambda _name: None, 10_000
    cgroup.used = used
    return cgroup


def refusals(node):
    return node.watcher.take_refusals()


def blocked(node):
    members = {key: one | {"limits": node.cgroups[key].limits} for key, one in node.members.items()}
    used = {key: math.ceil(cgroup.used) for key, cgroup in node.cgroups.items()}
    found = refusing.blocked(NodePermit.from_plan(plan_of(node.size, members)), used)
    return {one.workload_id: (one.bound, one.holders) for one in found if one.limit == MEMORY}


def test_an_infra_container_counts_with_its_usage_even_if_the_pod_fills_the_node():
    node = Node(memory=512)
    in_pod(node, "infra", 512, used=0.2)
    in_pod(node, "app", 512, memory=64)
    assert blocked(node) == {}
    assert node.grow("app", 200, 100)
    assert refusals(node) == []


def test_a_member_without_a_limit_keeps_its_usage_and_a_margin():
    node = Node()
    in_pod(node, "store", 300, used=160)
    in_pod(node, "app", 300, memory=64)
    assert not node.grow("app", 250, 100)
    (refusal,) = refusals(node)
    assert node.limits(MEMORY)["app"] == refusal["attainable"] == 120 < refusal["needed"]
    assert [refusal[key] for key in ("bound", "parent", "size")] == ["PARENT", "pod", 300]
    assert refusal["holders"] == {"store": 180}


def test_an_unused_raise_goes_back_when_a_member_without_a_limit_grows():
    node = Node()
    store, app = in_pod(node, "store", 300), in_pod(node, "app", 300, memory=64)
    assert node.grow("app", 200, 100)
    app.used, store.used = 20, 160
    node.run(1)
    assert node.limits(MEMORY)["app"] == 120
    store.used = 165
    node.run(1)
    assert node.limits(MEMORY)["app"] == 120, "small changes of the usage move no limit"


def test_in_an_overcommitted_pod_a_raise_gets_what_the_members_really_leave_but_no_other_raise():
    node = Node()
    for name, memory in (("app", 64), ("map", 64), ("big", 256)):
        in_pod(node, name, 300, memory=memory, used=32)
    assert node.grow("app", 120, 100)
    assert not node.grow("map", 250, 100)
    limits = node.limits(MEMORY)
    assert limits["app"] == 120 + 4, "it keeps a third of its margin"
    assert limits["app"] + limits["map"] == 300 - 36


def test_cpu_is_raised_beside_an_infra_container_up_to_what_a_busy_member_leaves():
    node = Node()
    in_pod(node, "infra", 512, cpu=1000)
    in_pod(node, "job", 512, cpu=1000).load = 400
    node.members["job"]["started_at"] = node.now
    node.install()
    node.run(1)
    in_pod(node, "web", 512, memory=64, cpu=1000).load = 900
    node.run(2)
    assert 500 <= node.limits(CPU)["web"] <= 550
    (refusal,) = refusals(node)
    assert (refusal["limit"], refusal["bound"], next(iter(refusal["holders"]))) == (CPU, "PARENT", "job")


def test_a_raise_in_a_pod_that_is_larger_than_the_machine_ends_at_the_real_memory():
    node = Node(memory=4096)
    node.terms, node.machine_mib = {"host_margin": 20}, 200
    in_pod(node, "infra", 4096, used=1)
    in_pod(node, "app", 4096, memory=64)
    assert not node.grow("app", 250, 100)
    assert (node.limits(MEMORY)["app"], refusals(node)[0]["bound"]) == (175, "HOST")


@pytest.mark.parametrize(
    ("size", "terms", "most", "bound", "limit"),
    [(300, {}, 512, "NODE", 200), (300, {"kept_for_host": 50}, 512, "HOST", 200), (900, {}, 150, "MAXIMUM", 150)],
)
def test_a_refusal_names_its_bound(size, terms, most, bound, limit):
    node = Node(memory=size)
    node.terms = terms
    node.add("other", memory=100, permitted=False)
    node.add("app", most={MEMORY: most})
    node.grow("app", 250, 2000 if bound == "MAXIMUM" else 100)
    (refusal,) = refusals(node)
    assert (refusal["bound"], refusal["attainable"]) == (bound, limit)
    assert refusal["holders"] == ({} if bound == "MAXIMUM" else {"other": 100})


def test_a_peak_that_neighbours_can_serve_is_not_refused():
    node = Node(memory=400)
    idle = node.add("idle")
    node.add("app")
    node.grow("idle", 200, 100)
    idle.used = 10
    assert node.grow("app", 200, 100)
    assert refusals(node) == []


def test_baselines_that_fill_a_pod_block_each_member_before_any_peak():
    node = Node()
    in_pod(node, "infra", 128, used=0.2)
    for name in ("app", "map"):
        in_pod(node, name, 128, memory=64)
    node.add("outside")
    assert blocked(node) == {
        "app": ("PARENT", {"map": 64, "infra": 5}),
        "map": ("PARENT", {"app": 64, "infra": 5}),
    }


def test_a_raise_that_can_be_taken_back_blocks_nobody():
    node = Node(memory=192)
    node.add("app")
    node.add("map")
    node.grow("app", 100, 100)
    assert (node.limits(MEMORY), blocked(node)) == ({"app": 128, "map": 64}, {})
