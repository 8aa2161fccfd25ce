"""Twenty services work in short bursts, of which many are throttled once: how often each service is scaled.

All runs are measured during the same seconds, each with its own Podman, broker and `up`. The load is small enough
for that.
"""

import time
from contextlib import ExitStack
from itertools import product

from tests.bench.baselines import with_children
from tests.bench.compare.comparison import SCALINGS, Comparison, Goal, Measure, Plan, Result, start_piriscale
from tests.bench.compare.worker import Worker, start_all
from tests.bench.drive.contenders import Contender
from tests.bench.drive.counters import read_counters
from tests.bench.drive.node import new_podman
from tests.bench.idle import cpu_seconds

SERVICES = [f"service-{number}" for number in range(20)]
CREATED_CPUS, CREATED_MIB = 0.05, 32
BURST_S = (0.0025, 0.01)
"""The CPU time of a burst is between half and twice the quota of one period."""

MOST = Measure("most scalings of one service", "", Goal(plus=2))
INSTANT = Measure("instant changes", "")
THROTTLED = Measure("throttled periods of all services", "")
UP = Measure("`up` and watcher, share of a core", "%")


def add_scalings(result, messages, services, began, ended):
    counts = messages.scalings_by_workload(began, ended)
    result.add(MOST, "", max(counts[name] for name in services))
    result.add(SCALINGS, "", counts.total())
    result.add(INSTANT, "", messages.instant_changes(began, ended))
    result.events = messages.events(began)


def _start_node(stack, contender):
    podman = stack.enter_context(new_podman())
    workers = start_all(
        stack, lambda name: Worker(podman, name, cpus=CREATED_CPUS, memory_mib=CREATED_MIB), SERVICES
    )
    return workers, *start_piriscale(stack, contender, podman)


def _throttled(workers):
    return sum(read_counters(one.box, 0).throttled_periods for one in workers.values() if not one.has_ended)


def play(plan):
    with ExitStack() as stack:
        nodes = {run: _start_node(stack, run[1]) for run in product(plan.seeds, plan.contenders)}
        at_start = {run: _throttled(workers) for run, (workers, _, _) in nodes.items()}
        began, before = time.monotonic(), {}
        for (seed, contender), (workers, up, _) in nodes.items():
            before[seed, contender] = sum(map(cpu_seconds, with_children(up.pid)))
            for number, worker in enumerate(workers.values()):
                worker.begin("bursts", seed * len(SERVICES) + number, *BURST_S)
        time.sleep(plan.seconds)
        ended = time.monotonic()
        for (seed, contender), (workers, up, messages) in nodes.items():
            result = Result(contender=contender, seed=seed)
            add_scalings(result, messages, SERVICES, began, ended)
            used_s = sum(map(cpu_seconds, with_children(up.pid))) - before[seed, contender]
            result.add(UP, "", 100 * used_s / (ended - began))
            result.add(THROTTLED, "", _throttled(workers) - at_start[seed, contender])
            result.wrong += [f"{name} has ended" for name, worker in workers.items() if worker.has_ended]
            yield result


COMPARISON = Comparison(
    "bursts",
    play,
    (MOST, SCALINGS, INSTANT, THROTTLED, UP),
    full=Plan((Contender.PIRISCALE, Contender.V050), seconds=300),
    short=Plan((Contender.PIRISCALE,), seeds=(1,), seconds=5),
)
run = COMPARISON.run
