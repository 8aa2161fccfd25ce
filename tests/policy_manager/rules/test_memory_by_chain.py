"""What the chain does about memory beside an older agent, and with `instant = false`."""

from components.policy_manager.inputs.record import MEMORY_LIMIT
from components.policy_manager.rules import memory_by_chain
from schemas.instant import MemoryBounds
from tests.policy_manager.rules.given import (
    MEMORY,
    NOW,
    bounds,
    case,
    facts,
    memory_at,
    node,
    table,
    using,
    workload,
)

MOVED = [bounds(memory=MemoryBounds())]
"""The agent raises and lowers the limit."""
ONLY_RAISED = [bounds()]
"""An agent of release 0.6.0 never lowers it."""


@table(
    case("room to double the limit needs no refusal", None, free_mib=100, permitted=MOVED),
    case("less room is all that it can get", 160, free_mib=60, permitted=MOVED),
    case("an agent that only raises refuses nothing", None, free_mib=60, permitted=ONLY_RAISED),
)
def test_the_limit_of_an_expected_refusal(given, expected):
    nav = workload()
    found = memory_by_chain.expected_refusal(node(nav, **given), nav, NOW)
    assert (found and found.attainable) == expected


@table(
    case("not while a whole peak fits", False, free_mib=300, permitted=ONLY_RAISED),
    case("as soon as a whole peak does not fit", True, free_mib=299, permitted=ONLY_RAISED),
    case("a peak ends at the maximum", False, free_mib=50, permitted=[bounds(most=150)]),
    case("a peak ends at four times the limit", False, free_mib=300, permitted=[bounds(most=4000)]),
    case("never if the agent takes unused memory itself", False, free_mib=0, permitted=MOVED),
)
def test_whether_unused_memory_returns_early(given, expected):
    assert memory_by_chain.needs_early_return(node(workload(), **given), NOW) is expected


@table(
    case("it keeps what it uses", 50),
    case("it keeps all without instant raises", None, instant=frozenset()),
    case("it keeps all without reclaim", None, policy={"reclaim": False}),
    case("it keeps all right after growth", None, usage=using(seconds=0.25)),
    case("it keeps all right after a raise", None, memory=memory_at(400, instant_at=NOW)),
    case("it keeps all without recent samples", None, now=NOW + 60),
    case(
        "it keeps all if it could not get its peak back",
        None,
        memory_peak=300,
        policy={"max": {"memory": "200Mi"}},
    ),
)
def test_the_usage_to_keep(given, expected):
    assert memory_by_chain.usage_to_keep(facts(**{"instant": MEMORY, "usage": using()} | given)) == expected


@table(
    case("spare returns down to the baseline", (100, 100)),
    case("room above the usage stays", (100, 276), returns_memory_above=200),
    case("less than a tenth is not worth it", (100, 400), returns_memory_above=270),
    case("nothing returns while the node has room", (100, 400), returns_memory_above=None),
    case("a raise on trial returns too", (100, 0), memory=memory_at(400, on_trial_from=200)),
    case("a proven need stays", (400, 100), memory=memory_at(400, with_spare=400)),
)
def test_the_need_and_the_spare_after_an_early_return(given, expected):
    scene = {"memory": memory_at(400, need=100, with_spare=400), "returns_memory_above": 50}
    account = memory_by_chain.return_early(facts(**scene | given)).accounts[MEMORY_LIMIT]
    assert (account.need, account.with_spare) == expected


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
    assert memory_by_chain.next_raises(node(nav, permitted=permitted), planned, {nav: demand}, NOW) == expected
