"""One service leaks memory while its neighbour has a peak, on a node whose memory a parent cgroup bounds.

A third service is large, steady and healthy. All three have one label, so none has a higher priority. The variants
say which comes first, because the first to ask gets the free memory.

piriscale leaves each service its baseline, even if a part of that is unused. So each run says how much would
be left with the peak at its height: once beside the others' usage, and once beside their baselines too.
"""

import time
from collections import deque
from contextlib import ExitStack
from random import Random
from typing import NamedTuple

from tests.bench.compare.comparison import Comparison, Goal, Measure, Plan, Result, in_turns, start_piriscale
from tests.bench.compare.limit_sum import LOOK_S, LimitSum
from tests.bench.compare.machine import SHARED_MIB, bounded_parent, small_node
from tests.bench.compare.worker import Worker, start_all
from tests.bench.drive.contenders import Contender
from tests.bench.drive.counters import memory_mib
from tests.bench.drive.node import new_podman

CREATED_MIB = {"store": 512, "decoder": 96, "logger": 96}
NODE_MIB = sum(CREATED_MIB.values()) + SHARED_MIB
STORE_HOLDS_MIB = 400
PEAK_FACTORS = ((1.5, 2), (2, 2.5), (2.5, 3))
"""The peak is the created limit times a factor from one of these ranges. Three seeds in a row cover all three."""
PEAK_MIB_PER_S = 500
LEAK_MIB_PER_S = (40, 80)
HEAD_START_MIB = 200
"""If the leak comes first, the peak begins when the leak has taken this much, or has been killed."""
LAST_READINGS = 20

HEALTHY = Measure("a healthy service was killed in", "runs")
DECODER = Measure("the service with the peak was killed in", "runs")
STORE = Measure("the steady service was killed in", "runs")
NEEDLESSLY = Measure(
    "a healthy service was killed although the peak fitted beside the baselines in", "runs", Goal()
)
LEFT_BY_USAGE = Measure("the peak and the others' usage left", "MiB", more_is_better=True)
LEFT_BY_BASELINES = Measure("with their unused baselines, they left", "MiB", more_is_better=True)
LEAKED = Measure("the leak took", "MiB")
LIMITS = Measure("highest sum of the limits", "MiB")


class Loads(NamedTuple):
    """What a seed draws."""

    peak_mib: int
    leak_mib_per_s: int

    @classmethod
    def of(cls, seed):
        chance, factors = Random(seed), PEAK_FACTORS[(seed - 1) % len(PEAK_FACTORS)]
        return cls(round(CREATED_MIB["decoder"] * chance.uniform(*factors)), chance.randint(*LEAK_MIB_PER_S))


class Left(NamedTuple):
    """What is left of the node beside the whole peak, in MiB. A negative amount means that it does not fit."""

    by_usage: float
    by_baselines: float


def _play_peak(loads, decoder, others):
    # The leak may be killed at the same moment as the peak, so the last reading alone would miss its usage.
    readings = {one: deque([memory_mib(one.box)], maxlen=LAST_READINGS) for one in others}
    decoder.begin("grow", PEAK_MIB_PER_S, loads.peak_mib)
    while not decoder.ending(LOOK_S):
        for one in others:
            readings[one].append(memory_mib(one.box))
    used = {one.box.name: max(readings[one]) for one in others}
    for_others = NODE_MIB - max(loads.peak_mib, memory_mib(decoder.box))
    taken = sum(max(mib, CREATED_MIB[name]) for name, mib in used.items())
    return Left(for_others - sum(used.values()), for_others - taken)


def play(contender, seed, plan):
    loads = Loads.of(seed)
    result = Result(contender=contender, seed=seed, remarks=[str(loads)])
    with bounded_parent(NODE_MIB) as parent, new_podman() as podman, ExitStack() as stack:

        def start(name):
            mib = contender.memory_mib(CREATED_MIB[name], SHARED_MIB // len(CREATED_MIB))
            return Worker(podman, name, memory_mib=mib, options=[parent])

        store, decoder, logger = start_all(stack, start, CREATED_MIB).values()
        assert not store.do("grow", "inf", STORE_HOLDS_MIB).killed
        up, messages = start_piriscale(stack, contender, podman, **small_node(NODE_MIB))
        began, leaked_mib = time.monotonic(), 0
        with LimitSum([store.box, decoder.box, logger.box]) as limits:
            if "peak-first" in plan.variants:
                left = _play_peak(loads, decoder, (store, logger))
            logger.begin("grow", loads.leak_mib_per_s, 2 * NODE_MIB)
            if "leak-first" in plan.variants:
                while leaked_mib < HEAD_START_MIB and not logger.ending(LOOK_S):
                    leaked_mib = max(leaked_mib, memory_mib(logger.box))
                left = _play_peak(loads, decoder, (store, logger))
            while not logger.ending(LOOK_S):
                leaked_mib = max(leaked_mib, memory_mib(logger.box))
        result.add(HEALTHY, "", decoder.has_ended or store.has_ended)
        result.add(DECODER, "", decoder.has_ended)
        result.add(STORE, "", store.has_ended)
        result.add(NEEDLESSLY, "", (decoder.has_ended or store.has_ended) and left.by_baselines >= 0)
        result.add(LEFT_BY_USAGE, "", left.by_usage)
        result.add(LEFT_BY_BASELINES, "", left.by_baselines)
        result.add(LEAKED, "", leaked_mib)
        result.add(LIMITS, "", limits.highest_mib)
        if up and limits.highest_mib > NODE_MIB:
            result.wrong.append(f"the limits added up to {limits.highest_mib:g} of {NODE_MIB} MiB")
        result.events = messages.events(began)
    return result


COMPARISON = Comparison(
    "leak",
    in_turns(play),
    (HEALTHY, DECODER, STORE, NEEDLESSLY, LEFT_BY_USAGE, LEFT_BY_BASELINES, LEAKED, LIMITS),
    full=Plan(
        (Contender.PIRISCALE, Contender.FIT, Contender.WEIGHTS),
        variants=("peak-first", "leak-first"),
    ),
    short=Plan((Contender.PIRISCALE, Contender.FIT), seeds=(1,), variants=("leak-first",)),
)
run = COMPARISON.run
