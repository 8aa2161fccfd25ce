"""An idle node is still, although the usage of its containers without limits moves."""

import random

import pytest

from schemas.limits import Amount, Limits
from tests.integration.marks import both_ways
from tests.integration.status import needs
from tests.integration.test_harmless_background import add_unlimited
from tests.integration.vehicle import NODE

SERVICE = {"class": "service"}


def capacity(car):
    return car.retained[f"resources/capacity/{NODE}"]


def wait_beside_uneven_neighbours(car, rng, seconds):
    """Two containers without limits use up to 0.25 CPU together. Yields every second."""
    for _ in range(seconds):
        total, part = rng.randint(0, 250), rng.random()
        for name, cpu in (("api", total * part), ("etcd", total * (1 - part))):
            car.runtime.set_usage(name, Amount(cpu=round(cpu), memory=rng.randint(100, 130)))
        car.wait(1)
        yield


@pytest.mark.thorough
@pytest.mark.parametrize("seed", [1, *(pytest.param(one, marks=pytest.mark.extended) for one in range(2, 5))])
@pytest.mark.parametrize("beside", ["nothing", "background job", "preallocation"])
def test_services_that_are_idle_after_their_peaks_are_left_alone(queues, seed, beside):
    # Frequent snapshots stand for a node on which other containers come and go.
    car, rng = queues(node_agent={"sync_interval_s": 3}), random.Random(seed)
    for name in ("api", "etcd"):
        car.runtime.add(name, Limits())
    labels = SERVICE | ({"preallocate": "true", "cpu_max": "1"} if beside == "preallocation" else {})
    services = {name: car.serve(name, 100, labels, load=0.01, threshold_ms=None, seed=seed) for name in "abc"}
    car.add("old", 100)
    car.scale("old", cpu_limit=200)
    if beside == "background job":
        car.add_job(**{"class": "background"})
    list(wait_beside_uneven_neighbours(car, rng, 3))
    for service in services.values():
        service.load = 1.0
        list(wait_beside_uneven_neighbours(car, rng, 4))
        service.load = 0.01
    car.runtime.remove("old")
    del car.needs["old"]
    car.changed()
    list(wait_beside_uneven_neighbours(car, rng, 10))

    began = car.seconds
    told = [text for _ in wait_beside_uneven_neighbours(car, rng, 90) for text in needs(car)]
    assert not [text for text in told if "overcommitted" in text]
    assert max(len(car.actions(name, began)) for name in services) <= 2, car.history()
    assert sum(map(car.cpu, services)) >= 1000, "they keep half of the node as headroom"


@pytest.mark.thorough
def test_headroom_leaves_the_margin_and_a_late_service_gets_it(queues):
    car = queues()
    car.runtime.add("xz", Limits(), Amount(cpu=400), labels={"piriscale.enabled": "false"})
    car.wait(32)
    assert capacity(car).ceiling.cpu == 1300
    web = car.serve("web", 200, load=1.5, threads=2)
    car.until(lambda: car.cpu("web") == 1400, 10)
    web.load = 0.01
    car.wait(5)
    car.serve("next", 200, {"preallocate": "true"}, load=0.01)
    car.wait(7)
    assert car.cpu("web") + car.cpu("next") == 1300


@both_ways
def test_memory_that_a_job_needs_may_take_the_margin(queues, instant):
    car = queues()
    car.runtime.add("big", Limits(cpu_limit=100), Amount(memory=7000))
    car.add("job", 200, 256)
    car.latency["job"] = None
    car.wait(2)
    assert capacity(car).ceiling.memory == 0
    for memory in range(200, 256, 5):
        car.need("job", memory=memory)
        car.wait(0.5)
    assert car.memory("job") == 368


def test_no_workload_is_blamed_when_the_ceiling_falls(queues):
    car = queues(node_agent={"sync_interval_s": 3})
    add_unlimited(car, needs=0)
    car.add_job(priority="50")
    car.add("bystander", 100)
    car.wait(8)
    car.runtime.set_usage("xz", Amount(cpu=600))
    car.until(lambda: car.cpu("job") <= 1100, 10)
    assert set(car.lowered("job")) == {None}
