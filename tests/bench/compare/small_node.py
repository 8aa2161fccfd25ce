"""The README's table: the chief figures of several benchmarks, with one row for each way to set the limits."""

from tests.bench.compare import leak, memory_peaks
from tests.bench.drive.contenders import Contender
from tests.bench.drive.figures import SUMMED
from tests.bench.tables import grid, text_of

ROWS = {
    Contender.PIRISCALE: "piriscale, one label",
    Contender.FIT: "fixed limits that fit",
    Contender.WEIGHTS: "weights, no CPU limits, four times the memory",
}
_QUIET = memory_peaks.COMPARISON.full._replace(variants=("quiet",)).setup
COLUMNS = {
    "memory peaks in turns: killed": ("memory-peaks", _QUIET, f"first round: {memory_peaks.KILLS.what}"),
    "CPU peaks in turns: late for": ("drive", "turns, 5 ms, 19 s, one label", SUMMED),
    "leak during a peak: healthy service killed in": ("leak", "peak-first", leak.HEALTHY.what),
    "peak during a leak: healthy service killed in": ("leak", "leak-first", leak.HEALTHY.what),
}
"""For each heading: the benchmark, its table, and the row of that."""


def table(reports):
    figures = {(report.name, *one.cell[:3]): one for report in reports for one in report.figures}
    lines = [
        [title, *(text_of(figures.get((*place, contender))) or "not measured" for place in COLUMNS.values())]
        for contender, title in ROWS.items()
    ]
    return f"## A small node\n\n{grid(['limits', *COLUMNS], lines)}"
