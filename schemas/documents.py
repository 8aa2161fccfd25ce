"""The contract as documents: AsyncAPI 3.0 for machines, Markdown for people. `piriscale schema` prints them.

They are made from the registry of topics, the message types, and `contract.yaml`, which adds the rest.
"""

import json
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
_EACH: Final = frozenset(Role) - {Role.CLI, Role.APPLICATION, Role.ANYONE}

_PAGE: Final = """\
# Messages

<!-- Made by `piriscale schema --markdown` from the code beside it; not to be edited by hand. -->

This page lists every message with its topic, its fields and an example. The [README](README.md) explains how
messages are read, and has the table of topics. [asyncapi.yaml](asyncapi.yaml) has the same for machines.

A field in **bold** is required on input. Fields that are part of the topic are not listed, and may be left out of
the body. Every message also has these fields:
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
    lines = [_PAGE, *_fields(schemas[_name(TOPICS[0])], _COMMON), ""]
    for topic in TOPICS:
        lines += _section(topic, parts["messages"][_name(topic)], schemas[_name(topic)])
    shared = {name: schema for name, schema in schemas.items() if name not in parts["messages"]}
    lines += ["## Parts of messages", ""]
    for name, schema in shared.items():
        if "enum" not in schema:
            lines += [f"### {name}", "", schema.get("description", ""), "", *_fields(schema), ""]
    lines += ["## Enums", "", "Any other value is refused.", ""]
    for name, schema in shared.items():
        if "enum" in schema:
            words = ", ".join(f"`{word}`" for word in schema["enum"])
            table = _reasons() if name == Reason.__name__ else [words]
            lines += [f"### {name}", "", schema["description"], "", *table, ""]
    return "\n".join(lines)


def _reasons() -> Iterator[str]:
    yield "| reason | means | a failed update is retried |"
    yield "|---|---|---|"
    for one in Reason:
        yield f"| [`{one}`](reasons.md#{one.lower()}) | {one.short} | {'yes' if one.retried else ''} |"


def _section(topic: Topic, message: Mapping[str, Any], schema: Mapping[str, Any]) -> Iterator[str]:
    (example,) = message["examples"]
    needed = {name for name, field in topic.message.model_fields.items() if field.is_required()}
    payload = {name: value for name, value in example["payload"].items() if name in needed or name not in _COMMON}
    shown = [field for field in schema["properties"] if field not in (*_COMMON, *topic.fields)]
    retained = ", retained" if topic.retained else ""
    yield f"## {_name(topic)}\n"
    yield f"`{topic.template}` · QoS {topic.qos}{retained} · {_roles(topic.writers)} → {_roles(topic.readers)}\n"
    yield " ".join(part for part in (message["summary"], message.get("description", "")) if part) + "\n"
    yield from _fields(schema, shown)
    yield f"\n`{example['summary']}`\n```json\n{json.dumps(payload, ensure_ascii=False)}\n```\n"


def _fields(schema: Mapping[str, Any], shown: Iterable[str] | None = None) -> Iterator[str]:
    yield "| field | is | meaning |"
    yield "|---|---|---|"
    for name in schema["properties"] if shown is None else shown:
        field = schema["properties"][name]
        written = f"**{name}**" if name in schema.get("required", []) else name
        meaning = field["description"].replace("schemas/reasons.md", "[reasons](reasons.md)")
        yield f"| {written} | {_type(field)} | {meaning} |"


def _type(field: Mapping[str, Any]) -> str:
    """The type of a field in a few words, with its default if that is informative."""
    default = field.get("default")
    suffix = f" (`{default}`)" if default and not isinstance(default, dict | list) else ""
    if "$ref" in field:
        name = field["$ref"].rsplit("/", 1)[-1]
        return f"[{name}](#{name.lower()})"
    if "allOf" in field:
        return _type(field["allOf"][0]) + suffix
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
