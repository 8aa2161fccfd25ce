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
from components.tools.cli.past import read_episodes, read_kills
from components.tools.episodes.store import Filter
from components.tools.overview.actions import Action
from components.tools.overview.overview import Overview
from schemas.scaling import read_action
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
    if belongs_to_broker(settings, settings.history.database or settings.policy_manager.database):
        with suppress(CliError):
            _add_history(overview, settings.history_file)
    for role, add in ((Role.ACTION_CONTROLLER, _add_actions), (Role.POLICY_MANAGER, _add_pauses)):
        ours = belongs_to_broker(settings, getattr(settings, role).database)
        with suppress(StorageError, ValueError, PermissionError):  # `history` says why
            if ours and (path := database_of(role, settings)).exists():
                add(overview, path)


def _add_history(overview: Overview, path: Path) -> None:
    for key in {*overview.degraded, *overview.record.kills.newest}:
        wanted = Filter(limit=1, node=key[0], workload=key[1])
        episodes, kills = read_episodes(path, wanted), read_kills(path, wanted)
        overview.recall(key, episodes[0] if episodes else None, kills[0] if kills else None)


def _add_actions(overview: Overview, path: Path) -> None:
    """The open actions, and the scalings of each open episode. The history may lack the newest, or be absent."""
    for accepted_ms, body in read_rows(path, _OPEN, _OPEN_MAX):
        overview.actions.accepted(read_action(str(body)), int(str(accepted_ms)))
    for ending in reversed(read_endings(path, _OPEN_MAX, None, None) if overview.degraded else []):
        episode = overview.degraded.get((ending.final.node, ending.final.workload_id))
        if episode is not None and ending.at_ms >= episode.since:
            request = Action.of_request(ending.action, ending.at_ms)
            overview.record.add_action(Action.of_status(ending.final, ending.at_ms, request))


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
