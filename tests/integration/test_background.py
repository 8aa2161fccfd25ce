"""A background job borrows idle CPU while it yields to everybody, and is an ordinary job otherwise."""

from contextlib import closing
from itertools import pairwise

import pytest

from components.runtime.component import Refusal
from schemas.codec import Cleared
from schemas.enums import OnShortage, Reason
from schemas.limits import Amount, Limits
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.node import CpuPlace
from schemas.messages.performance import PerfDegraded, PerfOutcome
from schemas.messages.resources import ResourceState
from schemas.messages.scaling import NodeLoans, ScalingControl
from tests.integration.queues import QueueVehicle
from tests.integration.vehicle import NODE

CAPACITY = 1800


def add_job(car, name="xz", needs=2000, cpu=200, **labels):
    car.add(name, cpu, needs=needs, **{"class": "background"}, **labels)
    del car.needs[name]


def weight(car):
    return car.runtime.limits_of("xz").cpu_shares or 1024


def allocated(car):
    return car.retained[f"resources/capacity/{NODE}"].allocated.cpu


def release(car):
    car.publish(Cleared(ResourceState, {"node": NODE, "workload_id": "xz"}))


def cpu_s(car, name="xz"):
    return car.runtime.read(car.runtime.find(name)).cpu_time_us / 1e6


@pytest.fixture
def car(tmp_path):
    """An idle service has 1000m of its own."""
    modes = [{"mode": "parking", "workload": "xz", "class": "service"}, {"mode": "hot", "max": {"cpu": "100m"}}]
    with closing(
        QueueVehicle(journal=tmp_path / "journal", policy=modes, resource_manager={"absent_hold_s": 5})
    ) as car:
        car.serve("map", 1000)
        yield car


@pytest.fixture
def lent(car):
    add_job(car)
    car.wait(4)
    assert (car.cpu("xz"), weight(car), allocated(car)) == (CAPACITY, 2, 1200), car.history()
    return car


def test_the_weight_goes_first_and_a_busy_borrower_is_not_degraded(lent):
    lent.wait(30)
    assert [one.target for one in lent.actions("xz")] == [Limits(cpu_shares=2), Limits(cpu_limit=CAPACITY)]
    assert (lent.plan("xz").borrowed, lent.plan("xz").extra.cpu, lent.plan("xz").not_borrowing) == (1600, 0, None)
    assert not lent.all(PerfDegraded) and not any(one.attention for one in lent.all(WorkloadDemand))


@pytest.mark.thorough
def test_the_loan_follows_the_use_of_others_and_keeps_the_reserve_free(lent):
    lent.runtime.services["map"].load = 0.7
    lent.wait(60)
    assert lent.cpu("xz") == pytest.approx(CAPACITY - 700, abs=150)
    lent.runtime.services["map"].load = 0
    lent.wait(70)
    assert lent.cpu("xz") > CAPACITY - 150
    assert all(later.ts - one.ts >= 10_000 for one, later in pairwise(lent.actions("xz")[1:]))


@pytest.mark.thorough
def test_peaks_cost_a_job_few_scalings_and_no_raise_waits_for_it():
    with closing(QueueVehicle()) as car:
        services = [car.serve(name, load=0.05) for name in ("map", "voice")]
        add_job(car)
        for second in range(54):
            for service, begins in zip(services, (5, 8), strict=True):
                service.load = 0.5 if 0 <= second % 18 - begins < 6 else 0.05
            car.wait(1)
        idle_s = 2 * 54 - cpu_s(car, "map") - cpu_s(car, "voice")
        assert cpu_s(car) >= 0.8 * idle_s and len(car.actions("xz")) <= 7
        assert car.actions("map")[0].on_shortage is OnShortage.REJECT
        assert not any(one.cause.for_workload for one in car.actions("xz"))


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("second", "limits"),
    [
        ({}, (900, 900)),
        ({"priority": "9"}, (200, 1600)),
        ({"priority": "9", "cpu_max": "500m"}, (1300, 500)),
        ({"needs": 0}, (1800, 200)),
    ],
)
def test_jobs_share_by_priority_what_they_can_use(lent, second, limits):
    add_job(lent, "gz", **second)
    lent.wait(25)
    assert (lent.cpu("xz"), lent.cpu("gz")) == pytest.approx(limits, abs=90)


def test_a_job_without_a_limit_only_gets_the_weight_and_its_use_blocks_nobody(car):
    add_job(car, cpu=None, priority="50")
    car.wait(35)
    assert (car.cpu("xz"), weight(car), allocated(car)) == (0, 2, 1000)


@pytest.mark.parametrize(
    "event",
    [
        release,
        lambda car: car.restart_policy_manager(),
        lambda car: (car.restart_policy_manager(loses_journal=True), car.wait(3), release(car)),
        lambda car: (car.runtime.restart("xz"), car.changed()),
        lambda car: car.runtime.set_limits("xz", Limits(cpu_shares=1024)),
        lambda car: car.publish(ScalingControl(paused=True)),
        lambda car: (car.enter("hot"), car.until(lambda: car.cpu("xz") == 100, 2), car.enter(None)),
    ],
    ids=["release", "restart", "lost journal", "restart of the job", "drift", "pause", "mode"],
)
def test_a_loan_never_becomes_a_baseline(lent, event):
    event(lent)
    lent.wait(15)
    assert (lent.cpu("xz"), weight(lent), allocated(lent), lent.cpu("map")) == (CAPACITY, 2, 1200, 1000)
    assert lent.plan("xz").baseline == Limits(cpu_limit=200, memory_limit=256, cpu_shares=1024)


