"""Services with many threads on a node of eight processors, where a weight does not protect them."""

from dataclasses import replace

import pytest

from schemas.diagnosis import Bottleneck, Detail
from schemas.limits import Amount, Limits
from schemas.performance import PerfDegraded, PerfEffect, RaiseVerdict
from tests.integration.queues import SLICE_S

BY_KERNEL = {"labels": {"class": "service"}, "threshold_ms": None}
BY_METRIC = {"threshold_ms": 100}


def strand(service, cpus, share=0.25):
    """From now on the service gets no more than `cpus`, and waits for this share of the time, at any weight."""
    begin_slice, waited_s = service.begin_slice, [service.waited_s]
    work = service.work

    def wait(granted):
        work(granted)
        service.waited_s = waited_s[0] = waited_s[0] + share * SLICE_S

    service.begin_slice, service.work = lambda *given: min(begin_slice(*given), cpus * SLICE_S), wait


def count_threads(vehicle, name, count):
    """Let the agent count as many busy threads as `count` returns."""
    read = vehicle.runtime.read

    def counted(container):
        seen = read(container)
        return (
            replace(seen, counters=replace(seen.counters, busy_threads=count()))
            if container.name == name
            else seen
        )

    vehicle.runtime.read = counted


def raised_service(queues, how, add_neighbour):
    vehicle = queues(8)
    add_neighbour(vehicle)
    nav = vehicle.serve("nav", 2000, load=1.0, threads=6, cost_s=0.03, **how)
    vehicle.wait(4)
    nav.load = 3.4
    vehicle.until(lambda: vehicle.cpu("nav") >= 4000, 3)
    strand(nav, 3.02)
    return vehicle, nav


def verdicts_after_peak(vehicle, nav):
    nav.load = 0.5
    del nav.begin_slice, nav.work
    vehicle.until(lambda: not vehicle.plan("nav").diagnoses, 15)
    return {one.verdict for one in vehicle.all(PerfEffect, "nav")}


def add_hog(vehicle):
    vehicle.runtime.add("hog", Limits(), Amount(cpu=8000, memory=10))
    vehicle.changed()


@pytest.mark.parametrize("how", [BY_KERNEL, BY_METRIC], ids=["by the kernel", "by its metric"])
def test_a_service_that_waits_beside_a_container_without_limits_keeps_its_limit_and_is_not_called_helped(
    queues, how
):
    vehicle, nav = raised_service(queues, how, add_hog)
    assert min(vehicle.cpu("nav") for _ in vehicle.run(35)) >= 4000, vehicle.history()
    found = vehicle.plan("nav").diagnoses[0]
    assert (found.bottleneck, found.detail, found.workloads) == (
        Bottleneck.NEIGHBOURS,
        Detail.DESPITE_WEIGHT,
        ("hog",),
    )
    assert RaiseVerdict.HELPED not in verdicts_after_peak(vehicle, nav)


@pytest.mark.parametrize("how", [BY_KERNEL, BY_METRIC], ids=["by the kernel", "by its metric"])
def test_a_service_that_waits_beside_a_background_job_is_late_because_of_that_job(queues, how, monkeypatch):
    vehicle, nav = raised_service(queues, how, lambda vehicle: vehicle.add_job(**{"class": "background"}))
    monkeypatch.setattr(vehicle.watcher, "look", list)
    vehicle.wait(5)
    found = vehicle.plan("nav").diagnoses[0]
    assert (found.bottleneck, found.detail, found.workloads) == (
        Bottleneck.NEIGHBOURS,
        Detail.BORROWING_JOB,
        ("job",),
    )
    assert verdicts_after_peak(vehicle, nav) == {RaiseVerdict.CANNOT_TELL}


@pytest.mark.parametrize(("busy", "cause"), [(3, Bottleneck.THREADS), (0, Bottleneck.NONE)])
def test_only_a_count_shows_that_all_threads_are_busy(queues, busy, cause):
    vehicle = queues(8)
    count_threads(vehicle, "app", lambda: busy)
    vehicle.serve("app", 5000, load=3.02, threads=20, cost_s=0.01)
    vehicle.latency["app"] = 900
    vehicle.wait(5)
    assert vehicle.all(PerfDegraded) and vehicle.plan("app").diagnoses[0].bottleneck is cause


@pytest.mark.parametrize("load", [3.1, 3.2])
def test_a_service_whose_threads_follow_its_limit_keeps_the_step_that_it_uses(queues, load):
    vehicle = queues(8)
    app = vehicle.serve("app", 2000, load=0.2, threads=2, cost_s=0.02, threshold_ms=100)
    vehicle.wait(3)
    app.load, limits = load, []
    for step, _ in enumerate(vehicle.run(14)):
        limits.append(vehicle.cpu("app"))
        if step % 20 == 0:
            app.threads = max(2, -(-limits[-1] // 1000))
    assert limits == sorted(limits) and limits[-1] > 1000 * load, vehicle.history()
    assert not app.late_s(vehicle.seconds - 2)
