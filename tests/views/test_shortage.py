"""A workload on a full node gets a part, and waits for the rest: every view says so."""

from contextlib import closing

from components.dashboard.picture import timeline_row
from components.views.findings.attention import attention
from components.views.tables.timeline import Timelines
from components.views.words.steps import step_of
from schemas.enums import ActionOutcome, CauseType, EventOutcome, Phase, Reason, TaskState
from schemas.limits import Limits
from schemas.message import Message
from schemas.messages.performance import Indicator, PerfDegraded, PerfEffect, PerfOutcome, PerfState
from schemas.messages.scaling import Cause, ScalingAction, ScalingStatus
from tests.cli.fleet import NOW_MS, picture, well, workload
from tests.integration.queues import QueueVehicle

CAM = {"node": "hpc-1", "workload_id": "cam"}
OVER = (Indicator(metric="latency_ms", value=130, threshold=100),)
LACK = "needs 200m more CPU, node hpc-1 has 0m available"


def scaling(action_id: str, before: int, asked: int, reason: Reason | None = None, why: str = "") -> list[Message]:
    target, cause = Limits(cpu_limit=asked), Cause(type=CauseType.PERF, event_id="e")
    end = {"state": TaskState.FAILED, "outcome": ActionOutcome.REJECTED, "reason": reason, "message": why}
    end["shortage"] = Reason.INSUFFICIENT_CPU if reason is Reason.EXPIRED else None
    done = {"state": TaskState.SUCCEEDED, "outcome": ActionOutcome.COMPLETED, "actual": target}
    return [
        ScalingAction(action_id=action_id, current=Limits(cpu_limit=before), target=target, cause=cause, **CAM),
        ScalingStatus(action_id=action_id, phase=Phase.DONE, cause=cause, **(end if reason else done), **CAM),
    ]


def cooling(why: str, shortage: Reason | None = None) -> PerfState:
    last = {"reason": Reason.COOLDOWN, "outcome_message": why, "shortage": shortage}
    return PerfState(episode_id="p", since=1, indicators=OVER, **last, **CAM)


def shortage(*, helped: bool = True) -> list[Message]:
    """In the order in which the chain says it."""
    effect = {"metric": "latency_ms", "before": 380, "after": 130, "helped": helped}
    return [
        PerfDegraded(event_id="e", episode_id="p", indicators=OVER, **CAM),
        *scaling("a", 1000, 2000, Reason.INSUFFICIENT_CPU),
        *scaling("a:part", 1000, 1800),
        PerfEffect(event_id="e", episode_id="p", action_id="a:part", **effect, **CAM),
        *scaling("a:rest", 1800, 2000, Reason.EXPIRED, f"no room came within 60 s: {LACK}"),
        cooling("7.0 s of 10 s are left"),
    ]


def folded(messages: list[Message]) -> Timelines:
    lines = Timelines()
    for message in messages:
        lines.update(message, NOW_MS)
    return lines


def test_a_part_that_was_granted_is_no_refusal() -> None:
    (row,) = map(timeline_row, folded(shortage()))
    assert (row["outcome"], row["text"]) == ("COMPLETED", "CPU 1 → 1.8 of 2 asked · helped: 380 → 130 ms")


def test_what_did_not_help_is_not_green() -> None:
    assert [timeline_row(line)["level"] for line in folded(shortage(helped=False))] == ["warn"]


def test_the_full_node_is_the_reason_and_not_the_cooldown_after_it() -> None:
    (need,) = attention(picture([*well("hpc-1"), workload("cam"), *shortage()]), NOW_MS)
    assert need.text == (
        "cam · hpc-1 · its latency is 130 ms (threshold 100) · CPU 1 → 1.8 of 2 asked · "
        "stuck: no CPU left on its node"
    )


def test_the_step_of_a_wait_in_vain_says_what_was_lacking():
    _, final = scaling("a", 1800, 2000, Reason.EXPIRED, f"no room came within 60 s: {LACK}")
    assert step_of(final).text.startswith("no CPU left on its node (no room came within 60 s: needs 0.2 more CPU")


def test_a_viewer_that_starts_late_learns_that_reason_too() -> None:
    state = cooling(f"its last action is tried again in 1 s: {LACK}", Reason.INSUFFICIENT_CPU)
    (need,) = attention(picture([*well("hpc-1"), workload("cam"), state]), NOW_MS)
    assert need.text.endswith("stuck: no CPU left on its node")


def test_the_components_send_the_codes_of_an_observed_workload():
    with closing(QueueVehicle()) as vehicle:
        vehicle.serve("web", load=0.8, labels={"observe": "true"})
        vehicle.wait(4)
        outcome, state = vehicle.all(PerfOutcome)[-1], vehicle.all(PerfState)[-1]
    assert (outcome.observed, state.observed, state.reason) == (True, True, "PAUSED")
    assert state.outcome_message == outcome.message


def test_events_that_lead_to_nothing_do_not_push_out_what_was_done() -> None:
    messages = shortage()
    for number in range(300):
        messages.append(PerfDegraded(event_id=f"e-{number}", episode_id="p", indicators=OVER, **CAM))
        messages.append(PerfOutcome(event_id=f"e-{number}", outcome=EventOutcome.NOT_REQUIRED, **CAM))
    assert folded(messages).get("a") is not None
