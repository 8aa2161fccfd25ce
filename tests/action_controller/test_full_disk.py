"""On a disk that cannot be written nothing is accepted, and no ending is said before it is written down."""

from collections.abc import Callable
from typing import Any

import pytest

from components.action_controller.journal import Journal
from components.runtime.database.storage import StorageError
from schemas.enums import ActionOutcome, Phase, Reason, TaskState, Verdict
from schemas.limits import Limits
from schemas.message import Wire
from schemas.messages.resources import ActualReport
from schemas.messages.scaling import ScalingAction, ScalingStatus
from tests.action_controller.bench import NODE, ActionControllerDriver
from tests.fixtures.disk import full_disk


@pytest.fixture
def bench(kept: ActionControllerDriver) -> ActionControllerDriver:
    """All of this is about what survives."""
    return kept


def offer(bench: ActionControllerDriver, action_id: str = "a-1") -> ScalingStatus:
    """Let an action arrive that cannot be written down, as the shell would, and return the answer."""
    action = ScalingAction(
        id="m", action_id=action_id, node=NODE, workload_id="cam", target=Limits(cpu_limit=4000), wire=Wire.JSON
    )
    with pytest.raises(StorageError) as caught:
        bench.component.handle(action, bench.now)
    answered = bench.component.failed(action, caught.value, bench.now)
    assert answered is not None
    (status,) = bench.take(answered)
    assert isinstance(status, ScalingStatus)
    return status


def test_an_action_that_cannot_be_written_down_is_refused_and_not_begun(bench: ActionControllerDriver) -> None:
    with full_disk(bench.path):
        status = offer(bench)
        assert (status.state, status.outcome, status.reason) == (
            TaskState.FAILED,
            ActionOutcome.REJECTED,
            Reason.STORAGE_ERROR,
        )
        assert status.wire is Wire.JSON
        assert "free space" in status.message
        assert bench.component.problem is not None
        assert list(bench.component.tasks) == []

    bench.act()
    assert [one.reason for one in bench.all(ScalingStatus)] == [Reason.STORAGE_ERROR], "its end was told"
    bench.act("a-2")
    assert bench.phases() == [("a-2", "accepted"), ("a-2", "validating")]
    assert bench.component.problem is None


def test_a_disk_that_can_be_written_again_is_noticed_without_an_action(bench: ActionControllerDriver) -> None:
    with full_disk(bench.path):
        offer(bench)
        bench.advance(10)
        assert bench.component.problem is not None
        bench.capacity(100)
        assert bench.component.problem is not None, "a message that needs no write proves nothing"
    bench.advance(1.25)
    assert bench.component.problem is None


ENDINGS: dict[str, Callable[[ActionControllerDriver], object]] = {
    "a refusal": lambda bench: bench.refused(),
    "a verdict": lambda bench: bench.refused(verdict=Verdict.SYNCHRONIZED, reason=None),
}


@pytest.mark.parametrize("ending", ENDINGS)
def test_an_ending_is_said_only_when_it_is_written_down(bench: ActionControllerDriver, ending: str) -> None:
    bench.act()
    bench.act("a-2")
    with full_disk(bench.path):
        ENDINGS[ending](bench)
        assert bench.last == []
        assert bench.component.problem is not None
        bench.advance(30)
        assert bench.last == [], "and nothing is asked any more"
    bench.advance(1)

    assert bench.phases() == [("a-1", "done"), ("a-2", "validating")]
    assert bench.component.problem is None


def test_the_end_of_a_wait_that_cannot_be_written_is_written_later(bench: ActionControllerDriver) -> None:
    bench.waits(wait_s=4)
    with full_disk(bench.path):
        bench.advance(10)
        assert bench.last == []
        assert bench.capacity(7000) == [], "it is over"
    bench.advance(1)
    assert bench.finals["a-1"].reason is Reason.EXPIRED


def test_one_that_was_superseded_while_nothing_can_be_written_ends_later(bench: ActionControllerDriver) -> None:
    bench.up_to(Phase.UPDATING, "a-1")
    bench.act("a-2")
    bench.act("a-3", workload="nav")
    size = None
    with full_disk(bench.path):
        with pytest.raises(StorageError):
            bench.act("a-4")
        bench.updated("a-1")
        assert bench.phases() == [("a-1", "confirming")], "what needs no write goes on"
        size = len(list(bench.component.tasks))
    assert size == 3
    bench.judged(Verdict.SYNCHRONIZED, "a-1")
    assert bench.phases() == [("a-1", "done"), ("a-2", "validating")]


def test_a_reconcile_whose_end_cannot_be_written_does_not_give_way_twice(bench: ActionControllerDriver) -> None:
    bench.reconcile()
    bench.updated("r-1")
    with full_disk(bench.path):
        assert bench.judged(Verdict.SYNCHRONIZED, "r-1") == []
    bench.act("a-1")
    assert bench.all(ActualReport) == []
    bench.advance(1)
    assert bench.phases() == [("r-1", "done"), ("a-1", "validating")]


def test_an_empty_action_whose_refusal_cannot_be_written_ends_later(
    bench: ActionControllerDriver, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The disk fills up between acceptance and refusal."""
    good = Journal.end

    def full(*_args: Any) -> None:
        raise StorageError("full")

    monkeypatch.setattr(Journal, "end", full)
    bench.act(target=Limits())
    assert bench.phases() == [("a-1", "accepted")]
    monkeypatch.setattr(Journal, "end", good)
    bench.advance(1)
    assert bench.finals["a-1"].reason is Reason.INVALID_TARGET


def test_what_cannot_be_written_at_a_start_does_not_prevent_it(
    bench: ActionControllerDriver, monkeypatch: pytest.MonkeyPatch
) -> None:
    bench.up_to(Phase.RECORDING)
    good = Journal.end

    def full(*_args: Any) -> None:
        raise StorageError("full")

    monkeypatch.setattr(Journal, "end", full)
    bench.restart()
    bench.refused()
    monkeypatch.setattr(Journal, "end", good)
    bench.advance(1)
    assert bench.finals["a-1"].outcome is ActionOutcome.REJECTED


def test_no_trouble_of_the_disk_is_nobodys_answer(bench: ActionControllerDriver) -> None:
    action = ScalingAction(id="m", action_id="x", node=NODE, workload_id="cam", target=Limits(cpu_limit=1))
    assert bench.component.failed(action, ZeroDivisionError(), bench.now) is None


def test_the_memory_for_refusals_is_bounded(
    request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("components.action_controller.controller.REFUSED_MAX", 3)
    bench = request.getfixturevalue("bench")
    with full_disk(bench.path):
        for number in range(5):
            offer(bench, f"a-{number}")
    assert list(bench.component._refused) == ["a-2", "a-3", "a-4"]
