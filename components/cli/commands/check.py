"""`check` validates a configuration without a broker, together with manifests or this machine's containers."""

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Annotated, Final

import typer

from components.cli.checking import report
from components.cli.checking.label_texts import as_written
from components.cli.checking.rules import judge
from components.cli.errors import EXIT_FAILURE, EXIT_OK, UsageError
from components.cli.fleet.exclusions import LeftOut
from components.cli.fleet.options import ExcludedImages, ExcludedVehicles, FleetData
from components.cli.options import Json, load
from components.cli.progress import with_progress
from components.cli.readers.reading import is_manifest, read_manifests
from components.config.first_run import allows_instant
from components.config.labels.merging import policy_for, stable_name, thresholds_for
from components.config.labels.overridden import lifted
from components.config.labels.scope import scope_to_member
from components.config.manifests.places import ManifestError
from components.config.pullpiri.cpu_thresholds import must_not_borrow, policy_at_risk
from components.config.pullpiri.policies import with_models
from components.config.ranking import inferring_group, is_declared_service
from components.config.settings import Settings
from components.config.settings.lookup import first_match, names_workload
from components.config.settings.monitoring import ThresholdSettings
from components.config.settings.policy import PolicySettings
from schemas.limits import Amount
from schemas.messages.labels import OwnPolicy
lazy from components.cli.checking.capacity import judge_capacity
lazy from components.cli.checking.needs import judge_needs
lazy from components.cli.checking.oversized import beyond_node, size_of_node, without_room
lazy from components.cli.screen import page, printable, say, show_table
lazy from components.history.explaining.deployed import describe_switch
lazy from components.node_agent.errors import ContainerRuntimeError, UnknownContainerError
lazy from components.node_agent.identity import group_of, labelled_policy, pullpiris
lazy from components.node_agent.podman.api.catalog import Catalog
lazy from components.node_agent.podman.api.deployment import model_files
lazy from components.node_agent.podman.api.rest import PodmanRest, default_url
lazy from components.node_agent.runtime import Container
lazy from components.node_agent.simulated import populated
lazy from components.views.state.episode import BY_HAND
lazy from components.views.words.diagnoses import some_of
lazy from components.views.words.pullpiri import describe_risk
lazy from components.views.words.quantities import describe_unreadable, natural

ANSWER_WITHIN_S: Final = 6.0
"""Podman has this long to answer each request."""
_THRESHOLD_LABELS: Final = {"latency_ms", "fps_min", "throughput_min"}


@dataclass(frozen=True)
class Match:
    """An entry of the configuration that matches a container. The first entry of a section has the number 1."""

    number: int
    workload: str

    def __str__(self) -> str:
        return f"no. {self.number} ({self.workload!r})"


@dataclass(frozen=True)
class Applied:
    """The entries and labels that apply to one container."""

    workload_id: str
    policy: Match | None
    thresholds: Match | None
    labels: dict[str, str]
    watched: bool
    """Whether piriscale judges the container, and so may scale it automatically."""
    remarks: list[str]
    inferred_dependencies: list[str]
    """For a service, the members of its pod or model that are raised for it although `depends_on` lacks them."""
    label_thresholds: dict[str, float]
    """The thresholds that come from its labels, because no entry of the file sets them."""
    instant: bool
    """Whether its switches allow instant raises."""
    label_mistakes: int
    """How many of its labels are unknown, cannot be read, or probably mean something else."""


def check(
    context: typer.Context,
    files: Annotated[
        list[Path] | None,
        typer.Argument(
            metavar="FILE",
            help="Compose files, quadlets, kube YAML, Pullpiri's models, and piriscale's configuration (TOML).",
        ),
    ] = None,
    config: Annotated[
        Path | None, typer.Option("--config", "-c", metavar="FILE", help="Configuration (TOML).")
    ] = None,
    as_json: Json = False,
    *,
    strict: Annotated[
        bool, typer.Option("--strict", help="Exit with 1 for a mistake in a label, or for too little --data.")
    ] = False,
    data: FleetData = None,
    excluded_vehicles: ExcludedVehicles = None,
    excluded_images: ExcludedImages = None,
) -> int:
    """Check a configuration, or the files of containers.

    It needs no broker, and changes nothing. Without such files, it reads the labels of this machine's containers.
    With --data, it compares the limits in the files with what the fleet has needed.
    Exit code: 0 valid; 1 valid, but with a warning, such as a misspelt label in a file; 2 not valid,
    or a bundle cannot be read.
    """
    written = load(context, _configuration_among(files or [], config))
    if (excluded_vehicles or excluded_images) and not data:
        raise UsageError("--exclude-vehicle and --exclude-image leave out a part of --data; name that too")
    if manifests := list(filter(is_manifest, files or [])):
        left_out = LeftOut(excluded_vehicles or (), excluded_images or ())
        return _check_manifests(manifests, written, data or (), left_out, as_json=as_json, strict=strict)
    if data:
        raise UsageError("--data is compared with the files that create containers; name those too")
    return _check_machine(context, written, as_json=as_json, strict=strict)


