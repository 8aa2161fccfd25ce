"""What a person sees of instant raises. The messages are those of all components with the real watcher."""

import logging
from contextlib import closing

import pytest

from components.action_controller.journal import Journal
from components.cli.commands.up import EventLog
from components.dashboard.picture import timeline_row
from components.views.findings.attention import attention, notes
from components.views.state.overview import Overview
from components.views.tables.timeline import Timelines
from components.views.words.events import Level
from components.views.words.instant import reason_of
from schemas.enums import SyncState
from schemas.limits import Limits
from schemas.messages.instant import InstantChange, PermitStatus
from schemas.messages.metrics import OomCause
from schemas.messages.node import NodeSnapshot
from schemas.messages.operations import ComponentStatus
from schemas.messages.performance import PerfDegraded, WorkloadHealth
from schemas.messages.resources import ResourceState
from schemas.messages.scaling import ScalingAction, ScalingControl, ScalingStatus
from tests.history.drive import LATE, NODE, OWN, Drive, about, health
from tests.integration.test_instant import SmallNode
from tests.integration.vehicle import EPOCH_S

FIRST = "memory 64 MiB → 128 MiB; it used 40 MiB and grew by 1000 MiB/s"
SECOND = "memory 128 MiB → 256 MiB; it used 100 MiB and grew by 1000 MiB/s"
LOWERING = InstantChange(
    **about("idle"),
    id="i",
    before=Limits(cpu_limit=900),
    after=Limits(cpu_limit=200),
    used_cpu=20,
    for_workload="web",
)


@pytest.fixture
def drive(tmp_path):
    """Its clock starts with that of the node."""
    with closing(Drive(tmp_path, epoch_s=EPOCH_S + 1000)) as one:
        yield one


def said(car):
    return [message for _, message in car.said]


def peaked():
    car = SmallNode()
    car.serve("app")
    assert car.peak("app", 180)
    car.until(lambda: any(one.final for one in car.all(ScalingStatus)), 14)  # Podman hears of a limit that lasts
    car.wait(0.5)
    return car


def seen(messages):
    overview = Overview()
    for message in messages:
        overview.update(message)
    return overview


def record(drive, car, without=()):
    for at, message in car.said:
        if (behind_s := EPOCH_S + at - drive.now.epoch_ms / 1000) > 0.1:
            drive.advance(behind_s)
        drive.say(*([] if isinstance(message, without) else [message]))
    drive.advance(0.5)


def about_instant(messages):
    return [one.key for one in attention(seen(messages)) if one.node or one.workload]


def test_watch_and_the_log_tell_each_raise_once(caplog):
    messages = said(peaked())
    events = list(seen(one for one in messages for _ in range(2)).events)
    told = [f"raised instantly: {FIRST}", f"raised instantly: {SECOND}"]
    assert [one.text for one in events if one.kind == "action"] == told
    assert not [one for one in events if one.level in (Level.WARN, Level.BAD)]
    log = EventLog()
    with caplog.at_level(logging.INFO):
        for message in messages:
            log(message, "topic")
    assert [one.message for one in caplog.records if getattr(one, "workload_id", None)] == told


def test_a_lowering_names_the_workload_for_which_it_was_made():
    (event,) = seen([LOWERING]).events
    assert event.text == "lowered instantly: CPU 0.9 → 0.2, for web; it used only 0.02 CPU"


@pytest.mark.parametrize(
    ("missed", "changes"),
    [((), ["memory 128 MiB → 256 MiB", "memory 64 MiB → 128 MiB"]), (InstantChange, ["memory 64 MiB → 256 MiB"])],
)
def test_the_page_has_one_scaling_for_each_raise_and_no_correction(missed, changes):
    lines = Timelines()
    for at, message in peaked().said:
        if not isinstance(message, missed):
            lines.update(message, at * 1000)
    rows = [timeline_row(line) for line in lines]
    assert [row["change"] for row in rows] == changes
    assert {(row["cause"], row["outcome"], row["level"], row["scaled"]) for row in rows} == {
        ("INSTANT", "COMPLETED", Level.GOOD, True)
    }
    assert "verified" in [step.title for step in next(iter(lines)).steps]
    assert list(next(iter(lines)).action.status.timings_ms) == ["accepted", "updating", "confirming"]


