"""What a run leaves behind. Figures, time lines and charts are made from it, also later."""

import math
from itertools import pairwise
from pathlib import Path
from statistics import fmean
from typing import NamedTuple

from pydantic import BaseModel, ValidationError

from tests.bench.drive.contenders import THRESHOLD_MS, Contender
from tests.bench.drive.load import SLOT_S
from tests.bench.drive.scenarios import SCENARIOS, Peaks

SETTLED_S = 2.0


class Slot(NamedTuple):
    """A container during `SLOT_S`. Only services have the last two."""

    used_cpus: float
    limit_cpus: float | None
    throttled: bool
    weight: int
    offered_cpus: float | None = None
    wait_ms: float | None = None
    """The longest wait of a request that was due in the slot."""

    @property
    def late(self) -> bool:
        return (self.wait_ms or 0) > THRESHOLD_MS


class Setup(NamedTuple):
    """Runs with the same setup and seed have the same load."""

    scenario: str
    request_ms: int
    seconds: float
    probed: bool = False
    """Each service has a priority, and a probe with a threshold. Otherwise it has only `piriscale.class`."""

    def __str__(self) -> str:
        if SCENARIOS[self.scenario].has_pipelines:
            return f"{self.scenario}, {self.seconds:g} s{', thresholds' * self.probed}"
        labels = "probes" if self.probed else "one label"
        return f"{self.scenario}, {self.request_ms} ms, {self.seconds:g} s, {labels}"


class Run(BaseModel):
    setup: Setup
    contender: Contender
    seed: int
    page_kb: int
    peaks: dict[str, Peaks]
    """By service. A trace has none."""
    slots: dict[str, list[Slot]]
    events: list[tuple[float, str]] = []
    scalings: int = 0
    up_cpus: float = 0
    up_worst_cpus: float = 0
    """In its worst second."""
    leaked_mib: float = 0
    measured_request_ms: float = 0
    foreign_cpus: float = 0
    """Of all other processes, with Podman and the broker. Much of it spoils the run."""

    def late_s(self, service: str) -> list[float]:
        """For each peak, until the next begins: a queue outlasts its peak."""
        starts = [start for start, _ in self.peaks[service][1:] if start < self.setup.seconds]
        late = [0.0] * (len(starts) + 1)
        for number, slot in enumerate(self.slots[service]):
            late[sum(start // SLOT_S <= number for start in starts)] += SLOT_S * slot.late
        return late

    def all_late_s(self) -> float:
        return sum(sum(self.late_s(service)) for service in self.peaks)

    def swings(self) -> int:
        """How often a service's limit changed although no load had changed for `SETTLED_S`."""
        edges = [edge for peaks in self.peaks.values() for peak in peaks for edge in peak]
        return sum(
            before.limit_cpus != after.limit_cpus
            for service in self.peaks
            for number, (before, after) in enumerate(pairwise(self.slots[service]), start=2)
            if not any(0 <= number * SLOT_S - edge < SETTLED_S for edge in edges)
        )

    def used_cpus(self, container: str) -> float:
        return fmean(slot.used_cpus for slot in self.slots[container])

    def highest_limit(self, container: str) -> float:
        return max(slot.limit_cpus or math.inf for slot in self.slots[container])

    def __str__(self) -> str:
        late = ", ".join(f"{name} {' + '.join(f'{s:g}' for s in self.late_s(name))}" for name in self.peaks)
        request = f"; a request took {self.measured_request_ms:.1f} ms" if self.measured_request_ms else ""
        job = f"xz {self.used_cpus('xz'):.2f}, " if "xz" in self.slots else ""
        return (
            f"{self.setup}, {self.contender}, seed {self.seed}: {self.all_late_s():g} s late; by peak: {late}; "
            f"{self.scalings} scalings, {self.swings()} swings; CPU: {job}"
            f"up {self.up_cpus:.3f} and {self.up_worst_cpus:.2f} at worst, "
            f"foreign {self.foreign_cpus:.2f}{request}"
        )


def read_runs(file: Path) -> list[Run]:
    """One run a line. Raises ValueError and OSError."""
    runs = []
    for number, line in enumerate(file.read_bytes().splitlines(), start=1):
        try:
            runs.append(Run.model_validate_json(line))
        except ValidationError:
            raise ValueError(
                f"{file}, line {number} is no run of drive; remove it, or name another file"
            ) from None
    return runs
