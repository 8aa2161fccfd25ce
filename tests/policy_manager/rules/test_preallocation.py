"""What a workload gets before it needs it."""

from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT
from components.policy_manager.rules.preallocation import mark_raises
from components.policy_manager.rules.ranges import preallocation_target, why_not_preallocated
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


@table(
    case("it is four times the baseline", (800, 400)),
    case("a maximum replaces the multiple", (1500, 150), policy={"max": {"cpu": "1500m", "memory": "150Mi"}}),
    case("max_memory_factor changes only the memory", (800, 600), policy={"max_memory_factor": 6}),
    case("without max_memory_factor it is still four times", (800, 400), policy={"max_memory_factor": "off"}),
    case("it stays within the node", (500, 400), possible={CPU_LIMIT: (500, "the node is small")}),
    case("the threads so far are no bound", (1500, 400), policy={"max": {"cpu": "1500m"}}, usage=using(threads=1)),
    case("a raise does not move it", (800, 400), cpu=cpu_at(400), memory=memory_at(200)),
)
def test_the_target_for_cpu_and_memory(given, expected):
    both = (CPU_LIMIT, MEMORY_LIMIT)
    assert tuple(preallocation_target(facts(preallocates=both, **given), name) for name in both) == expected


@table(
    case("both are allowed", (None, None)),
    case("each has its own switch", ("preallocation is switched off", None), preallocates=MEMORY),
    case("an observed workload gets neither", ("it is only observed",) * 2, policy={"observe": True}),
    case("a hung service keeps only memory", ("more CPU did not help it", None), episode=episode(given_up=CPU)),
    case(
        "a loan ends first",
        ("it has yet to give back the CPU that it borrowed", None),
        yields=True,
        may_borrow=True,
    ),
)
def test_why_cpu_and_memory_are_denied(given, expected):
    before = facts(**{"preallocates": CPU | MEMORY} | given)
    assert (why_not_preallocated(before, CPU_LIMIT), why_not_preallocated(before, MEMORY_LIMIT)) == expected


@table(
    case("a raise for a need counts", True, cpu=cpu_at(400), preallocates=CPU),
    case("a baseline does not count", False, cpu=cpu_at(200), preallocates=CPU),
    case("a raise without the switch does not count", False, cpu=cpu_at(400)),
)
def test_what_counts_as_preallocated(given, expected):
    assert mark_raises(facts(**given)).marks[CPU_LIMIT].preallocated is expected


@table(
    case("it becomes preallocation when the need is over", 200),
    case("it stays during the episode", 400, episode=episode()),
    case("it stays just after the raise", 400, raised_at=NOW - 1),
    case("it stays above the target", 900, cpu=cpu_at(900)),
    case("it becomes preallocation within the kernel's rounding of the target", 200, cpu=cpu_at(804)),
)
def test_what_is_left_of_a_raise_beside_preallocation(given, expected):
    assert (
        mark_raises(facts(**{"cpu": cpu_at(400), "preallocates": CPU} | given)).marks[CPU_LIMIT].earned == expected
    )
