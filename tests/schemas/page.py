"""Writes components/docs/messages.md, the contract as a page for people, to the standard output."""

import json
import re
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from typing import Any, Final

from schemas.documents import document
from schemas.topics import TOPICS, Role, Topic

_COMMON: Final = ("v", "id", "ts", "source")
_RECURS_FROM: Final = 3
_EACH: Final = frozenset(Role) - {Role.CLI, Role.APPLICATION, Role.ANYONE}
_WITH_THE_AGENT: Final = ("node/{node}/update", "node/{node}/status/", "node/{node}/permit/")
"""Others may use these topics too, but an action or a retained state serves them better."""

_OPEN: Final = [topic for topic in TOPICS if not topic.template.startswith(_WITH_THE_AGENT)]
PUBLISHED: Final = [topic for topic in _OPEN if topic.writers & {Role.APPLICATION, Role.CLI}]
READ: Final = [topic for topic in _OPEN if Role.ANYONE in topic.readers]
INTERNAL: Final = [topic for topic in TOPICS if topic not in (*PUBLISHED, *READ)]
ELSEWHERE: Final = {
    "Bottleneck": "scripting.md#why",
    "OwnPolicy": "reference.md#labels",
    "Reason": "reference.md#reasons",
    "RejectReason": "reference.md#dead-letters",
    "SyncState": "architecture.md#synchronization",
}
"""The types that another page explains."""

_PAGE: Final = """\
# Messages

<!-- Made by `python -m tests.schemas.page` from the package `schemas`; not to be edited by hand. -->

This page has the payloads that your programs [publish](#what-a-program-publishes) or
[read](#what-a-program-reads), and lists [the other topics](#between-the-components).
[asyncapi.yaml](../../schemas/asyncapi.yaml), which `piriscale schema` prints, has every field of every message.
A client needs only MQTT 3.1.1.

## How a message is read

- It is a MessagePack map, or JSON if the first byte is `{` or white space. JSON is answered in JSON.
- It must keep [the limits of input](reference.md#limits-of-input), and have no NaN, binary values or extensions.
  [An application's metrics](metrics.md#what-is-read) are read more leniently.
- Fields that are part of the topic are not listed here, and may be left out. A body that contradicts its topic is
  refused.
- An unknown field is ignored, but an unknown limit is refused (`UNSUPPORTED`).
- A field that lists its words accepts no other.
- A request with a bad value is answered if its ids are valid. Anything else that is unusable is reported on
  `deadletter/{component}`.
- An empty payload deletes a retained message.
- CPU is in millicores, and memory in MiB. Absent values are left out, and are never null.
- Fields may be added. To rename or remove one, or to change its meaning, takes a new `v`.

A field in **bold** is required on input. Every message also has these fields:
"""


def as_markdown() -> str:
    """The contract as a Markdown page."""
    parts = document()["components"]
    schemas = _with_words(parts["schemas"], parts["schemas"])
    shown = _reachable(schemas, [topic.message.__name__ for topic in (*PUBLISHED, *READ)])
    recurring = _recurring(shown)
    lines = [_PAGE, *_fields(schemas[TOPICS[0].message.__name__], {}, _COMMON), ""]
    lines += ["## Recurring fields", "", "Below, these are only named.", ""]
    lines += [*(f"- `{name}` {meaning}" for name, meaning in sorted(recurring.items())), ""]
    lines += ["## What a program publishes", ""]
    lines += ["Only [the owner](deployment.md#who-may-do-what) may publish anything but metrics.", ""]
    for topic in (*PUBLISHED, *READ):
        name = topic.message.__name__
        lines += ["## What a program reads", ""] if topic is READ[0] else []
        lines += _section(topic, parts["messages"][name], schemas[name], recurring)
    lines += ["## Parts of messages", ""]
    for name in sorted(shown.keys() - parts["messages"].keys()):
        lines += [f"### {name}", "", shown[name]["description"], "", *_fields(shown[name], recurring), ""]
    lines += ["## Between the components", "", "| topic | message | from | to |", "|---|---|---|---|"]
    lines += [
        f"| {_address(one)} | {one.message.__name__} | {_roles(one.writers)} | {_roles(one.readers)} |"
        for one in INTERNAL
    ]
    return "\n".join([*lines, ""])


