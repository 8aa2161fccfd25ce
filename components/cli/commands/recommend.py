"""`recommend` shows the limits that containers should be created with, as a table or as lines to paste."""

import json
import os
import sqlite3
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Final, NamedTuple

import typer

from components.cli.advice import compose
from components.cli.advice.fit import Nodes, key_of
from components.cli.advice.pasting import print_to_paste
from components.cli.advice.smallest import node_as_json, print_size, size_as_json
from components.cli.advice.spelling import UNKNOWN, Format
from components.cli.advice.tables import print_csv, print_table
from components.cli.advice.whole_node import Aim, Room, configured_room
from components.cli.bundles.copies import as_folder
from components.cli.bundles.state import read_state
from components.cli.bus.connection import Session, subscriptions_to
from components.cli.data_folder import as_kept, belongs_to_broker
from components.cli.errors import EXIT_TIMED_OUT, CliError, UsageError
from components.cli.fleet import tables as fleet_tables
from components.cli.fleet.advised import Advised
from components.cli.fleet.exclusions import LeftOut
from components.cli.fleet.finding import is_fleet
from components.cli.fleet.live import NOT_BRIDGED, add_live_vehicles, vehicles_on
from components.cli.fleet.options import ExcludedImages, ExcludedVehicles, FleetData
from components.cli.fleet.reporting import report_left_out
from components.cli.fleet.rows import Fleet
from components.cli.fleet.stored import reading_in, stored_vehicles
from components.cli.options import Configured, Json, OneWorkload, Scope, one_workload
from components.cli.screen import page, print_to_stderr, printable, say, tell
from components.config.settings import Settings
from components.runtime.database.storage import StorageError
from components.sizing.store import file_beside, read_moments, read_recommendations
from schemas.codec import Cleared
from schemas.messages.moments import NodeMoments
from schemas.messages.resources import NodeCapacity, ResourceState
from schemas.messages.sizing import Recommendation
from schemas.topics import Role, address_of

RESET_WITHIN_S: Final = 10.0
_NONE_YET: Final = "no recommendation yet: policy_manager needs a few seconds of a running container"
_KEYS: Final = {"node", "workload_id", "observed_s", "current", "recommended", "message", "memory_max", "cpu_max"}


class _Choice(NamedTuple):
    """Says which recommendations the user asks for. None stands for any."""

    node: str | None
    workload: str | None
    project: str | None

    def has(self, advice: Recommendation) -> bool:
        return (
            self.node in (None, advice.node)
            and self.workload in (None, advice.workload_id, advice.name)
            and self.project in (None, compose.project_of(advice))
        )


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
    smallest: Annotated[
        bool, typer.Option("--smallest", help="The baselines for the smallest node that carries the containers.")
    ] = False,
    fixed: Annotated[
        bool,
        typer.Option("--fixed", help="Limits that carry each peak without a raise, for use without piriscale."),
    ] = False,
    reset: Annotated[
        str | None, typer.Option(metavar="WORKLOAD", help="Forget what was learnt of it, and begin anew.")
    ] = None,
    data: FleetData = None,
    of_fleet: Annotated[
        bool, typer.Option("--fleet", help="One advice for all vehicles, however many there are.")
    ] = False,
    excluded_vehicles: ExcludedVehicles = None,
    excluded_images: ExcludedImages = None,
) -> None:
    """Show the limits that each container should be created with.

    It also tells how small their node could be.

    The baselines and maxima fit the node together, at the worst moments that were seen. With several bundles, or
    on a fleet's broker, they cover all vehicles. Exit code 1 when there is none yet; with --json it is 0.
    """
    workload = one_workload(name, workload)
    if as_json and form:
        raise UsageError("choose one of --json and --format")
    aim = _aim(smallest=smallest, fixed=fixed)
    left_out = LeftOut(excluded_vehicles or (), excluded_images or ())
    of_fleet = of_fleet or bool(excluded_vehicles or excluded_images)
    if reset is not None:
        if workload or project or form or as_json or data or of_fleet or smallest or fixed:
            raise UsageError("--reset asks the running policy_manager, and takes only --node beside it")
        _reset(settings, node, reset)
        return
    choice = _Choice(node, workload, project)
    heard = None if of_fleet else _of_one_vehicle(settings, data or ())
    if heard is None:
        fleet = _of_many_vehicles(settings, data or (), Fleet(choice.has, left_out))
        _advise_fleet(fleet, aim, settings, form, as_json=as_json)
    else:
        nodes = Nodes(heard, aim, _configured_rooms(settings, heard, is_live=not data))
        _advise_vehicle(nodes, choice, settings, form, as_json=as_json)


