"""PolicyManager's durable memory: each decision is stored before it is published."""

import logging
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, cast

from pydantic import BaseModel, TypeAdapter, ValidationError

from components.common.component import Instant
from components.common.pauses import Pause
from components.common.storage import Database
from components.policy_manager.history import History, moment
from components.policy_manager.messages import Key
from schemas.message import Wire
from schemas.performance import PerfEffect, PerfEvent, PerfOutcome
from schemas.scaling import NodeLoans, ScalingAction

_log = logging.getLogger(__name__)

EVENTS_MAX: Final = 500_000
"""The most answered events kept. Each takes 100 bytes or more, and a busy fleet must not fill the disk."""

_MIGRATIONS: Final = (
    """
    CREATE TABLE event (
        event_id TEXT PRIMARY KEY, wire TEXT, outcome TEXT, decided_ms INTEGER NOT NULL
    );
    CREATE INDEX event_by_age ON event (decided_ms);
    CREATE TABLE open_action (action_id TEXT PRIMARY KEY, event_id TEXT, body TEXT NOT NULL);
    CREATE TABLE standing (
        node TEXT, workload TEXT, ended_ms INTEGER, baseline TEXT, recovered_ms INTEGER, recovered_event TEXT,
        PRIMARY KEY (node, workload)
    );
    CREATE TABLE pause (number INTEGER PRIMARY KEY, paused INTEGER NOT NULL, node TEXT, workload TEXT);
    """,
    """
    ALTER TABLE standing ADD COLUMN brought TEXT;
    ALTER TABLE standing ADD COLUMN course TEXT;
    """,
    """
    ALTER TABLE standing ADD COLUMN giving TEXT;
    ALTER TABLE event ADD COLUMN effect TEXT;
    """,
    "CREATE TABLE loans (node TEXT PRIMARY KEY, body TEXT NOT NULL);",
    """
    CREATE TABLE mode (name TEXT NOT NULL);
    ALTER TABLE standing ADD COLUMN moded TEXT;
    """,
    "ALTER TABLE standing ADD COLUMN temporary TEXT;",
    """
    CREATE TABLE history (node TEXT, workload TEXT, body TEXT NOT NULL, PRIMARY KEY (node, workload));
    INSERT INTO history SELECT node, workload, json_object(
        'ended', json('[0,' || ended_ms || ']'), 'baseline', json(baseline),
        'recovered', json('[0,' || recovered_ms || ']'), 'recovered_event', coalesce(recovered_event, ''),
        'last_target', json(brought), 'episode', json(course), 'restoring', json(coalesce(giving, '{}')),
        'before_mode', json(moded), 'temporary', json(temporary)
    ) FROM standing;
    DROP TABLE standing;
    """,
)
_HISTORY: Final = TypeAdapter(History)


@dataclass(frozen=True)
class Decided:
    """A performance event that was decided: its outcome, or none while its action is open."""

    outcome: PerfOutcome | None
    wire: Wire | None
    """The wire format in which the event arrived; None: as configured."""


@dataclass(frozen=True, kw_only=True)
class Change:
    """The changes of one step. They are stored together, before any message about them is published."""

    event: PerfEvent | None = None
    """An event that is decided now, and whose outcome is not known yet."""
    outcomes: tuple[PerfOutcome, ...] = ()
    """The outcomes of events decided earlier or now."""
    effect: PerfEffect | None = None
    """The effect of an earlier event's action."""
    histories: Mapping[Key, History] = field(default_factory=dict)
    forgets: tuple[Key, ...] = ()
    """Workloads whose history is deleted."""
    ends: ScalingAction | None = None
    begins: tuple[ScalingAction, ...] = ()
    loans: NodeLoans | None = None


