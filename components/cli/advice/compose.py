"""Writes the advice as an override file for a compose project, with the command that applies it.

The project's files are read if this machine has them, because `overrides` must fit its keys to them.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import groupby
from pathlib import Path
from textwrap import indent

from components.cli.advice import maxima
from components.cli.advice.fit import Nodes, combined
from components.cli.advice.overrides import Overrides, Wish, as_yaml, for_project, for_unknown_project
from components.cli.advice.spelling import UNKNOWN, comment, cpus, mebibytes
from components.cli.readers.compose.layers import Project, values_at
from components.cli.readers.declared import FILE_BYTES_MAX
from components.config.manifests.places import ManifestError, Place, Tell, documents
from schemas.messages.node import Deployment
from schemas.messages.sizing import Recommendation
from schemas.shell import command


def project_of(advice: Recommendation) -> str | None:
    """Return the compose project of a workload, or None if it has none."""
    return advice.deployment.name if advice.deployment and advice.deployment.tool == "compose" else None


def override_files(chosen: Sequence[Recommendation], nodes: Nodes, warn: Tell) -> Iterator[str]:
    """Yield the lines of one YAML document for each project on each node. All of `chosen` are compose services.

    `warn` gets a sentence for each service whose advice is only in a comment.
    """
    ordered = sorted(chosen, key=lambda advice: (*_place(advice), _service(advice)))
    projects = [list(members) for _, members in groupby(ordered, _place)]
    if len(projects) > 1:
        yield comment(f"these are {len(projects)} files; choose one with --node and --project")
    for members in projects:
        if len(projects) > 1:
            yield "---"
        yield from _override_file(members, nodes, warn)


def _place(advice: Recommendation) -> tuple[str, str]:
    return advice.node, project_of(advice) or ""


def _service(advice: Recommendation) -> str:
    return (advice.deployment or UNKNOWN).member or advice.workload_id


def _override_file(members: Sequence[Recommendation], nodes: Nodes, warn: Tell) -> Iterator[str]:
    node, project_name = _place(members[0])
    # A container that was not created again since a file was added still has the shorter list.
    deployment = max((advice.deployment or UNKNOWN for advice in members), key=lambda made: len(_files(made)))
    replicas = {name: _replicas(list(group)) for name, group in groupby(members, _service)}
    wishes = {name: _wish(of_service) for name, of_service in replicas.items()}
    try:
        project = _read_project(deployment)
        overrides = _for_known_project(
            project, wishes, {_service(advice) for advice in members if nodes.runs(advice)}
        )
        apply = _command(*_options_for(project, project_name, wishes))
    except OSError, ValueError:  # a ManifestError is one too
        project = None
        overrides = for_unknown_project(wishes)
        apply = _command(_files(deployment) or ["FILE"], ["-p", project_name])

    yield comment(f"an override file for the project {project_name} on {node}:", to_copy=apply)
    if deployment.more_files is None:
        yield comment("if the project has further files, name them too, before this one")
    if project is None:
        yield comment(
            "its files cannot be read here, so run `piriscale check` on them and this one. It shows whether "
            "the limits take effect, and which other services inherit them"
        )
    for name, place in overrides.by_hand.items():
        text = f"no override can give {name} its advice; write this into the service at {place}"
        warn(f"{text}: {_in_words(wishes[name])}")
        yield comment(f"{text}:", to_copy=_in_words(wishes[name]))
    yield from _services(overrides, replicas)


def _services(overrides: Overrides, replicas: Mapping[str, Sequence[Recommendation]]) -> Iterator[str]:
    names = sorted(name for name in (overrides.advised | overrides.kept) if overrides.keys_of(name))
    yield "services:" if names else "services: {}"
    for name in names:
        if name in overrides.advised:
            yield from (comment(f"{advice.workload_id}: {advice.message}", indent=2) for advice in replicas[name])
        if name in overrides.kept:
            yield comment(f"{name} extends an advised service, so it gets keys that prevent inheriting", indent=2)
        yield indent(as_yaml({name: overrides.keys_of(name)}), "  ").rstrip()


def _replicas(of_service: list[Recommendation]) -> list[Recommendation]:
    """Leave out what `compose run` has started, unless it is alone. It is usually not the service's program."""
    return [advice for advice in of_service if not (advice.deployment or UNKNOWN).generated_name] or of_service


def _wish(replicas: Sequence[Recommendation]) -> Wish:
    """Return what a service is to get. Its replicas share one set of limits."""
    return Wish(combined(replicas, max), maxima.of_replicas(replicas), replicas[0].deployment or UNKNOWN)


def _in_words(wish: Wish) -> str:
    parts = [f"cpus {cpus(wish.limits.cpu_limit)}"] if wish.limits.cpu_limit else []
    parts += [f"memory {mebibytes(wish.limits.memory_limit)}"] if wish.limits.memory_limit else []
    return ", ".join((*parts, *(f"the label {key}={text}" for key, text in wish.labels.items())))


def _files(deployment: Deployment) -> list[str]:
    return [deployment.file, *(deployment.more_files or ())] if deployment.file else []


def _read_project(deployment: Deployment) -> Project:
    """Read the files of a project. Raises ManifestError if this machine does not have them."""
    # An earlier advice has no document if the shell has just emptied it, to write the new one into it.
    given: list[Place] = []
    for file in _files(deployment):
        given += documents(Path(file), FILE_BYTES_MAX, _ignore)
    if not given or not (project := Project(given, _ignore)).services:
        raise ManifestError("the project has no services")
    return project


def _ignore(_warning: str) -> None:
    """Ignore a mistake in a project's files, since `check` reports those."""


def _for_known_project(project: Project, wishes: Mapping[str, Wish], running: set[str]) -> Overrides:
    known = {name: wish for name, wish in wishes.items() if project.own_layers(name)}
    overrides = for_project(project, known)
    # An override for a service that was removed would make the whole project invalid. One that still runs
    # probably stands in a file that is not known.
    elsewhere = {name: wish for name, wish in wishes.items() if name in running and name not in known}
    overrides.advised |= for_unknown_project(elsewhere).advised
    return overrides


def _options_for(project: Project, name: str, wishes: Mapping[str, Wish]) -> tuple[list[str], list[str]]:
    """Return the files of a project without the included ones, and the other options that it was started with."""
    included = {document.node for document in project.included}
    files = dict.fromkeys(str(document.file) for document in project.given if document.node not in included)
    options = [] if project.name == name else ["-p", name]
    profiles: set[str] = set()
    for service in wishes:
        lists = values_at(project.own_layers(service), "profiles")
        own = [entry.scalar for entries, _ in lists for entry in entries.each()]
        if own and not (project.profiles | profiles).intersection(own):
            profiles.add(own[0])
            options += ["--profile", own[0]]
    return list(files), options


def _command(files: Sequence[str], options: Sequence[str]) -> str:
    named = [*("-f", file) for file in (*files, "THIS-FILE")]
    return command("podman-compose", *named, *options, "up", "-d")
