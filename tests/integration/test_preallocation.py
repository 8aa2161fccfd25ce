"""Free capacity is handed out before it is needed, and never costs another workload anything."""

from contextlib import ExitStack, closing
from dataclasses import replace

import pytest

from components.config.settings import Settings
from components.node_agent.scheduler.rules.targets import FILLS_AT_ONCE
from schemas.codec import Cleared
from schemas.enums import CauseType
from schemas.limits import Amount, Limits
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.instant import InstantChange
from schemas.messages.metrics import ContainerMetrics, ContainerUse
from schemas.messages.node import Parent
from schemas.messages.performance import PerfEffect
from schemas.messages.resources import ResourceState, ValidateReply, ValidateRequest
from schemas.messages.scaling import Cause, ScalingAction, ScalingControl, ScalingStatus
from tests.integration.marks import both_ways, only_without_instant
from tests.integration.queues import QueueVehicle
from tests.integration.vehicle import NODE

CPU, MEMORY = 1800, 7373
"""What the node has for containers."""
ON = {"preallocate": "true"}


@pytest.fixture
def make(tmp_path):
    with ExitStack() as made:
        yield lambda *size, **sections: made.enter_context(
            closing(QueueVehicle(*size, journal=tmp_path / "journal", **sections))
        )


@pytest.fixture
def car(make):
    """One idle service, created with 200m and 256 MiB."""
    car = make(policy=[{"mode": "hot", "max": {"cpu": "500m"}}, {"mode": "plain", "preallocate": False}])
    car.serve("web", 200, ON, load=0.02)
    car.wait(2)
    assert limits(car, "web") == (800, 1024), car.history()
    return car


@pytest.fixture
def full(make):
    """Three idle services hold all CPU and all memory."""
    car = make()
    for name, priority in (("a", "90"), ("b", "50"), ("c", "50")):
        add(car, name, 200, 800, priority=priority, **ON)
    car.wait(3)
    assert [limits(car, name) for name in "abc"] == [(800, 3200), (800, 3200), (200, MEMORY - 6400)], car.history()
    return car


def add(car, name, cpu, memory, needs=0, **labels):
    car.add(name, cpu, memory, needs=needs, **labels)
    del car.needs[name]


def use(car, name, memory):
    car.runtime.set_usage(name, Amount(memory=memory))


def limits(car, name):
    return car.cpu(name), car.memory(name)


def fits(car):
    capacity = car.retained[f"resources/capacity/{NODE}"]
    return capacity.allocated.cpu <= CPU and capacity.allocated.memory <= MEMORY


def scaled_since(car, moment):
    return {one.workload_id for at, one in car.said if at >= moment and isinstance(one, ScalingAction)}


def test_the_label_alone_makes_a_service_and_its_plan_tells_what_is_preallocated(make):
    car = make()
    add(car, "web", 200, 256, **ON)
    car.until(lambda: limits(car, "web") == (800, 1024), 0.3)
    car.wait(2)
    plan = car.plan("web")
    assert (plan.preallocated, plan.extra) == (Amount(cpu=600, memory=768), Amount())
    assert plan.preallocation_target == plan.given == Limits(cpu_limit=800, memory_limit=1024)
    assert plan.baseline == plan.demand and (plan.need, plan.not_preallocated, plan.attention) == (None,) * 3
    assert [(one.cause.type, one.cause.preallocation) for one in car.actions("web")] == [(CauseType.RESTORE, True)]