def test_the_page_does_not_list_a_raise_again_when_its_container_ends():
    car, lines = SmallNode(), Timelines()
    car.serve("app")
    assert car.peak("app", 180)
    car.runtime.remove("app")
    car.needs.pop("app", None)
    car.changed()
    car.wait(1)
    assert [one for one in car.all(ScalingStatus) if one.final]
    for at, message in car.said:
        lines.update(message, at * 1000)
    assert len(list(lines)) == len(car.all(InstantChange))


def test_history_and_why_show_each_raise_with_its_reason(drive):
    record(drive, peaked())
    drive.advance(31)
    actions = drive.json("history")["actions"]
    assert [(one["before"], one["actual"]) for one in actions] == [
        ({"memory_limit": 128}, {"memory_limit": 256}),
        ({"memory_limit": 64}, {"memory_limit": 128}),
    ]
    row = next(line for line in drive.text("history") if "64 MiB → 128" in line)
    assert row.endswith("instantly raised memory 64 MiB → 128 MiB: it used 40 MiB and grew by 1000 MiB/s")
    assert drive.json("history", "--needs")["actions"] == []


def test_history_shows_the_record_of_raises_that_the_recorder_missed(drive):
    record(drive, peaked(), without=InstantChange)
    drive.advance(31)
    (row,) = [line for line in drive.text("history") if " app " in line]
    assert row.endswith("instantly raised memory 64 MiB → 256 MiB")


def test_history_leaves_out_a_journals_record_of_a_listed_raise(drive):
    car = peaked()
    record(drive, car)
    drive.advance(1)
    (final,) = [one for one in car.all(ScalingStatus) if one.final]
    action = ScalingAction(action_id=final.action_id, **about("app"), target=final.desired)
    journal = Journal(drive.folder / "action_controller.sqlite3")
    journal.end(action, final, drive.now.epoch_ms, drive.now.epoch_ms)
    journal.database.close()
    drive.boot()
    assert len(drive.json("history")["actions"]) == 2


def test_an_episode_lists_its_instant_raise_and_what_that_cost(drive):
    drive.degrade()
    own = InstantChange(
        **about(), id="r", before=Limits(cpu_limit=200), after=Limits(cpu_limit=1000), throttled_ms=40
    )
    drive.say(LOWERING, own)
    drive.recover()
    lines = drive.text("why", "web")
    assert {"done raised CPU 0.2 → 1", "cost idle CPU 0.9 → 0.2"} <= set(lines)
    (last,) = [line for line in lines if line.startswith("instant last raised instantly at ")]
    assert last.endswith("UTC: CPU 0.2 → 1; it was throttled for 40 ms")


def test_a_raise_after_a_very_short_throttling_names_the_quota():
    change = InstantChange(**about(), before=Limits(cpu_limit=200), after=Limits(cpu_limit=400), throttled_ms=0)
    assert reason_of(change) == "it used up its quota, although it was throttled for less than 1 ms"


def killed(drive, car, limit):
    record(drive, car)
    kill = {"oom_kills": 1, "killed_at": drive.now.epoch_ms, "oom_cause": OomCause.CONTAINER, "oom_limit": limit}
    drive.say(WorkloadHealth(**about("app"), **kill))
    drive.advance(2)
    return "\n".join(drive.text("why", "app"))


@pytest.mark.parametrize(
    ("memory", "labels", "mib_s", "limit", "note", "preallocation_helps"),
    [
        (1024, {"instant": "false"}, 9000, 64, "it had no permit for instant raises of its memory", True),
        (192, {}, 1000, 128, "cause the node was full: other held 64 MiB", False),
        (1024, {}, 1000, 256, "instant raises end at its maximum of 256 MiB", False),
        (1024, {}, 9000, 64, "no raise came in time, although it had a permit for up to 256 MiB", True),
    ],
)
def test_why_says_what_kept_an_instant_raise_from_preventing_a_kill(
    drive, *, memory, labels, mib_s, limit, note, preallocation_helps
):
    car = SmallNode(memory=memory)
    car.serve("other")
    car.serve("app", **labels)
    car.wait(3)
    assert not car.peak("app", 400, mib_s)
    assert car.memory("app") == limit
    text = killed(drive, car, limit)
    assert note in text
    assert ("piriscale.preallocate" in text) == preallocation_helps
    assert ("instant last raised instantly" in text) == (limit > 64)


