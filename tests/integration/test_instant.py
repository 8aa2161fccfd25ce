"""Instant raises with all components and the real watcher, on the model of a small node."""

import errno

import pytest

from components.node_agent.permit.validity import Validity
from schemas.codec import Cleared
from schemas.enums import CauseType, ConnectionState, SyncState
from schemas.limits import Amount, Limits
from schemas.messages.instant import InstantChange, Permit, PermitRequest
from schemas.messages.operations import ComponentStatus
from schemas.messages.resources import ResourceState
from schemas.messages.scaling import ScalingAction, ScalingControl, ScalingStatus
from schemas.topics import Role
from tests.integration.queues import QueueVehicle
from tests.integration.status import needs
from tests.integration.vehicle import NODE, Vehicle

SERVICE = {"class": "service"}
STEP_S = 0.01


class SmallNode(Vehicle):
    """Its containers share `memory` MiB."""

    def __init__(self, memory=1024, drift="enforce", **sections):
        rules = {"reserved": {"cpu": "0m", "memory": 0}, "drift": drift}
        super().__init__(Amount(cpu=2000, memory=memory), resource_manager=rules, **sections)
        self.start().wait(3)

    def serve(self, *names, memory=64, **labels):
        for name in names:
            self.add(name, 100, memory, **SERVICE | labels)
            self.need(name, memory=10)
        self.wait(1)

    def peak(self, name, mib, mib_s=1000):
        """Whether the container survives. The limits must fit the node at each step."""
        for _ in self.run(3600, STEP_S):
            assert sum(map(self.memory, self.needs)) <= self.runtime.total.memory
            used = min(mib, self.needs[name].memory + max(1, round(mib_s * STEP_S)))
            if used > self.memory(name) or self.needs[name].memory == mib:
                return used <= self.memory(name)
            self.need(name, memory=used)
        raise AssertionError

    def state(self, name):
        return self.retained[f"resources/state/{NODE}/{name}"]

    def permitted(self):
        status = self.retained.get(f"node/{NODE}/permit/status")
        return {one.workload_id: one.most.numbers for one in status.workloads} if status else {}


class Services(QueueVehicle):
    def run(self, seconds, step_s=0.025):
        return super().run(seconds, min(step_s, 0.025))


def test_a_first_peak_is_raised_recorded_and_verified():
    car = SmallNode()
    car.serve("app")
    assert car.peak("app", 180)
    car.wait(2)
    state = car.state("app")
    assert (state.sync_state, state.desired.memory_limit, state.actual.memory_limit) == (
        SyncState.SYNCHRONIZED,
        256,
        256,
    )
    assert state.baselines["memory_limit"].value == car.plan("app").baseline.memory_limit == 64
    assert car.runtime.updates == 0, "the limit has not lasted yet"
    car.wait(4)
    assert car.state("app").sync_state is SyncState.SYNCHRONIZED
    (final,) = [one for one in car.all(ScalingStatus, "app") if one.final]
    assert (final.outcome, final.cause.type, final.cause.instant_from.memory_limit) == (
        "COMPLETED",
        CauseType.RECONCILE,
        64,
    )
    assert car.runtime.updates == 1, "the runtime is told, although the limit is in force"
    assert [one.after.memory_limit for one in car.all(InstantChange, "app")] == [128, 256]
    assert car.permitted()["app"]["memory_limit"] == 256, "the raise must not move its own bound"
    assert not needs(car)


def test_peaks_take_turns_with_memory_that_is_enough_for_one():
    car = SmallNode(memory=3 * 64 + 192)
    car.serve("a", "b", "c")
    for name in "abcabc":
        assert car.peak(name, 200), car.history()
        car.wait(1)
        car.need(name, memory=10)
        car.wait(2.5)
    assert [car.memory(name) for name in "abc"] == [64, 64, 256]
    assert not car.all(ScalingAction)
    assert not [one for one in car.all(ScalingStatus) if one.final and one.outcome != "COMPLETED"]


def test_a_node_with_room_leaves_a_raise_where_it_is():
    car = SmallNode()
    car.serve("a", "b")
    assert car.peak("a", 200)
    car.wait(1.5)
    car.need("a", memory=10)
    car.wait(30)
    assert (car.memory("a"), car.all(ScalingAction)) == (256, [])


