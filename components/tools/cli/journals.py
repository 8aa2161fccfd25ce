"""Open actions, past scalings and pauses. The broker does not keep them, but journals on this machine do."""

import json
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from stat import S_ISDIR
from tempfile import gettempdir
from typing import Any, Final, NamedTuple

from psutil import pid_exists

from components.action_controller.journal import Ending, read_endings
from components.common.database.storage import StorageError, read_rows
from components.common.messaging.pauses import Pause
from components.common.settings import Settings
from components.tools.cli.assembly import database_of, temporary_name
from components.tools.cli.errors import CliError
from components.tools.cli.past import Decision, HistoryFile, Notice, by_action, merged, read_file
from components.tools.cli.screen import remark
from components.tools.episodes.store import Filter
from components.tools.overview.actions import Action
from components.tools.overview.instant import is_listed, marks_of
from components.tools.overview.overview import Overview
from schemas.enums import CauseType
from schemas.limits import Limits
from schemas.performance import PerfEffect
from schemas.scaling import OURS, Cause, read_action
from schemas.topics import Role

_OPEN: Final = "SELECT accepted_ms, action FROM actions WHERE final IS NULL ORDER BY seq LIMIT ?"
_ROWS_MAX: Final = 10_000
_PAUSES: Final = "SELECT paused, node, workload FROM pause ORDER BY number"
_DECISIONS: Final = (
    "SELECT decided_ms, outcome FROM event WHERE outcome IS NOT NULL"
    " AND ifnull(json_extract(outcome, '$.node') = ?, 1)"
    " AND ifnull(json_extract(outcome, '$.workload_id') = ?, 1) ORDER BY rowid DESC LIMIT ?"
)
_EFFECTS: Final = "SELECT effect FROM event WHERE effect IS NOT NULL ORDER BY rowid DESC LIMIT ?"
_EVENTS: Final = "SELECT event_id FROM event WHERE event_id IN (SELECT value FROM json_each(?))"
_NOTICES: Final = (
    "SELECT at_ms, node, workload, message FROM notice"
    " WHERE ifnull(node = ?, 1) AND ifnull(workload = ?, 1) ORDER BY rowid DESC LIMIT ?"
)
_HAS_COLUMN: Final = "SELECT 1 FROM pragma_table_info(?) WHERE name = ?"
_HERE: Final = ("127.0.0.1", "localhost", "::1")


class Past(NamedTuple):
    """What was scaled and decided, the newest first. None: no file here has that."""

    actions: list[Action] | None
    decisions: list[Decision] | None
    effects: dict[str, PerfEffect]
    is_event_known: dict[str, bool]
    """For each action that claims to answer an event: whether PolicyManager made it. Both maps are by action."""


def as_kept(settings: Settings, data: Path | None = None) -> Settings:
    """The settings, with the journals in the folder `data`, else where this machine's components keep them now."""
    if data is not None:
        return settings.kept_in(data)
    for folder in Path(gettempdir()).glob(f"{temporary_name(settings)}*-*") if settings.broker.url is None else ():
        process = folder.name.split("-")[2]
        if process.isdigit() and pid_exists(int(process)) and _is_ours(folder):
            return settings.kept_in(folder)
    return settings


def _is_ours(folder: Path) -> bool:
    """Whether it is a folder of this user. Anybody can put a link of that name among the temporary files."""
    try:
        found = folder.lstat()
    except FileNotFoundError:
        return False
    return S_ISDIR(found.st_mode) and found.st_uid == os.geteuid()


def belongs_to_broker(settings: Settings, configured: Path | None) -> bool:
    """Whether a file here is about the configured broker: its path is configured, or the broker is here too."""
    return (
        configured is not None or settings.broker.transport == "unix" or settings.broker.addresses[0][0] in _HERE
    )


def add_journals(overview: Overview, settings: Settings) -> None:
    """Complete the picture from the journals on this machine, if they belong to this broker.

    An unreadable journal adds nothing. The picture then says what it does not know.
    """
    settings = as_kept(settings)
    if belongs_to_broker(settings, settings.history.database or settings.policy_manager.database):
        with suppress(CliError):
            _add_history(overview, HistoryFile(settings.history_file))
    if belongs_to_broker(settings, settings.action_controller.database):
        with suppress(CliError):  # `history` says why
            read_file(database_of(Role.ACTION_CONTROLLER, settings), lambda path: _add_actions(overview, path))


def _add_history(overview: Overview, history: HistoryFile) -> None:
    since_ms = min((one.since for one in overview.degraded.values()), default=None)
    stored = None if since_ms is None else history.episodes(Filter(limit=_ROWS_MAX, since_ms=since_ms))
    episodes = {(one.node, one.workload_id): one for one in reversed(stored or ())}
    for key in {*overview.degraded, *overview.record.kills.newest}:
        has_kill = key in overview.record.kills.newest
        kills = history.kills(Filter(limit=1, node=key[0], workload=key[1])) if has_kill else []
        overview.recall(key, episodes.get(key), kills[0] if kills else None)


