"""Draws the setups in which memory peaks, and runs end or begin again.

All have the same phases. Each takes the next of `STORIES`, so that a few seeds have them all.
"""

from tests.releases.generated.sources import IDLE, Workload, own_samples

START, LATE, RECOVERED, PEAK, AFTER_THE_PEAK, LONG_AFTER = range(6)
SECONDS = (8, 9, 10, 4, 20, 200)
BASELINE_MIB, RESTING_MIB = 64, 10
WITHIN_THE_BASELINE_MIB, LARGE_MIB = 60, 170
ONE_PREALLOCATION_MIB = 5 * BASELINE_MIB
"""Room for two containers, one of which has four times its baseline."""
PLENTY_MIB = 4096
RESERVED_MIB = 256


def life(rng, turn):
    """The node's memory, the phases and the workloads."""
    workloads = [_resting(number) for number in range(2)]
    room = STORIES[turn % len(STORIES)](rng, turn // len(STORIES), *workloads) or PLENTY_MIB
    return room + RESERVED_MIB, [{"seconds": seconds} for seconds in SECONDS], workloads


def _resting(number):
    one = Workload(f"app{number}", 200, {"port": 1 + number}, [IDLE] * len(SECONDS), memory=BASELINE_MIB)
    one.uses = [RESTING_MIB] * len(SECONDS)
    return one


def _peak(rng, one, mib, kind=None):
    """Under 0.6.0, an action follows slow growth, and only the watcher follows fast growth."""
    one.uses[PEAK], one.mib_s = mib, rng.choice((80, 200))
    one.labels["class"] = kind or rng.choice(("service", "background"))
    one.traits += ["a memory peak", f"class={one.labels['class']}"]


def _restart(rng, turn, one, _other):
    after_s = ("never", None, 3600)[turn % 3]
    _peak(rng, one, WITHIN_THE_BASELINE_MIB if turn < 3 else rng.choice((WITHIN_THE_BASELINE_MIB, 100)))
    one.events[AFTER_THE_PEAK] = rng.choice(("restart", "re-creation"))
    one.traits.append("a restart")
    if after_s:
        one.policies.append({"restore_after_s": after_s})
        one.traits.append(f"restore_after_s={after_s}")


def _short_job(rng, turn, one, _other):
    """A background job has an action for its weight. So in the first turn, only a threshold watches it."""
    _peak(rng, one, rng.choice((WITHIN_THE_BASELINE_MIB, 100)), "background")
    if turn % 3 == 0:
        one.labels, one.thresholds, one.traits = {}, [{}], ["a memory peak", "a job"]
    one.events[AFTER_THE_PEAK] = ("stop", "remove")[turn % 2]
    one.traits.append("a short job")


def _preallocation(rng, turn, one, other):
    _peak(rng, one, LARGE_MIB)
    other.labels["preallocate"] = "memory"
    other.traits.append("preallocation")
    if turn % 3 == 2:
        return PLENTY_MIB
    other.traits.append("a tight preallocation")
    return ONE_PREALLOCATION_MIB


def _pod(rng, turn, one, other):
    """The pod has room for the peak, but not always for the preallocation too."""
    _peak(rng, one, LARGE_MIB if turn % 2 else rng.choice((100, LARGE_MIB)))
    for member in (one, other):
        member.pod = {"memory_limit": (512, ONE_PREALLOCATION_MIB + 10)[turn % 2]}
        member.traits.append("a pod with limits")
    if turn % 2:
        other.labels["preallocate"] = "memory"
        other.traits += ["preallocation", "a tight preallocation", "a tight preallocation in a pod"]


def _late_and_then_a_peak(rng, _turn, one, _other):
    _peak(rng, one, rng.choice((100, LARGE_MIB)), "service")
    own_samples(rng, one)
    one.labels["latency-ms"] = "300"
    one.needs[LATE] = round(one.cpu * 1.8)
    one.traits.append("late before its peak")


STORIES = (_restart, _short_job, _preallocation, _pod, _late_and_then_a_peak)
