"""Writes components/docs/messages.md, the contract as a page for people, to the standard output."""

import json
import sys
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from typing import Any, Final

from schemas.documents import document
from schemas.enums import Reason
from schemas.topics import TOPICS, Role, Topic

_COMMON: Final = ("v", "id", "ts", "source")
_RECURS_FROM: Final = 3
_EACH: Final = frozenset(Role) - {Role.CLI, Role.APPLICATION, Role.ANYONE}

_PAGE: Final = """\
# Messages

<!-- Made by `python -m tests.schemas.page` from the package `schemas`; not to be edited by hand. -->

Every message with its topic, its fields and an example. [asyncapi.yaml](../../schemas/asyncapi.yaml) has the same
for machines. A client in any language needs nothing else, and MQTT 3.1.1 is enough.

## How a message is read

- It is a MessagePack map, or JSON if the first byte is `{` or white space. JSON is answered in JSON.
- It has at most 128 KiB and 16 levels, and no NaN, binary values or extensions.
  [An application's metrics](metrics.md#what-is-read) are read more leniently.
- Fields that are part of the topic are not listed here, and may be left out. A body that contradicts its topic is
  refused.
- An unknown field is ignored, but an unknown limit is refused (`UNSUPPORTED`).
- A request with a bad value is answered if its ids are valid. Anything else that is unusable is reported on
  `deadletter/{component}`.
- An empty payload deletes a retained message.
- CPU is in millicores, memory in MiB. Absent values are left out, never null. A limit that is absent in `target`
  or `desired` is not asked for. In `actual` it is unlimited. Without `actual` the limits are not known.
- `anyone` is any client that the [access rules](brokers.md#the-rights-of-each-identity) allow.
  The generated rules allow none.
- Fields may be added. To rename or remove one, or to change its meaning, takes a new `v`.

A field in **bold** is required on input. Every message also has these fields:
"""


def as_markdown() -> str:
    """The contract as a Markdown page."""
    parts = document()["components"]
    schemas = parts["schemas"]
    recurring = _recurring(schemas)
    lines = [_PAGE, *_fields(schemas[TOPICS[0].message.__name__], {}, _COMMON), ""]
    lines += ["## Recurring fields", "", "Below, these are only named.", ""]
    lines += [*(f"- `{name}` {meaning}" for name, meaning in sorted(recurring.items())), ""]
    for topic in TOPICS:
        name = topic.message.__name__
        lines += _section(topic, parts["messages"][name], schemas[name], recurring)
    shared = {name: schema for name, schema in schemas.items() if name not in parts["messages"]}
    lines += ["## Parts of messages", ""]
    for name, schema in shared.items():
        if "enum" not in schema:
            lines += [f"### {name}", "", schema.get("description", ""), "", *_fields(schema, recurring), ""]
    lines += ["## Enums", "", "Any other value is refused.", ""]
    for name, schema in shared.items():
        if "enum" in schema:
            words = ", ".join(f"`{word}`" for word in schema["enum"])
            table = _reasons() if name == Reason.__name__ else [words]
            lines += [f"### {name}", "", schema["description"], "", *table, ""]
    return "\n".join(lines)


def _recurring(schemas: Mapping[str, Any]) -> dict[str, str]:
    """The most frequent meaning of each field that several types have."""
    fields = (one for schema in schemas.values() for one in schema.get("properties", {}).items())
    counts = Counter((name, _meaning(field)) for name, field in fields if name not in _COMMON)
    return dict(one for one, count in reversed(counts.most_common()) if count >= _RECURS_FROM)


def _reasons() -> Iterator[str]:
    for one in Reason:
        yield f"- `{one}`: {one.short}{'; a failed update is retried' if one.retried else ''}"
    yield "\nThe [reference](reference.md#reasons) has the remedies."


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
    retained = ", retained" if topic.retained else ""
    yield f"## {topic.message.__name__}\n"
    yield f"`{topic.template}` · QoS {topic.qos}{retained} · {_roles(topic.writers)} → {_roles(topic.readers)}\n"
    yield " ".join(part for part in (message["summary"], message.get("description", "")) if part) + "\n"
    for base in (one.message for one in TOPICS if one is not topic and issubclass(topic.message, one.message)):
        implied |= base.model_fields.keys()
        yield f"- all fields of [{base.__name__}](#{base.__name__.lower()})"
    yield from _fields(schema, recurring, [field for field in schema["properties"] if field not in implied])
    yield f"\n```json\n{json.dumps(payload, ensure_ascii=False, separators=(', ', ':'))}\n```\n"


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
    suffix = f" (`{default}`)" if default and not isinstance(default, dict | list) else ""
    if "$ref" in field:
        name = field["$ref"].rsplit("/", 1)[-1]
        return f"[{name}](#{name.lower()})"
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
    each = roles >= _EACH
    return ", ".join([*(["each component"] if each else []), *sorted(roles - _EACH if each else roles)])


if __name__ == "__main__":
    sys.stdout.write(as_markdown())