@pytest.mark.parametrize(
    ("for_all", "policy", "labels", "expected"),
    [
        (False, {}, {"class": "service"}, (200, 256)),
        (True, {}, {"class": "service"}, (800, 1024)),
        (True, {}, {"latency_ms": "100"}, (800, 1024)),
        (True, {}, {}, (200, 256)),
        (True, {}, {"class": "service", "preallocate": "off"}, (200, 256)),
        (True, {}, {"class": "service", "preallocate": "perhaps"}, (200, 256)),
        (True, {}, {"preallocate": "CPU"}, (800, 256)),
        ("memory", {}, {"class": "service"}, (200, 1024)),
        (True, {"preallocate": False}, ON, (200, 256)),
        (False, {"preallocate": True}, {}, (800, 1024)),
        (False, {"max_memory_factor": 2}, ON, (800, 512)),
        (False, {"max_memory_factor": "off"}, ON, (800, 1024)),
        (False, {}, {**ON, "cpu_max": "1.5", "memory_max": "300Mi"}, (1500, 300)),
        (False, {}, {**ON, "cpu_max": "100m"}, (200, 1024)),
        (False, {}, {**ON, "memory_max": "much"}, (800, 256)),
        (False, {}, {**ON, "observe": "true"}, (200, 256)),
        (False, {}, {**ON, "enabled": "false"}, (200, 256)),
    ],
)
def test_the_switch_and_the_bounds_decide_the_target(make, for_all, policy, labels, expected):
    car = make(policy_manager={"preallocate": for_all}, policy=[policy])
    add(car, "web", 200, 256, **labels)
    car.wait(2)
    assert limits(car, "web") == expected, car.history()


@pytest.mark.parametrize(
    "sections", [{"policy_manager": {"preallocate": True}}, {"policy": [{"preallocate": True}]}]
)
def test_a_watched_job_gets_only_memory_and_a_missing_limit_stays_missing(make, sections):
    car = make(**sections)
    add(car, "job", 200, 256)
    add(car, "web", None, 256, **{"class": "service"})
    car.wait(2)
    assert (limits(car, "job"), limits(car, "web")) == ((200, 1024), (0, 1024))


def test_a_wrong_value_in_the_configuration_names_what_is_allowed():
    with pytest.raises(ValueError, match='must be true, false, "cpu" or "memory"'):
        Settings.model_validate({"policy_manager": {"preallocate": "both"}})


@pytest.mark.parametrize("labels", [ON, {}])
def test_a_first_peak_is_late_only_without_preallocation(make, labels):
    car = make()
    web = car.serve("web", 200, labels, load=0.02)
    car.wait(4)
    web.load = 0.5
    car.wait(6)
    assert (web.late_s() == 0 and len(car.actions("web")) == 1) == bool(labels)


@both_ways
def test_an_idle_node_is_neither_scaled_nor_planned_each_second(full):
    began = full.seconds
    full.wait(40)
    assert not scaled_since(full, began) and not full.components[2].state.active
    assert not [one for at, one in full.said if at >= began and isinstance(one, WorkloadDemand)]
    assert full.plan("a").not_preallocated is None and "no free CPU left" in full.plan("c").not_preallocated


@both_ways
def test_a_new_container_takes_from_the_last_holder_alone_and_that_gets_it_back(full):
    full.wait(3)
    add(full, "new", 300, 100)
    full.wait(1)
    assert (full.cpu("a"), full.cpu("b"), fits(full)) == (800, 500, True)
    assert (
        full.memory("b") == 3200
        and not full.lowered("a")
        and full.lowered("b") == full.lowered("c", "memory_limit") == ["new"]
    )
    full.runtime.remove("new")
    full.changed()
    full.wait(2)
    assert full.cpu("b") == 500
    full.until(lambda: (full.cpu("b"), full.memory("c")) == (800, MEMORY - 6400), 8)


@both_ways
def test_a_new_service_of_a_higher_priority_gets_its_target_at_once(full):
    full.wait(10)
    add(full, "z", 100, 100, priority="100", **ON)
    full.wait(1)
    assert limits(full, "z") == (400, 400) and fits(full), full.history()


@pytest.mark.parametrize("name", ["job", "late"])
@both_ways
def test_a_need_of_the_lowest_priority_takes_preallocation(full, name):
    if name == "job":
        full.add_job(cpu_max="900m")
    else:
        full.serve(name, 200, {"priority": "0"}, load=0.65)
    full.until(lambda: full.cpu(name) >= 850, 20)
    assert fits(full) and 200 <= full.cpu("b") < 250