def _configuration_among(files: Sequence[Path], config: Path | None) -> Path | None:
    for file in files:
        if file.is_dir() or not (file.exists() or is_manifest(file)):
            raise UsageError(
                f"{file} is not a file. Name piriscale's configuration, the files that create containers, or "
                "nothing to check the containers of this machine"
            )
    configurations = [file for file in files if not is_manifest(file)]
    if config is not None:
        configurations.append(config)
    named = list(dict.fromkeys(configurations))
    if len(named) > 1:
        raise UsageError(
            f"name one configuration, not both {named[0]} and {named[1]}. Files that create containers end in "
            ".yaml, .yml, .json, .container, .pod or .kube"
        )
    return next(iter(named), None)


def _check_manifests(
    files: Sequence[Path],
    written: Settings,
    data: Sequence[Path],
    left_out: LeftOut,
    *,
    as_json: bool,
    strict: bool,
) -> int:
    findings = read_manifests(with_progress(files, "reading files"), written)
    for warning in (*written.unreachable, *written.warnings):
        findings.tell(warning)
    settings = judge(findings, written)
    if data:
        judge_needs(findings, settings, data, left_out, strict=strict)
    else:
        judge_capacity(findings, settings)
    if as_json:
        report.print_json(findings, settings)
    else:
        report.print_report(findings, settings)
    return report.exit_code(findings)


def _check_machine(context: typer.Context, written: Settings, *, as_json: bool, strict: bool) -> int:
    with UsageError.instead_of(ManifestError, lead=f"{context.obj}: pullpiri.models: "):
        settings = with_models(written)
    warnings = [*settings.unreachable, *settings.warnings]
    notes = [note for note in settings.notes if note not in warnings]
    try:
        with_infra = _containers(settings)
        total = size_of_node(settings)
        containers = [container for container in with_infra if not container.infra]
        labels = _labels_by_name(containers)
        inferred = _inferred(settings, containers, labels)
        applied = [
            _applied(written, settings, container, labels[container.name], inferred.get(container.name, []), total)
            for container in sorted(containers, key=lambda container: natural(container.name))
        ]
        notes += _near_names(written, labels)
        notes += _not_raised(settings, containers, labels)
        jobs = {name for name, own in labels.items() if policy_for(settings, name, own).background}
        raisable = {entry.workload_id: _raisable(settings, entry, labels[entry.workload_id]) for entry in applied}
        notes += without_room(with_infra, raisable, settings, total, jobs)
    except (ContainerRuntimeError, ValueError) as error:
        applied = None
        notes.append(f"the containers are not shown, because Podman did not list them: {error}")
    if strict and (warning := _on_labels(applied)):
        warnings.append(warning)
    if as_json:
        listing = {} if applied is None else {"containers": [asdict(entry) for entry in applied]}
        print(json.dumps({"warnings": warnings, "notes": notes} | listing))
    else:
        _report(context.obj, settings, applied, warnings, notes)
    return EXIT_FAILURE if warnings else EXIT_OK


def _containers(settings: Settings) -> Sequence[Container]:
    """Return the containers as the agent sees them. Raises ContainerRuntimeError, or ValueError for a bad URL."""
    agent = settings.node_agent
    if agent.runtime == "simulated":
        return populated(agent.simulated_containers, agent.capacity).containers(fresh=True)
    with closing(PodmanRest(agent.podman_url or default_url(), ANSWER_WITHIN_S)) as rest:
        rest.version()
        catalog = Catalog(rest, settings.model_labels, model_files(settings))
        containers = []
        for container in catalog.listed(fresh=True):
            with suppress(UnknownContainerError):  # Podman's list lacks annotations and the labels of pods
                containers.append(container if catalog.inspected(container) else catalog.inspect(container.id))
        return containers


