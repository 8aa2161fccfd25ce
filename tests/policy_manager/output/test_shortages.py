"""The words for a workload that gets less than it asks for."""

import pytest

from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT
from components.policy_manager.output.shortages import why_no_room
from tests.policy_manager.rules.given import facts, refuses


@pytest.mark.parametrize(
    ("attainable", "lacks"), [(300, 100), (840, 200)], ids=["a part fits", "a neighbour has taken some since"]
)
def test_it_says_how_much_is_missing(attainable, lacks):
    known = facts(refusal=refuses(CPU_LIMIT, attainable))
    assert why_no_room(Node("hpc-1"), known, CPU_LIMIT, 400).startswith(f"needs {lacks}m more CPU, ")
