"""The log tells what happened: a line for each thing, in words with numbers, and trouble as a warning."""

import logging
from typing import Any

import pytest

from components.cli.commands.up import SUBJECTS_MAX, EventLog
from schemas.enums import (
    ActionOutcome,
    CauseType,
    ConnectionState,
    EventOutcome,
    Phase,
    Reason,
    SyncState,
    TaskState,
)
from schemas.limits import Limits
from schemas.message import Message
from schemas.messages.operations import ComponentStatus, DeadLetter, RejectReason
from schemas.messages.performance import Indicator, PerfDegraded, PerfOutcome
from schemas.messages.resources import ResourceState, ValidateRequest
from schemas.messages.scaling import Cause, ScalingAction, ScalingStatus

WHERE = {"node": "hpc-1", "workload_id": "cam"}
ASKED = ScalingAction(
    action_id="a-1", **WHERE, target=Limits(cpu_limit=2000), cause=Cause(type=CauseType.PERF, event_id="e-1")
)
DEGRADED = PerfDegraded(
    event_id="e-1",
    episode_id="e-1",
    **WHERE,
    indicators=(Indicator(metric="latency_ms", value=451, threshold=100),),
)
ROOM = ValidateRequest(id="a-1:validate:1", action_id="a-1", **WHERE, requested_cpu=2000)


def ended(outcome: ActionOutcome, action_id: str = "a-1", **told: Any) -> ScalingStatus:
    state = TaskState.SUCCEEDED if outcome is ActionOutcome.COMPLETED else TaskState.FAILED
    return ScalingStatus(action_id=action_id, **WHERE, state=state, phase=Phase.DONE, outcome=outcome, **told)


def state(sync_state: SyncState, **told: Any) -> ResourceState:
    return ResourceState(**WHERE, sync_state=sync_state, generation=3, since=1, revision=1, **told)


@pytest.fixture
def event_log() -> EventLog:
    return EventLog()


def told(
    caplog: pytest.LogCaptureFixture, event_log: EventLog, *messages: Message, level: int = logging.INFO
) -> list[tuple[str, str]]:
    """What the log says of these messages, each with its level."""
    caplog.clear()
    with caplog.at_level(level):
        for message in messages:
            event_log(message, "a/topic")
    return [(record.levelname, record.getMessage()) for record in caplog.records]


@pytest.mark.parametrize(
    ("message", "line"),
    [
        (DEGRADED, ("WARNING", "degraded: its latency is 451 ms (threshold 100)")),
        (ASKED, ("INFO", "action requested: 2 CPU; it was late or near its limit")),
        (
            ended(ActionOutcome.COMPLETED, actual=Limits(cpu_limit=2000)),
            ("INFO", "completed: now 2 CPU, unlimited memory"),
        ),
        (
            ended(ActionOutcome.REJECTED, reason=Reason.INSUFFICIENT_CPU, message="300m are free"),
            ("WARNING", "rejected: no CPU left on its node (0.3 are free)"),
        ),
        (ended(ActionOutcome.FAILED, reason=Reason.RUNTIME_ERROR), ("WARNING", "failed: Podman could not do it")),
        (
            PerfOutcome(
                event_id="e-1",
                **WHERE,
                outcome=EventOutcome.NOT_REQUIRED,
                reason=Reason.NO_BOTTLENECK,
                message="cpu 18 %",
            ),
            ("INFO", "no scaling: neither CPU nor memory is short (cpu 18 %)"),
        ),
        (
            state(SyncState.DRIFT_DETECTED, reason=Reason.CONTESTED, message="50m, not 300m"),
            ("WARNING", "limits drifted: somebody else keeps changing this limit (0.05, not 0.3)"),
        ),
        (
            ComponentStatus(component="node_agent", instance="hpc-1", state=ConnectionState.READY, boot_id=1),
            ("INFO", "node_agent hpc-1 is ready"),
        ),
    ],
)
def test_one_line_says_what_happened_in_words(
    caplog: pytest.LogCaptureFixture, event_log: EventLog, message: Message, line: tuple[str, str]
) -> None:
    assert told(caplog, event_log, message) == [line]


@pytest.mark.parametrize(
    "message",
    [
        ROOM,
        state(SyncState.APPLYING),
        state(SyncState.SYNCHRONIZED),
        DeadLetter(component="policy_manager", topic="perf/degraded", reason=RejectReason.INVALID),
    ],
)
def test_the_steps_between_are_for_debug(
    caplog: pytest.LogCaptureFixture, event_log: EventLog, message: Message
) -> None:
    assert told(caplog, event_log, message) == []
    assert told(caplog, event_log, message, level=logging.DEBUG) == [("DEBUG", "sent")]


def test_the_codes_stand_in_fields_beside_the_words(caplog: pytest.LogCaptureFixture, event_log: EventLog) -> None:
    told(caplog, event_log, state(SyncState.DRIFT_DETECTED, reason=Reason.CONTESTED))

    assert (caplog.records[0].sync_state, caplog.records[0].reason) == ("DRIFT_DETECTED", "CONTESTED")


def test_what_is_said_again_until_it_is_answered_is_told_once(
    caplog: pytest.LogCaptureFixture, event_log: EventLog
) -> None:
    assert len(told(caplog, event_log, DEGRADED, DEGRADED, ASKED, DEGRADED, ASKED)) == 2


def test_the_same_end_of_another_action_is_news(caplog: pytest.LogCaptureFixture, event_log: EventLog) -> None:
    one, two = (
        ended(ActionOutcome.FAILED, action_id, reason=Reason.RUNTIME_ERROR) for action_id in ("a-1", "a-2")
    )

    assert len(told(caplog, event_log, one, two, two)) == 2


def test_a_state_that_comes_back_is_news(caplog: pytest.LogCaptureFixture, event_log: EventLog) -> None:
    drifted = state(SyncState.DRIFT_DETECTED)

    assert len(told(caplog, event_log, drifted, state(SyncState.SYNCHRONIZED), drifted)) == 2


def test_what_is_remembered_of_workloads_is_bounded(caplog: pytest.LogCaptureFixture, event_log: EventLog) -> None:
    others = [
        ScalingAction(action_id="a-1", node="hpc-1", workload_id=f"w{number}", target=Limits(cpu_limit=1))
        for number in range(SUBJECTS_MAX)
    ]

    assert len(told(caplog, event_log, ASKED, *others, ASKED)) == SUBJECTS_MAX + 2
