"""The data folder on this machine, and what it adds to the broker's picture of the present."""

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from stat import S_ISDIR
from tempfile import gettempdir
from typing import Any, Final

from psutil import pid_exists

from components.common.database.storage import StorageError, read_rows
from components.common.messaging.pauses import Pause
from components.common.settings import Settings
from components.tools.cli.assembly import temporary_name
from components.tools.cli.errors import CliError
from components.tools.cli.past import HistoryFile, read_file
from components.tools.episodes.store import Filter
from components.tools.overview.overview import Overview
from schemas.scaling import read_action
from schemas.topics import Role

_OPEN: Final = "SELECT accepted_ms, action FROM actions WHERE final IS NULL ORDER BY seq LIMIT ?"
_ROWS_MAX: Final = 10_000
_PAUSES: Final = "SELECT paused, node, workload FROM pause ORDER BY number"
_HERE: Final = ("127.0.0.1", "localhost", "::1")


def as_kept(settings: Settings, data: Path | None = None) -> Settings:
    """The settings, with the databases in `data`, else where this machine's components keep them now."""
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


def add_stored(overview: Overview, settings: Settings) -> None:
    """Complete the picture with the history and the open actions, if their files here belong to this broker.

    An unreadable file adds nothing. The picture then says what it does not know.
    """
    settings = as_kept(settings)
    if belongs_to_broker(settings, settings.history.database or settings.policy_manager.database):
        with suppress(CliError):
            _add_history(overview, HistoryFile(settings.history_file))
    if belongs_to_broker(settings, settings.action_controller.database):
        with suppress(CliError):
            read_file(settings.database_of(Role.ACTION_CONTROLLER), lambda path: _add_open_actions(overview, path))


def _add_history(overview: Overview, history: HistoryFile) -> None:
    since_ms = min((one.since for one in overview.degraded.values()), default=None)
    stored = None if since_ms is None else history.episodes(Filter(limit=_ROWS_MAX, since_ms=since_ms))
    episodes = {(one.node, one.workload_id): one for one in reversed(stored or ())}
    for key in {*overview.degraded, *overview.record.kills.newest}:
        has_kill = key in overview.record.kills.newest
        kills = history.kills(Filter(limit=1, node=key[0], workload=key[1])) if has_kill else []
        overview.recall(key, episodes.get(key), kills[0] if kills else None)
    scalings = None if since_ms is None else history.scalings(Filter(limit=_ROWS_MAX, since_ms=since_ms))
    for action in reversed(scalings or ()):
        episode = overview.degraded.get((action.status.node, action.status.workload_id))
        if episode is not None and action.since_ms >= episode.since:
            overview.record.add_action(action)


def _add_open_actions(overview: Overview, path: Path) -> None:
    for accepted_ms, body in read_rows(path, _OPEN, _ROWS_MAX):
        overview.actions.accepted(read_action(str(body)), int(str(accepted_ms)))


def kept_pauses(settings: Settings) -> tuple[Pause, ...] | None:
    """The pauses in PolicyManager's journal; None: it cannot be read here."""
    with suppress(StorageError, PermissionError):
        if (path := settings.database_of(Role.POLICY_MANAGER)).exists():
            rows: Sequence[Any] = read_rows(path, _PAUSES)
            return tuple(Pause(bool(paused), node, workload) for paused, node, workload in rows)
    return None
