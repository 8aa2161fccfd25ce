"""The generated page of messages is complete and current."""

import re
from pathlib import Path
from typing import Any

import pytest
import yaml

import schemas
from schemas.documents import document
from schemas.topics import TOPICS, Role
from tests.schemas.page import ELSEWHERE, as_markdown

HERE = Path(str(schemas.__file__)).parent
PAGE = Path(__file__).parents[2] / "components" / "docs" / "messages.md"
SHAPES: dict[str, Any] = document()["components"]["schemas"]
GENERATED = as_markdown()


def test_the_page_of_messages_is_current() -> None:
    assert PAGE.read_text("utf-8") == GENERATED, f"run: python -m tests.schemas.page > {PAGE}"


def test_the_page_of_messages_tells_every_topic() -> None:
    assert [topic.template for topic in TOPICS if f"`{topic.template}` · QoS {topic.qos}" not in GENERATED] == []


def test_the_page_of_messages_explains_every_topic_that_a_program_uses():
    """Only an agent's own interface is left to the AsyncAPI document, though other clients may use it."""
    outsiders = {Role.APPLICATION, Role.ANYONE}
    open_ones = {one.message.__name__ for one in TOPICS if outsiders & {*one.writers, *one.readers}}
    left_out = (open_ones | {"SignedAction", "ScalingControl", "VehicleMode"}) - explained()
    assert left_out == {"UpdateRequest", "UpdateReply", "StatusRequest", "StatusReply", "PermitStatus"}


def explained():
    return set(re.findall(r"^### (\w+)$", GENERATED, re.MULTILINE))


def test_the_page_of_messages_has_every_meaning_of_those_and_a_recurring_one_once():
    in_topics = {name for topic in TOPICS for name in topic.fields}
    fields = [one for shape in explained() for one in SHAPES[shape]["properties"].items()]
    meanings = [field["description"] for name, field in fields if name not in in_topics]
    assert {one for one in meanings if one not in GENERATED} == set()
    assert GENERATED.count(SHAPES["ScalingStatus"]["properties"]["workload_id"]["description"]) == 1


def test_the_manual_explains_every_type_that_those_use():
    used = set(re.findall(r"#/components/schemas/(\w+)", str([SHAPES[shape] for shape in explained()])))
    assert {name for name in used - explained() if "enum" not in SHAPES[name]} == {"OwnPolicy"}
    for name in used:
        text = (PAGE.parent / ELSEWHERE.get(name, PAGE.name).partition("#")[0]).read_text("utf-8")
        words = SHAPES[name].get("enum", ())
        assert [word for word in words if f"`{word}`" not in text and f"### {word}\n" not in text] == []


def test_every_field_has_a_meaning() -> None:
    blank = [
        f"{name}.{field}"
        for name, schema in SHAPES.items()
        for field, told in schema.get("properties", {}).items()
        if not told.get("description")
    ]
    assert blank == [], "say it at the field, or in schemas/contract.yaml"


def test_no_meaning_is_left_over() -> None:
    told = {
        (f"{name}.{field}", field, schema["properties"][field]["description"])
        for name, schema in SHAPES.items()
        for field in schema.get("properties", {})
    }
    meanings = yaml.safe_load((HERE / "contract.yaml").read_text("utf-8"))["meanings"]
    used = {key for key, text in meanings.items() if any(key in one[:2] and one[2] == text for one in told)}
    assert set(meanings) - used == set()


@pytest.mark.parametrize(
    ("shape", "field", "unit"),
    [
        ("Limits", "cpu_limit", "millicores"),
        ("Limits", "memory_limit", "MiB"),
        ("Amount", "cpu", "millicores"),
        ("Amount", "memory", "MiB"),
    ],
)
def test_a_quantity_names_its_unit(shape, field, unit):
    assert unit in SHAPES[shape]["properties"][field]["description"]
