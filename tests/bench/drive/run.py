"""The contest: each scenario under each contender, with several seeds. All get the same loads, and take turns."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import product

from tests.bench.drive.contenders import Contender
from tests.bench.drive.counters import cpu_s as cpu_s
from tests.bench.drive.figures import report_of
from tests.bench.drive.play import play
from tests.bench.drive.results import Run, Setup
from tests.bench.drive.scenarios import SCENARIOS
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.fixtures.programs import page_kb_for


@dataclass(frozen=True)
class Contest:
    scenarios: Sequence[str] = ("again",)
    contenders: Sequence[Contender] = (Contender.PIRISCALE, Contender.FIT, Contender.WEIGHTS)
    seeds: Sequence[int] = (1, 2, 3)
    requests_ms: Sequence[int] = ()
    """Empty: each scenario has its own."""
    traces: Sequence[list[float]] = ()
    seconds: float | None = None
    """Ends each run early."""
    probed: bool = False

    def runs(self, progress: Progress, earlier: Sequence[Run] = ()) -> Iterator[Run]:
        """One after the other, since each needs the whole machine. Requests are those of the `earlier` runs."""
        pages_kb = {run.setup.request_ms: run.page_kb for run in earlier}
        for seed, name in progress.each(product(self.seeds, self.scenarios), "drive"):
            scenario = SCENARIOS[name]
            seconds = min(self.seconds or scenario.seconds, scenario.seconds)
            for ms, contender in product(self.requests_ms or (scenario.request_ms,), self.contenders):
                pages_kb[ms] = pages_kb.get(ms) or page_kb_for(ms)
                setup = Setup(name, ms, seconds, self.probed or "proxied" in scenario.programs)
                yield play(setup, contender, seed, pages_kb[ms], self.traces)


def run(scale: Scale, progress: Progress) -> Report:
    """The scenario `again`. `python -m tests.bench.drive` has the others."""
    short = Contest(("leak", "chain", "mixed"), (Contender.PIRISCALE,), (1,), seconds=4, probed=True)
    return report_of((short if scale.short else Contest()).runs(progress))
