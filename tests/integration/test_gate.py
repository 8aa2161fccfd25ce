"""An application's metric says whether to act, and is no second law for how. With all components."""

import random
from collections import deque

import pytest

from components.node_agent.permit.supervisor import WatcherHealth
from components.views.findings.conditions import condition_of
from components.views.tables.rows import _plain_state
from schemas.enums import CauseType, Reason
from schemas.limits import Amount, Limits
from schemas.messages.instant import InstantChange
from schemas.messages.metrics import AppMetrics
from schemas.messages.node import NodeSnapshot
from schemas.messages.performance import PerfDegraded, PerfEffect, PerfOutcome, PerfRecovered, RaiseVerdict
from schemas.messages.resources import NodeCapacity
from schemas.messages.scaling import ScalingAction, ScalingStatus
from tests.integration.marks import both_ways
from tests.integration.status import overview_of
from tests.integration.vehicle import NODE, Vehicle

EARLY = {"raise_on": "throttling"}


def raises(vehicle, name):
    """The limits that each completed action has raised."""
    done = (one for one in vehicle.all(ScalingStatus, name) if one.outcome == "COMPLETED")
    return [sorted(one.target.by_name) for one in done if one.cause.type is CauseType.PERF]


def verdicts(vehicle, name):
    return [one.verdict for one in vehicle.all(PerfEffect, name)]


def state(vehicle, name):
    overview, key = overview_of(vehicle), (NODE, name)
    return _plain_state(overview, key, condition_of(overview, key, vehicle.now.epoch_ms), has_remarks=False)


def add_hog(vehicle, **labels):
    """A container without limits that takes all that it gets."""
    vehicle.runtime.add("hog", Limits(), Amount(cpu=2000, memory=10), labels=labels)
    vehicle.changed()


def overlap(vehicle, **how):
    """Two pipelines whose peaks overlap. Returns the seconds for which they were late together."""
    both = [vehicle.serve(name, load=0.04, threshold_ms=100, seed=seed, **how) for seed, name in enumerate("ab")]
    vehicle.wait(6)
    for pipeline, load in zip(both, (0.7, 0.55), strict=True):
        pipeline.load = load
        vehicle.wait(4)
    vehicle.wait(9)
    return sum(one.late_s() for one in both)


def report(vehicle, seconds, measure, every_s=1.0):
    """Let `app` publish what `measure` returns for the CPU that it has used since the last sample."""
    app = vehicle.runtime.services["app"]
    for _ in range(round(seconds / every_s)):
        before = app.cpu_s
        for _ in Vehicle.run(vehicle, every_s, 0.1):
            vehicle.runtime.advance()
        vehicle.publish(AppMetrics(node=NODE, workload_id="app", **measure((app.cpu_s - before) / every_s)))


def watching(queues, **threshold):
    vehicle = queues(monitoring={"thresholds": [{"workload": "app", **threshold}]})
    return vehicle, vehicle.serve("app", load=0.04, threshold_ms=None, cost_s=0.02)


@pytest.mark.thorough
@pytest.mark.parametrize(("sample_s", "most_s"), [(1.0, 6.5), (0.2, 3.5)])
def test_an_episode_needs_one_action_and_the_watcher_does_the_rest(queues, sample_s, most_s):
    vehicle = queues()
    vehicle.add_job(**{"class": "background"})
    assert overlap(vehicle, sample_s=sample_s) <= most_s, vehicle.history()
    assert [raises(vehicle, name) for name in "ab"] == [[["cpu_limit"]]] * 2, vehicle.history()
    assert [verdicts(vehicle, name) for name in "ab"] == [[RaiseVerdict.HELPED]] * 2
    assert "400m" not in vehicle.all(PerfEffect, "a")[0].message, "the verdict is about the limit that it reached"


def test_the_gate_does_not_wait_for_podman(queues):
    vehicle = queues()
    app = vehicle.serve("app", load=0.04)
    vehicle.wait(4)
    vehicle.update_s, app.load = 2.0, 0.7
    vehicle.until(lambda: vehicle.cpu("app") >= 800, 1.5)
    assert raises(vehicle, "app") == []
    vehicle.wait(8)
    assert (raises(vehicle, "app"), verdicts(vehicle, "app")) == ([["cpu_limit"]], [RaiseVerdict.HELPED])
    assert vehicle.cpu("app") >= 800