def _raisable(settings: Settings, applied: Applied, own: OwnPolicy | None) -> list[str]:
    """Return the limits of a container that need room for a peak."""
    if not (applied.watched and applied.instant):
        return []
    if is_declared_service(settings, applied.workload_id, own):
        return ["memory_limit", "cpu_limit"]
    return ["memory_limit"]


def _labels_by_name(containers: Sequence[Container]) -> dict[str, OwnPolicy | None]:
    """Return the labels that count for each container. In a pod or model, `piriscale.container` names one."""
    labels = {container.name: labelled_policy(container) for container in containers}
    groups: defaultdict[str, dict[str, OwnPolicy]] = defaultdict(dict)
    for container in containers:
        if (group := group_of(container)) and (own := labels[container.name]):
            groups[group][container.name] = own
    return labels | {**scope_to_member(members) for members in groups.values()}


def _inferred(
    settings: Settings, containers: Sequence[Container], labels: Mapping[str, OwnPolicy | None]
) -> dict[str, list[str]]:
    """Return, for each service, the members of its pod or model that are services only because they are in it."""
    policies = {name: policy_for(settings, name, own) for name, own in labels.items()}
    services = {name for name, own in labels.items() if is_declared_service(settings, name, own)}
    patterns = {*policy.depends_on for policy in policies.values()}
    groups = {
        container.name: inferring_group(group_of(container), policies[container.name]) for container in containers
    }
    members: defaultdict[str | None, list[str]] = defaultdict(list)
    for name in sorted(labels.keys() - services, key=natural):
        own = labels[name]
        named = any(names_workload(pattern, name, stable_name(own)) for pattern in patterns)
        if groups[name] and not (named or (own and own.untouchable)):
            members[groups[name]].append(name)
    return {name: members[groups[name]] for name in services}


def _near_names(written: Settings, labels: Mapping[str, OwnPolicy | None]) -> Iterator[str]:
    """Yield a note for each entry that would match a container, but for its case, separators or a final period.

    It is no warning, because such an entry may be right for another node.
    """
    names = sorted({*labels, *filter(None, map(stable_name, labels.values()))}, key=natural)
    patterns = {
        "policy": [entry.workload for entry in written.policy],
        "monitoring.thresholds": [entry.workload for entry in written.monitoring.thresholds],
        "source": [entry.workload for entry in written.source],
    }
    for section, of_section in patterns.items():
        for number, pattern in enumerate(of_section, 1):
            near = [name for name in names if names_workload(_loosely(pattern), _loosely(name))]
            if near and not any(names_workload(pattern, name) for name in names):
                yield f"[[{section}]] {Match(number, pattern)} matches nothing here; did you mean {near[0]!r}?"


def _loosely(name: str) -> str:
    return name.lower().strip(" .").replace("_", "-")


def _not_raised(
    settings: Settings, containers: Sequence[Container], labels: Mapping[str, OwnPolicy | None]
) -> Iterator[str]:
    """Say which containers are switched off, and which background jobs do not borrow beside a Pullpiri Policy."""
    at_risk = policy_at_risk(
        settings, {container.name: pullpiris(container.labels) or {} for container in containers}
    )
    for container in sorted(containers, key=lambda container: natural(container.name)):
        own = labels[container.name]
        unlimited = container.created_with is not None and container.created_with.cpu_limit is None
        if own and own.untouchable:
            yield f"{container.name}: {describe_switch(container.deployment or BY_HAND)}"
        elif at_risk and not unlimited and must_not_borrow(settings, policy_for(settings, container.name, own)):
            yield f"{container.name}: {describe_risk(at_risk)}"


def _applied(
    written: Settings,
    settings: Settings,
    container: Container,
    own: OwnPolicy | None,
    inferred: list[str],
    total: Amount,
) -> Applied:
    """Return what applies to one container.

    `written` has only the entries of the file. `settings` also has the policies made from Pullpiri's models.
    """
    name = container.name
    oversized = beyond_node(container, policy_for(settings, name, own), total)
    return Applied(
        workload_id=name,
        policy=_match(written.policy, written.mode, name, own),
        thresholds=_match(written.monitoring.thresholds, written.mode, name, own),
        labels=dict(as_written(own)) if own else {},
        watched=thresholds_for(settings, name, own) is not None and not (own and own.untouchable),
        remarks=[*(_remarks(settings, name, own) if own else ()), *_on_image(container), *oversized],
        inferred_dependencies=inferred,
        label_thresholds=_label_thresholds(settings, name, own),
        instant=allows_instant(settings, name, own),
        label_mistakes=len({*(own.unreadable or ()), *(own.warnings or ())}) if own else 0,
    )