def _with_words(schema: Any, schemas: Mapping[str, Any]) -> Any:
    """The schema in which each field of an enum lists its words itself, unless another page explains them."""
    if isinstance(schema, list):
        return [_with_words(one, schemas) for one in schema]
    if not isinstance(schema, dict):
        return schema
    name = schema.get("$ref", "").rpartition("/")[2]
    if name and name not in ELSEWHERE and "enum" in schemas[name]:
        return {**schema, "words": schemas[name]["enum"]}
    return {key: _with_words(value, schemas) for key, value in schema.items()}


def _reachable(schemas: Mapping[str, Any], messages: Iterable[str]) -> dict[str, Any]:
    """These messages, and the parts of them that get a section."""
    names = list(messages)
    for name in names:
        used = set(re.findall(r'"\$ref": "[^"]*/(\w+)"', json.dumps(schemas[name])))
        names += sorted(one for one in used - {*names, *ELSEWHERE} if "enum" not in schemas[one])
    return {name: schemas[name] for name in names}


def _recurring(schemas: Mapping[str, Any]) -> dict[str, str]:
    """The most frequent meaning of each field that several types have."""
    fields = (one for schema in schemas.values() for one in schema.get("properties", {}).items())
    counts = Counter((name, _meaning(field)) for name, field in fields if name not in _COMMON)
    return dict(one for one, count in reversed(counts.most_common()) if count >= _RECURS_FROM)


def _section(
    topic: Topic, message: Mapping[str, Any], schema: Mapping[str, Any], recurring: Mapping[str, str]
) -> Iterator[str]:
    (example,) = message["examples"]
    needed = {name for name, field in topic.message.model_fields.items() if field.is_required()}
    implied = {*_COMMON, *topic.fields}
    payload = {
        name: value
        for name, value in example["payload"].items()
        if name not in topic.fields and (name in needed or name not in implied)
    }
    yield f"### {topic.message.__name__}\n"
    yield _address(topic) + (f" · from {_roles(topic.writers)}\n" if topic in READ else "\n")
    yield " ".join(part for part in (message["summary"], message.get("description", "")) if part) + "\n"
    for base in (one.message for one in TOPICS if one is not topic and issubclass(topic.message, one.message)):
        implied |= base.model_fields.keys()
        yield f"- all fields of [{base.__name__}](#{base.__name__.lower()})"
    yield from _fields(schema, recurring, [field for field in schema["properties"] if field not in implied])
    yield f"\n```json\n{json.dumps(payload, ensure_ascii=False, separators=(', ', ':'))}\n```\n"


def _address(topic: Topic) -> str:
    return f"`{topic.template}` · QoS {topic.qos}{', retained' if topic.retained else ''}"


def _fields(
    schema: Mapping[str, Any], recurring: Mapping[str, str], shown: Iterable[str] | None = None
) -> list[str]:
    named, explained = [], []
    for name in schema["properties"] if shown is None else shown:
        meaning = _meaning(schema["properties"][name])
        written = f"**`{name}`**" if name in schema.get("required", []) else f"`{name}`"
        if recurring.get(name) == meaning:
            named.append(written)
        else:
            explained.append(f"- {written} {meaning}")
    return [f"- [recurring](#recurring-fields): {', '.join(named)}", *explained] if named else explained


def _meaning(field: Mapping[str, Any]) -> str:
    return f"{_type(field)}: {field['description']}"


def _type(field: Mapping[str, Any]) -> str:
    """The type of a field in a few words, with its default if that is informative."""
    default = field.get("default")
    suffix = f" (default `{default}`)" if default and not isinstance(default, dict | list) else ""
    if "words" in field:
        return "one of " + ", ".join(f"`{word}`" for word in field["words"]) + suffix
    if "$ref" in field:
        name = field["$ref"].rsplit("/", 1)[-1]
        return f"[{name}]({ELSEWHERE.get(name, '#' + name.lower())})"
    if "allOf" in field:
        return _type(field["allOf"][0]) + suffix
    if "anyOf" in field:
        return " or ".join(map(_type, field["anyOf"]))
    if "const" in field:
        return f"`{field['const']}`"
    if field["type"] == "array":
        return f"list of {_type(field['items'])}"
    if field["type"] == "object":
        inner = field.get("additionalProperties")
        return f"map of {_type(inner)}" if isinstance(inner, dict) else "map"
    return f"{field['type']}{suffix}"


def _roles(roles: AbstractSet[Role]) -> str:
    each, roles = roles >= _EACH, roles - {Role.ANYONE}
    return ", ".join([*(["each component"] if each else []), *sorted(roles - _EACH if each else roles)])


if __name__ == "__main__":
    sys.stdout.write(as_markdown())
