"""People delete retained topics: a workload is released, a node forgotten. Our own deletions are no such wish."""

from pathlib import Path

import pytest

from schemas.codec import Cleared
from schemas.enums import ConnectionState, Reason, SnapshotTrigger, SyncState, Verdict
from schemas.limits import Limits
from schemas.messages.node import NodeInfo
from schemas.messages.resources import (
    Fence,
    Reconcile,
    ResourceState,
)
from tests.resource_manager.bench import EPOCH_S, NODE, ResourceManagerDriver, container

CAM, NAV = container("cam"), container("nav", 3000, 2048)
STATE_OF_CAM = Cleared(ResourceState, {"node": NODE, "workload_id": "cam"})
INFO = Cleared(NodeInfo, {"node": NODE})


def test_deleting_its_retained_state_releases_a_workload(bench: ResourceManagerDriver) -> None:
    done = bench.scaled(cpu_limit=2500)

    bench.deliver(STATE_OF_CAM)

    state = bench.only(ResourceState)
    assert (state.sync_state, state.desired, state.generation) == (SyncState.UNKNOWN, None, 0)
    assert state.actual == Limits(cpu_limit=2500, memory_limit=1024)
    bench.snapshot(container("cam", 700, 1024), NAV)
    assert bench.all(Reconcile) == []
    assert bench.recorded("a-2", cpu_limit=2600).generation == done.generation + 1


def test_a_released_workload_has_generation_zero_for_new_actions(bench: ResourceManagerDriver) -> None:
    bench.scaled(cpu_limit=2500)
    bench.deliver(STATE_OF_CAM)

    assert bench.validate("a-2", cpu=2600, base_generation=0).allowed


def test_a_correction_on_its_way_is_waited_for_before_a_release(bench: ResourceManagerDriver) -> None:
    """Simulation, seeds 830 and 932: it was written after its room had been given to others."""
    bench.scaled(cpu_limit=2500)
    bench.snapshot(container("cam", 700, 1024), NAV)
    sent = bench.only(Reconcile)

    bench.deliver(STATE_OF_CAM)

    assert bench.only(ResourceState).desired == Limits(cpu_limit=2500), "its state is published again"
    assert bench.capacity().allocated.cpu == 5500
    assert bench.reconciled(sent).verdict is Verdict.SYNCHRONIZED
    bench.deliver(STATE_OF_CAM)
    assert bench.state().desired is None
    bench.advance(60)
    assert bench.all(Reconcile) == []


def _with_a_correction(bench: ResourceManagerDriver) -> Reconcile:
    bench.scaled(cpu_limit=2500)
    bench.snapshot(container("cam", 700, 1024), NAV)
    return bench.only(Reconcile)


def _fail(bench: ResourceManagerDriver, sent: Reconcile, reason: Reason, **told) -> None:
    """End a correction, with all its attempts. Without a `fence`, the agent has not answered."""
    attempt = sent.attempt
    while bench.component.ledger.workloads[NODE, "cam"].reconcile is not None:
        fence = Fence(generation=sent.generation, attempt=attempt) if told else None
        bench.fails(
            sent.action_id, generation=sent.generation, attempt=attempt, reason=reason, fence=fence, **told
        )
        attempt += 1


@pytest.mark.parametrize("reason", [Reason.SUPERSEDED, Reason.NODE_UNAVAILABLE])
def test_a_correction_without_the_agents_result_keeps_its_room_until_the_next_one(bench, reason) -> None:
    """It may have been written, so the last known limit may be far too low."""
    _fail(bench, _with_a_correction(bench), reason)

    bench.deliver(STATE_OF_CAM)

    assert bench.state().desired == Limits(cpu_limit=2500)
    assert bench.capacity().allocated.cpu == 5500
    while not bench.all(Reconcile):
        bench.advance(1)
    bench.reconciled(bench.only(Reconcile))
    bench.deliver(STATE_OF_CAM)
    assert bench.state().desired is None
    assert bench.state().baselines["cpu_limit"].value == 2500
    assert bench.capacity().allocated.cpu == 5500


