"""How far the agent may move a workload's limits."""

from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, GaveUp
from components.policy_manager.rules import permit
from schemas.proposals import FLOOR_RANK, NeedKind
from tests.policy_manager.rules.given import (
    CPU,
    MEMORY,
    NOW,
    case,
    cpu_at,
    episode,
    facts,
    latency,
    lent,
    memory_at,
    step,
    table,
    using,
    workload,
)

NODE = {CPU_LIMIT: (1800, "the node has no more")}
BOTH, ONLY_MEMORY = {CPU_LIMIT: 1800, MEMORY_LIMIT: 400}, {MEMORY_LIMIT: 400}
BORROWS = {"serves": False, "yields": True, "may_borrow": True}


def permitted(*, throttling_is_enough=True, by_growth=True, second=False, asks=None, may_write=True, **given):
    first = workload("camera", record=facts(cpu=cpu_at(400)).record) if second else None
    nav = workload(
        throttling_is_enough=throttling_is_enough, watches_memory=by_growth, serves=first, inferred=second
    )
    return permit.bounds(nav, facts(possible=NODE, **given), asks or {}, may_write=may_write)


@table(
    case("a service may rise to its ceilings", BOTH),
    case("the threads so far are no bound", BOTH, usage=using(threads=1)),
    case("a limit at its maximum is left out", ONLY_MEMORY, policy={"max": {"cpu": "200m"}}),
    case("a limit that it lacks is left out", ONLY_MEMORY, limits={MEMORY_LIMIT: 100}),
    case("memory that nobody watches is left out", {CPU_LIMIT: 1800}, by_growth=False),
    case("a job gets no CPU", ONLY_MEMORY, serves=False),
    case("no CPU while its metric shows it in time", ONLY_MEMORY, throttling_is_enough=False),
    case(
        "a service gets CPU when its metric shows it late",
        BOTH,
        throttling_is_enough=False,
        episode=episode(short=CPU),
    ),
    case("no CPU during a boost", ONLY_MEMORY, policy={"startup": {"cpu": "1"}}, boost_until=NOW + 1),
    case("no CPU after it did not help", ONLY_MEMORY, episode=episode(given_up=CPU)),
    case("nothing for a hung service", None, episode=episode(gave_up=GaveUp(spins=True))),
    case("nothing during a pause", None, paused="everywhere"),
    case("nothing for an observed workload", None, policy={"observe": True}),
    case(
        "both without instant raises, as proposals",
        {CPU_LIMIT: 1800, MEMORY_LIMIT: 400},
        policy={"instant": False},
    ),
    case("nothing for an unwatched job", None, serves=False, by_growth=False),
)
def test_how_far_the_agent_may_raise(given, expected):
    found = permitted(**given)
    assert (found and found.most.numbers) == expected


@table(
    case("it writes by default", (None, None)),
    case("without instant raises it proposes", (True, None), policy={"instant": False}),
    case("during a pause it proposes", (True, None), paused="everywhere"),
    case("an observed workload lowers no neighbour", (True, True), policy={"observe": True}),
)
def test_whether_the_agent_only_proposes(given, expected):
    found = permitted(cpu=cpu_at(400), asks={CPU_LIMIT: permit.RoomRequest(800, None)}, **given)
    assert (found.proposes, found.observed) == expected


SERVICE, JOB = {"restore_after_s": 3600}, {"job": True, "restore_after_s": 60}
IDLE_LENDER = {"policy": {"lend": True}, "usage": using(seconds=60)}


