"""The contest: each scenario under each row, several times. All rows get the same loads, and take turns."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from itertools import product
from statistics import median
from typing import TextIO

from tests.bench.drive.counters import cpu_s as cpu_s
from tests.bench.drive.play import LEAK as LEAK
from tests.bench.drive.play import Result, Row, play, request_costs_s
from tests.bench.drive.scenarios import SCENARIOS, Scenario
from tests.bench.drive.services import NODE_JS
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale

ROWS = tuple(row for row in Row if row is not Row.RELEASE)


@dataclass(frozen=True)
class Contest:
    scenarios: Sequence[str] = ("two",)
    rows: Sequence[Row] = ROWS
    seed: int = 1
    plays: int = 5
    traces: Sequence[list[float]] = ()
    seconds: float | None = None
    """Ends each play early."""
    timeline: TextIO | None = None

    def run(self, progress: Progress, tell: Callable[[str], None] = lambda _: None) -> Report:
        """Play one after the other, since each play needs the whole machine. `tell` gets a line for each."""
        report = Report("drive")
        for name in self.scenarios:
            whole = SCENARIOS[name]
            if "node" in whole.programs and not NODE_JS.exists():
                report.wrong.append(f"{name} needs Node.js (apt-get install nodejs)")
                continue
            scenario = replace(whole, seconds=self.seconds or whole.seconds)
            costs_s = request_costs_s(scenario.programs)
            report.remarks += [f"{name}: a request to {one} costs {s * 1000:.1f} ms" for one, s in costs_s.items()]
            results: dict[Row, list[Result]] = {row: [] for row in self.rows}
            for seed, row in progress.each(product(range(self.seed, self.seed + self.plays), results), name):
                result = play(
                    scenario, row, whole.loads(seed, self.traces), costs_s, explained=bool(self.timeline)
                )
                results[row].append(result)
                late = " and ".join(f"{late_s:g} s" for late_s in result.late_s.values())
                tell(line := f"{name}, {row}, seed {seed}: late {late}, xz {result.xz_cpus:.2f} CPU")
                if self.timeline:
                    print(f"# {line}\n{result.timeline}", file=self.timeline, flush=True)
            add_figures(report, name, scenario, results)
        return report


def add_figures(report: Report, name: str, scenario: Scenario, results: dict[Row, list[Result]]) -> None:
    """The median and the worst of each row. The goals are for piriscale's medians over whole plays."""
    under_weights = median(one.xz_cpus for one in results[Row.WEIGHTS]) if Row.WEIGHTS in results else None
    for row, plays in results.items():
        what, judged = f"{name}, {row}:", row is Row.PIRISCALE and scenario == SCENARIOS[name]
        most, least = (scenario.late_goal_s, scenario.background_goal) if judged else (None, None)
        for service in plays[0].late_s:
            late_s = [one.late_s[service] for one in plays]
            report.add(f"{what} {service} late", median(late_s), "s", worst=max(late_s), most=most, absolute=True)
        cpus = [one.xz_cpus for one in plays]
        report.add(f"{what} xz used", median(cpus), "CPU", worst=min(cpus), baseline=under_weights, least=least)
        if scenario.leak:
            mib = [one.leaked_mib for one in plays]
            report.add(f"{what} the leak took", median(mib), "MiB", worst=max(mib))
        if "proxied" in scenario.programs and row is not Row.WEIGHTS:
            limits = [one.highest_limit["first"] for one in plays]
            report.add(f"{what} the proxy's highest limit", median(limits), "CPU", worst=max(limits))
        if not all(cpus):
            report.wrong.append(f"{what} xz did not run")


def run(scale: Scale, progress: Progress) -> Report:
    """The case with two services. `python -m tests.bench.drive` has the others."""
    short = Contest(("leak", "chain", "mixed"), (Row.CAPTAIN, Row.PIRISCALE), plays=1, seconds=4)
    return (short if scale.short else Contest()).run(progress)
