"""After each step of an operator's day, each entry has happened, none is missing, and all screens agree."""

import json
from contextlib import closing
from signal import SIGKILL, SIGTERM

import pytest

from components.cli.commands import why
from components.node_agent.oom.store import KillStore
from components.node_agent.runtime import CountedKills
from components.views.tables.rows import workload_row
from components.views.words.moments import EventTime, utc
from components.views.words.quantities import joined
from schemas.messages.instant import InstantChange
from schemas.messages.performance import PerfDegraded
from schemas.topics import Role
from tests.history.operating import AGENT, BASELINE, CONTROL_PLANE, EVERYTHING, PAGE, Operator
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
    Operator.crash_a_job,
    Operator.restart_one_component,
    Operator.restart_one_component,
    Operator.restart_the_control_plane,
    Operator.restart_all_just_after_a_peak,
    Operator.scale_while_the_page_is_away,
)
ALL = ("--limit", "1000")
EXACT_MS = 1500
"""A killed process has given its last sign of life within this time."""


@pytest.fixture
def day(request, tmp_path, monkeypatch):
    with closing(Operator(getattr(request, "param", 0), tmp_path)) as day:
        monkeypatch.setattr(why, "_present", lambda *_: day.picture())
        monkeypatch.setattr(why, "now_ms", lambda: day.now.epoch_ms)
        monkeypatch.setattr(why.time, "sleep", lambda _: None)
        yield day


def compare_history_with_what_happened(day, history):
    rows = [" ".join(line.split()) for line in day.ask("history", "tool", "--wide", *ALL).splitlines()]
    by_hand = [row for row in rows if row.endswith(("CLI", "EXTERNAL"))][::-1]
    assert len(by_hand) == len(day.scalings)
    for row, happened in zip(by_hand, day.scalings, strict=True):
        assert f"tool {happened}" in row
    peaks = [one for one in history.get("peaks", ()) if one["workload_id"] == "web"]
    assert [one["highest"] for one in peaks[::-1]] == day.peaks
    assert [(end["at"], end["exit_code"]) for end in history.get("ends", ())[::-1]] == day.ends
    compare_kills(day, history.get("kills", ())[::-1])
    compare_outages(day, history.get("outages", ()))
    compare_instant_changes(day, [action for action in history["actions"] if "instant_from" in action["cause"]])
    notices = [one["message"] for one in history.get("notices", ())]
    for words, times in (("is not known", day.absences), ("is back", day.absences), ("has removed", day.removals)):
        assert sum(words in one for one in notices) == times, notices


def compare_kills(day, listed):
    assert [(kill["workload_id"], kill["limit"]) for kill in listed] == [
        (kill[0], kill.limit) for kill in day.kills
    ]
    for kill, planted in zip(listed, day.kills, strict=True):
        if planted.is_seen:
            assert (kill["at"], kill.get("span_ms")) == (planted.at, None)
            continue
        (outage,) = [one for one in day.outages if one.component is AGENT and one.since < planted.at < one.until]
        span = (kill["at"] - kill["span_ms"], kill["at"])
        assert span == pytest.approx((outage.since, outage.until), abs=EXACT_MS, rel=0)
        assert kill.get("in_outage", False) == (planted.workload == "cam")
    reported = {
        event.event_id: event.strain.oom_kills or 0 for event in day.all(PerfDegraded, "cam") if event.strain
    }
    assert sum(reported.values()) <= sum(kill.workload == "cam" for kill in day.kills), (
        "each may lead to one raise"
    )


def compare_outages(day, listed):
    for component in EVERYTHING:
        found = sorted((one["since"], one["until"]) for one in listed if one["component"] == component)
        planted = [(one.since, one.until) for one in day.outages if one.component is component]
        assert len(found) == len(planted), component
        for times, true_times in zip(found, planted, strict=True):
            assert times == pytest.approx(true_times, abs=EXACT_MS, rel=0), component


def compare_instant_changes(day, listed):
    """Each that the history has heard is listed at its time. Any other entry has a span with a missed change."""
    heard, missed = [], []
    written_until = day.now.epoch_ms - EXACT_MS  # the watcher may have moved a limit just now
    listed = [action for action in listed if action["at_ms"] <= written_until]
    for change in (change for change in day.all(InstantChange) if change.ts <= written_until):
        is_missed = any(one.component is PAGE and one.since <= change.ts <= one.until for one in day.outages)
        (missed if is_missed else heard).append((change.ts, change.workload_id, change.after.by_name))
    exact = [action for action in listed[::-1] if "span_ms" not in action]
    assert [(action["at_ms"], action["workload_id"], action["target"]) for action in exact] == heard
    for action in (action for action in listed if "span_ms" in action):
        assert any(action["at_ms"] - action["span_ms"] <= at_ms <= action["at_ms"] for at_ms, *_ in missed)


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
        joined(
            EventTime(one["at_ms"], one["span_ms"]).cell,
            one["node"],
            one["workload"],
            one["text"].replace(" · ", " "),
        )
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
    steps = [*STEPS, *STEPS, Operator.rise_or_fall, Operator.let_hours_pass]
    day.rng.shuffle(steps)
    return steps