def test_memory_in_use_is_never_returned():
    car = SmallNode(memory=2 * 64 + 192)
    car.serve("a", "b")
    assert car.peak("a", 100)
    car.wait(30)
    assert car.memory("a") >= 128


def test_memory_is_not_returned_while_a_slow_peak_still_grows():
    car = SmallNode(memory=2 * 64 + 192)
    car.serve("a", "b")
    for tenth, _ in enumerate(car.run(15, 0.1)):
        car.need("a", memory=10 + tenth)
    assert car.memory("a") == 256
    assert CauseType.RESTORE not in {one.cause.type for one in car.all(ScalingAction)}


def test_a_leak_ends_at_its_maximum_and_is_named():
    car = SmallNode(memory=2 * 64 + 2 * 192)
    car.serve("leak", priority="0")
    car.serve("app")
    for mib in range(20, 250, 10):
        assert car.peak("leak", mib)
        car.wait(0.25)
    car.wait(2)
    assert car.memory("leak") == 256
    assert "likely a memory leak" in car.plan("leak").attention
    assert car.peak("app", 200)


def test_preallocation_is_taken_by_a_neighbours_peak():
    car = SmallNode(memory=2 * 64 + 192)
    car.serve("other")
    car.serve("greedy", preallocate="memory")
    car.wait(10)
    assert car.memory("greedy") == 256
    assert car.peak("other", 100, mib_s=200)
    car.wait(2)
    assert car.plan("greedy").preallocated.memory == car.memory("greedy") - 64 > 0
    assert car.peak("other", 240)


@pytest.mark.parametrize(
    ("labels", "sections", "most"),
    [
        ({}, {}, {"cpu_limit": 2000, "memory_limit": 256}),
        ({"cpu_max": "0.5", "memory_max": "100Mi"}, {}, {"cpu_limit": 500, "memory_limit": 100}),
        ({"latency_ms": "100"}, {}, {"cpu_limit": 2000, "memory_limit": 256}),
        ({"latency_ms": "100", "raise_on": "lateness"}, {}, {"memory_limit": 256}),
        (
            {"latency_ms": "100", "raise_on": "lateness", "preallocate": "cpu"},
            {},
            {"cpu_limit": 2000, "memory_limit": 256},
        ),
        ({"class": "background"}, {}, {"memory_limit": 256}),
        ({"memory_max": "64Mi"}, {}, {"cpu_limit": 2000}),
        ({}, {"monitoring": {"thresholds": [{"workload": "*", "memory_percent": "off"}]}}, {"cpu_limit": 2000}),
        ({"instant": "true"}, {"policy_manager": {"instant": False}}, {"cpu_limit": 2000, "memory_limit": 256}),
        ({"instant": "false"}, {}, None),
        ({"observe": "true"}, {}, None),
        ({"enabled": "false"}, {}, None),
        ({}, {"policy_manager": {"instant": False}}, None),
        ({}, {"policy_manager": {"observe": True}}, None),
        ({}, {"policy": [{"workload": "app", "instant": False}]}, None),
    ],
)
def test_who_gets_a_permit(labels, sections, most):
    car = SmallNode(**sections)
    car.add("unlabelled", 100)
    car.serve("app", **labels)
    assert car.permitted() == ({"app": most} if most else {})
    is_observed = sections.get("policy_manager", {}).get("observe")
    assert bool(car.all(PermitRequest)) != bool(is_observed)


def test_a_mode_and_a_pause_change_the_permit():
    car = SmallNode(policy=[{"workload": "app", "mode": "parking", "max": {"memory": "100Mi"}}])
    car.serve("app")
    car.enter("parking")
    car.wait(0.5)
    assert car.permitted()["app"]["memory_limit"] == 100
    car.publish(ScalingControl(paused=True, workload="app"))
    car.wait(0.5)
    assert car.permitted() == {}
    assert not car.peak("app", 90)


@pytest.mark.parametrize("away", ["broker", Role.POLICY_MANAGER, Role.RESOURCE_MANAGER, None])
def test_a_permit_expires_only_if_the_control_plane_is_there_and_does_not_renew_it(away):
    car = SmallNode()
    car.serve("a", "b")
    del car.components[:3]
    for role in (Role.POLICY_MANAGER, Role.RESOURCE_MANAGER):
        state = ConnectionState.LOST if role == away else ConnectionState.READY
        car.publish(ComponentStatus(component=role, instance="main", boot_id=1, state=state))
    if away == "broker":
        car.components[-1].disconnected(car.now)
    car.idle(30)
    assert car.peak("a", 100)
    car.idle(40)
    assert (car.retained[f"node/{NODE}/permit/status"].expired, car.peak("b", 100)) == (not away, bool(away))


