"""When the chain steps in for an agent that cannot raise a limit."""

from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT
from components.policy_manager.rules import refusals
from components.policy_manager.rules.bottlenecks import Finding
from schemas.diagnosis import Bottleneck
from schemas.instant import MemoryBounds
from schemas.limits import Limits
from schemas.metrics import Strain
from tests.policy_manager.rules.given import (
    FILLS,
    NOW,
    bounds,
    case,
    degraded,
    facts,
    memory_at,
    node,
    refusal,
    refuses,
    table,
    workload,
)

POD = {"bound": "PARENT", "parent": "/machine.slice/machine-libpod_pod_1.slice"}
KILLED = degraded(FILLS, strain=Strain(oom_kills=1), limits=Limits(memory_limit=100))
AT_LIMIT = degraded(FILLS, strain=Strain(memory_limit_hits=1))
RAISED_BY_AGENT = memory_at(200, instant_at=NOW)
AT_NEED = "it grows; its agent raises that limit at the moment of need"
FULL = "it grows; its agent cannot raise that limit, because the node is full"


@table(
    case("the agent's refusal holds", "NODE", refusals=[refusal()]),
    case("a blocked limit holds", "NODE", refusals=[], blocked=[refusal()]),
    case("it ends once the limit has passed it", None, refusals=[refusal(attainable=99)]),
    case(
        "it holds at any limit while a higher rank waits",
        "PROCESSORS",
        refusals=[refusal(attainable=99, bound="PROCESSORS")],
    ),
    case("the maximum is no news", None, refusals=[refusal(bound="MAXIMUM")]),
    case("another container's does not hold", None, refusals=[refusal(runtime_id="an earlier one")]),
    case("another limit's does not hold", None, refusals=[refusal(CPU_LIMIT, 200)]),
    case("none holds without a permit", None, refusals=[refusal()], permitted=[]),
    case("none holds if the agent has refused nothing", None),
)
def test_the_refusal_that_is_in_force(given, expected):
    nav = workload()
    full = node(nav, **{"permitted": [bounds(memory=MemoryBounds())]} | given)
    found = refusals.in_force(full, nav, NOW, MEMORY_LIMIT)
    assert (found and found.bound) == expected


@table(
    case("a higher rank that waits does", True, refusal=refuses(CPU_LIMIT, bound="PROCESSORS")),
    case("a full node does not", False, refusal=refuses(CPU_LIMIT)),
)
def test_which_refusal_keeps_a_cpu_limit_down(given, expected):
    assert (refusals.for_processors(facts(**given)) is not None) is expected


@table(
    case("a neighbour at its baseline has none", False),
    case("a lender has", True, policy={"lend": True}),
    case("a neighbour that an action has raised has", True, memory=memory_at(200)),
    case("a neighbour that keeps its extra has none", False, memory=memory_at(200), policy={"reclaim": False}),
    case("a neighbour that the agent can lower has none", False, memory=memory_at(200), floor=100),
    case("what lies below a raised floor only the chain takes", True, memory=memory_at(200), floor=150),
)
def test_whether_a_neighbour_has_memory_that_only_the_chain_can_free(given, expected):
    permitted = [bounds("map", memory=MemoryBounds(floor=given.pop("floor")))] if "floor" in given else []
    grower = workload(memory=memory_at(200), policy={"lend": True})
    full = node(grower, workload("map", **given), permitted=permitted)
    assert refusals.can_free_memory(full, grower, NOW) is expected


@table(
    case("growth is left to the agent", AT_NEED),
    case("the chain acts where the agent does not follow", None, node_moves_memory=False),
    case("it acts on an explicit memory_percent", None, high_memory_is_short=True),
    case("it acts on the page cache", None, bottleneck=Bottleneck.PAGE_CACHE),
    case("it acts if the agent has let the limit be reached", None, event=AT_LIMIT),
    case(
        "it does not act on a limit that the agent has raised since",
        AT_NEED,
        event=AT_LIMIT,
        memory=RAISED_BY_AGENT,
    ),
    case("it acts on a kill after the agent's raise", None, event=KILLED, memory=RAISED_BY_AGENT),
    case("a full node is only reported", FULL, refusal=refuses()),
    case(
        "a full node is only reported after a kill at a raised limit",
        FULL,
        event=KILLED,
        memory=RAISED_BY_AGENT,
        refusal=refuses(attainable=200),
    ),
    case("the chain acts if it can free memory", None, refusal=refuses(), can_free_memory=lambda: True),
    case(
        "freed memory does not help a full pod",
        "it grows; its agent cannot raise that limit, because its pod of 1000 MiB is full",
        refusal=refuses(**POD),
        can_free_memory=lambda: True,
    ),
    case("it acts on a full node if the first limit is reached", None, event=AT_LIMIT, refusal=refuses()),
)
def test_why_a_shortage_of_memory_gets_no_action(given, expected):
    event = given.pop("event", degraded(FILLS))
    finding = Finding(True, "it grows", given.pop("bottleneck", Bottleneck.MEMORY_LIMIT))
    assert refusals.why_no_action(facts(**{"node_moves_memory": True} | given), event, finding) == expected


@table(
    case("it asks for twice the limit", 200),
    case("it asks for all that the agent needs", 300, refusal=refuses(needed=300)),
    case("it asks for no more than the maximum", 400, refusal=refuses(needed=900)),
    case("it asks for nothing that the agent can give itself", 100, refusal=refuses(attainable=200)),
    case("it asks for nothing if it can free nothing", 100, can_free_memory=lambda: False),
    case("it asks for nothing in a full pod", 100, refusal=refuses(**POD)),
    case("it asks for nothing during a pause", 100, paused="everywhere"),
)
def test_the_need_that_answers_a_refusal(given, expected):
    scene = {"memory": memory_at(100), "refusal": refuses(), "can_free_memory": lambda: True}
    assert refusals.answer(facts(**scene | given)).accounts[MEMORY_LIMIT].need == expected
