"""What others write over a retained state becomes desired only where a ledger was lost, and where it fits."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from schemas.codec import Cleared
from schemas.enums import Reason, SyncState
from schemas.limits import Amount, Limits
from schemas.message import LARGEST_INTEGER
from schemas.messages.resources import CREDIBLE_MAX, Fence, Reconcile, ResourceState
from tests.resource_manager.bench import EPOCH_S, NODE, ResourceManagerDriver, container, settings

CAM, NAV = container("cam"), container("nav", 3000, 2048)
LEASE_S = 60.5
BELIEVED = CREDIBLE_MAX + EPOCH_S * 1000
"""The largest generation that is believed when the bench begins."""
NOT_BELIEVED = (BELIEVED + 10**9, LARGEST_INTEGER - 1)
POLICY = {"policy": [{"workload": "cam", "max": {"cpu": "4000m", "memory": "4Gi"}}]}


def forged(generation: int, cpu: int = 7900, memory: int = 16000, **other: object) -> ResourceState:
    fields = {"sync_state": SyncState.SYNCHRONIZED, "revision": 1000, "workload_id": "cam", **other}
    return ResourceState.model_validate(
        {
            "id": "forged",
            "node": NODE,
            "desired": Limits(cpu_limit=cpu, memory_limit=memory),
            "generation": generation,
            **fields,
        }
    )


@pytest.fixture
def healthy(tmp_path: Path) -> Iterator[ResourceManagerDriver]:
    """A ledger in which cam has 2500m, older than a lease."""
    bench = ResourceManagerDriver(tmp_path / "ledger.sqlite3", settings(**POLICY))
    bench.info()
    bench.snapshot(CAM, NAV)
    bench.advance(LEASE_S)
    bench.scaled("a-1", cpu_limit=2500)
    bench.snapshot(container("cam", 2500, 1024), NAV)
    yield bench
    bench.component.close()


def overwritten(bench: ResourceManagerDriver) -> list[tuple[dict[str, str], float]]:
    samples = [sample for family in bench.component.samples() for sample in family.samples]
    return [(one.labels, one.value) for one in samples if one.name == "piriscale_states_overwritten_total"]


def lost(bench: ResourceManagerDriver) -> None:
    """Begin with a new ledger; the broker has what is retained."""
    bench.component.close()
    assert bench.path is not None
    for suffix in ("", "-wal", "-shm"):
        bench.path.with_name(bench.path.name + suffix).unlink(missing_ok=True)
    bench.clock.seconds += 1000


@pytest.mark.parametrize("restarted", [False, True], ids=["at once", "just after a restart"])
@pytest.mark.parametrize("generation", [EPOCH_S + 500, BELIEVED, *NOT_BELIEVED])
def test_a_healthy_ledger_overwrites_a_forged_state_and_counts_it(
    healthy: ResourceManagerDriver, generation: int, restarted: bool
) -> None:
    before = healthy.state()
    if restarted:
        healthy.reopen()
    assert overwritten(healthy) == [({"node": NODE}, 0)], "or the first would be no increase"

    healthy.deliver(forged(generation))
    assert not healthy.all(Reconcile)
    healthy.advance(1)

    state = healthy.state()
    assert (state.desired, state.generation) == (before.desired, before.generation)
    assert overwritten(healthy) == [({"node": NODE}, 1)]
    assert healthy.capacity().allocated == Amount(cpu=5500, memory=3072)
    assert healthy.scaled("a-2", cpu_limit=2600).generation < EPOCH_S + 2000


def test_a_forged_state_with_an_earlier_revision_is_overwritten_too(healthy: ResourceManagerDriver) -> None:
    healthy.deliver(forged(EPOCH_S + 500, revision=healthy.state().revision - 1))
    healthy.retained[f"resources/state/{NODE}/cam"] = forged(EPOCH_S + 500)
    healthy.advance(1)

    assert healthy.state().desired == Limits(cpu_limit=2500)


@pytest.mark.parametrize("generation", NOT_BELIEVED)
def test_a_lost_ledger_takes_no_generation_that_cannot_be_incremented(
    healthy: ResourceManagerDriver, generation: int
) -> None:
    lost(healthy)
    healthy.retained[f"resources/state/{NODE}/cam"] = forged(generation)
    healthy.reopen()
    healthy.advance(LEASE_S)

    assert healthy.state().desired is None
    assert healthy.scaled("a-2", cpu_limit=2600).generation < EPOCH_S + 3000


def test_a_lost_ledger_that_took_the_largest_generation_goes_on_scaling(healthy: ResourceManagerDriver) -> None:
    lost(healthy)
    healthy.retained[f"resources/state/{NODE}/cam"] = forged(BELIEVED, 2500, 1024)
    healthy.reopen()
    (sent,) = healthy.all(Reconcile)
    healthy.reconciled(sent)
    healthy.advance(LEASE_S)

    assert healthy.scaled("a-2", cpu_limit=2600).generation == BELIEVED + 1


@pytest.mark.parametrize("first", ["state", "snapshot"])
@pytest.mark.parametrize(("cpu", "memory"), [(7900, 1024), (4100, 1024), (2500, 16000)])
def test_what_a_lost_ledger_takes_over_is_within_policy_and_capacity(
    healthy: ResourceManagerDriver, cpu: int, memory: int, first: str
) -> None:
    lost(healthy)
    healthy.retained[f"resources/state/{NODE}/cam"] = forged(EPOCH_S + 500, cpu, memory)
    if first == "state":
        healthy.retained = dict(reversed(healthy.retained.items()))
    healthy.reopen()
    said = [*healthy.last, *healthy.advance(LEASE_S)]

    assert not [one for one in said if isinstance(one, Reconcile)]
    assert healthy.capacity().allocated == Amount(cpu=5500, memory=3072)
    assert (healthy.state().sync_state, healthy.state().reason) == (SyncState.FAILED, Reason.INFEASIBLE)
    assert healthy.scaled("a-2", cpu_limit=2600, memory_limit=1024)


def test_two_forged_states_of_a_lost_ledger_do_not_overcommit_the_node(healthy: ResourceManagerDriver) -> None:
    """Cam would fit alone, if it were judged before nav is seen."""
    lost(healthy)
    healthy._open()
    healthy.deliver(forged(EPOCH_S + 500, 4000, 1024))
    healthy.info()
    healthy.snapshot(CAM, container("nav", 3500, 2048))
    said = [*healthy.last, *healthy.advance(LEASE_S)]

    assert not [one for one in said if isinstance(one, Reconcile)]
    assert healthy.state().reason is Reason.INSUFFICIENT_CPU


def old_copy(bench: ResourceManagerDriver, tmp_path: Path) -> ResourceState:
    """Scale cam to 2600m, then put back the ledger from before; what is retained of cam."""
    copy = tmp_path / "copy"
    bench.component.close()
    assert bench.path is not None
    shutil.copy(bench.path, copy)
    bench.reopen()
    bench.scaled("a-2", cpu_limit=2600)
    said = bench.state()
    bench.component.close()
    shutil.copy(copy, bench.path)
    bench.path.with_name(bench.path.name + "-wal").unlink(missing_ok=True)
    bench._open()
    return said


def test_what_an_old_copy_takes_over_is_within_policy_too(healthy: ResourceManagerDriver, tmp_path: Path) -> None:
    said = old_copy(healthy, tmp_path)
    healthy.deliver(said.model_copy(update={"desired": Limits(cpu_limit=4100)}))
    healthy.snapshot(container("cam", 2500, 1024, fence=(said.generation, 1)), NAV)
    assert not healthy.all(Reconcile)
    assert healthy.state().reason is Reason.INFEASIBLE


def test_an_early_state_is_not_taken_over_once_a_lease_has_passed(
    healthy: ResourceManagerDriver, tmp_path: Path
) -> None:
    said = old_copy(healthy, tmp_path)
    healthy.deliver(said)
    healthy.advance(LEASE_S)
    healthy.snapshot(container("cam", 2600, 1024, fence=(said.generation, 1)), NAV)
    assert healthy.state().desired == Limits(cpu_limit=2500)


@pytest.mark.parametrize("first", ["state", "fence"])
def test_an_old_copy_is_proved_by_a_fence(healthy: ResourceManagerDriver, tmp_path: Path, first: str) -> None:
    newer = said = old_copy(healthy, tmp_path)
    seen = container("cam", 2600, 1024, fence=(newer.generation, 1))
    if first == "state":
        healthy.deliver(said)
        assert healthy.state().desired == Limits(cpu_limit=2500)
        healthy.snapshot(seen, NAV)
    else:
        healthy.agent_says("r:x", container("cam", 2600, 1024, busy=True, fence=(newer.generation, 1)))
        healthy.deliver(said)

    assert (healthy.state().desired, healthy.state().generation) == (Limits(cpu_limit=2600), newer.generation)


def test_release_ends_what_waits_for_a_rollback_that_is_refused(healthy: ResourceManagerDriver) -> None:
    recorded = healthy.recorded("a-2", cpu_limit=2600)
    healthy.fails("a-2", generation=recorded.generation, reason=Reason.INVALID_TARGET)
    healthy.advance(1)
    sent = [one for one in healthy.last if isinstance(one, Reconcile)] or healthy.all(Reconcile)
    record = healthy.component.ledger.workloads[NODE, "cam"]
    assert sent and record.reconcile is not None
    for _ in range(9):
        record = healthy.component.ledger.workloads[NODE, "cam"]
        if record.reconcile is None:
            break
        under_way = record.reconcile
        healthy.fails(
            under_way.action_id,
            generation=record.generation,
            reason=Reason.INVALID_TARGET,
            attempt=under_way.attempt,
            fence=Fence(generation=record.generation, attempt=under_way.attempt),
        )
    assert healthy.component.ledger.active

    healthy.deliver(Cleared(ResourceState, {"node": NODE, "workload_id": "cam"}))

    assert healthy.state().desired is None
    assert not healthy.component.ledger.active
    assert healthy.scaled("a-3", cpu_limit=2700)


def test_within_a_new_ledgers_first_lease_a_forged_state_replaces_none_that_is_known(tmp_path: Path) -> None:
    bench = ResourceManagerDriver(tmp_path / "ledger.sqlite3")
    bench.info()
    bench.snapshot(CAM, NAV)
    bench.scaled("a-1", cpu_limit=2500)

    bench.deliver(forged(EPOCH_S + 500, 2600, 1024))
    bench.advance(1)

    assert bench.state().desired == Limits(cpu_limit=2500)
    bench.component.close()
