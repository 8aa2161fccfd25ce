"""PolicyManager's SQLite journal. Each decision is stored here before it is published."""

import sqlite3
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final, cast

from pydantic import BaseModel, TypeAdapter

from components.policy_manager.inputs.record import PolicyRecord
from components.policy_manager.storage.control import Control, Receipt
from components.policy_manager.storage.migrations import LegacyRecord, accounts_to_marks
from components.runtime.component import Instant
from components.runtime.database.bodies import body_of
from components.runtime.database.rows import Row, Rows
from components.runtime.database.sentence_migration import add_codes
from components.runtime.database.storage import Database, Migration
from components.runtime.messaging.pauses import Pause
from schemas.message import Wire
from schemas.messages.performance import PerfEffect, PerfEvent, PerfOutcome
from schemas.messages.scaling import ScalingAction

type Key = tuple[str, str]
"""The names of a node and of a workload."""
EVENTS_MAX: Final = 500_000
"""At most this many answered events are kept. Each takes 100 bytes or more, and must not fill the disk."""
NOTICES_MAX: Final = 10_000

_MIGRATIONS: Final[tuple[Migration, ...]] = (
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
    # `migrations.py` converts the rows of `history` and `lender` later, when their workload's limits are known.
    """
    CREATE TABLE record (node TEXT, workload TEXT, body TEXT NOT NULL, PRIMARY KEY (node, workload));
    CREATE TABLE clock (id INTEGER PRIMARY KEY, seconds REAL NOT NULL, epoch_ms INTEGER NOT NULL);
    CREATE TABLE notice (at_ms INTEGER NOT NULL, node TEXT, workload TEXT, message TEXT NOT NULL);
    CREATE TABLE lender AS SELECT node, json_extract(value, '$.lender') AS workload, value AS body
        FROM loans, json_each(loans.body, '$.loans');
    DROP TABLE loans;
    """,
    # All raises of an episode now get one verdict. Raises that already have the verdict HELPED are dropped.
    # Without json(), newer versions of SQLite would store the subquery's array as a string.
    """
    UPDATE record SET body = json_set(body, '$.episode.steps', json((
        SELECT json_group_array(json_set(value, '$.at', json_extract(body, '$.ended_at')))
        FROM json_each(body, '$.episode.steps') WHERE json_extract(value, '$.verdict') IS NOT 'HELPED'
    ))) WHERE CASE WHEN json_valid(body) THEN json_type(body, '$.episode.steps') = 'array' END;
    """,
    # Peaks age only while PolicyManager runs, so the clock also stores the time in which it did not.
    """
    ALTER TABLE clock ADD COLUMN stopped_s REAL NOT NULL DEFAULT 0;
    UPDATE record SET body = json_remove(body, '$.falls') WHERE json_valid(body);
    """,
    # Records can mark preallocated limits and starved jobs. An earlier release would drop those marks.
    "",
    # Outcomes and diagnoses have codes beside their sentences, and episodes remember OOM kills. Accounts name the
    # revision of the baseline that they follow; one without a revision is matched by its value.
    "",
    # Records note a CPU raise that has not proved its use. Earlier raises count as proved.
    "",
    # A record's growth is now always a likely leak, and has its rate. Other growth is measured anew.
    # From the same version on, records leave out their nulls.
    """
    UPDATE record SET body = CASE
        WHEN json_array_length(body, '$.growth.limits') >= 3
            AND json_extract(body, '$.growth.last_mib') >= ifnull(json_extract(body, '$.growth.leak_from_mib'), 0)
            AND json_extract(body, '$.growth.last_at') - json_extract(body, '$.growth.first_at') >= 0.5
        THEN json_set(json_remove(body, '$.growth.limits', '$.growth.leak_from_mib'), '$.growth.mib_per_s',
            1.0 * (json_extract(body, '$.growth.last_mib') - json_extract(body, '$.growth.first_mib'))
            / (json_extract(body, '$.growth.last_at') - json_extract(body, '$.growth.first_at')))
        ELSE json_remove(body, '$.growth') END
    WHERE CASE WHEN json_valid(body) THEN json_type(body, '$.growth') = 'object' END;
    """,
    # Readings have the metric's slope, and an episode notes raises that have proved necessary.
    "UPDATE record SET body = json_remove(body, '$.cpu_unproven') WHERE json_valid(body);",
    # The mode and the pauses have a revision, and orders leave receipts.
    """
    CREATE TABLE control (revision INTEGER NOT NULL);
    INSERT INTO control SELECT epoch_ms FROM clock;
    CREATE TABLE receipt (digest TEXT NOT NULL, revision INTEGER NOT NULL);
    """,
    partial(add_codes, table="event", column="outcome"),
    partial(add_codes, table="event", column="effect"),
    # Diagnoses can name the disk. An earlier release could not read those.
    "",
    accounts_to_marks,
    # A record may have an announcement, and a mark or an action may have that as its cause.
    "",
    # A mark may have the time for which its raise has been unused. Without it, that time begins with the run.
    "",
)
_RECORD: Final = TypeAdapter(PolicyRecord)