def test_a_limit_by_hand_is_the_new_baseline(lent):
    lent.scale("xz", cpu_limit=500)
    lent.wait(4)
    assert (lent.cpu("xz"), lent.plan("xz").borrowed, allocated(lent)) == (CAPACITY, 1300, 1500)


def test_a_stopped_job_gives_its_loan_back(lent):
    lent.runtime.stop("xz")
    lent.changed()
    lent.wait(4)
    assert lent.retained[f"resources/state/{NODE}/xz"].desired.cpu_limit == 200


def into_a_pod(car):
    car.runtime._named("xz").cpu_place = CpuPlace(path="/pod", shares=(1024,))
    car.changed()


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("event", "shares", "why"),
    [
        (into_a_pod, 2, "map runs outside"),
        (lambda car: car.serve("proxy", 100, {"depends_on": "xz"}), 1024, "the service proxy depends on it"),
        (lambda car: car.scale("xz", cpu_limit=300, cpu_shares=512), 512, "set by hand"),
        (lambda car: car.enter("parking"), 1024, ""),
    ],
)
@pytest.mark.parametrize("degraded", [False, True])
def test_a_job_that_does_not_yield_fits_the_node_and_says_why(lent, event, shares, why, degraded):
    if degraded:
        lent.components[3].handle(NodeLoans(node=NODE, loans=()), lent.now)
        lent.until(lambda: lent.all(PerfDegraded), 10)
    began = lent.seconds
    event(lent)
    lent.until(lambda: lent.cpu("xz") <= 300, 1)
    assert lent.actions("xz", began)[0].target in (Limits(cpu_limit=200), Limits(cpu_limit=300, cpu_shares=512))
    lent.wait(15)
    assert 300 < lent.cpu("xz") <= CAPACITY - 1000 and weight(lent) == shares, lent.history()
    assert why in (lent.plan("xz").not_borrowing or "") and why in (lent.plan("xz").attention or "")


def test_a_loan_ends_during_a_pause_too(lent):
    lent.publish(ScalingControl(paused=True))
    into_a_pod(lent)
    lent.until(lambda: lent.cpu("xz") == 200, 1)


def test_nothing_is_borrowed_from_a_resource_manager_that_does_not_answer(car):
    car.components[0].handlers[WorkloadDemand] = lambda *_: []
    add_job(car)
    car.wait(10)
    car.restart_policy_manager()
    car.wait(5)
    assert car.changes("xz", "cpu_shares") == [2]
    assert max(car.changes("xz")) == CAPACITY - 1000 and "has not agreed" in car.plan("xz").attention


def test_a_weight_that_cannot_be_set_is_not_tried_again_and_again(car):
    car.runtime.refuse_changes = lambda _, changes: (
        changes.cpu_shares and Refusal(Reason.UNSUPPORTED, "alone in its pod")
    )
    add_job(car)
    car.wait(20)
    assert sum(bool(one.target.cpu_shares) for one in car.actions("xz")) == 1
    assert car.cpu("xz") == CAPACITY - 1000 and "alone in its pod" in car.plan("xz").attention


def test_an_observed_job_is_left_alone(car):
    add_job(car, observe="true")
    car.wait(6)
    assert (car.cpu("xz"), weight(car), car.plan("xz").not_borrowing) == (200, 1024, "it is only observed")


def test_a_borrower_still_gets_memory(lent):
    lent.runtime.set_usage("xz", Amount(cpu=2000, memory=250))
    lent.runtime.oom_kill("xz")
    lent.changed()
    lent.until(lambda: lent.changes("xz", "memory_limit") == [512], 5)


@pytest.mark.thorough
def test_extra_from_before_becomes_a_part_of_the_loan_and_does_not_delay_it(lent):
    lent.wait(10)
    lent.enter("parking")
    lent.until(lambda: lent.cpu("xz") == 800, 15)
    lent.enter(None)
    lent.until(lambda: lent.cpu("xz") == CAPACITY, 2)
    add_job(lent, "gz", priority="9")
    lent.until(lambda: lent.cpu("xz") == 200, 30)


def returns_after_its_hold(car):
    car.publish(ScalingControl(paused=True, workload="xz"))
    for change in car.runtime.stop, car.runtime.restart:
        change("xz")
        car.changed()
        car.wait(7)


@pytest.mark.thorough
@pytest.mark.parametrize("event", [returns_after_its_hold, lambda car: car.enter("parking")])
def test_the_end_of_a_loan_neither_frees_nor_takes_capacity(car, event):
    add_job(car, cpu_max="500m")
    car.add_job(priority="60", cpu_max="600m" if event is returns_after_its_hold else "2")
    car.wait(10)
    began = car.seconds
    assert (car.cpu("xz"), car.cpu("job")) == (500, 600)
    event(car)
    car.wait(3)
    assert car.cpu("xz") == 200 and not car.actions("job", began), car.history()


def test_a_late_background_job_asks_for_no_weight(car):
    car.serve("xz", None, {"class": "background"}, load=2, threads=2)
    car.runtime.services["map"].load = 0.7
    car.wait(10)
    outcomes = car.all(PerfOutcome, "xz")
    assert outcomes and not any(one.limit == "cpu_shares" for it in outcomes for one in it.diagnoses or ())
