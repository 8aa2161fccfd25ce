"""What is called to attention, in words, with what to do."""

import pytest

from components import __version__
from components.history.explaining.present import notes_on_limits
from components.monitoring_server.partition import Partition
from components.views.findings.attention import attention, notes
from components.views.state.overview import Overview
from components.views.tables.rows import node_rows
from components.views.words.events import Level
from schemas.codec import Cleared
from schemas.enums import ActionOutcome, ConnectionState, Phase, Reason, SnapshotTrigger, SyncState, TaskState
from schemas.limits import Amount, Limits
from schemas.message import Message
from schemas.messages.labels import OwnPolicy
from schemas.messages.node import Capability, ContainerReport, NodeInfo, NodeSnapshot, Restarts
from schemas.messages.operations import ComponentStatus
from schemas.messages.performance import Indicator, PerfState, WatchedBy, WorkloadHealth
from schemas.messages.resources import NodeCapacity, ResourceState
from schemas.messages.scaling import (
    DECIDER,
    ControlState,
    PauseInForce,
    ScalingControl,
    ScalingStatus,
    VehicleMode,
)
from schemas.messages.sources import NodeSources, SourceStatus
from schemas.topics import Role

MAIN = (Role.MONITORING_SERVER, Role.POLICY_MANAGER, Role.ACTION_CONTROLLER, Role.RESOURCE_MANAGER)


def component(role: Role, instance: str = "main", state: str = "ready", boot_id: int = 1) -> ComponentStatus:
    return ComponentStatus(component=role, instance=instance, state=ConnectionState(state), boot_id=boot_id)


def capacity(allocated: int = 1000) -> NodeCapacity:
    return NodeCapacity(
        node="hpc-1",
        total=Amount(cpu=8000, memory=8192),
        allocated=Amount(cpu=allocated, memory=1024),
        reserved=Amount(cpu=800, memory=819),
        available=Amount(cpu=8000, memory=8192).less(Amount(cpu=allocated + 800, memory=1843)),
    )


def state(sync_state: SyncState, reason: Reason | None = None, message: str | None = None) -> ResourceState:
    return ResourceState(
        node="hpc-1", workload_id="cam", sync_state=sync_state, generation=1, reason=reason, message=message
    )


STOPPED = ResourceState(
    node="hpc-1",
    workload_id="cam",
    desired=Limits(cpu_limit=500),
    sync_state=SyncState.UNKNOWN,
    generation=1,
    reason=Reason.NOT_RUNNING,
    message="stopped; its limits and its room are kept for it until 12:00:00 UTC",
)


def seen(*more: Message | Cleared) -> Overview:
    """A system in which all is well, and then what was said more."""
    overview = Overview()
    well = [*(component(role) for role in MAIN), component(Role.NODE_AGENT, "hpc-1"), capacity()]
    for message in (*well, state(SyncState.SYNCHRONIZED), *more):
        overview.update(message)
    return overview


@pytest.mark.parametrize(
    ("said", "says"),
    [
        (component(Role.POLICY_MANAGER, state="lost"), "policy_manager is lost"),
        (component(Role.NODE_AGENT, "hpc-1", "disconnected"), "agent of hpc-1 is disconnected"),
        (component(Role.NODE_AGENT, "hpc-2", "lost"), "piriscale forget-node hpc-2"),
        (STOPPED, "cam · hpc-1 · stopped; its limits and its room are kept for it until 12:00"),
        (
            state(SyncState.FAILED, Reason.RUNTIME_ERROR, "runc: exit 1"),
            "scaling failed: Podman could not do it (runc: exit 1)",
        ),
        (state(SyncState.DRIFT_DETECTED), "cam · hpc-1 · drifted from"),
        (capacity(allocated=7900), "hpc-1 is overcommitted: 7.9 CPU allocated and 0.8 reserved of 8;"),
        (ScalingControl(paused=True), "paused everywhere: `piriscale resume` ends that"),
    ],
)
def test_what_is_wrong_is_called_to_attention(said: Message, says: str) -> None:
    (text,) = attention(seen(said))

    assert says in str(text)