@pytest.mark.parametrize(
    "target",
    [{"cpu_limit": 1400}, {"cpu_limit": 205}, {"memory_limit": 5700}, {"cpu_limit": 900, "memory_limit": 3000}],
)
@pytest.mark.parametrize("paused", [False, True])
@both_ways
def test_a_manual_action_and_its_dry_run_are_not_refused(full, target, paused):
    full.publish(ScalingControl(paused=paused))
    wanted = Limits(**target)
    asked = {"requested_cpu": wanted.cpu_limit, "requested_memory": wanted.memory_limit}
    full.publish(ValidateRequest(id="ask", node=NODE, workload_id="c", **asked))
    assert (full.all(ValidateReply)[-1].allowed, full.all(ValidateReply)[-1].takes_preallocated) == (True, True)
    for dry_run in (True, False):
        action = {"node": NODE, "workload_id": "c", "target": wanted, "cause": Cause(type=CauseType.CLI)}
        full.publish(ScalingAction(action_id=f"by-hand-{dry_run}", dry_run=dry_run, **action))
        full.wait(1)
        assert [one.outcome for one in full.all(ScalingStatus) if one.action_id == f"by-hand-{dry_run}"][
            -1
        ] == "COMPLETED"
    assert fits(full)


@both_ways
def test_what_does_not_fit_even_then_is_refused_and_moves_nothing(full):
    began = full.seconds
    full.scale("c", cpu_limit=1500)
    full.wait(2)
    refusal = full.all(ScalingStatus, "c")[-1]
    assert refusal.outcome == "REJECTED" and "1200m of that is only preallocated" in refusal.message
    assert scaled_since(full, began) == {"c"}


@both_ways
def test_memory_in_use_is_never_taken(full):
    use(full, "b", 2000)
    full.wait(2)
    add(full, "new", 100, 3500)
    full.wait(2)
    assert full.memory("b") >= 2000 + 12 and full.memory("a") < 3200 and fits(full), full.history()


def test_cpu_in_use_is_a_need_and_others_are_lowered_instead(make):
    car = make()
    busy, _ = car.serve("z", 200, ON, load=0.02), car.serve("a", 200, ON, load=0.02)
    car.wait(4)
    busy.load = 0.5
    car.wait(1.5)
    add(car, "new", 700, 100)
    car.wait(5)
    assert car.cpu("z") >= 550 and car.cpu("a") <= 550 and busy.late_s() == 0, car.history()
    assert 600 < car.plan("z").peak_need < 800


@pytest.mark.thorough
@both_ways
def test_memory_that_grows_beside_holders_is_raised_in_time(full, instant):
    add(full, "grows", 100, 128, **{"class": "service"})
    for step in range(24):
        use(full, "grows", used := 64 + 15 * step)
        assert used < full.memory("grows")
        full.wait(0.5)
    assert fits(full) and full.memory("grows") <= 512
    assert instant or full.memory("grows") == 512, "neighbours give to the watcher only for the need"


@pytest.mark.thorough
@pytest.mark.parametrize(("cpu", "labels"), [(200, {}), (200, {"cpu_max": "700m"}), (400, {})])
def test_a_hung_service_loses_its_preallocated_cpu_until_it_recovers(make, cpu, labels):
    car = make()
    web = car.serve("web", cpu, {**ON, **labels}, load=0.02)
    car.wait(4)
    target = car.cpu("web")
    web.load, car.latency["web"] = 3, 5000
    car.until(lambda: car.cpu("web") == cpu, 65)
    car.wait(30)
    plan = car.plan("web")
    assert limits(car, "web") == (cpu, 1024) and "likely hung" in plan.attention and plan.peak_need is None
    assert plan.not_preallocated == "more CPU did not help it"
    assert all(one.action_id for one in car.all(PerfEffect))
    web.load = 0.02
    del car.latency["web"]
    car.until(lambda: car.cpu("web") == target, 30)


