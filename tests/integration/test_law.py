"""The control law, case by case, on queues under a CFS quota."""

import pytest

from schemas.enums import Reason
from schemas.limits import Amount, Limits
from schemas.messages.diagnosis import Bottleneck
from schemas.messages.metrics import AppMetrics, Strain
from schemas.messages.performance import Indicator, PerfDegraded, PerfEffect, PerfOutcome, RaiseVerdict
from schemas.messages.scaling import ScalingControl
from tests.fixtures.simulated import Fault
from tests.integration.marks import both_ways
from tests.integration.queues import Service
from tests.integration.vehicle import NODE

FIRST = {"priority": "100"}


def verdicts(vehicle, name):
    return [one.helped for one in vehicle.all(PerfEffect, name)]


@pytest.mark.thorough
@pytest.mark.parametrize("load", [0.5, 0.65])
def test_two_services_whose_peaks_overlap_are_both_in_time_beside_a_job(queues, load):
    vehicle = queues()
    vehicle.add_job()
    services = [vehicle.serve("first", labels=FIRST, load=0.05), vehicle.serve("second", load=0.05)]
    for one in services:
        vehicle.wait(4)
        one.load = load
    vehicle.wait(10)
    assert max(one.late_s() for one in services) <= 2.5
    assert vehicle.cpu("first") + vehicle.cpu("second") <= 2 * 1500 * load


@pytest.mark.thorough
def test_when_the_needs_do_not_fit_the_lowest_priority_is_late_and_says_for_whom_it_waits(queues):
    vehicle = queues()
    second = vehicle.serve("second", load=0.8)
    vehicle.wait(5)
    first = vehicle.serve("first", labels=FIRST, load=1.0, threads=2)
    vehicle.wait(70)
    assert (first.late_s(vehicle.seconds - 60), second.late_s(vehicle.seconds - 60) > 50) == (0, True)
    decisive = vehicle.plan("second").diagnoses[0]
    assert (decisive.bottleneck, decisive.workloads) == (Bottleneck.NODE_FULL, ("first",))
    first.load = 0.1
    vehicle.until(lambda: vehicle.cpu("second") >= 990, 5)


@pytest.mark.thorough
def test_a_lower_priority_never_ends_with_the_higher_weight(queues):
    vehicle = queues(resource_manager={"overcommit": {"cpu": 2.0}})
    vehicle.add_job()
    vehicle.serve("first", labels=FIRST, load=0.05)
    second = vehicle.serve("second", load=0.05)
    vehicle.wait(4)
    second.load = 0.5
    vehicle.wait(4)
    assert [vehicle.changes(name, "cpu_shares") for name in ("first", "second", "job")] == [[8192], [4096], []]
    second.load = 0.05
    vehicle.wait(70)
    assert [vehicle.changes(name, "cpu_shares")[1:] for name in ("first", "second")] == [[], []]
    vehicle.runtime.remove("first")
    vehicle.changed()
    del vehicle.runtime.services["first"]
    vehicle.until(lambda: vehicle.runtime.limits_of("second").cpu_shares == 1024, 70)


@pytest.mark.parametrize(("threads", "most"), [(1, 1000), (3, 4000)])
def test_raises_end_with_the_first_limit_that_all_threads_cannot_use_up(queues, threads, most):
    vehicle = queues(8)
    vehicle.serve("app", 100, load=5, threads=threads)
    vehicle.wait(8)
    (limit,) = {vehicle.cpu("app") for _ in vehicle.run(3)}
    assert vehicle.changes("app")[0] == 200 and 1000 * threads <= limit <= most
    found = vehicle.plan("app").diagnoses[0]
    assert found.bottleneck is Bottleneck.THREADS
    assert found.evidence.startswith(("it seems to keep", "it uses 3000m")), "an estimate is not stated as a count"


