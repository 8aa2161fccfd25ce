"""Where no recorder has listened, `history` has what one would take from the components, and changes no file."""

import json
import os
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from components.action_controller.journal import Journal as ActionJournal
from components.cli.commands.history import history
from components.cli.screen import console
from components.config.settings import load_settings
from components.policy_manager.storage.journal import Journal
from schemas.enums import ActionOutcome, CauseType, EventOutcome, Phase, Reason, TaskState
from schemas.limits import Limits
from schemas.messages.performance import PerfEffect, PerfOutcome
from schemas.messages.scaling import Cause, ScalingAction, ScalingStatus
from tests.cli.system import PROGRAM, Configuration, configuration
from tests.views.shared_node import WOULD, observed, scaling, taken_back

FIRST_EVENTS = "CREATE TABLE event (event_id TEXT PRIMARY KEY, wire TEXT, outcome TEXT, decided_ms INTEGER)"

HELPED = PerfEffect(
    event_id="e1",
    episode_id="ep",
    action_id="act-e1",
    node="hpc-1",
    workload_id="cam",
    metric="latency_ms",
    before=450,
    after=200,
    helped=True,
    message="latency_ms 450 before, 200 after",
)


def outcome(event_id: str) -> PerfOutcome:
    return PerfOutcome(
        event_id=event_id,
        node="hpc-1",
        workload_id="cam",
        outcome=EventOutcome.NOT_REQUIRED,
        reason=Reason.AT_MAXIMUM,
        message="4000m is the maximum",
    )


def decisions_in(folder: Path, *outcomes: PerfOutcome, at_ms=1_700_000_000_003, effect=None, table=None) -> None:
    """Add rows to PolicyManager's journal, or to one that has only this `table`."""
    path = folder / "policy_manager.sqlite3"
    if table is None and not path.exists():
        Journal(path).database.close()
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute(table or "")
        for one in outcomes:
            row = (one.event_id, one.model_dump_json(), at_ms)
            connection.execute("INSERT INTO event (event_id, outcome, decided_ms) VALUES (?, ?, ?)", row)
        if effect is not None:
            row = (effect.model_dump_json(), effect.event_id)
            connection.execute("UPDATE event SET effect = ? WHERE event_id = ?", row)


def decided(folder: Path) -> tuple[Configuration, Journal]:
    """A configuration, and PolicyManager's journal with two decisions, still open."""
    journal = Journal(folder / "policy_manager.sqlite3")
    for number in (1, 2):
        decisions_in(folder, outcome(f"e{number}"), at_ms=1_700_000_000_000 + number)
    return configuration(folder), journal


def ended(folder: Path, number: int, *, cause: Cause, actual, before=None, asked_by="", action_id="") -> None:
    """ActionController's journal with one more ending, of an action that asked for 1000m and more."""
    action = ScalingAction(
        action_id=action_id or f"a{number}",
        node="hpc-1",
        workload_id="cam",
        current=before and Limits(cpu_limit=before),
        target=Limits(cpu_limit=1000 * number),
        cause=cause,
    )
    final = ScalingStatus(
        action_id=action.action_id,
        node=action.node,
        workload_id=action.workload_id,
        state=TaskState.SUCCEEDED if actual else TaskState.FAILED,
        phase=Phase.DONE,
        outcome=ActionOutcome.COMPLETED if actual else ActionOutcome.FAILED,
        actual=Limits(cpu_limit=actual, memory_limit=64) if actual else None,
        cause=cause,
        asked_by=asked_by or None,
    )
    journal = ActionJournal(folder / "action_controller.sqlite3")
    journal.accept(action, number)
    journal.end(action, final, number, 1_700_000_000_000 + number)
    journal.database.close()


@pytest.mark.parametrize(
    ("before", "actual", "row"),
    [(1000, 4000, "CPU 1 → 2 "), (1000, 1500, "CPU 1 → 1.5 of 2 asked "), (4000, 3000, "CPU 4 → 3 ")],
    ids=["the agent went further", "a part of a raise", "a part of a decrease"],
)
def test_a_raise_is_not_credited_with_what_the_agent_added(tmp_path, before, actual, row):
    settings, journal = decided(tmp_path)
    journal.database.close()
    ended(tmp_path, 2, cause=Cause(type=CauseType.CLI), before=before, actual=actual)

    assert f"COMPLETED {row}CLI" in " ".join(settings.cli("history", "--wide").stdout.split())