def _label_thresholds(settings: Settings, name: str, own: OwnPolicy | None) -> dict[str, float]:
    if own is None or own.untouchable:
        return {}
    configured = settings.thresholds_of(name, stable_name(own))
    labelled = own.model_dump(include=_THRESHOLD_LABELS, exclude_none=True)
    return {key: value for key, value in labelled.items() if getattr(configured, key, None) is None}


def _on_labels(applied: list[Applied] | None) -> str:
    """Return the warning of `--strict`. It is empty if all labels were read, and none has a mistake."""
    if applied is None:
        return "the labels could not be checked"
    faulty = [entry.workload_id for entry in applied if entry.label_mistakes]
    return f"the labels of {some_of(faulty)} have mistakes" if faulty else ""


def _thresholds(applied: Applied) -> str:
    parts = [str(applied.thresholds)] if applied.thresholds else []
    parts += [f"{key} {value:g} (label)" for key, value in applied.label_thresholds.items()]
    return ", ".join(parts) or "none"


def _match[Entry: (PolicySettings, ThresholdSettings)](
    entries: tuple[Entry, ...], mode: str | None, name: str, own: OwnPolicy | None
) -> Match | None:
    first = first_match(entries, mode, name, stable_name(own))
    numbers = (number for number, entry in enumerate(entries, 1) if entry is first)
    return None if first is None else Match(next(numbers), first.workload)


def _remarks(settings: Settings, name: str, own: OwnPolicy) -> Iterator[str]:
    yield from (describe_unreadable(label, why) for label, why in (own.unreadable or {}).items())
    yield from (f"its label {label}: {why}" for label, why in (own.warnings or {}).items())
    yield from lifted(settings, name, own)


def _on_image(container: Container) -> Iterator[str]:
    if keys := [printable(key) for key in container.ignored_labels]:
        yield (
            f"labels that come only from its image grant nothing, so piriscale ignores {some_of(keys)}. If you "
            "want them, write them into the command that creates the container, as its annotations, or in a "
            "[[policy]]"
        )


def _on_inferred(service: Applied) -> str:
    return (
        f"{service.workload_id} is assumed to depend on {', '.join(service.inferred_dependencies)}, which may be "
        "raised when it is late, because they share a pod or model. To switch that off, give such a member "
        "the label piriscale.class=background, or run it outside the pod (podman-compose --in-pod=false)"
    )


def _report(
    file: Path | None, settings: Settings, applied: list[Applied] | None, warnings: list[str], notes: list[str]
) -> None:
    screen = page()
    if applied is not None:
        rows = [
            (
                entry.workload_id,
                str(entry.policy or "default"),
                _thresholds(entry),
                "yes" if entry.watched else "no",
                " ".join(f"{label}={value}" for label, value in entry.labels.items()),
            )
            for entry in applied
        ]
        heads = ("WORKLOAD", "POLICY", "THRESHOLDS", "WATCHED", "LABELS")
        show_table(screen, "", heads, rows, none="there are no containers on this machine")
        notes = [*notes, *(f"{entry.workload_id}: {remark}" for entry in applied for remark in entry.remarks)]
        notes += map(_on_inferred, (entry for entry in applied if entry.inferred_dependencies))
        if without := [entry.workload_id for entry in applied if entry.watched and not entry.instant]:
            notes.append(
                f"`instant` is off or `observe` is on, so there are no instant raises for {some_of(without)}"
            )
        if rows and settings.mode:
            notes.append(
                f"the table shows the entries that apply in the mode {settings.mode}; "
                "an entry of that mode takes the keys that it lacks from the first match without a mode"
            )
    for note in notes:
        say(screen, f"note: {note}")
    for warning in warnings:
        say(screen, f"warning: {warning}", "yellow")
    verdict = f"{file} is valid" if file else "no file was named, so the default configuration was checked"
    mistakes = _on_labels(applied) if applied else ""
    if warnings:
        noun = "warning" if len(warnings) == 1 else "warnings"
        verdict += f", but has {len(warnings)} {noun}"
    elif mistakes:
        verdict += f", but {mistakes}"
    say(screen, verdict, "bold yellow" if warnings or mistakes else "bold green")