@pytest.mark.thorough
def test_a_service_that_is_late_for_another_reason_keeps_the_cpu_that_it_uses(car):
    car.runtime.services["web"].load, car.latency["web"] = 0.4, 900
    car.wait(70)
    assert car.cpu("web") == 800


@pytest.mark.thorough
@pytest.mark.parametrize(("most", "step"), [(1024, 8), (1024, 90), (400, 8), (4000, 40)])
def test_a_leak_is_reported_before_it_reaches_its_maximum(make, most, step):
    car = make()
    add(car, "leak", 200, 256, memory_max=f"{most}Mi", **ON)
    for used in range(100, round(most * 0.95), step):
        use(car, "leak", used)
        car.wait(1)
    assert "likely a memory leak" in car.plan("leak").attention and car.memory("leak") == most


@both_ways
def test_a_memory_raise_above_the_preallocation_returns_to_it(make, instant):
    car = make(policy=[{"max_memory_factor": "off", "restore_after_s": 5}])
    add(car, "web", 200, 128, **ON, **{"class": "service"})
    car.wait(3)
    assert car.memory("web") == 512
    for used in range(300, 620, 10):
        use(car, "web", min(used, car.memory("web") - 1))
        car.wait(0.5)
    assert car.memory("web") > 512
    use(car, "web", 50)
    car.wait(40)
    assert car.memory("web") == (512 if instant else 656), "an action's raise stays for the known peak"


def test_a_memory_peak_is_no_leak(car):
    for used in (*range(100, 600, 50), 100, 300, 600, 100):
        use(car, "web", used)
        car.wait(1)
    assert not any(one.attention for one in car.all(WorkloadDemand))


def test_members_of_a_pod_stay_below_its_limit_together(make):
    car = make()
    read, pod = car.runtime.read, Parent(id="/pod", limits=Limits(memory_limit=1500))
    car.runtime.read = lambda container: replace(read(container), groups=(pod,))
    for name in "ba":
        add(car, name, 200, 256, **ON)
    car.wait(12)
    assert (car.memory("a"), car.memory("b")) == (1024, 476) and len(car.actions("b")) <= 3, car.history()
    assert "its pod" in car.plan("b").not_preallocated


def test_a_need_that_its_pod_refuses_keeps_no_free_memory_from_a_preallocation(make):
    car = make(policy=[{"workload": "short", "class": "service", "instant": False, "memory_percent": 80}])
    read, pod = car.runtime.read, Parent(id="/pod", limits=Limits(memory_limit=512))
    car.runtime.read = lambda one: (
        replace(read(one), groups=(pod,)) if one.name in ("short", "mate") else read(one)
    )
    for name, memory in (("short", 256), ("mate", 256), ("big", MEMORY - 768)):
        add(car, name, 100, memory)
    add(car, "web", 100, 256, preallocate="memory")
    use(car, "short", 230)
    car.wait(10)
    assert (car.memory("short"), car.memory("web")) == (256, 256), car.history()
    car.runtime.remove("big")
    car.changed()
    car.until(lambda: car.memory("web") == 1024, 8)


def test_a_mode_bounds_it_and_a_pause_hands_out_nothing(car):
    car.enter("hot")
    car.wait(1)
    assert car.cpu("web") == 500
    car.publish(ScalingControl(paused=True))
    car.enter(None)
    car.wait(10)
    assert car.cpu("web") == 500 and "paused" in car.plan("web").not_preallocated
    car.publish(ScalingControl(paused=False))
    car.until(lambda: car.cpu("web") == 800, 1)


