"""More CPU for a start: once each, never as a baseline, and over even if PolicyManager was away meanwhile."""

from pathlib import Path

import pytest

from components.common.settings import PolicySettings, StartupSettings
from schemas.enums import ActionOutcome, CauseType, Reason, SnapshotTrigger
from schemas.limits import Amount, Limits
from schemas.message import Message
from schemas.node import ContainerReport, NodeSnapshot
from schemas.scaling import ScalingAction
from tests.policy_manager.desk import Desk, by_hand, degraded, final, recovered, state

NAV = PolicySettings(workload="nav", startup=StartupSettings(cpu=2000), max=Limits(memory_limit=4096))
BOOSTED = Limits(cpu_limit=2000, memory_limit=512)


@pytest.fixture
def desk(tmp_path: Path) -> Desk:
    desk = Desk(tmp_path, NAV)
    desk.hear(state())
    return desk


def starts(
    desk: Desk, *, age_ms: int = 300, runtime_id: str = "1f", cpu: int = 1000, created_with: Limits | None = None
) -> list[Message]:
    told = ContainerReport(
        workload_id="nav",
        runtime_id=runtime_id,
        created_with=created_with,
        started_at=desk.epoch_ms - age_ms,
        actual=Limits(cpu_limit=cpu, memory_limit=512),
    )
    snapshot = {"node": "hpc-1", "boot_id": 1, "seq": 1, "trigger": SnapshotTrigger.CONTAINER, "ts": desk.epoch_ms}
    return desk.hear(NodeSnapshot(containers=(told,), **snapshot))


def boosted(desk: Desk) -> ScalingAction:
    (action,) = starts(desk)
    assert isinstance(action, ScalingAction)
    assert (action.target, action.cause.type) == (Limits(cpu_limit=2000), CauseType.STARTUP_BOOST)
    assert desk.hear(final(action)) == [], "no event waits for it"
    desk.hear(state(generation=8, actual=BOOSTED))
    return action


def targets(said: list[Message]) -> set[int | None]:
    return {action.target.cpu_limit for action in said if isinstance(action, ScalingAction)}


def test_a_start_has_more_for_its_time_also_over_a_crash(desk: Desk) -> None:
    boosted(desk)
    assert desk.wait(20) == []
    desk.restart(away_s=5)
    desk.hear(state(generation=8, actual=BOOSTED))
    assert desk.wait(3) == []
    (back, *_) = desk.wait(4)
    assert isinstance(back, ScalingAction)
    assert (back.target, back.cause.type) == (Limits(cpu_limit=1000), CauseType.STARTUP_BOOST)
    desk.hear(final(back))
    assert desk.wait(100) == []


def test_the_first_word_that_it_does_well_ends_it(desk: Desk) -> None:
    boosted(desk)
    desk.hear(recovered("e-1"))
    assert targets(desk.wait(2)) == {1000}


def test_whoever_runs_for_long_does_not_start_and_one_start_is_boosted_once(desk: Desk) -> None:
    assert starts(desk, age_ms=6000) == []
    boosted(desk)
    assert starts(desk) == []


def test_what_it_has_for_a_while_is_no_reason_to_give_more_cpu_but_memory_is(desk: Desk) -> None:
    boosted(desk)
    busy = degraded("e-1", limits=BOOSTED, usage=Amount(cpu=1990, memory=100))
    assert desk.outcome(busy).reason is Reason.COOLDOWN
    short = desk.action(degraded("e-2", limits=BOOSTED, usage=Amount(cpu=1990, memory=510)))
    assert short.target == Limits(memory_limit=1024)


def test_limits_that_a_person_chose_meanwhile_stay(desk: Desk) -> None:
    boosted(desk)
    desk.hear(final(by_hand(Limits(cpu_limit=1500))))
    assert desk.wait(100) == []


def test_a_return_that_fails_is_tried_again(desk: Desk) -> None:
    boosted(desk)
    (back, *_) = desk.wait(32)
    assert isinstance(back, ScalingAction)
    desk.hear(final(back, ActionOutcome.FAILED, Reason.RUNTIME_ERROR))
    assert desk.wait(8) == []
    assert targets(desk.wait(4)) == {1000}
