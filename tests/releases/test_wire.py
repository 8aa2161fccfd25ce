"""Every message that one side can publish, the other can read. This is judged by the schemas, not by samples."""

import operator

import pytest

from tests.releases.release import OURS

pytestmark = pytest.mark.slow

BOUNDS = {
    **dict.fromkeys(("maximum", "exclusiveMaximum", "maxLength", "maxItems", "maxProperties"), operator.le),
    **dict.fromkeys(("minimum", "exclusiveMinimum", "minLength", "minItems"), operator.ge),
    "pattern": operator.eq,
}
"""How the writer's bound must compare with the reader's."""


def refused(writer, reader, where, writer_parts=None, reader_parts=None):
    """What the JSON Schema `writer` allows and `reader` refuses."""
    parts = (writer.get("$defs", writer_parts), reader.get("$defs", reader_parts))
    accepted = _options(reader, parts[1])
    for written in _options(writer, parts[0]):
        yield from min((list(_refused(written, one, where, parts)) for one in accepted), key=len)


def _options(schema, parts):
    if "$ref" in schema:
        return _options(parts[schema["$ref"].rpartition("/")[2]], parts)
    if "anyOf" in schema:
        return [option for one in schema["anyOf"] for option in _options(one, parts)]
    return [] if schema.get("type") == "null" else [schema]  # null is never sent


def _refused(writer, reader, where, parts):
    if reader.get("type") not in (None, writer.get("type"), "number" if writer.get("type") == "integer" else None):
        yield f"{where} is {writer.get('type')}, not {reader['type']}"
        return
    if allowed := _values(reader):
        yield from (f"{where} may be {one}" for one in _values(writer) or ["anything"] if one not in allowed)
    for bound, within in BOUNDS.items():
        if bound in reader and not (bound in writer and within(writer[bound], reader[bound])):
            yield f"{where}: {bound} is {writer.get(bound)}, not {reader[bound]}"
    for inner in ("items", "propertyNames", "additionalProperties"):
        if isinstance(writer.get(inner), dict) and isinstance(reader.get(inner), dict):
            yield from refused(writer[inner], reader[inner], f"{where}[]", *parts)
    yield from _refused_fields(writer, reader, where, parts)


def _values(schema):
    return [schema["const"]] if "const" in schema else schema.get("enum")


def _refused_fields(writer, reader, where, parts):
    written, read = writer.get("properties", {}), reader.get("properties", {})
    for name, field in written.items():
        if name in read:
            yield from refused(field, read[name], f"{where}.{name}", *parts)
        elif reader.get("additionalProperties") is False:
            yield f"{where}.{name} is unknown"
    for name in reader.get("required", ()):
        if name not in written or written[name].get("default", "") is None:
            yield f"{where}.{name} may be missing"


def fields(schema):
    models = {"": schema, **schema.get("$defs", {})}.values()
    return {(model["title"], name) for model in models for name in model.get("properties", model.get("enum", ()))}


@pytest.fixture(scope="module")
def ours():
    return OURS.probe("topics")


def test_ours_has_every_topic_field_and_value_of_a_release_and_reads_all_that_it_can_publish(release, ours):
    faults = []
    for template, theirs in release.probe("topics").items():
        now = ours[template]
        assert (now["qos"], now["retained"]) == (theirs["qos"], theirs["retained"]), template
        faults += [f"{template}: {one} is gone" for one in fields(theirs["schema"]) - fields(now["schema"])]
        faults += refused(theirs["schema"], now["schema"], template)
    assert not faults, "\n".join(faults)


def test_a_mixable_release_reads_all_that_ours_can_publish(mixable, ours):
    theirs = mixable.probe("topics")
    faults = [fault for one in theirs for fault in refused(ours[one]["schema"], theirs[one]["schema"], one)]
    assert not faults, "\n".join(faults)


def test_the_first_release_does_not_which_is_why_it_has_an_order_of_upgrading(first, ours):
    theirs = first.probe("topics")
    faults = [fault for one in theirs for fault in refused(ours[one]["schema"], theirs[one]["schema"], one)]
    assert "node/{node}/actual.containers[].actual.pids_limit is unknown" in faults
    assert "scaling/status.cause.type may be LEND" in faults