def test_a_boost_and_a_minimum_above_the_target_end_at_the_target(make):
    car = make(policy=[{"workload": "cam", "mode": "night", "min": {"cpu": "700m", "memory": "1500Mi"}}])
    car.enter("night")
    add(car, "cam", 100, 256, **ON)
    add(car, "nav", 100, 256, startup_cpu="900m", startup_s="5", **ON)
    car.wait(3)
    assert (limits(car, "cam"), car.cpu("nav")) == ((700, 1500), 900), car.history()
    car.enter(None)
    car.wait(5)
    assert car.changes("cam") == [700, 400] and car.changes("nav") == [900, 400], car.history()
    assert car.memory("cam") == 1024


@pytest.mark.parametrize("away_s", [0, 310], ids=["during its hold", "after its hold"])
@pytest.mark.parametrize("reclaim", ["true", "false"])
def test_after_a_return_to_a_node_that_has_filled_it_gets_what_fits(make, away_s, reclaim):
    car = make()
    add(car, "pre", 200, 1000, reclaim=reclaim, **ON)
    add(car, "web", 200, 1200, **{"class": "service"})
    use(car, "pre", 50)
    car.wait(5)
    assert car.memory("pre") == 4000
    car.runtime.stop("pre")
    car.changed()
    car.idle(away_s)
    for used in range(300, 4001, 100):
        use(car, "web", used)
        car.wait(0.5)
    car.runtime.restart("pre")
    car.changed()
    car.wait(20)
    state = car.retained[f"resources/state/{NODE}/pre"]
    assert state.reason is None and 1000 < car.memory("pre") < 4000, car.history()
    assert car.memory("web") > 4000 and fits(car)


def release(car):
    car.publish(Cleared(ResourceState, {"node": NODE, "workload_id": "web"}))


def lose_journal_and_plans(car):
    del car.retained[f"scaling/demand/{NODE}/web"]
    car.restart_policy_manager(loses_journal=True)


def returns_after_its_hold(car):
    car.runtime.stop("web")
    car.changed()
    car.idle(310)
    car.runtime.restart("web")
    car.changed()


@pytest.mark.parametrize(
    "event",
    [
        release,
        lambda car: car.restart_policy_manager(away_s=3600),
        lambda car: car.restart_policy_manager(loses_journal=True),
        lose_journal_and_plans,
        lambda car: (release(car), car.wait(1), lose_journal_and_plans(car)),
        lambda car: (car.runtime.restart("web"), car.changed()),
        returns_after_its_hold,
    ],
    ids=["release", "restart", "lost journal", "lost plans too", "all lost", "restart of web", "long absence"],
)
def test_it_never_becomes_a_baseline_or_a_need_and_switching_it_off_returns_the_limits(car, event):
    event(car)
    car.wait(12)
    assert limits(car, "web") == (800, 1024), car.history()
    assert car.plan("web").baseline == car.plan("web").demand == Limits(cpu_limit=200, memory_limit=256)
    car.enter("plain")
    car.wait(1)
    assert limits(car, "web") == (200, 256) and car.plan("web") is None, car.history()


@pytest.mark.parametrize("labels", [{"class": "service"}, {**ON, "observe": "true"}])
def test_a_new_container_without_the_switch_or_with_observe_gives_it_back(car, labels):
    car.runtime.remove("web")
    add(car, "web", 200, 256, **labels)
    car.wait(3)
    assert limits(car, "web") == (200, 256), car.history()


def test_switching_it_off_leaves_the_memory_that_is_in_use(car):
    use(car, "web", 500)
    car.wait(2)
    car.enter("plain")
    car.wait(30)
    assert car.changes("web", "memory_limit") == [1024, 688]


def test_a_limit_by_hand_is_the_new_baseline(car):
    car.scale("web", cpu_limit=300)
    car.wait(7)
    assert (car.cpu("web"), car.plan("web").baseline.cpu_limit) == (1200, 300)


def test_overcommit_lets_more_targets_fit(make):
    car = make(resource_manager={"overcommit": {"cpu": 2.0}}, policy_manager={"preallocate": "cpu"})
    for name in "abcd":
        car.serve(name, 200)
    car.wait(2)
    assert [car.cpu(name) for name in "abcd"] == [800] * 4


