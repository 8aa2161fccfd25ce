"""`sources` shows the metrics that metrics_adapter reads or applications publish, and what a URL offers."""

import json
import re
import time
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.text import Text

from broker.bus import Subscription
from components.cli.advice.spelling import comment
from components.cli.bus.connection import Session, now_ms, subscriptions_to
from components.cli.errors import CliError, UsageError
from components.cli.options import Configured, Json, Scope
from components.cli.published import LISTEN_S, Published
from components.cli.screen import ago, page, printable, say, show_table
from components.config.settings import Settings
from components.config.settings.sources import SourceSettings, check_url
from components.metrics_adapter.discovery import workloads_of
from components.metrics_adapter.http import get
from components.metrics_adapter.offers import offers_of
from components.metrics_adapter.source import TIMEOUT_S, SourceError
from components.runtime.messaging.presence import away
from components.views.state.overview import Overview
from schemas.message import is_name
from schemas.messages.metrics import AppMetrics, AppValue
from schemas.messages.node import ContainerReport, NodeSnapshot
from schemas.messages.operations import ComponentStatus
from schemas.messages.performance import WorkloadHealth
from schemas.messages.sources import NodeSources, SourceStatus
from schemas.redaction import redacted
from schemas.topics import Role, topic_of

_NONE = (
    f"no sources, and no application published a metric within {LISTEN_S:g} s; give a container the label "
    "piriscale.probe=:PORT/PATH, or try `piriscale sources URL`"
)


def sources(
    settings: Configured,
    url: Annotated[
        str | None,
        typer.Argument(
            metavar="[URL|WORKLOAD]",
            help="A URL: list the metrics there, and print a [[source]]. A name: only this workload.",
        ),
    ] = None,
    node: Scope = None,
    workload: Scope = None,
    as_json: Json = False,
    ca_file: Annotated[Path | None, typer.Option(help="The CA of an https URL.")] = None,
) -> None:
    """Show where metrics are read, or what a URL offers."""
    may_be_workload = not (workload or ca_file)
    nodes = _nodes_with(url, settings) if url is not None and may_be_workload else None
    if url is not None and nodes is None:
        _show_offers(url, workload or "CONTAINER", ca_file, as_json=as_json)
        return
    nodes = nodes or _Nodes(settings)
    workload = workload or url
    rows = _selected(nodes.sources(settings), node, workload)
    published = _selected(nodes.published, node, workload)
    warnings = list(nodes.warnings(node))
    if as_json:
        print(json.dumps({"sources": _listed(rows), "published": _listed(published), "warnings": warnings}))
        return
    screen = page()
    heads = ("NODE", "WORKLOAD", "METRIC", "VALUE", "AGE", "READS", "KIND", "ADDRESS", "REMARK")
    show_table(screen, "", heads, [_row(*row) for row in (*rows, *published)], none=_NONE)
    for warning in warnings:
        say(screen, warning, "yellow")


def _selected(
    rows: Iterable[tuple[str, SourceStatus]], node: str | None, workload: str | None
) -> list[tuple[str, SourceStatus]]:
    """Return the sources of a node and a workload. None stands for any."""
    return [
        (name, source) for name, source in rows if node in (None, name) and workload in (None, source.workload_id)
    ]


def _listed(rows: list[tuple[str, SourceStatus]]) -> list[dict[str, Any]]:
    return [{"node": name} | source.model_dump(exclude_none=True) for name, source in rows]


