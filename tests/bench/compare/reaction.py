"""The time from the sign in the kernel to the higher limit. This process takes both times from the cgroup's files.

The services take turns, and each begins at its created limit. Manual actions restore that limit after each round.
"""

import contextlib
import math
import os
import time
from collections.abc import Callable
from contextlib import ExitStack
from random import Random
from typing import NamedTuple

from tests.bench.compare.comparison import Comparison, Goal, Measure, Plan, Result, in_turns, start_piriscale
from tests.bench.compare.machine import busy_processors, small_node
from tests.bench.compare.worker import Worker, start_all
from tests.bench.drive.contenders import Contender
from tests.bench.drive.counters import CGROUP_V1
from tests.bench.drive.node import new_podman
from tests.bench.report import quantile
from tests.system.fleet import NODE
from tests.system.foreign import ForeignClient

CREATED_MIB, CREATED_CPUS = 64, 0.1
GROWERS, SPINNERS = 10, 6
NODE_MIB = (2 * GROWERS + SPINNERS + 1) * CREATED_MIB
LOOK_S = 0.001
GAP_S = 0.1
"""A random part of this lies before each sample, so that it begins at any moment of the kernel's period."""
AFTER_ROUND_S = 0.5
RAISED_WITHIN_S = 3
RETURNS_WITHIN_S = 10
"""The series ends early if no service is back at its created limit after this time."""

SAMPLES = Measure("samples", "", more_is_better=True)
MISSED = Measure(f"of them not raised within {RAISED_WITHIN_S} s", "")
EARLY = Measure("of them raised before the sign", "")
TAIL = Measure("sign → higher limit, 99th percentile", "ms")
FROM_LOAD = Measure("start of the load → higher limit, median", "ms")
GAPS = Measure("time between two looks, 99th percentile", "ms")


class Resource(NamedTuple):
    name: str
    median: Measure
    order: tuple
    limit: Callable
    sign: Callable
    """A number that rises when the kernel shows the need."""


def _stat(box, controller):
    return {
        key: int(value) for key, value in map(str.split, box.value(controller, f"{controller}.stat").splitlines())
    }


def _nearly_full(box):
    return _stat(box, "memory")["total_rss" if CGROUP_V1 else "anon"] > (CREATED_MIB << 20) * 7 / 8


MEMORY = Resource(
    "memory:",
    Measure("memory: sign → higher limit, median", "ms", Goal(plus=15)),
    ("approach", CREATED_MIB),
    lambda box: box.memory / (CREATED_MIB << 20),
    _nearly_full,
)
CPU = Resource(
    "CPU:",
    Measure("CPU: sign → higher limit, median", "ms", Goal(plus=50)),
    ("spin",),
    lambda box: box.quota_and_period[0] / (CREATED_CPUS * 100_000),
    lambda box: _stat(box, "cpu")["nr_throttled"],
)
"""`limit` gives a multiple of the created limit."""


class Sample(NamedTuple):
    """Seconds since the load began. What did not happen is infinite."""

    sign_s: float
    raised_s: float

    @property
    def delay_s(self):
        """A raise before the sign counts as no delay, and a missing raise as the whole wait."""
        return max(0, min(self.raised_s, RAISED_WITHIN_S) - self.sign_s)


@contextlib.contextmanager
def _highest_priority():
    before = os.getpriority(os.PRIO_PROCESS, 0)
    with contextlib.suppress(PermissionError):  # the figure of the looks shows whether it mattered
        os.setpriority(os.PRIO_PROCESS, 0, -20)
    try:
        yield
    finally:
        os.setpriority(os.PRIO_PROCESS, 0, before)


def _sample(resource, worker, gaps_s):
    limit, calm = resource.limit(worker.box), resource.sign(worker.box)
    began, at, sign_s, raised_s = time.monotonic(), 0, math.inf, math.inf
    worker.begin(*resource.order)
    while raised_s == math.inf and at < RAISED_WITHIN_S:
        time.sleep(LOOK_S)
        shows, raised = resource.sign(worker.box) > calm, resource.limit(worker.box) > limit
        before, at = at, time.monotonic() - began
        gaps_s.append(at - before)
        sign_s, raised_s = min(sign_s, at if shows else math.inf), at if raised else math.inf
    worker.do("rest")
    return Sample(sign_s, raised_s)


