"""One workload on an empty node: what it gets, what it does not, and when it comes back."""

import pytest

from components.node_agent.errors import RuntimeRefusedError
from schemas.codec import Cleared
from schemas.enums import Reason
from schemas.limits import Limits
from schemas.messages.performance import PerfEffect, PerfOutcome, RaiseVerdict
from schemas.messages.resources import ResourceState
from schemas.messages.scaling import ScalingControl
from tests.integration.marks import both_ways, only_without_instant
from tests.integration.vehicle import NODE

APP = {"latency_ms": "300"}


def cured(vehicle, needs=700):
    vehicle.add("app", 200, needs=needs, **APP)
    vehicle.until(lambda: not vehicle.slow("app"), 10)
    vehicle.wait(3)
    return vehicle


def reasons(vehicle):
    return [one.reason for one in vehicle.all(PerfOutcome)]


def test_extra_comes_back_in_steps(node):
    vehicle = cured(node(policy=[{"restore_after_s": 60}]), 600)
    vehicle.need("app", 50)
    assert 55 <= vehicle.until(lambda: vehicle.cpu("app") < 800, 70) <= 62
    vehicle.wait(130)
    assert vehicle.changes("app") == [400, 800, 400, 200]
    assert vehicle.plan("app") is None


@pytest.mark.thorough
def test_it_comes_back_only_as_far_as_its_use_allows(node):
    vehicle = cured(node(policy=[{"restore_after_s": 5}]))
    vehicle.need("app", 400)
    vehicle.wait(60)
    assert 500 <= vehicle.cpu("app") <= 550


@pytest.mark.thorough
def test_with_never_the_extra_stays(node):
    vehicle = cured(node(policy=[{"restore_after_s": "never"}]), 600)
    vehicle.need("app", 50)
    vehicle.wait(150)
    assert vehicle.cpu("app") == 800


def test_it_returns_to_the_baseline_of_its_policy(node):
    vehicle = cured(node(policy=[{"restore_after_s": 2, "baseline": {"cpu": "300m"}}]))
    vehicle.need("app", 10)
    vehicle.wait(20)
    assert vehicle.cpu("app") == 300


@pytest.mark.parametrize("cpu", [800, 600], ids=["what it has", "another"])
def test_what_a_person_sets_is_the_new_baseline(node, cpu):
    vehicle = cured(node(policy=[{"restore_after_s": 10}]))
    vehicle.scale("app", cpu_limit=cpu)
    vehicle.need("app", 10)
    vehicle.wait(40)
    assert (vehicle.cpu("app"), vehicle.plan("app")) == (cpu, None)


@pytest.mark.thorough
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("cpu", [300, 1200])
def test_what_a_person_fails_to_set_leaves_the_baseline(node, monkeypatch, cpu, restarts):
    def refuse(*_):
        raise RuntimeRefusedError("not now")

    vehicle = cured(node(policy=[{"restore_after_s": 30}]))
    with monkeypatch.context() as patch:
        patch.setattr(vehicle.runtime, "update", refuse)
        vehicle.scale("app", cpu_limit=cpu)
        if restarts:
            vehicle.restart_policy_manager()
        vehicle.need("app", 1500)  # an event edits the record while the person's action is open
        vehicle.until(lambda: vehicle.all(ResourceState)[-1].last_failure, 20)
    vehicle.need("app", 10)
    vehicle.wait(150)
    assert vehicle.cpu("app") == 200


def test_setting_memory_by_hand_leaves_the_cpu_lent(node):
    vehicle = cured(node(policy=[{"restore_after_s": 5}]))
    vehicle.scale("app", memory_limit=300)
    vehicle.need("app", 10)
    vehicle.until(lambda: (vehicle.cpu("app"), vehicle.memory("app")) == (200, 300), 20)


def test_a_released_workload_keeps_its_limits(node):
    vehicle = cured(node(policy=[{"restore_after_s": 5}]))
    vehicle.publish(Cleared(ResourceState, {"node": NODE, "workload_id": "app"}))
    vehicle.need("app", 10)
    vehicle.wait(40)
    assert vehicle.cpu("app") == 800


