"""`recommend`: the limits that containers should be created with, as a table or as lines to paste."""

import csv
import json
import os
import re
import sqlite3
import sys
import time
from collections.abc import Iterator, Sequence
from enum import StrEnum
from itertools import groupby
from pathlib import Path
from typing import Annotated, Final

import typer

from components.common.database.storage import StorageError
from components.common.settings import Settings
from components.policy_manager.sizing.store import file_beside, read_recommendations
from components.tools.cli.assembly import database_of
from components.tools.cli.connection import Session, subscriptions_to
from components.tools.cli.errors import EXIT_TIMED_OUT, CliError, UsageError
from components.tools.cli.journals import as_kept, belongs_to_broker
from components.tools.cli.options import Configured, Data, Json, OneWorkload, Scope, one_workload
from components.tools.cli.screen import console, printable, show_table
from components.tools.overview.words import lasting
from schemas.codec import Cleared
from schemas.limits import ROOMS, Limits
from schemas.resources import NodeCapacity, ResourceState
from schemas.sizing import Recommendation
from schemas.topics import Role
from schemas.units import MILLICORES_PER_CPU
from schemas.wording import describe, describe_actual

RESET_WITHIN_S: Final = 10.0
_KEYS: Final = {"node", "workload_id", "observed_s", "current", "recommended", "message"}
_CONVERTED: Final = re.compile(
    r"[^a-z].*|true|false|(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*[-. ]?[0-9.-]+", re.IGNORECASE
)
"""What a spreadsheet takes for a formula, a number, a truth value or a date."""


class Format(StrEnum):
    """What the recommendations are printed for."""

    QUADLET = "quadlet"
    PODMAN = "podman"
    COMPOSE = "compose"
    PULLPIRI = "pullpiri"
    CSV = "csv"


_SPELLINGS: Final = {
    # Quadlet has no key for CPU, and Memory= only from Podman 5.5 on.
    Format.QUADLET: ("[Container]\nPodmanArgs=", "--cpus={}", " ", "--memory={}m"),
    Format.PODMAN: ("", "--cpus={}", " ", "--memory={}m"),
    Format.COMPOSE: ("", "cpus: {}", "\n", "mem_limit: {}m"),
    Format.PULLPIRI: ("resources:\n  limits:\n", '    cpu: "{}"', "\n", '    memory: "{}Mi"'),
}
"""For each program: the beginning, the CPU limit in CPUs, a separator, and the memory limit in MiB."""


