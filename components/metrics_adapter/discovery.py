"""Which sources a node has: those of the configuration, and those that labels ask for. Pure."""

import ipaddress
import re
from collections.abc import Iterator, Mapping
from typing import Final

from pydantic import ValidationError

from components.common.aliases import Aliases
from components.common.labelled import thresholds_for
from components.common.settings import Settings
from components.common.settings_lookup import names_workload
from components.common.source_settings import SourceKind, SourceSettings
from components.metrics_adapter.catalog import known_unit
from components.metrics_adapter.source import FPS, LATENCY, THROUGHPUT, Spec, Threshold, published_as
from schemas.labels import OwnPolicy
from schemas.node import ContainerReport
from schemas.sources import SourceStatus

_PORT_AND_PATH: Final = re.compile(r"(?:(https|grpc)://)?(:\d{1,5})(/[!-~]*)?", re.ASCII)
_DEFAULT_PATHS: Final = {SourceKind.PROBE: "/", SourceKind.PROMETHEUS: "/metrics"}


def discover(
    settings: Settings, containers: Mapping[str, ContainerReport], aliases: Aliases
) -> Iterator[Spec | SourceStatus]:
    """The sources of this node with these running containers. A label that gives none yields its error.

    Exact names come first: a pattern or a label adds no second source of a metric. A paused container has none.
    """
    taken = set()
    for entry in sorted(settings.source, key=lambda entry: entry.is_pattern):
        for name in workloads_of(entry, settings.node_agent.node, containers, aliases):
            container = containers.get(name)
            if container is not None and container.paused:
                continue
            thresholds = _thresholds(settings, name, container.policy if container else None)
            started_at = container.started_at if container else 0
            spec = Spec(entry.model_copy(update={"workload": name}), thresholds, started_at)
            given = (name, _metric_of(spec))
            if not (entry.is_pattern and given in taken):
                yield spec
            taken.add(given)
    for name, container in containers.items():
        for kind in _DEFAULT_PATHS:
            if (labels := container.policy) and getattr(labels, kind) and not container.paused:
                thresholds = _thresholds(settings, name, labels)
                metric = LATENCY if kind is SourceKind.PROBE else _purpose(labels, thresholds)
                if (name, metric) not in taken:
                    yield _labelled(container, labels, kind, metric, thresholds)


def workloads_of(
    entry: SourceSettings, node: str, containers: Mapping[str, ContainerReport], aliases: Aliases
) -> list[str]:
    """The workloads of a node that a `[[source]]` is for. One that names its node needs no container."""
    if entry.node not in (None, node):
        return []
    if entry.is_pattern:
        return [name for name, one in containers.items() if names_workload(entry.workload, name, one.stable_name)]
    name = aliases.name_of(entry.workload)
    return [name] if entry.node or name in containers else []


def _metric_of(spec: Spec) -> str:
    """The metric that a source will publish, as far as its keys tell."""
    entry = spec.settings
    name = entry.metric or (entry.path or entry.topic or LATENCY).rpartition("/")[2].rpartition(".")[2]
    is_rate = entry.metric and name.endswith(("_total", "_sum")) and not entry.per
    return published_as(spec, name, None if is_rate else known_unit(name))


def _labelled(
    container: ContainerReport,
    labels: OwnPolicy,
    kind: SourceKind,
    metric: str,
    thresholds: Mapping[str, Threshold],
) -> Spec | SourceStatus:
    place: str = getattr(labels, kind)
    try:
        entry = {"workload": container.workload_id, "as": metric, kind: _url(container, place, kind)}
        if kind is SourceKind.PROMETHEUS:
            entry["metric"] = labels.metric  # type: ignore[assignment]
        trust = {"verify": not place.startswith("https:")}  # no certificate names a container's address
        return Spec(SourceSettings.model_validate(entry | trust), thresholds, container.started_at, labelled=True)
    except ValueError as error:
        why = (
            error.errors()[0]["msg"].removeprefix("Value error, ") if isinstance(error, ValidationError) else error
        )
        text = f"the label piriscale.{kind} gives no source: {why}"
        return SourceStatus(workload_id=container.workload_id, kind=kind, address=place, metric=metric, error=text)


def _url(container: ContainerReport, place: str, kind: SourceKind) -> str:
    """The URL of a label. Its host is always the container's own address. Raises ValueError."""
    if not (parts := _PORT_AND_PATH.fullmatch(place)):
        raise ValueError("it must be a port and a path, such as :8080/health")
    if container.address is None:
        raise ValueError(
            "the node cannot reach the container; give it the host's or a bridge network, or publish the port "
            "and name that in a [[source]]"
        )
    address = ipaddress.ip_address(container.address)
    host = f"[{address}]" if address.version == 6 else str(address)
    scheme, port, path = parts.groups()
    if scheme == "grpc" and kind is not SourceKind.PROBE:
        raise ValueError("grpc:// belongs to piriscale.probe")
    return f"{scheme or 'http'}://{host}{port}{path or _DEFAULT_PATHS[kind]}"


def _purpose(labels: OwnPolicy, thresholds: Mapping[str, Threshold]) -> str:
    """The threshold that the metric of a label is for. The metric's name decides among several."""
    name = labels.metric or ""
    wanted = [metric for metric in (LATENCY, THROUGHPUT, FPS) if metric in thresholds]
    if labels.probe and LATENCY in wanted:
        wanted.remove(LATENCY)
    if name in thresholds:
        return name
    if known_unit(name):
        return LATENCY
    if FPS in wanted and re.search("fps|frame", name):
        return FPS
    if THROUGHPUT in wanted and name.endswith(("_total", "_count")):
        return THROUGHPUT
    return wanted[0] if wanted else re.sub(r"[^\w.-]", "_", name, flags=re.ASCII)[:128] or LATENCY


def _thresholds(settings: Settings, workload: str, labels: OwnPolicy | None) -> dict[str, Threshold]:
    found = thresholds_for(settings, workload, labels)
    return {metric: Threshold(value, below) for metric, value, below in found.app_thresholds} if found else {}
