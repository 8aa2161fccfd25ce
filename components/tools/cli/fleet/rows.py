"""Adds up what vehicles have needed, in memory that does not grow with their number. Pure.

The result does not depend on the order of the vehicles.
"""

from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from typing import NamedTuple

from components.policy_manager.sizing.advice import ENOUGH_S
from components.tools.overview.diagnoses import some_of
from components.tools.overview.words import listed
from schemas.limits import ROOMS, Limits
from schemas.sizing import Overall, Recommendation


class Report(NamedTuple):
    """What a container of a vehicle has needed."""

    vehicle: str
    told: Recommendation
    overall: Overall


class Highest(NamedTuple):
    """The highest value of a limit, and who has it."""

    value: int
    report: Report

    @property
    def rank(self) -> tuple[int, str, str, str]:
        """The lowest comes first. Among equal values, the names decide."""
        return -self.value, self.report.vehicle, self.report.told.node, self.report.told.workload_id


def highest(*candidates: Highest | None) -> Highest | None:
    """The highest of these; None: there is none."""
    return min(filter(None, candidates), key=lambda one: one.rank, default=None)


@dataclass
class Spread:
    """One limit of a workload, across vehicles."""

    vehicles_by_advice: Counter[int] = field(default_factory=Counter)
    advised: Highest | None = None
    needed: Highest | None = None

    def add(self, limit: str, reports: Sequence[Report]) -> None:
        """Count one vehicle, by the highest of its containers."""
        advised = highest(*(Highest(n, one) for one in reports if (n := one.overall.recommended.number(limit))))
        needed = highest(*(Highest(n, one) for one in reports if (n := one.overall.needed.number(limit))))
        self.advised, self.needed = highest(self.advised, advised), highest(self.needed, needed)
        if advised:
            self.vehicles_by_advice[advised.value] += 1

    @property
    def median(self) -> int | None:
        """The advice that is enough for half of the vehicles."""
        values = sorted(self.vehicles_by_advice)
        covered = list(accumulate(self.vehicles_by_advice[value] for value in values))
        return values[bisect_left(covered, covered[-1] / 2)] if values else None


@dataclass
class Row:
    """One workload with one image."""

    name: str
    image_id: str
    vehicles: int = 0
    observed_s: int = 0
    oom_kills: int = 0
    leaking: list[str] = field(default_factory=list)
    """The vehicles in which its memory is likely a leak."""
    _sound: dict[str, Spread] = field(default_factory=lambda: {limit: Spread() for limit in ROOMS})
    _leaked: Spread = field(default_factory=Spread)

    def add(self, reports: Sequence[Report]) -> None:
        """Count one vehicle, with its containers of this workload."""
        self.vehicles += 1
        self.observed_s += sum(one.overall.observed_s for one in reports)
        self.oom_kills += sum(one.overall.oom_kills for one in reports)
        self._sound["cpu_limit"].add("cpu_limit", reports)
        self._sound["memory_limit"].add("memory_limit", [one for one in reports if not one.overall.leaks])
        if leaks := [one for one in reports if one.overall.leaks]:
            self._leaked.add("memory_limit", leaks)
            self.leaking.append(leaks[0].vehicle)

    @property
    def spreads(self) -> dict[str, Spread]:
        """By limit. Leaks count only if nothing else is known: a program that loads data looks the same."""
        return self._sound | ({"memory_limit": self._leaked} if self._only_leaks else {})

    @property
    def _only_leaks(self) -> bool:
        return self._sound["memory_limit"].advised is None

    @property
    def worst(self) -> dict[str, Highest]:
        """The highest advice for each limit that has any."""
        return {limit: one.advised for limit, one in self.spreads.items() if one.advised}

    @property
    def recommended(self) -> Limits:
        """The limits that cover every vehicle."""
        return Limits(**{limit: one.value for limit, one in self.worst.items()})

    @property
    def median(self) -> Limits:
        """The limits that cover half of the vehicles."""
        return Limits(**{limit: one.median for limit, one in self.spreads.items()})

    @property
    def needed(self) -> Limits:
        """The least limits that would have been enough in every vehicle."""
        return Limits(**{limit: one.needed.value for limit, one in self.spreads.items() if one.needed})

    @property
    def example(self) -> Recommendation:
        """The container that has needed the most memory, else the most CPU. It tells how the row is deployed."""
        return (self.worst.get("memory_limit") or self.worst["cpu_limit"]).report.told

    @property
    def remarks(self) -> str:
        """What makes the advice doubtful."""
        leaks = f"likely a memory leak in {some_of(sorted(self.leaking))}" if self.leaking else ""
        return listed(
            leaks and f"{leaks}: {'if it is one, no limit is safe' if self._only_leaks else 'not covered'}",
            "too little data" if self.observed_s < ENOUGH_S else "",
        )


@dataclass
class Fleet:
    """What the vehicles so far have needed, and what was left out."""

    wanted: Callable[[Recommendation], bool] = lambda _: True
    vehicles: int = 0
    refused: dict[str, str] = field(default_factory=dict)
    """Why a file or a vehicle does not count, or counts only in part, by its name."""
    superseded: int = 0
    """The bundles that do not count, because their vehicle has a newer one."""
    unnamed: int = 0
    """The containers that do not count, because their names were generated and mean nothing elsewhere."""
    _rows: dict[tuple[str, str], Row] = field(default_factory=dict)

    def add(self, vehicle: str, recommendations: Iterable[Recommendation]) -> None:
        """Count a vehicle. Each must be added only once."""
        by_row: defaultdict[tuple[str, str], list[Report]] = defaultdict(list)
        for one in filter(self.wanted, recommendations):
            if one.name is None and one.deployment and one.deployment.generated_name:
                self.unnamed += 1
            elif one.overall and not one.overall.recommended.only(ROOMS).empty:
                by_row[one.name or one.workload_id, one.overall.image_id].append(Report(vehicle, one, one.overall))
        self.vehicles += bool(by_row)
        for key, reports in by_row.items():
            if key not in self._rows:
                self._rows[key] = Row(*key)
            self._rows[key].add(reports)

    @property
    def rows(self) -> list[Row]:
        """By name and image."""
        return [self._rows[key] for key in sorted(self._rows)]