def recommend(
    settings: Configured,
    name: OneWorkload = None,
    *,
    node: Scope = None,
    workload: Scope = None,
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
        if workload or form or as_json or data:
            raise UsageError("--reset asks the running policy_manager, and takes only --node beside it")
        _reset(settings, node, reset)
        return
    heard = _gather(settings, data)
    known = [one for one in _choose(heard, None, None) if not one.recommended.empty]
    chosen = _choose(known, node, workload)
    if as_json:
        print(json.dumps({"workloads": [one.model_dump(include=_KEYS, exclude_none=True) for one in chosen]}))
    elif not known:
        raise CliError("no recommendation yet: policy_manager needs a few seconds of a running container")
    elif not chosen:
        raise CliError(f"no recommendation for {workload or 'a workload'} on {node or 'any node'}")
    elif form is Format.CSV:
        csv.writer(sys.stdout, lineterminator="\n").writerows(_csv(chosen))
    elif form:
        for one in chosen:  # the lines of a single workload stand alone, for `podman run $(...)`
            why = printable(f"# {one.workload_id} on {one.node}: {one.message}")
            print(why, file=sys.stdout if len(chosen) > 1 else sys.stderr)
            print(lines(form, one.recommended))
    else:
        heads = ("NODE", "WORKLOAD", "NOW", "RECOMMENDED", "OBSERVED", "WHY")
        show_table(console(), "", heads, _rows(chosen, heard))


def _gather(settings: Settings, data: Path | None) -> Sequence[object]:
    """What the broker retains. With `data`, or without a broker, the recommendations of PolicyManager's file."""
    path = file_beside(database_of(Role.POLICY_MANAGER, as_kept(settings, data)))
    if data is None:
        session = Session(settings.broker, subscriptions_to(Recommendation, NodeCapacity, ResourceState))
        try:
            with session:
                return list({one.topic: one.decoded for one in session.retained()}.values())
        except CliError:
            if not belongs_to_broker(settings, settings.policy_manager.database) or not os.access(path, os.R_OK):
                raise
        print(printable(f"no connection to the broker; this is from {path}"), file=sys.stderr)
    try:
        return read_recommendations(path)
    except (sqlite3.Error, StorageError) as error:
        raise CliError(
            f"cannot read {path}: {error}; --data takes the folder of policy_manager's files"
        ) from error


def _choose(heard: Sequence[object], node: str | None, workload: str | None) -> list[Recommendation]:
    """The recommendations of a container with this name, else of all with this stable name."""
    on_node = sorted(
        (one for one in heard if isinstance(one, Recommendation) and node in (None, one.node)), key=_key
    )
    exact = [one for one in on_node if workload in (None, one.workload_id)]
    return exact or [one for one in on_node if one.name == workload]


def _reset(settings: Settings, node: str | None, workload: str) -> None:
    with Session(settings.broker, subscriptions_to(Recommendation)) as session:
        waiting = set(map(_key, _choose([one.decoded for one in session.retained()], node, workload)))
        if not waiting:
            raise CliError(f"no recommendation for {workload} on {node or 'any node'}: see `piriscale recommend`")
        if len(nodes := sorted({key[0] for key in waiting})) > 1:
            raise UsageError(f"which node? --node is one of {', '.join(nodes)}")
        for _, name in waiting:
            session.clear(Cleared(Recommendation, {"node": nodes[0], "workload_id": name}))
        for delivery in session.until(time.monotonic() + RESET_WITHIN_S):
            if isinstance(told := delivery.decoded, Recommendation) and told.recommended.empty:
                waiting.discard(_key(told))
            if not waiting:
                print(printable(f"{workload} on {nodes[0]} is observed anew"))
                return
    raise CliError(
        "policy_manager did not confirm the reset: it must run, in version 0.3.0 or newer", EXIT_TIMED_OUT
    )


def lines(form: Format, limits: Limits) -> str:
    """Limits in the spelling that the program reads. Pullpiri silently ignores `500m`, and Podman `512Mi`."""
    cpus = limits.cpu_limit and f"{limits.cpu_limit / MILLICORES_PER_CPU:.3f}".rstrip("0").rstrip(".")
    beginning, cpu, separator, memory = _SPELLINGS[form]
    parts = (spelling.format(value) for spelling, value in ((cpu, cpus), (memory, limits.memory_limit)) if value)
    return beginning + separator.join(parts)


def _key(one: Recommendation | ResourceState) -> tuple[str, str]:
    return one.node, one.workload_id


def _csv(chosen: Sequence[Recommendation]) -> Iterator[Sequence[object]]:
    yield (
        *("node", "workload", "observed_s", "current_millicores", "current_mib"),
        *("recommended_millicores", "recommended_mib", "message"),
    )
    for one in chosen:
        limits = (each.number(name) for each in (one.current, one.recommended) for name in ROOMS)
        yield _text(one.node), _text(one.workload_id), one.observed_s, *limits, _text(one.message)


def _text(cell: str) -> str:
    """A cell that stays text in a spreadsheet."""
    text = printable(cell)
    return f"'{text}" if _CONVERTED.fullmatch(text) else text


def _rows(chosen: Sequence[Recommendation], heard: Sequence[object]) -> Iterator[Sequence[str]]:
    capacities = {one.node: one for one in heard if isinstance(one, NodeCapacity)}
    running = {_key(one) for one in heard if isinstance(one, ResourceState) and one.actual is not None}
    for node, of_node in groupby(chosen, lambda one: one.node):
        counted = []
        for one in of_node:
            runs = _key(one) in running or node not in capacities
            counted += [one] if runs else []
            limits, observed = (describe_actual(one.current), describe(one.recommended)), one.observed_s * 1000
            yield (
                node,
                one.workload_id,
                *limits,
                lasting(observed),
                one.message + ("" if runs else "; not running"),
            )
        yield (
            node,
            "(together)",
            "",
            describe(_sum(counted)) if counted else "",
            "",
            _balance(counted, capacities.get(node)),
        )


def _sum(counted: Sequence[Recommendation]) -> Limits:
    return Limits(**{name: sum(one.recommended.number(name) or 0 for one in counted) or None for name in ROOMS})


def _balance(counted: Sequence[Recommendation], capacity: NodeCapacity | None) -> str:
    """What the node would gain or lack with these limits."""
    changes, lacks, total = [], [], _sum(counted)
    for name, kind in ROOMS.items():
        pairs = [(one.current.number(name), one.recommended.number(name)) for one in counted]
        if gain := sum(now - then for now, then in pairs if now and then):
            changes.append(
                f"{'gain' if gain > 0 else 'give'} {kind.words(abs(gain))}{'' if gain > 0 else ' more'}"
            )
        if capacity is not None:
            most = kind.room(capacity.grantable)
            if (lack := (total.number(name) or 0) - most) > 0:
                lacks.append(f"it lacks {kind.words(lack)} for that")
    unlimited = sum(any(one.current.number(name) is None for name in ROOMS) for one in counted)
    notes = [f"limits that {unlimited} of them do not have yet are not compared"] if unlimited else []
    return "; ".join([f"the node would {' and '.join(changes) or 'gain nothing'}", *lacks, *notes])
