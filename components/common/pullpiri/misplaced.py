"""Labels that stand where a document has none. Each is told, and one that protects still does."""

import re
from collections.abc import Collection, Iterator
from functools import cache
from typing import Final, NamedTuple

import yaml

from components.common.labels import LENGTH_MAX, OURS, own_policy
from components.common.labels.scope import restraints, with_warning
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

    @cache
    def meaning(key: str, text: str) -> tuple[bool, OwnPolicy | None]:
        """Whether this is one of our labels, and what it protects."""
        labels = own_policy({key: text})
        return labels is not None, restraints(labels) if labels is not None and protects else None

    for place, member, prefix in _walk(document):
        for key, text, where in _entries(place, prefix):
            is_label, kept = meaning(key, text)
            if where.node in read or not is_label:
                continue
            fate = "but it still protects" if kept else "so it is ignored"
            where.warn(f"{key!r} does not belong here, {fate}; {_REMEDY}")
            if kept:
                for field in kept.model_dump(exclude_none=True, exclude={"unreadable"}):
                    kept = with_warning(kept, field, f"it is misplaced at {where.line}; {_REMEDY}")
                yield Misplaced(kept, member)


def _walk(document: Place) -> Iterator[tuple[Place, str | None, str]]:
    """Each value with the member that it stands under, and the prefix that its keys have below `piriscale:`.

    A value that members share by an anchor belongs to all of them. So it is visited a second time, and no more.
    """
    waiting: list[tuple[Place, str | None, str]] = [(document, None, "")]
    seen: dict[tuple[yaml.Node, str], str | None] = {}
    names: dict[yaml.Node, str | None] = {}
    while waiting:
        place, member, prefix = waiting.pop()
        if _MEMBER.fullmatch(place.path):
            if place.node not in names:
                names[place.node] = _texts(place).get("name")
            member = names[place.node]
        if (place.node, prefix) in seen:
            if seen[place.node, prefix] in (None, member):
                continue
            member = None
        seen[place.node, prefix] = member
        yield place, member, prefix
        if isinstance(place.node, yaml.SequenceNode):
            inner = [(one, member, "") for one in place.each()]
        else:
            inner = [(value, member, OURS if _is_our_name(key) else "") for key, value in _pairs(place)]
        waiting += reversed(inner)


def _is_our_name(key: str) -> bool:
    return letters(key) == letters(OURS)


def _entries(place: Place, prefix: str) -> Iterator[tuple[str, str, Place]]:
    """What could be a label in one value: a key, a key below `piriscale:`, an `env` entry, or KEY=VALUE."""
    yield from ((key, text, place) for key, text in _ASSIGNMENT.findall(place.scalar))
    texts = _texts(place)
    for key, value in _pairs(place):
        if len(key) > LENGTH_MAX:
            continue
        if prefix:
            yield prefix + key, value.scalar, value
        if key == "name" and value.scalar.startswith(OURS) and "value" in texts:
            yield value.scalar, texts["value"], value
        elif not _is_our_name(key):
            yield key, value.scalar, value


def _pairs(place: Place) -> Iterator[tuple[str, Place]]:
    for key, value in place.node.value if isinstance(place.node, yaml.MappingNode) else ():
        if isinstance(key, yaml.ScalarNode):
            yield key.value, place.below(f".{key.value}", value)


def _texts(place: Place) -> dict[str, str]:
    return {key: value.scalar for key, value in _pairs(place)}


def models_of_package(document: Place) -> list[str]:
    """The names in a Package's `spec.models`. A mistake there stops nothing."""
    members = (member for place, member, _ in _walk(document) if member and "models[" in place.path)
    return list(dict.fromkeys(members))
