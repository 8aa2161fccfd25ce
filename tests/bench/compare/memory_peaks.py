"""Eight real programs with `piriscale.class=service`, and about half the memory that their peak needs.

They share one node and one run of `up`, and have their peaks one after the other, in an order that the seed draws.
None has a CPU limit, so the time of a peak shows only what the memory limit costs.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from random import Random

from tests.bench.compare.comparison import (
    KILLED,
    Comparison,
    Goal,
    Measure,
    Plan,
    Result,
    in_turns,
    start_piriscale,
)
from tests.bench.compare.peak_programs import PROGRAMS, highest_mib
from tests.bench.drive.contenders import Contender
from tests.bench.drive.node import new_podman

TOOK = Measure("took", "ms", Goal(Contender.AMPLE, times=1.1))
"""Only of runs that the program survived."""
HIGHEST = Measure("used at most", "MiB")
PAUSE_S = (0.2, 0.5)
"""Before each peak. It varies, so that the peaks begin at different moments between two samples of the agent."""


def play(contender, seed, _plan):
    result, chance = Result(contender=contender, seed=seed), Random(seed)
    with new_podman() as podman, ExitStack() as stack:

        def start(name):
            mib = PROGRAMS[name].created_mib * contender.factor
            return PROGRAMS[name].start(podman, name, memory_mib=mib, labels={"piriscale.class": "service"})

        with ThreadPoolExecutor(4) as pool:
            started = dict(zip(PROGRAMS, map(stack.enter_context, pool.map(start, PROGRAMS)), strict=True))
        _, messages = start_piriscale(stack, contender, podman, monitoring={})
        began, endings = time.monotonic(), []
        for name in chance.sample(sorted(started), len(started)):
            time.sleep(chance.uniform(*PAUSE_S))
            endings.append(ending := started[name].peak())
            result.add(KILLED, name, ending.killed)
            if not ending.killed:
                result.add(TOOK, name, 1000 * ending.took_s)
                if highest := highest_mib(started[name].box):
                    result.add(HIGHEST, name, highest)
        if not any(ending.killed for ending in endings):
            result.add(TOOK, "all eight", 1000 * sum(ending.took_s for ending in endings))
        result.events = messages.events(began)
    return result


COMPARISON = Comparison(
    "memory-peaks",
    in_turns(play),
    (KILLED, TOOK, HIGHEST),
    full=Plan((Contender.V040, Contender.PREALLOCATE, Contender.AMPLE)),
    short=Plan((Contender.PREALLOCATE,), seeds=(1,)),
)
run = COMPARISON.run