def test_the_events_go_on_raising_while_the_watcher_is_dead(queues, monkeypatch):
    vehicle = queues()
    app = vehicle.serve("app", load=0.04)
    vehicle.wait(4)
    monkeypatch.setattr(vehicle.watcher, "look", list)
    agent = vehicle.components[-1]
    vehicle._carry(agent, agent.handle(WatcherHealth("the watcher was killed"), vehicle.now))
    app.load = 0.7
    vehicle.until(lambda: vehicle.cpu("app") >= 800, 4)


@pytest.mark.thorough
def test_an_event_on_a_full_node_gets_its_action_and_its_verdict(queues):
    vehicle = queues()
    vehicle.add_job()
    overlap(vehicle, sample_s=0.2)
    assert [bool(raises(vehicle, name)) for name in "ab"] == [True, True], vehicle.history()
    assert [set(verdicts(vehicle, name)) for name in "ab"] == [{RaiseVerdict.HELPED}] * 2


@pytest.mark.thorough
def test_a_raise_that_the_watcher_makes_while_its_action_waits_gets_a_verdict(queues):
    vehicle = queues()
    other = vehicle.serve("other", labels={"class": "service"}, threshold_ms=None, load=1.5, threads=2)
    app = vehicle.serve("app", load=0.04)
    vehicle.wait(5)
    other.load = 0.04
    vehicle.wait(3)
    vehicle.update_s, app.load = 1.0, 0.7
    vehicle.wait(12)
    assert vehicle.changes("app") == [400] and vehicle.cpu("app") > 700, vehicle.history()
    assert verdicts(vehicle, "app") == [RaiseVerdict.HELPED], vehicle.history()


@pytest.mark.thorough
def test_beside_a_container_without_limits_the_weight_follows_at_once(queues):
    vehicle = queues()
    add_hog(vehicle)
    assert overlap(vehicle, sample_s=1.0) <= 7, vehicle.history()
    assert [raises(vehicle, name) for name in "ab"] == [[["cpu_limit", "cpu_shares"]]] * 2, vehicle.history()


def test_the_ledger_learns_within_seconds_that_a_container_without_limits_has_become_busy(queues):
    vehicle = queues()
    vehicle.runtime.add("hog", Limits(), Amount(cpu=100, memory=10))
    vehicle.changed()
    vehicle.wait(3)
    vehicle.runtime.set_usage("hog", Amount(cpu=800, memory=10))
    vehicle.wait(3)
    assert vehicle.all(NodeCapacity)[-1].unlimited_usage.cpu == 800
    snapshots = len(vehicle.all(NodeSnapshot))
    vehicle.runtime.set_usage("hog", Amount(cpu=1000, memory=10))
    vehicle.wait(5)
    assert len(vehicle.all(NodeSnapshot)) == snapshots, "a smaller rise waits for the periodic report"


@pytest.mark.parametrize("how", [{"labels": EARLY}, {"labels": {"class": "service"}, "threshold_ms": None}])
def test_beside_a_container_without_limits_an_instant_raise_brings_the_weight_before_any_wait(queues, how):
    vehicle = queues()
    add_hog(vehicle)
    app = vehicle.serve("app", load=0.04, **how)
    vehicle.wait(6)
    app.load = 0.7
    vehicle.until(lambda: vehicle.changes("app", "cpu_shares"), 3)
    (weight,) = (one for one in vehicle.all(ScalingAction, "app") if one.target.cpu_shares)
    assert "containers without a CPU limit leave it less than" in weight.cause.message


def test_a_late_service_gets_its_weight_as_soon_as_it_waits_for_a_processor(queues):
    vehicle = queues()
    app = vehicle.serve("app", load=0.04, sample_s=2.0)
    vehicle.wait(6)
    app.load = 0.7
    vehicle.until(lambda: vehicle.cpu("app") >= 800, 4)
    vehicle.runtime.host_load = 0.8
    add_hog(vehicle)
    vehicle.until(lambda: raises(vehicle, "app") == [["cpu_limit"], ["cpu_shares"]], 3)


def test_a_service_in_its_peak_gets_its_weight_together_with_its_peer(queues):
    vehicle = queues()
    first, second = (vehicle.serve(name, load=0.04) for name in "ab")
    vehicle.wait(4)
    first.load = 0.6
    vehicle.wait(8)
    add_hog(vehicle)
    vehicle.wait(2)
    second.load, since = 0.6, vehicle.seconds
    vehicle.until(lambda: vehicle.changes("b", "cpu_shares"), 3)
    vehicle.wait(0.3)
    assert (vehicle.changes("a", "cpu_shares"), first.late_s(since)) == ([4096], 0)


