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
    assert waits_s(node) == {"camera": 0, "radar": 1}
