"""Containers that have come and gone cost no work while nothing happens."""

from unittest.mock import patch

from components.policy_manager.handlers import node_pass
from components.resource_manager.reports import permits
from tests.integration.status import needs
from tests.integration.test_instant import SmallNode
from tests.integration.vehicle import NODE


def after_a_raised_job():
    car = SmallNode()
    car.serve("app", "job")
    assert car.peak("job", 100)
    car.wait(7)
    car.runtime.remove("job")
    del car.needs["job"]
    car.wait(70)
    return car


def counting(module, name):
    return patch.object(module, name, wraps=getattr(module, name))


def test_a_hold_does_not_make_the_node_be_planned_each_second():
    car = after_a_raised_job()
    with counting(node_pass, "reconcile") as plans, counting(permits, "_grant") as grants:
        car.wait(30)
    assert car.state("job").desired.memory_limit > 64
    assert (plans.call_count <= 5, grants.call_count <= 5) == (True, True)


def test_after_its_hold_a_workload_is_not_planned_with_its_neighbours():
    car = after_a_raised_job()
    car.wait(300)
    with counting(node_pass, "reconcile") as plans:
        assert car.peak("app", 100)
        car.wait(2)
    assert {one.name for call in plans.call_args_list for one in call.args[1]} == {"app"}


def with_a_hold_taken(peak=200):
    car = SmallNode(memory=400)
    car.serve("app", "job")
    assert car.peak("job", 200)
    car.wait(7)
    car.runtime.remove("job")
    del car.needs["job"]
    car.changed()
    car.wait(1)
    assert car.peak("app", peak)
    car.wait(3)
    return car


def test_a_hold_lowers_no_raise_while_the_permit_lacks_its_workload_as_during_a_restart():
    car = with_a_hold_taken(peak=130)
    car.wait(7)
    status = car.retained[f"node/{NODE}/permit/status"]
    car.publish(status.model_copy(update={"workloads": ()}))
    car.wait(3)
    assert car.memory("app") == 256


def test_the_hold_of_a_removed_container_does_not_make_the_node_overcommitted():
    car = with_a_hold_taken()
    capacity = car.retained[f"resources/capacity/{NODE}"]
    assert (capacity.allocated.memory, capacity.held_for_absent.memory) == (512, 256)
    assert not [text for text in needs(car) if "overcommitted" in text]
    car.add("large", 100, 300)
    car.need("large", memory=10)
    car.wait(3)
    assert [text for text in needs(car) if "overcommitted" in text], "the running limits now exceed the node"
