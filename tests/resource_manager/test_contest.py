"""Somebody else who changes a limit again after a correction: a standing state, not a fight."""

import pytest

from schemas.codec import Cleared
from schemas.enums import ConnectionState, Reason, SnapshotTrigger, SyncState
from schemas.limits import Limits
from schemas.messages.resources import Reconcile, ResourceState
from tests.resource_manager.bench import ResourceManagerDriver, container

NAV = container("nav", 3000, 2048)
AS_DESIRED = Limits(cpu_limit=2500, memory_limit=1024)
COARSE_TICK_S = 5
"""For the tests that wait for hours."""


def seen(bench: ResourceManagerDriver, cpu: int, *, started_at: int = 1) -> list[Reconcile]:
    """The container has this CPU limit; what is sent."""
    bench.snapshot(container("cam", cpu, 1024, started_at=started_at), NAV)
    return bench.all(Reconcile)


def corrected(bench: ResourceManagerDriver, cpu: int = 50) -> None:
    (sent,) = seen(bench, cpu)
    bench.reconciled(sent, actual=AS_DESIRED)
    assert bench.state().sync_state is SyncState.SYNCHRONIZED


@pytest.fixture
def contested(bench: ResourceManagerDriver) -> ResourceManagerDriver:
    """A limit that was corrected, and changed again."""
    bench.scaled("a-1", cpu_limit=2500)
    corrected(bench)
    bench.advance(30)
    assert seen(bench, 50) == []
    return bench


def is_contested(bench: ResourceManagerDriver) -> bool:
    return (bench.state().sync_state, bench.state().reason) == (SyncState.DRIFT_DETECTED, Reason.CONTESTED)


def sent_within(bench: ResourceManagerDriver, seconds: float) -> list[Reconcile]:
    return [said for said in bench.advance(seconds) if isinstance(said, Reconcile)]


def test_a_limit_changed_again_within_a_minute_is_reported_and_not_corrected(
    contested: ResourceManagerDriver,
) -> None:
    assert is_contested(contested)
    message = str(contested.state().message)
    for part in ("2500", "50", "cgroup", "piriscale own cam"):
        assert part in message
    assert sent_within(contested, 200) == []
    assert is_contested(contested)


def test_a_limit_changed_again_later_is_corrected_again(bench: ResourceManagerDriver) -> None:
    bench.scaled("a-1", cpu_limit=2500)
    corrected(bench)
    bench.advance(61)
    corrected(bench)


@pytest.mark.parametrize("apart_s", [61, 1200])
def test_a_third_change_within_an_hour_is_contested(bench: ResourceManagerDriver, apart_s: int) -> None:
    """A job that runs every minute was undone each time, and nobody heard of it."""
    bench.tick_s = COARSE_TICK_S
    bench.scaled("a-1", cpu_limit=2500)
    for _ in range(2):
        corrected(bench)
        bench.advance(apart_s)
    assert seen(bench, 50) == []
    assert is_contested(bench)


def test_rare_changes_are_corrected_each_time(bench: ResourceManagerDriver) -> None:
    bench.tick_s = COARSE_TICK_S
    bench.scaled("a-1", cpu_limit=2500)
    for _ in range(4):
        corrected(bench)
        bench.advance(3601)


def test_another_limit_than_the_corrected_one_is_corrected(bench: ResourceManagerDriver) -> None:
    bench.scaled("a-1", cpu_limit=2500, memory_limit=2048)
    bench.snapshot(container("cam", 50, 2048), NAV)
    bench.reconciled(bench.only(Reconcile))
    bench.snapshot(container("cam", 2500, 100), NAV)
    assert len(bench.all(Reconcile)) == 1


def test_a_contest_lasts_although_the_kernel_sometimes_shows_the_desired_value(
    contested: ResourceManagerDriver,
) -> None:
    for _ in range(20):
        contested.advance(5)
        assert seen(contested, 2500) == []
        assert is_contested(contested)
        contested.advance(5)
        assert seen(contested, 50) == []
        assert is_contested(contested)


def test_a_contested_limit_is_corrected_after_five_quiet_minutes(contested: ResourceManagerDriver) -> None:
    contested.advance(200)
    assert seen(contested, 60) == []
    assert sent_within(contested, 299) == []

    (sent, *_) = sent_within(contested, 2)

    assert sent.desired == Limits(cpu_limit=2500)
    contested.reconciled(sent, actual=AS_DESIRED)
    assert (contested.state().sync_state, contested.state().reason) == (SyncState.SYNCHRONIZED, None)


def test_a_contest_that_ends_at_the_desired_value_is_synchronized(contested: ResourceManagerDriver) -> None:
    seen(contested, 2500)
    assert sent_within(contested, 301) == []
    assert (contested.state().sync_state, contested.state().reason) == (SyncState.SYNCHRONIZED, None)


def test_an_action_ends_a_contest(contested: ResourceManagerDriver) -> None:
    """As `piriscale own` sends one that asks for what is desired."""
    contested.scaled("a-2", cpu_limit=2500)
    assert (contested.state().sync_state, contested.state().reason) == (SyncState.SYNCHRONIZED, None)
    corrected(contested)


def test_limits_lost_by_restarts_are_no_contest(bench: ResourceManagerDriver) -> None:
    bench.scaled("a-1", cpu_limit=2500)
    for start in range(2, 6):
        (sent,) = seen(bench, 2000, started_at=start)
        bench.reconciled(sent, actual=AS_DESIRED)
    assert bench.state().sync_state is SyncState.SYNCHRONIZED


def test_a_restart_of_the_container_ends_a_contest(contested: ResourceManagerDriver) -> None:
    assert len(seen(contested, 2000, started_at=2)) == 1


def test_a_contest_outlives_a_restart_of_resource_manager(kept: ResourceManagerDriver) -> None:
    kept.scaled("a-1", cpu_limit=2500)
    corrected(kept)
    seen(kept, 50)
    kept.advance(100)

    kept.reopen()

    assert kept.all(Reconcile) == []
    assert seen(kept, 50) == []
    assert is_contested(kept)
    assert sent_within(kept, 299) == []
    assert len({sent.action_id for sent in sent_within(kept, 3)}) == 1


def test_a_contest_is_reported_again_after_the_node_was_away(contested: ResourceManagerDriver) -> None:
    contested.agent_is(ConnectionState.READY)
    contested.agent_is(ConnectionState.LOST)
    contested.agent_is(ConnectionState.READY)
    assert seen(contested, 50) == []
    assert is_contested(contested)


def test_a_contest_reports_how_the_change_was_detected(bench: ResourceManagerDriver) -> None:
    bench.scaled("a-1", cpu_limit=2500)
    corrected(bench)
    bench.snapshot(container("cam", 50, 1024), NAV, trigger=SnapshotTrigger.CONTAINER)
    assert "event of Podman" in str(bench.state().message)


def test_a_released_workload_is_contested_no_more(contested: ResourceManagerDriver) -> None:
    contested.deliver(Cleared(ResourceState, {"node": "hpc-1", "workload_id": "cam"}))
    assert (contested.state().sync_state, contested.state().reason) == (SyncState.UNKNOWN, None)
    assert sent_within(contested, 400) == []