def follow_limit(vehicle, seconds):
    """`app` has short bursts: it is seldom throttled, and half as late at any raised limit."""
    for _ in range(seconds):
        vehicle.latency["app"] = 1000 if vehicle.cpu("app") == 200 else 500
        vehicle.wait(1)


def raised_and_still_late(vehicle):
    vehicle.latency["app"] = 1000
    vehicle.add("app", 200, needs=300, **APP)
    vehicle.until(lambda: vehicle.cpu("app") > 200, 10)
    vehicle.need("app", 50)
    return vehicle


def verdicts(vehicle):
    return {one.verdict for one in vehicle.all(PerfEffect, "app")}


def test_a_late_service_keeps_a_raise_that_helps_it_until_it_is_in_time(node):
    vehicle = raised_and_still_late(node(policy=[{"restore_after_s": 3}]))
    follow_limit(vehicle, 35)
    assert vehicle.changes("app") == [400]
    vehicle.latency["app"] = 10
    vehicle.until(lambda: vehicle.cpu("app") == 200, 30)


@pytest.mark.thorough
@pytest.mark.parametrize("taken_after_s", [5, 35], ids=["before the verdict", "after it"])
def test_a_raise_that_a_neighbour_has_taken_is_not_judged_by_what_follows(node, taken_after_s):
    vehicle = raised_and_still_late(node())
    follow_limit(vehicle, taken_after_s)
    vehicle.add("brakes", 1000, needs=8000, priority="90", **{"class": "service"})
    vehicle.until(lambda: vehicle.cpu("app") == 200, 10)
    follow_limit(vehicle, 35)
    assert RaiseVerdict.DID_NOT_HELP not in verdicts(vehicle)
    vehicle.need("brakes", 10)
    vehicle.need("app", 300)
    vehicle.until(lambda: vehicle.cpu("app") > 200, 15)


def test_helped_is_said_of_the_latency_with_its_threshold(node):
    effects = cured(node()).all(PerfEffect)
    assert [(one.metric, one.before, one.after, one.threshold, one.helped) for one in effects] == [
        ("latency_ms", 1575, 50, 300, True)
    ] * 2


def test_of_a_job_only_its_use_is_told(node):
    vehicle = node()
    vehicle.add("job", 200, needs=500)
    vehicle.wait(10)
    assert vehicle.all(PerfEffect)[0].message == "now uses 500m CPU"


@pytest.mark.thorough
@pytest.mark.parametrize(("recovers", "gets"), [(False, [400]), (True, [])])
def test_a_need_that_arose_in_a_pause_is_met_at_its_end_if_it_is_still_there(node, recovers, gets):
    vehicle = node()
    vehicle.publish(ScalingControl(paused=True))
    vehicle.add("app", 200, needs=300, **APP)
    vehicle.wait(70)
    assert set(reasons(vehicle)) == {Reason.PAUSED}
    vehicle.need("app", 50 if recovers else 300)
    vehicle.wait(8)
    assert not vehicle.changes("app")
    vehicle.publish(ScalingControl(paused=False))
    vehicle.wait(0.5)
    assert vehicle.changes("app") == gets


def test_one_useless_raise_before_those_that_helped_does_not_end_the_episode(node):
    vehicle = node()
    vehicle.add("app", 100, needs=500, **APP)
    for _ in vehicle.run(10):
        vehicle.latency["app"] = {100: 900, 200: 900, 400: 700, 800: 500}[vehicle.cpu("app")]
    assert reasons(vehicle)[-1] is Reason.NO_BOTTLENECK


def test_a_workload_that_got_enough_has_time_to_work_off_its_queue_but_not_for_ever(node):
    vehicle = node()
    vehicle.latency["app"] = 900
    vehicle.add("app", 800, needs=1000, **APP)
    vehicle.wait(20)
    assert vehicle.changes("app") == [1600]
    vehicle.until(lambda: vehicle.cpu("app") == 800, 20)


