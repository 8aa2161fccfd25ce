"""After each step of an operator's day, each entry has happened, none is missing, and all screens agree."""

import json
from contextlib import closing

import pytest

from components.tools.cli.commands import why
from components.tools.episodes.explanation import utc
from components.tools.overview.rows import workload_row
from components.tools.overview.words import joined
from tests.episodes.operating import BASELINE, Operator
from tests.integration.vehicle import NODE

STEPS = (
    Operator.scale_by_hand,
    Operator.ask_for_less_than_it_uses,
    Operator.send_an_unknown_key,
    Operator.create_anew,
    Operator.rise_or_fall,
    Operator.kill_a_worker,
    Operator.lose_the_agent,
    Operator.remove_a_limit,
    Operator.restart_piriscale,
    Operator.scale_while_the_page_is_away,
)
ALL = ("--limit", "1000")


@pytest.fixture
def day(request, tmp_path, monkeypatch):
    with closing(Operator(getattr(request, "param", 0), tmp_path)) as day:
        monkeypatch.setattr(why, "_present", lambda *_: day.picture())
        monkeypatch.setattr(why, "now_ms", lambda: day.now.epoch_ms)
        monkeypatch.setattr(why.time, "sleep", lambda _: None)
        yield day


def compare_history_with_what_happened(day, history):
    rows = [" ".join(line.split()) for line in day.ask("history", "tool", *ALL).splitlines()]
    by_hand = [row for row in rows if row.endswith(("CLI", "EXTERNAL"))][::-1]
    assert len(by_hand) == len(day.scalings)
    for row, happened in zip(by_hand, day.scalings, strict=True):
        assert f"tool {happened}" in row
    peaks = [one for one in history.get("peaks", ()) if one["workload_id"] == "web"]
    assert [one["highest"] for one in peaks[::-1]] == day.peaks
    assert [one["limit"] for one in history.get("kills", ())[::-1]] == day.kills
    notices = [one["message"] for one in history.get("notices", ())]
    for words, times in (("is lost", day.absences), ("is back", day.absences), ("has removed", day.removals)):
        assert sum(words in one for one in notices) == times, notices


def compare_screens(day, history):
    status, page = day.picture(), day.page.watch().sections
    assert [one["text"] for one in page["attention"]["all"]["items"]] == day.status_needs()
    for name in day.needs:
        row = workload_row(status, (NODE, name), day.now.epoch_ms)
        assert f" {day.memory(name)} MiB" in row.in_force
        assert [page["workloads"][f"{NODE}/{name}"][key] for key in ("in_force", "desired")] == [
            row.in_force,
            row.desired,
        ]
    shown = [one for one in page["episodes"].values() if one["workload"] == "web" and "peaked" in one["text"]]
    words = [f"peaked at {mib} MiB, above its baseline of {BASELINE} MiB; raised in time" for mib in day.peaks]
    assert [one["text"] for one in sorted(shown, key=lambda one: one["since"])] == words
    answer = json.loads(day.ask("why", "web", "--json"))
    newest = [one for one in history.get("peaks", ()) if one["workload_id"] == "web"][:1]
    assert [answer["peak"]["peak_id"]] == [one["peak_id"] for one in newest] if newest else not answer.get("peak")


def compare_the_list_with_history(day):
    """A row of a table begins with its time. Tables have no dots between their cells."""
    rows = [" ".join(line.split()) for line in day.ask("history").splitlines() if line.strip()[:4].isdigit()]
    listed = [
        joined(utc(one["at_ms"]), one["node"], one["workload"], one["text"].replace(" · ", " "))
        for one in day.page.watch().sections["events"]["latest"]["items"]
    ]
    assert sorted(listed) == sorted(row.replace(" · ", " ") for row in rows)


def play(day, steps):
    for step in steps:
        step(day)
        day.wait(2)  # the history must have it by then
        history = json.loads(day.ask("history", "--json", *ALL))
        compare_history_with_what_happened(day, history)
        compare_screens(day, history)
        compare_the_list_with_history(day)


def drawn(day):
    steps = [*STEPS, *STEPS, Operator.rise_or_fall]
    day.rng.shuffle(steps)
    return steps


@pytest.mark.parametrize("day", range(2), indirect=True)
def test_all_screens_tell_what_happened(day):
    play(day, drawn(day))


@pytest.mark.extended
@pytest.mark.parametrize("day", range(2, 22), indirect=True)
def test_they_do_on_other_days(day):
    play(day, drawn(day))


def test_a_container_that_was_created_anew_is_scaled_from_its_new_limit(day):
    play(day, (Operator.scale_by_hand, Operator.create_anew, Operator.scale_by_hand))


def test_restarts_add_no_peak(day):
    play(day, (Operator.rise_or_fall, Operator.restart_piriscale, Operator.scale_while_the_page_is_away))
    assert len(day.peaks) == 1


def test_a_service_that_has_lost_its_bound_needs_attention_until_it_has_one(day):
    (need,) = day.remove_a_limit()
    assert f"logger · {NODE} · another program has removed its memory limit of 64 MiB" in need
    assert day.status_needs() == []
