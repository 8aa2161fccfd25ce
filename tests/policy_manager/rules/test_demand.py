"""The limit that a workload should have if it were alone, and the most that it may get."""

from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT, Search, Starvation
from components.policy_manager.rules.ranges import Bound, baseline_in_mode, ceiling, demand
from schemas.allocation import PullpiriPolicy
from schemas.enums import CauseType
from schemas.units import LARGEST_QUANTITY
from tests.policy_manager.rules.given import (
    CPU,
    NOW,
    beside,
    case,
    cpu_at,
    episode,
    facts,
    memory_at,
    saturated,
    table,
    using,
)

PERF, RESTORE, MODE = CauseType.PERF, CauseType.RESTORE, CauseType.MODE
PREALLOCATED = cpu_at(800, need=200, preallocated=True)
STARVED = {"policy": {"class": "background"}, "starvation": Starvation(at=NOW, by=(), rest_s=60)}
AT_RISK = PullpiriPolicy.model_construct()


@table(
    case("without a need it is the baseline", (200, RESTORE)),
    case("a need above the limit is a raise", (400, PERF), cpu=cpu_at(200, need=400)),
    case("a need below the limit is a return", (300, RESTORE), cpu=cpu_at(800, need=300)),
    case("spare is kept", (600, RESTORE), cpu=cpu_at(800, need=200, with_spare=600)),
    case("spare is never regained", (300, RESTORE), cpu=cpu_at(300, need=200, with_spare=600)),
    case("unused preallocation is no demand", (200, RESTORE), cpu=PREALLOCATED, usage=using(150, limit=800)),
    case("used preallocation is demand", (550, RESTORE), cpu=PREALLOCATED, usage=using(400, limit=800)),
    case(
        "all preallocation is demand while the service is short",
        (800, RESTORE),
        cpu=PREALLOCATED,
        usage=using(300, limit=800, cpu_throttled_percent=50),
    ),
    case(
        "a hung service has no claim to preallocation",
        (200, RESTORE),
        cpu=PREALLOCATED,
        usage=saturated(800),
        episode=episode(given_up=CPU),
    ),
    case(
        "a start gets its boost",
        (1000, CauseType.STARTUP_BOOST),
        policy={"startup": {"cpu": "1"}},
        boost_until=NOW + 1,
    ),
    case(
        "a boost ends under its own cause",
        (200, CauseType.STARTUP_BOOST),
        cpu=cpu_at(1000, need=200, cause=CauseType.STARTUP_BOOST),
    ),
    case("the maximum caps a need", (300, PERF), cpu=cpu_at(200, need=400), policy={"max": {"cpu": "300m"}}),
    case("a minimum alone raises nothing", (200, RESTORE), policy={"min": {"cpu": "500m"}}),
    case("the minimum of a mode raises the limit", (500, MODE), policy={"mode": "parked", "min": {"cpu": "500m"}}),
    case(
        "the minimum of a mode stays within the node",
        (400, MODE),
        policy={"mode": "parked", "min": {"cpu": "500m"}},
        possible={CPU_LIMIT: (400, "the node is small")},
    ),
    case("a maximum alone lowers no baseline", (200, RESTORE), policy={"max": {"cpu": "100m"}}),
    case("the maximum of a mode lowers the limit", (100, MODE), policy={"mode": "parked", "max": {"cpu": "100m"}}),
    case("a boost that has expired gives nothing", (200, RESTORE), policy={"startup": {"cpu": "1"}}),
    case(
        "a boost lowers no need",
        (1500, PERF),
        cpu=cpu_at(200, need=1500),
        policy={"startup": {"cpu": "1"}},
        boost_until=NOW + 1,
    ),
    case("a background job keeps its CPU limit", (200, RESTORE), yields=True),
    case(
        "usage of an ordinary raise adds no demand",
        (200, RESTORE),
        cpu=cpu_at(800, need=200),
        usage=using(400, limit=800),
    ),
)
def test_the_demand_for_cpu(given, expected):
    assert demand(facts(**given), CPU_LIMIT)[:2] == expected