@table(
    case("a service gives down to its baseline", (SERVICE, 200)),
    case("a mode raises that floor", (SERVICE, 500), policy={"mode": "parked", "min": {"cpu": "500m"}}),
    case(
        "without reclaim it gives only for a floor",
        (SERVICE | {"lowest": 200, "lowest_for": FLOOR_RANK}, None),
        policy={"reclaim": False},
    ),
    case("with never a raise does not step back", ({}, 200), policy={"restore_after_s": "never"}),
    case(
        "a raise stays until its verdict", ({}, 200), cpu=cpu_at(400), episode=episode(steps=(step(latency(450)),))
    ),
    case("a raised job gives", (JOB, 200), serves=False, cpu=cpu_at(400)),
    case("a job at its baseline has nothing to give", (None, None), serves=False),
    case("the second in a pod ranks as a job", (SERVICE | {"job": True}, 200), second=True, cpu=cpu_at(400)),
    case("a loan is taken back", ({"job": True, "most_borrowed": 1800}, 200), **BORROWS),
    case(
        "a lender gives below its floor, from its own priority on",
        (SERVICE | {"lowest": 50, "lowest_for": 50}, 200),
        **IDLE_LENDER,
    ),
    case(
        "a lender rests at its baseline",
        (SERVICE | {"lowest": 50, "lowest_for": 50, "rest": 200}, 200),
        cpu=lent(cpu_at, 100),
        **IDLE_LENDER,
    ),
    case("preallocation rests at its target", (SERVICE | {"rest": 800}, 200), preallocates=CPU),
    case("a raised service keeps its peak", (SERVICE | {"peak": 700}, 200), cpu=cpu_at(400), peak_need=700),
    case("a new container rests at its peak", (SERVICE | {"peak": 700, "rest": 700}, 200), peak_need=700),
    case(
        "a raise asks for room",
        (SERVICE | {"need": 400, "need_kind": NeedKind.QUEUE}, 200),
        asks={CPU_LIMIT: permit.RoomRequest(400, NeedKind.QUEUE)},
    ),
)
def test_the_range_of_cpu(given, expected):
    found = permitted(**given)
    assert (found.cpu and found.cpu.model_dump(exclude_defaults=True), found.least_cpu) == expected


STEPS_BACK = {"floor": 100, "restore_after_s": 60}
BY_ACTION = {"floor": 100, "baseline": 100, "rest": 50}
OWED = BY_ACTION | {"floor": 200, "lowest": 100, "lowest_for": 51}


@table(
    case("an unused raise returns to the baseline", STEPS_BACK, memory=memory_at(200, instant_at=NOW)),
    case("with never a raise stays until others need it", {"floor": 100}, policy={"restore_after_s": "never"}),
    case("preallocation stays until others need it", {"floor": 100, "rest": 400}, preallocates=MEMORY),
    case(
        "without reclaim only a floor takes it",
        {"restore_after_s": 60, "lowest": 100, "lowest_for": FLOOR_RANK},
        policy={"reclaim": False},
    ),
    case(
        "an action's raise returns only to its peak",
        STEPS_BACK | {"baseline": 100, "rest": 150},
        memory=memory_at(200),
        memory_peak=150,
    ),
    case(
        "where the agent cannot give it back, the peak is a floor",
        STEPS_BACK | {"floor": 160, "baseline": 100},
        memory=memory_at(200, instant_at=NOW),
        memory_peak=150,
        may_write=False,
    ),
    case(
        "a late service is owed its raise, except to a higher priority",
        OWED,
        memory=memory_at(200, urgent=True),
        episode=episode(),
    ),
    case(
        "so is the room of an explicit memory_percent",
        OWED | {"short_percent": 80},
        memory=memory_at(200),
        high_memory_is_short=True,
        episode=episode(),
    ),
    case(
        "a raise after a kill is no floor",
        BY_ACTION,
        memory=memory_at(200, urgent=True),
        killed_at_mib=100,
        episode=episode(),
    ),
    case(
        "the files that a late service rereads are a floor",
        OWED | STEPS_BACK | {"floor": 180, "rest": 180},
        memory=memory_at(200, urgent=True),
        usage=using(memory_working_set=150),
    ),
)
def test_the_range_of_memory(given, expected):
    assert permitted(**{"memory_peak": 50} | given).memory.model_dump(exclude_defaults=True) == expected
