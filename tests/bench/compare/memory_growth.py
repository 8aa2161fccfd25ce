"""A service grows by 60 MiB a second while its neighbours hold all preallocated memory.

It has the lowest priority and gets no preallocation itself. So each of its raises must first take memory back from
a neighbour.
"""

import time
from contextlib import ExitStack
from random import Random

from tests.bench.compare.comparison import KILLED, Comparison, Measure, Plan, Result, in_turns, start_piriscale
from tests.bench.compare.peak_programs import Command, grows
from tests.bench.drive.contenders import Contender
from tests.bench.drive.node import new_podman
from tests.fixtures import programs

SCALINGS = Measure("scalings", "")
NODE_MIB = 1024
NEIGHBOURS, NEIGHBOUR_MIB = 3, 128
"""Their targets add up to more than the node."""
CREATED_MIB, GROWS_TO_MIB, MIB_PER_S = 64, 200, 60
HOLD_S = 0.5


def _service(mib, priority):
    return {"memory_mib": mib, "labels": {"piriscale.class": "service", "piriscale.priority": priority}}


def play(contender, seed, _plan):
    result = Result(contender=contender, seed=seed)
    with new_podman() as podman, ExitStack() as stack:
        neighbours = [
            programs.program(podman, f"neighbour-{number}", "sleep", "1000", **_service(NEIGHBOUR_MIB, 100))
            for number in range(NEIGHBOURS)
        ]
        command = grows(MIB_PER_S, GROWS_TO_MIB, HOLD_S)
        grower = stack.enter_context(Command(podman, "grower", command, **_service(CREATED_MIB, 25)))
        node = {"node_agent": {"capacity": {"memory": NODE_MIB}}, "resource_manager": {"reserved": {"memory": 0}}}
        _, messages = start_piriscale(stack, contender, podman, **node)
        time.sleep(Random(seed).random())  # it begins at any moment between two samples of the agent
        own_mib, their_mib = grower.box.memory >> 20, sum(box.memory for box in neighbours) >> 20
        result.remarks.append(f"at first it had {own_mib} MiB, and its neighbours {their_mib} MiB of {NODE_MIB}")
        if contender.preallocates and (own_mib > CREATED_MIB or NODE_MIB - own_mib - their_mib >= CREATED_MIB):
            result.wrong.append("the neighbours did not hold all free memory")
        began = time.monotonic()
        result.add(KILLED, "", grower.peak().killed)
        result.add(SCALINGS, "", messages.scalings(began, time.monotonic()))
        result.events = messages.events(began)
    return result


COMPARISON = Comparison(
    "memory-growth",
    in_turns(play),
    (KILLED, SCALINGS),
    full=Plan((Contender.PREALLOCATE, Contender.V040)),
    short=Plan((Contender.PREALLOCATE,), seeds=(1,)),
)
run = COMPARISON.run