@pytest.mark.parametrize(
    "said",
    [
        ScalingControl(paused=False),
        component(Role.DEBUG_TAP, state="lost"),
        component(Role.POLICY_MANAGER, state="lost", boot_id=77),
        state(SyncState.APPLYING),
        state(SyncState.UNKNOWN),
        capacity(allocated=7200),
    ],
    ids=["resumed", "debug_tap", "will-of-an-earlier-life", "applying", "unknown", "exactly-full"],
)
def test_what_is_not_wrong_is_not(said: Message) -> None:
    assert attention(seen(said)) == []


def watchers(**by_name: str) -> list[str]:
    """What is called to attention with these MonitoringServers: "a" to "c" are parts of three, "main" is all."""
    names = {
        "a": Partition(1, 3).name,
        "b": Partition(2, 3).name,
        "c": Partition(3, 3).name,
        "main": Partition(1, 1).name,
    }
    overview = seen(Cleared(ComponentStatus, {"component": Role.MONITORING_SERVER, "instance": "main"}))
    for name, now in by_name.items():
        for one in ("ready", now):
            overview.update(component(Role.MONITORING_SERVER, names[name], one))
    return [need.text for need in attention(overview)]


@pytest.mark.parametrize("now", ["lost", "disconnected", "init"])
def test_a_part_of_the_nodes_that_nobody_watches_is_called_to_attention(now: str) -> None:
    """Another part that is watched does not make all well."""
    assert watchers(a="ready", b=now, c="ready") == [
        f"monitoring_server 2-of-3 is {now}: nobody watches its part of the nodes"
    ]


def test_parts_that_were_never_seen_are_called_to_attention() -> None:
    second, third = watchers(a="ready")

    assert second == "monitoring_server 2-of-3 was never seen: nobody watches its part of the nodes"
    assert "3-of-3" in third


def test_when_every_part_is_watched_nothing_is_asked_of_instances_of_an_earlier_partition() -> None:
    assert watchers(a="ready", b="ready", c="ready", main="lost") == []
    assert watchers(a="lost", b="disconnected", main="ready") == []
    assert watchers(a="ready", main="ready") == []


def test_when_no_part_is_watched_it_is_said_once() -> None:
    assert watchers(a="lost", b="lost", c="lost") == ["monitoring_server is lost"]


def test_what_was_never_seen_is_called_to_attention_with_what_to_do() -> None:
    texts = attention(Overview())

    assert len(texts) == len(MAIN) + 1
    assert all("piriscale run" in str(text) for text in texts)


def test_what_is_cleared_is_gone() -> None:
    gone = (
        Cleared(ResourceState, {"node": "hpc-1", "workload_id": "cam"}),
        Cleared(NodeCapacity, {"node": "hpc-1"}),
        Cleared(ComponentStatus, {"component": "node_agent", "instance": "hpc-1"}),
    )

    document = seen(*gone).document()

    assert document["workloads"] == document["nodes"] == []
    assert len(document["components"]) == len(MAIN)


def words(*said: Message | Cleared) -> list[str]:
    return [need.text for need in attention(seen(*said))]


def test_a_part_that_goes_on_after_a_general_pause_is_not_all_is_well() -> None:
    (text,) = words(ScalingControl(paused=True), ScalingControl(paused=False, node="hpc-1"))

    assert "paused everywhere, except on hpc-1: `piriscale resume` ends that" in text


PAUSED_CAM = ControlState(revision=2, pauses=(PauseInForce(paused=True, node="hpc-1", workload="cam"),))


def test_a_pause_is_shown_although_the_last_order_was_about_another_workload() -> None:
    (text,) = words(PAUSED_CAM, ScalingControl(paused=False, workload="nav", source=DECIDER))

    assert "paused for cam on hpc-1: `piriscale resume --node hpc-1 --workload cam` ends that" in text


