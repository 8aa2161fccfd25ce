"""Who shares the node, under which load, and with which goals."""

import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from random import Random
from statistics import fmean

CALM_CPUS = 0.06
LEAST_CPUS = 0.02
"""Even in a silent part of a trace, somebody must ask to see whether the service is late."""
TRACE_STEPS = 240

Load = Callable[[float], float]
"""The CPUs that the requests need, at a second of the play."""
Peaks = list[tuple[float, float]]


def peaks_with_a_gap(chance: Random) -> list[Peaks]:
    """Two peaks in 60 s. The gap is between 4 and 42 s, so that no fixed hold bridges it."""
    start, first, second = chance.uniform(2, 5), chance.uniform(8, 14), chance.uniform(8, 14)
    again = chance.uniform(start + first + 4, 60 - second)
    return [[(start, start + first), (again, again + second)]]


def overlapping_peaks(chance: Random) -> list[Peaks]:
    """One peak for each of two services in 40 s. Either may come first."""
    starts = (chance.uniform(3, 12), chance.uniform(3, 12))
    return [[(start, start + chance.uniform(18, 24))] for start in starts]


def one_step(chance: Random) -> list[Peaks]:
    return [[(chance.uniform(3, 7), math.inf)]]


@dataclass(frozen=True)
class Scenario:
    """Services beside xz. The first service has priority 100, the second 50."""

    programs: tuple[str, ...]
    seconds: float
    peak_cpus: float
    peaks: Callable[[Random], list[Peaks]] | None
    """None: it plays traces."""
    late_goal_s: float | None = None
    background_goal: float | None = None
    """The least CPU of xz, as a share of what it gets under weights."""
    leak: bool = False

    def loads(self, seed: int, traces: Sequence[list[float]] = ()) -> list[Load]:
        """The load of each service."""
        if self.peaks is None:
            return [self._traced(trace) for trace in traces]
        return [self._peaked(peaks) for peaks in self.peaks(Random(seed))]

    def _peaked(self, peaks: Peaks) -> Load:
        return lambda at: self.peak_cpus if any(start <= at < end for start, end in peaks) else CALM_CPUS

    def _traced(self, trace: list[float]) -> Load:
        """The whole trace within one play, with `peak_cpus` as its highest step."""
        width = math.ceil(len(trace) / TRACE_STEPS)
        steps = [fmean(trace[start : start + width]) for start in range(0, len(trace), width)]
        cpus = [max(LEAST_CPUS, self.peak_cpus * step / max(steps)) for step in steps]
        return lambda at: cpus[min(int(at / self.seconds * len(cpus)), len(cpus) - 1)]


SCENARIOS = {
    "two": Scenario(("nginx", "nginx"), 40, 0.5, overlapping_peaks, 2, 0.5),
    "two-heavy": Scenario(("nginx", "nginx"), 40, 0.65, overlapping_peaks, 3, 0.45),
    "traces": Scenario(("nginx", "nginx"), 60, 0.55, None, 1.5, 0.65),
    "one": Scenario(("nginx",), 60, 0.6, peaks_with_a_gap, 3),
    "leak": Scenario(("nginx", "nginx"), 40, 0.5, overlapping_peaks, leak=True),
    "chain": Scenario(("proxied",), 25, 0.5, one_step, 4),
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