def test_every_raise_of_an_episode_helped_although_the_queue_grew_meanwhile(queues):
    vehicle = queues()
    vehicle.serve("app", 100, load=0.6)
    vehicle.wait(10)
    assert verdicts(vehicle, "app") == [True] * len(vehicle.changes("app")) != []
    assert vehicle.plan("app").need.cpu_limit == pytest.approx(750, rel=0.15)


@pytest.mark.thorough
def test_a_peak_whose_time_is_over_does_not_size_a_later_need(queues):
    vehicle = queues(8, policy=[{"restore_after_s": 2}])
    app = vehicle.serve("app", load=1.7, threads=4)
    vehicle.wait(6)
    app.load = 0.05
    vehicle.until(lambda: vehicle.cpu("app") == 200, 30)
    app.load, since = 0.22, vehicle.seconds
    vehicle.wait(10)
    assert vehicle.actions("app", since)[0].target.cpu_limit == 400
    assert vehicle.plan("app").peak_need < 400


@pytest.mark.thorough
@both_ways
def test_a_hung_program_gives_its_extra_back_within_a_minute_and_needs_attention(node):
    vehicle = node()
    vehicle.latency["app"] = 5000
    vehicle.add("app", 100, needs=8000, latency_ms="300")
    vehicle.until(lambda: vehicle.cpu("app") > 1000, 5)
    vehicle.until(lambda: vehicle.cpu("app") == 100, 55)
    vehicle.wait(70)
    assert (vehicle.cpu("app"), set(verdicts(vehicle, "app"))) == (100, {False})
    assert "likely hung" in vehicle.plan("app").attention


@pytest.mark.thorough
@both_ways
def test_on_a_full_node_it_keeps_its_extra_only_until_a_lower_priority_needs_that(node):
    vehicle = node()
    vehicle.add("low", 500, needs=1, latency_ms="300", priority="10")
    vehicle.latency["app"] = 5000
    vehicle.add("app", 100, needs=8000, latency_ms="300")
    vehicle.until(lambda: "overloaded or hung" in str(vehicle.plan("app")), 60)
    assert {vehicle.cpu("app") for _ in vehicle.run(35)} == {1300}
    assert {one.verdict for one in vehicle.all(PerfEffect, "app")} == {RaiseVerdict.CANNOT_TELL}
    vehicle.need("low", 900)
    vehicle.until(lambda: vehicle.cpu("low") >= 900, 20)