def test_a_scaling_tells_who_asked_what_was_before_and_whether_it_helped(tmp_path: Path) -> None:
    settings, journal = decided(tmp_path)
    perf = Cause(type=CauseType.PERF, event_id="e1")
    ended(tmp_path, 1, cause=Cause(type=CauseType.CLI), actual=1000, asked_by="cli/alice")
    ended(tmp_path, 2, cause=perf, before=1000, actual=2000, action_id="act-e1")
    ended(tmp_path, 3, cause=perf, actual=None)
    decisions_in(tmp_path, outcome("e3"), effect=HELPED)
    journal.database.close()

    forged, helped, first = json.loads(settings.cli("history", "--json").stdout)["actions"]
    assert (first["asked_by"], first.get("before"), first.get("event_known")) == ("cli/alice", None, None)
    assert (helped["before"], helped["event_known"]) == ({"cpu_limit": 1000}, True)
    assert helped["effect"]["helped"] is True
    assert forged["event_known"] is False
    rows = [" ".join(line.split()) for line in settings.cli("history", "--wide").stdout.splitlines()]
    assert any(row.endswith("COMPLETED CPU → 1 CLI cli/alice") for row in rows)
    assert any("COMPLETED CPU 1 → 2 helped: 450 → 200 ms PERF" in row for row in rows)
    assert any("FAILED asked 3 CPU PERF; not from PolicyManager, though it names event e1" in row for row in rows)
    needs = json.loads(settings.cli("history", "--json", "--needs").stdout)
    assert [one["action_id"] for one in needs["actions"]] == ["a3"]
    assert json.loads(settings.cli("history", "--json", "--workload", "other").stdout)["actions"] == []
    assert len(json.loads(settings.cli("history", "--json", "--node", "hpc-1").stdout)["actions"]) == 3


def test_an_event_whose_decision_is_not_recorded_is_not_called_unknown(tmp_path: Path) -> None:
    ended(tmp_path, 1, cause=Cause(type=CauseType.PERF, event_id="e1"), actual=1000, action_id="act-e1")
    (only,) = json.loads(configuration(tmp_path).cli("history", "--json").stdout)["actions"]
    assert "event_known" not in only


