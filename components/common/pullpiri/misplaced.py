"""Labels that stand where a document has none. Each is told, and one that protects still does."""

import re
from collections.abc import Collection, Iterator
from dataclasses import replace
from typing import Final, NamedTuple

import yaml

from components.common.label_scope import restraints, with_warning
from components.common.labels import OURS, own_policy
from components.common.pullpiri.places import Place
from schemas.labels import OwnPolicy
from schemas.message import letters

_ASSIGNMENT: Final = re.compile(r"(?:^|[\s,])(piriscale\.[\w-]+)\s*(?:=|:(?![0-9]))\s*([^\s,]*)", re.IGNORECASE)
"""A label within a text, as in a compose file's list. `piriscale.local:1883` is an address."""
_MEMBER: Final = re.compile(r"spec\.(containers|models)\[\d+]", re.IGNORECASE)
_REMEDY: Final = "write it as KEY: VALUE under a model's metadata.labels"


class Misplaced(NamedTuple):
    """A protection in the wrong place."""

    labels: OwnPolicy
    member: str | None
    """The container of a model, or the model of a package, under which it stands."""


def misplaced_in(document: Place, read: Collection[yaml.Node], *, protects: bool) -> Iterator[Misplaced]:
    """Tell of each label whose value is not among those `read`, and yield the protections among them."""
    for place, member in _walk(document):
        for key, text, where in _entries(place):
            if where.node in read or (labels := own_policy({key: text})) is None:
                continue
            kept = restraints(labels) if protects else None
            fate = "but it still protects" if kept else "so it is ignored"
            where.warn(f"{key!r} does not belong here, {fate}; {_REMEDY}")
            if kept:
                for field in kept.model_dump(exclude_none=True, exclude={"unreadable"}):
                    kept = with_warning(kept, field, f"it is misplaced at {where.line}; {_REMEDY}")
                yield Misplaced(kept, member)


def _walk(document: Place) -> Iterator[tuple[Place, str | None]]:
    """Each value with the member that it stands under. One that members share by an anchor is of them all."""
    waiting: list[tuple[Place, str | None]] = [(document, None)]
    seen: dict[yaml.Node, str | None] = {}
    while waiting:
        place, member = waiting.pop()
        if _MEMBER.fullmatch(place.path):
            member = _texts(place).get("name")
        if place.node in seen:
            if seen[place.node] in (None, member):
                continue
            member = None
        seen[place.node] = member
        yield place, member
        listed = isinstance(place.node, yaml.SequenceNode)
        inner = list(place.each()) if listed else [value for _, value in _pairs(place)]
        waiting += [(one, member) for one in reversed(inner)]


def _entries(place: Place) -> Iterator[tuple[str, str, Place]]:
    """What could be a label in one value: a key, `piriscale:` with keys below, an `env` entry, or KEY=VALUE."""
    yield from ((key, text, place) for key, text in _ASSIGNMENT.findall(place.scalar))
    for key, value in _pairs(place):
        if letters(key) == letters(OURS):
            yield from ((OURS + name, one.scalar, one) for name, one in _pairs(value))
        elif key == "name" and value.scalar.startswith(OURS) and "value" in (texts := _texts(place)):
            yield value.scalar, texts["value"], value
        else:
            yield key, value.scalar, value


def _pairs(place: Place) -> Iterator[tuple[str, Place]]:
    for key, value in place.node.value if isinstance(place.node, yaml.MappingNode) else ():
        if isinstance(key, yaml.ScalarNode):
            yield key.value, replace(place, path=f"{place.path}.{key.value}".lstrip("."), node=value)


def _texts(place: Place) -> dict[str, str]:
    return {key: value.scalar for key, value in _pairs(place)}


def models_of_package(document: Place) -> list[str]:
    """The names in a Package's `spec.models`. A mistake there stops nothing."""
    return list(dict.fromkeys(member for place, member in _walk(document) if member and "models[" in place.path))
