"""Eight real programs have their memory peaks in turns, on a node that is too small for all peaks at once.

Each has one label, and about half the memory that its peak needs. The seed draws their order in each round.
None has a CPU limit, so the time of a peak shows only what the memory limit costs.

In the variants `restart` and `first-start`, each program is its container's main process, and each peak is a run.
With `restart`, piriscale knows the containers from an idle run. With `first-start`, the first round creates them.
"""

import time
from contextlib import ExitStack
from itertools import accumulate
from random import Random

from tests.bench.compare.comparison import (
    SCALINGS,
    Comparison,
    Goal,
    Measure,
    Plan,
    Result,
    in_turns,
    start_piriscale,
)
from tests.bench.compare.limit_sum import LimitSum
from tests.bench.compare.machine import SHARED_MIB, busy_processors, small_node
from tests.bench.compare.peak_programs import PROGRAMS, MainProcess, highest_mib
from tests.bench.compare.worker import start_all
from tests.bench.drive.contenders import ONE_LABEL, Contender
from tests.bench.drive.node import new_podman

NODE_MIB = sum(one.created_mib for one in PROGRAMS.values()) + SHARED_MIB
STEADY_SHARE = 0.7
STARTS = ("restart", "first-start")

KILLS = Measure("killed", f"of {len(PROGRAMS)}", Goal())
ALL_TOOK = Measure("all eight took", "s", Goal(Contender.WEIGHTS, times=1.1))
"""Only of rounds that all survived."""
LIMITS = Measure("highest sum of the limits", "MiB", Goal(plus=NODE_MIB))
UNSAVED = Measure("peaks that no fixed limits on this node could cover", f"of {len(PROGRAMS)}")
"""Even with the peaks known beforehand, and with the free memory given to the smallest ones."""
EACH_KILLED = Measure("was killed", "runs", detail=True)
EACH_TOOK = Measure("took", "ms", detail=True)
HIGHEST = Measure("used at most", "MiB", detail=True)


def play(contender, seed, plan):
    return (_play_starts if plan.variants[0] in STARTS else _play_peaks)(contender, seed, plan)


def _play_starts(contender, seed, plan):
    result, chance = Result(contender=contender, seed=seed), Random(seed)
    known = "restart" in plan.variants
    with new_podman() as podman, ExitStack() as stack:

        def start(name):
            mib = contender.memory_mib(PROGRAMS[name].created_mib, SHARED_MIB // len(PROGRAMS))
            return PROGRAMS[name].start(podman, name, MainProcess, known=known, memory_mib=mib, labels=ONE_LABEL)

        started = start_all(stack, start, PROGRAMS)
        up, messages = start_piriscale(stack, contender, podman, monitoring={}, **small_node(NODE_MIB))
        began, told = time.monotonic(), []
        for number in range(plan.peaks):
            endings = {}
            for name in chance.sample(sorted(started), len(started)):
                time.sleep(plan.pause if up and told else 0)
                told.append((time.monotonic() - began, f"{name} is started"))
                endings[name] = started[name].peak()
                told.append((time.monotonic() - began, f"{name} {endings[name]}"))
            _add_round(result, number, endings)
        result.values.pop(ALL_TOOK.what, None)  # much of it is Podman's time
        result.events = sorted([*messages.events(began), *told])
    return result


def _play_peaks(contender, seed, plan):
    result, chance = Result(contender=contender, seed=seed), Random(seed)
    with new_podman() as podman, ExitStack() as stack:

        def start(name):
            created = PROGRAMS[name].created_mib
            steady = round(STEADY_SHARE * created) if "steady" in plan.variants else 0
            mib = contender.memory_mib(created, SHARED_MIB // len(PROGRAMS))
            return PROGRAMS[name].start(podman, name, memory_mib=mib, steady_mib=steady, labels=ONE_LABEL)

        started = start_all(stack, start, PROGRAMS)
        up, messages = start_piriscale(stack, contender, podman, monitoring={}, **small_node(NODE_MIB))
        if "busy" in plan.variants:
            stack.enter_context(busy_processors())
        began, told = time.monotonic(), []
        with LimitSum([one.box for one in started.values()]) as limits:
            for number in range(plan.peaks):
                endings = {}
                for name in chance.sample(sorted(started), len(started)):
                    time.sleep(plan.pause if up and told else 0)  # limits that never change need no pause
                    if started[name].has_ended:
                        result.wrong.append(f"the container of {name} did not stay alive")
                    told.append((time.monotonic() - began, f"{name} begins at {_limits(started)}"))
                    endings[name] = started[name].peak()
                    told.append((time.monotonic() - began, f"{name} {endings[name]}"))
                _add_round(result, number, endings)
        result.add(LIMITS, "", limits.highest_mib)
        if up:
            result.add(SCALINGS, "", messages.scalings(began, time.monotonic()))
            if limits.highest_mib > NODE_MIB:
                result.wrong.append(f"the limits added up to {limits.highest_mib:g} of {NODE_MIB} MiB")
        if contender is Contender.WEIGHTS:
            _add_needs(result, {name: highest_mib(one.box) for name, one in started.items()})
        result.events = sorted([*messages.events(began), *told])
    return result


def _limits(started):
    return ", ".join(f"{name} {one.box.memory >> 20}" for name, one in started.items() if not one.has_ended)


def _add_round(result, number, endings):
    subject = ("first round:", "second round:")[number] if number < 2 else f"round {number + 1}:"
    killed = [name for name, ending in endings.items() if ending.killed]
    result.add(KILLS, subject, len(killed))
    if not killed:
        result.add(ALL_TOOK, subject, sum(ending.took_s for ending in endings.values()))
    for name, ending in endings.items():
        if ending.killed:
            result.add(EACH_KILLED, f"{name} {number + 1}:", 1)
        else:
            result.add(EACH_TOOK, f"{name} {number + 1}:", round(1000 * ending.took_s))


def _add_needs(result, needs_mib):
    if all(needs_mib.values()):
        for name, mib in needs_mib.items():
            result.add(HIGHEST, name, round(mib))
        result.add(UNSAVED, "", uncovered([mib - PROGRAMS[name].created_mib for name, mib in needs_mib.items()]))


def uncovered(lacking_mib):
    """How many of these amounts are left when the free memory covers as many as it can."""
    return sum(total > SHARED_MIB for total in accumulate(sorted(max(0, mib) for mib in lacking_mib)))


COMPARISON = Comparison(
    "memory-peaks",
    in_turns(play),
    (KILLS, ALL_TOOK, LIMITS, SCALINGS, UNSAVED, EACH_KILLED, EACH_TOOK, HIGHEST),
    full=Plan(
        (Contender.PIRISCALE, Contender.FIT, Contender.WEIGHTS),
        variants=("quiet", "busy", "steady", *STARTS),
        peaks=2,
        pause=3,
    ),
    short=Plan((Contender.PIRISCALE,), seeds=(1,), variants=("steady",), peaks=2, pause=0),
)
run = COMPARISON.run
