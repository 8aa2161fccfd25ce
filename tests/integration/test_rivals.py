"""Services with many threads on a node of eight processors, where a weight does not protect them."""

from dataclasses import replace

import pytest

from components.node_agent.scheduler.rules import waiting_rule
from schemas.limits import Amount, Limits
from schemas.messages.diagnosis import Bottleneck, Detail
from schemas.messages.instant import PermitStatus
from schemas.messages.performance import PerfDegraded, PerfEffect, RaiseVerdict
from schemas.messages.scaling import ScalingAction

BY_KERNEL = {"labels": {"class": "service"}, "threshold_ms": None}
BY_METRIC = {"threshold_ms": 100}
BACKGROUND = {"piriscale.class": "background"}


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


def serve_nav(vehicle, cpu, how):
    """Beside eight busy threads, its six threads get less than 5 CPUs at any weight."""
    nav = vehicle.serve("nav", cpu, load=1.0, threads=6, cost_s=0.03, **how)
    vehicle.wait(4)
    nav.load = 5.2


def cause(vehicle):
    found = vehicle.plan("nav").diagnoses[0]
    return found.bottleneck, found.detail, found.workloads


def verdicts_without(vehicle, neighbour):
    vehicle.runtime.set_usage(neighbour, Amount(memory=10))
    vehicle.until(lambda: not (vehicle.plan("nav") and vehicle.plan("nav").diagnoses), 15)
    return {one.verdict for one in vehicle.all(PerfEffect, "nav")}


@pytest.mark.parametrize("how", [BY_KERNEL, BY_METRIC], ids=["by the kernel", "by its metric"])
def test_a_service_that_waits_beside_a_container_without_limits_keeps_its_limit(queues, how):
    vehicle = queues(8)
    vehicle.runtime.add("hog", Limits(), Amount(cpu=8000, memory=10))
    serve_nav(vehicle, 3000, how)
    limits = [vehicle.cpu("nav") for _ in vehicle.run(35 if how is BY_METRIC else 8)]
    assert limits == sorted(limits) and limits[-1] >= 5000, vehicle.history()
    assert cause(vehicle) == (Bottleneck.NEIGHBOURS, Detail.DESPITE_WEIGHT, ("hog",))


@pytest.mark.parametrize(
    ("how", "limits", "labels", "detail"),
    [
        pytest.param(BY_KERNEL, Limits(cpu_limit=500), BACKGROUND, Detail.BORROWING_JOB, id="it borrows"),
        pytest.param(BY_METRIC, Limits(cpu_limit=500), BACKGROUND, Detail.BORROWING_JOB, id="by its metric"),
        pytest.param(BY_KERNEL, Limits(), BACKGROUND, Detail.DESPITE_WEIGHT, id="it has no limit"),
        pytest.param(BY_KERNEL, Limits(), {}, Detail.DESPITE_WEIGHT, id="it has no label either"),
    ],
)
def test_a_service_that_waits_is_late_because_of_a_job_and_no_weight_helps(
    queues, monkeypatch, how, limits, labels, detail
):
    monkeypatch.setattr(waiting_rule, "relief", lambda *_: {})  # or the job would be lowered
    vehicle = queues(8, policy_manager={"instant": False})
    vehicle.runtime.add("job", limits, Amount(cpu=8000, memory=10), labels=labels)
    serve_nav(vehicle, 6500, how)
    vehicle.wait(2)
    assert cause(vehicle) == (Bottleneck.NEIGHBOURS, detail, ("job",))
    is_judged = how is BY_METRIC or not labels
    assert verdicts_without(vehicle, "job") == ({RaiseVerdict.CANNOT_TELL} if is_judged else set())


@pytest.mark.parametrize(("labels", "raised"), [(BACKGROUND, False), ({}, True)], ids=["background", "no label"])
def test_a_service_gets_more_weight_only_against_a_job_that_still_has_some(queues, labels, raised):
    vehicle = queues(8)
    vehicle.runtime.add("job", Limits(), Amount(cpu=8000, memory=10), labels=labels)
    serve_nav(vehicle, 6500, BY_KERNEL)
    vehicle.wait(4)
    assert cause(vehicle) == (Bottleneck.NEIGHBOURS, Detail.DESPITE_WEIGHT, ("job",))
    assert any(one.target.cpu_shares for one in vehicle.all(ScalingAction, "nav")) == raised


@pytest.mark.parametrize(("busy", "bottleneck"), [(3, Bottleneck.THREADS), (0, Bottleneck.NONE)])
def test_only_a_count_shows_that_all_threads_are_busy(queues, busy, bottleneck):
    vehicle = queues(8)
    count_threads(vehicle, "app", lambda: busy)
    vehicle.serve("app", 5000, load=3.02, threads=20, cost_s=0.01)
    vehicle.latency["app"] = 900
    vehicle.wait(5)
    assert vehicle.all(PerfDegraded) and vehicle.plan("app").diagnoses[0].bottleneck is bottleneck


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


def test_the_watcher_may_raise_a_late_service_that_has_one_cpu_for_each_thread_that_was_busy(queues, monkeypatch):
    vehicle = queues(8)
    monkeypatch.setattr("components.signals.thread_estimate.from_throttling", lambda *_: 2)
    app = vehicle.serve("app", 2000, load=0.2, threads=2, cost_s=0.02)
    vehicle.wait(3)
    app.load = 3.2
    vehicle.until(lambda: any(one.most.cpu_limit for one in vehicle.all(PermitStatus)[-1].workloads), 2)
    assert vehicle.changes("app") == [], "the chain itself asks for no more"
