"""The component: the picture that browsers get, what they ask, and what the form says on the bus."""

import json

import pytest

from broker.bus import Delivery
from broker.frames import matches
from components.dashboard.items import Query, QueryError
from schemas.codec import Cleared, clear
from schemas.enums import (
    CauseType,
    EventOutcome,
    SnapshotTrigger,
)
from schemas.limits import Amount, Limits
from schemas.message import Message
from schemas.messages.metrics import AppMetrics, ContainerMetrics, ContainerUse
from schemas.messages.node import ContainerReport, NodeInfo, NodeSnapshot
from schemas.messages.operations import ComponentStatus
from schemas.messages.performance import Indicator, OomKill, PerfDegraded, PerfOutcome, WorkloadHealth
from schemas.messages.resources import ResourceState
from schemas.messages.scaling import DECIDER, Cause, ScalingAction, ScalingStatus, SignedAction, signed
from schemas.topics import topic_of
from tests.dashboard.desk import NODE, START, WORKLOAD, DashboardDriver, capacity, refused, state, status


def cleared(workload: str = WORKLOAD) -> Delivery:
    frame = clear(Cleared(ResourceState, {"node": NODE, "workload_id": workload}))
    return Delivery(frame.topic, frame.payload, retained=False)


def test_who_begins_to_watch_gets_the_whole_picture_and_then_only_what_changes() -> None:
    desk = DashboardDriver()
    desk.hear(capacity(), state(), state("cam"), retained=True)

    screen = desk.watch()
    desk.hear(state("cam", revision=2, desired=None))
    desk.pass_time(0.5)

    (first, picture), (second, change) = screen.events
    assert first == "picture"
    assert set(picture["put"]["workloads"]) == {f"{NODE}/nav", f"{NODE}/cam"}
    assert picture["put"]["nodes"][NODE]["rooms"]["cpu_limit"] == {
        "text": "2 of 8",
        "share": 0.625,
        "reserved": 0.125,
    }
    assert second == "change"
    assert set(change["put"]["workloads"]) == {f"{NODE}/cam"}


def test_a_workload_that_is_gone_leaves_the_page() -> None:
    desk = DashboardDriver()
    desk.hear(state(), retained=True)
    screen = desk.watch()

    desk.dashboard.handle(cleared(), desk.now)
    desk.pass_time(0.5)

    assert screen.sections["workloads"] == {}


def test_all_browsers_end_with_the_same_picture_whenever_they_came() -> None:
    desk = DashboardDriver()
    screens = []
    for number in range(5):
        desk.hear(state(f"w-{number}"), status(f"a-{number}"))
        screens.append(desk.watch())
        desk.hear(state("w-0", generation=100 + number))
        desk.pass_time(0.2)
    desk.dashboard.handle(cleared("w-1"), desk.now)
    desk.pass_time(1)

    assert all(screen.sections == screens[0].sections for screen in screens)
    assert len(screens[0].sections["workloads"]) == 4


def test_changes_are_gathered_so_that_a_busy_system_does_not_flood_a_browser() -> None:
    desk = DashboardDriver()
    screen = desk.watch()
    for number in range(100):
        desk.hear(state(generation=number + 10))
        desk.pass_time(0.01)

    assert len(screen.events) <= 4


def test_a_page_hears_that_the_server_lives_even_if_nothing_changes() -> None:
    desk = DashboardDriver()
    screen = desk.watch()
    before = len(screen.events)

    for _ in range(12):
        desk.pass_time(1)

    beats = screen.events[before:]
    assert 2 <= len(beats) <= 4
    assert all(body["put"] == {} for _, body in beats[1:])


def test_a_browser_that_left_is_sent_nothing_and_without_any_nothing_is_drawn() -> None:
    desk = DashboardDriver()
    screen = desk.watch()
    desk.leave(screen)
    heard = len(screen.events)

    desk.hear(state())
    desk.pass_time(10)

    assert len(screen.events) == heard