@pytest.mark.thorough
@pytest.mark.parametrize("interval_s", [1, 5, 15])
@pytest.mark.parametrize("drains", [True, False])
def test_a_long_queue_keeps_its_raise_if_it_shrinks_however_rarely_it_is_reported(node, drains, interval_s):
    vehicle, queue_ms = node(), 10
    vehicle.latency["app"] = None
    vehicle.add("app", 100, needs=50, latency_ms="300", cpu_max="400m", raise_on="throttling")
    limits = []
    for sample in range(10 + 200 // interval_s):
        if sample == 10:
            vehicle.need("app", 8000)
            queue_ms = 300_000
        vehicle.publish(AppMetrics(node=NODE, workload_id="app", latency_ms=queue_ms))
        vehicle.wait(interval_s)
        queue_ms -= drains * (sample >= 10) * interval_s * (vehicle.cpu("app") - 100)
        limits.append(vehicle.cpu("app"))
    since_raise = limits[limits.index(400) :]
    assert (min(since_raise), limits[-1]) == ((400, 400) if drains else (100, 100))


@pytest.mark.parametrize("off_s", [15, 45])
def test_a_camera_that_was_switched_off_gets_cpu_when_it_is_on_again(node, off_s):
    vehicle = node()
    vehicle.latency["camera"] = None
    vehicle.add("camera", 100, needs=300, fps_min="25")

    def film(seconds, needs):
        vehicle.need("camera", needs)
        for _ in vehicle.run(seconds, 0.1):
            vehicle.publish(
                AppMetrics(node=NODE, workload_id="camera", fps=min(needs, vehicle.cpu("camera")) / 10)
            )
            yield

    assert any(vehicle.cpu("camera") > 100 for _ in film(5, 300))
    assert max(vehicle.cpu("camera") for _ in film(off_s, 0)) == 200
    assert vehicle.plan("camera").attention is None
    assert any(vehicle.cpu("camera") >= 300 for _ in film(3, 300))


@pytest.mark.parametrize(("fps", "helped"), [(20, True), (8, False)])
@both_ways
def test_more_frames_are_a_gain(node, fps, helped):
    vehicle = node()
    vehicle.latency["camera"] = None
    vehicle.add("camera", 100, needs=120, fps_min="25")
    for _ in vehicle.run(40, 0.25):
        vehicle.publish(
            AppMetrics(node=NODE, workload_id="camera", fps=fps if vehicle.cpu("camera") > 100 else 10)
        )
    assert (verdicts(vehicle, "camera"), vehicle.cpu("camera") > 100) == ([helped], helped)


@pytest.mark.thorough
def test_a_busy_container_without_limits_takes_nothing_from_a_higher_priority(queues):
    vehicle = queues()
    app = vehicle.serve("app", labels=FIRST, load=0.5, threads=2)
    vehicle.wait(5)
    vehicle.runtime.add("hog", Limits(), Amount(cpu=1500, memory=10), labels={"piriscale.priority": "0"})
    vehicle.changed()
    vehicle.wait(35)
    assert app.late_s(vehicle.seconds - 35) == 0
    app.load = 1.2
    vehicle.until(lambda: vehicle.cpu("app") > 1200, 3)


def test_a_container_that_is_replaced_while_its_raise_is_under_way_is_helped_at_once(node):
    vehicle = node()
    vehicle.runtime.fault("app", Fault.FAIL)
    vehicle.add("app", 100, needs=150, latency_ms="300")
    vehicle.until(lambda: vehicle.runtime.updates, 3)
    vehicle.add("app", 100, needs=300, latency_ms="300")
    vehicle.until(lambda: vehicle.cpu("app") >= 300, 3)


def test_a_raise_for_a_backlog_of_old_samples_is_not_called_helpful(node):
    vehicle = node()
    vehicle.add("app", 200, needs=170, latency_ms="300")
    vehicle.wait(3)
    for _ in range(20):
        vehicle.publish(AppMetrics(node=NODE, workload_id="app", latency_ms=900))
    vehicle.wait(5)
    assert (vehicle.changes("app"), verdicts(vehicle, "app")) == ([400], [False])


@pytest.mark.thorough
def test_a_limit_follows_a_rising_load_before_the_application_is_late_again(queues):
    vehicle = queues()
    vehicle.add_job()
    app = vehicle.serve("app", load=0.3)
    vehicle.wait(8)
    since = vehicle.seconds
    for _ in vehicle.run(10):
        app.load += 0.002
    assert (app.late_s(since), vehicle.cpu("app") > 700) == (0, True)


@pytest.mark.thorough
@pytest.mark.parametrize("together", [12, 40], ids=["each second", "seconds apart"])
def test_work_in_bursts_keeps_what_its_bursts_need(queues, together):
    vehicle = queues()
    vehicle.add_job()
    app = vehicle.serve("app", 100, load=0.06, together=together, threshold_ms=together * 12)
    vehicle.wait(50)
    assert (app.late_s() > 0, app.late_s(vehicle.seconds - 25)) == (True, 0)


def test_an_oom_kill_overrides_giving_up(node):
    vehicle = node(policy=[{"max": {"memory": "200Mi"}}])
    vehicle.add("app", 200, 100, needs=10)
    vehicle.wait(2)
    bad = [
        Indicator(metric="latency_ms", value=900, threshold=300),
        Indicator(metric="memory_percent", value=90, threshold=80),
    ]
    for number, kills in enumerate((0, 0, 1)):
        seen = {
            "usage": Amount(memory=50),
            "limits": vehicle.runtime.limits_of("app"),
            "strain": Strain(oom_kills=kills),
        }
        vehicle.publish(
            PerfDegraded(
                event_id=f"e{number}", episode_id="e", node=NODE, workload_id="app", indicators=bad, **seen
            )
        )
        vehicle.wait(1 if number else 21)
    assert vehicle.all(PerfOutcome)[1].reason is Reason.NO_EFFECT
    assert vehicle.changes("app", "memory_limit") == [200, 100, 200]


@both_ways
def test_memory_that_is_in_use_is_not_taken_for_a_higher_priority(node, instant):
    vehicle = node(policy=[{"memory_percent": 80}])
    for name, priority in (("job-low", "0"), ("job-high", "100")):
        vehicle.add(name, 100, 1200, needs=5, priority=priority)
    for name, memory in (("job-low", 1100), ("job-low", 1600), ("job-high", 1100)):
        vehicle.need(name, memory=memory)
        lowest = min(vehicle.memory("job-low") for _ in vehicle.run(5, 0.25))
    assert lowest > 1600
    assert instant or vehicle.changes("job-low", "memory_limit")[:3] == [2400, 2487, 1632]


@pytest.mark.thorough
@pytest.mark.parametrize(("sleeper", "lends"), [(600, True), (800, False)])
def test_nobody_lends_while_the_baselines_exceed_the_node(node, sleeper, lends):
    vehicle = node()
    vehicle.add("lender", 1000, needs=5, lend="true")
    vehicle.add("sleeper", sleeper, needs=1)
    vehicle.add("app", 200, needs=5, latency_ms="300")
    vehicle.wait(65)
    vehicle.need("app", 300)
    vehicle.wait(5)
    assert (vehicle.cpu("lender") < 1000) == lends


def chain(vehicle, front, **tiles):
    """A proxy that has the threshold, and is as slow as the server behind it."""
    vehicle.serve("front", load=0.02, labels={**FIRST, **front})
    server = vehicle.answers_as["front"] = vehicle.serve("tiles", 100, tiles, load=0.05, threshold_ms=None)
    vehicle.wait(4)
    server.load = 0.4
    vehicle.wait(8)


@pytest.mark.thorough
def test_a_dependency_is_raised_for_its_caller_through_a_circle_and_with_its_priority(queues):
    vehicle = queues()
    vehicle.add("job", 200, needs=2000, priority="70")
    vehicle.add("cache", 100, needs=1, depends_on="front, til*")
    chain(vehicle, {"depends_on": "cache"})
    assert vehicle.actions("tiles")[0].cause.for_workload == "front"
    assert 450 <= vehicle.cpu("tiles") <= 650
    assert not vehicle.changes("front") and not vehicle.changes("cache")
    assert {(one.metric, one.helped) for one in vehicle.all(PerfEffect, "tiles")} == {("latency_ms", True)}
    assert vehicle.plan("front") is None


@pytest.mark.parametrize(
    ("labels", "most"),
    [({"enabled": "false"}, 100), ({"observe": "true"}, 100), ({"cpu_max": "0.3"}, 300), ({}, 100)],
)
def test_the_labels_and_the_pause_of_a_dependency_hold(queues, labels, most):
    vehicle = queues()
    vehicle.publish(ScalingControl(paused=not labels, workload="tiles"))
    chain(vehicle, {"depends_on": "tiles"}, **labels)
    assert vehicle.cpu("tiles") == most


@pytest.mark.thorough
@both_ways
def test_a_dependency_that_two_callers_share_is_raised_once(queues, instant):
    vehicle = queues()
    vehicle.latency["other"] = 900
    vehicle.serve("other", load=0.02, labels={"depends_on": "tiles"})
    chain(vehicle, {"depends_on": "tiles"})
    assert vehicle.changes("tiles") == ([200] if instant else [200, 400, 1000])
    lowest = min(vehicle.cpu("tiles") for _ in vehicle.run(70))
    assert lowest > 400, "the caller that stays late does not undo what the other needs"


def test_an_unknown_dependency_is_told_and_the_throttled_container_is_named(queues):
    vehicle = queues()
    chain(vehicle, {"depends_on": "tyles"})
    assert "'tyles'" in vehicle.plan("front").attention
    assert [(one.bottleneck, one.workloads) for one in vehicle.plan("front").diagnoses] == [
        (Bottleneck.NONE, ("tiles",))
    ]


@pytest.mark.parametrize("live_s", [0.25, 1])
def test_a_backlog_of_old_samples_gives_a_busy_container_one_raise(node, live_s):
    vehicle = node()
    vehicle.latency["app"] = None
    vehicle.add("app", 100, needs=4000, latency_ms="300")
    for backlog in (300, 0):
        for _ in range(12):
            vehicle.publish(AppMetrics(node=NODE, workload_id="app", latency_ms=20))
            list(vehicle.run(live_s))
        for _ in range(backlog):
            vehicle.publish(AppMetrics(node=NODE, workload_id="app", latency_ms=900))
    assert vehicle.changes("app") == [200]


@pytest.mark.thorough
def test_bursts_keep_their_limit_against_a_job_although_the_mean_is_low(queues):
    vehicle = queues()
    app = vehicle.serve("app", 100, load=0.3, threshold_ms=100)
    vehicle.wait(6)
    app.load, app.together = 0.14, 14
    vehicle.wait(10)
    vehicle.add_job()
    since = vehicle.seconds
    lowest = min(vehicle.cpu("app") for _ in vehicle.run(10))
    assert (lowest > 500, app.late_s(since)) == (True, 0)


def test_the_members_of_a_model_depend_on_each_other_without_a_label(queues):
    vehicle = queues()
    model = {"io.pullpiri.annotations.model": "nav"}
    front = vehicle.runtime.services["nav_front"] = Service(load=0.02)
    tiles = vehicle.runtime.services["nav_tiles"] = Service(load=0.4, threshold_ms=None)
    vehicle.answers_as["nav_front"], front.sampled_at = tiles, vehicle.seconds
    vehicle.runtime.add("nav_front", Limits(cpu_limit=200), labels={**model, "piriscale.latency-ms": "150"})
    vehicle.runtime.add("nav_tiles", Limits(cpu_limit=100), labels=model)
    vehicle.changed()
    vehicle.until(lambda: vehicle.cpu("nav_tiles") > 400, 8)
    assert vehicle.actions("nav_tiles")[0].cause.for_workload == "nav_front"


def test_the_weight_of_a_stopped_container_is_left_alone(node):
    vehicle = node(resource_manager={"overcommit": {"cpu": 2.0}}, policy=[{"restore_after_s": 5}])
    vehicle.add("neighbour", 1900, needs=1900)
    vehicle.wait(2)
    vehicle.add("app", 200, needs=300, latency_ms="300")
    vehicle.until(lambda: vehicle.changes("app", "cpu_shares"), 5)
    vehicle.wait(2)
    vehicle.runtime.stop("app")
    del vehicle.needs["app"]
    vehicle.changed()
    vehicle.wait(20)
    assert "REJECTED" not in vehicle.history()


@pytest.mark.thorough
def test_a_service_that_the_host_starves_is_not_called_hung(queues):
    vehicle = queues()
    vehicle.runtime.host_load = 1.7
    vehicle.serve("app", 1000, load=0.8)
    vehicle.latency["app"] = 400
    vehicle.until(lambda: verdicts(vehicle, "app"), 45)
    vehicle.wait(2)
    assert verdicts(vehicle, "app") == [False] and "likely hung" not in str(vehicle.plan("app"))
