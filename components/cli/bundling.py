"""`bundle` collects what this vehicle knows into one file."""

import hashlib
import os
import platform
import sqlite3
import zipfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated, Final

import typer

from broker.bus import Delivery
from components import __version__
from components.cli.bundles.configuration import without_secrets
from components.cli.bundles.layout import (
    CONFIGURATION,
    DOCTOR,
    HISTORY,
    MEMBER_BYTES_MAX,
    SIZING,
    STATE,
    SUMMARY,
    BundleError,
    Manifest,
)
from components.cli.bundles.state import Heard, pack_state
from components.cli.bundles.writing import copy_database, write_bundle
from components.cli.bus.connection import now_ms
from components.cli.commands.status import read_system
from components.cli.data_folder import as_kept, belongs_to_broker, open_actions
from components.cli.doctor import as_document, examine
from components.cli.doctor.system import LISTEN_S
from components.cli.errors import CliError, UsageError
from components.cli.fleet.past.summarizing import summarize
from components.cli.options import Configured
from components.cli.screen import printable, remark, tell
from components.config.settings import Settings
from components.history.reading import mark_whole
from components.history.recording.missed import caught_up, databases_of
from components.node_agent.updating.store import machine_id
from components.runtime.database.storage import StorageError
from components.sizing.store import file_beside
from schemas.codec import Malformed, encode
from schemas.message import NAME_LENGTH_MAX, is_name
from schemas.topics import Role

LISTEN_INTERVALS: Final = 1.5
"""`doctor` listens for this many of the agent's measuring intervals, which is enough to hear each agent."""
DIGEST_LENGTH: Final = 8
TEXT_LENGTH_MAX: Final = 1000
_AS_OWNER: Final = "run this on the machine of policy_manager, as its user (sudo) and with its configuration"


def bundle(
    context: typer.Context,
    settings: Configured,
    file: Annotated[Path, typer.Argument(metavar="FILE", help="The zip file to write.")],
    vehicle: Annotated[
        str | None,
        typer.Option(metavar="NAME", help="This vehicle's name in the fleet, such as its VIN."),
    ] = None,
) -> None:
    """Write what this vehicle knows into one file, for --data.

    It has the history, what `recommend` has learnt, the present state, the findings of `doctor`, the versions,
    and the configuration without secrets. piriscale may be running or stopped.
    """
    if vehicle is not None and not is_name(vehicle):
        raise UsageError(f"--vehicle takes up to {NAME_LENGTH_MAX} letters, digits, '.', '_' and '-'")
    try:
        if file.exists() and not _is_replaceable(file):
            raise UsageError(f"{file} exists and is no zip file, so it is not replaced; name another file")
        with TemporaryDirectory(prefix="piriscale-bundle-") as folder:
            manifest = _collect(settings, context.obj, vehicle or _default_name(settings), Path(folder))
            write_bundle(file, manifest, Path(folder))
        size_kib = file.stat().st_size / 1024
    except (OSError, BundleError) as error:
        raise CliError(f"{file} was not written: {getattr(error, 'strerror', None) or error}") from error
    for lack in manifest.lacks:
        remark(f"this bundle has {lack}")
    tell(f"{file}: {manifest.vehicle}, {size_kib:,.0f} KiB")


def _is_replaceable(file: Path) -> bool:
    """Return whether a bundle may replace this file. An empty file may come from `mktemp`."""
    return file.is_file() and (not file.stat().st_size or zipfile.is_zipfile(file))


def _default_name(settings: Settings) -> str:
    """Return a name for this vehicle that differs from those of other vehicles."""
    # The node's name is not enough: vehicles that were flashed alike have the same one. Simulated vehicles even
    # share a machine.
    first_card = (machine_id() or "").partition("-")[0]
    origin = f"{first_card} {settings.broker.port} {settings.database_of(Role.POLICY_MANAGER).resolve()}"
    digest = hashlib.sha256(os.fsencode(origin)).hexdigest()[:DIGEST_LENGTH]
    name = settings.broker.topic_prefix.replace("/", "-") or settings.node_agent.node
    return f"{name[: NAME_LENGTH_MAX - DIGEST_LENGTH - 1]}-{digest}"