@pytest.mark.parametrize("is_busy", [False, True])
def test_a_correction_that_the_agent_has_failed_delays_a_release_only_while_podman_may_write(bench, is_busy):
    sent = _with_a_correction(bench)
    _fail(bench, sent, Reason.RUNTIME_ERROR, actual=Limits(cpu_limit=700, memory_limit=1024))
    fence = bench.component.ledger.workloads[NODE, "cam"].fence
    bench.snapshot(container("cam", 700, 1024, busy=is_busy, fence=fence.key), NAV)

    bench.deliver(STATE_OF_CAM)

    assert (bench.state().desired is not None) is is_busy


@pytest.fixture
def stored(tmp_path: Path):
    bench = ResourceManagerDriver(tmp_path / "ledger.sqlite3")
    bench.info()
    bench.snapshot(CAM, NAV)
    yield bench
    bench.component.close()


@pytest.mark.parametrize("is_reported_as_busy", [False, True])
def test_a_correction_without_the_agents_result_keeps_its_room_after_a_restart(stored, is_reported_as_busy):
    _fail(stored, _with_a_correction(stored), Reason.NODE_UNAVAILABLE)
    stored.reopen()
    if is_reported_as_busy:
        stored.snapshot(container("cam", 700, 1024, busy=True), NAV)

    stored.deliver(STATE_OF_CAM)

    assert stored.state().desired == Limits(cpu_limit=2500)
    stored.snapshot(container("cam", 2500, 1024), NAV)
    stored.deliver(STATE_OF_CAM)
    assert stored.state().desired is None
    assert stored.state().baselines["cpu_limit"].value == 2500


def test_a_correction_that_was_confirmed_delays_no_release_after_a_restart(stored) -> None:
    stored.reconciled(_with_a_correction(stored))
    stored.reopen()

    stored.deliver(STATE_OF_CAM)

    assert stored.state().desired is None


def test_a_release_does_not_wait_for_an_instant_change_that_was_never_sent(bench: ResourceManagerDriver) -> None:
    recorded = bench.recorded(cpu_limit=2500)
    bench.fails(generation=recorded.generation, reason=Reason.INVALID_TARGET)
    bench.advance(1)
    _fail(bench, bench.only(Reconcile), Reason.RUNTIME_ERROR, actual=CAM.actual)
    bench.snapshot(container("cam", 2200, instant=Limits(cpu_limit=2200)), NAV)
    assert bench.state().desired.cpu_limit == 2200

    bench.deliver(STATE_OF_CAM)

    assert bench.state().desired is None


def test_a_release_does_not_wait_for_an_agent_that_is_away(bench: ResourceManagerDriver) -> None:
    _fail(bench, _with_a_correction(bench), Reason.NODE_UNAVAILABLE)
    bench.agent_is(ConnectionState.LOST)

    bench.deliver(STATE_OF_CAM)

    assert bench.state().desired is None


def test_the_echo_of_our_own_deletion_from_before_a_restart_releases_nothing(tmp_path: Path) -> None:
    bench = ResourceManagerDriver(tmp_path / "ledger.sqlite3")
    bench.info()
    bench.snapshot(CAM, NAV)
    bench.scaled(cpu_limit=2500)
    bench.snapshot(NAV, trigger=SnapshotTrigger.CONTAINER)
    bench.advance(301)
    assert STATE_OF_CAM in bench.last
    bench.reopen()
    bench.snapshot(container("cam", runtime_id="cam-id-2", started_at=9), NAV, trigger=SnapshotTrigger.CONTAINER)
    sent = bench.only(Reconcile)

    bench.deliver(STATE_OF_CAM)

    assert bench.state().desired == Limits(cpu_limit=2500)
    bench.reconciled(sent)
    bench.advance(61)
    bench.deliver(STATE_OF_CAM)
    assert bench.state().desired is None, "so late it is a person's"
    bench.component.close()


