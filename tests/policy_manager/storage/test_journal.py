"""What PolicyManager remembers over a crash, and what it does when it cannot write."""

import os
import sqlite3
from pathlib import Path
from typing import Any

import pytest

from components.policy_manager.manager import KEEP_S, PRUNE_S
from components.policy_manager.state import KEPT_LONGER
from components.policy_manager.storage.journal import Journal, JournalChange
from components.runtime.component import Instant
from components.runtime.database.storage import StorageError
from schemas.codec import Cleared
from schemas.enums import EventOutcome, Reason
from schemas.limits import Limits
from schemas.message import Message, Wire
from schemas.messages.performance import PerfOutcome
from schemas.messages.resources import ResourceState
from schemas.messages.scaling import ScalingAction
from tests.fixtures.disk import full_disk
from tests.policy_manager.driver import BUSY, IDLE, PolicyDriver, degraded, final, recovered, state


@pytest.fixture
def driver(tmp_path: Path) -> PolicyDriver:
    """A PolicyManager that knows the workload `nav`."""
    driver = PolicyDriver(tmp_path)
    driver.deliver(state())
    return driver


def refused(driver, message: Message, wire: Wire = Wire.MSGPACK) -> list[Message] | None:
    """What its shell does with a message whose handling keeps failing; what is said in the end."""
    item: Any = driver.arrived(message, wire)
    for _ in range(3):
        with pytest.raises(StorageError) as caught:
            driver.component.handle(item, driver.now)
    answer = driver.component.failed(item, caught.value, driver.now)
    return None if answer is None else driver.take(answer)


def test_an_open_action_is_said_again_after_a_crash(driver):
    action = driver.action(degraded("e-1"))
    assert driver.restart() == [action]
    assert driver.deliver(degraded("e-1")) == []
    assert driver.wait(3) == [action, action]
    assert driver.outcome(final(action)).outcome is EventOutcome.COMPLETED
    assert driver.restart() == []


def test_an_outcome_decided_before_a_crash_is_the_one_given_after_it(driver):
    refused_once = driver.outcome(degraded("e-1", usage=None))
    completed = driver.outcome(final(driver.action(degraded("e-2"))))
    assert driver.restart() == []
    assert driver.outcome(degraded("e-1")) == refused_once
    assert driver.outcome(degraded("e-2")) == completed


def test_a_json_event_is_answered_in_json_over_a_crash(driver):
    action = driver.action(degraded("e-1"), Wire.JSON)
    driver.restart()
    assert driver.outcome(final(action)).wire is Wire.JSON


@pytest.mark.parametrize(
    ("expectation", "away_s", "cooling"),
    [
        ("half of it gone", 5, True),
        ("all of it gone", 11, False),
        ("the clock was set back by an hour: it begins again, and no more than that", -3600, True),
    ],
)
def test_the_cooldown_survives_a_crash(driver, expectation: str, away_s: float, cooling: bool):
    driver.deliver(final(driver.action(degraded("e-1"))))
    driver.restart(away_s)
    driver.deliver(state(8, Limits(cpu_limit=2000, memory_limit=512)))
    busy = BUSY.model_copy(update={"cpu": 1900})
    said = driver.deliver(degraded("e-2", usage=busy))
    assert isinstance(said[0], PerfOutcome) == cooling, expectation
    driver.wait(10)
    assert isinstance(driver.deliver(degraded("e-3", usage=busy))[0], ScalingAction) == cooling, expectation


def test_an_event_that_cannot_be_journaled_fails_and_stays_failed(driver):
    driver.break_journal()
    (said,) = refused(driver, degraded("e-1"), Wire.JSON) or []
    assert isinstance(said, PerfOutcome)
    assert (said.outcome, said.reason, said.wire) == (EventOutcome.FAILED, Reason.STORAGE_ERROR, Wire.JSON)
    assert "readonly" in (driver.component.problem or "")
    assert driver.wait(0.5) == [], "no action"
    assert driver.outcome(degraded("e-1"), Wire.JSON) == said
    driver.break_journal(broken=False)
    driver.wait(1)
    assert driver.component.problem is None
    driver.restart()
    assert driver.outcome(degraded("e-1"), Wire.JSON) == said, "it is in the journal now"


def test_a_full_disk_is_reported_for_as_long_as_it_is_full(driver):
    action = driver.action(degraded("e-1"))
    with full_disk(driver.path):
        assert refused(driver, final(action)) == []
        driver.wait(5)
        assert "free space" in (driver.component.problem or "")
    driver.wait(2)
    assert driver.component.problem is None


@pytest.mark.thorough
def test_a_disk_with_room_for_a_probe_but_not_for_what_waits_is_still_reported(driver):
    with full_disk(driver.path):
        for number in range(400):
            assert refused(driver, degraded(f"e-{number}"))
    with full_disk(driver.path, free=32_768):
        for _ in range(40):
            driver.wait(0.25, step_s=0.25)
            assert driver.component.problem is not None


def test_an_event_decided_before_the_journal_broke_keeps_its_outcome(driver):
    before = driver.outcome(recovered("e-1"))
    action = driver.action(degraded("e-2"))
    driver.break_journal()
    assert driver.outcome(recovered("e-1")) == before
    assert driver.deliver(degraded("e-2")) == []
    said = driver.component.failed(driver.arrived(recovered("e-1")), ValueError(), driver.now)
    assert driver.take(said or []) == [before]
    assert action in driver.wait(2)


