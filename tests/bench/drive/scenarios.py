"""Who shares the node, and under which load."""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random
from statistics import fmean
from typing import NamedTuple

from tests.bench.drive.contenders import CAPACITY_CPUS, CREATED_CPUS, Contender

CALM_CPUS = 0.06
LEAST_CPUS = 0.02
"""Even in a silent part of a trace, somebody must ask to see whether the service is late."""
ONE_THREAD_CPUS = 0.8
"""One thread cannot serve a higher load in time, whatever its limit is."""
TRACE_STEPS = 240
ROUND_S = 17
ROUNDS = range(2, 2 + 3 * ROUND_S, ROUND_S)
"""The seconds at which they begin. Each service has one peak in a round."""

Load = Callable[[float], float]
"""The CPUs that the requests need, at a second of the run."""
Peaks = list[tuple[float, float]]


def peaks_together(chance: Random) -> list[Peaks]:
    """Two services with three peaks of 4 to 8 s, which overlap. Either may come first."""
    begins = [begin + chance.uniform(0, 3) for begin in ROUNDS]
    starts = [[begin + chance.uniform(0, 2) for begin in begins] for _ in range(2)]
    return [[(start, start + chance.uniform(4, 8)) for start in own] for own in starts]


def peaks_in_turns(chance: Random) -> list[Peaks]:
    """Three services with three peaks of at least 4 s, one after the other."""
    turn_s = ROUND_S / 3

    def peak(begin: float) -> tuple[float, float]:
        start = begin + chance.uniform(0, turn_s - 4)
        return start, chance.uniform(start + 4, begin + turn_s)

    return [[peak(begin + turn * turn_s) for begin in ROUNDS] for turn in chance.sample(range(3), 3)]


def peaks_with_a_gap(chance: Random) -> list[Peaks]:
    """Two peaks in 60 s. The gap is between 4 and 42 s, so that no fixed hold bridges it."""
    start, first, second = chance.uniform(2, 5), chance.uniform(8, 14), chance.uniform(8, 14)
    again = chance.uniform(start + first + 4, 60 - second)
    return [[(start, start + first), (again, again + second)]]


def overlapping_peaks(chance: Random) -> list[Peaks]:
    """One peak for each of two services in 40 s. Either may come first."""
    starts = (chance.uniform(3, 12), chance.uniform(3, 12))
    return [[(start, start + chance.uniform(18, 24))] for start in starts]


def peaks_of_the_last(chance: Random) -> list[Peaks]:
    """Eight services, of which only the one with the lowest priority has peaks: two in 34 s."""
    return [*([] for _ in range(7)), peaks_together(chance)[0][:2]]


def one_step(chance: Random) -> list[Peaks]:
    """One peak that outlasts a run of 25 s."""
    return [[(chance.uniform(3, 7), 30)]]


class Role(NamedTuple):
    """One service of a run."""

    program: str
    peaks: Peaks
    peak_cpus: float
    priority: int | None = None
    """None: it has one label, or with a probe the priority of its place."""
    fps: int | None = None
    """Only a pipeline has it."""
    threads: int = 1
    """Of a pipeline."""
    sized_cpus: float | None = None
    """The best fixed limit, where the peaks do not fit the node together."""


def duet(*priorities: int, programs: Sequence[str] = ("nginx", "nginx")) -> Callable[[Random], list[Role]]:
    """One service needs 0.7 CPU from about second 4 to 19, and the other 0.55 from about 8 to 22."""

    def draw(chance: Random) -> list[Role]:
        parts = zip(programs, ((4, 19), (8, 22)), (0.7, 0.55), priorities, strict=True)
        return [
            Role(program, [(start + chance.uniform(-0.5, 0.5), end)], cpus, priority)
            for program, (start, end), cpus, priority in parts
        ]

    return draw


def ecu(chance: Random) -> list[Role]:
    """One pipeline needs 0.7 CPU from about second 3 to 15, and the other 0.55 from about 7 to 18."""
    return [
        Role("pipeline", [(start + chance.uniform(-0.5, 0.5), end)], cpus, fps=fps)
        for start, end, cpus, fps in ((3, 15, 0.7, 30), (7, 18, 0.55, 50))
    ]


