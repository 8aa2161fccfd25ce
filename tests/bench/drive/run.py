"""The contest: each scenario under each contender, with several seeds. All get the same loads, and take turns."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from itertools import product

from tests.bench.drive.contenders import Contender
from tests.bench.drive.counters import cpu_s as cpu_s
from tests.bench.drive.figures import report_of
from tests.bench.drive.play import LEAK as LEAK
from tests.bench.drive.play import play
from tests.bench.drive.results import Run, Setup
from tests.bench.drive.scenarios import SCENARIOS
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.fixtures.programs import page_kb_for


@dataclass(frozen=True)
class Contest:
    scenarios: Sequence[str] = ("again",)
    contenders: Sequence[Contender] = (Contender.PIRISCALE, Contender.WEIGHTS, Contender.PEAK)
    seeds: Sequence[int] = (1, 2, 3, 4, 5)
    requests_ms: Sequence[int] = (5,)
    traces: Sequence[list[float]] = ()
    seconds: float | None = None
    """Ends each run early."""

    def runs(self, progress: Progress, earlier: Sequence[Run] = ()) -> Iterator[Run]:
        """One after the other, since each needs the whole machine. Requests are those of the `earlier` runs."""
        pages_kb = {run.setup.request_ms: run.page_kb for run in earlier}
        pages_kb |= {ms: page_kb_for(ms) for ms in self.requests_ms if ms not in pages_kb}
        turns = product(self.seeds, self.scenarios, self.requests_ms, self.contenders)
        for seed, name, ms, contender in progress.each(turns, "drive"):
            whole_s = SCENARIOS[name].seconds
            yield play(
                Setup(name, ms, min(self.seconds or whole_s, whole_s)), contender, seed, pages_kb[ms], self.traces
            )


def run(scale: Scale, progress: Progress) -> Report:
    """The scenario `again`. `python -m tests.bench.drive` has the others."""
    short = Contest(("leak", "chain", "mixed"), (Contender.CAPTAIN, Contender.PIRISCALE), (1,), seconds=4)
    return report_of((short if scale.short else Contest()).runs(progress))
