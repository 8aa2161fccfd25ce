"""Which of the agent's refusals hold, and when the chain raises memory in its place."""

from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT
from components.policy_manager.rules.degradation import decide
from schemas.limits import Limits
from schemas.messages.instant import MemoryBounds
from schemas.messages.metrics import Strain
from tests.policy_manager.rules.given import (
    FILLS,
    NOW,
    SLOW,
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
KILLED = degraded(FILLS, strain=Strain(oom_kills=1), limits=Limits(memory_limit=200))
AT_LIMIT = degraded(FILLS, strain=Strain(memory_limit_hits=1))
RAISED_BY_AGENT = memory_at(200, instant_at=NOW)
AT_NEED = "its agent raises that limit at the moment of need"
FULL = "its agent cannot raise that limit, because the node is full"


def waits(*indicators, **signs):
    """It is above its threshold, and waits for memory. By default, it reads nothing from the disk again."""
    streams = {"memory_pressure_percent": 20, "memory_refaults": 0, "memory_fill_percent": 100}
    return degraded(FILLS, *indicators, memory=82, strain=Strain(**streams | signs))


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
    case("none holds if the watcher does not work", None, refusals=[refusal()], problem="it has crashed"),
    case("none holds if the agent has refused nothing", None),
)
def test_the_refusal_that_is_in_force(given, expected):
    nav = workload()
    full = node(nav, **{"permitted": [bounds(memory=MemoryBounds())]} | given)
    found = full.refusal(nav, NOW, MEMORY_LIMIT)
    assert (found and found.bound) == expected


@table(
    case("growth is left to the agent", AT_NEED),
    case("the chain acts where the agent does not follow", None, node_moves_memory=False),
    case("it acts on an explicit memory_percent", None, high_memory_is_short=True),
    case(
        "it acts on the page cache",
        None,
        event=degraded(SLOW, strain=Strain(memory_refaults=64, memory_fill_percent=100)),
    ),
    case("it acts if the agent has let the limit be reached", None, event=AT_LIMIT),
    case("growth is left to the agent while it streams files", AT_NEED, event=waits()),
    case("so is a growth whose sample has no counts", AT_NEED, event=waits(memory_refaults=None)),
    case("it acts if it waits for files that it reads again", None, event=waits(memory_refaults=64)),
    case("it acts if one that streams files reaches its limit", None, event=waits(memory_limit_hits=1)),
    case("it acts if one that streams files is killed", None, event=waits(oom_kills=1)),
    case("it acts if one that streams files is late", None, event=waits(SLOW)),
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
    case(
        "a full pod is named",
        "its agent cannot raise that limit, because its pod of 1000 MiB is full",
        refusal=refuses(**POD),
    ),
    case("it acts on a full node if the first limit is reached", None, event=AT_LIMIT, refusal=refuses()),
)
def test_why_a_shortage_of_memory_gets_no_action(given, expected):
    event = given.pop("event", degraded(FILLS))
    record, _, message, _ = decide(facts(**{"node_moves_memory": True} | given), event)
    assert (message.rpartition("; ")[2] or None, record.pending_event_id) == (
        expected,
        None if expected else "event",
    )
