"""With piriscale running, a service is no worse off beside background work than without piriscale."""

import pytest

from components.cli.commands.why import answer
from components.runtime.component import Refusal
from components.views.words.decisions import refusal_of
from schemas.enums import Reason
from schemas.limits import Amount, Limits
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.performance import PerfOutcome
from schemas.messages.scaling import ScalingControl
from tests.cli.fleet import picture, well
from tests.integration.test_background import add_job
from tests.integration.vehicle import NODE, Vehicle

BACKGROUND = {"class": "background"}


def weight(car, name):
    return car.runtime.limits_of(name).cpu_shares or car.runtime.default_shares


def add_unlimited(car, name="xz", needs=2000):
    car.add(name, None, needs=needs)
    del car.needs[name]


@pytest.fixture
def starved(queues):
    """A job that needs 5 % of a CPU has borrowed, and then a container without a limit takes both processors."""
    car = queues()
    car.serve("web", 200, load=0.02)
    car.serve("writer", 500, BACKGROUND, load=0.05, cost_s=0.05, threshold_ms=None)
    car.wait(5)
    assert weight(car, "writer") == 2
    add_unlimited(car)
    car.until(lambda: weight(car, "writer") == 1024, 3)
    return car


@pytest.mark.thorough
def test_a_starved_job_gets_its_weight_back_and_keeps_it_until_the_node_has_room(starved):
    starved.wait(100)
    plan = starved.plan("writer")
    assert starved.changes("writer", "cpu_shares") == [2, 1024] and starved.cpu("writer") == 500
    assert plan.not_borrowing.startswith("xz left it almost no CPU") and plan.attention is None
    starved.runtime.remove("xz")
    starved.changed()
    assert starved.until(lambda: weight(starved, "writer") == 2, 65) > 55


@pytest.mark.thorough
def test_a_job_that_is_starved_again_waits_twice_as_long(starved):
    for rest_s in (60, 120):
        starved.runtime.remove("xz")
        starved.changed()
        assert starved.until(lambda: weight(starved, "writer") == 2, rest_s + 5) > rest_s - 5
        add_unlimited(starved)
        starved.until(lambda: weight(starved, "writer") == 1024, 3)


def test_the_diagnosis_of_a_late_service_names_the_job_and_what_starved_it(starved):
    starved.latency["web"] = 3000
    starved.until(lambda: starved.all(PerfOutcome, "web"), 5)
    found = [one for one in starved.all(PerfOutcome, "web")[0].diagnoses if one.detail == "starved_job"]
    assert [one.workloads for one in found] == [("writer", "xz")]


@pytest.mark.thorough
def test_a_job_that_the_host_starves_blames_no_service(queues):
    car = queues()
    car.serve("web", 400, load=0.3)
    car.serve("job", 300, BACKGROUND, load=2, threads=2, threshold_ms=None)
    car.wait(5)
    car.runtime.host_load = 1.68
    car.until(lambda: car.plan("job").not_borrowing and car.cpu("job") == 300, 10)
    car.runtime.host_load = 1.3
    car.wait(12)
    assert car.plan("job").not_borrowing.startswith("processes outside containers left it")
    assert refusal_of(car.all(PerfOutcome, "job")[-1]) == "load outside containers stopped its borrowing"


def test_a_starved_job_is_not_said_to_be_at_its_maximum(queues):
    car = queues()
    car.serve("job", 300, BACKGROUND, load=2, threads=2, threshold_ms=None)
    car.wait(5)
    add_unlimited(car)
    car.until(lambda: car.plan("job").not_borrowing and car.cpu("job") == 300, 10)
    car.wait(12)
    found = answer((NODE, "job"), picture([*well(NODE), *car.retained.values()]), None)
    text = " ".join(found.document()["text"])
    assert "other load stopped its borrowing: xz" in text
    assert "give xz a CPU limit" in text
    assert "maximum" not in text and "cpu-max" not in text


@pytest.mark.parametrize("cpu", [500, None])
@pytest.mark.parametrize("paused", [False, True])
def test_a_busy_job_is_starved_too_and_gives_its_loan_back_first(queues, cpu, paused):
    car = queues()
    car.serve("job", cpu, BACKGROUND, load=2, threads=2, threshold_ms=None)
    car.wait(5)
    car.publish(ScalingControl(paused=paused))
    began = car.seconds
    add_unlimited(car)
    car.until(lambda: weight(car, "job") == 1024, 3)
    expected = [Limits(cpu_limit=500), Limits(cpu_shares=1024)]
    assert [one.target for one in car.actions("job", began)] == expected[cpu is None :]