def _aim(*, smallest: bool, fixed: bool) -> Aim:
    if smallest and fixed:
        raise UsageError("choose one of --smallest and --fixed")
    if fixed:
        return Aim.FIXED
    return Aim.SMALLEST_NODE if smallest else Aim.THIS_NODE


def _configured_rooms(settings: Settings, heard: Sequence[object], *, is_live: bool) -> Callable[[str], Room]:
    """Return a function that gives the configured room of a node."""
    names = {message.node for message in heard if isinstance(message, Recommendation)}
    own_name = settings.node_agent.node
    room = configured_room(settings)
    # `[node_agent] capacity` is the size of the node that it is written for, and of all nodes in other data.
    is_for_all = not is_live or own_name not in names
    return lambda node: room if is_for_all or node == own_name else {}


def _advise_vehicle(
    nodes: Nodes, choice: _Choice, settings: Settings, form: Format | None, *, as_json: bool
) -> None:
    node, workload, project = choice
    all_advice = _choose(nodes.advised, None, None)
    known = [advice for advice in all_advice if not advice.recommended.empty]
    chosen = _choose(known, node, workload, project)
    left_out = [advice for advice in _choose(all_advice, node, workload, project) if advice.recommended.empty]
    if as_json:
        of_nodes = _nodes_as_json(nodes, chosen, settings)
        print(json.dumps({"workloads": _as_json(chosen), "nodes": of_nodes, "left_out": _as_json(left_out)}))
        return
    if not chosen:
        of_project = f" of the compose project {project}" if project else ""
        unknown = f"no recommendation for {workload or 'a workload'}{of_project} on {node or 'any node'}"
        raise CliError(". ".join(map(_why_left_out, left_out)) or (unknown if known else _why_none(settings)))
    _print(form, chosen, nodes, settings)
    for advice in left_out:
        if (advice.deployment or UNKNOWN).tool == "pause":
            continue
        if form is None:
            say(page(), _why_left_out(advice))
        else:
            print_to_stderr(_why_left_out(advice))
    if form is None:
        for name in sorted({advice.node for advice in chosen} & nodes.sizes.keys()):
            print_size(name, nodes.sizes[name], settings)
        _print_warnings(nodes.warnings(chosen))


def _nodes_as_json(nodes: Nodes, chosen: Sequence[Recommendation], settings: Settings) -> list[dict[str, object]]:
    described = []
    for node in sorted({advice.node for advice in chosen}):
        size = size_as_json(nodes.sizes[node], settings) if node in nodes.sizes else {}
        described.append(node_as_json(node, nodes.lacks(node, chosen)) | size)
    return described


def _print_warnings(warnings: Iterable[str]) -> None:
    for warning in warnings:
        say(page(), warning, "yellow")


def _why_none(settings: Settings) -> str:
    return f"{settings.broker.topic_prefix}: {NOT_BRIDGED}" if settings.broker.topic_prefix else _NONE_YET


def _advise_fleet(fleet: Fleet, aim: Aim, settings: Settings, form: Format | None, *, as_json: bool) -> None:
    report_left_out(fleet.left_out)
    advised = Advised(fleet, aim, configured_room(settings))
    if as_json:
        print(json.dumps(fleet_tables.document(fleet, advised, settings)))
    elif not fleet.rows:
        raise CliError("no vehicle has a recommendation for such a workload")
    elif form is None:
        fleet_tables.print_table(fleet, advised)
        for node, size in advised.kinds:
            print_size(node, size, settings)
        _print_warnings(advised.warnings(()))
    elif form is Format.CSV:
        fleet_tables.print_csv(advised)
        for warning in advised.warnings(()):
            print_to_stderr(warning)
    else:
        _print(form, advised.advised, advised, settings)


def _print(form: Format | None, chosen: Sequence[Recommendation], nodes: Nodes, settings: Settings) -> None:
    if form is None:
        print_table(chosen, nodes)
    elif form is Format.CSV:
        print_csv(chosen, nodes)
    else:
        print_to_paste(form, chosen, nodes, settings.pullpiri.models)


def _as_json(chosen: Sequence[Recommendation]) -> list[dict[str, object]]:
    return [advice.model_dump(include=_KEYS, exclude_none=True) for advice in chosen]


def _why_left_out(advice: Recommendation) -> str:
    return printable(f"no recommendation for {advice.workload_id} on {advice.node}: {advice.message}")