@pytest.mark.parametrize("step", [1, -1])
def test_an_order_that_waits_for_policy_manager_counts(step: int) -> None:
    assert words(*[PAUSED_CAM, ScalingControl(paused=False)][::step]) == []


def test_what_a_killed_broker_brings_back_is_not_shown() -> None:
    old = [PAUSED_CAM, ScalingControl(paused=True, workload="cam", source=DECIDER)]

    assert words(ControlState(revision=3), *old) == []


def test_an_old_order_is_not_shown_once_policy_manager_has_replaced_it() -> None:
    old, copy = VehicleMode(mode="parking"), VehicleMode(mode="driving", source=DECIDER)

    assert seen(ControlState(revision=3, mode="driving"), old, copy).mode == "driving"


def status(phase: Phase, outcome: ActionOutcome | None = None, action_id: str = "a-1") -> ScalingStatus:
    return ScalingStatus(
        action_id=action_id,
        node="hpc-1",
        workload_id="cam",
        state=TaskState.PENDING if outcome is None else TaskState.FAILED,
        phase=phase,
        outcome=outcome,
        reason=Reason.INSUFFICIENT_CPU,
        message="needs 3000m more",
    )


def test_an_action_that_waits_for_long_is_called_to_attention() -> None:
    overview = seen()
    overview.update(status(Phase.WAITING), 10_000)

    assert attention(overview, 11_000) == []
    (need,) = attention(overview, 19_000)
    assert need.text == "cam · hpc-1 · waits 9 s: no CPU left on its node"
    assert (need.node, need.workload) == ("hpc-1", "cam")


def test_an_inconsistent_end_is_called_to_attention_until_the_workload_agrees_again() -> None:
    overview = seen(state(SyncState.APPLYING))
    overview.update(status(Phase.DONE, ActionOutcome.INCONSISTENT))

    assert "cam · hpc-1 · its last scaling failed, and it may have other limits" in str(attention(overview)[0])

    overview.update(state(SyncState.SYNCHRONIZED))
    assert attention(overview) == []


def test_a_degraded_workload_is_called_to_attention_until_it_recovers() -> None:
    over = Indicator(metric="latency_ms", value=450, threshold=300)
    episode = PerfState(episode_id="e", since=1, node="hpc-1", workload_id="cam", indicators=(over,))
    stuck = episode.model_copy(update={"reason": Reason.AT_MAXIMUM})
    over_now = Cleared(PerfState, {"node": "hpc-1", "workload_id": "cam"})

    assert words(episode) == ["cam · hpc-1 · its latency is 450 ms (threshold 300)"]
    assert words(stuck) == ["cam · hpc-1 · its latency is 450 ms (threshold 300) · stuck: at its maximum"]
    assert words(stuck, over_now) == []


def test_dead_letters_need_attention_while_the_status_of_their_component_has_them() -> None:
    told = component(Role.POLICY_MANAGER).model_copy(update={"dead_letters": "could not use 2 messages"})
    assert [need.text for need in attention(seen(told))] == ["policy_manager could not use 2 messages"]
    assert attention(seen(told, component(Role.POLICY_MANAGER))) == []


def test_the_gravest_comes_first() -> None:
    first, second = words(ScalingControl(paused=True), component(Role.NODE_AGENT, "hpc-1", "lost"))

    assert "agent of hpc-1 is lost" in first
    assert "paused everywhere" in second


def test_a_need_is_known_again_when_only_its_numbers_changed() -> None:
    overview = seen()
    overview.update(status(Phase.WAITING), 10_000)

    before, after = attention(overview, 20_000)[0], attention(overview, 30_000)[0]

    assert before.text != after.text
    assert before.key == after.key == "waiting hpc-1/cam"


