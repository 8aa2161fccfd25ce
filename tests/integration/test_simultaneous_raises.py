"""Several services need their first raise at the same moment, before ResourceManager has heard of any."""

import pytest

from schemas.limits import Amount
from schemas.messages.performance import PerfDegraded
from schemas.messages.scaling import ScalingAction, ScalingStatus
from tests.integration.vehicle import TICK_S, Vehicle

SERVICES = ("a", "b", "c", "d")


def all_late(free_cpu):
    vehicle = Vehicle(Amount(cpu=800 + free_cpu, memory=4000), resource_manager={"reserved": {"cpu": "0m"}})
    for name in SERVICES:
        vehicle.add(name, 200, needs=50, latency_ms="300")
    vehicle.start()
    vehicle.wait(5)
    for name in SERVICES:
        vehicle.need(name, 300)
    vehicle.until(lambda: vehicle.all(PerfDegraded), 10)
    assert {event.workload_id for event in vehicle.all(PerfDegraded)} == set(SERVICES)
    return vehicle


def test_with_room_for_all_each_is_raised_as_soon_as_the_one_before_is_counted():
    vehicle = all_late(free_cpu=2000)
    vehicle.until(lambda: all(vehicle.cpu(name) >= 400 for name in SERVICES), len(SERVICES) * TICK_S)


@pytest.mark.parametrize("free_cpu", [200, 400, 500, 600])
def test_with_room_for_some_no_two_actions_ask_for_the_same_room(free_cpu):
    vehicle = all_late(free_cpu)
    for _ in vehicle.run(1):
        pass
    assert vehicle.all(ScalingAction)
    assert not [status for status in vehicle.all(ScalingStatus) if status.outcome == "REJECTED"], vehicle.history()
    assert sum(map(vehicle.cpu, SERVICES)) == 800 + free_cpu