def test_a_slow_workload_that_is_not_short_gets_nothing(node):
    vehicle = node()
    vehicle.latency["app"] = 900
    vehicle.add("app", 200, needs=20, **APP)
    vehicle.need("app", memory=240)
    vehicle.wait(10)
    assert not vehicle.changes("app") and not vehicle.changes("app", "memory_limit")
    assert reasons(vehicle)[-1] is Reason.NO_BOTTLENECK


def test_it_gets_no_more_cpu_than_its_cpuset_has(node):
    vehicle = node()
    vehicle.add("job", 400, needs=4000)
    vehicle.runtime.set_limits("job", Limits(cpuset_cpus="0"))
    vehicle.changed()
    vehicle.wait(10)
    assert vehicle.changes("job") == [800, 1000]
    assert "its cpuset has only 1000m" in vehicle.all(PerfOutcome)[-1].message


@pytest.mark.thorough
def test_a_new_container_has_no_cooldown_and_no_episode_of_its_predecessor(node):
    vehicle = node()
    vehicle.latency["app"] = 400
    vehicle.add("app", 100, needs=4000, **APP)
    vehicle.until(lambda: Reason.NO_EFFECT in reasons(vehicle), 40)
    del vehicle.latency["app"]
    vehicle.add("app", 50, needs=90, **APP)
    vehicle.until(lambda: vehicle.cpu("app") == 100, 3)


def leak(vehicle, seconds):
    vehicle.add("job", 100, 64, needs=10)
    vehicle.wait(2)
    for _ in vehicle.run(seconds):
        vehicle.need("job", memory=min(vehicle.needs["job"].memory + 1, vehicle.memory("job")))
    return vehicle


@both_ways
def test_a_leak_gets_four_times_its_memory_and_is_told_with_its_rate(node, instant):
    vehicle = leak(node(), 20)
    assert (vehicle.changes("job", "memory_limit"), vehicle.changes("job")) == ([] if instant else [128, 256], [])
    assert vehicle.memory("job") == 256
    assert "likely a memory leak: it grew by 20 MiB/s" in vehicle.plan("job").attention
    assert reasons(vehicle)[-1] is Reason.AT_MAXIMUM


@pytest.mark.parametrize(
    ("policy", "most"), [({"max": {"memory": "300Mi"}}, 300), ({"max_memory_factor": "off"}, 512)]
)
def test_the_bound_on_memory_can_be_set(node, policy, most):
    assert leak(node(policy=[policy]), 20).memory("job") == most


@pytest.mark.thorough
@only_without_instant("Usage below seven eighths of the limit gets no raise.")
def test_a_memory_raise_that_proves_needless_is_called_so_and_steps_back(node):
    vehicle = node()
    vehicle.add("app", 200, 100, needs=10, **APP)
    vehicle.wait(2)
    for _ in vehicle.run(11, 0.25):  # So slow a growth is left to MonitoringServer.
        vehicle.need("app", memory=min(vehicle.needs["app"].memory + 1, 89))
    assert vehicle.memory("app") == 200
    vehicle.wait(30)
    assert [one.verdict for one in vehicle.all(PerfEffect)] == ["NEEDLESS"]
    vehicle.need("app", memory=60)
    vehicle.until(lambda: vehicle.memory("app") == 100, 70)


@pytest.mark.thorough
@pytest.mark.parametrize(
    ("policy", "kept"),
    [({}, 64), ({"restore_after_s": "never"}, 256), ({"instant": False}, 213)],
    ids=["the watcher follows the next peak", "never", "without instant raises"],
)
def test_what_stays_of_the_memory_that_a_start_took(node, policy, kept):
    vehicle = node(policy=[{"restore_after_s": 5} | policy])
    vehicle.add("job", 100, 64, needs=10)
    vehicle.wait(2)
    for _ in vehicle.run(10):
        vehicle.need("job", memory=min(vehicle.needs["job"].memory + 1, 183))
    vehicle.need("job", memory=20)
    vehicle.wait(200)
    assert vehicle.memory("job") == kept


