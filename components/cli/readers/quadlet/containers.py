"""Declares the containers that quadlets start."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from components.cli.readers.declared import Declared, Findings, Label
from components.cli.readers.options import (
    COMPARED_OPTIONS,
    CPU_OPTIONS,
    MEMORY_OPTIONS,
    limits_of,
    published,
    value_of,
)
from components.cli.readers.quadlet.units import Unit, Units
from components.config.manifests.places import ManifestError
from components.views.words.diagnoses import some_of
from schemas.limits import Limits
lazy from components.cli.readers.quadlet.command import IMAGE, Option, options_of, words_in
lazy from components.cli.readers.quadlet.mistakes import report_mistakes
lazy from components.cli.readers.quadlet.service import limits_of_unit
lazy from components.cli.readers.quadlet.systemd import Substitution, Word

_ANY_INSTANCE: Final = "INSTANCE"
_OTHER_OPTIONS: Final = frozenset(
    {
        "--cpu-shares",
        "--cpu-rt-period",
        "--cpu-rt-runtime",
        "--cpuset-cpus",
        "--cpuset-mems",
        "--memory-swappiness",
    }
)
"""Podman's options that begin like a limit, and are none."""


class _Pod(NamedTuple):
    """What a pod gives to each of its members."""

    key: str = ""
    labels: Sequence[Label] = ()
    has_network: bool = True
    ports: frozendict[int, int] = frozendict()


class Quadlets:
    """Declares the quadlets of one call of `check`."""

    def __init__(self, findings: Findings, node_memory: int | None) -> None:
        """`node_memory` is the memory of the node in MiB, or None if that is not known."""
        self._findings = findings
        self._node_memory = node_memory
        self._units = Units()
        self._pods: dict[Path, _Pod] = {}

    def declare(self, path: Path) -> list[Path]:
        """Add a quadlet's container to the findings, and return the files that it starts. Raises ManifestError."""
        unit = self._units.read(path)
        if path.suffix == ".container" and not unit.place:
            raise ManifestError(f"{path}: the section [Container] is missing")
        instances = self._instances(unit) if unit.is_template else []
        default_instance = unit.text("DefaultInstance", "[Install]") if unit.is_template else ""
        if self._units.exists(path.parent, f"{path.stem}{default_instance}{path.suffix}") and instances:
            return instances  # each has all the lines of the template, so the template is checked with them

        report_mistakes(unit, self._findings)
        service_name = unit.service_name
        if unit.is_template and service_name.endswith("@"):
            service_name += default_instance or _ANY_INSTANCE
        if path.suffix == ".container":
            self._findings.add(self._container(unit, service_name))
            if unit.is_template and not default_instance:
                text = "it counts once, because no instance lies beside it; link each, as in NAME@a.container"
                self._findings.note(unit.place, path.name, text)
        elif path.suffix == ".pod":  # its labels are judged with each member
            return instances + self._units.members_of(path)
        elif path.suffix == ".kube":
            return instances + self._yaml_files(unit, service_name)
        return instances

    def _instances(self, template: Unit) -> list[Path]:
        path = template.path
        for folder in self._units.of_template(path, f"{path.suffix}.d"):
            if not self._units.exists(path.parent, folder.stem):
                text = f"Quadlet reads these drop-ins only if {folder.stem} exists; link that to {path.name}"
                self._findings.note(str(folder), "", text)
        return self._units.of_template(path, path.suffix)

    def _yaml_files(self, unit: Unit, service_name: str) -> list[Path]:
        substitution = Substitution(unit, service_name)
        files = []
        for line in unit.all_of("Yaml"):
            try:
                words = [*substitution.words(written) for written in words_in(line)]
            except ValueError as error:
                raise ManifestError(f"{line.place}: Yaml: {error}") from error
            files += [unit.path.parent / word.text for word in words]
        return files

    def _container(self, unit: Unit, service_name: str) -> Declared:
        substitution = Substitution(unit, service_name)
        options = options_of(unit, substitution)
        self._note_unknown(unit, options, substitution)
        last = {option.name: option.value for option in options}
        default_name = "systemd-%p_%i" if "@" in unit.path.name else "systemd-%N"
        name = last.get("--name") or substitution.words(default_name)[0]
        pod = self._pod_of(unit)
        unit_limits = limits_of_unit(unit, self._node_memory, self._findings)
        container = Declared(
            place=unit.place,
            service=unit.path.name,
            workload=name.text,
            limits=_limits(options),
            limits_go="PodmanArgs=--cpus=0.5 --memory=256m",
            unit_limits=unit_limits.known,
            has_unknown_unit_limit=unit_limits.has_unknown,
            has_network=pod.has_network and _has_network(options),
            ports={**pod.ports, **_ports(options)},
            pod=pod.key,
            image=_image(last.get(IMAGE)),
        )
        labels = self._labels(unit, options, "--label")
        annotations = self._labels(unit, options, "--annotation")
        return self._findings.labelled(container, labels, annotations, pod.labels)

    def _note_unknown(self, unit: Unit, options: Sequence[Option], substitution: Substitution) -> None:
        name = unit.path.name
        for option in options:
            if not option.name:
                text = f"the options in {option.value.text} are not checked, because {option.value.error}"
                self._findings.note(option.place, name, text)
            elif option.name == "--label-file":
                self._findings.note(option.place, name, "the labels in a --label-file are not checked")
        if substitution.assumed:
            variables = some_of(sorted(substitution.assumed))
            text = f"the node's environment files are not read, so {variables} may have another value there"
            self._findings.note(unit.place, name, text)

    def _pod_of(self, member: Unit) -> _Pod:
        if not member.pod_name.endswith(".pod"):
            return _Pod()
        folder = member.path.parent
        path = folder / member.pod_name
        if not self._units.exists(folder, member.pod_name):
            text = f"the labels of its pod are not checked, because {path} is missing"
            self._findings.note(member.place, member.path.name, text)
            return _Pod(str(path))
        if path not in self._pods:
            unit = self._units.read(path)
            report_mistakes(unit, self._findings)
            options = options_of(unit, Substitution(unit, unit.service_name))
            labels = self._labels(unit, options, "--label")
            self._pods[path] = _Pod(
                str(path.resolve()), labels, _has_network(options), frozendict(_ports(options))
            )
        return self._pods[path]

    def _labels(self, unit: Unit, options: Sequence[Option], name: str) -> list[Label]:
        """Return our labels in the command's order, without those that a later section overrides on purpose."""
        kept: list[Label] = []
        counting_layer: dict[str, int] = {}
        for label in reversed(list(self._our_labels(unit, options, name))):
            layer = unit.layer_of[label.place]
            if layer >= counting_layer.setdefault(label.key, layer):
                kept.append(label)
        return kept[::-1]

    def _our_labels(self, unit: Unit, options: Sequence[Option], name: str) -> Iterator[Label]:
        for option in options:
            key, _, text = option.value.text.partition("=")
            if option.name != name or not self._findings.is_ours(key, unit.path):
                continue
            if option.value.error:
                raise ManifestError(f"{option.place}: {key}: {option.value.error}")
            if option.value.depends_on_node:
                why = "because only the node knows the value of its specifier"
                self._findings.note(option.place, unit.path.name, f"{key} is not checked, {why}")
            else:
                yield Label(key, text, option.place)