@pytest.mark.thorough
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
    play(day, (Operator.rise_or_fall, Operator.restart_the_control_plane, Operator.scale_while_the_page_is_away))
    assert len(day.peaks) == 1


@pytest.mark.thorough
@pytest.mark.parametrize("signal", [SIGTERM, SIGKILL], ids=lambda signal: signal.name)
@pytest.mark.parametrize("component", EVERYTHING)
def test_the_restart_of_one_component_adds_its_outage_and_hides_nothing(day, component, signal):
    def mishaps(day):
        day.kill_a_worker()
        day.crash_a_job()

    play(
        day, (Operator.rise_or_fall, mishaps, lambda day: day.restart(component, signal=signal, meanwhile=mishaps))
    )
    assert [len(planted) for planted in (day.peaks, day.kills, day.ends, day.outages)] == [1, 2, 2, 1]


@pytest.mark.thorough
def test_a_kill_is_no_news_after_its_report_has_expired(day):
    day.rng.choice = lambda options: options[-1]
    play(day, (Operator.kill_a_worker,))
    assert day.memory("cam") == 2 * BASELINE
    play(day, (Operator.let_hours_pass,))


def test_a_kill_that_was_reported_but_not_saved_is_no_news_to_the_next_agent(day, monkeypatch):
    def counted_kills():
        return CountedKills(0, 0, machine=len(day.kills))

    monkeypatch.setattr(day.runtime, "counted_kills", counted_kills)
    with monkeypatch.context() as slow_disk:
        slow_disk.setattr(KillStore, "save", lambda *_: False)
        day.kill_a_worker()
        found = day.kill_store()
        day.restart(AGENT, signal=SIGKILL)

    assert found.counted.machine == 1, "the next agent would find this kill in the kernel's counters again"
    assert found.witnessed.repeated_until.keys() == {report.oom_id for report in found.witnessed.reports} != set()
    play(day, (Operator.kill_a_worker, Operator.crash_a_job))
    day.restart(AGENT, signal=SIGKILL)
    assert day.kill_store().witnessed.events.outages[1:], "no outdated draft hides what was saved later"


@pytest.mark.thorough
@pytest.mark.parametrize(("roles", "after_s"), [((Role.MONITORING_SERVER,), 5), (CONTROL_PLANE, 250)])
def test_a_monitoring_server_that_finds_an_empty_broker_raises_nothing_for_an_old_kill(day, roles, after_s):
    day.rng.choice = lambda options: options[-1]
    day.kill_a_worker()
    day.idle(after_s)
    limit = day.memory("cam")

    def lose_the_store(day):
        for topic in [topic for topic in day.retained if topic.startswith("perf/")]:
            del day.retained[topic]

    day.restart(*roles, meanwhile=lose_the_store)
    day.wait(10)
    assert day.memory("cam") <= limit
    assert len(json.loads(day.ask("history", "--json", *ALL))["kills"]) == 1


@pytest.mark.thorough
def test_the_history_gets_what_happened_while_the_control_plane_was_away_for_long(day):
    def mishaps(day):
        day.kill_a_worker()
        day.crash_a_job()

    play(day, (lambda day: day.restart(*CONTROL_PLANE, PAGE, meanwhile=mishaps, away_s=400),))


def test_why_names_the_outage_as_the_cause_of_a_kill_in_it(day):
    day.rng.choice = lambda options: options[-1]
    play(day, (lambda day: day.restart(*EVERYTHING, meanwhile=Operator.kill_a_worker, away_s=600),))
    answer = json.loads(day.ask("why", "cam", "--json"))
    (kill,) = json.loads(day.ask("history", "--json"))["kills"]
    earliest, latest = utc(kill["at"] - kill["span_ms"]), utc(kill["at"])
    assert answer["text"][0] == f"cam on {NODE} was OOM-killed, between {earliest} UTC and {latest} UTC"
    assert "cause: piriscale's agent was away, so nothing could raise it" in answer["text"]
    assert "prealloc" not in str(answer["text"])
    assert {outage["component"] for outage in answer["outages"]} == {*EVERYTHING}
    assert f"{earliest} to {latest}" in day.ask("history", "cam", "--episodes")


def test_a_service_that_has_lost_its_bound_needs_attention_until_it_has_one(day):
    (need,) = day.remove_a_limit()
    assert f"logger · {NODE} · another program has removed its memory limit of 64 MiB" in need
    assert day.status_needs() == []