@dataclass(frozen=True)
class Decided:
    """The decision on a performance event. It has no outcome while the event's action is still open."""

    outcome: PerfOutcome | None
    wire: Wire | None
    """The wire format in which the event arrived, or None for the configured format."""


@dataclass(kw_only=True)
class JournalChange:
    """What one handler changes. It is stored together, before any message about it is published."""

    events: list[PerfEvent] = field(default_factory=list)
    """Events that are decided now, and whose outcome is not known yet."""
    outcomes: list[PerfOutcome] = field(default_factory=list)
    effects: list[PerfEffect] = field(default_factory=list)
    records: dict[Key, PolicyRecord | None] = field(default_factory=dict)
    """The new record of each changed workload. None deletes the record."""
    converted: list[Key] = field(default_factory=list)
    """The workloads whose rows from an earlier version of the journal have now been converted to a record."""
    begins: list[ScalingAction] = field(default_factory=list)
    ends: list[str] = field(default_factory=list)
    """The ids of the actions that have ended."""
    control: Control | None = None
    notices: list[str] = field(default_factory=list)
    """Texts that `piriscale history` shows, such as the end of a mode."""
    clock: bool = False
    """Whether to store the clock even if nothing else changes."""


def _reopen_event(connection: sqlite3.Connection, action: Row) -> None:
    connection.execute("DELETE FROM event WHERE event_id = CAST(? AS TEXT) AND outcome IS NULL", (action[1],))


_OPEN_ACTIONS: Final = Rows(
    "open_action",
    ("action_id", "event_id", "body"),
    lambda _action_id, _event_id, body: ScalingAction.model_validate_json(body),
    _reopen_event,
)
_RECORDS: Final = Rows(
    "record",
    ("node", "workload", "body"),
    lambda node, workload, body: ((node, workload), _RECORD.validate_json(body)),
)


