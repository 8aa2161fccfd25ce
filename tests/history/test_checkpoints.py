"""What `why` says of a raised container that is checkpointed, where Podman has not stored the raise."""

from dataclasses import replace

import pytest

from components.cli.commands.why import answer
from components.history.ends import RecordedEnd
from components.node_agent.agent import NodeAgent
from components.node_agent.podman.api.containers import from_inspect
from components.node_agent.runtime import ContainerState, RestoreFailed
from schemas.limits import Limits
from schemas.messages.events import FailedEnd, NodeEvents
from schemas.messages.node import ContainerReport, NodeSnapshot
from tests.history.drive import NODE
from tests.history.test_peaks import CALM, NOBODY, play
from tests.history.test_rescues import seen
from tests.integration import vehicle
from tests.integration.test_instant import SmallNode

SAVED = "the raise saved it"
LOST_RAISE = "Podman has not stored the raise, and restores it with 64 MiB"
DAYS_S = 3 * 86_400


def end_run(drive, restored_with=64, node_ahead_ms=0):
    """Returns the time of the checkpoint. Without `restored_with` it is an ordinary stop."""
    at = drive.now.epoch_ms + node_ahead_ms
    limits = restored_with and Limits(memory_limit=restored_with)
    report = ContainerReport(workload_id="web", runtime_id="1", running=False, ended_at=at, restored_with=limits)
    snapshot = NodeSnapshot(node=NODE, boot_id=1, seq=1, trigger="CONTAINER", containers=[report], ts=at)
    play(drive, snapshot, NOBODY, NOBODY, NOBODY)
    return at


def fail_restore(drive, checkpointed_at, memory_limit=64):
    facts = {"failed_restore": True, "checkpointed_at": checkpointed_at, "memory_limit": memory_limit}
    end = FailedEnd(id="restore", workload_id="web", at=drive.now.epoch_ms, exit_code=125, **facts)
    drive.say(NodeEvents(node=NODE, ends=[end]))
    drive.advance(1)


def why(drive):
    """The answer from the history alone."""
    said = drive.json("why", "web")
    return said, " ".join(said["text"])


@pytest.mark.parametrize("restored", ["at once", "soon", "days later"])
def test_a_restore_that_a_peak_did_not_fit_is_explained_from_the_history_alone(drive, restored):
    play(drive, 70, 90, 90)
    checkpointed_at = drive.now.epoch_ms if restored == "at once" else end_run(drive)
    if restored == "days later":
        drive.close()
        drive.clock.seconds += DAYS_S
        drive.boot()
    fail_restore(drive, checkpointed_at)
    said, text = why(drive)
    assert "could not be restored from its checkpoint" in said["text"][0]
    assert f"it used up to 90 MiB before its checkpoint, but {LOST_RAISE}" in text and SAVED not in text
    assert (said["cause"], said["end"]["cause"]) == ("MEMORY_LIMIT", "RESTORE_TOO_LARGE")
    assert said["remedy"]["paste"] == "podman start web" and "--memory=128m" in text
    assert LOST_RAISE in " ".join(drive.text("history"))


@pytest.mark.parametrize(
    ("seconds", "limit"),
    [((90, *CALM * 3), 64), ((90, 90), 128), (CALM, 64)],
    ids=["the peak was over", "the raise was stored", "no peak"],
)
def test_a_restore_that_no_peak_explains_has_a_remedy_for_each_cause(drive, seconds, limit):
    play(drive, *seconds)
    fail_restore(drive, end_run(drive, limit), limit)
    said, text = why(drive)
    assert (said["cause"], said["end"]["cause"]) == ("CRASH", "RESTORE")
    assert "restore.log" in text and f"--memory={2 * limit}m" in text
    assert "not stored" not in text and SAVED not in text


@pytest.mark.parametrize("node_ahead_ms", [0, 3_600_000])
def test_a_checkpoint_that_is_never_restored_is_neither_a_rescue_nor_a_failure(drive, node_ahead_ms):
    play(drive, 70, 200, 200)
    end_run(drive, node_ahead_ms=node_ahead_ms)
    said, text = why(drive)
    assert f"it ran until its checkpoint, but {LOST_RAISE}" in text
    assert SAVED not in text and "could not be restored" not in text
    assert (said["remedy"]["paste"], said["end"]) == ("--memory=250m", None)


@pytest.mark.parametrize(
    ("seconds", "restored_with"),
    [((90, 90), None), ((90, 90), 128), ((90, *CALM * 3), 64)],
    ids=["stopped", "the raise was stored", "the peak was over"],
)
def test_an_end_that_loses_nothing_leaves_the_rescue_as_it_is(drive, seconds, restored_with):
    play(drive, *seconds)
    end_run(drive, restored_with)
    play(drive, *CALM)
    _, text = why(drive)
    assert SAVED in text and "checkpoint" not in text


def checkpointed_car():
    """As with Podman 4.3.1, the container has exited with code 0, and no death is reported."""
    car = SmallNode()
    car.serve("app")
    assert car.peak("app", 90)
    car.wait(1)
    member = car.runtime._named("app")
    member.container = replace(
        member.container,
        state=ContainerState.STOPPED,
        exit_code=0,
        ended_at=car.now.epoch_ms,
        is_checkpointed=True,
        starts_with=Limits(memory_limit=64),
    )
    del car.needs["app"]
    car.changed()
    car.wait(1)
    return car, member.container


def test_a_container_that_is_checkpointed_now_has_a_note_on_its_raise():
    car, _ = checkpointed_car()
    text = " ".join(answer((vehicle.NODE, "app"), seen(car), None).document()["text"])
    assert "Podman restores it with 64 MiB instead of 128 MiB" in text
    assert not car.all(NodeEvents)


def test_the_agent_reports_a_failed_restore_once():
    car, container = checkpointed_car()
    notice = RestoreFailed(replace(container, restore_failed_at=car.now.epoch_ms))
    (agent,) = (component for component in car.components if isinstance(component, NodeAgent))
    for _ in range(2):
        agent.handle(notice, car.now)
        car.wait(2)
    (end,) = car.all(NodeEvents)[-1].ends
    assert (end.failed_restore, end.memory_limit, end.checkpointed_at) == (True, 64, container.ended_at)


@pytest.mark.parametrize("runs_again", [False, True])
def test_only_a_container_that_is_still_down_is_to_be_started(runs_again):
    car = SmallNode() if runs_again else checkpointed_car()[0]
    if runs_again:
        car.serve("app")
    facts = {"failed_restore": True, "memory_limit": 64, "checkpointed_memory": 90, "exit_code": 125}
    end = RecordedEnd(id="restore", node=vehicle.NODE, workload_id="app", at=car.now.epoch_ms, **facts)
    remedy = answer((vehicle.NODE, "app"), seen(car), None, end=end).remedy
    assert remedy.paste == ("--memory=128m" if runs_again else "podman start app")


@pytest.mark.parametrize(("status", "expected"), [("exited", True), ("running", False)])
def test_only_a_container_that_has_ended_counts_as_checkpointed(status, expected):
    body = {"Id": "1" * 64, "Name": "app", "State": {"Status": status, "Checkpointed": True}}
    assert from_inspect(body).is_checkpointed is expected