@both_ways
def test_a_service_that_got_none_is_raised_when_it_needs_it(full):
    full.serve("late", 100, {"priority": "0", **ON}, load=0.02)
    full.wait(3)
    full.runtime.services["late"].load = 0.25
    full.until(lambda: full.cpu("late") >= 400, 3)


def test_the_search_of_one_service_does_not_make_a_busy_neighbour_late(make):
    car = make()
    greedy, steady = (car.serve(name, 200, ON, load=0.02, threads=2) for name in ("greedy", "steady"))
    car.wait(4)
    steady.load = 0.5
    car.wait(4)
    greedy.load = 0.85
    car.wait(6)
    assert min(car.changes("steady")) >= 650 and steady.late_s() == 0, car.history()


def test_a_raise_that_ends_after_the_switch_is_off_is_taken_back_too(make):
    car = make(policy=[{"mode": "plain", "preallocate": False}])
    add(car, "web", 200, 256, **ON)
    car.until(lambda: car.actions("web"), 1)
    car.enter("plain")
    car.wait(3)
    assert car.changes("web") == [800, 200] and limits(car, "web") == (200, 256), car.history()


@only_without_instant("The watcher takes preallocation at the moment of need, so no room is made ahead of it.")
def test_preallocation_makes_room_before_fast_growth_needs_its_raise(full):
    add(full, "grows", 100, 400, **{"class": "service"})
    full.wait(7)
    began = full.seconds
    for used in (160, 290):
        use(full, "grows", used)
        full.wait(1)
    assert full.memory("grows") == 800
    assert {one.cause.for_workload for one in full.actions("b", began)} == {"grows"}


def test_one_large_allocation_is_no_leak_although_several_samples_see_it_grow(car):
    car.wait(2)
    for used in (300, 600, 900):
        use(car, "web", used)
        sample = ContainerUse(workload_id="web", usage=Amount(memory=used), limits=car.runtime.limits_of("web"))
        car.publish(ContainerMetrics(node=NODE, containers=(sample,)))
        car.wait(0.1)
    car.wait(3)
    assert not any(one.attention for one in car.all(WorkloadDemand))


def test_room_for_fast_growth_is_not_taken_from_the_workload_that_grows(make):
    car = make()
    for name, memory, priority in (("a", 800, "90"), ("b", 800, "90"), ("grows", 400, "10")):
        add(car, name, 200, memory, priority=priority, **ON)
    car.wait(7)
    began, remainder = car.seconds, MEMORY - 6400
    assert car.memory("grows") == remainder
    for share in (0.3, 0.7):
        use(car, "grows", round(share * remainder))
        car.wait(1)
    assert not car.actions("grows", began) and car.memory("grows") >= remainder, car.history()
    lowered = car.all(InstantChange)
    assert {one.for_workload for one in lowered if one.for_workload} == {"grows"}


def test_a_stopped_workload_loses_its_preallocation_first_whatever_its_priority(make):
    car = make()
    add(car, "stopped", 200, 256, priority="90", reclaim="false", **ON)  # its hold does not end early
    add(car, "running", 200, 256, priority="10", **ON)
    car.wait(3)
    car.runtime.stop("stopped")
    add(car, "new", 700, 256)
    car.wait(8)
    assert car.cpu("running") == 800 and fits(car)


def test_only_a_few_raises_for_preallocation_run_at_once(make):
    car = make()
    names = [f"web{number}" for number in range(8)]
    for name in names:
        add(car, name, 50, 128, **ON)
    workloads = car.components[2].state.nodes[NODE].workloads
    at_once = [sum(len(one.actions) for one in workloads.values()) for _ in car.run(3)]
    assert max(at_once) == FILLS_AT_ONCE < len(names)
    assert {car.cpu(name) for name in names} == {200}
