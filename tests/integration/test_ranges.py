"""The keys of a policy do their job, whether the watcher writes a limit or only proposes it."""

from contextlib import ExitStack, closing

import pytest

from schemas.enums import EventOutcome
from schemas.limits import Amount
from schemas.messages.instant import PermitRequest
from schemas.messages.performance import PerfOutcome
from tests.integration.marks import both_ways
from tests.integration.queues import QueueVehicle
from tests.integration.vehicle import NODE

pytestmark = both_ways
SERVICE = {"class": "service"}


@pytest.fixture
def make():
    with ExitStack() as made:
        yield lambda *size, **sections: made.enter_context(closing(QueueVehicle(*size, **sections)))


def serve(car, name, cpu, load, threads=1, **labels):
    return car.serve(name, cpu, labels, load=load, threads=threads, threshold_ms=None)


def limits_within(car, seconds, limit):
    return {limit() for _ in car.run(seconds)}


def test_a_boost_ends_on_time_although_a_neighbour_has_taken_a_part_of_it(make):
    car = make()
    other = serve(car, "other", 100, 0.02, **SERVICE)
    car.wait(3)
    serve(car, "nav", 100, 0.05, startup_cpu="1600m", startup_s="12", **SERVICE)
    car.until(lambda: car.cpu("nav") == 1600, 2)
    car.wait(2)
    other.load = 0.25
    car.wait(6)
    assert 100 < car.cpu("nav") < 1600
    car.until(lambda: car.cpu("nav") == 100, 6)


@pytest.mark.parametrize(("load", "takes"), [(0.7, True), (0.02, False)], ids=["held back", "idle"])
def test_a_boost_gets_what_a_lower_priority_uses_only_while_it_is_held_back(make, load, takes):
    car = make()
    serve(car, "low", 100, 3, threads=2, priority="10", **SERVICE)
    car.until(lambda: car.cpu("low") >= 1700, 10)
    serve(car, "nav", 100, load, startup_cpu="1", startup_s="20")
    car.wait(5)
    assert (car.cpu("nav") >= 900, car.cpu("low") <= 900) == (takes, takes)


def test_a_job_borrows_again_soon_after_it_has_given_for_a_peak(make):
    car = make()
    car.add_job(**{"class": "background"})
    nav = serve(car, "nav", 100, 0.02, threads=2, **SERVICE)
    car.until(lambda: car.cpu("job") > 1500, 15)
    nav.load = 1.3
    car.until(lambda: car.cpu("job") < 800, 4)
    car.wait(3)
    nav.load = 0.02
    car.until(lambda: car.cpu("job") > 1200, 25)


def test_a_job_that_was_raised_to_its_maximum_before_it_borrowed_returns_that_when_it_is_no_job(make):
    job = {"workload": "job", "class": "background", "max": {"cpu": "400m"}}
    car = make(policy=[job | {"mode": "loans"}, {"workload": "job", "mode": "raises", "max": job["max"]}])
    car.enter("raises")
    car.add_job()
    car.until(lambda: car.cpu("job") == 400, 30)
    car.enter("loans")
    car.wait(5)
    car.enter(None)
    car.until(lambda: car.cpu("job") < 400, 3)


@pytest.mark.parametrize("steps_apart", [0, 1, 3])
def test_services_that_grow_together_beside_a_preallocation_are_raised_once_and_in_time(make, steps_apart):
    car = make()
    car.add("idle", 100, 900, preallocate="memory", memory_max="4600Mi")
    for name in "abc":
        car.add(name, 100, 900, **SERVICE)
    car.needs.clear()
    car.wait(8)
    assert car.memory("idle") == 4600
    for step in range(220):
        for place, name in enumerate("abc"):
            used = min(1150, 560 + 3 * max(0, step - place * steps_apart))
            car.runtime.set_usage(name, Amount(memory=used))
            assert used < car.memory(name), car.history()
        car.wait(0.1)
    assert not [one for one in car.all(PerfOutcome) if one.outcome is EventOutcome.REJECTED], car.history()
    assert car.instant or [car.changes(name, "memory_limit") for name in "abc"] == [[1800]] * 3