@pytest.mark.parametrize("generation", [2**53, 2**45])
def test_a_stray_permit_does_not_shut_the_real_ones_out(generation, caplog):
    car = SmallNode()
    car.serve("a")
    car.publish(car.all(Permit)[-1].model_copy(update={"generation": generation, "workloads": (), "starts": None}))
    assert ("refused a permit" in caplog.text) == ("a" in car.permitted()) == (generation == 2**53)
    car.serve("b")
    assert car.permitted().keys() == {"a", "b"}


def test_a_plan_that_could_not_be_stored_is_reported_and_installed_later():
    def full(_plan):
        raise OSError(errno.ENOSPC, "No space left on device")

    car = SmallNode()
    car.serve("app")
    car.watcher.files.save_plan = full
    car.runtime.add("guest", Limits(memory_limit=64))
    car.changed()
    car.wait(1)
    assert car.permitted() == {} and "No space left" in str(needs(car))
    car.runtime.remove("guest")
    car.changed()
    car.wait(1)
    del car.watcher.files.save_plan
    car.wait(3)
    assert car.peak("app", 200) and not needs(car)


def test_unused_memory_stays_until_a_neighbour_needs_it():
    car = SmallNode(memory=320)
    car.serve("a", "b")
    assert car.peak("a", 200)
    car.need("a", memory=10)
    car.wait(10)
    assert car.memory("a") == 256
    assert car.peak("b", 200)


@pytest.mark.thorough
def test_an_idle_node_only_renews_its_permit():
    car = SmallNode()
    car.serve("a", "b")
    car.wait(30)
    before = len(car.said)
    car.wait(120)
    permits = [one for _, one in car.said[before:] if isinstance(one, Permit)]
    assert len({one.generation for one in permits}) == 1
    assert 6 <= len(permits) <= 8


def test_a_manual_action_after_an_instant_raise_sets_the_baseline():
    car = SmallNode()
    car.serve("app")
    assert car.peak("app", 100, mib_s=200)
    car.scale("app", memory_limit=300)
    car.wait(2)
    assert (car.memory("app"), car.state("app").baselines["memory_limit"].value) == (300, 300)
    assert car.permitted()["app"]["memory_limit"] == 1024


@pytest.mark.parametrize("ended_by", ["action", "release"])
def test_a_limit_that_equals_an_ended_instant_raise_is_not_called_instant(ended_by):
    car = SmallNode()
    car.serve("app")
    assert car.peak("app", 70, mib_s=200)
    car.wait(7)
    assert car.state("app").instant.memory_limit == 128
    if ended_by == "action":
        car.scale("app", memory_limit=300)
    else:
        car.publish(Cleared(ResourceState, {"node": NODE, "workload_id": "app"}))
    car.scale("app", memory_limit=128)
    car.wait(2)
    assert (car.state("app").desired.memory_limit, car.state("app").instant) == (128, None)


def test_an_instant_raise_right_after_a_restart_does_not_replace_a_higher_desired_limit():
    car = SmallNode()
    car.serve("app")
    car.scale("app", memory_limit=200)
    car.wait(1)
    manager = car.components.pop(0)
    car.runtime.restart("app")
    car.changed()
    car.wait(0.25)
    assert car.peak("app", 60, mib_s=100)
    assert car.memory("app") == 128
    car.components.insert(0, manager)
    car.changed()
    car.wait(1)
    assert (car.memory("app"), car.changes("app", "memory_limit")) == (200, [200])


@pytest.mark.parametrize("drift", ["enforce", "report", "adopt"])
def test_a_step_below_a_new_baseline_under_an_old_permit_is_no_drift_and_is_mended(drift, monkeypatch):
    car = SmallNode(drift=drift, policy=[{"restore_after_s": 10}])
    car.serve("app")
    assert car.peak("app", 180)
    car.wait(7)
    with monkeypatch.context() as patch:
        patch.setattr(Validity, "accept", lambda *_: False)
        car.scale("app", memory_limit=256)
        car.need("app", memory=10)
        car.until(
            lambda: any(one.after.memory_limit < one.before.memory_limit for one in car.all(InstantChange)), 55
        )
    car.wait(20)
    assert SyncState.DRIFT_DETECTED not in {one.sync_state for one in car.all(ResourceState)}
    assert (car.memory("app"), car.state("app").baselines["memory_limit"].value) == (256, 256)