def test_on_a_narrow_screen_no_word_is_broken(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    settings, journal = decided(tmp_path)
    journal.database.close()
    ended(tmp_path, 1, cause=Cause(type=CauseType.CLI), actual=1000, asked_by="admin/a-name-of-some-length")
    screen = console()
    screen._force_terminal, screen._width, screen.no_color = True, 80, True
    monkeypatch.setattr("components.cli.commands.history.page", lambda: screen)
    history(load_settings(settings.path), limit=5)
    told = capsys.readouterr().out
    assert max(map(len, told.splitlines())) <= 80
    for word in ("admin/a-name-of-some-length", "set CPU → 1", "not scaled", "at its maximum"):
        assert word in told


def test_decisions_are_read_beside_a_running_policy_manager(tmp_path: Path) -> None:
    settings, journal = decided(tmp_path)

    as_json = settings.cli("history", "--json")
    shown = settings.cli("history")

    assert as_json.exit_code == 0, as_json.stderr
    document = json.loads(as_json.stdout)
    assert [one["event_id"] for one in document["decisions"]] == ["e2", "e1"]
    assert document["decisions"][0]["at_ms"] == 1_700_000_000_002
    assert document["actions"] == []
    assert "no scaling was recorded" in shown.stdout
    assert "2023-11-14 22:13:20" in shown.stdout
    assert "at its maximum (4 is the maximum)" in shown.stdout
    decisions_in(tmp_path, outcome("e3"))
    journal.database.close()


def test_whether_a_scaling_helped_stands_beside_its_event(tmp_path: Path) -> None:
    settings, journal = decided(tmp_path)
    ended(tmp_path, 1, cause=Cause(type=CauseType.PERF, event_id="e1"), actual=1000, action_id="act-e1")
    decisions_in(tmp_path, outcome("e3"), effect=HELPED)
    journal.database.close()

    decisions = json.loads(settings.cli("history", "--json").stdout)["decisions"]
    assert [one.get("effect", {}).get("helped") for one in decisions] == [None, None, True]
    assert "helped: 450 → 200 ms" in " ".join(settings.cli("history").stdout.split())


def test_after_the_clock_was_set_back_the_newest_is_still_on_top(tmp_path: Path) -> None:
    settings, journal = decided(tmp_path)
    decisions_in(tmp_path, outcome("e3"), at_ms=1_600_000_000_000)
    journal.database.close()

    result = settings.cli("history", "--json", "--limit", "2")

    assert [one["event_id"] for one in json.loads(result.stdout)["decisions"]] == ["e3", "e2"]


def test_a_broken_journal_is_told_and_left_alone(tmp_path: Path) -> None:
    settings = configuration(tmp_path)
    broken = tmp_path / "action_controller.sqlite3"
    broken.write_bytes(b"no database at all" * 100)

    result = settings.cli("history")

    assert str(broken) in result.stderr
    assert {path.name for path in tmp_path.iterdir()} == {"piriscale.toml", broken.name}


def test_a_row_of_a_newer_version_is_told_in_one_line_with_its_file(tmp_path: Path) -> None:
    settings, journal = decided(tmp_path)
    journal.database.close()
    path = tmp_path / "policy_manager.sqlite3"
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute("UPDATE event SET outcome = replace(outcome, 'AT_MAXIMUM', 'TOO_HOT')")

    result = settings.cli("history")

    assert len(result.stderr.splitlines()) == 1
    assert f"{path}: a row is damaged, or was written by a newer version" in result.stderr


def test_where_there_is_no_history_it_says_where_it_looked_and_what_to_do(tmp_path: Path) -> None:
    """An ordinary user has other paths than the service whose history it is."""
    result = configuration(tmp_path).cli("history")

    assert result.exit_code == 1
    assert str(tmp_path / "history.sqlite3") in result.stderr
    assert "(sudo)" in result.stderr
    assert "--data" in result.stderr


@pytest.mark.parametrize("option", [(), ("--json",)], ids=["table", "json"])
def test_a_full_disk_below_the_output_is_told_in_one_line(
    tmp_path: Path, option: tuple[str, ...], real_processes: None
) -> None:
    settings, journal = decided(tmp_path)

    with Path("/dev/full").open("w") as full:
        result = subprocess.run(
            [sys.executable, "-c", PROGRAM, "history", *option],
            stdout=full,
            stderr=subprocess.PIPE,
            text=True,
            env={**os.environ, **settings.environment},
            check=False,
        )

    journal.database.close()
    assert result.returncode == 1
    assert result.stderr == "piriscale: the output cannot be written: No space left on device\n"


def test_a_decision_that_repeats_is_one_row_with_its_count(tmp_path: Path) -> None:
    settings, journal = decided(tmp_path)
    journal.database.close()

    (row,) = (line for line in settings.cli("history").stdout.splitlines() if "at its maximum" in line)
    assert "not scaled (2 ×)" in row


def journalled(folder: Path, *scalings) -> list[str]:
    """The rows of `history --wide`, after these pairs of an action and its final status."""
    journal = ActionJournal(folder / "action_controller.sqlite3")
    for action, final in scalings:
        journal.end(action, final, 1, 1_700_000_000_000)
    journal.database.close()
    shown = configuration(folder).cli("history", "--wide")
    assert shown.exit_code == 0, shown.stderr
    return [" ".join(line.split()) for line in shown.stdout.splitlines()]


def test_a_fall_names_who_gets_it_and_a_correction_where_it_came_from(tmp_path: Path) -> None:
    correction = Cause(type=CauseType.RECONCILE)
    action, final = scaling("reconcile:2", "indexer", 1200, 1000, correction)
    unknown = (action.model_copy(update={"current": None}), final)
    told = "\n".join(
        journalled(tmp_path, taken_back(), scaling("reconcile:1", "indexer", 1200, 1000, correction), unknown)
    )

    assert "indexer COMPLETED CPU 1.6 → 1, for camera camera ranks higher RESTORE" in told
    assert "CPU 1.2 → 1 RECONCILE" in told
    assert "CPU → 1 RECONCILE" in told
    assert "stays" not in told


def test_an_observed_episode_is_one_row_that_claims_nothing(tmp_path: Path) -> None:
    events = [observed(event_id) for event_id in ("e1", "e2")]
    decisions_in(tmp_path, *(messages[1] for messages in events))

    (row,) = (row for row in journalled(tmp_path, events[0][2:4]) if "radar" in row)

    assert row.endswith(f"radar observed {WOULD} PERF")


def test_the_first_release_s_journal_is_read_before_policy_manager_has_migrated_it(tmp_path: Path) -> None:
    decisions_in(tmp_path, outcome("e1"), table=FIRST_EVENTS)

    assert any("AT_MAXIMUM 4 is the maximum" in row for row in journalled(tmp_path, taken_back()))


def test_a_pause_that_ended_and_a_release_are_told(tmp_path: Path) -> None:
    notices = {
        "policy_manager": (1000, None, None, "resumed: control/scaling was deleted"),
        "resource_manager": (2000, "hpc-1", "cam", "released: its state was deleted"),
    }
    decisions_in(tmp_path)
    for role, notice in notices.items():
        with closing(sqlite3.connect(tmp_path / f"{role}.sqlite3")) as connection, connection:
            connection.execute("CREATE TABLE IF NOT EXISTS notice (at_ms, node, workload, message)")
            connection.execute("INSERT INTO notice VALUES (?, ?, ?, ?)", notice)

    assert journalled(tmp_path)[-2:] == [
        "1970-01-01 00:00:02 hpc-1 cam released: its state was deleted",
        "1970-01-01 00:00:01 resumed: control/scaling was deleted",
    ]
    of_other = json.loads(configuration(tmp_path).cli("history", "--json", "--workload", "other").stdout)
    assert of_other["notices"] == [{"at_ms": 1000, "message": "resumed: control/scaling was deleted"}]