def test_a_refusal_shows_its_reason_in_words_and_its_numbers() -> None:
    desk = DashboardDriver()
    screen = desk.watch()
    desk.hear(ScalingAction(action_id="a-1", node=NODE, workload_id=WORKLOAD, target=Limits(cpu_limit=5000)))
    desk.hear(refused("a-1"))
    desk.pass_time(0.5)

    (line,) = screen.sections["timelines"].values()
    assert (line["outcome"], line["reason"]) == ("REJECTED", "INSUFFICIENT_CPU")
    assert "has 2 available" in line["message"]
    assert (line["why"], line["text"]) == ("no CPU left on its node", "asked CPU → 5")


def test_a_picture_without_a_connection_says_so_at_once_and_calls_nothing_well() -> None:
    desk = DashboardDriver()
    desk.dashboard.connected(desk.now)
    desk.hear(state(), retained=True)
    screen = desk.watch()
    lost_ms = desk.now.epoch_ms

    desk.dashboard.disconnected(desk.now)
    desk.pass_time(0)

    assert screen.sections["about"]["page"]["lost"] == lost_ms
    first = screen.sections["attention"]["all"]["items"][0]
    assert first["text"].startswith("there is no connection to the broker")

    desk.dashboard.connected(desk.now)
    desk.pass_time(1)
    assert screen.sections["about"]["page"]["lost"] is None


def test_one_scaling_can_be_looked_at_step_by_step_from_the_metric_on() -> None:
    desk = DashboardDriver()
    over = (Indicator(metric="latency_ms", value=450, threshold=300),)
    said: list[Message] = [
        PerfDegraded(event_id="e-1", episode_id="p", node=NODE, workload_id=WORKLOAD, indicators=over),
        ScalingAction(
            action_id="a-1",
            node=NODE,
            workload_id=WORKLOAD,
            target=Limits(cpu_limit=2000),
            cause=Cause(type=CauseType.PERF, event_id="e-1"),
        ),
        status("a-1", cause=Cause(type=CauseType.PERF, event_id="e-1")),
        refused("a-1"),
        PerfOutcome(
            event_id="e-1",
            node=NODE,
            workload_id=WORKLOAD,
            action_id="a-1",
            outcome=EventOutcome.REJECTED,
        ),
    ]
    for message in said:
        desk.hear(message)
        desk.pass_time(0.02)

    document = desk.ask(Query("timeline", ("a-1",)))

    titles = [step["title"] for step in document["steps"]]
    assert titles[0] == "degraded" and titles[-1] == "outcome reported"
    assert "450 ms (threshold 300)" in document["steps"][0]["text"]
    assert [step["since_start_ms"] for step in document["steps"]] == pytest.approx([0, 20, 40, 60, 80])
    assert desk.ask(Query("timeline", ("e-1",))) == document


@pytest.mark.parametrize(("clock_ahead_ms", "times"), [(0, [0, 30]), (5000, [0, 0]), (-5000, [0, 0])])
def test_steps_that_are_read_together_keep_their_times_unless_the_senders_clock_differs(clock_ahead_ms, times):
    desk = DashboardDriver()
    sent_ms = desk.now.epoch_ms + clock_ahead_ms - 100
    action = ScalingAction(action_id="a-1", node=NODE, workload_id=WORKLOAD, target=Limits(cpu_limit=2000))
    desk.hear(action.model_copy(update={"ts": sent_ms}), status("a-1", ts=sent_ms + 30))
    steps = desk.ask(Query("timeline", ("a-1",)))["steps"]
    assert [step["since_start_ms"] for step in steps] == pytest.approx(times, abs=1)


def test_a_scaling_nobody_knows_is_said_to_be_unknown() -> None:
    with pytest.raises(QueryError, match="not known") as caught:
        DashboardDriver().ask(Query("timeline", ("nothing",)))
    assert caught.value.status == 404