def _limits(options: Sequence[Option]) -> Limits:
    last = {option.name: option for option in options if option.name.startswith(("--cpu", "--mem"))}
    unknown = {name for name in COMPARED_OPTIONS if name in last and last[name].value.error}
    values = {name: _value(option) for name, option in last.items() if name not in _OTHER_OPTIONS | unknown}
    try:
        return limits_of(values)
    except ValueError as error:
        *_, latest = last.values()
        raise ManifestError(f"{latest.place}: {error}") from error


def _value(option: Option) -> int:
    if option.name not in (*CPU_OPTIONS, *MEMORY_OPTIONS):
        raise ManifestError(f"{option.place}: Podman has no option {option.name[:40]!r}; write --cpus or --memory")
    if option.value.error:
        raise ManifestError(f"{option.place}: {option.name}: {option.value.error}")
    try:
        return value_of(option.name, option.value.text)
    except ValueError as error:
        raise ManifestError(f"{option.place}: {error}") from error


def _has_network(options: Sequence[Option]) -> bool:
    return not any(option.name in ("--network", "--net") and option.value.text == "none" for option in options)


def _ports(options: Sequence[Option]) -> dict[int, int]:
    return published(option.value.text for option in options if option.name == "--publish")


def _image(word: Word | None) -> str:
    """Return the image's name. It is empty if a variable is not set, or another quadlet provides the image."""
    if word is None or word.error or word.depends_on_node or word.text.endswith((".image", ".build")):
        return ""
    return word.text
