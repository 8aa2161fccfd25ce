"""Open actions, past scalings and pauses. The broker does not keep them, but journals on this machine do."""

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from stat import S_ISDIR
from tempfile import gettempdir
from typing import Any, Final

from psutil import pid_exists

from components.action_controller.journal import read_endings
from components.common.database.storage import StorageError, read_rows
from components.common.messaging.pauses import Pause
from components.common.settings import Settings
from components.tools.cli.assembly import database_of, temporary_name
from components.tools.cli.errors import CliError
from components.tools.cli.past import KillNotes, read_kill_notes
from components.tools.episodes.store import Filter
from components.tools.overview.overview import Overview
from schemas.enums import Phase, TaskState
from schemas.scaling import ScalingStatus, read_action
from schemas.topics import Role

_OPEN: Final = "SELECT accepted_ms, action FROM actions WHERE final IS NULL ORDER BY seq LIMIT ?"
_OPEN_MAX: Final = 10_000
_PAUSES: Final = "SELECT paused, node, workload FROM pause ORDER BY number"
_HERE: Final = ("127.0.0.1", "localhost", "::1")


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
    for role, add in (
        (Role.ACTION_CONTROLLER, _add_open_actions),
        (Role.ACTION_CONTROLLER, _add_endings),
        (Role.POLICY_MANAGER, _add_pauses),
    ):
        ours = belongs_to_broker(settings, getattr(settings, role).database)
        with suppress(StorageError, ValueError, PermissionError):  # `history` says why
            if ours and (path := database_of(role, settings)).exists():
                add(overview, path)
    if belongs_to_broker(settings, settings.history.database or settings.policy_manager.database):
        with suppress(CliError):
            _add_missed_raises(overview, settings.history_file)


def _add_missed_raises(overview: Overview, path: Path) -> None:
    for key, health in overview.health.items():
        wanted = Filter(limit=1, node=key[0], workload=key[1])
        notes = read_kill_notes(path, wanted) if health.oom_kills else {}
        if missed := notes.get(health.killed_at, KillNotes()).missed_raise:
            overview.missed_raises[key] = missed.text


def _add_open_actions(overview: Overview, path: Path) -> None:
    for accepted_ms, body in read_rows(path, _OPEN, _OPEN_MAX):
        action = read_action(str(body))
        status = ScalingStatus(
            action_id=action.action_id,
            node=action.node,
            workload_id=action.workload_id,
            state=TaskState.PENDING,
            phase=Phase.ACCEPTED,
            message="accepted, and not ended",
            dry_run=action.dry_run,
            cause=action.cause,
            asked_by=action.asked_by,
        )
        overview.actions.accepted(action, int(str(accepted_ms)), status)


def _add_endings(overview: Overview, path: Path) -> None:
    """The scalings of each degraded workload since its episode began."""
    for ending in reversed(read_endings(path, _OPEN_MAX, None, None) if overview.degraded else []):
        episode = overview.degraded.get((ending.final.node, ending.final.workload_id))
        if episode is not None and ending.at_ms >= episode.since:
            overview.recall(episode, ending.action, ending.final)


def _add_pauses(overview: Overview, path: Path) -> None:
    overview.pauses_are(_read_pauses(path))


def kept_pauses(settings: Settings) -> tuple[Pause, ...] | None:
    """The pauses in PolicyManager's journal; None: it cannot be read here."""
    with suppress(StorageError, PermissionError):
        if (path := database_of(Role.POLICY_MANAGER, settings)).exists():
            return _read_pauses(path)
    return None


def _read_pauses(path: Path) -> tuple[Pause, ...]:
    rows: Sequence[Any] = read_rows(path, _PAUSES)
    return tuple(Pause(bool(paused), node, workload) for paused, node, workload in rows)
