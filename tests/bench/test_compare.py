"""The comparisons are judged fairly: medians against the rival's, and no kill hidden by a median."""

import pytest
from typer.testing import CliRunner

from tests.bench.compare import memory_peaks
from tests.bench.compare.__main__ import app
from tests.bench.compare.comparison import Result
from tests.bench.compare.situations import Loads


def result(contender, seed, **values):
    by_measure = {what: {"redis": value} for what, value in values.items()}
    return Result(benchmark="memory-peaks", contender=contender, seed=seed, values=by_measure)


def judged(*results):
    figures = memory_peaks.COMPARISON.report(results).figures
    return {one.what: (one.value, one.worst, one.met) for one in figures}


def test_one_kill_in_three_runs_misses_the_goal():
    runs = (result("preallocate", seed, killed=seed == 2) for seed in (1, 2, 3))
    assert judged(*runs) == {"redis killed: preallocate": (1, None, False)}


@pytest.mark.parametrize(("middle", "met"), [(110, True), (111, False)])
def test_the_median_is_judged_against_the_rival_and_a_repeated_run_counts_once(middle, met):
    ours = [result("preallocate", seed, took=took) for seed, took in ((1, 900), (1, 90), (2, middle), (3, 150))]
    assert judged(*ours, result("ample", 1, took=100)) == {
        "redis took: preallocate": (middle, 150, met),
        "redis took: ample": (100, 100, None),
    }


def test_a_goal_whose_rival_did_not_run_is_not_called_met():
    assert judged(result("preallocate", 1, took=1)) == {"redis took: preallocate": (1, 1, None)}


def test_one_seed_in_three_exceeds_four_times_the_created_limits():
    loads = [Loads.of(seed) for seed in range(1, 7)]
    assert [(one.peak_cpus > 0.8, one.peak_mib > 256) for one in loads] == [(n % 3 == 2,) * 2 for n in range(6)]
    assert len(set(loads)) == 6 and loads[0] == Loads.of(1)


def test_the_report_fails_for_a_run_that_went_wrong_and_for_a_file_of_something_else(tmp_path):
    wrong = result("ample", 1, took=1).model_copy(update={"wrong": ["the store did not start"]})
    (file := tmp_path / "runs").write_text(wrong.model_dump_json() + "\n")
    done = CliRunner().invoke(app, ["report", str(file)])
    assert done.exit_code == 1 and "the store did not start" in done.output
    file.write_text("{}\n")
    assert "line 1 is no run" in CliRunner().invoke(app, ["report", str(file)]).output