def test_the_peaks_of_services_do_not_starve_a_job(queues):
    car = queues()
    services = [car.serve(name, 800, load=0.05) for name in "ab"]
    car.serve("job", 200, BACKGROUND, load=2, threads=2, threshold_ms=None)
    car.wait(4)
    for one in services:
        one.load = 0.7
    car.wait(15)
    assert car.changes("job", "cpu_shares") == [2]


def test_an_explicit_class_wins_over_a_dependency_that_is_inferred_from_a_pod(queues):
    car = queues()
    model = {"io.pullpiri.annotations.model": "shop"}
    for name, kind in (("redis", "service"), ("sums", "background"), ("sidecar", None)):
        labels = {**model, **({"piriscale.class": kind} if kind else {})}
        car.runtime.add(name, Limits(cpu_limit=200, memory_limit=256), labels=labels)
    car.changed()
    car.wait(4)
    workloads = car.components[2].state.nodes[NODE].workloads
    assert workloads["sidecar"].serves is workloads["redis"] and workloads["sums"].serves is None
    assert weight(car, "sums") == 2


def test_held_by_names_a_container_without_a_limit(queues):
    car = queues()
    add_unlimited(car, needs=1400)
    car.wait(32)
    car.serve("web", 200, {"class": "service"}, load=0.5, threshold_ms=None)
    car.until(
        lambda: any(
            "for containers without a limit (xz)" in one.message for one in car.all(WorkloadDemand, "web")
        ),
        10,
    )


@pytest.mark.thorough
def test_a_weight_that_cannot_be_raised_is_tried_once(queues):
    car = queues()
    refusal = Refusal(Reason.UNSUPPORTED, "it is alone in its pod")
    car.runtime.refuse_changes = lambda _, changes: changes.cpu_shares and refusal
    for name in "abcd":
        add_unlimited(car, name)
    car.serve("web", 1000, load=0.7)
    car.wait(70)
    assert sum(bool(one.target.cpu_shares) for one in car.actions("web")) == 1
    told = (one for plan in car.all(WorkloadDemand, "web") for one in plan.diagnoses or ())
    assert any("alone in its pod" in one.evidence for one in told)


@pytest.mark.parametrize("default", [1024, 2598])
def test_a_service_of_a_higher_priority_gets_weight_with_a_lower_one(queues, default):
    car = queues()
    car.runtime.default_shares = default
    for name in "abcd":
        add_unlimited(car, name)
    car.serve("high", 200, {"class": "service", "priority": "100"}, threshold_ms=None)
    car.serve("low", 1000, {"class": "service", "priority": "10"}, load=0.7, threshold_ms=None)
    car.until(lambda: weight(car, "high") > weight(car, "low") > default, 15)


@pytest.mark.thorough
def test_a_start_with_one_thread_does_not_cut_a_stored_peak(queues):
    car = queues(8)
    service = car.serve("web", 500, load=2.5, threads=4)
    car.wait(20)
    peak_need = car.plan("web").peak_need
    service.load, service.threads = 0.0, 1
    car.wait(3)
    car.runtime.remove("web")
    car.add("web", 500, latency_ms="150")
    del car.needs["web"]
    service.load = 1.2
    car.wait(1)
    car.components[2].state.known(NODE, "web").usage.cpu.threads = 1  # as a start under its created limit shows
    car.wait(1)
    service.load = 0.02
    car.wait(10)
    assert car.cpu("web") >= peak_need > 3000, car.history()


def recreate_as_observed_service(car):
    car.runtime.remove("xz")
    car.add("xz", 200, observe="true", **{"class": "service"})


def become_a_service_in_a_pause(car):
    car.publish(ScalingControl(paused=True))
    car.enter("parking")


@pytest.mark.parametrize("event", [recreate_as_observed_service, become_a_service_in_a_pause])
def test_a_job_that_becomes_a_service_returns_its_loan_and_gets_its_weight(queues, event):
    car = queues(policy=[{"mode": "parking", "workload": "xz", "class": "service"}])
    add_job(car)
    car.until(lambda: car.cpu("xz") == 1800, 5)
    event(car)
    car.wait(3)
    assert (car.cpu("xz"), weight(car, "xz")) == (200, 1024), car.history()


