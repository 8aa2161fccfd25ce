"""The contest of `drive` is fair: loads follow from the seed, and goals judge medians."""

from random import Random

import pytest

from tests.bench.drive.play import Result, Row
from tests.bench.drive.run import add_figures
from tests.bench.drive.scenarios import LEAST_CPUS, SCENARIOS, peaks_with_a_gap, read_trace
from tests.bench.report import Report


def course(seed):
    return [[load(second) for load in SCENARIOS["two"].loads(seed)] for second in range(40)]


def test_a_seed_gives_one_load_and_the_peaks_always_overlap():
    assert course(1) == course(1) != course(2)
    assert all(course(seed).count([0.5, 0.5]) >= 9 for seed in range(30))


def test_gaps_are_short_and_long():
    plays = [peaks_with_a_gap(Random(seed))[0] for seed in range(50)]
    gaps = [second[0] - first[1] for first, second in plays]
    assert min(gaps) < 10 and max(gaps) > 30


def test_a_trace_fills_the_play_and_reaches_the_peak(tmp_path):
    (file := tmp_path / "trace").write_bytes(b"\xef\xbb\xbf100\r\n0\r\n200\r\n\r\n")
    (load,) = SCENARIOS["traces"].loads(1, [read_trace(file)])
    assert [load(at) for at in (0, 30, 59, 61)] == pytest.approx([0.275, LEAST_CPUS, 0.55, 0.55])


@pytest.mark.parametrize("text", ["", "0", "1\n-1", "nan", "1,5", "1\n\n2"])
def test_an_unreadable_trace_is_refused(tmp_path, text):
    (file := tmp_path / "trace").write_text(text)
    with pytest.raises(ValueError, match="no rate"):
        read_trace(file)


def test_the_median_is_judged_and_the_worst_is_shown():
    ours = [Result({"first": late_s}, cpus, {}, 0, "") for late_s, cpus in ((1, 0.9), (9, 0.2), (1.5, 0.6))]
    results = {Row.PIRISCALE: ours, Row.WEIGHTS: [Result({"first": 0}, 1.5, {}, 0, "")]}
    add_figures(report := Report("drive"), "two", SCENARIOS["two"], results)
    assert [(one.value, one.worst, one.met) for one in report.figures[:2]] == [(1.5, 9, True), (0.6, 0.2, False)]
