"""Whatever is forged at random on retained topics: ledger, limits in force and room are as without it."""

import pytest
from hypothesis import given
from hypothesis import settings as profile
from hypothesis import strategies as st

from components.config.settings import NodeAgentSettings
from schemas.codec import Cleared
from schemas.enums import ConnectionState, SnapshotTrigger, SyncState
from schemas.limits import Amount, Limits
from schemas.message import LARGEST_INTEGER, Message
from schemas.messages.node import NodeInfo, NodeSnapshot, StatusRequest
from schemas.messages.operations import ComponentStatus
from schemas.messages.resources import Reconcile, ResourceState, credible
from tests.resource_manager.bench import EPOCH_S, NODE, ResourceManagerDriver, container, settings
from tests.resource_manager.test_forged_states import BELIEVED, CAM, LEASE_S, NAV, NOT_BELIEVED, POLICY

AMOUNT = st.integers(1, 20_000)
NUMBERS = st.one_of(
    st.integers(1, 1000),
    st.integers(0, LARGEST_INTEGER - 1),
    st.sampled_from([EPOCH_S + 1, EPOCH_S + 2, BELIEVED, BELIEVED + 1, *NOT_BELIEVED]),
)
"""Generations, revisions, boot_ids and seqs."""
LIMITS = st.builds(lambda cpu, memory: Limits(cpu_limit=cpu, memory_limit=memory), AMOUNT, AMOUNT)
STATES = st.builds(
    lambda name, desired, generation, revision, state: ResourceState(
        id="forged",
        node=NODE,
        workload_id=name,
        desired=desired,
        generation=generation,
        revision=revision,
        sync_state=state,
    ),
    st.sampled_from(["cam", "nav", "ghost"]),
    st.none() | LIMITS,
    NUMBERS,
    NUMBERS,
    st.sampled_from(SyncState),
)
AGENT_WORDS = st.one_of(
    st.builds(
        lambda boot, cpu, memory: NodeInfo(
            id="forged", node=NODE, boot_id=boot, total=Amount(cpu=cpu, memory=memory), capabilities={}
        ),
        NUMBERS,
        AMOUNT,
        AMOUNT,
    ),
    st.builds(
        lambda boot, seq, limits, generation: NodeSnapshot(
            id="forged",
            node=NODE,
            boot_id=boot,
            seq=seq,
            trigger=SnapshotTrigger.PERIODIC,
            containers=(
                container(
                    "cam", limits.cpu_limit, limits.memory_limit, fence=(generation, 1) if generation else None
                ),
            ),
        ),
        st.just(100) | NUMBERS,  # 100 is the boot of the bench
        NUMBERS,
        LIMITS,
        NUMBERS,
    ),
    st.builds(
        lambda boot, state: ComponentStatus(
            id="forged", component="node_agent", instance=NODE, boot_id=boot, state=state
        ),
        NUMBERS,
        st.sampled_from(ConnectionState),
    ),
)


def with_2500m() -> ResourceManagerDriver:
    bench = ResourceManagerDriver(
        rules=settings(**POLICY).model_copy(update={"node_agent": NodeAgentSettings(sync_interval_s=3)})
    )
    bench.info()
    bench.snapshot(CAM, NAV)
    bench.advance(LEASE_S)
    bench.scaled("a-1", cpu_limit=2500)
    for name in ("cam", "nav"):
        bench.deliver(bench.state(name))  # as the broker tells it back
    return bench


def known(bench: ResourceManagerDriver) -> object:
    ledger = bench.component.ledger
    records = {key: (record.desired, record.generation) for key, record in ledger.workloads.items()}
    return records, ledger.generations, bench.capacity().allocated


def agent_speaks(bench: ResourceManagerDriver) -> list[Message | Cleared]:
    """The agent itself tells and answers for 30 s; above a later boot that it hears of, it begins anew."""
    heard: list[Message | Cleared] = []
    for _ in range(10):
        bench.agent_is(ConnectionState.READY)
        bench.info()
        said = list(bench.last)
        bench.snapshot(container("cam", 2500, 1024), NAV)
        said += [*bench.last, *bench.advance(3)]
        for question in [one for one in said if isinstance(one, StatusRequest)]:
            later = question.boot_id or 0
            if later > bench.boot_id and credible(later, bench.now.epoch_ms):
                bench.boot_id = later
                bench.agent_restarts(container("cam", 2500, 1024), NAV)
            else:
                bench.agent_says(question.id, container("cam", 2500, 1024), NAV)
            said += bench.last
        heard += said
    return heard


@pytest.mark.thorough
@profile(max_examples=60, deadline=None)
@given(st.lists(STATES, max_size=8))
def test_random_forged_states_change_neither_ledger_nor_kernel_nor_capacity(
    forgeries: list[ResourceState],
) -> None:
    """Capacity, control/scaling and perf/state are not even heard."""
    bench = with_2500m()
    before, heard = known(bench), {one.filter for one in bench.component.subscriptions()}
    assert not [p for p in heard if p.startswith(("resources/capacity", "control/scaling", "perf"))]
    said = []
    for one in forgeries:
        bench.retained[f"resources/state/{NODE}/{one.workload_id}"] = one
        answers = [*bench.deliver(one), *bench.advance(0.25)]
        said += answers
        for echo in answers:
            said += bench.deliver(echo) if isinstance(echo, ResourceState) else []
    said += bench.advance(6)

    assert known(bench) == before
    assert not [one for one in said if isinstance(one, Reconcile)]
    assert bench.state("cam").desired == Limits(cpu_limit=2500)
    assert bench.state("nav").desired is None


@pytest.mark.thorough
@profile(max_examples=20, deadline=None)
@given(st.lists(STATES | AGENT_WORDS, max_size=8))
def test_forged_reports_have_no_effect_once_the_real_agent_reports(forgeries: list[Message]) -> None:
    """Except: a fence of a higher generation proves an old copy, so its state is taken over."""
    bench = with_2500m()
    allocated = bench.capacity().allocated
    fenced = False
    for one in forgeries:
        bench.deliver(one)
        bench.advance(0.25)
        fenced |= isinstance(one, NodeSnapshot) and any(c.fence for c in one.containers)
    said = agent_speaks(bench)

    record = bench.component.ledger.workloads[NODE, "cam"]
    assert record.stamp[0] == bench.boot_id, "it is heard"
    assert credible(record.generation, bench.now.epoch_ms), "an agent carries it out"
    if not fenced:
        assert record.desired == Limits(cpu_limit=2500)
        assert bench.capacity().allocated == allocated
    assert all(one.desired == record.desired for one in said if isinstance(one, Reconcile))
    room = bench.capacity()
    assert room.allocated.cpu <= room.total.cpu
    assert room.allocated.memory <= room.total.memory
