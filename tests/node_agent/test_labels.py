"""What is said beside a container: its labels, as its agent tells them."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from components.common.labelled import policy_for, thresholds_for
from components.common.settings import Settings
from components.node_agent.labels import _READ, LABELS_MAX, own_policy
from schemas.enums import Reason
from schemas.labels import OwnPolicy
from schemas.limits import Limits
from tests.node_agent.driver import Driver

ALL = {
    "piriscale.enabled": "true",
    "piriscale.latency-ms": "180",
    "piriscale.cpu-min": "0.5",
    "piriscale.cpu-max": "2000m",
    "piriscale.memory-min": "64Mi",
    "piriscale.memory-max": "1Gi",
    "piriscale.factor": "1.5",
    "piriscale.priority": "80",
}


def test_each_label_is_read_as_people_write_quantities() -> None:
    assert own_policy({**ALL, "org.other": "x", "io.pullpiri.annotations.model": "m"}) == OwnPolicy(
        enabled=True,
        latency_ms=180,
        cpu_min=500,
        cpu_max=2000,
        memory_min=64,
        memory_max=1024,
        factor=1.5,
        priority=80,
    )


def test_without_a_label_of_ours_nothing_is_said() -> None:
    assert own_policy({"org.other": "x"}) is None


@pytest.mark.parametrize(
    ("label", "text", "why"),
    [
        ("piriscale.enabled", "no", '"true" nor "false"'),
        ("piriscale.latency-ms", "soon", "not a number above 0"),
        ("piriscale.latency-ms", "nan", "not a number above 0"),
        ("piriscale.latency-ms", "-1", "not a number above 0"),
        ("piriscale.cpu-max", "lots", "not a CPU quantity"),
        ("piriscale.cpu-max", "1m", "at least 10m"),
        ("piriscale.cpu-max", "99999999999999", "at most"),
        ("piriscale.memory-max", "", "not a memory quantity"),
        ("piriscale.factor", "1", "not a number above 1"),
        ("piriscale.priority", "101", "not a whole number from 0 to 100"),
        ("piriscale.priority", "-1", "not a whole number from 0 to 100"),
        ("piriscale.priority", "1.5", "not a whole number from 0 to 100"),
        ("piriscale.cpus-max", "2", "no such label; there are piriscale.enabled"),
    ],
)
def test_one_that_cannot_be_read_is_told_and_says_nothing(label: str, text: str, why: str) -> None:
    told = own_policy({label: text, "piriscale.cpu-min": "100m"})
    assert told is not None
    assert why in (told.unreadable or {})[label]
    assert told.model_copy(update={"unreadable": None}) == OwnPolicy(cpu_min=100)


@given(st.dictionaries(st.sampled_from(list(_READ)), st.from_regex(r"\A[0-9]{1,22}(\.[0-9]+)?(m|Mi|Gi)?\Z")))
def test_no_number_in_a_label_stops_the_agent_or_a_policy(labels: dict[str, str]) -> None:
    own = own_policy(labels)
    assert policy_for(Settings(), "app", own).factor > 1
    assert (thresholds_for(Settings(), "app", own) is None) is (own is None or own.latency_ms is None)


def test_a_least_above_the_most_is_ignored() -> None:
    told = own_policy({"piriscale.cpu-min": "2", "piriscale.cpu-max": "1"})
    assert told == OwnPolicy(cpu_max=1000, unreadable={"piriscale.cpu-min": "above piriscale.cpu-max"})


def test_they_are_bounded() -> None:
    told = own_policy({f"piriscale.{'x' * 200}{number}": "y" * 100_000 for number in range(1000)})
    assert told is not None
    assert len(told.unreadable or {}) == LABELS_MAX
    assert len(told.model_dump_json()) < 10_000


def test_what_commands_a_terminal_is_told_escaped() -> None:
    told = own_policy({"piriscale.\x1b[2J": "x", "piriscale.factor": "\x1b[2J"})
    assert told is not None
    assert all(text.isprintable() for pair in (told.unreadable or {}).items() for text in pair)


def test_the_agent_tells_them_with_the_container() -> None:
    driver = Driver()
    driver.runtime.add("app", Limits(cpu_limit=200), labels=ALL)
    driver.start()
    policy = driver.snapshot.containers[0].policy
    assert policy is not None
    assert policy.latency_ms == 180


def test_what_is_not_to_be_touched_is_not_touched_whoever_asks() -> None:
    driver = Driver()
    driver.runtime.add("app", Limits(cpu_limit=200), labels={"piriscale.enabled": "false"})
    driver.start()
    reply = driver.update(driver.request(cpu_limit=400))
    assert (reply.success, reply.reason) == (False, Reason.UNSUPPORTED)
    assert "piriscale.enabled=false" in reply.message
    assert driver.limits().cpu_limit == 200
