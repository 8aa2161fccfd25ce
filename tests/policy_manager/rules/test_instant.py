"""How far the agent may move a workload's limits, and what its changes mean for the record."""

from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, GaveUp, Search
from components.policy_manager.rules import instant
from schemas.enums import CauseType
from schemas.instant import CpuBounds, MemoryBounds
from tests.policy_manager.rules.given import (
    CPU,
    MEMORY,
    NOW,
    case,
    cpu_at,
    episode,
    facts,
    memory_at,
    table,
    using,
)

NODE = {CPU_LIMIT: (1800, "the node has no more")}
BOTH, ONLY_MEMORY = {CPU_LIMIT: 1800, MEMORY_LIMIT: 400}, {MEMORY_LIMIT: 400}
BORROWS = {"serves": False, "yields": True, "may_borrow": True}


def permitted(**given):
    usual = {"by_throttling": True, "by_growth": True, "second": False}
    terms = {name: given.pop(name, value) for name, value in usual.items()}
    return instant.bounds(facts(possible=NODE, **given), "id", **terms)


@table(
    case("a service may rise to its ceilings", BOTH),
    case("the threads so far are no bound", BOTH, usage=using(threads=1)),
    case("a limit at its maximum is left out", ONLY_MEMORY, policy={"max": {"cpu": "200m"}}),
    case("a limit that it lacks is left out", ONLY_MEMORY, limits={MEMORY_LIMIT: 100}),
    case("memory that nobody watches is left out", {CPU_LIMIT: 1800}, by_growth=False),
    case("a job gets no CPU", ONLY_MEMORY, serves=False),
    case("no CPU while its metric shows it in time", ONLY_MEMORY, by_throttling=False),
    case(
        "a service gets CPU when its metric shows it late", BOTH, by_throttling=False, episode=episode(short=CPU)
    ),
    case("no CPU behind a service of its pod", ONLY_MEMORY, second=True),
    case("no CPU during a boost", ONLY_MEMORY, policy={"startup": {"cpu": "1"}}, boost_until=NOW + 1),
    case("no CPU with patience", ONLY_MEMORY, policy={"patience": 2}),
    case("no CPU after it did not help", ONLY_MEMORY, episode=episode(given_up=CPU)),
    case("nothing for a hung service", None, episode=episode(gave_up=GaveUp(spins=True))),
    case("nothing during a pause", None, paused="everywhere"),
    case("nothing for an observed workload", None, policy={"observe": True}),
    case("nothing without instant raises", None, policy={"instant": False}),
    case("nothing for an unwatched job", None, serves=False, by_growth=False),
)
def test_how_far_the_agent_may_raise(given, expected):
    found = permitted(**given)
    assert (found and found.most.numbers) == expected


@table(
    case("a service gives down to its baseline", (CpuBounds(), 200)),
    case("a mode raises that floor", (CpuBounds(), 500), policy={"mode": "parked", "min": {"cpu": "500m"}}),
    case("without reclaim it only takes", (CpuBounds(), None), policy={"reclaim": False}),
    case("a raised job gives", (CpuBounds(job=True), 200), serves=False, cpu=cpu_at(400)),
    case("a job at its baseline has nothing to give", (None, None), serves=False),
    case("the second in a pod ranks as a job", (CpuBounds(job=True), 200), second=True, cpu=cpu_at(400)),
    case("a loan is taken back", (CpuBounds(job=True, most_borrowed=1800), 200), **BORROWS),
)
def test_who_gives_cpu(given, expected):
    found = permitted(**given)
    assert (found.cpu, found.least_cpu) == expected


STEPS_BACK = MemoryBounds(floor=100, restore_after_s=60)


@table(
    case("an unused raise returns to the baseline", STEPS_BACK, memory=memory_at(200, instant_at=NOW)),
    case(
        "with never a raise stays until others need it",
        MemoryBounds(floor=100),
        policy={"restore_after_s": "never"},
    ),
    case("preallocation stays until others need it", MemoryBounds(floor=100), preallocates=MEMORY),
    case("without reclaim nobody takes it", MemoryBounds(restore_after_s=60), policy={"reclaim": False}),
    case("an action's raise returns by an action", MemoryBounds(floor=100, baseline=100), memory=memory_at(200)),
    case(
        "a late service is owed its need",
        MemoryBounds(floor=200, baseline=100),
        memory=memory_at(200, urgent=True),
    ),
    case(
        "the room of an explicit memory_percent is a floor",
        MemoryBounds(floor=200, baseline=100),
        memory=memory_at(200),
        high_memory_is_short=True,
    ),
    case(
        "a raise after a kill is no floor",
        MemoryBounds(floor=100, baseline=100),
        memory=memory_at(200, urgent=True),
        killed_at_mib=100,
    ),
    case(
        "the files that a late service rereads are a floor",
        MemoryBounds(floor=180, baseline=100),
        memory=memory_at(200, need=100, urgent=True),
        usage=using(memory_working_set=150),
    ),
)
def test_how_far_the_agent_may_lower_memory(given, expected):
    assert permitted(**given).memory == expected


@table(
    case("a raise of CPU is a step of a search", (800, 800, CauseType.PERF, Search(from_limit=400)), to=800),
    case("a decrease lowers the need", (300, 300, CauseType.RESTORE, None), to=300),
    case("the need stays at the baseline", (200, 100, CauseType.RESTORE, None), to=100),
    case("the same limit changes nothing", (400, 0, CauseType.PERF, None), to=400),
    case(
        "a raise after giving up is not kept",
        (400, 0, CauseType.PERF, None),
        to=800,
        episode=episode(given_up=CPU),
    ),
    case("a loan is no need", (400, 0, CauseType.LEND, None), to=800, may_borrow=True),
)
def test_the_record_after_the_agent_has_moved_a_limit(given, expected):
    limit, may_borrow = given.pop("to"), given.pop("may_borrow", False)
    record = instant.follow(facts(cpu=cpu_at(400), **given).record, {CPU_LIMIT: limit}, NOW, may_borrow=may_borrow)
    account = record.accounts[CPU_LIMIT]
    assert (account.need, account.with_spare, account.cause, record.search) == expected
    assert account.given == limit


def test_a_raise_of_memory_is_spare_from_the_start():
    record = instant.follow(facts(memory=memory_at(100)).record, {MEMORY_LIMIT: 200}, NOW, may_borrow=False)
    account = record.accounts[MEMORY_LIMIT]
    assert (account.need, account.with_spare, account.instant_at, record.stepped_at) == (100, 200, NOW, NOW)