def _collect(settings: Settings, configuration: Path | None, vehicle: str, folder: Path) -> Manifest:
    """Write the bundle's members into the folder. Raises OSError, or CliError if there is nothing to collect."""
    with ThreadPoolExecutor(1) as executor:
        listen_s = min(LISTEN_S, LISTEN_INTERVALS * max(1, settings.node_agent.metrics_interval_s))
        findings = executor.submit(examine, settings, listen_s=listen_s)
        lacks = [*_write_state(settings, folder / STATE)]
        made_ms = now_ms()
        lacks += _copy_databases(as_kept(settings), folder)
        lacks += _write_summary(folder)
        if not any(folder.iterdir()):
            raise CliError("\n".join(("no bundle was written, because it would have", *lacks)))
        (folder / DOCTOR).write_bytes(as_document(findings.result()).encode(errors="replace"))
    with UsageError.instead_of(ValueError, lead=f"{configuration}: "):
        (folder / CONFIGURATION).write_bytes(without_secrets(configuration))
    return Manifest(
        vehicle=vehicle,
        made_ms=made_ms,
        versions={"piriscale": __version__, "python": platform.python_version(), "kernel": platform.release()},
        members=tuple(name for name in MEMBER_BYTES_MAX if (folder / name).exists()),
        lacks=tuple(printable(lack)[:TEXT_LENGTH_MAX] for lack in lacks),
    )


def _write_state(settings: Settings, file: Path) -> Iterator[str]:
    """Write the present state into a file, or yield a sentence that says why it is missing."""
    heard: list[Heard] = []

    def keep(delivery: Delivery) -> None:
        if not isinstance(delivery.decoded, Malformed):
            heard.append(Heard(now_ms(), delivery.topic, delivery.payload, delivery.retained))

    try:
        read_system(settings, node_loads=True, keep=keep)
    except CliError as error:
        yield f"no present state: {error}"
        return
    for accepted_ms, action in open_actions(as_kept(settings)):
        frame = encode(action)
        heard.append(Heard(accepted_ms, frame.topic, frame.payload, retained=False))
    file.write_bytes(pack_state(heard))


def _copy_databases(settings: Settings, folder: Path) -> Iterator[str]:
    """Copy the history and the sizing database into the folder. Yield a sentence for each missing thing."""
    if not belongs_to_broker(settings, settings.history.database or settings.policy_manager.database):
        yield f"no history, because its broker is on another machine; {_AS_OWNER}"
        return
    try:
        with caught_up(settings.history_file, databases_of(settings)) as (history, problems):
            yield from (f"a history that may lack entries: {problem}" for problem in problems)
            yield from _copy(history, folder / HISTORY, "no history")
        if (folder / HISTORY).exists():
            mark_whole(folder / HISTORY)
    except StorageError as error:
        (folder / HISTORY).unlink(missing_ok=True)
        yield f"no history: {error}"
    sizing = file_beside(settings.database_of(Role.POLICY_MANAGER))
    yield from _copy(sizing, folder / SIZING, "none of the file behind `recommend`")


def _write_summary(folder: Path) -> Iterator[str]:
    """Write the summary of the copied history, or yield a sentence that says why that failed."""
    if not (folder / HISTORY).exists():
        return
    try:
        summary = summarize(folder, "this bundle")
        (folder / SUMMARY).write_bytes(summary.model_dump_json(exclude_defaults=True).encode())
    except BundleError as error:
        yield f"no summary: {error}"


def _copy(source: Path, target: Path, lack: str) -> Iterator[str]:
    try:
        source.open("rb").close()  # SQLite would not say why it cannot open it
        copy_database(source, target)
    except OSError as error:
        yield f"{lack}: {source}: {error.strerror}; {_AS_OWNER}"
    except sqlite3.Error as error:
        target.unlink(missing_ok=True)
        yield f"{lack}: {source} cannot be copied: {error}"
