"""`recommend`: the limits that containers should be created with, as a table or as lines to paste."""

import json
import os
import sqlite3
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Final

import typer

from components.common.database.storage import StorageError
from components.common.settings import Settings
from components.policy_manager.sizing.store import file_beside, read_recommendations
from components.tools.cli.advice import compose
from components.tools.cli.advice.fit import Nodes, key_of
from components.tools.cli.advice.pasting import print_to_paste
from components.tools.cli.advice.spelling import UNKNOWN, Format
from components.tools.cli.advice.tables import print_csv, print_table
from components.tools.cli.connection import Session, subscriptions_to
from components.tools.cli.data_folder import as_kept, belongs_to_broker
from components.tools.cli.errors import EXIT_TIMED_OUT, CliError, UsageError
from components.tools.cli.options import Configured, Data, Json, OneWorkload, Scope, one_workload
from components.tools.cli.screen import printable
from schemas.codec import Cleared
from schemas.resources import NodeCapacity, ResourceState
from schemas.sizing import Recommendation
from schemas.topics import Role, address_of

RESET_WITHIN_S: Final = 10.0
_NONE_YET: Final = "no recommendation yet: policy_manager needs a few seconds of a running container"
_KEYS: Final = {"node", "workload_id", "observed_s", "current", "recommended", "message", "memory_max"}


def recommend(
    settings: Configured,
    name: OneWorkload = None,
    *,
    node: Scope = None,
    workload: Scope = None,
    project: Annotated[str | None, typer.Option(metavar="NAME", help="Only this compose project.")] = None,
    form: Annotated[
        Format | None, typer.Option("--format", case_sensitive=False, help="Print lines to paste, or CSV.")
    ] = None,
    as_json: Json = False,
    reset: Annotated[
        str | None, typer.Option(metavar="WORKLOAD", help="Forget what was learnt of it, and begin anew.")
    ] = None,
    data: Data = None,
) -> None:
    """Show the limits that each container should be created with.

    They rest on its use in the present mode. Exit code 1 when there is none yet; with --json it is 0.
    """
    workload = one_workload(name, workload)
    if as_json and form:
        raise UsageError("choose one of --json and --format")
    if reset is not None:
        if workload or project or form or as_json or data:
            raise UsageError("--reset asks the running policy_manager, and takes only --node beside it")
        _reset(settings, node, reset)
        return
    heard = _gather(settings, data)
    every = _choose(heard, None, None)
    known = [one for one in every if not one.recommended.empty]
    chosen = _choose(known, node, workload, project)
    left_out = [one for one in _choose(every, node, workload, project) if one.recommended.empty]
    nodes = Nodes(heard)
    if as_json:
        print(
            json.dumps(
                {"workloads": _as_json(chosen), "nodes": nodes.as_json(chosen), "left_out": _as_json(left_out)}
            )
        )
        return
    if not chosen:
        of_project = f" of the compose project {project}" if project else ""
        unknown = f"no recommendation for {workload or 'a workload'}{of_project} on {node or 'any node'}"
        raise CliError(". ".join(map(_why_left_out, left_out)) or (unknown if known else _NONE_YET))
    _print(form, chosen, nodes, settings)
    for one in left_out:
        if (one.deployment or UNKNOWN).tool != "pause":
            print(_why_left_out(one), file=sys.stderr if form else sys.stdout)


def _print(form: Format | None, chosen: Sequence[Recommendation], nodes: Nodes, settings: Settings) -> None:
    if form is None:
        print_table(chosen, nodes)
    elif form is Format.CSV:
        print_csv(chosen, nodes)
    else:
        print_to_paste(form, chosen, nodes, settings.pullpiri.models)


def _as_json(chosen: Sequence[Recommendation]) -> list[dict[str, object]]:
    return [one.model_dump(include=_KEYS, exclude_none=True) for one in chosen]


def _why_left_out(one: Recommendation) -> str:
    return printable(f"no recommendation for {one.workload_id} on {one.node}: {one.message}")


def _gather(settings: Settings, data: Path | None) -> Sequence[object]:
    """What the broker retains. With `data`, or without a broker, the recommendations of PolicyManager's file."""
    path = file_beside(as_kept(settings, data).database_of(Role.POLICY_MANAGER))
    if data is None:
        session = Session(settings.broker, subscriptions_to(Recommendation, NodeCapacity, ResourceState))
        try:
            with session:
                return _with_one_offs(settings, {one.topic: one.decoded for one in session.retained()})
        except CliError:
            if not belongs_to_broker(settings, settings.policy_manager.database) or not os.access(path, os.R_OK):
                raise
        print(printable(f"no connection to the broker; this is from {path}"), file=sys.stderr)
    hint = "; --data takes the folder of policy_manager's files"
    with CliError.instead_of(sqlite3.Error, StorageError, lead=f"cannot read {path}: ", hint=hint):
        return read_recommendations(path)


def _with_one_offs(settings: Settings, retained: dict[str, object]) -> list[object]:
    """The broker retains nothing of a one-off container that was removed, but PolicyManager's file has it."""
    stored: list[Recommendation] = []
    if belongs_to_broker(settings, settings.policy_manager.database):
        with suppress(sqlite3.Error, StorageError, OSError):
            path = file_beside(as_kept(settings).database_of(Role.POLICY_MANAGER))
            stored = read_recommendations(path, only_one_offs=True)
    nodes = {one.node for one in retained.values() if isinstance(one, NodeCapacity)}
    return list(({address_of(one): one for one in stored if one.node in nodes} | retained).values())


def _choose(
    heard: Sequence[object], node: str | None, workload: str | None, project: str | None = None
) -> list[Recommendation]:
    """The recommendations of a container with this name, else of all with this stable name."""
    on_node = sorted(
        (one for one in heard if isinstance(one, Recommendation) and node in (None, one.node)), key=key_of
    )
    exact = [one for one in on_node if workload in (None, one.workload_id)]
    named = exact or [one for one in on_node if one.name == workload]
    return [one for one in named if project in (None, compose.project_of(one))]


def _reset(settings: Settings, node: str | None, workload: str) -> None:
    with Session(settings.broker, subscriptions_to(Recommendation, NodeCapacity)) as session:
        known = _with_one_offs(settings, {one.topic: one.decoded for one in session.retained()})
        waiting = set(map(key_of, _choose(known, node, workload)))
        if not waiting:
            raise CliError(f"no recommendation for {workload} on {node or 'any node'}: see `piriscale recommend`")
        if len(nodes := sorted({key[0] for key in waiting})) > 1:
            raise UsageError(f"which node? --node is one of {', '.join(nodes)}")
        for _, name in waiting:
            session.clear(Cleared(Recommendation, {"node": nodes[0], "workload_id": name}))
        for delivery in session.until(time.monotonic() + RESET_WITHIN_S):
            if isinstance(told := delivery.decoded, Recommendation) and told.recommended.empty:
                waiting.discard(key_of(told))
            if not waiting:
                print(printable(f"{workload} on {nodes[0]} is observed anew"))
                return
    raise CliError("policy_manager did not confirm the reset: see whether it runs", EXIT_TIMED_OUT)