@pytest.mark.parametrize("how_far", ["reserved", "recorded", "failed and held"])
def test_a_workload_with_an_open_action_is_not_released(bench: ResourceManagerDriver, how_far: str) -> None:
    bench.scaled("a-1", cpu_limit=2500)
    bench.validate("a-2", cpu=2600)
    if how_far != "reserved":
        bench.record("a-2", cpu_limit=2600)
    if how_far == "failed and held":
        bench.fails("a-2", generation=bench.state().generation, reason=Reason.PARENT_LIMIT)
    desired = bench.state().desired

    bench.deliver(STATE_OF_CAM)

    assert bench.only(ResourceState).desired == desired, "its state is published again"
    if how_far == "failed and held":
        bench.advance(0.25)
        bench.reconciled(bench.only(Reconcile))
        assert bench.capacity().allocated.cpu == 5500
        bench.deliver(STATE_OF_CAM)
        assert bench.state().desired is None


def test_deleting_the_state_of_an_unmanaged_container_only_brings_it_back(bench: ResourceManagerDriver) -> None:
    bench.deliver(STATE_OF_CAM)

    assert bench.only(ResourceState).sync_state is SyncState.UNKNOWN


def test_the_echo_of_our_own_deletion_releases_nothing(bench: ResourceManagerDriver) -> None:
    bench.scaled(cpu_limit=2500)
    bench.snapshot(NAV)
    bench.snapshot(NAV)
    bench.advance(301)
    assert STATE_OF_CAM in bench.last
    bench.snapshot(container("cam", runtime_id="cam-id-2"), NAV)
    sent = bench.only(Reconcile)

    bench.deliver(STATE_OF_CAM)  # the broker hands our own message back, late

    bench.deliver(STATE_OF_CAM)  # and twice, after a lost acknowledgement
    assert bench.state().desired == Limits(cpu_limit=2500)
    bench.reconciled(sent)
    bench.advance(61)
    assert bench.component.live.cleared == {}, "names come and go without end"
    bench.deliver(STATE_OF_CAM)  # and this is a person's
    assert bench.state().desired is None


def test_a_received_state_of_a_long_removed_workload_is_deleted(bench: ResourceManagerDriver) -> None:
    ghost = ResourceState(
        id="x", node=NODE, workload_id="ghost", sync_state=SyncState.UNKNOWN, generation=0, revision=4
    )
    assert bench.deliver(ghost) == [Cleared(ResourceState, {"node": NODE, "workload_id": "ghost"})]
    assert bench.deliver(Cleared(ResourceState, {"node": NODE, "workload_id": "ghost"})) == []


def test_our_own_state_that_comes_back_changes_nothing(bench: ResourceManagerDriver) -> None:
    bench.scaled(cpu_limit=2500)

    for message in list(bench.retained.values()):
        if isinstance(message, ResourceState):
            assert bench.deliver(message) == []


def test_an_echo_of_a_state_whose_workload_left_since_is_deleted_again(bench: ResourceManagerDriver) -> None:
    bench.scaled(cpu_limit=2500)
    state = bench.state()
    bench.snapshot(NAV)
    bench.snapshot(NAV)
    bench.advance(301)

    assert bench.deliver(state) == [STATE_OF_CAM]


def test_a_state_without_a_container_is_deleted_after_the_hold(
    bench: ResourceManagerDriver,
) -> None:
    lost = ResourceState(
        id="x",
        node=NODE,
        workload_id="radar",
        desired=Limits(cpu_limit=500),
        sync_state=SyncState.SYNCHRONIZED,
        generation=EPOCH_S + 50,
    )
    bench.deliver(lost)
    assert bench.state("radar").desired == Limits(cpu_limit=500)
    assert bench.capacity().allocated.cpu == 5500
    bench.advance(301)
    assert Cleared(ResourceState, {"node": NODE, "workload_id": "radar"}) in bench.last


def test_a_node_that_is_away_is_forgotten_when_its_info_is_deleted(kept: ResourceManagerDriver) -> None:
    kept.agent_is(ConnectionState.READY)
    done = kept.scaled(cpu_limit=2500)
    kept.agent_is(ConnectionState.DISCONNECTED)

    kept.deliver(INFO)

    assert {item.address for item in kept.last if isinstance(item, Cleared)} == {
        f"resources/state/{NODE}/cam",
        f"resources/state/{NODE}/nav",
        f"resources/capacity/{NODE}",
    }
    assert len([one for one in kept.last if isinstance(one, Cleared)]) == 3
    assert kept.validate("a-2", cpu=2600).reason is Reason.UNKNOWN_NODE
    kept.retained.clear()
    kept.reopen()
    assert kept.last == []
    kept.agent_restarts(CAM, NAV)
    assert kept.state().desired is None
    assert kept.scaled("a-3", cpu_limit=2500).generation == done.generation + 1