@pytest.mark.parametrize(
    ("brake", "age_s", "memory", "advice"),
    [
        (False, 12, 1024, ["brake = true", "piriscale.preallocate"]),
        (False, 3, 1024, ["the first 10 s", "piriscale.preallocate"]),
        (True, 3, 1024, ["the first 10 s", "piriscale.preallocate"]),
        (True, 0, 1024, ["the first 10 s", "--memory=128m"]),
        (True, 12, 1024, ["piriscale.preallocate"]),
        (None, 12, 1024, ["piriscale.preallocate"]),
        (False, 12, 128, []),
    ],
    ids=["off", "off and young", "on and young", "at the start", "on", "cgroup v1", "full node"],
)
def test_why_names_the_brake_only_if_it_could_have_held_the_peak(drive, brake, age_s, memory, advice):
    car = SmallNode(memory=memory)
    car.serve("other", "app")
    car.wait(age_s)
    status = car.all(PermitStatus)[-1]
    assert status.brake is False
    car.publish(status.model_copy(update={"brake": brake}))
    text = killed(drive, car, 64)
    all_advice = ("brake = true", "the first 10 s", "piriscale.preallocate", "--memory=128m")
    assert [one for one in all_advice if one in text] == advice


@pytest.mark.parametrize(("other_uses", "full"), [(180, True), (10, False)])
def test_a_node_is_not_called_full_beside_an_unused_raise(drive, other_uses, full):
    car = SmallNode(memory=256)
    car.serve("other", "app")
    assert car.peak("other", 180, 200)
    car.need("other", memory=other_uses)
    car.wait(4)
    assert car.peak("app", 100, 200) != full
    text = killed(drive, car, car.memory("app") if full else 64)
    assert ("the node was full: other held 184 MiB" in text) == full


def test_a_kill_that_is_reported_after_its_refusal_has_ended_is_not_blamed_on_fast_growth(drive):
    car = SmallNode(memory=192)
    car.serve("other", "app")
    car.wait(3)
    assert not car.peak("app", 400)
    car.need("app", memory=10)
    car.wait(25)
    car.publish(car.all(PermitStatus)[-1])
    record(drive, car)
    now_ms = drive.now.epoch_ms
    kill = {"oom_kills": 1, "killed_at": now_ms - 25_000, "oom_cause": OomCause.CONTAINER, "oom_limit": 128}
    drive.say(WorkloadHealth(**about("app"), **kill, ts=now_ms))
    drive.advance(2)
    text = "\n".join(drive.text("why", "app"))
    assert "OOM-killed" in text and "no raise came" not in text and "preallocate" not in text


def test_a_kill_while_the_agent_was_away_is_not_explained_by_the_permit_that_it_got_later(drive):
    car = SmallNode()
    car.serve("app")
    car.wait(10)
    record(drive, car)
    drive.advance(5)
    for last in (car.all(NodeSnapshot)[-1], car.all(PermitStatus)[-1]):
        drive.say(last.model_copy(update={"boot_id": last.boot_id + 1}))
    now_ms = drive.now.epoch_ms
    kill = {"oom_kills": 1, "killed_at": now_ms - 3000, "oom_cause": OomCause.CONTAINER, "oom_limit": 64}
    drive.say(WorkloadHealth(**about("app"), **kill, ts=now_ms))
    drive.advance(2)
    text = "\n".join(drive.text("why", "app"))
    assert "OOM-killed" in text and "permit" not in text


def test_why_names_a_failed_watcher(drive):
    car = SmallNode()
    car.serve("app")
    car.publish(car.all(PermitStatus)[-1].model_copy(update={"problem": "the watcher hangs"}))
    assert "it could not be raised instantly: the watcher hangs" in killed(drive, car, 64)


@pytest.mark.parametrize(("after_s", "blamed"), [(2, True), (20, False)])
def test_a_watcher_that_is_found_hanging_explains_the_kill_just_before(drive, after_s, blamed):
    car = SmallNode()
    car.serve("app")
    car.wait(3)
    assert "watcher" not in killed(drive, car, 64)
    drive.advance(after_s)
    drive.say(car.all(PermitStatus)[-1].model_copy(update={"problem": "the watcher hangs"}))
    drive.advance(1)
    assert ("cause the watcher did not work" in drive.text("why", "app")) == blamed


