"""The figures and the timeline of one run, from what the guest has recorded."""

import math
import re
from itertools import pairwise
from statistics import fmean, median
from typing import NamedTuple

from tests.bench.report import Cell, Figure, Report
from tests.fixtures.pipeline import SLOT_S
from tests.vm.wide.scenes import THRESHOLD_MS

JOBS = "jobs used"
CALM_WINDOW_S = 2
"""The job's CPU while the services have been calm is its mean in this time before the first peak."""
UNFINISHED_S = 1
"""The run's last second is not judged, since its items may still be in progress."""


class Step(NamedTuple):
    """One container between two looks. The limit, the weight and the mark are those at the end."""

    second: float
    limit_cpus: float
    used_cpus: float
    waiting: float | None
    """The share of the time in which a thread waited or was throttled: `some` of `cpu.pressure`, if it exists."""
    throttled_ms: float
    """A sum over the processors."""
    weight: int
    idle: bool


def _counter(text, name):
    return int(re.search(rf"{name}[ =](\d+)", text)[1])


def _limit_cpus(level):
    quota, period = level["cpu.max"].split()
    return math.inf if quota == "max" else int(quota) / int(period)


def _step(role, earlier, later):
    (second, before), (end_s, after) = ((at, looks[role]) for at, looks in (earlier, later))

    def growth(file, name, level=0):
        return _counter(after[level][file], name) - _counter(before[level][file], name)

    unit, microseconds = after[1], 1e6 * (end_s - second)
    return Step(
        second,
        min(map(_limit_cpus, after)),
        growth("cpu.stat", "usage_usec") / microseconds,
        growth("cpu.pressure", "total") / microseconds if "cpu.pressure" in unit else None,
        max(growth("cpu.stat", "throttled_usec", level) for level in (0, 1)) / 1000,
        int(unit["cpu.weight"]),
        int(unit["cpu.idle"]) == 1,
    )


class Run:
    def __init__(self, play, recorded):
        self.play, self.log, self.why = play, recorded["log"], recorded["why"]
        self._items, looks = recorded["items"], recorded["looks"]
        self.steps = {role: [_step(role, *pair) for pair in pairwise(looks)] for role in self._items}
        seconds = pairwise(zip((at for at, _ in looks), recorded["idle_s"], strict=True))
        self.idle_cpus = {
            at: (then_idle_s - idle_s) / (then - at) for (at, idle_s), (then, then_idle_s) in seconds
        }
        """The processors that had nothing to do, by the second at which a step begins."""
        self.own_cpus = recorded["own_cpu_s"] / (looks[-1][0] - looks[0][0])
        self._judged_s = looks[-1][0] - UNFINISHED_S

    def worst_ms(self, role):
        """The worst latency, by the slot in which an item was due. What was never finished took for ever."""
        by_latency = sorted(self._items[role], key=lambda item: item[1])
        worst = {int(due_s / SLOT_S): 1000 * took_s for due_s, took_s in by_latency}
        return {slot: worst.get(slot, math.inf) for slot in range(int(self._judged_s / SLOT_S))}

    def late_s(self, role):
        return SLOT_S * sum(worst > THRESHOLD_MS for worst in self.worst_ms(role).values())

    def caught_up(self, role):
        return self.worst_ms(role).popitem()[1] <= THRESHOLD_MS

    def during(self, role, first_s, last_s):
        return [one for one in self.steps[role] if first_s <= round(one.second, 1) < last_s]

    def used_cpus(self, roles, first_s, last_s):
        """The mean usage of these containers together."""
        return sum(fmean(one.used_cpus for one in self.during(role, first_s, last_s)) for role in roles)

    def highest_limit_cpus(self, role, first_s, last_s):
        return max(one.limit_cpus for one in self.during(role, first_s, last_s))

    def until_it_fits_s(self, service):
        """From the beginning of its peak until its limit covers that. The whole peak, if it never does."""
        first_s, last_s = service.peak_s
        steps = self.during(service.name, first_s, last_s)
        return max(0, next((one.second for one in steps if one.limit_cpus >= service.peak_cpus), last_s) - first_s)

    def figures(self):
        """Each value, by its name and its unit."""
        services, (first_s, last_s) = self.play.services, self.play.peaks_s
        found = {(f"{one.name} late", "s"): self.late_s(one.name) for one in services}
        found[f"{services[0].name} has its limit after", "s"] = self.until_it_fits_s(services[0])
        if jobs := [one.name for one in self.play.scene.jobs]:
            found[JOBS, "CPU"] = self.used_cpus(jobs, 0, last_s + 1)
            found[f"{JOBS} while calm", "CPU"] = self.used_cpus(jobs, first_s - CALM_WINDOW_S, first_s)
        found["piriscale and its helpers used", "CPU"] = self.own_cpus
        return found

    def __str__(self):
        return ", ".join(f"{name} {round(value, 2):g} {unit}" for (name, unit), value in self.figures().items())

    def timeline(self):
        """A table with a row for each step, and then `why` and the messages."""
        worst = {one.name: self.worst_ms(one.name) for one in self.play.services}

        def cell(role, step):
            latency_ms = worst.get(role, {}).get(math.floor(step.second / SLOT_S))
            late = "" if latency_ms is None else f"{latency_ms:.0f}{'!' if latency_ms > THRESHOLD_MS else ' '}"
            waiting = "" if step.waiting is None else f"{step.waiting:.0%}"
            text = f"{step.limit_cpus:5.2f} {step.used_cpus:5.2f} {waiting:>4} {step.throttled_ms:3.0f}"
            return f"{text} {'idle' if step.idle else step.weight:>6} {late:>6}"

        columns = [
            [f"{role:34}", "limit usage wait thr weight    ms ", *(cell(role, step) for step in steps)]
            for role, steps in self.steps.items()
        ]
        node = [" " * 11, "second idle", *(f"{at:6.2f} {cpus:4.1f}" for at, cpus in self.idle_cpus.items())]
        rows = map(" | ".join, zip(node, *columns, strict=True))
        return "\n".join((*rows, "", self.why, self.log))


def report_of(runs):
    """The median and the worst over the seeds. `runs` has a list for each pair of a scene and a contender."""
    report = Report("wide board")
    for (scene, contender), seeds in runs.items():
        for name, unit in seeds[0].figures():
            values = [run.figures()[name, unit] for run in seeds]
            worst, cell = (
                (min if name.startswith(JOBS) else max)(values),
                Cell(scene, name, contender, len(values)),
            )
            report.figures.append(Figure(name, median(values), unit, worst=worst, cell=cell))
    return report
