"""The CPU weight that a workload should have, and who competes with whom."""

from components.policy_manager.rules.weights import rivals, weight
from schemas.enums import CauseType
from tests.policy_manager.rules.given import (
    NOW,
    beside,
    case,
    cpu_at,
    episode,
    facts,
    loan,
    node,
    table,
    using,
    weight_at,
    workload,
)

LOWEST = weight_at(2, cause=CauseType.LEND)


@table(
    case("it is the baseline", 1024),
    case("an event gets that of its priority", 4096, weight=weight_at(1024, need=4096, why="it waits")),
    case("a service beside another priority has the weight of its own", 4096, rival="radio"),
    case("a pause changes nothing", 1024, rival="radio", paused="everywhere"),
    case(
        "a service in a peak does not weigh less than a peer",
        4096,
        cpu=cpu_at(800),
        usage=using(400, limit=800),
        peer_needing_weight=lambda: "radio",
    ),
    case("an idle service ignores a peer's weight", 1024, cpu=cpu_at(800), peer_needing_weight=lambda: "radio"),
    case(
        "it comes with a raise that unlimited containers leave no room for",
        4096,
        cpu=cpu_at(800),
        searched_at=NOW,
        node_moves_cpu=True,
        neighbourhood=beside(room=300, unlimited_cpu=1500),
    ),
    case("a background job gets the lowest", 2, yields=True),
    case("a job that no longer yields gets its own back", 1024, weight=LOWEST),
    case("it first gives back what it has borrowed", 2, weight=LOWEST, cpu=loan(900)),
)
def test_the_weight(given, expected):
    assert weight(facts(**given)).limit == expected


@table(
    case("it stays for a minute", 4096, recovered_at=NOW - 59),
    case("then it returns in one step", 1024),
    case("it stays during an episode", 4096, episode=episode()),
    case("it returns even with never", 1024, policy={"restore_after_s": "never"}),
    case("the class service keeps it longer", 4096, policy={"class": "service"}),
    case(
        "the class service keeps it no longer than an hour",
        1024,
        recovered_at=NOW - 3600,
        policy={"class": "service", "restore_after_s": "never"},
    ),
)
def test_a_raised_weight(given, expected):
    assert weight(facts(**{"weight": weight_at(4096), "recovered_at": NOW - 60} | given)).limit == expected


@table(
    case("two priorities compete", {"nav": "radio", "radio": "nav"}),
    case("the same priority does not", {}, policy={}),
    case("a job does not", {}, declared_service=False),
    case("a service that has just started does not yet", {}, running_since=NOW - 1),
)
def test_the_rivals(given, expected):
    radio = workload("radio", **{"policy": {"priority": 80}, "declared_service": True} | given)
    found = rivals(node(workload(declared_service=True), radio), NOW)
    assert {one.name: rival for one, rival in found.items()} == expected
