"""Who gives memory to whom, and when a raise returns."""

import pytest

from components.node_agent.scheduler.plan import MEMORY
from tests.node_agent.watcher.node import STEP_S, Node


def full_node(**usage):
    """`app` has 64 MiB. Each other container has been raised to 256 MiB, and nothing is free."""
    node = Node(memory=64 + 256 * len(usage))
    node.add("app")
    for name, used in usage.items():
        node.add(name)
        assert node.grow(name, 130, 500)
        node.cgroups[name].used = used
    node.run(0.3)
    return node


def test_the_largest_surplus_gives_and_only_for_the_need():
    node = full_node(busy=130, idle=10)
    assert node.grow("app", 70, 100)
    assert node.limits(MEMORY) == {"app": 90, "busy": 256, "idle": 230}


@pytest.mark.parametrize(
    ("used", "unwritten", "keeps"), [(10, 0, 64), (130, 0, 134), (130, 40, 174), (253, 0, 256)]
)
def test_a_donor_keeps_its_floor_and_its_usage_with_a_third_of_its_margin(used, unwritten, keeps):
    node = full_node(donor=used)
    node.cgroups["donor"].unwritten = unwritten
    assert not node.grow("app", 300, 200)
    assert node.limits(MEMORY) == {"app": 320 - keeps, "donor": keeps}


def nearly_full_node():
    """Three donors rest at 130 MiB. `app` has grown to 412 MiB, which fits only because they gave margins."""
    node = full_node(a=130, b=130, c=130)
    node.members["app"]["most"] = {MEMORY: 1024}
    node.install()
    assert node.grow("app", 412, 400)
    assert max(node.limits(MEMORY)[name] for name in "abc") < 130 + 12
    return node


@pytest.mark.parametrize("donor", ["a", "b", "c"])
def test_a_donor_that_has_given_its_margin_grows_again_and_is_not_killed_instead(donor):
    node = nearly_full_node()
    assert node.grow(donor, 142, 200)


@pytest.mark.parametrize(("earlier", "keeps"), [(130, 134), (135, 139), (139, 142), (200, 134)])
def test_a_donor_keeps_the_part_of_its_margin_that_its_usage_comes_back_to(earlier, keeps):
    node = full_node(donor=130)
    for used in (earlier, 130):
        node.cgroups["donor"].used = used
        node.run(0.3)
    assert not node.grow("app", 300, 20)
    assert node.limits(MEMORY)["donor"] == keeps


def test_donors_get_their_margins_back_when_the_peak_has_ended():
    node = nearly_full_node()
    node.watcher.take_refusals()
    node.run(2)
    changes = len(node.reports)
    node.run(2)
    assert len(node.reports) == changes, "margins do not move to and fro"
    assert not node.watcher.take_refusals(), "a donor that does not grow is refused nothing"

    node.cgroups["app"].used = 10
    node.run(0.6)
    assert [node.limits(MEMORY)[name] for name in "abc"] == [142, 142, 142]


def test_the_decrease_of_a_donor_whose_counters_show_no_usage_is_reported():
    node = full_node(idle=0)
    assert node.grow("app", 70, 100)
    assert {one["used_memory"] for one in node.reports if one.get("for_workload") == "app"} == {1}


def test_a_donor_is_raised_again_at_once():
    node = full_node(donor=10)
    assert node.grow("app", 240, 800)
    node.cgroups["app"].used = 10
    assert node.grow("donor", 240, 800)


def test_a_container_gives_nothing_while_podman_may_write_its_limit():
    node = full_node(donor=10)
    node.claim("donor", cpu_limit=400)
    assert not node.grow("app", 100, 100)


def test_the_next_donor_gives_if_the_kernel_refuses_a_decrease():
    def refuse(_name, _value):
        raise OSError("busy")

    node = full_node(first=10, second=130)
    node.cgroups["first"].set_limit = refuse
    assert node.grow("app", 150, 200)
    assert node.unrecorded("first") == {MEMORY: 256}


@pytest.mark.parametrize("winner", ["a", "b"])
def test_the_higher_priority_gets_the_last_memory(winner):
    def grow():
        for one in node.cgroups.values():
            one.used = min(60, one.used + 100 * STEP_S)

    node = Node(memory=2 * 64 + 4)
    for name in "ab":
        node.add(name, priority=90 if name == winner else 10)
    node.run(1, grow)
    assert node.limits(MEMORY)[winner] == 68


@pytest.mark.parametrize(("used", "limit"), [(10, 64), (100, 128), (120, 256)])
def test_a_raise_steps_back_only_as_far_as_leaves_room(used, limit):
    node = full_node(donor=used)
    node.members["donor"]["restore_after_s"] = 2.0
    node.install()
    node.run(1)
    assert node.limits(MEMORY)["donor"] == 256
    node.run(5)
    assert node.limits(MEMORY)["donor"] == limit


def test_a_raise_does_not_step_back_while_the_next_peak_grows():
    node = full_node(donor=10)
    node.run(6)
    node.members["donor"]["restore_after_s"] = 7.0
    node.install()
    assert node.grow("donor", 100, 100)
    assert node.limits(MEMORY)["donor"] == 256


def test_a_raise_leaves_the_host_its_margin_even_if_all_limits_are_filled():
    node = Node(memory=4000)
    node.terms["host_margin"], node.machine_mib = 100, 1300
    node.add("store", memory=1000, permitted=False).used = 900
    leak = node.add("leak", memory=128)
    assert not node.grow("leak", 500, 200)
    assert leak.limits[MEMORY] == 200
    leak.used, node.machine_mib = 10, 900
    node.run(1)
    assert leak.limits[MEMORY] == 128, "the host has grown, so the unused raise goes back"


@pytest.mark.parametrize("permitted", [True, False])
def test_sleeping_containers_are_not_read_beside_a_busy_one(permitted):
    node = Node()
    node.add("busy", permitted=permitted).load = 100
    sleeper = node.add("sleeper")
    node.run(0.5)
    polls = sleeper.polls
    node.run(2)
    assert sleeper.polls == polls
    assert node.grow("sleeper", 200, 1000)
