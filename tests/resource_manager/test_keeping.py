"""Room that somebody makes for an action goes to that one, however quick others are."""

import pytest

from schemas.enums import Reason
from tests.resource_manager.bench import ResourceManagerDriver, container


@pytest.fixture
def bench() -> ResourceManagerDriver:
    """A node of 7000m for containers, all of it taken."""
    bench = ResourceManagerDriver()
    bench.info()
    bench.snapshot(container("cam", 1000), container("nav", 1000), container("map", 1000), container("big", 4000))
    return bench


def test_freed_capacity_is_kept_for_the_waiting_action(bench: ResourceManagerDriver) -> None:
    assert bench.validate("a-1", "nav", cpu=2000, keeps_room=True).reason is Reason.INSUFFICIENT_CPU
    bench.scaled("a-2", "big", cpu_limit=3000)
    assert bench.capacity().available.cpu == 1000
    refused = bench.validate("a-3", "cam", cpu=1200)
    assert (refused.allowed, refused.reason) == (False, Reason.INSUFFICIENT_CPU)
    assert bench.validate("a-1", "nav", cpu=2000, attempt=2, keeps_room=True).allowed
    assert bench.capacity().available.cpu == 0


def test_kept_capacity_expires(bench: ResourceManagerDriver) -> None:
    """However often it asks: a node must not stand still for one."""
    for attempt in range(1, 6):
        assert not bench.validate("a-1", "nav", cpu=3000, attempt=attempt, keeps_room=True).allowed
        bench.advance(2.0)
    bench.scaled("a-2", "big", cpu_limit=3000)
    assert bench.validate("a-3", "cam", cpu=1200).allowed


def test_kept_capacity_goes_to_the_action_that_waited_first(bench: ResourceManagerDriver) -> None:
    for action, workload in (("a-1", "nav"), ("a-2", "cam")):
        assert not bench.validate(action, workload, cpu=1500, keeps_room=True).allowed
        bench.advance(0.25)
    bench.scaled("a-3", "big", cpu_limit=3500)
    assert not bench.validate("a-2", "cam", cpu=1500, attempt=2, keeps_room=True).allowed
    assert bench.validate("a-1", "nav", cpu=1500, attempt=2, keeps_room=True).allowed


def test_a_decrease_needs_no_kept_capacity(bench: ResourceManagerDriver) -> None:
    assert not bench.validate("a-1", "nav", cpu=3000, keeps_room=True).allowed
    assert bench.validate("a-2", "cam", cpu=500).allowed