def _of_many_vehicles(settings: Settings, data: Sequence[Path], fleet: Fleet) -> Fleet:
    if data:
        for vehicle, readings in stored_vehicles(data, fleet.left_out):
            fleet.add(vehicle, readings)
    elif vehicles := vehicles_on(settings.broker):
        add_live_vehicles(fleet, settings.broker, vehicles)
    else:
        raise CliError("no vehicle has reported to this broker through a bridge; see bridge.conf, or use --data")
    return fleet


def _of_one_vehicle(settings: Settings, data: Sequence[Path]) -> Sequence[object] | None:
    """Return one vehicle's recommendations, nodes and workloads, or None if the data or broker is a fleet's."""
    if is_fleet(data):
        return None
    if data:
        with as_folder(data[0]) as folder:
            state = (message.decoded for message in read_state(folder) or ())
            states = [message for message in state if isinstance(message, ResourceState)]
            reading = reading_in(folder, str(data[0]))
            return [*reading.recommendations, *reading.nodes, *states]
    heard = _gather(settings)
    with suppress(CliError):  # a vehicle's broker may refuse the topics of a fleet
        if not heard and not settings.broker.topic_prefix and vehicles_on(settings.broker):
            return None
    return heard


def _gather(settings: Settings) -> Sequence[object]:
    """Return what the broker retains. Without a broker, return the recommendations in PolicyManager's file."""
    path = file_beside(as_kept(settings).database_of(Role.POLICY_MANAGER))
    session = Session(settings.broker, subscriptions_to(Recommendation, NodeMoments, NodeCapacity, ResourceState))
    try:
        with session:
            return _with_one_offs(settings, {delivery.topic: delivery.decoded for delivery in session.retained()})
    except CliError:
        if not belongs_to_broker(settings, settings.policy_manager.database) or not os.access(path, os.R_OK):
            raise
    print_to_stderr(f"no connection to the broker; this is from {path}")
    with CliError.instead_of(sqlite3.Error, StorageError, lead=f"cannot read {path}: "):
        return [*read_recommendations(path), *read_moments(path)]


def _with_one_offs(settings: Settings, retained: dict[str, object]) -> list[object]:
    """Add the one-off containers that were removed. The broker retains nothing of them, but the file has them."""
    stored: list[Recommendation] = []
    if belongs_to_broker(settings, settings.policy_manager.database):
        with suppress(sqlite3.Error, StorageError, OSError):
            path = file_beside(as_kept(settings).database_of(Role.POLICY_MANAGER))
            stored = read_recommendations(path, only_one_offs=True)
    nodes = {message.node for message in retained.values() if isinstance(message, NodeCapacity)}
    return list(({address_of(advice): advice for advice in stored if advice.node in nodes} | retained).values())


def _choose(
    heard: Sequence[object], node: str | None, workload: str | None, project: str | None = None
) -> list[Recommendation]:
    """Return the recommendations of a container with this name, or else of all with this stable name."""
    on_node = sorted(
        (advice for advice in heard if isinstance(advice, Recommendation) and node in (None, advice.node)),
        key=key_of,
    )
    exact = [advice for advice in on_node if workload in (None, advice.workload_id)]
    named = exact or [advice for advice in on_node if advice.name == workload]
    return [advice for advice in named if project in (None, compose.project_of(advice))]


def _reset(settings: Settings, node: str | None, workload: str) -> None:
    with Session(settings.broker, subscriptions_to(Recommendation, NodeCapacity)) as session:
        known = _with_one_offs(settings, {delivery.topic: delivery.decoded for delivery in session.retained()})
        waiting = set(map(key_of, _choose(known, node, workload)))
        if not waiting:
            raise CliError(f"no recommendation for {workload} on {node or 'any node'}: see `piriscale recommend`")
        nodes = sorted({key[0] for key in waiting})
        if len(nodes) > 1:
            raise UsageError(f"which node? --node is one of {', '.join(nodes)}")
        for _, name in waiting:
            session.clear(Cleared(Recommendation, {"node": nodes[0], "workload_id": name}))
        for delivery in session.until(time.monotonic() + RESET_WITHIN_S):
            advice = delivery.decoded
            if isinstance(advice, Recommendation) and advice.recommended.empty:
                waiting.discard(key_of(advice))
            if not waiting:
                tell(f"{workload} on {nodes[0]} is observed anew")
                return
    raise CliError("policy_manager did not confirm the reset: see whether it runs", EXIT_TIMED_OUT)