@pytest.mark.parametrize("label", [{"piriscale.enabled": "false"}, {"piriscale.class": "service"}])
def test_the_usage_of_a_protected_container_or_a_service_without_limits_still_counts(queues, label):
    vehicle = queues()
    add_hog(vehicle, **label)
    app = vehicle.serve("app", load=0.04)
    vehicle.idle(31)
    app.load = 0.7
    vehicle.wait(3)
    assert Reason.INSUFFICIENT_CPU in {one.reason for one in vehicle.all(PerfOutcome, "app")}


@pytest.mark.parametrize("labels", [{}, {"raise_on": "lateness"}, {"class": "service", "raise_on": "lateness"}])
def test_a_throttled_service_that_is_in_time_is_left_alone(queues, labels):
    vehicle = queues()
    app = vehicle.serve("app", load=0.1, together=10, threshold_ms=1000, labels=labels)
    vehicle.wait(15)
    assert (app.throttled > 10, vehicle.cpu("app"), vehicle.all(PerfDegraded)) == (True, 200, [])


@pytest.mark.parametrize(("labels", "is_late"), [({"class": "service"}, False), ({}, True)])
def test_a_threshold_delays_the_first_raise_only_without_the_class(queues, labels, is_late):
    vehicle = queues()
    app = vehicle.serve("app", load=0.04, sample_s=1.0, labels=labels)
    vehicle.wait(6)
    app.load, since = 0.7, vehicle.seconds
    vehicle.wait(5)
    assert vehicle.cpu("app") >= 700
    assert (app.late_s(since) > 0, bool(raises(vehicle, "app"))) == (is_late, is_late), vehicle.history()


@pytest.mark.thorough
@pytest.mark.parametrize("has_hog", [False, True])
def test_with_raise_on_throttling_a_service_is_never_late(queues, has_hog):
    vehicle = queues()
    add_hog(vehicle) if has_hog else vehicle.add_job(**{"class": "background"})
    assert overlap(vehicle, sample_s=1.0, labels=EARLY) <= 0.5, vehicle.history()
    assert not any(one.over and one.is_app_metric for it in vehicle.all(PerfDegraded) for one in it.indicators)


def test_with_raise_on_throttling_only_the_metric_says_that_a_service_is_late(queues):
    vehicle = queues(policy=[{"workload": "*", "raise_on": "throttling", "max": {"cpu": "300m"}}])
    vehicle.serve("app", load=0.5)
    vehicle.latency["app"] = 10
    vehicle.wait(6)
    assert (vehicle.cpu("app"), state(vehicle, "app")) == (300, "held back")
    vehicle.latency["app"] = 900
    vehicle.until(lambda: state(vehicle, "app") == "late", 2)
    vehicle.latency["app"] = 10
    vehicle.until(lambda: state(vehicle, "app") != "late", 3)


@pytest.mark.thorough
@pytest.mark.parametrize("late_after_s", [0, 5])
def test_with_raise_on_throttling_the_metric_still_exposes_a_hang(queues, late_after_s):
    vehicle = queues()
    app = vehicle.serve("app", load=0.04, labels=EARLY)
    vehicle.add("parked", 800, enabled="false")  # the watcher refuses a raise, so the kernel's episode stays open
    vehicle.wait(4)
    app.load, app.threads, vehicle.latency["app"] = 4, 2, 10
    vehicle.wait(late_after_s)
    vehicle.latency["app"] = 5000
    vehicle.until(lambda: vehicle.cpu("app") >= 1000, 3)
    vehicle.until(lambda: "overloaded or hung" in str(vehicle.plan("app").diagnoses), 70)
    assert vehicle.cpu("app") >= 1000
    vehicle.serve("low", load=0.6, labels=EARLY | {"priority": "0"})
    vehicle.until(lambda: vehicle.cpu("low") > 600, 6)


def test_a_policy_for_all_with_raise_on_throttling_makes_no_job_a_service(queues):
    vehicle = queues(policy=[{"workload": "*", "raise_on": "throttling"}])
    vehicle.add_job()
    vehicle.wait(5)
    assert vehicle.plan("job").peak_need is None
    assert {one.metric for it in vehicle.all(PerfDegraded) for one in it.indicators} == {"cpu_percent"}