def test_an_update_waits_until_systemd_has_written_an_instant_limit():
    car = SmallNode()
    car.serve("app")
    assert car.peak("app", 70, mib_s=200)
    car.wait(1)
    with car.components[-1]._permits._pool.rewriting(car.runtime.resolve("app")):
        car.scale("app", memory_limit=300)
        car.wait(0.5)
        assert car.memory("app") == 128
    car.wait(0.5)
    assert car.memory("app") == 300


def turns(car, services, rounds, load=0.7):
    for service in services * rounds:
        service.load = load
        car.wait(4)
        service.load = 0.02
        car.wait(1)


@pytest.mark.thorough
@pytest.mark.parametrize("seed", [1, 2])
def test_three_services_that_peak_in_turns_are_in_time(seed):
    car = Services()
    services = [car.serve(name, labels=SERVICE, threshold_ms=None, load=0.02, seed=seed) for name in "abc"]
    for service in services:
        service.threshold_ms, service.sample_s = 150, 1e9
    car.wait(3)
    turns(car, services, 2)
    assert [service.late_s() for service in services] == [0, 0, 0], car.history()
    car.wait(6)  # Podman learns of the last changes
    settled = len(car.all(ScalingStatus))
    car.wait(30)
    assert len(car.all(ScalingStatus)) == settled, car.history()
    assert not needs(car)


def test_a_service_that_meets_its_own_threshold_is_left_alone():
    car = Services()
    web = car.serve("web", load=0.1, together=8, threshold_ms=1000)
    car.wait(10)
    assert web.throttled > 10
    assert car.cpu("web") == 200


@pytest.mark.thorough
def test_a_hung_service_loses_its_instant_cpu_and_its_permit():
    car = Services()
    web = car.serve("web", load=0.02)
    car.serve("other", labels=SERVICE, threshold_ms=None, load=0.02)
    car.wait(3)
    turns(car, [web], 1, load=0.4)
    peak_need = car.plan("web").peak_need
    car.wait(25)
    web.load, car.latency["web"] = 3.0, 5000
    car.until(lambda: "likely hung" in str(car.plan("web")), 60)
    car.wait(10)
    assert car.cpu("web") <= peak_need < 900, car.history()
    assert [one.workload_id for one in car.retained[f"node/{NODE}/permit/status"].workloads] == ["other"]


@pytest.mark.thorough
def test_a_hung_service_on_a_full_node_keeps_its_instant_cpu_only_until_a_neighbour_needs_it():
    car = Services()
    web = car.serve("web", load=0.02)
    car.wait(3)
    turns(car, [web], 1, load=0.4)
    other = car.serve("other", 900, labels=SERVICE, threshold_ms=None, threads=2, load=0.02)
    car.wait(25)
    other.load = 1.5
    car.until(lambda: car.cpu("web") == 200, 10)
    other.load = 0.02
    car.wait(3)
    web.load, car.latency["web"] = 3.0, 5000
    car.until(lambda: car.cpu("web") == 900, 0.6)
    car.until(lambda: "overloaded or hung" in str(car.plan("web")), 60)
    car.wait(10)
    assert car.cpu("web") == 900, car.history()
    other.load = 1.4
    car.until(lambda: car.cpu("other") >= 1400, 3)


@pytest.mark.thorough
@pytest.mark.parametrize(("loads", "limits"), [((0.7, 0.7), (800, 800)), ((0.5, 0.9), (600, 1000))])
def test_two_equal_services_that_nearly_fill_the_node_settle(loads, limits):
    car = Services()
    car.add_job()
    how = {"labels": SERVICE, "threshold_ms": None, "load": 0.06, "cost_s": 0.02}
    for service, load in [(car.serve(name, seed=seed, **how), loads[seed]) for seed, name in enumerate("ab")]:
        car.wait(3)
        service.load = load
    car.wait(10)
    seen = {(car.cpu("a"), car.cpu("b")) for _ in car.run(10)}
    assert list(seen) == [pytest.approx(limits, rel=0.1)], car.history()