def test_a_node_whose_agent_is_there_is_not_forgotten(bench: ResourceManagerDriver) -> None:
    bench.agent_is(ConnectionState.READY)

    bench.deliver(INFO)

    assert bench.last == []
    assert bench.validate(cpu=2500).allowed


@pytest.mark.parametrize("how_far", ["reserved", "recorded", "failed and held", "reconciling"])
def test_forgetting_a_node_leaves_nothing_open(bench: ResourceManagerDriver, how_far: str) -> None:
    bench.agent_is(ConnectionState.READY)
    if how_far == "reconciling":
        bench.scaled(cpu_limit=2500)
        bench.snapshot(container("cam", 700, 1024), NAV)
    else:
        bench.validate(cpu=2500)
    if how_far in ("recorded", "failed and held"):
        bench.record(cpu_limit=2500)
    if how_far == "failed and held":
        bench.fails(generation=bench.state().generation, reason=Reason.PARENT_LIMIT)
    bench.agent_is(ConnectionState.LOST)

    bench.deliver(INFO)

    assert not any(bench.component.ledger.active.values())
    bench.advance(200)
    assert bench.last == []
    if how_far != "reconciling":
        assert bench.validate(cpu=2500, attempt=2).verdict is Verdict.FAILED
    bench.agent_restarts(CAM, NAV)
    assert bench.capacity().allocated.cpu == 5000
    assert bench.scaled("a-9", cpu_limit=2600).success


def test_a_forgotten_node_may_return_with_a_lower_boot_id(
    bench: ResourceManagerDriver,
) -> None:
    bench.snapshot(CAM, NAV, seq=500)
    bench.agent_is(ConnectionState.LOST)
    bench.deliver(INFO)

    bench.boot_id, bench.seq = 1, 0
    bench.info()
    bench.snapshot(CAM, NAV)
    bench.snapshot(NAV)
    bench.snapshot(NAV)

    assert bench.validate(cpu=2100).reason is Reason.UNKNOWN_WORKLOAD


def forged(bench: ResourceManagerDriver, **changes: object) -> ResourceState:
    return bench.state().model_copy(update={"id": "forged", "generation": 1, **changes})


@pytest.mark.parametrize(
    "changes",
    [
        pytest.param({"revision": 1, "since": 1}, id="as of an early revision"),
        pytest.param({"desired": Limits(cpu_limit=500)}, id="under the present revision"),
        pytest.param({"revision": 10**6}, id="as of a later revision"),
    ],
)
def test_a_state_that_somebody_overwrote_is_published_again(
    bench: ResourceManagerDriver, changes: dict[str, object]
) -> None:
    bench.scaled(cpu_limit=2500)
    true = bench.state()
    bench.deliver(true)
    told = forged(bench, **changes)
    bench.retained[f"resources/state/{NODE}/cam"] = told

    bench.deliver(told)
    bench.advance(1)

    again = bench.only(ResourceState)
    assert again.revision > true.revision
    assert again.model_copy(update={"revision": 0}) == true.model_copy(update={"revision": 0})
    bench.deliver(again)
    bench.advance(20)
    assert bench.all(ResourceState) == [], "its own echo is no news"


def test_a_late_echo_is_not_taken_for_a_foreign_state(bench: ResourceManagerDriver) -> None:
    bench.recorded(cpu_limit=2500)
    states = bench.all(ResourceState)
    assert len(states) == 2, "PENDING and APPLYING"

    for state in states:
        bench.deliver(state)

    assert bench.advance(5) == []


def test_conflicting_state_writers_are_rate_limited(bench: ResourceManagerDriver) -> None:
    bench.scaled(cpu_limit=2500)
    said = 0
    for _ in range(40):
        bench.deliver(forged(bench, revision=10**6))
        said += sum(isinstance(message, ResourceState) for message in bench.advance(0.25))

    assert said == 2
