"""What the agent's pool must still know at its first permit."""

import pytest

from components.common.clock_steps import age_ms
from components.node_agent.observing.observe import ContainerSample, Observation
from components.node_agent.permit.planning import Planner
from components.node_agent.permit.supervisor import WatcherHealth
from components.node_agent.watcher.plan import MEMORY
from schemas.instant import Permit
from schemas.limits import Amount, Limits
from tests.fixtures.simulated import FaultyRuntime
from tests.integration.test_instant import SmallNode
from tests.node_agent.watcher.node import Node, plan_of, running

SIZE = Amount(cpu=2000, memory=300)
PERMIT = Permit(node="n", boot_id=1, generation=1, valid_ms=1000, seq=1, ceiling=SIZE, grantable=SIZE)


@pytest.mark.parametrize(("has_ended", "limit"), [(False, 100), (True, 128)])
def test_an_update_from_before_the_first_permit_keeps_its_capacity(has_ended, limit):
    node = Node(memory=300)
    node.add("app")
    node.add("other", permitted=False)
    pool = node.new_agent(in_use=False)
    pool.claim(running("other"), Limits(memory_limit=200))
    if has_ended:
        pool.release(running("other"))
    pool.install(plan_of(node.size, node.members))
    node.grow("app", 99, 100)
    assert node.limits(MEMORY)["app"] == limit


def test_a_new_agent_keeps_the_capacity_and_the_instant_changes_of_a_container_that_it_cannot_read():
    node = Node(memory=300)
    node.add("app")
    node.grow("app", 100, 100)
    pool = node.new_agent(in_use=True)
    seen = Observation(1, node.now, (ContainerSample(running("app")),), SIZE)
    plan = Planner(FaultyRuntime(), pool).plan(PERMIT, seen, 1000).plan
    pool.install(plan)
    assert plan["members"]["app"]["most"] == {}
    assert pool.instant_parts({"app": Limits(memory_limit=128)})["app"].limits == Limits(memory_limit=128)


def test_a_plan_that_cannot_be_read_does_not_prevent_the_next_one():
    def missing():
        raise FileNotFoundError

    node = Node()
    node.add("app")
    node.files.load_plan = missing
    assert node.new_agent(in_use=True).members() == {}


@pytest.mark.parametrize("repeated", [128, 256])
def test_a_late_update_does_not_bring_back_any_raise_of_an_earlier_run(repeated):
    node = Node(memory=1000)
    node.add("app")
    pool = node.new_agent(in_use=True)
    pool.install(plan_of(node.size, node.members))
    for used, limit in ((100, 128), (200, 256)):
        node.grow("app", used, 100)
        assert pool.instant_parts({"app": Limits()})["app"].limits.memory_limit == limit
    node.cgroups["app"].limits[MEMORY] = 64
    late = Limits(memory_limit=repeated)
    assert pool.claim(running("app"), late, late).target.memory_limit == 64


def test_the_agent_is_unhealthy_while_its_watcher_does_not_work():
    car = SmallNode()
    car.serve("app")
    car.wait(2)
    for problem in ("the watcher hangs", None):
        car.components[-1].handle(WatcherHealth(problem), car.now)
        assert car.components[-1].problem == problem


def test_a_start_that_the_clock_was_set_back_behind_has_no_age():
    assert [age_ms(started_at, 10**6) for started_at in (0, 10**6 - 5, 10**6 + 5, 10**9)] == [None, 5, 0, None]