def test_a_job_that_was_killed_for_lack_of_memory_has_more_at_its_next_run(node):
    vehicle = node()
    for expected in (128, 256):
        vehicle.add("job", 100, 64, needs=10)
        vehicle.wait(2)
        vehicle.runtime.oom_kill("job")
        vehicle.runtime.remove("job")
        del vehicle.needs["job"]
        vehicle.changed()
        vehicle.wait(10)
        vehicle.add("job", 100, 64, needs=10)
        vehicle.until(lambda: vehicle.memory("job") == expected, 2)  # noqa: B023


def test_a_re_created_container_gives_the_extra_of_its_predecessor_back(node):
    vehicle = cured(node(policy=[{"restore_after_s": 5}]))
    vehicle.add("app", 200, needs=10, **APP)
    vehicle.until(lambda: vehicle.cpu("app") == 800, 2)
    vehicle.until(lambda: vehicle.cpu("app") == 200, 20)


def test_memory_does_not_return_to_a_limit_that_killed(node):
    vehicle = node(policy=[{"restore_after_s": 5}])
    vehicle.add("job", 100, 64, needs=10)
    vehicle.wait(2)
    vehicle.runtime.oom_kill("job")
    vehicle.changed()
    vehicle.wait(3)
    vehicle.runtime.restart("job")
    vehicle.changed()
    vehicle.wait(30)
    assert vehicle.changes("job", "memory_limit") == [128, 64 + 32]


@pytest.mark.thorough
@both_ways
def test_a_slow_leak_is_told_as_a_leak_and_no_raise_for_it_as_needless(node):
    vehicle = node()
    vehicle.add("app", 200, 256, needs=10, **APP)
    began = vehicle.seconds
    for _ in vehicle.run(420, 0.5):
        vehicle.need("app", memory=190 + int(vehicle.seconds - began))
    assert "NEEDLESS" not in {one.verdict for one in vehicle.all(PerfEffect)}
    assert "likely a memory leak" in vehicle.plan("app").attention


def test_a_new_container_does_not_get_the_cpu_that_its_predecessor_waited_for(node):
    vehicle = node()
    vehicle.add("sleeper", 1600, needs=1)
    vehicle.add("app", 200, needs=700, **APP)
    vehicle.wait(5)
    vehicle.add("app", 200, needs=5, **APP)
    vehicle.wait(5)
    vehicle.scale("sleeper", cpu_limit=100)
    vehicle.wait(3)
    assert vehicle.cpu("app") == 200


@both_ways
def test_a_needless_memory_raise_ends_no_boost_and_neither_is_recommended_as_a_cure(node, instant):
    vehicle = node(policy=[{"startup": {"cpu": "1500m", "for_s": 30}}])
    vehicle.add("job", 100, 100, needs=10)
    vehicle.wait(2)
    for _ in vehicle.run(2):
        vehicle.need("job", memory=min(vehicle.needs["job"].memory + 2, 85))
    vehicle.wait(15)
    assert (vehicle.changes("job", "memory_limit"), vehicle.cpu("job")) == ([] if instant else [200], 1500)
    vehicle.wait(60)
    assert "cured" not in vehicle.retained[f"scaling/recommendation/{NODE}/job"].message


def test_a_container_held_at_its_limit_gets_at_least_although_it_once_had_more(node):
    vehicle = node(policy_manager={"observe": True})
    vehicle.add("app", 1000, needs=100, **APP)
    vehicle.wait(10)
    vehicle.add("app", 200, needs=1500, **APP)
    vehicle.wait(60)
    assert vehicle.retained[f"scaling/recommendation/{NODE}/app"].message.startswith("at least")


def test_the_minimum_of_a_mode_is_no_more_than_the_cpuset_has(node):
    vehicle = node(policy=[{"mode": "driving", "min": {"cpu": "1500m"}}])
    vehicle.add("app", 200, needs=5, **APP)
    vehicle.runtime.set_limits("app", Limits(cpuset_cpus="0"))
    vehicle.changed()
    vehicle.wait(2)
    vehicle.enter("driving")
    vehicle.wait(3)
    assert vehicle.cpu("app") == 1000
