"""Draws the setups in which memory fills and stays, a run fails and is tried again, or piriscale itself restarts.

All have the same phases. Each takes the next of `STORIES`, whose first turn has the plainest numbers.
"""

from tests.releases.generated.lives import BASELINE_MIB, ONE_PREALLOCATION_MIB, PLENTY_MIB, RESERVED_MIB
from tests.releases.generated.sources import IDLE, Workload

START, GROWN, SECOND_TRY, RESTARTED, THIRD_TRY, AT_REST = range(6)
SECONDS = (8, 20, 15, 15, 15, 75)
RESTING_MIB = 10


def several_runs(rng, turn):
    """The node's memory, the phases and the workloads. A story's odd turns have no restart of piriscale."""
    workloads = [Workload(f"app{number}", 200, {"port": 1 + number}, [IDLE] * len(SECONDS)) for number in range(2)]
    for one in workloads:
        one.memory, one.uses, one.labels["class"] = BASELINE_MIB, [RESTING_MIB] * len(SECONDS), "service"
    turn, story = divmod(turn, len(STORIES))
    room = STORIES[story](rng.choice if turn else lambda values: values[0], *workloads) or PLENTY_MIB
    phases = [{"seconds": seconds} for seconds in SECONDS]
    phases[RESTARTED]["restarts_piriscale"] = turn % 2 == 0
    return room + RESERVED_MIB, phases, workloads


def _loads(one, mib, mib_s, trait):
    one.uses[GROWN:], one.mib_s = [mib] * len(one.uses[GROWN:]), mib_s
    one.traits.append(trait)


def _tries_again(one):
    one.events |= dict.fromkeys((SECOND_TRY, THIRD_TRY), "restart")


def _warm_up(pick, one, _other):
    _loads(one, pick((215, 120, 180)), pick((15, 30, 80)), "it loads data and holds it")


def _observed_until_its_kill(pick, one, _other):
    _loads(one, 100, pick((1.3, 5, 80)), "it is only observed, and killed")
    one.labels["observe"] = "true"


def _overcommitted_pod(pick, one, other):
    one.memory, other.memory = 128, 300
    other.uses = [pick((230, 150, 200))] * len(SECONDS)
    _loads(one, pick((150, 160)), pick((80, 200)), "it needs what the others in its pod leave")
    _tries_again(one)
    for member in (one, other):
        member.pod = {"memory_limit": 400}


def _heap(pick, one, _other):
    one.memory, one.heap_percent = 320, 95
    _loads(one, pick((370, 450, 250)), 200, "its heap is a share of its limit")
    _tries_again(one)


def _never_beside_a_preallocation(pick, one, other):
    one.uses[GROWN], one.mib_s = pick((170, 100)), pick((80, 200))
    one.policies.append({"restore_after_s": "never"})
    one.traits.append("it keeps its raise beside a preallocation")
    other.labels["preallocate"] = "memory"
    other.traits.append("preallocation")
    return ONE_PREALLOCATION_MIB


def _paused_leak(pick, one, _other):
    _loads(one, pick((230, 240)), pick((4, 6)), "a leak that pauses")


def _stream(pick, one, _other):
    one.streams_mib_s = pick((25, 8, 15))
    one.traits.append("it streams a file at its own pace")


STORIES = (
    _warm_up,
    _observed_until_its_kill,
    _overcommitted_pod,
    _heap,
    _never_beside_a_preallocation,
    _paused_leak,
    _stream,
)