def urgent(chance: Random) -> list[Role]:
    """One of priority 100 needs 0.8 CPU from about second 6 to 16. Two of priority 10 need 0.9 from second 1."""
    first = Role("pipeline", [(6 + chance.uniform(-0.5, 0.5), 16)], 0.8, 100, fps=30, threads=2, sized_cpus=1)
    rest = {"priority": 10, "threads": 2, "sized_cpus": (CAPACITY_CPUS - first.sized_cpus) / 2}
    return [first, *(Role("pipeline", [(chance.uniform(0.5, 1.5), 20)], 0.9, fps=fps, **rest) for fps in (30, 50))]


def latecomer(chance: Random) -> list[Role]:
    """Four pipelines need a third of a CPU each, which fits. The last to peak has a higher priority."""
    starts = sorted(chance.uniform(2, 8) for _ in range(4))
    return [
        Role("pipeline", [(start, chance.uniform(14, 19))], 0.333, priority, chance.randint(25, 100))
        for start, priority in zip(starts, (20, 20, 20, 50), strict=True)
    ]


def ensemble(chance: Random) -> list[Role]:
    """Two to six pipelines whose peaks overlap, and then fill 60 to 90 % of what the job's baseline leaves."""
    count, together = chance.randint(2, 6), chance.uniform(0.6, 0.9) * (CAPACITY_CPUS - CREATED_CPUS)
    needs = [math.inf]
    while max(needs) > ONE_THREAD_CPUS or sum(max(one, CREATED_CPUS) for one in needs) > together * 1.001:
        parts = [chance.uniform(0.1, 1) for _ in range(count)]
        needs = [together * part / sum(parts) for part in parts]
        count -= count * CREATED_CPUS * 1.05 > together  # so many baselines alone would exceed the needs
    return [
        Role(
            "pipeline",
            [(chance.uniform(2, 8), chance.uniform(14, 19))],
            round(need, 3),
            chance.choice((50, 50, chance.randint(1, 100), chance.randint(1, 100))),
            chance.randint(25, 100),
        )
        for need in needs
    ]


@dataclass(frozen=True)
class Scenario:
    """Services beside xz. The first has the highest priority."""

    programs: tuple[str, ...]
    seconds: float
    peak_cpus: float
    peaks: Callable[[Random], list[Peaks]] | None
    """None: it plays traces."""
    leak: bool = False
    created_cpus: float = CREATED_CPUS
    calm_cpus: float = CALM_CPUS
    request_ms: int = 5
    cast: Callable[[Random], list[Role]] | None = None
    """Draws services that differ, in place of `programs`, `peak_cpus` and `peaks`."""
    capacity_cpus: float = CAPACITY_CPUS
    """What the limits may add up to."""
    samples_a_second: int = 1
    """Of a pipeline."""
    unlimited_job: bool = False
    """xz has no label, no limits, and the default weight."""
    has_job: bool = True
    contenders: tuple[Contender, ...] = ()
    """Those that run unless others are chosen; empty: the usual ones."""
    neighbour_ends_by: tuple[str, ...] = ()
    """The Podman command that ends a raised neighbour just before the run; empty: there is no such neighbour."""

    @property
    def has_pipelines(self) -> bool:
        return self.roles(1)[0].program == "pipeline"

    def roles(self, seed: int) -> list[Role]:
        """The services of one run."""
        if self.cast:
            return self.cast(Random(seed))
        peaks = self.peaks(Random(seed)) if self.peaks else [[]] * len(self.programs)
        return [Role(program, own, self.peak_cpus) for program, own in zip(self.programs, peaks, strict=True)]

    def loads(self, seed: int, traces: Sequence[list[float]] = ()) -> list[Load]:
        """The load of each service."""
        if self.peaks is None and self.cast is None:
            return [self._traced(trace) for trace in traces]
        return [self._peaked(role) for role in self.roles(seed)]

    def _peaked(self, role: Role) -> Load:
        return lambda at: role.peak_cpus if any(start <= at < end for start, end in role.peaks) else self.calm_cpus

    def _traced(self, trace: list[float]) -> Load:
        """The whole trace within one run, with `peak_cpus` as its highest step."""
        width = math.ceil(len(trace) / TRACE_STEPS)
        steps = [fmean(trace[start : start + width]) for start in range(0, len(trace), width)]
        cpus = [max(LEAST_CPUS, self.peak_cpus * step / max(steps)) for step in steps]
        return lambda at: cpus[min(int(at / self.seconds * len(cpus)), len(cpus) - 1)]


