"""Which memory preallocation leaves free for the next raise."""

from components.policy_manager.rules import next_raise
from schemas.instant import MemoryBounds
from tests.policy_manager.rules.given import (
    NOW,
    bounds,
    case,
    facts,
    memory_at,
    node,
    table,
    workload,
)

MOVED = [bounds(memory=MemoryBounds())]
"""The agent raises and lowers the limit."""
ONLY_RAISED = [bounds()]
"""The permit does not let the agent lower it."""


@table(
    case("steady usage needs none", {}),
    case("fast growth needs one step", {"nav": 100}, fills_memory_at=NOW),
    case("an instant raise needs one step", {"nav": 100}, permitted=ONLY_RAISED),
    case("the step ends at the maximum", {"nav": 50}, permitted=[bounds(most=150)]),
    case(
        "the step starts from the demand", {"nav": 100}, permitted=ONLY_RAISED, memory=memory_at(300), demand=100
    ),
    case("an observed workload needs none", {}, fills_memory_at=NOW, policy={"observe": True}),
    case("an agent that takes unused memory itself needs none", {}, fills_memory_at=NOW, permitted=MOVED),
)
def test_the_room_that_is_kept_for_the_next_raise(given, expected):
    permitted, demand = given.pop("permitted", ()), given.pop("demand", None)
    nav = workload(**given)
    planned = {nav: facts(memory=given["memory"])} if demand else {}
    assert next_raise.next_raises(node(nav, permitted=permitted), planned, {nav: demand}, NOW) == expected