class _Nodes:
    """What the retained messages say about the nodes' sources, and what applications have published."""

    def __init__(self, settings: Settings) -> None:
        """Listen for a moment. Raises CliError."""
        self._overview = Overview()
        heard = Published()
        states = (NodeSources, NodeSnapshot, ComponentStatus)
        samples = (AppMetrics, AppValue, WorkloadHealth)
        optional = (Subscription(topic_of(message).filter(), 0, optional=True) for message in samples)
        with Session(settings.broker, (*subscriptions_to(*states), *optional)) as session:
            for delivery in chain(session.retained(), session.until(time.monotonic() + LISTEN_S)):
                heard.hear(delivery.decoded, delivery.topic, now_ms(), retained=delivery.retained)
                if isinstance(delivery.decoded, (*states, WorkloadHealth)):
                    self._overview.update(delivery.decoded, now_ms(), retained=delivery.retained)
        self.published = heard.statuses(self._overview)
        self._left_out = heard.left_out
        self._reports = self._overview.sources
        self._snapshots = self._overview.measures.nodes
        adapters = self._overview.instances(Role.METRICS_ADAPTER)
        self._running = {node: status for node, status in adapters.items() if not away(status)}

    def sources(self, settings: Settings) -> Iterator[tuple[str, SourceStatus]]:
        """Yield each source with its node. A configured source that no node reads has an error."""
        read = set()
        for node, report in sorted(self._reports.items()):
            stopped = {} if node in self._running else {"error": f"metrics_adapter does not run on {node}"}
            yield from ((node, source.model_copy(update=stopped)) for source in report.sources)
            read |= {(source.workload_id, source.address) for source in report.sources}
        for entry in settings.source:
            containers = dict(self._containers(entry))
            if any((name, entry.shown_address) in read for name in (entry.workload, *containers)):
                continue
            status = SourceStatus(
                workload_id="-",
                kind=entry.kind,
                address=entry.shown_address,
                metric=entry.as_ or "",
                **_why_unread(entry, containers),
            )
            yield entry.node or "", status.model_copy(update={"workload_id": entry.workload})  # may be a pattern

    def knows(self, workload: str) -> bool:
        """Return whether a container, a source or a publishing application has this name."""
        containers = (*node.reports.values() for node in self._snapshots.values())
        sourced = (*report.sources for report in self._reports.values())
        published = (source for _, source in self.published)
        if any(container.workload_id == workload for container in containers):
            return True
        return any(source.workload_id == workload for source in chain(sourced, published))

    def warnings(self, only: str | None) -> Iterator[str]:
        """Yield the reasons why the list may be incomplete."""
        servers = self._overview.instances(Role.MONITORING_SERVER).values()
        yield from (server.misread for server in servers if server.misread and not away(server))
        if self._left_out:
            yield f"{self._left_out} samples of further metrics are not listed"
        for node in sorted(self._snapshots.keys() | self._reports.keys()):
            if only not in (None, node):
                continue
            if node not in self._running:
                yield f"{node}: metrics_adapter does not run; start it with `piriscale run metrics-adapter`"
            elif problem := self._running[node].problem:
                yield f"{node}: {problem}"
            if node in self._reports and (more := self._reports[node].unlisted):
                yield f"{node}: {more} more sources are not listed"

    def _containers(self, entry: SourceSettings) -> Iterator[tuple[str, ContainerReport]]:
        for node, reported in self._snapshots.items():
            running = {name: container for name, container in reported.reports.items() if container.running}
            names = workloads_of(entry, node, running, reported.aliases, self._overview.names)
            yield from ((name, running[name]) for name in names if name in running)


def _nodes_with(name: str, settings: Settings) -> _Nodes | None:
    """Return the nodes if `name` is a workload's. Otherwise it is a URL or a bare host, and needs no broker."""
    if not is_name(name):
        return None
    try:
        nodes = _Nodes(settings)
    except CliError:
        return None
    return nodes if nodes.knows(name) or any(entry.workload == name for entry in settings.source) else None


def _why_unread(entry: SourceSettings, containers: dict[str, ContainerReport]) -> dict[str, Any]:
    if containers and all(container.paused for container in containers.values()):
        return {"note": "not read while the container is paused"}
    if not containers and (entry.node is None or entry.is_pattern):
        return {"error": f"no container named {entry.workload} runs; start it, or correct workload"}
    why = "no metrics_adapter reads it; start one with this configuration, or run `piriscale reload`"
    return {"error": f"another entry gives its metric, or {why}" if entry.is_pattern else why}


def _row(node: str, source: SourceStatus) -> tuple[str | Text, ...]:
    value = ""
    if source.value is not None:
        digits = 6 if source.value >= 1000 else 3
        value = f"{source.value:.{digits}g}"
    remark = Text(printable(source.error), "red") if source.error else source.note or ""
    age = ago(source.at or 0, now_ms())
    reads = " of ".join(filter(None, (source.statistic, source.reads)))
    if source.unit:
        reads += f" ({source.unit})"
    return node, source.workload_id, source.metric, value, age, reads.strip(), source.kind, source.address, remark


def _show_offers(url: str, workload: str, ca_file: Path | None, *, as_json: bool) -> None:
    no_workload = ". No workload of this name was found either" if is_name(url) else ""
    if "://" not in url:
        host = "127.0.0.1" if url.startswith(":") else ""
        url = f"http://{host}{url}"
    if ca_file and not url.lower().startswith("https://"):
        raise UsageError("--ca-file belongs to a URL that begins with https://")
    try:
        answer = get(check_url(url), TIMEOUT_S, ca_file)
        offers, keys, remark = offers_of(url, answer.content())
    except SourceError as error:
        raise CliError(printable(f"{redacted(url)}: {error}{no_workload}")) from error
    except ValueError as error:
        raise UsageError(f"URL: {error}") from error
    entry: dict[str, Any] = {"workload": workload, **keys}
    if ca_file:
        entry["ca_file"] = str(ca_file.absolute())
    if as_json:
        print(json.dumps({"metrics": [offer._asdict() for offer in offers], "source": entry, "remark": remark}))
        return
    rows = [(offer.name, offer.type, offer.unit, offer.read_as, ", ".join(offer.labels)) for offer in offers]
    probed = f"no metrics there, but it can be probed: it answered in {1000 * answer.took_s:.1f} ms"
    show_table(page(), "", ("METRIC", "TYPE", "UNIT", "READ AS", "LABELS"), rows, none=probed)
    print()
    if remark:
        print(comment(remark))
    print("[[source]]", *(f"{key} = {_toml(value)}" for key, value in entry.items()), sep="\n")


def _toml(value: str | float) -> str:
    """Write a value as TOML in ASCII, because a name from an endpoint must not control the terminal."""
    if not isinstance(value, str):
        return repr(value)
    return '"' + re.sub(r'[^ -~]|["\\]', lambda char: f"\\U{ord(char[0]):08X}", value) + '"'
