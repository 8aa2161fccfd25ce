"""The comparisons are judged fairly: medians against the rival's, and no kill hidden by a median."""

import math

import pytest
from typer.testing import CliRunner

from tests.bench.compare import memory_peaks, overlap_load, small_node
from tests.bench.compare.__main__ import app
from tests.bench.compare.comparison import Result
from tests.bench.compare.leak import Loads
from tests.bench.compare.reaction import RAISED_WITHIN_S, Sample
from tests.bench.tables import markdown

SETUP = "quiet, 2 peaks, pauses of 3 s"


def result(contender, seed, *, killed=None, took=None):
    given = {memory_peaks.KILLS: killed, memory_peaks.ALL_TOOK: took}
    values = {measure.what: {"first round:": value} for measure, value in given.items() if value is not None}
    return Result(benchmark="memory-peaks", setup=SETUP, contender=contender, seed=seed, values=values)


def judged(*results):
    return {
        one.cell.column: (one.value, one.worst, one.met) for one in memory_peaks.COMPARISON.report(results).figures
    }


def test_one_kill_in_three_runs_misses_the_goal_and_shows_in_both_tables():
    report = memory_peaks.COMPARISON.report(result("piriscale", seed, killed=seed == 2) for seed in (1, 2, 3))
    assert "| first round: killed | 1 of 24 | ≤ 0: **missed** |" in markdown(report)
    assert "| piriscale, one label | 1 of 24 | not measured |" in small_node.table([report])


@pytest.mark.parametrize(("middle", "met"), [(110, True), (111, False)])
def test_the_median_is_judged_against_the_rival_and_a_repeated_run_counts_once(middle, met):
    ours = [result("piriscale", seed, took=took) for seed, took in ((1, 900), (1, 90), (2, middle), (3, 150))]
    assert judged(*ours, result("weights", 1, took=100)) == {
        "piriscale": (middle, 150, met),
        "weights": (100, 100, None),
    }


def test_a_goal_whose_rival_did_not_run_is_not_called_met():
    assert judged(result("piriscale", 1, took=1)) == {"piriscale": (1, 1, None)}


def test_three_seeds_in_a_row_have_a_small_a_medium_and_a_large_peak():
    loads = [Loads.of(seed) for seed in range(1, 7)]
    assert [min(2, (one.peak_mib - 144) // 48) for one in loads] == [0, 1, 2] * 2
    assert len(set(loads)) == 6 and loads[0] == Loads.of(1)


@pytest.mark.parametrize("percent", [80, 90, 95])
def test_overlapping_peaks_come_close_to_their_share_of_the_pool_and_never_exceed_it(percent):
    peaks = overlap_load.draw(1, percent)
    above = []
    for at in (tick / 100 for tick in range(2500)):
        now = [one for one in peaks if one.begins_s <= at <= one.ends_s]
        assert len({one.service for one in now}) == len(now)
        above.append(sum(max(0, min(one.mib, 24 + one.mib_per_s * (at - one.begins_s)) - 64) for one in now))
    assert percent - 3 <= 100 * max(above) / 256 <= percent
    assert len(peaks) == 20 and peaks == overlap_load.draw(1, percent) != overlap_load.draw(2, percent)


def test_the_best_fixed_limits_cover_the_smallest_peaks():
    assert memory_peaks.uncovered([200, -50, 100, 100, 121]) == 2


def test_a_raise_that_never_came_counts_with_the_whole_wait():
    assert [Sample(*times).delay_s for times in ((1, 1.5), (math.inf, 1), (1, math.inf))] == [
        0.5,
        0,
        RAISED_WITHIN_S - 1,
    ]


def test_the_report_fails_for_a_run_that_went_wrong_and_for_a_file_of_something_else(tmp_path):
    wrong = result("weights", 1, took=1).model_copy(update={"wrong": ["the store did not start"]})
    (file := tmp_path / "runs").write_text(wrong.model_dump_json() + "\n")
    done = CliRunner().invoke(app, ["report", str(file)])
    assert done.exit_code == 1 and "the store did not start" in done.output
    file.write_text("{}\n")
    assert "line 1 is no run" in CliRunner().invoke(app, ["report", str(file)]).output
