"""Four programs with `piriscale.class=service` alone, and a third of the CPU that they need, beside xz.

All have their peaks together. The contender `weights` has no limits and no piriscale, and xz at the lowest weight.
It runs first for each seed, whether it was asked for or not, because it measures each program's need. piriscale
starts after the programs, so that the first peak finds no raise from their start. The seeds only number the runs.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from enum import StrEnum

from tests.bench.compare.comparison import SCALINGS, Comparison, Goal, Measure, Plan, Result, start_piriscale
from tests.bench.drive.contenders import LOWEST_WEIGHT, Contender
from tests.bench.drive.node import new_podman
from tests.bench.idle import cpu_seconds
from tests.fixtures import programs
from tests.fixtures.vehicle_programs import Camera, Dds, Grpc, Redis

PROGRAMS = {"ffmpeg": Camera, "ddsperf": Dds, "redis": Redis, "grpc": Grpc}
Program = StrEnum("Program", list(PROGRAMS))
CALM_SHARE = 0.75
"""The calm between two peaks lasts this share of a peak."""

FIRST, LATER = Measure("late in its first peak", "s"), Measure("late in later peaks", "s")
ALL_PEAKS = Measure("late in all peaks", "s", Goal(Contender.WEIGHTS, plus=0.25))
USED = Measure("used during the peaks", "CPU", more_is_better=True)
TOO_BUSY = Measure("is no baseline, because the machine was too busy, in", "runs")
"""Without limits, it was late for more than a quarter of a peak. Any contender would look good beside that."""


def play(plan):
    for seed in plan.seeds:
        yield (free := _play(Contender.WEIGHTS, seed, plan, limits={}))
        limits = {name: max(0.01, round(free.values[USED.what][name] / 3, 2)) for name in plan.programs}
        for contender in plan.contenders:
            if contender is not Contender.WEIGHTS:
                yield _play(contender, seed, plan, limits)


def _play(contender, seed, plan, limits):
    result = Result(contender=contender, seed=seed)
    with new_podman() as podman, ExitStack() as stack:

        def start(name):
            return PROGRAMS[name](podman, name, cpus=limits.get(name), labels={"piriscale.class": "service"})

        with ThreadPoolExecutor(len(PROGRAMS)) as pool:
            started = dict(
                zip(plan.programs, map(stack.enter_context, pool.map(start, plan.programs)), strict=True)
            )
        how = {"cpus": 0.1} if limits else {"options": [f"--cpu-shares={LOWEST_WEIGHT}"]}
        job = programs.xz(podman, "xz", threads=2, labels={"piriscale.class": "background"}, **how)
        pids = {name: one.box.pid for name, one in started.items()} | {"xz": job.pid}
        up, messages = start_piriscale(stack, contender, podman)
        if up:
            time.sleep(2)  # xz takes the free CPU, which is the hard case
            now = (
                f"{name} {limits[name]:g} → {one.box.quota_and_period[0] / 1e5:g}" for name, one in started.items()
            )
            result.remarks.append(f"CPU limits as created → before the first peak: {', '.join(now)}")
        began = time.monotonic()
        late, used = _peaks(started, pids, plan)
        if up:
            result.add(SCALINGS, "", messages.scalings(began, time.monotonic()))
        result.events = messages.events(began)
    for name, (first, *later) in late.items():
        result.add(FIRST, name, first)
        result.add(LATER, name, sum(later))
        if contender is Contender.WEIGHTS and max(late[name]) > plan.seconds / 4:
            result.add(TOO_BUSY, name, 1)
        else:
            result.add(ALL_PEAKS, name, first + sum(later))
    for name, cpus in used.items():
        result.add(USED, name, cpus)
    return result


def _peaks(started, pids, plan):
    """By program: the seconds late in each peak, and the CPU that it used during the peaks."""
    late, used = {name: [] for name in started}, dict.fromkeys(pids, 0.0)
    for number in range(plan.peaks):
        time.sleep(CALM_SHARE * plan.seconds if number else 0)
        before = {name: cpu_seconds(pid) for name, pid in pids.items()}
        with ThreadPoolExecutor(len(started)) as pool:
            loads = {name: pool.submit(one.late_s, plan.seconds) for name, one in started.items()}
            time.sleep(plan.seconds)
            for name, pid in pids.items():
                used[name] += (cpu_seconds(pid) - before[name]) / plan.seconds / plan.peaks
        for name, load in loads.items():
            late[name].append(load.result())
    return late, used


COMPARISON = Comparison(
    "one-label",
    play,
    (FIRST, LATER, ALL_PEAKS, TOO_BUSY, USED, SCALINGS),
    full=Plan(
        (Contender.WEIGHTS, Contender.PIRISCALE, Contender.V050),
        seconds=8,
        peaks=3,
        programs=tuple(PROGRAMS),
    ),
    short=Plan((Contender.PIRISCALE,), seeds=(1,), seconds=2, peaks=1, programs=tuple(PROGRAMS)),
)
run = COMPARISON.run