@table(
    case("a peak below the baseline lets it return", 100, memory_peak=90),
    case("a higher peak stays, with a margin", 182, memory_peak=150),
    case("nothing is lowered while the peak is unknown", 400),
    case("a mode causes no kill", 400, memory_peak=150, policy={"mode": "parked", "max": {"memory": "120Mi"}}),
    case(
        "used preallocation stays, with room above the usage",
        276,
        memory=memory_at(400, need=100, preallocated=True),
        memory_peak=200,
        usage=using(memory=200),
    ),
    case(
        "all preallocation stays while the usage grows fast",
        400,
        memory=memory_at(400, need=100, preallocated=True),
        memory_peak=50,
        fills_memory=True,
    ),
)
def test_the_demand_for_memory_that_is_no_longer_needed(given, expected):
    scene = {"memory": memory_at(400, need=100), "margin_mib": 32}
    assert demand(facts(**scene | given), MEMORY_LIMIT).limit == expected


@table(
    case("it is the baseline", 1024),
    case("a background job gets the lowest", 2, yields=True),
    case("a service beside another priority has the weight of its own", 4096, rival="radio"),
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
        search=Search(from_limit=200),
        node_moves_cpu=True,
        neighbourhood=beside(room=300, unlimited_cpu=1500),
    ),
)
def test_the_demand_for_weight(given, expected):
    assert demand(facts(**given), WEIGHT).limit == expected


@table(
    case("a raise does not move it", 200, cpu=cpu_at(400)),
    case("the minimum of a mode raises it", 500, policy={"mode": "parked", "min": {"cpu": "500m"}}),
    case("the maximum of a mode lowers it", 100, policy={"mode": "parked", "max": {"cpu": "100m"}}),
)
def test_the_baseline_in_a_mode(given, expected):
    assert baseline_in_mode(facts(**given), CPU_LIMIT) == expected


@table(
    case("there is none by default", (LARGEST_QUANTITY, Bound.MAX)),
    case("a policy sets one", (500, Bound.MAX), policy={"max": {"cpu": "500m"}}),
    case(
        "the lowest counts",
        (400, Bound.HARDWARE),
        policy={"max": {"cpu": "500m"}},
        possible={CPU_LIMIT: (400, "")},
    ),
    case("a small node lowers no baseline", (200, Bound.HARDWARE), possible={CPU_LIMIT: (100, "")}),
    case("a starved job stays at its baseline", (200, Bound.IDLE_CPU), **STARVED, serves=False),
    case("a job beside a Pullpiri Policy stays at its baseline", (200, Bound.MAX), policy_at_risk=AT_RISK),
    case("a thread can use one CPU", (2000, Bound.THREADS), usage=saturated(200, threads=2)),
    case(
        "a remembered peak proves more threads",
        (1500, Bound.THREADS),
        usage=saturated(200, threads=1),
        peak_need=1500,
    ),
    case(
        "a service that is short keeps more",
        (1500, Bound.THREADS),
        cpu=cpu_at(1500),
        usage=saturated(1500, threads=1),
    ),
    case(
        "a service that leaves the rest unused keeps one CPU for each thread",
        (1000, Bound.THREADS),
        cpu=cpu_at(1500),
        usage=using(900, limit=1500, threads=1),
    ),
    case(
        "a raise of the watcher stays while the service is in time",
        (1500, Bound.THREADS),
        cpu=cpu_at(1500),
        usage=using(900, limit=1500, threads=1),
        node_moves_cpu=True,
    ),
)
def test_the_ceiling_of_cpu(given, expected):
    found = ceiling(facts(**given), CPU_LIMIT)
    assert (found.limit, found.bound) == expected


@table(
    case("it is four times the baseline", 400),
    case("a policy sets the multiple", 150, policy={"max_memory_factor": 1.5}),
    case("a maximum replaces the multiple", 1024, policy={"max": {"memory": "1Gi"}}),
    case("it can be switched off", LARGEST_QUANTITY, policy={"max_memory_factor": "off"}),
    case("the multiple lowers no limit", 500, memory=memory_at(500)),
)
def test_the_ceiling_of_memory(given, expected):
    assert ceiling(facts(**given), MEMORY_LIMIT).limit == expected


@table(
    case("the lowest priority gets twice the default", 2048, policy={"priority": 0}),
    case("the usual priority gets four times", 4096),
    case("the highest gets max_shares", 8192, policy={"priority": 100}),
    case("it does not pass a protected container", 2000, policy={"priority": 100}, possible={WEIGHT: (2000, "")}),
    case("a higher baseline stays", 9000, limits={WEIGHT: 9000}),
)
def test_the_ceiling_of_weight(given, expected):
    assert ceiling(facts(**given), WEIGHT).limit == expected
