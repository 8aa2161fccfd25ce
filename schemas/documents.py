"""The contract as documents: AsyncAPI 3.0 for machines, Markdown for people. `piriscale schema` prints them.

They are made from the registry of topics, the message types, and `contract.yaml`, which adds the rest.
"""

import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from importlib.resources import files
from typing import Any, Final

import yaml
from pydantic.json_schema import models_json_schema

from schemas.codec import pack
from schemas.enums import Reason
from schemas.message import Reply, Request, Wire
from schemas.topics import FIELD_OF_PLACEHOLDER, TOPICS, Role, Topic, lookup

_COMMON: Final = ("v", "id", "ts", "source")
_RECURS_FROM: Final = 3
_EACH: Final = frozenset(Role) - {Role.CLI, Role.APPLICATION, Role.ANYONE}

_PAGE: Final = """\
# Messages

<!-- Made by `piriscale schema --markdown` from the package `schemas`; not to be edited by hand. -->

Every message with its topic, its fields and an example. [asyncapi.yaml](../../schemas/asyncapi.yaml) has the same
for machines. A client in any language needs nothing else, and MQTT 3.1.1 is enough.

## How a message is read

- It is a MessagePack map, or JSON if the first byte is `{` or white space. JSON is answered in JSON.
- It has at most 128 KiB and 16 levels, and no NaN, binary values or extensions.
  [An application's metrics](../monitoring_server/README.md#what-is-read) are read more leniently.
- Fields that are part of the topic are not listed here, and may be left out. A body that contradicts its topic is
  refused.
- An unknown field is ignored, but an unknown limit is refused (`UNSUPPORTED`).
- A request with a bad value is answered if its ids are valid. Anything else that is unusable is reported on
  `deadletter/{component}`.
- An empty payload deletes a retained message.
- CPU is in millicores, memory in MiB. Absent values are left out, never null. A limit that is absent in `target`
  or `desired` is not asked for. In `actual` it is unlimited. Without `actual` the limits are not known.
- `anyone` is any client that the [access rules](../../broker/README.md#who-may-do-what) allow.
  The generated rules allow none.
- Fields may be added. To rename or remove one, or to change its meaning, takes a new `v`.

A field in **bold** is required on input. Every message also has these fields:
"""


def document() -> dict[str, Any]:
    """The AsyncAPI document, as plain maps, lists, text and numbers."""
    written: dict[str, Any] = yaml.safe_load((files("schemas") / "contract.yaml").read_text("utf-8"))
    meanings, examples, parameters = (written.pop(name) for name in ("meanings", "examples", "parameters"))
    messages = {}
    for address, payload in examples.items():
        topic, _ = lookup(address) or (None, None)
        if topic is not None:
            messages[_name(topic)] = _message(topic, address, payload)
    operations = {
        f"{role}.{action}.{_name(topic)}": _operation(role, action, topic)
        for role in Role
        for action, parties in (("receive", "readers"), ("send", "writers"))
        for topic in TOPICS
        if role in getattr(topic, parties)
    }
    made = {
        **written,
        "channels": {_channel_id(topic): _channel(topic) for topic in TOPICS},
        "operations": operations,
        "components": {"parameters": parameters, "messages": messages, "schemas": _schemas(meanings)},
    }
    plain: dict[str, Any] = json.loads(json.dumps(made))  # enums become text, and nothing is shared
    return plain


def _name(topic: Topic) -> str:
    return topic.message.__name__


def _channel_id(topic: Topic) -> str:
    return _name(topic)[0].lower() + _name(topic)[1:]


def _ref(*path: str) -> dict[str, str]:
    return {"$ref": "#/" + "/".join(path)}


def _channel(topic: Topic) -> dict[str, Any]:
    placeholders = [level[1:-1] for level in topic.template.split("/") if level in FIELD_OF_PLACEHOLDER]
    parameters = {name: _ref("components", "parameters", name) for name in placeholders}
    return {
        "address": topic.template,
        "description": f"QoS {topic.qos}, {'retained' if topic.retained else 'not retained'}.",
        "messages": {_name(topic): _ref("components", "messages", _name(topic))},
        **({"parameters": parameters} if parameters else {}),
    }