def test_a_workload_tells_what_it_suffers_from_its_limits_while_it_does() -> None:
    desk = DashboardDriver()
    screen = desk.watch()
    agent = ComponentStatus(component="node_agent", instance=NODE, state="ready", boot_id=1)
    desk.hear(agent, state(), retained=True)
    used = ContainerUse(workload_id=WORKLOAD, usage=Amount(cpu=300, memory=64), cpu_throttled_percent=36)
    for one, strain in ((used, "throttled 36 %"), (used.model_copy(update={"cpu_throttled_percent": 0}), "")):
        desk.hear(ContainerMetrics(node=NODE, containers=(one,)))
        desk.pass_time(1)
        assert screen.sections["workloads"][f"{NODE}/{WORKLOAD}"]["note"] == strain


def test_latency_and_limit_of_a_workload_come_together_and_then_only_what_is_new() -> None:
    desk = DashboardDriver()
    desk.hear(state(), retained=True)
    desk.hear(AppMetrics(node=NODE, workload_id=WORKLOAD, latency_ms=450))
    used = ContainerUse(workload_id=WORKLOAD, usage=Amount(cpu=900, memory=64), limits=Limits(cpu_limit=1000))
    desk.hear(ContainerMetrics(node=NODE, containers=(used,)))

    first = desk.ask(Query("series", (NODE, WORKLOAD, 0)))
    desk.pass_time(1)
    desk.hear(AppMetrics(node=NODE, workload_id=WORKLOAD, latency_ms=120))
    later = desk.ask(Query("series", (NODE, WORKLOAD, START.epoch_ms)))

    assert first["measured"]["latency_ms"] == [450]
    assert (first["used"]["cpu_use"], first["used"]["cpu_limit"]) == ([900], [1000])
    assert first["used"]["memory_limit"] == [None], "no limit is no number"
    assert later["measured"] == {
        "at": [START.epoch_ms + 1000],
        "latency_ms": [120],
        "throughput": [None],
        "fps": [None],
        "value": [None],
    }
    assert later["used"]["at"] == []


def test_measures_of_a_workload_nobody_knows_are_refused_and_make_no_room_for_it() -> None:
    with pytest.raises(QueryError) as caught:
        DashboardDriver().ask(Query("series", (NODE, "ghost", 0)))
    assert caught.value.status == 404


def test_what_is_garbage_on_the_bus_does_not_trouble_the_page() -> None:
    desk = DashboardDriver()
    screen = desk.watch()
    for payload in (b"\xff\xfe", b"{", json.dumps({"node": 1}).encode(), b""):
        desk.dashboard.handle(Delivery("scaling/status", payload), desk.now)
        desk.dashboard.handle(Delivery(f"resources/state/{NODE}/x", payload), desk.now)
    desk.pass_time(1)
    assert screen.sections["workloads"] == {}


def test_what_was_retained_is_shown_but_is_no_news() -> None:
    desk = DashboardDriver()
    screen = desk.watch()
    desk.hear(state(), retained=True)
    desk.pass_time(1)
    assert f"{NODE}/{WORKLOAD}" in screen.sections["workloads"]
    assert screen.sections["events"]["latest"]["items"] == []


def test_a_simulated_node_is_said_to_be_one() -> None:
    desk = DashboardDriver()
    desk.hear(NodeInfo(node=NODE, boot_id=1, total=Amount(cpu=1, memory=1), simulated=True), retained=True)
    screen = desk.watch()
    assert screen.sections["about"]["page"]["simulated"] is True
    assert screen.sections["nodes"][NODE]["runtime"] == "simulated"


def test_it_hears_every_message_that_a_time_line_or_the_picture_is_made_of() -> None:
    filters = [one.filter for one in DashboardDriver().dashboard.subscriptions()]
    for topic in ("perf/degraded", "resources/desired/reply", f"node/{NODE}/update", f"metrics/{NODE}/app/nav"):
        assert any(matches(one, topic) for one in filters), topic
    assert topic_of(ScalingStatus).filter() in filters