def test_a_picture_that_is_not_whole_says_so(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("components.views.state.overview.WORKLOADS_MAX", 1)

    assert words(state(SyncState.UNKNOWN).model_copy(update={"workload_id": "nav"})) == [
        "the system is too large to be shown completely: the newest entries are left out"
    ]


def test_a_label_that_cannot_be_read_is_named_with_the_reason() -> None:
    told = state(SyncState.SYNCHRONIZED).model_copy(
        update={"policy": OwnPolicy(unreadable={"piriscale.cpu-max": "'lots' is not a CPU quantity"})}
    )
    texts = [need.text for need in attention(seen(told))]
    assert (
        "cam · hpc-1 · its label piriscale.cpu-max cannot be read: 'lots' is not a CPU quantity; "
        "its CPU limit is not changed" in texts
    )


def test_a_sender_whose_metrics_measure_nothing_is_named() -> None:
    text = "metrics/hpc-1/app/cam measures nothing: it has latency (latency_ms?)"
    server = ComponentStatus(
        component=Role.MONITORING_SERVER, instance="main", state=ConnectionState.READY, misread=text
    )
    (need,) = [need for need in attention(seen(server)) if need.text == text]
    assert need.level is Level.WARN


def test_parts_of_the_control_plane_that_run_by_different_rules_are_named() -> None:
    def ready(role: Role, configuration: str | None) -> ComponentStatus:
        return ComponentStatus(
            component=role, instance="main", state=ConnectionState.READY, configuration=configuration
        )

    same = [ready(Role.MONITORING_SERVER, "a"), ready(Role.POLICY_MANAGER, "a"), ready(Role.DASHBOARD, "b")]
    assert "configurations" not in [need.key for need in attention(seen(*same))]
    other = ready(Role.RESOURCE_MANAGER, "b")
    (need,) = [need for need in attention(seen(*same, other)) if need.key == "configurations"]
    assert "configurations: monitoring_server, policy_manager | resource_manager;" in need.text


def of_release(version, role, instance="main", state=ConnectionState.READY):
    return ComponentStatus(component=role, instance=instance, state=state, version=version)


def test_running_components_of_different_releases_are_named() -> None:
    plane = [of_release(__version__, role) for role in MAIN]
    overview = seen(*plane, of_release("0.9.0", Role.NODE_AGENT, "hpc-2"))
    (need,) = [need for need in attention(overview) if need.key == "releases"]
    assert "0.9.0: node_agent hpc-2" in need.text
    assert f"{__version__}: action_controller, monitoring_server," in need.text
    assert need.level is Level.BAD, "so that doctor fails too"


@pytest.mark.parametrize("state", [ConnectionState.LOST, ConnectionState.DISCONNECTED])
def test_a_stopped_component_of_another_release_is_not_named(state) -> None:
    overview = seen(
        *(of_release(__version__, role) for role in MAIN), of_release("0.9.0", "debug_tap", state=state)
    )
    assert not [need for need in attention(overview) + notes(overview) if "release" in need.key]


def test_a_whole_system_of_another_release_than_the_command_gets_a_note() -> None:
    overview = seen(*(of_release("0.9.0", role) for role in MAIN))
    assert "releases" not in [need.key for need in attention(overview)]
    (note,) = [note for note in notes(overview) if note.key == "note release"]
    assert f"of release 0.9.0, but this command is of {__version__}" in note.text


@pytest.mark.parametrize(
    ("metric", "value", "words"),
    [
        ("cpu_percent", 114, "it uses 100 % of its CPU limit"),
        ("cpu_percent", 98, "it uses 98 % of its CPU limit"),
        ("latency_ms", 114, "its latency is 114 ms (threshold 80)"),
    ],
)
def test_nobody_uses_more_than_all_of_a_cpu_limit(metric: str, value: int, words: str) -> None:
    over = Indicator(metric=metric, value=value, threshold=80)
    (need,) = attention(
        seen(PerfState(node="hpc-1", workload_id="cam", episode_id="e", since=1, indicators=[over]))
    )
    assert words in need.text


@pytest.mark.parametrize("sync_state", [SyncState.SYNCHRONIZED, SyncState.APPLYING])
def test_a_crash_loop_stands_above_the_limits_that_it_leaves_unknown(sync_state) -> None:
    loop = ContainerReport(workload_id="cam", restarts=Restarts(number=3, run_ms=500, exit_code=1))
    unknown = state(sync_state).model_copy(update={"desired": Limits(cpu_limit=500)})
    report = NodeSnapshot(node="hpc-1", boot_id=1, seq=1, trigger=SnapshotTrigger.CONTAINER, containers=(loop,))
    first, second = attention(seen(unknown, report), 60_000)
    assert "keeps restarting" in first.text
    assert "its limits are not known" in second.text


@pytest.mark.parametrize("lacks_controller", [True, False])
def test_limits_that_the_kernel_cannot_show_are_not_called_missing(lacks_controller) -> None:
    capabilities = {"cpu_limit": Capability(supported=not lacks_controller, reason="add cgroup_enable=memory")}
    info = NodeInfo(node="hpc-1", boot_id=1, total=Amount(cpu=8000, memory=8192), capabilities=capabilities)
    service = {"actual": Limits(), "policy": OwnPolicy(workload_class="service")}
    health = WorkloadHealth(node="hpc-1", workload_id="cam", watched_by=WatchedBy.KERNEL)
    overview = seen(info, health, state(SyncState.SYNCHRONIZED).model_copy(update=service))
    (in_status,), ((_, in_why),) = notes(overview), notes_on_limits(overview, ("hpc-1", "cam"))
    for text in (in_status.text, in_why):
        assert ("cgroup_enable=memory" in text, " has no " in text) == (lacks_controller, not lacks_controller)


@pytest.mark.parametrize(
    ("machine", "has_capacity", "is_renamed"),
    [("a", False, True), ("b", False, False), ("a", True, False)],
    ids=["a new host name", "another machine", "a second agent"],
)
def test_the_former_name_of_a_node_gets_only_a_note(machine, has_capacity, is_renamed):
    source = SourceStatus(workload_id="cam", kind="probe", address="http://cam/", metric="latency_ms", error="503")
    overview = seen(
        component(Role.NODE_AGENT, "hpc-1", boot_id=2).model_copy(update={"machine": "a"}),
        component(Role.NODE_AGENT, "old", "lost").model_copy(update={"machine": machine}),
        NodeInfo(node="old", boot_id=1, total=capacity().total),
        NodeSources(node="old", sources=(source,)),
        *[capacity().model_copy(update={"node": "old"})] * has_capacity,
    )
    assert (attention(overview) == []) == ("old is called hpc-1 now" in str(notes(overview))) == is_renamed
    assert len(list(node_rows(overview))) == len(overview.node_names) == (1 if is_renamed else 2)


@pytest.mark.parametrize("likely", [True, None])
def test_a_kill_that_is_only_likely_makes_no_crash_of_an_unwatched_containers_error(likely):
    killed = WorkloadHealth(node="hpc-1", workload_id="cam", oom_kills=1, oom_likely=likely, attention="killed")
    report = ContainerReport(workload_id="cam", exit_code=1)
    snapshot = NodeSnapshot(node="hpc-1", boot_id=1, seq=1, trigger=SnapshotTrigger.PERIODIC, containers=(report,))
    kinds = {need.key.split()[0] for need in attention(seen(killed, snapshot))}
    assert kinds == (set() if likely else {"kills", "crash"})


def test_a_guest_is_told_when_the_gateway_no_longer_updates_its_copy() -> None:
    assert attention(seen(component("gateway")), 0) == attention(seen(), 0)
    (need,) = attention(seen(component("gateway"), component("gateway", state="lost")), 0)
    assert "the gateway is lost" in str(need)