def test_a_service_that_computes_at_its_start_is_in_time_after_a_window_of_good_samples(queues):
    vehicle = queues()
    app = vehicle.serve("app", load=1.0, sample_s=1.0, labels={"class": "service"})
    vehicle.latency["app"] = None
    vehicle.wait(2)
    app.load, vehicle.latency["app"] = 0.01, 10
    app._queue.clear()
    assert vehicle.all(PerfDegraded, "app")
    vehicle.until(lambda: vehicle.all(PerfRecovered, "app"), 6)
    assert state(vehicle, "app") != "late"


@both_ways
@pytest.mark.parametrize(("every_s", "sample_s"), [(1, 0.2), (4, 0.2), (3, 1.0)])
def test_bursts_that_recur_get_a_raise(queues, every_s, sample_s):
    vehicle = queues()
    app = vehicle.serve("app", load=0.05, cost_s=0.001, threshold_ms=20, sample_s=sample_s)
    vehicle.wait(4)
    for _ in range(3):
        app._queue.append([vehicle.seconds, 0.045])
        vehicle.wait(every_s)
    assert vehicle.cpu("app") >= 400, vehicle.history()


@pytest.mark.parametrize("apart_s", [None, 12])
def test_a_single_burst_gets_none(queues, apart_s):
    vehicle = queues()
    app = vehicle.serve("app", load=0.05, cost_s=0.001, threshold_ms=20, sample_s=0.25)
    vehicle.wait(4)
    for wait_s in (apart_s, 3) if apart_s else (3,):
        app._queue.append([vehicle.seconds, 0.035])
        vehicle.wait(wait_s)
    assert (app.throttled > 0, vehicle.all(PerfDegraded)) == (True, [])


@pytest.mark.thorough
@both_ways
@pytest.mark.parametrize("every_s", [0.2, 1.0])
def test_a_raise_under_which_a_long_queue_shrinks_stays(queues, every_s):
    (vehicle, app), queue, chance = watching(queues, above={"queue": 100}), [200_000.0], random.Random(1)
    app.load = 3

    def measure(cpus):
        queue[0] += (250 - 500 * cpus) * every_s
        return {"values": {"queue": queue[0] + chance.gauss(0, 15)}}

    report(vehicle, 75, measure, every_s)
    assert (vehicle.cpu("app") >= 1000, set(verdicts(vehicle, "app"))) == (True, {RaiseVerdict.HELPED})


@pytest.mark.thorough
@pytest.mark.parametrize("best_fps", [30, 29.5])
def test_a_raise_after_which_a_long_mean_stops_falling_stays(queues, best_fps):
    (vehicle, app), rates = watching(queues, fps_min=25), deque([30.0] * 60, maxlen=60)

    def measure(cpus):
        rates.append(best_fps * min(1, cpus / 0.63) if app.load > 0.1 else 30)
        return {"fps": sum(rates) / len(rates)}

    report(vehicle, 10, measure)
    app.load = 0.66
    report(vehicle, 18, measure)
    for _ in range(65):
        report(vehicle, 1, measure)
        assert vehicle.cpu("app") > 660, vehicle.history()
    assert set(verdicts(vehicle, "app")) == {RaiseVerdict.HELPED}


@pytest.mark.thorough
def test_a_rate_that_drops_by_itself_and_stays_there_was_not_helped_by_more_weight(queues):
    (vehicle, app), rates = watching(queues, fps_min=25), iter([30] * 8 + [26, 22, 18, 14])
    app.load, vehicle.runtime.host_load = 0.05, 1.93
    report(vehicle, 65, lambda _cpus: {"fps": next(rates, 10)})
    assert vehicle.changes("app", "cpu_shares") and not vehicle.changes("app")
    assert set(verdicts(vehicle, "app")) == {RaiseVerdict.DID_NOT_HELP}


@pytest.mark.thorough
def test_a_raise_that_only_slows_the_growth_of_a_queue_returns_and_stays(queues):
    (vehicle, app), queue = watching(queues, above={"queue": 100}), [200_000.0]
    app.load = 3

    def measure(cpus):
        queue[0] += 600 - 500 * cpus
        return {"values": {"queue": queue[0]}}

    report(vehicle, 85, measure)
    assert RaiseVerdict.DID_NOT_HELP in verdicts(vehicle, "app")
    for _ in range(7):
        report(vehicle, 10, measure)
        assert vehicle.cpu("app") >= 1000, vehicle.history()