def test_it_counts_who_watches_and_what_was_asked_for() -> None:
    desk = DashboardDriver()
    desk.watch()
    desk.submit()
    desk.submit(dry_run=True)
    samples = {
        (sample.name, sample.labels.get("kind")): sample.value
        for family in desk.dashboard.samples()
        for sample in family.samples
    }
    assert samples["piriscale_dashboard_watching", None] == 1
    assert samples["piriscale_dashboard_actions_total", "scaling"] == 1
    assert samples["piriscale_dashboard_actions_total", "dry_run"] == 1


def test_its_health_is_that_of_its_server_which_ends_with_it() -> None:
    desk = DashboardDriver()
    assert desk.dashboard.problem is None
    desk.server.problem = "the web server has ended"
    assert desk.dashboard.problem == "the web server has ended"
    desk.dashboard.close()
    assert not desk.server.running


def test_the_chart_of_a_container_has_what_its_application_measures_under_the_containers_id() -> None:
    desk = DashboardDriver()
    report = ContainerReport(workload_id=WORKLOAD, runtime_id="f" * 64)
    desk.hear(
        state(),
        NodeSnapshot(node=NODE, boot_id=1, seq=1, trigger=SnapshotTrigger.START, containers=(report,)),
        AppMetrics(node=NODE, workload_id="f" * 64, latency_ms=450),
    )

    assert desk.ask(Query("series", (NODE, WORKLOAD, 0)))["measured"]["latency_ms"] == [450]


def test_where_names_are_proved_the_page_asks_below_its_own() -> None:
    _, (action,) = DashboardDriver(signs=True).submit()
    assert isinstance(action, SignedAction)
    assert action.asked_by == "dashboard/main"
    _, (action,) = DashboardDriver().submit()
    assert not isinstance(action, SignedAction)


def test_where_names_are_proved_nobody_changes_on_the_page_what_another_asked() -> None:
    desk = DashboardDriver(signs=True)
    assert any(matches(one.filter, "scaling/action/cli/alice") for one in desk.dashboard.subscriptions())
    asked = ScalingAction(
        action_id="act-e-1",
        node=NODE,
        workload_id=WORKLOAD,
        target=Limits(cpu_limit=2000),
        cause=Cause(type=CauseType.PERF, event_id="e-1"),
        source=DECIDER,
    )
    by_hand = asked.model_copy(update={"action_id": "cli-1", "cause": Cause(type=CauseType.CLI)})
    desk.hear(signed(asked, DECIDER), signed(by_hand, "cli/alice"))
    before = [desk.ask(Query("timeline", (key,))) for key in ("e-1", "cli-1")]
    assert [document["steps"][0]["who"] for document in before] == ["policy_manager", "cli"]

    for action_id in ("act-e-1", "cli-1", "another"):
        forged = asked.model_copy(update={"action_id": action_id, "target": Limits(cpu_limit=1), "dry_run": True})
        desk.hear(forged, signed(forged, "cli/mallory"))

    assert [desk.ask(Query("timeline", (key,))) for key in ("e-1", "cli-1")] == before


def test_the_form_says_at_once_that_512m_is_not_podman_s() -> None:
    answer, (action,) = DashboardDriver().submit(memory="512M")

    assert action.target.memory_limit == 488
    assert "512M is 488 MiB" in answer["warnings"][0]


def test_the_chart_has_a_mark_for_each_kill_with_its_own_limit() -> None:
    desk, kills = DashboardDriver(), (OomKill(at=1000, limit=256), OomKill(at=9000, limit=64))
    desk.hear(state(), WorkloadHealth(node=NODE, workload_id=WORKLOAD, oom_kills=2, killed_at=9000, kills=kills))
    desk.pass_time(1)

    marks = desk.ask(Query("series", (NODE, WORKLOAD, 0)))["kills"]
    assert [(one["at"], one["text"]) for one in marks] == [(1000, "killed at 256 MiB"), (9000, "killed at 64 MiB")]