def _restore(up, workers, **target):
    with ForeignClient(up.port, subscribe=("scaling/status",)) as client:
        for worker in workers:
            client.final(client.scale(NODE, worker.box.name, target=target))
    time.sleep(AFTER_ROUND_S)


def _series(resource, workers, count, chance, gaps_s, *, after_round):
    samples, give_up = [], time.monotonic() + RETURNS_WITHIN_S
    while len(samples) < count and time.monotonic() < give_up:
        time.sleep(chance.uniform(0, GAP_S))
        if worker := next((one for one in workers if resource.limit(one.box) < 1.05), None):
            samples.append(_sample(resource, worker, gaps_s))
            workers.append(workers.pop(workers.index(worker)))
            give_up = time.monotonic() + RETURNS_WITHIN_S
            if [one.raised_s for one in samples[-3:]] == [math.inf] * 3:
                break
        else:
            after_round()
    return samples


def play(contender, seed, plan):
    result, chance, gaps_s = Result(contender=contender, seed=seed), Random(seed), []
    with new_podman() as podman, ExitStack() as stack:

        def start(kind, count, **limits):
            names = [f"{kind}-{number}" for number in range(count)]
            return list(start_all(stack, lambda name: Worker(podman, name, **limits), names).values())

        growers = start("grower", GROWERS, memory_mib=CREATED_MIB)
        spinners = start("spinner", SPINNERS, memory_mib=CREATED_MIB, cpus=CREATED_CPUS)
        up, messages = start_piriscale(stack, contender, podman, **small_node(NODE_MIB))
        if "busy" in plan.variants:
            stack.enter_context(busy_processors())
        began = time.monotonic()
        for resource, workers, undo in (
            (CPU, spinners, lambda: _restore(up, spinners, cpu_limit=round(CREATED_CPUS * 1000))),
            (MEMORY, growers, lambda: _restore(up, growers, memory_limit=CREATED_MIB)),
        ):
            with _highest_priority():
                samples = _series(resource, workers, plan.peaks, chance, gaps_s, after_round=undo)
            _add(result, resource, samples)
        result.add(GAPS, "", 1000 * quantile(gaps_s, 0.99))
        result.events = messages.events(began)
    return result


def _add(result, resource, samples):
    samples = [one for one in samples if min(one) < math.inf]
    if not samples:
        result.wrong.append(f"{resource.name} the kernel showed no sign")
        return
    delays_ms = [1000 * one.delay_s for one in samples]
    result.add(resource.median, "", quantile(delays_ms, 0.5))
    result.add(TAIL, resource.name, quantile(delays_ms, 0.99))
    result.add(SAMPLES, resource.name, len(samples))
    result.add(MISSED, resource.name, sum(one.raised_s == math.inf for one in samples))
    result.add(EARLY, resource.name, sum(one.raised_s < one.sign_s for one in samples))
    if resource is CPU:
        raised_s = [min(one.raised_s, RAISED_WITHIN_S) for one in samples]
        result.add(FROM_LOAD, resource.name, 1000 * quantile(raised_s, 0.5))
    result.remarks.append(f"{resource.name} {' '.join(f'{ms:.0f}' for ms in delays_ms)} ms")


COMPARISON = Comparison(
    "reaction",
    in_turns(play),
    (MEMORY.median, CPU.median, TAIL, FROM_LOAD, SAMPLES, MISSED, EARLY, GAPS),
    full=Plan((Contender.PIRISCALE,), seeds=(1,), variants=("quiet", "busy"), peaks=100),
    short=Plan((Contender.PIRISCALE,), seeds=(1,), variants=("quiet",), peaks=3),
    further=(Contender.NO_INSTANT,),
)
run = COMPARISON.run