def _operation(role: Role, action: str, topic: Topic) -> dict[str, Any]:
    mqtt = {"qos": topic.qos, "retain": topic.retained, "bindingVersion": "0.2.0"}
    answered_on = f"{topic.template.removesuffix('/get')}/reply"
    replies = [{"reply": _carried_by(one)} for one in TOPICS if one.template == answered_on]
    return {
        "action": action,
        **_carried_by(topic),
        "tags": [{"name": role}],
        "bindings": {"mqtt": mqtt},
        **(replies[0] if replies else {}),
    }


def _carried_by(topic: Topic) -> dict[str, Any]:
    channel = ("channels", _channel_id(topic))
    return {"channel": _ref(*channel), "messages": [_ref(*channel, "messages", _name(topic))]}


def _message(topic: Topic, address: str, payload: Mapping[str, Any]) -> dict[str, Any]:
    kind = topic.message
    summary, _, rest = (kind.__doc__ or "").partition("\n")
    message: dict[str, Any] = {
        "name": _name(topic),
        "summary": summary,
        "payload": _ref("components", "schemas", _name(topic)),
        "examples": [{"summary": address, "payload": payload}],
        "x-messagepack-hex": pack(payload, Wire.MSGPACK).hex(),
    }
    if rest.strip():
        message["description"] = " ".join(rest.split())
    own = "id" if issubclass(kind, Request) else "in_reply_to" if issubclass(kind, Reply) else "action_id"
    belongs_by = next((field for field in (own, "event_id") if field in kind.model_fields), None)
    if belongs_by is not None:
        message["correlationId"] = {"location": f"$message.payload#/{belongs_by}"}
    return message


def _schemas(meanings: Mapping[str, str]) -> dict[str, Any]:
    """The JSON Schemas (draft 7) of all payloads and their shared types, as they are on the wire."""
    _, found = models_json_schema(
        [(topic.message, "validation") for topic in TOPICS], ref_template="#/components/schemas/{model}"
    )
    schemas: dict[str, Any] = found["$defs"]
    for topic in TOPICS:
        schema = schemas[_name(topic)]
        del schema["properties"]["wire"]  # the receiver detects the format from the bytes
        needed = [field for field in schema.pop("required", []) if field not in topic.fields]
        if needed:
            schema["required"] = needed
    del schemas[Wire.__name__]
    for name, schema in schemas.items():
        for field, entry in schema.get("properties", {}).items():
            entry.setdefault("description", meanings.get(f"{name}.{field}", meanings.get(field, "")))
    return {name: _on_the_wire(schema) for name, schema in sorted(schemas.items())}


def _on_the_wire(schema: Any) -> Any:
    """The schema without null, which is never sent, and without titles, which only repeat the names."""
    if isinstance(schema, list):
        return [_on_the_wire(part) for part in schema]
    if not isinstance(schema, dict):
        return schema
    kept = {
        key: part
        for key, part in schema.items()
        if not (key == "title" and isinstance(part, str)) and not (key == "default" and part is None)
    }
    options = [option for option in kept.pop("anyOf", []) if option != {"type": "null"}]
    if len(options) == 1:
        kept = {**options[0], **kept}
    elif options:
        kept["anyOf"] = options
    if "$ref" in kept and len(kept) > 1:  # keys next to a `$ref` would be ignored
        kept["allOf"] = [{"$ref": kept.pop("$ref")}]
    if isinstance(kept.get("description"), str):
        kept["description"] = " ".join(kept["description"].split())
    return {key: _on_the_wire(part) for key, part in kept.items()}


def as_markdown() -> str:
    """The contract as a Markdown page."""
    parts = document()["components"]
    schemas = parts["schemas"]
    recurring = _recurring(schemas)
    lines = [_PAGE, *_fields(schemas[_name(TOPICS[0])], {}, _COMMON), ""]
    lines += ["## Recurring fields", "", "Below, these are only named.", ""]
    lines += [*(f"- `{name}` {meaning}" for name, meaning in sorted(recurring.items())), ""]
    for topic in TOPICS:
        lines += _section(topic, parts["messages"][_name(topic)], schemas[_name(topic)], recurring)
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
    yield f"## {_name(topic)}\n"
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
