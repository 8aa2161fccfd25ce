"""A container that starts has more CPU than it needs later, as long as its start takes."""

import pytest

from schemas.limits import Amount
from tests.integration.marks import both_ways
from tests.integration.vehicle import Vehicle

SECTIONS = {
    "monitoring": {"thresholds": [{"workload": "*", "latency_ms": 300, "cpu_percent": "off"}]},
    "resource_manager": {"reserved": {"cpu": "0", "memory": "0"}},
}


@pytest.fixture
def vehicle() -> Vehicle:
    """A node with 2500m, of which 100m are taken."""
    vehicle = Vehicle(Amount(cpu=2500, memory=4096), **SECTIONS)
    vehicle.add("other", 100, needs=10)
    vehicle.start()
    for _ in vehicle.run(10):
        pass
    return vehicle


@both_ways
def test_a_start_that_takes_ten_cpu_seconds_is_over_in_six_and_leaves_the_limit_as_it_was(
    vehicle: Vehicle,
) -> None:
    vehicle.work["app"] = 10.0
    vehicle.add("app", 500, needs=2000, startup_cpu="2")
    assert vehicle.until(lambda: vehicle.work["app"] <= 0, 6) <= 6
    vehicle.need("app", 100)
    vehicle.until(lambda: vehicle.cpu("app") == 500, 3)
    for _ in vehicle.run(40):
        assert vehicle.cpu("app") == 500, "for good"


@both_ways
def test_two_containers_that_start_at_the_same_moment_are_both_boosted(vehicle: Vehicle) -> None:
    """The action's id has the container's short id. All simulated containers had the same one."""
    for name in ("one", "other"):
        vehicle.add(name, 100, needs=300, startup_cpu="300m")
    vehicle.until(lambda: vehicle.cpu("one") == vehicle.cpu("other") == 300, 2)


@both_ways
def test_a_boost_ends_by_its_time_though_the_application_never_does_well(vehicle: Vehicle) -> None:
    vehicle.work["app"] = 1000.0
    vehicle.add("app", 500, needs=2000, startup_cpu="2", startup_s="8")
    vehicle.until(lambda: vehicle.cpu("app") == 2000, 1)
    for _ in vehicle.run(6):
        assert vehicle.cpu("app") == 2000, "and no scaling comes on top of it"
    vehicle.until(lambda: vehicle.cpu("app") == 500, 4)


@both_ways
def test_on_a_full_node_a_start_gets_what_there_is(vehicle: Vehicle) -> None:
    vehicle.add("big", 1500, needs=10)
    vehicle.work["app"] = 1000.0
    vehicle.add("app", 500, needs=2000, startup_cpu="2")
    vehicle.until(lambda: vehicle.cpu("app") == 900, 2)