def test_a_raise_that_came_before_a_hang_is_judged_by_the_metric(queues):
    vehicle = queues()
    app = vehicle.serve("app", load=0.04, labels=EARLY | {"instant": "false"})
    vehicle.wait(4)
    app.load, vehicle.latency["app"] = 4, 10
    vehicle.until(lambda: vehicle.changes("app"), 2)
    vehicle.latency["app"] = 5000
    vehicle.until(lambda: vehicle.cpu("app") == 200, 70)
    assert set(verdicts(vehicle, "app")) == {RaiseVerdict.DID_NOT_HELP}


@pytest.mark.thorough
@pytest.mark.parametrize(("first_ms", "time_out_ms"), [(0, 5000), (50_000, 1e9)])
def test_a_raise_that_leaves_the_course_as_it_was_is_taken_back(queues, first_ms, time_out_ms):
    (vehicle, app), waited = watching(queues, latency_ms=1000), [first_ms]
    app.load = 3

    def measure(_cpus):
        waited[0] += 100
        return {"latency_ms": min(waited[0], time_out_ms)}

    report(vehicle, 110, measure)
    assert RaiseVerdict.HELPED not in verdicts(vehicle, "app")
    assert vehicle.cpu("app") == 200, vehicle.history()


@pytest.mark.thorough
def test_a_hang_on_a_busy_node_loses_its_raise_too(queues):
    vehicle = queues()
    app = vehicle.serve("app", load=0.04, cost_s=0.02)
    vehicle.wait(4)
    app.load, vehicle.latency["app"] = 3, 5000
    vehicle.until(lambda: vehicle.cpu("app") > 200, 4)
    vehicle.runtime.host_load = 1.85
    vehicle.until(lambda: vehicle.cpu("app") == 200, 75)
    assert set(verdicts(vehicle, "app")) == {RaiseVerdict.DID_NOT_HELP}


@pytest.mark.thorough
def test_a_slow_sender_keeps_its_episode_until_a_window_of_new_samples_has_come(node):
    vehicle = node()
    vehicle.add("app", 200, latency_ms="300")
    vehicle.latency["app"] = None
    for latency_ms in (50, 50, 50, 900, 50, 50, 50):
        vehicle.need("app", 600 if latency_ms > 50 or vehicle.cpu("app") > 200 else 50)
        vehicle.idle(45)
        vehicle.publish(AppMetrics(node=NODE, workload_id="app", latency_ms=latency_ms))
    assert len(verdicts(vehicle, "app")) == len(raises(vehicle, "app")) > 0, vehicle.history()


def test_no_permit_goes_below_a_baseline_that_was_just_set_by_hand(queues):
    vehicle = queues()
    vehicle.serve("app", load=0.04, labels=EARLY)
    vehicle.wait(3)
    del vehicle.components[2]  # PolicyManager has not heard of the action yet
    vehicle.scale("app", cpu_limit=700)
    vehicle.wait(1)
    assert [one.least_cpu for one in vehicle.retained[f"node/{NODE}/permit/status"].workloads] == [700]


def peaks_in_turn(vehicle):
    """`nav` has had the whole node for its queue when `media` becomes late. Returns when that peak began."""
    nav = vehicle.serve("nav", 2000, load=1.0, threads=6, together=6, threshold_ms=100)
    media = vehicle.serve("media", 1000, load=0.5, threads=16, threshold_ms=100)
    vehicle.wait(4)
    nav.load = 4.2
    vehicle.until(lambda: vehicle.cpu("nav") >= 5500, 4)
    vehicle.wait(0.7)
    media.load, began = 1.9, vehicle.seconds
    vehicle.until(lambda: vehicle.cpu("media") >= 2000, 3)
    vehicle.wait(1)
    return began


def test_the_watcher_alone_lowers_a_watched_service_for_a_first_raise(queues):
    vehicle = queues(8)
    began = peaks_in_turn(vehicle)
    assert not [one for one in vehicle.actions("nav", began) if one.target.cpu_limit], vehicle.history()
    vehicle.until(lambda: verdicts(vehicle, "media") == [RaiseVerdict.HELPED], 5)


def test_it_is_lowered_at_once_for_a_service_whose_raises_are_only_proposed(queues):
    vehicle = queues(8, policy=[{"workload": "media", "instant": False}])
    began = peaks_in_turn(vehicle)
    assert set(vehicle.lowered("nav", since=began)) == {"media"}
    assert vehicle.changes("media")[-1] == vehicle.cpu("media") and not vehicle.all(InstantChange, "media")
