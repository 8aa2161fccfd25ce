"""Reads the limits and labels of a service from its layers."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from typing import Final, NamedTuple

import yaml
from yaml.constructor import SafeConstructor

from components.cli.readers.compose.layers import RESET, Project, Value, last_at, values_at
from components.cli.readers.declared import Findings
from components.cli.readers.options import COMPARED_OPTIONS, limits_of, value_of
from components.config.manifests.places import Place
from schemas.limits import Limits

LIMITS_PATH: Final = ("deploy", "resources", "limits")
PATHS: Final = {
    "--cpus": ((*LIMITS_PATH, "cpus"), ("cpus",)),
    "--memory": ((*LIMITS_PATH, "memory"), ("mem_limit",)),
    "--memory-reservation": (("deploy", "resources", "reservations", "memory"), ("mem_reservation",)),
}
"""The places of each option in a service. With podman-compose, the first one wins."""
_TYPED: Final = tuple(f"tag:yaml.org,2002:{name}" for name in ("int", "float", "bool"))
_TYPED_LENGTH_MAX: Final = 64
_NULL: Final = "tag:yaml.org,2002:null"


class Entry(NamedTuple):
    """One of our labels or annotations in a layer."""

    key: str
    text: str
    value: Value
    is_in_list: bool


def typed(place: Place) -> object:
    """Return a scalar as podman-compose loads it. It follows YAML 1.1, in which 010 is 8 and `off` is False."""
    if place.node.tag in _TYPED and 0 < len(place.scalar) <= _TYPED_LENGTH_MAX:
        with suppress(ValueError, KeyError, IndexError):  # an explicit tag may not fit its text
            return SafeConstructor().construct_object(place.node)
    return "" if place.node.tag == _NULL else place.scalar


def text_of(project: Project, value: Value) -> str:
    """Return a scalar with its variables filled in. Raises ManifestError."""
    if value.place.is_map or value.place.is_list:
        raise value.place.wrong("a text or number is needed")
    return project.variables.filled(str(typed(value.place)), value.place, value.layer)


def amount_of(project: Project, option: str, value: Value) -> int:
    """Return the millicores or bytes of a value, where 0 means no limit. Raises ManifestError."""
    text = text_of(project, value) or "0"
    try:
        return value_of(option, text)
    except ValueError as error:
        raise value.place.wrong(str(error)) from error


def counting(project: Project, layers: Sequence[Place], option: str) -> Value | None:
    """Return the value that podman-compose passes on as an option, or None if it passes none."""
    for path in PATHS[option]:
        value = last_at(layers, *path)
        if value and option in COMPARED_OPTIONS and _has_unset_variable(project, value):
            return None
        if value is None or not text_of(project, value):
            continue
        # A zero gives way to the next place, except for a memory of "0" in quotes.
        if amount_of(project, option, value) or (option != "--cpus" and isinstance(typed(value.place), str)):
            return value
    return None


def _has_unset_variable(project: Project, value: Value) -> bool:
    return "$" in project.variables.if_set(value.place.scalar, value.layer)


def limits_in(project: Project, layers: Sequence[Place]) -> Limits:
    """Return the limits of a service. Raises ManifestError."""
    values = {option: value for option in PATHS if (value := counting(project, layers, option))}
    amounts = {option: amount_of(project, option, value) for option, value in values.items()}
    try:
        return limits_of(amounts)
    except ValueError as error:
        raise values["--memory"].place.wrong(str(error)) from error


def entries_by_layer(
    project: Project, layers: Sequence[Place], key: str, findings: Findings
) -> Iterator[list[Entry]]:
    """Yield our entries under `labels` or `annotations`, for each layer that counts. Raises ManifestError."""
    for part, layer in values_at(layers, key):
        entries = []
        for written, text, place in _pairs(project, part, layer):
            label = project.variables.if_set(written, layer)
            if isinstance(place.node, yaml.ScalarNode) and findings.is_ours(label, part.file):
                filled = project.variables.filled(text, place, layer)
                entries.append(Entry(label, filled, Value(place, layer), part.is_list))
        yield entries


def entries_in(project: Project, layers: Sequence[Place], key: str, findings: Findings) -> list[Entry]:
    """Return our entries that no later layer overrides or resets. A key that one layer repeats comes twice."""
    entries: list[Entry] = []
    for later in entries_by_layer(project, layers, key, findings):
        keys = {entry.key for entry in later}
        entries = [entry for entry in entries if entry.key not in keys]
        entries += [entry for entry in later if entry.value.place.node.tag != RESET]
    return entries


def _pairs(project: Project, part: Place, layer: Place) -> Iterator[tuple[str, str, Place]]:
    if part.is_map:
        for key, place in part.entries():
            yield key, place.once("text", partial(_text, place)), place
        return
    for place in part.each():
        key, text = place.once("assignment", partial(_split, place.scalar))
        if not text:  # a variable may hold both
            key, text = _split(project.variables.if_set(key, layer))
        yield key, text, place


def _text(place: Place) -> str:
    return str(typed(place))


def _split(assignment: str) -> tuple[str, str]:
    key, _, text = assignment.partition("=")
    return key, text