def _add_actions(overview: Overview, path: Path) -> None:
    """The open actions, and the scalings of each open episode. The history may lack the newest, or be absent."""
    for accepted_ms, body in read_rows(path, _OPEN, _ROWS_MAX):
        overview.actions.accepted(read_action(str(body)), int(str(accepted_ms)))
    for action in _as_actions(read_endings(path, _ROWS_MAX, None, None) if overview.degraded else []):
        episode = overview.degraded.get((action.status.node, action.status.workload_id))
        if episode is not None and action.since_ms >= episode.since:
            overview.record.add_action(action)


def kept_pauses(settings: Settings) -> tuple[Pause, ...] | None:
    """The pauses in PolicyManager's journal; None: it cannot be read here."""
    with suppress(StorageError, PermissionError):
        if (path := database_of(Role.POLICY_MANAGER, settings)).exists():
            rows: Sequence[Any] = read_rows(path, _PAUSES)
            return tuple(Pause(bool(paused), node, workload) for paused, node, workload in rows)
    return None


def read_past(settings: Settings, wanted: Filter, rows: int) -> Past:
    """The journals have the newest `rows`, also those that the recorder missed. Its file has the older ones.

    Raises CliError.
    """
    controller, manager = database_of(Role.ACTION_CONTROLLER, settings), database_of(Role.POLICY_MANAGER, settings)
    endings = read_file(controller, lambda path: read_endings(path, rows, wanted.node, wanted.workload))
    decisions = read_file(manager, lambda path: _decisions(path, wanted, rows))
    causes = {one.final.action_id: one.final.cause for one in endings or ()}
    effects = read_file(manager, _effects) or {}
    is_event_known = read_file(manager, lambda path: _known_events(path, causes)) or {}
    history = HistoryFile(settings.history_file)
    try:
        if (kept_endings := history.scalings(wanted)) is not None:
            kept_decisions = history.decisions(wanted)
            effects |= history.effects({*causes, *(one.final.action_id for one in kept_endings)})
            endings = merged(endings or [], kept_endings, lambda one: one.final.action_id)
            decisions = merged(decisions or [], kept_decisions, lambda one: one.outcome.event_id)
    except CliError as error:
        remark(f"older entries are left out: {error}")
    if endings is None and decisions is None:
        raise CliError(
            f"neither action_controller nor policy_manager keeps its journal here ({controller}, {manager}); "
            "run this on their machine as their user (sudo), or name their `database` in the configuration"
        )
    return Past(None if endings is None else _as_actions(endings)[::-1], decisions, effects, is_event_known)


def _as_actions(endings: Sequence[Ending]) -> list[Action]:
    """The oldest first. If an action does not name the limits before it, the previous ending does."""
    marks = {mark for one in endings for mark in marks_of(one.final, one.at_ms)}
    in_force: dict[tuple[str, str], Limits] = {}
    found = []
    for ending in reversed(endings):
        final, key = ending.final, (ending.final.node, ending.final.workload_id)
        if not is_listed(final, ending.at_ms, marks):
            request = Action.of_request(ending.action, ending.at_ms, in_force.get(key))
            found.append(Action.of_status(final, ending.at_ms, request))
        if final.actual is not None and not final.dry_run:
            in_force[key] = in_force.get(key, Limits()).merged(final.actual)
    return found


def _effects(manager: Path) -> dict[str, PerfEffect]:
    if not read_rows(manager, _HAS_COLUMN, "event", "effect"):
        return {}  # the first release's journal, which PolicyManager has not opened since
    return by_action(str(body) for (body,) in read_rows(manager, _EFFECTS, _ROWS_MAX))


def _known_events(manager: Path, causes: Mapping[str, Cause]) -> dict[str, bool]:
    events = {key: one.event_id for key, one in causes.items() if one.event_id and one.type is CauseType.PERF}
    known = {event_id for (event_id,) in read_rows(manager, _EVENTS, json.dumps([*events.values()]))}
    return {key: key.startswith(OURS) and event_id in known for key, event_id in events.items()}


def _decisions(manager: Path, wanted: Filter, rows: int) -> list[Decision]:
    found: Sequence[Any] = read_rows(manager, _DECISIONS, wanted.node, wanted.workload, rows)
    return [Decision.of_stored(at_ms, body) for at_ms, body in found]


def read_notices(settings: Settings, wanted: Filter, rows: int) -> list[Notice]:
    """The latest notices of all databases. One that cannot be read hides no scaling, and is told in one line."""
    found: list[Notice] = []
    with suppress(CliError):  # `read_past` reports it
        found += HistoryFile(settings.history_file).silences(wanted)
    for role in (Role.ACTION_CONTROLLER, Role.POLICY_MANAGER, Role.RESOURCE_MANAGER):
        try:
            if (path := database_of(role, settings)).exists() and read_rows(
                path, _HAS_COLUMN, "notice", "message"
            ):
                read = read_rows(path, _NOTICES, wanted.node, wanted.workload, rows)
                found += (Notice.model_validate(dict(zip(Notice.model_fields, row, strict=True))) for row in read)
        except (StorageError, PermissionError) as error:
            remark(f"notices are left out: {error}")
    return sorted((one for one in found if wanted.has(one.at_ms)), key=lambda one: -one.at_ms)[: wanted.limit]