def test_fast_growth_gets_one_raise_and_no_room_is_kept_beyond_it(make):
    car = make()
    car.add("web", 100, 900, **SERVICE)
    car.needs.clear()
    car.wait(3)
    for used in range(500, 1100, 15):
        car.runtime.set_usage("web", Amount(memory=used))
        car.wait(0.1)
    owed = [one.owed["web"].memory_limit for _, one in car.said if isinstance(one, PermitRequest) and one.owed]
    assert car.memory("web") == 1800 and not owed


def test_a_memory_raise_that_found_no_room_comes_when_there_is_some(make):
    car = make()
    car.add("web", 100, 900, **SERVICE)
    car.add("big", 100, 6470)
    car.needs.clear()
    for used in range(600, 861, 10):
        car.runtime.set_usage("web", Amount(memory=used))
        car.wait(0.2)
    assert car.memory("web") < 910
    car.runtime.remove("big")
    car.changed()
    for used in range(861, 895):
        car.runtime.set_usage("web", Amount(memory=used))
        car.wait(0.1)
    assert car.memory("web") >= 1800, car.history()


def test_a_killed_container_gets_more_memory_although_the_cpu_limits_exceed_its_node(make):
    car = make()
    for name in "ab":
        car.add(name, 1000)
    car.add("web", 300, 256, **SERVICE)
    car.needs.clear()
    car.wait(3)
    car.runtime.oom_kill("web")
    car.changed()
    car.wait(5)
    assert car.retained[f"resources/state/{NODE}/web"].desired.memory_limit == 512, car.history()
    car.runtime.restart("web")
    car.changed()
    car.until(lambda: car.memory("web") == 512, 2)


def test_a_cpu_raise_goes_at_least_to_the_minimum(make):
    car = make()
    web = serve(car, "web", 50, 0.01, cpu_min="0.4", **SERVICE)
    car.wait(5)
    web.load = 0.08
    assert limits_within(car, 4, lambda: car.cpu("web")) == {50, 400}


def test_a_memory_raise_goes_at_least_to_the_minimum(make):
    car = make()
    car.add("web", 100, 128, memory_min="400Mi", **SERVICE)
    del car.needs["web"]
    car.wait(5)
    for used in (90, 110, 120):
        car.runtime.set_usage("web", Amount(memory=used))
        car.wait(1)
    assert car.memory("web") == 400


@pytest.mark.parametrize(("used", "rests_at"), [(72, 256), (40, 128)], ids=["above the share", "below it"])
def test_memory_returns_only_to_a_limit_that_keeps_a_written_memory_percent(make, used, rests_at):
    car = make(policy=[{"workload": "web", "memory_percent": 50, "restore_after_s": 4}])
    car.add("web", 100, 128, **SERVICE)
    del car.needs["web"]
    car.runtime.set_usage("web", Amount(memory=72))
    car.until(lambda: car.memory("web") == 256, 10)
    car.runtime.set_usage("web", Amount(memory=used))
    car.wait(70 * (rests_at < 256))
    assert limits_within(car, 25, lambda: car.memory("web")) == {rests_at}


@pytest.mark.parametrize(("load", "rests_at"), [(0.06, 200), (0.02, 100)], ids=["above the share", "below it"])
def test_cpu_returns_only_to_a_limit_that_keeps_a_written_cpu_percent(make, load, rests_at):
    car = make(policy=[{"workload": "job", "cpu_percent": 50, "restore_after_s": 4}])
    car.add("job", 100, needs=60)
    del car.needs["job"]
    car.until(lambda: car.cpu("job") == 200, 10)
    car.runtime.set_usage("job", Amount(cpu=round(1000 * load), memory=50))
    car.wait(15 * (rests_at < 200))
    assert limits_within(car, 25, lambda: car.cpu("job")) == {rests_at}


def test_a_background_job_that_may_lend_gets_its_baseline_back_after_a_mode(make):
    car = make(policy=[{"workload": "job", "mode": "parking", "max": {"cpu": "100m"}}])
    car.add("job", 500, needs=10, lend="true", **{"class": "background"})
    del car.needs["job"]
    car.enter("parking")
    car.until(lambda: car.cpu("job") == 100, 5)
    car.idle(65)
    car.enter(None)
    car.until(lambda: car.cpu("job") >= 500, 8)