def test_preallocation_is_not_advised_against_a_kill_at_the_start(drive):
    car = SmallNode()
    car.serve("app")
    text = killed(drive, car, 64)
    assert text.endswith("--memory=128m") and "preallocate" not in text


def test_an_episode_lists_the_instant_raise_that_came_just_before_its_event(drive):
    drive.say(
        health(),
        InstantChange(**about(), id="r", before=OWN.only({"memory_limit"}), after=Limits(memory_limit=128)),
    )
    drive.say(PerfDegraded(**drive.ids("web"), indicators=LATE))
    drive.recover()
    assert "done raised memory 64 MiB → 128 MiB" in drive.text("why", "web")


@pytest.mark.parametrize(("taker", "reason"), [("web", ", for web"), (None, "; an unused raise went back")])
def test_a_decrease_of_memory_says_where_it_went(taker, reason):
    limits = {"before": Limits(memory_limit=256), "after": Limits(memory_limit=64)}
    (event,) = seen([InstantChange(**about("idle"), **limits, used_memory=20, for_workload=taker)]).events
    assert event.text == f"lowered instantly: memory 256 MiB → 64 MiB{reason}; it used only 20 MiB"


def test_status_never_complains_while_a_raise_is_recorded():
    overview = Overview()
    for at, message in peaked().said:
        overview.update(message, now_ms := round((EPOCH_S + at) * 1000))
        assert not [one for one in attention(overview, now_ms + 2000) if one.workload]


def test_an_unrecorded_raise_is_no_difference_from_the_desired_limits():
    messages = said(peaked())
    state = [one for one in messages if isinstance(one, ResourceState)][-1]
    higher = Limits(memory_limit=512)
    differs = state.model_copy(
        update={"actual": state.actual.merged(higher), "sync_state": SyncState.APPLYING, "since": 0}
    )
    change = InstantChange(**about("app"), before=state.desired, after=higher)
    assert [one.workload for one in attention(seen([*messages, differs]), 9000) if one.workload] == ["app"]
    assert not [one for one in attention(seen([*messages, change, differs]), 9000) if one.workload]


def test_status_tells_of_a_failed_watcher_and_of_unwatched_workloads_but_not_of_an_earlier_boot():
    car = peaked()
    bad = car.all(PermitStatus)[-1].model_copy(update={"problem": "it hangs", "unwatched": {"app": "read-only"}})
    earlier = bad.model_copy(update={"boot_id": bad.boot_id - 1})
    assert about_instant([*said(car), bad]) == [f"watcher {NODE}"]
    assert [one.why for one in notes(seen([*said(car), bad]))] == ["no instant raises"]
    assert (about_instant([*said(car), earlier]), notes(seen([*said(car), earlier]))) == ([], [])


def test_status_tells_of_an_expired_permit_until_it_is_renewed():
    car = SmallNode()
    car.serve("app")
    manager = car.components.pop(2)  # it hangs, but stays connected
    for role in ("policy_manager", "resource_manager"):
        car.publish(ComponentStatus(component=role, instance="main", boot_id=1, state="ready"))
    car.idle(62)
    assert about_instant(said(car)) == [f"permit {NODE}"]
    car.components.insert(2, manager)
    car.idle(20)
    assert about_instant(said(car)) == []


def test_a_permit_that_a_pause_has_ended_does_not_count_as_expired():
    car = SmallNode()
    car.serve("app")
    car.publish(ScalingControl(paused=True))
    car.idle(90)
    assert not [one for one in car.all(PermitStatus) if one.expired]


def test_the_agent_counts_its_instant_changes():
    families = peaked().components[-1].samples()
    values = {(one.name, *one.labels.values()): one.value for family in families for one in family.samples}
    assert {key: value for key, value in values.items() if value} == {
        ("piriscale_instant_changes_total", NODE, "memory", "raise"): 2,
        ("piriscale_permitted_workloads", NODE): 1,
        ("piriscale_watcher_healthy", NODE): 1,
    }
    assert values["piriscale_instant_changes_total", NODE, "cpu", "lower"] == 0
