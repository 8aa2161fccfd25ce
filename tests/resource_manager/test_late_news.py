"""News that comes in an unlucky order. The simulation found each case."""

from schemas.enums import ConnectionState, Reason, SyncState, Verdict
from schemas.limits import Limits
from tests.resource_manager.bench import ResourceManagerDriver, container


def test_a_success_reported_after_its_agent_was_lost_does_not_say_what_is_in_force_now(
    bench: ResourceManagerDriver,
) -> None:
    bench.agent_is(ConnectionState.READY)
    generation = bench.recorded(cpu_limit=2500).generation
    bench.agent_is(ConnectionState.LOST)

    assert bench.report(generation=generation, actual=Limits(cpu_limit=2500)).verdict is Verdict.SYNCHRONIZED

    state = bench.state()
    assert (state.sync_state, state.reason, state.actual) == (SyncState.FAILED, Reason.NODE_UNAVAILABLE, None)
    bench.agent_is(ConnectionState.READY)
    bench.snapshot(container("cam", 2500))
    assert bench.state().sync_state is SyncState.SYNCHRONIZED


def test_a_fence_shows_an_old_ledger_although_the_same_snapshot_ends_an_action(
    bench: ResourceManagerDriver,
) -> None:
    """The rollback takes a new generation, which must not hide the fence."""
    fence = (bench.recorded(cpu_limit=2500).generation + 1, 1)

    bench.snapshot(container("cam", image_id="image-2", runtime_id="cam-id-2", fence=fence))

    assert bench.validate("a-2", cpu=2100).reason is Reason.OVERLOADED


def test_a_fence_shows_an_old_ledger_although_the_same_snapshot_renames_its_container(
    bench: ResourceManagerDriver,
) -> None:
    fence = (bench.scaled(cpu_limit=2500).generation, 1)

    bench.snapshot(container("eye", 2500, runtime_id="cam-id-1", fence=fence))

    assert bench.validate("a-2", "eye", cpu=2100).reason is Reason.OVERLOADED