def test_an_observed_job_with_a_loan_is_told_to_have_only_a_lower_weight(queues):
    car = queues(policy=[{"mode": "watch", "observe": True}])
    add_job(car)
    car.until(lambda: car.cpu("xz") == 1800, 5)
    car.enter("watch")
    car.wait(3)
    assert car.cpu("xz") == 1800 and car.plan("xz").attention.startswith(
        "it has a lower CPU weight than its baseline"
    )


@pytest.mark.thorough
def test_many_jobs_borrow_although_each_gains_little(queues):
    car = queues(8)
    for number in range(13):
        add_job(car, f"xz-{number}", needs=1000)
    car.wait(6)
    assert sum(car.cpu(f"xz-{number}") for number in range(13)) > 6900


def test_a_short_time_as_background_work_erases_no_peak(queues):
    car = queues(policy=[{"mode": "parking", "class": "background"}])
    service = car.serve("web", 200, load=0.5)
    car.wait(12)
    service.load, peak_need = 0.02, car.plan("web").peak_need
    car.enter("parking")
    car.wait(5)
    car.enter(None)
    car.wait(5)
    assert car.cpu("web") >= car.plan("web").peak_need == peak_need > 600


def test_a_loan_of_which_no_record_is_left_does_not_become_a_baseline(queues, monkeypatch):
    start = Vehicle.start

    def after_a_loan(car):
        car.runtime.add("xz", Limits(cpu_limit=200), labels={"piriscale.class": "background"})
        car.runtime.set_limits("xz", Limits(cpu_limit=1800, cpu_shares=2))
        car.seconds += 10
        return start(car)

    monkeypatch.setattr(Vehicle, "start", after_a_loan)
    car = queues()
    car.serve("web", 200, load=0.5)
    car.until(lambda: car.cpu("web") > 600, 5)
    assert car.plan("xz").baseline == Limits(cpu_limit=200, cpu_shares=1024)


@pytest.mark.thorough
def test_a_starved_job_gets_no_more_than_its_own_limit(queues):
    car = queues()
    car.serve("job", 200, BACKGROUND, load=2, threads=2, threshold_ms=None)
    car.serve("web", 200, load=0.02)
    car.wait(4)
    add_unlimited(car)
    car.wait(15)
    assert (car.cpu("job"), weight(car, "job")) == (200, 1024), car.history()


def test_a_job_without_a_limit_keeps_yielding_to_a_service_that_takes_everything(queues):
    car = queues()
    car.serve("job", None, BACKGROUND, load=2, threads=2, threshold_ms=None)
    car.wait(3)
    car.serve("web", None, {"class": "service"}, load=3, threads=2, threshold_ms=None)
    car.wait(8)
    assert car.changes("job", "cpu_shares") == [2]


def starve(car, name):
    """A container without a limit starves a job, and then ends."""
    car.wait(5)
    assert weight(car, name) == 2
    car.runtime.add("xz", car.runtime.limits_of(name).only({"cpuset_cpus"}), Amount(cpu=2000))
    car.changed()
    car.until(lambda: weight(car, name) == 1024, 5)
    car.runtime.remove("xz")
    car.changed()


@pytest.mark.thorough
def test_cpu_that_another_job_borrows_does_not_keep_a_starved_job_from_borrowing(queues):
    car = queues()
    car.serve("writer", 500, BACKGROUND, load=0.05, cost_s=0.05, threshold_ms=None)
    starve(car, "writer")
    car.add_job(**BACKGROUND)
    car.until(lambda: weight(car, "writer") == 2, 65)
    assert car.cpu("job") > 1500


@pytest.mark.thorough
def test_load_on_other_cpus_does_not_keep_a_pinned_job_from_borrowing(queues):
    car = queues(4)
    labels = {"labels": {"piriscale.class": "background"}}
    car.serve_as(
        "writer", {"cpu_limit": 500, "cpuset_cpus": "1"}, labels, load=0.05, cost_s=0.05, threshold_ms=None
    )
    car.runtime.add("steady", Limits(cpu_limit=1500), Amount(cpu=1200))
    starve(car, "writer")
    car.until(lambda: weight(car, "writer") == 2, 65)


@pytest.mark.thorough
def test_a_job_keeps_its_weight_while_load_on_the_host_lasts(queues):
    car = queues()
    car.serve("writer", 500, BACKGROUND, load=0.4, cost_s=0.05, threshold_ms=None)
    car.wait(5)
    car.runtime.host_load = 1.97
    car.until(lambda: weight(car, "writer") == 1024, 5)
    car.wait(70)
    assert car.changes("writer", "cpu_shares") == [2, 1024]
