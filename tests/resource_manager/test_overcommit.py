"""With `overcommit` the limits on a node may add up to more than it has. One workload still cannot."""

import pytest

from schemas.enums import Reason
from schemas.limits import Amount
from tests.resource_manager.bench import ResourceManagerDriver, container, settings


def node(*cpus, **overcommit):
    """8000m and 16384 MiB, of which 1000m and 1024 MiB are reserved; cam is the first container."""
    bench = ResourceManagerDriver(rules=settings(overcommit=overcommit))
    bench.info()
    bench.snapshot(*(container(name, cpu) for name, cpu in zip(("cam", "nav", "map"), cpus, strict=False)))
    return bench


@pytest.mark.parametrize(
    ("overcommit", "allocatable", "available"),
    [
        ({}, (7000, 15_360), (2000, 13_312)),
        ({"cpu": 2.0}, (15_000, 15_360), (10_000, 13_312)),
        ({"cpu": 1.1, "memory": 1.5}, (7800, 23_552), (2800, 21_504)),
    ],
)
def test_available_is_total_times_overcommit_less_allocated_and_reserved(overcommit, allocatable, available):
    capacity = node(2000, 3000, **overcommit).capacity()
    assert capacity.total == Amount(cpu=8000, memory=16_384)
    assert (capacity.allocatable.cpu, capacity.allocatable.memory) == allocatable
    assert (capacity.available.cpu, capacity.available.memory) == available


def test_grants_go_exactly_as_far_as_the_factor():
    bench = node(2000, 5000, 5000, cpu=2.0)
    refused = bench.validate("a-1", cpu=5010)
    assert refused.reason is Reason.INSUFFICIENT_CPU
    assert "3000m available: total 8000m × overcommit 2 − allocated 12000m − reserved 1000m" in refused.message
    assert "is overcommitted" not in refused.message
    assert bench.validate("a-2", cpu=5000).allowed
    assert bench.capacity().available.cpu == 0


def test_one_workload_never_gets_more_than_the_node_has():
    bench = node(2000, cpu=4.0, memory=4.0)
    assert bench.validate("a-1", cpu=7010).reason is Reason.INFEASIBLE
    assert bench.validate("a-2", memory=15_361).reason is Reason.INFEASIBLE
    assert bench.validate("a-3", cpu=7000, memory=15_360).allowed


def test_a_refusal_on_an_overcommitted_node_names_a_factor_that_helps():
    refused = node(4000, 4000, 4000).validate(cpu=5000)
    assert "[resource_manager] overcommit = { cpu = 2.0 }" in refused.message
    assert node(4000, 4000, 4000, cpu=2.0).validate(cpu=5000).allowed
