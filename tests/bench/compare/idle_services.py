"""Fifty idle services: whether piriscale comes to rest, and how much CPU `up` takes meanwhile.

All runs are measured during the same seconds, each with its own Podman, broker and `up`. That saves time, and a
drift of the machine's speed hits all alike. The seeds only number the runs.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import product

from tests.bench.compare.comparison import Comparison, Goal, Measure, Plan, Result, start_piriscale
from tests.bench.drive.contenders import Contender
from tests.bench.drive.node import new_podman
from tests.bench.idle import cpu_seconds
from tests.fixtures.podman import Box

SERVICES = 50
CREATED_CPUS, CREATED_MIB = 0.02, 32
"""On two processors, the memory targets of all fit the node, and the CPU targets of about a quarter."""
REST_S = 5
"""The start is over when no node has completed a scaling for this long."""
START_WITHIN_S = 90
"""Scalings that go on for longer count as scalings after the start."""

AT_START = Measure("scalings at the start", "")
AFTERWARDS = Measure("scalings after the start", "", Goal())
UP = Measure("CPU of up", "%", Goal(Contender.PIRISCALE, times=1.2))
RAISED = Measure("services with raised memory at the end", "", more_is_better=True)


def _start_services(podman):
    def start(name):
        options = ["--label=piriscale.class=service"]
        return Box(podman, name, podman.run(name, cpus=CREATED_CPUS, memory_mib=CREATED_MIB, options=options))

    with ThreadPoolExecutor(4) as pool:
        return list(pool.map(start, (f"idle-{number}" for number in range(SERVICES))))


def _await_rest(of_nodes):
    began = time.monotonic()
    time.sleep(REST_S)
    while (now := time.monotonic()) < began + START_WITHIN_S:
        if not any(messages.scalings(now - REST_S, now) for messages in of_nodes):
            return
        time.sleep(0.5)


def play(plan):
    with ExitStack() as stack:
        nodes = []
        for seed, contender in product(plan.seeds, plan.contenders):
            podman = stack.enter_context(new_podman())
            boxes = _start_services(podman)
            up, messages = start_piriscale(stack, contender, podman)
            nodes.append((Result(contender=contender, seed=seed), boxes, up, messages))
        _await_rest([messages for *_, messages in nodes])
        began, before = time.monotonic(), [cpu_seconds(up.pid) for _, _, up, _ in nodes]
        time.sleep(plan.seconds)
        ended, after = time.monotonic(), [cpu_seconds(up.pid) for _, _, up, _ in nodes]
        for (result, boxes, _, messages), first, last in zip(nodes, before, after, strict=True):
            result.add(AT_START, "", messages.scalings(0, began))
            result.add(AFTERWARDS, "", messages.scalings(began, ended))
            result.add(UP, "", 100 * (last - first) / (ended - began))
            if result.contender.preallocates:
                result.add(RAISED, "", raised := sum(box.memory > CREATED_MIB << 20 for box in boxes))
                if raised < SERVICES:
                    result.wrong.append(f"only {raised} of {SERVICES} services got preallocated memory")
            result.events = [(at, text) for at, text in messages.events(began) if at >= 0]
            yield result


COMPARISON = Comparison(
    "idle-services",
    play,
    (AT_START, AFTERWARDS, UP, RAISED),
    full=Plan((Contender.PREALLOCATE, Contender.PIRISCALE, Contender.V040), seconds=300),
    short=Plan((Contender.PREALLOCATE,), seeds=(1,), seconds=2),
)
run = COMPARISON.run
