"""The fastest growth of memory that a service survives, with 16 and with 64 MiB of room below its limit.

Each rate has a container of its own, so each is a first peak. The node has memory enough for all of them.
"""

import math
import time
from contextlib import ExitStack
from itertools import product, takewhile
from random import Random

from tests.bench.compare.comparison import Comparison, Measure, Plan, Result, in_turns, start_piriscale
from tests.bench.compare.machine import busy_processors
from tests.bench.compare.worker import Worker, start_all
from tests.bench.drive.contenders import Contender
from tests.bench.drive.node import new_podman

LIMITS_MIB = {16: 64, 64: 128}
"""By the room. The steady usage is too low to cause a raise."""
RATES_MIB_PER_S = (50, 100, 200, 400, 800, 1200, math.inf)
GROWS_TO = 1.25
"""Times the limit."""
PAUSE_S = (0.6, 0.9)
"""The chain records the last raise meanwhile."""

FASTEST = Measure("fastest growth survived", "MiB/s", more_is_better=True)
"""As it was measured. All slower rates were survived too."""
ALL = Measure("survived the machine's full speed in", "runs", more_is_better=True)
REACHED = Measure("MiB/s reached, or 0 if killed", "", detail=True)


def play(contender, seed, plan):
    result, chance = Result(contender=contender, seed=seed), Random(seed)
    tries = {f"room-{room}-rate-{rate}": (room, rate) for room, rate in product(LIMITS_MIB, RATES_MIB_PER_S)}
    with new_podman() as podman, ExitStack() as stack:
        workers = start_all(stack, lambda name: Worker(podman, name, memory_mib=LIMITS_MIB[tries[name][0]]), tries)
        for name, (room, _) in tries.items():
            workers[name].do("grow", "inf", LIMITS_MIB[room] - room)
        _, messages = start_piriscale(stack, contender, podman)
        if "busy" in plan.variants:
            stack.enter_context(busy_processors())
        began, reached = time.monotonic(), {}
        for name in chance.sample(sorted(tries), len(tries)):
            (room, rate), worker = tries[name], workers[name]
            time.sleep(chance.uniform(*PAUSE_S))
            limit = LIMITS_MIB[room]
            if worker.box.memory != limit << 20:
                result.wrong.append(f"{name} was raised before it grew")
            ending = worker.do("grow", rate, GROWS_TO * limit)
            reached[room, rate] = 0 if ending.killed else (GROWS_TO * limit - limit + room) / ending.took_s
            result.add(REACHED, name, round(reached[room, rate]))
        result.events = messages.events(began)
    for room in LIMITS_MIB:
        survived = list(takewhile(bool, (reached[room, rate] for rate in RATES_MIB_PER_S)))
        result.add(FASTEST, f"{room} MiB of room:", max(survived, default=0))
        result.add(ALL, f"{room} MiB of room:", len(survived) == len(RATES_MIB_PER_S))
    return result


COMPARISON = Comparison(
    "fastest-growth",
    in_turns(play),
    (FASTEST, ALL, REACHED),
    full=Plan((Contender.PIRISCALE, Contender.V050), variants=("quiet", "busy")),
    short=Plan((Contender.PIRISCALE,), seeds=(1,), variants=("quiet",)),
    further=(Contender.NO_INSTANT,),
)
run = COMPARISON.run