def test_an_event_of_which_nobody_can_know_whether_it_was_decided_is_not_answered(driver):
    driver.outcome(recovered("e-1"))
    driver.component.state.journal.database.close()
    item = driver.arrived(recovered("e-1"))
    with pytest.raises(StorageError):
        driver.component.handle(item, driver.now)
    assert driver.component.failed(item, StorageError(), driver.now) == []


def test_a_final_status_that_cannot_be_journaled_is_asked_for_again(driver):
    action = driver.action(degraded("e-1"))
    driver.break_journal()
    assert refused(driver, final(action)) == []
    assert action in driver.wait(2)
    driver.break_journal(broken=False)
    assert driver.outcome(final(action)).outcome is EventOutcome.COMPLETED


def test_a_bug_is_answered_as_failed_without_blaming_the_disk(driver):
    said = driver.component.failed(driver.arrived(degraded("e-1")), ZeroDivisionError("oops"), driver.now)
    assert said is not None
    (outcome,) = driver.take(said)
    assert isinstance(outcome, PerfOutcome)
    assert (outcome.outcome, outcome.reason) == (EventOutcome.FAILED, None)
    assert outcome.message == "ZeroDivisionError: oops"


def test_failures_that_wait_for_the_journal_are_bounded(driver, monkeypatch):
    monkeypatch.setattr("components.policy_manager.manager.WAITING_MAX", 1)
    driver.break_journal()
    assert refused(driver, degraded("e-1"))
    assert refused(driver, degraded("e-2")) is None, "to the dead letters; it comes again"


def test_a_pause_that_cannot_be_journaled_holds_all_the_same(driver):
    driver.break_journal()
    driver.pause()
    driver.break_journal(broken=False)
    assert driver.outcome(degraded("e-1")).reason is Reason.PAUSED


def test_pauses_that_could_not_be_journaled_are_as_soon_as_they_can(driver):
    driver.break_journal()
    for node in ("hpc-1", "hpc-2"):
        driver.pause(node=node)
    driver.break_journal(broken=False)
    driver.wait(2)
    driver.restart()
    driver.deliver(state())

    assert driver.outcome(degraded("e-1")).reason is Reason.PAUSED


def test_an_event_that_waited_is_decided_when_the_journal_can_be_written(tmp_path: Path):
    driver = PolicyDriver(tmp_path, connect=False)
    driver.component.connected(driver.now)
    assert driver.deliver(degraded("e-1")) == []
    driver.break_journal()
    assert driver.wait(4) == []
    assert driver.component.problem is not None
    driver.break_journal(broken=False)
    (said,) = driver.wait(1)
    assert isinstance(said, PerfOutcome)
    assert said.reason is Reason.NO_DATA


def test_a_corrupt_journal_is_set_aside_and_work_goes_on(driver):
    driver.action(degraded("e-1"))
    driver.close()
    driver.path.write_bytes(os.urandom(50_000))
    for suffix in ("-wal", "-shm"):
        driver.path.with_name(driver.path.name + suffix).unlink(missing_ok=True)
    assert driver.restart() == []
    driver.deliver(state())
    assert driver.action(degraded("e-2")).action_id == "act-e-2"
    assert list(driver.path.parent.glob("*.set-aside-*"))


@pytest.mark.parametrize("body", [b"{}", b"not UTF-8: \xff"])
def test_an_open_action_that_cannot_be_read_does_not_stop_the_start(driver, body):
    driver.action(degraded("e-1"))
    driver.close()
    with sqlite3.connect(driver.path) as connection:
        connection.execute("UPDATE open_action SET body = CAST(? AS TEXT)", (body,))
    connection.close()
    assert driver.restart() == []
    driver.deliver(state())
    assert driver.action(degraded("e-1")).action_id == "act-e-1", "decided anew, so that it gets its outcome"


def test_answered_events_are_forgotten_after_two_days_and_open_ones_are_not(driver):
    driver.deliver(state(workload="radio"))
    driver.outcome(recovered("e-1"))
    action = driver.action(degraded("e-2", workload="radio"))
    driver.clock.epoch_s += KEEP_S + 1
    driver.wait(PRUNE_S, step_s=PRUNE_S)
    journal = driver.component.state.journal
    assert journal.event("e-1") is None
    assert journal.event("e-2") is not None
    assert driver.outcome(final(action)).outcome is EventOutcome.COMPLETED


def test_a_wild_fleet_does_not_fill_the_disk(tmp_path: Path):
    journal = Journal(tmp_path / "journal.sqlite3")
    outcomes = [
        PerfOutcome(event_id=f"e-{n}", node="n", workload_id="w", outcome=EventOutcome.NOT_REQUIRED)
        for n in range(100)
    ]
    journal.write(JournalChange(outcomes=outcomes), Instant(0, 1000))
    journal.prune(0, keep=10)
    assert [n for n in range(100) if journal.event(f"e-{n}")] == list(range(90, 100))
    journal.database.close()


def test_a_workload_that_is_gone_is_forgotten_but_a_baseline_that_is_not_in_force_much_later(driver):
    driver.deliver(state(workload="radio"))
    driver.outcome(degraded("e-1", workload="radio", usage=IDLE))
    driver.deliver(final(driver.action(degraded("e-2"))))
    for workload in ("nav", "radio"):
        driver.deliver(Cleared(ResourceState, {"node": "hpc-1", "workload_id": workload}))
    driver.wait(KEEP_S + 2 * PRUNE_S, step_s=PRUNE_S)
    assert [key for key, _ in driver.component.state.journal.records()] == [("hpc-1", "nav")]
    driver.wait(KEPT_LONGER * KEEP_S, step_s=KEEP_S)
    assert not list(driver.component.state.journal.records())