class Journal:
    """Every method that writes does so in one transaction. All raise StorageError; then nothing was changed."""

    def __init__(self, path: Path | None) -> None:
        """Open or create the file (None: in memory, for tests)."""
        self.database = Database(path, _MIGRATIONS)

    def event(self, event_id: str) -> Decided | None:
        """The decision on an event; None: there is none yet."""
        rows = self._texts("SELECT outcome, wire FROM event WHERE event_id = ?", event_id)
        if not rows:
            return None
        outcome, wire = rows[0]
        return Decided(PerfOutcome.model_validate_json(outcome) if outcome else None, Wire(wire) if wire else None)

    def open_actions(self) -> list[ScalingAction]:
        """The actions that have not ended. An unreadable one is deleted, and its event is decided again."""
        found = []
        rows = self._texts("SELECT action_id, event_id, body FROM open_action ORDER BY rowid")
        for action_id, event_id, body in rows:
            try:
                found.append(ScalingAction.model_validate_json(body))
            except ValidationError:
                _log.exception("an open action of the journal cannot be read", extra={"action_id": action_id})
                with self.database.transaction() as connection:
                    connection.execute("DELETE FROM open_action WHERE action_id = ?", (action_id,))
                    connection.execute("DELETE FROM event WHERE event_id = ? AND outcome IS NULL", (event_id,))
        return found

    def histories(self, now: Instant) -> dict[Key, History]:
        """The histories of all workloads."""
        found = {}
        for node, workload, body in self._texts("SELECT node, workload, body FROM history"):
            history = _HISTORY.validate_json(body)
            ended, recovered = moment(history.ended, now), moment(history.recovered, now)
            found[node, workload] = replace(history, ended=ended, recovered=recovered)
        return found

    def pauses(self) -> tuple[Pause, ...]:
        """The pauses in force, oldest first."""
        rows = self.database.query("SELECT paused, node, workload FROM pause ORDER BY number")
        typed = cast("list[tuple[int, str | None, str | None]]", rows)
        return tuple(Pause(bool(paused), node, workload) for paused, node, workload in typed)

    def mode(self) -> str | None:
        """The mode of the vehicle; None: that of the configuration."""
        return next((name for (name,) in self._texts("SELECT name FROM mode")), None)

    def loans(self) -> list[NodeLoans]:
        """The loans of each node."""
        return [NodeLoans.model_validate_json(body) for (body,) in self._texts("SELECT body FROM loans")]

    def _texts(self, statement: str, *values: str) -> list[tuple[str, ...]]:
        return cast("list[tuple[str, ...]]", self.database.query(statement, *values))

    def write(self, change: Change, now: Instant) -> None:
        """Store a change."""
        with self.database.transaction() as connection:
            if change.event is not None:
                connection.execute(
                    "INSERT INTO event (event_id, wire, decided_ms) VALUES (?, ?, ?)",
                    (change.event.event_id, change.event.wire, now.epoch_ms),
                )
            connection.executemany(
                "INSERT INTO event (event_id, wire, outcome, decided_ms) VALUES (?, ?, ?, ?)"
                " ON CONFLICT (event_id) DO UPDATE SET outcome = excluded.outcome",
                [(one.event_id, one.wire, _text(one), now.epoch_ms) for one in change.outcomes],
            )
            if change.effect is not None:
                connection.execute(
                    "UPDATE event SET effect = ? WHERE event_id = ?",
                    (_text(change.effect), change.effect.event_id),
                )
            connection.execute(
                "DELETE FROM open_action WHERE action_id = ?", (change.ends and change.ends.action_id,)
            )
            connection.executemany(
                "INSERT INTO open_action (action_id, event_id, body) VALUES (?, ?, ?)",
                [(action.action_id, action.cause.event_id, _text(action)) for action in change.begins],
            )
            for key, one in change.histories.items():
                body = _HISTORY.dump_json(one, exclude_none=True).decode()
                connection.execute("INSERT OR REPLACE INTO history VALUES (?, ?, ?)", (*key, body))
            connection.executemany("DELETE FROM history WHERE node = ? AND workload = ?", change.forgets)
            if change.loans is not None:
                connection.execute("DELETE FROM loans WHERE node = ?", (change.loans.node,))
                if change.loans.loans:
                    connection.execute("INSERT INTO loans VALUES (?, ?)", (change.loans.node, _text(change.loans)))

    def write_mode(self, mode: str | None) -> None:
        """Store the vehicle mode."""
        with self.database.transaction() as connection:
            connection.execute("DELETE FROM mode")
            if mode is not None:
                connection.execute("INSERT INTO mode (name) VALUES (?)", (mode,))

    def write_pauses(self, pauses: tuple[Pause, ...]) -> None:
        """Store the pauses in force."""
        with self.database.transaction() as connection:
            connection.execute("DELETE FROM pause")
            connection.executemany(
                "INSERT INTO pause (paused, node, workload) VALUES (?, ?, ?)",
                [(pause.paused, pause.node, pause.workload) for pause in pauses],
            )

    def prune(self, older_than_ms: int, keep: int = EVENTS_MAX) -> None:
        """Delete answered events that are older than `older_than_ms`, or not among the newest `keep`."""
        with self.database.transaction() as connection:
            connection.execute(
                "DELETE FROM event WHERE outcome IS NOT NULL AND (decided_ms < ?"
                " OR rowid <= (SELECT max(rowid) FROM event) - ?)",
                (older_than_ms, keep),
            )


def _text(message: BaseModel) -> str:
    return message.model_dump_json(exclude_none=True)
