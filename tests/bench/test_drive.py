"""The contest of `drive` is fair: loads follow from the seed, and goals judge medians."""

import json
import math
import re
from itertools import chain, pairwise
from random import Random

import pytest
from typer.testing import CliRunner

from tests.bench.drive.__main__ import app
from tests.bench.drive.figures import report_of
from tests.bench.drive.results import Run, Setup, Slot
from tests.bench.drive.scenarios import (
    LEAST_CPUS,
    SCENARIOS,
    peaks_in_turns,
    peaks_together,
    peaks_with_a_gap,
    read_trace,
)
from tests.bench.drive.timeline import Messages
from tests.fixtures.pipeline import late_seconds


def course(seed):
    return [[load(second) for load in SCENARIOS["two"].loads(seed)] for second in range(40)]


def test_a_seed_gives_one_load_and_the_peaks_always_overlap():
    assert course(1) == course(1) != course(2)
    assert all(course(seed).count([0.5, 0.5]) >= 9 for seed in range(30))


def test_a_pipeline_is_late_where_a_frame_was_slow_or_never_finished():
    log = "".join(f"{number} {0.3 if number in (1, 2, 20) else 0.01}\n" for number in range(35))
    assert late_seconds(log, fps=20, seconds=1.75) == 0.5
    assert late_seconds(f"{log}35 0.0", fps=20, seconds=3) == 0.5 + 1.25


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


def test_peaks_overlap_in_again_and_never_in_turns():
    for seed in range(30):
        assert all(
            min(a[1], b[1]) - max(a[0], b[0]) >= 2 for a, b in zip(*peaks_together(Random(seed)), strict=True)
        )
        turns = sorted(chain(*peaks_in_turns(Random(seed))))
        assert all(a[0] + 4 <= a[1] <= b[0] for a, b in pairwise([*turns, (54, 54)]))


def run_of(contender="piriscale", seed=1, late_at=(), xz=1.5):
    service = [Slot(0.5, 0.7, False, 1024, 0.5, 400 if number / 4 in late_at else 9) for number in range(216)]
    return Run(
        setup=("again", 5, 54, True),
        contender=contender,
        seed=seed,
        page_kb=50,
        peaks={"first": [(2, 8), (20.1, 26), (40, 45)]},
        slots={"first": service, "xz": [Slot(xz, None, False, 2)] * 216},
        events=[(3.1, "scaling/action first")],
    )


def test_a_queue_counts_for_the_peak_that_left_it():
    assert run_of(late_at=(3, 9, 19.75, 20, 41, 50)).late_s("first") == [0.75, 0.25, 0.5]


def test_the_median_is_judged_against_a_rival_that_is_never_late_and_a_repeated_run_counts_once():
    ours = [run_of(seed=1, late_at=range(50)), run_of(seed=1, late_at=(3, 4), xz=1)]
    ours += [run_of(seed=2, late_at=(3, 21), xz=1.125), run_of(seed=3, late_at=(21, 22, 41))]
    figures = report_of([*ours, run_of("weights")]).figures[:5]
    assert [(one.value, one.worst, one.met) for one in figures] == [
        (0.25, 0.5, None),
        (0.25, 0.75, True),
        (0.5, 0.75, None),
        (0.5, 0.75, None),
        (1.125, 1, False),
    ]


@pytest.mark.parametrize(("late_at", "met"), [((3,), True), ((3, 41), False)])
def test_with_preallocation_all_peaks_together_are_judged_against_weights(late_at, met):
    figures = report_of([run_of("preallocate", late_at=late_at), run_of("weights")]).figures
    assert [(one.what, one.met) for one in figures if one.met is not None] == [
        ("again, 5 ms, 54 s, probes, preallocate: first late in all peaks", met)
    ]


def test_in_urgent_only_the_highest_priority_is_judged_and_no_job_is_missed():
    def run(contender, late_at):
        slots = {
            "first": run_of(late_at=late_at).slots["first"],
            "second": run_of(late_at=range(20)).slots["first"],
        }
        update = {"setup": Setup("urgent", 8, 20), "slots": slots, "peaks": {name: [(1, 16)] for name in slots}}
        return run_of(contender).model_copy(update=update)

    report = report_of([run("piriscale", range(6, 11)), run("weights", ())])
    assert [(one.cell.row, one.value, one.met) for one in report.figures if one.goal] == [
        ("first late", 1.25, False)
    ]
    assert not report.wrong


def test_an_instant_change_counts_as_one_scaling_even_if_its_reconcile_is_superseded():
    messages, instant = Messages(), {"cause": {"instant_from": {"cpu_limit": 100}}}
    for action_id, status in (
        ("recorded", instant),
        ("recorded", instant | {"outcome": "COMPLETED"}),
        ("recorded", instant | {"outcome": "COMPLETED"}),
        ("superseded", instant | {"outcome": "FAILED"}),
        ("ordinary", {"outcome": "COMPLETED"}),
        ("refused", {"outcome": "FAILED"}),
    ):
        body = {"action_id": action_id, "workload_id": "web", **status}
        messages.record("scaling/status", json.dumps(body).encode(), False)
    assert messages.scalings_by_workload(0, math.inf) == {"web": 3}


def test_in_the_crowd_only_the_lowest_priority_has_peaks():
    *calm, busy = ({load(at) for at in range(34)} for load in SCENARIOS["crowd"].loads(1))
    assert calm == [{LEAST_CPUS}] * 7 and busy == {LEAST_CPUS, 0.6}


def test_a_stored_run_gives_its_time_line_and_its_chart(tmp_path):
    (file := tmp_path / "runs").write_text(
        f"{run_of(late_at=(3, 4)).model_dump_json()}\n{run_of().model_dump_json()}\n"
    )
    timeline, chart = (
        CliRunner().invoke(app, [command, str(file), "1"]).output for command in ("timeline", "chart")
    )
    assert re.search(r"3.000 .*400ms LATE\] 0.50/0.70.*\n  3.100 > scaling/action", timeline)
    assert "first peak: late for 0.5 s" in chart and "second peak: in time" in chart
    assert "has 2 runs" in CliRunner().invoke(app, ["chart", str(file), "3"]).output
