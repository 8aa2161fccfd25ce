"""The permit has the watcher make room for a waiting action only if that can succeed."""

import pytest

from schemas.limits import Amount, Limits
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.instant import (
    CpuBounds,
    InstantBounds,
    LimitStatus,
    MemoryBounds,
    NodeLimits,
    Permit,
    PermitRequest,
)
from tests.resource_manager.bench import NODE, container


def bounds(name, **fields):
    return InstantBounds(workload_id=name, runtime_id=f"{name}-id-1", most=Limits(cpu_limit=7000), **fields)


def owed(bench, *workloads, **asked):
    bench.deliver(PermitRequest(node=NODE, workloads=workloads, owed=asked))
    return bench.only(Permit).owed or {}


def states(bench, name, in_force, lowest, boot_id=None, **others):
    """The agent says that it would lower a limit to `lowest` for a manual action."""
    fields = {"workload_id": name, "runtime_id": f"{name}-id-1", "limit": "cpu_limit", "condition": "STEADY"}
    fields |= {"in_force": in_force, "lowest_safe": in_force, "lowest_for_manual": lowest}
    status = LimitStatus(**fields | others)
    bench.deliver(NodeLimits(node=NODE, boot_id=boot_id or bench.boot_id, limits=[status]))


def cpu(limit):
    return Limits(cpu_limit=limit)


@pytest.mark.parametrize(("limit", "is_owed"), [(4000, True), (4001, False)])
def test_what_is_free_is_owed_and_no_baseline_of_another(bench, limit, is_owed):
    assert owed(bench, cam=cpu(limit)) == ({"cam": cpu(limit)} if is_owed else {})


@pytest.mark.parametrize(
    ("lowest", "limit", "is_owed"),
    [(3000, 4000, True), (3000, 4001, False), (5000, 4000, False), (1000, 6000, True)],
)
def test_what_the_agent_would_take_from_a_neighbour_counts_as_room(bench, lowest, limit, is_owed):
    bench.scaled("a-1", "nav", cpu_limit=5000)
    states(bench, "nav", 5000, lowest)
    assert bool(owed(bench, bounds("nav", least_cpu=3000, cpu=CpuBounds()), cam=cpu(limit))) == is_owed


@pytest.mark.parametrize("other", [{"boot_id": 99}, {"runtime_id": "an earlier container"}])
def test_the_status_of_another_boot_or_container_does_not_count(bench, other):
    bench.scaled("a-1", "nav", cpu_limit=5000)
    states(bench, "nav", 5000, 3000, **other)
    assert owed(bench, cam=cpu(4000)) == {}


@pytest.mark.parametrize(("by_hand", "is_owed"), [(False, True), (True, False)])
def test_what_is_allocated_above_a_status_counts_as_room_unless_it_is_a_new_baseline(bench, by_hand, is_owed):
    bench.purpose = {"manual": by_hand}
    bench.scaled("a-1", "nav", cpu_limit=5000)
    states(bench, "nav", 3000, 3000, condition="BLOCKED")
    assert bool(owed(bench, cam=cpu(4000))) == is_owed


def test_a_status_that_arrives_while_an_action_waits_changes_the_permit(bench):
    bench.scaled("a-1", "nav", cpu_limit=5000)
    assert owed(bench, cam=cpu(4000)) == {}
    states(bench, "nav", 5000, 3000)
    assert bench.only(Permit).owed == {"cam": cpu(4000)}


def test_a_workloads_own_raise_is_no_room_for_it(scaled):
    states(scaled, "cam", 4000, 2000)
    assert owed(scaled, bounds("cam", least_cpu=2000, cpu=CpuBounds()), cam=cpu(4001)) == {}


@pytest.mark.parametrize(("unused", "is_owed"), [(1000, True), (999, False)])
def test_only_memory_that_is_unused_counts(bench, unused, is_owed):
    free = bench.capacity().available.memory
    states(bench, "nav", 2048, 2048 - unused, limit="memory_limit")
    nav = bounds("nav", memory=MemoryBounds(floor=1024))
    assert bool(owed(bench, nav, cam=Limits(memory_limit=1024 + free + 1000))) == is_owed


def test_of_two_actions_for_the_same_room_one_is_owed_it(bench):
    assert len(owed(bench, cam=cpu(3500), nav=cpu(4500))) == 1


@pytest.mark.parametrize(("raised", "asked"), [("cam", (3600, 4000)), ("nav", (3000, 4600))])
def test_the_raise_of_a_workload_that_is_owed_more_is_no_room_for_another(bench, raised, asked):
    least = {"cam": 2000, "nav": 3000}[raised]
    bench.scaled("a-1", raised, cpu_limit=least + 1500)
    states(bench, raised, least + 1500, least)
    found = owed(bench, bounds(raised, least_cpu=least, cpu=CpuBounds()), cam=cpu(asked[0]), nav=cpu(asked[1]))
    assert len(found) == 1


@pytest.mark.parametrize(("limit", "is_owed"), [(4000, True), (4001, False)])
def test_a_stopped_neighbour_gives_its_raise_but_not_its_baseline(bench, limit, is_owed):
    bench.purpose = {"manual": False}
    bench.scaled("a-1", "nav", cpu_limit=5000)
    bench.snapshot(container("cam"), container("nav", 5000, 2048, running=False, exit_code=137, oom_killed=True))
    assert bool(owed(bench, cam=cpu(limit))) == is_owed


def test_the_capacity_says_what_a_stopped_container_can_get(bench):
    bench.purpose = {"manual": False}
    bench.scaled("a-1", "nav", cpu_limit=5000, memory_limit=4096)
    assert bench.capacity().for_starts is None

    bench.snapshot(container("cam", running=False, exit_code=137, oom_killed=True), container("nav", 5000, 4096))
    free = bench.capacity().available
    assert bench.capacity().for_starts == free

    states(bench, "nav", 5000, 4000)
    assert bench.capacity().for_starts == free + Amount(cpu=1000)
    states(bench, "nav", 4096, 1000, limit="memory_limit", lowest_safe=3000)
    assert bench.capacity().for_starts == free + Amount(memory=1096)


def test_a_stopped_container_cannot_count_on_the_baseline_of_a_lender(bench):
    bench.snapshot(container("cam", running=False, exit_code=137, oom_killed=True), container("nav", 3000, 2048))
    states(bench, "nav", 3000, 500)
    assert bench.capacity().for_starts == bench.capacity().available


def test_a_stopped_container_can_get_the_preallocation_of_a_neighbour(bench):
    bench.snapshot(container("cam", running=False, exit_code=137, oom_killed=True), container("nav", 3000, 2048))
    limits = {"baseline": Limits(memory_limit=1024), "demand": Limits(), "given": Limits(memory_limit=2048)}
    plan = {"priority": 50, "extra": Amount(), "preallocated": Amount(memory=1024), **limits}
    bench.deliver(WorkloadDemand(node=NODE, workload_id="nav", **plan))
    assert bench.capacity().for_starts == bench.capacity().available + Amount(memory=1024)


@pytest.mark.parametrize(("manual", "least"), [(True, 3500), (False, 2000)])
def test_the_watcher_may_not_take_what_a_manual_action_is_setting(bench, manual, least):
    bench.purpose = {"manual": manual}
    bench.recorded(cpu_limit=3500)
    owed(bench, bounds("cam", least_cpu=2000, cpu=CpuBounds()))
    assert bench.only(Permit).workloads[0].least_cpu == least
