"""A peak that begins during a call to Podman can be killed. So calls wait for a quiet node, and are kept apart."""

import pytest

from schemas.limits import Limits
from tests.node_agent.watcher.node import Node


def after_peaks(*names):
    node = Node()
    for name in names:
        node.add(name)
        assert node.grow(name, 60, 400)
    return node


def waits_s(node):
    parts = node.agent.instant_parts(dict.fromkeys(node.members, Limits()))
    return pytest.approx({name: part.waits_s for name, part in parts.items()}, abs=0.2)


def test_a_single_raise_is_recorded_after_five_seconds():
    assert waits_s(after_peaks("maps")) == {"maps": 5}


def test_the_raises_of_several_containers_wait_longer_and_are_recorded_in_turn():
    node = after_peaks("maps", "camera", "radar")
    assert waits_s(node) == {"maps": 10, "camera": 11, "radar": 12}
    node.run(10)
    node.claim("maps", memory_limit=128)
    node.release("maps", memory_limit=128)
    assert waits_s(node) == {"camera": 1, "radar": 2}


@pytest.mark.parametrize(("loads", "waits"), [((700, 0), 0), ((700, 550), 5)])
def test_nothing_is_recorded_while_the_services_need_most_of_the_cpu(loads, waits):
    node = Node()
    for name, load in zip("ab", loads, strict=True):
        node.add(name).load = load
    node.run(10)
    assert waits_s(node).expected["a"] == pytest.approx(waits, abs=1.5)
    node.run(21)
    assert waits_s(node).expected["a"] == 0


def test_the_calls_for_services_that_stay_busy_are_kept_apart_too():
    node = Node()
    for name in "ab":
        node.add(name).load = 700
    node.run(29)
    assert waits_s(node) == {"a": 1.2, "b": 2.2}