class Journal:
    """The journal's database.

    Each write is one transaction. A method that raises StorageError has changed nothing.

    The journal has its own clock, which continues across restarts and never runs backwards. Neither system clock
    would do: a vehicle's wall clock jumps, and the monotonic clock restarts at each boot.
    """

    def __init__(self, path: Path | None) -> None:
        """Open or create the file. Without a path the journal is in memory, for tests."""
        self.database = Database(path, _MIGRATIONS)
        self._offset = 0.0
        self.stopped_s = 0.0
        """The part of the clock's time in which PolicyManager did not run."""

    def resume(self, now: Instant) -> bool:
        """Continue the clock from its stored value. Returns whether the journal has been written before."""
        rows = cast(
            "list[tuple[float, int, float]]", self.database.query("SELECT seconds, epoch_ms, stopped_s FROM clock")
        )
        seconds, epoch_ms, stopped_s = rows[0] if rows else (0.0, now.epoch_ms, 0.0)
        away_s = max(0, now.epoch_ms - epoch_ms) / 1000
        self._offset = seconds + away_s - now.monotonic
        self.stopped_s = stopped_s + away_s
        return bool(rows)

    def clock(self, now: Instant) -> float:
        """Return the time on the journal's clock, in seconds."""
        return now.monotonic + self._offset

    def event(self, event_id: str) -> Decided | None:
        """Return the decision on an event, or None if there is none yet."""
        rows = self._texts("SELECT outcome, wire FROM event WHERE event_id = ?", event_id)
        if not rows:
            return None
        outcome, wire = rows[0]
        return Decided(PerfOutcome.model_validate_json(outcome) if outcome else None, Wire(wire) if wire else None)

    def open_actions(self) -> list[ScalingAction]:
        """Return the open actions. An unreadable action is deleted, and its event is decided again."""
        return _OPEN_ACTIONS.read(self.database, "1 ORDER BY rowid")

    def records(self) -> Iterator[tuple[Key, PolicyRecord]]:
        """Yield the records of all workloads. An unreadable record is set aside."""
        yield from _RECORDS.read(self.database)

    def earlier(self) -> dict[Key, LegacyRecord]:
        """Return what a journal up to version 7 stored about the workloads that have no record yet."""
        legacy: defaultdict[Key, LegacyRecord] = defaultdict(LegacyRecord)
        for node, workload, body in self._texts("SELECT node, workload, body FROM history"):
            legacy[node, workload].history = body
        for node, workload, body in self._texts("SELECT node, workload, body FROM lender"):
            legacy[node, workload].loans.append(body)
        return dict(legacy)

    def control(self) -> Control:
        """Return the mode and the pauses in force."""
        query = cast("Callable[[str], list[Any]]", self.database.query)
        pauses = query("SELECT paused, node, workload FROM pause ORDER BY number")
        receipts = query("SELECT digest, revision FROM receipt ORDER BY rowid")
        return Control(
            revision=next((revision for (revision,) in query("SELECT revision FROM control")), 0),
            mode=next((name for (name,) in query("SELECT name FROM mode")), None),
            pauses=tuple(Pause(bool(paused), node, workload) for paused, node, workload in pauses),
            receipts=tuple(Receipt(digest, revision, is_unique=True) for digest, revision in receipts),
        )

    def _texts(self, statement: str, *values: str) -> list[tuple[str, ...]]:
        return cast("list[tuple[str, ...]]", self.database.query(statement, *values))

    def write(self, change: JournalChange, now: Instant) -> None:
        """Store a change."""
        with self.database.transaction() as connection:
            run = connection.executemany
            connection.execute(
                "INSERT OR REPLACE INTO clock VALUES (1, ?, ?, ?)", (self.clock(now), now.epoch_ms, self.stopped_s)
            )
            run(
                "INSERT INTO event (event_id, wire, decided_ms) VALUES (?, ?, ?)",
                [(event.event_id, event.wire, now.epoch_ms) for event in change.events],
            )
            run(
                "INSERT INTO event (event_id, wire, outcome, decided_ms) VALUES (?, ?, ?, ?)"
                " ON CONFLICT (event_id) DO UPDATE SET outcome = excluded.outcome",
                [(outcome.event_id, outcome.wire, _text(outcome), now.epoch_ms) for outcome in change.outcomes],
            )
            run(
                "UPDATE event SET effect = ? WHERE event_id = ?",
                # Several raises can refer to one event. The first is the event's own, so it is written last.
                [(_text(effect), effect.event_id) for effect in reversed(change.effects)],
            )
            run("DELETE FROM open_action WHERE action_id = ?", [(action_id,) for action_id in change.ends])
            run(
                "INSERT INTO open_action (action_id, event_id, body) VALUES (?, ?, ?)",
                [(action.action_id, action.cause.event_id, _text(action)) for action in change.begins],
            )
            for table, keys in (
                ("record", [key for key, record in change.records.items() if not record]),
                ("history", change.converted),
                ("lender", change.converted),
            ):
                run(f"DELETE FROM {table} WHERE node = ? AND workload = ?", keys)  # noqa: S608
            kept = [(*key, body_of(_RECORD, record)) for key, record in change.records.items() if record]
            # An update in place writes one page. Deleting and inserting would also write the index.
            run(
                "INSERT INTO record VALUES (?, ?, ?)"
                " ON CONFLICT (node, workload) DO UPDATE SET body = excluded.body",
                kept,
            )
            run("INSERT INTO notice VALUES (?, NULL, NULL, ?)", [(now.epoch_ms, text) for text in change.notices])
            if change.control is not None:
                _write_control(connection, change.control)

    def prune(self, older_than_ms: int, keep: int = EVENTS_MAX) -> None:
        """Delete answered events that are older than `older_than_ms`, or not among the newest `keep`."""
        with self.database.transaction() as connection:
            connection.execute(
                "DELETE FROM event WHERE outcome IS NOT NULL AND (decided_ms < ?"
                " OR rowid <= (SELECT max(rowid) FROM event) - ?)",
                (older_than_ms, keep),
            )
            connection.execute(
                "DELETE FROM notice WHERE rowid <= (SELECT max(rowid) FROM notice) - ?",
                (NOTICES_MAX,),
            )


def _write_control(connection: sqlite3.Connection, control: Control) -> None:
    for table in ("control", "mode", "pause", "receipt"):
        connection.execute(f"DELETE FROM {table}")  # noqa: S608
    run = connection.executemany
    run("INSERT INTO control VALUES (?)", [(control.revision,)])
    run("INSERT INTO mode VALUES (?)", [(control.mode,)] if control.mode else [])
    run(
        "INSERT INTO pause (paused, node, workload) VALUES (?, ?, ?)",
        [(pause.paused, pause.node, pause.workload) for pause in control.pauses],
    )
    run(
        "INSERT INTO receipt VALUES (?, ?)",
        [(receipt.digest, receipt.revision) for receipt in control.receipts if receipt.is_unique],
    )


def _text(message: BaseModel) -> str:
    return message.model_dump_json(exclude_none=True)