def _drawn(cast: Callable[[Random], list[Role]], seconds: float = 25, **fields: float) -> Scenario:
    return Scenario((), seconds, 0, None, request_ms=8, cast=cast, **fields)


def _pipelines(cast: Callable[[Random], list[Role]], **fields: float) -> Scenario:
    return _drawn(cast, 20, calm_cpus=0.04, **fields)


SCENARIOS = {
    "ecu": _pipelines(ecu),
    "ecu-fast": _pipelines(ecu, samples_a_second=5),
    "ecu-unlimited": _pipelines(ecu, unlimited_job=True),
    "ecu-stopped": replace(_pipelines(ecu), neighbour_ends_by=("stop",)),
    "ecu-removed": replace(_pipelines(ecu), neighbour_ends_by=("rm", "--force")),
    "urgent": replace(
        _pipelines(urgent, created_cpus=0.1, has_job=False),
        contenders=(Contender.PIRISCALE, Contender.THROTTLING, Contender.SIZED, Contender.WEIGHTS),
    ),
    "latecomer": replace(
        _pipelines(latecomer, created_cpus=0.1),
        contenders=(Contender.PIRISCALE, Contender.THROTTLING, Contender.SIZED),
    ),
    "duet": _drawn(duet(100, 50)),
    "duet-reversed": _drawn(duet(50, 100)),
    "duet-equal": _drawn(duet(50, 50)),
    "duet-programs": _drawn(duet(50, 50, programs=("postgres", "ffmpeg"))),
    "ensemble": _pipelines(ensemble),
    "clash": _drawn(duet(50, 100), capacity_cpus=1.2),
    "clash-equal": _drawn(duet(50, 50), capacity_cpus=1.2),
    "again": Scenario(("nginx", "nginx"), 54, 0.5, peaks_together),
    "heavy": Scenario(("nginx", "nginx"), 36, 0.65, peaks_together, request_ms=20),
    "turns": Scenario(("nginx", "nginx", "nginx"), 19, 0.7, peaks_in_turns),
    "crowd": Scenario(("nginx",) * 8, 17, 0.6, peaks_of_the_last, created_cpus=0.1, calm_cpus=LEAST_CPUS),
    "two": Scenario(("nginx", "nginx"), 40, 0.5, overlapping_peaks),
    "two-heavy": Scenario(("nginx", "nginx"), 40, 0.65, overlapping_peaks),
    "traces": Scenario(("nginx", "nginx"), 60, 0.55, None),
    "one": Scenario(("nginx",), 60, 0.6, peaks_with_a_gap),
    "leak": Scenario(("nginx", "nginx"), 40, 0.5, overlapping_peaks, leak=True),
    "chain": Scenario(("proxied",), 25, 0.5, one_step),
    "uvicorn": Scenario(("uvicorn",), 25, 0.5, one_step),
    "node": Scenario(("node",), 25, 1.1, one_step),
    "mixed": Scenario(("node", "uvicorn"), 40, 0.5, overlapping_peaks),
}


def read_trace(file: Path) -> list[float]:
    """A file with one request rate on each line. Raises ValueError and OSError."""
    rates = []
    for number, line in enumerate(file.read_text("utf-8-sig", "replace").rstrip().splitlines(), start=1):
        try:
            rate = float(line)
        except ValueError:
            rate = math.nan
        if not 0 <= rate < math.inf:
            raise ValueError(f"{file}, line {number}: {line[:40]!r} is no rate; write one number of 0 or more")
        rates.append(rate)
    if not any(rates):
        raise ValueError(f"{file} has no rate above 0")
    return rates
