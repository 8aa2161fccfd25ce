"""An application announces its peak. It gets the limits in time, for that time, and at nobody's cost."""

import json

import pytest

from components.cli.restoring.plan import without_loans
from components.history.explaining.present import notes_on_limits
from components.policy_manager.handlers.announcements import BURST, REFUSALS_PER_S
from components.runtime.database.storage import StorageError
from schemas.codec import decode
from schemas.enums import CauseType
from schemas.limits import Limits
from schemas.messages.announcements import PeakAnnouncement, PeakReply
from schemas.messages.operations import Notice
from schemas.messages.scaling import ScalingAction, ScalingControl
from tests.integration.status import needs, overview_of
from tests.integration.vehicle import NODE

SERVICE = {"class": "service"}
THRESHOLD = {"latency_ms": "300"}
CREATED = (200, 64)
PEAK = {"cpu": 800, "memory": 160}
RAISED = (1100, 221)
"""These limits have the margin of a measured usage above `PEAK`."""


@pytest.fixture
def web(node):
    """Makes a node on which `web` runs."""

    def started(labels=THRESHOLD, **sections):
        car = node(**sections)
        car.add("web", *CREATED, needs=10, **labels)
        car.wait(3)
        return car

    return started


def announce(car, name="web", for_s=10, **usage):
    """Announce a peak, and return the answer, which must come within half a second."""
    number = next(car._ids)
    car.publish(PeakAnnouncement(id=number, node=NODE, workload_id=name, for_s=for_s, **usage or PEAK))

    def answers():
        return [reply for reply in car.all(PeakReply) if reply.in_reply_to == number]

    car.until(answers, 0.5)
    (answer,) = answers()
    return answer


def limits(car, name="web"):
    return car.cpu(name), car.memory(name)


def during(car, seconds, name="web"):
    return {limits(car, name) for _ in car.run(seconds, 0.25)}


def shown(car):
    return dict(notes_on_limits(overview_of(car), (NODE, "web"))).get("request", "")


def counted(car, answer):
    (family,) = [family for family in car.components[2].samples() if family.name == "piriscale_announcements"]
    return next(sample.value for sample in family.samples if sample.labels["answer"] == answer)


@pytest.mark.parametrize(
    "labels",
    [SERVICE, THRESHOLD, SERVICE | {"instant": "false"}, SERVICE | {"lend": "true"}],
    ids=["service", "threshold", "not instant", "lender"],
)
def test_the_chain_sets_the_limits_before_the_answer_and_takes_them_back_at_the_end(web, labels):
    car = web(labels)
    answer = announce(car)
    assert (answer.granted, answer.reason) == (True, None)
    assert limits(car) == RAISED == (answer.limits.cpu_limit, answer.limits.memory_limit)
    (action,) = [action for action in car.all(ScalingAction) if action.cause.type is CauseType.ANNOUNCEMENT]
    assert action.target == answer.limits
    assert shown(car).startswith("announced a peak of 0.8 CPU, 160 MiB until ")
    assert without_loans(car.plan("web"), ()) == {"cpu_limit": 200, "memory_limit": 64}
    assert during(car, 9) == {RAISED}
    car.until(lambda: limits(car) == CREATED, 3)
    car.wait(1)
    assert (shown(car), needs(car), counted(car, "GRANTED")) == ("", [], 1)


def test_a_raise_does_not_step_back_before_the_announced_time_is_up(web):
    car = web(policy=[{"restore_after_s": 1}])
    announce(car)
    assert during(car, 9) == {RAISED}


def test_a_peak_that_outlasts_its_announcement_keeps_what_it_uses(web):
    car = web()
    announce(car, for_s=3)
    car.need("web", **PEAK)
    assert all(cpu >= 800 and memory > 160 for cpu, memory in during(car, 8))
    assert "its announced peak is over" in car.plan("web").message
    car.need("web", cpu=10, memory=32)
    car.until(lambda: car.cpu("web") == 200, 4)
    car.idle(70)
    assert limits(car) == CREATED


def test_a_peak_above_its_announcement_is_raised_without_waiting_for_the_metric(web):
    car = web()
    car.latency["web"] = 50
    announce(car, cpu=300)
    car.wait(0.5)
    car.need("web", cpu=700)
    car.until(lambda: car.cpu("web") >= 700, 1.5)


def test_a_new_announcement_replaces_the_amounts_and_the_time(web):
    car = web()
    announce(car, for_s=600)
    car.wait(3)
    assert announce(car, for_s=3, cpu=400).granted
    car.wait(1)
    assert limits(car) == (550, 64)
    car.until(lambda: limits(car) == CREATED, 4)


def test_an_earlier_raise_is_neither_lowered_nor_lost(web):
    car = web(SERVICE)
    car.need("web", cpu=300)
    car.wait(4)
    car.need("web", cpu=10)
    car.wait(2)
    earned = car.cpu("web")
    assert announce(car, cpu=100).limits.cpu_limit == earned > 300
    announce(car, for_s=2, cpu=1000)
    car.wait(5)
    assert car.cpu("web") == earned


@pytest.mark.parametrize(("away_s", "after_restart"), [(0, RAISED), (60, CREATED)])
def test_it_ends_on_time_across_a_restart(web, away_s, after_restart):
    car = web()
    announce(car)
    car.restart_policy_manager(away_s=away_s)
    car.wait(5)
    assert limits(car) == after_restart
    car.until(lambda: limits(car) == CREATED, 7)


def test_it_ends_when_the_journal_is_lost(web):
    car = web()
    announce(car, for_s=600)
    car.restart_policy_manager(loses_journal=True)
    car.until(lambda: limits(car) == CREATED, 10)


def test_it_ends_during_a_pause_in_which_no_new_one_counts(web):
    car = web()
    announce(car, for_s=3)
    car.publish(ScalingControl(paused=True))
    assert announce(car, for_s=600).reason == "PAUSED"
    car.until(lambda: limits(car) == CREATED, 6)


def test_it_ends_when_the_container_stops(web):
    car = web()
    announce(car, for_s=600)
    car.wait(3)
    car.runtime.stop("web")
    car.changed()
    car.wait(3)
    assert shown(car) == ""
    assert car.retained[f"resources/state/{NODE}/web"].desired.cpu_limit == 200


def test_a_new_baseline_ends_it(web):
    car = web()
    announce(car, for_s=600, cpu=800)
    car.scale("web", cpu_limit=300)
    car.wait(3)
    assert (car.cpu("web"), shown(car)) == (300, "")


@pytest.mark.parametrize(
    ("labels", "name", "reason"),
    [
        ({}, "web", "FORBIDDEN"),
        (SERVICE | {"enabled": "false"}, "web", "FORBIDDEN"),
        (SERVICE | {"observe": "true"}, "web", "PAUSED"),
        (SERVICE, "wbe", "UNKNOWN_WORKLOAD"),
    ],
    ids=["unlabelled", "protected", "observed", "misspelt"],
)
def test_a_workload_that_is_not_raised_anyway_gets_nothing(web, labels, name, reason):
    car = web(labels)
    answer = announce(car, name)
    assert (answer.granted, answer.reason, answer.limits) == (False, reason, None)
    assert during(car, 2) == {CREATED}
    assert set(car.components[2].state.nodes[NODE].workloads) == {"web"}


def test_it_gets_no_more_than_the_maximum_and_is_told_so(web):
    car = web(SERVICE | {"cpu_max": "0.5"})
    answer = announce(car, cpu=800, memory=100_000)
    assert (answer.granted, answer.reason, limits(car)) == (False, "AT_MAXIMUM", (500, 256))
    car.wait(1)
    assert "was not granted: its maximum is 0.5" in shown(car)
    assert ["was not granted" in notice.message for notice in car.all(Notice, "web")] == [True]


def test_a_job_gets_memory_but_no_promise_of_cpu(web):
    car = web({"class": "background"})
    answer = announce(car)
    assert (answer.granted, answer.reason, car.memory("web")) == (False, "AT_MAXIMUM", 221)
    assert announce(car, memory=160).granted


def test_the_full_id_names_the_workload_and_is_answered_under_that_name(web):
    car = web()
    runtime_id = car.components[2].state.known(NODE, "web").report.runtime_id
    answer = announce(car, runtime_id)
    assert (answer.granted, answer.workload_id, limits(car)) == (True, runtime_id, RAISED)


def with_raised_neighbour(web, labels, *, goes_on):
    """Return a node whose CPU a neighbour has filled with a raise."""
    car = web(labels)
    car.add("other", 200, 64, needs=10, priority="10", **SERVICE)
    car.wait(3)
    car.need("other", cpu=1300)
    car.wait(3)
    car.need("other", cpu=1300 if goes_on else 10)
    car.wait(3)
    assert car.cpu("other") == 1600
    return car


@pytest.mark.parametrize("cpu", [800, 1000], ids=["half of the node", "most of it"])
def test_on_a_full_node_it_gets_a_neighbours_unused_raise(web, cpu):
    car = with_raised_neighbour(web, THRESHOLD, goes_on=False)
    assert announce(car, cpu=cpu).granted
    assert car.cpu("web") >= 1.25 * cpu
    assert car.cpu("web") + car.cpu("other") <= 1800


def test_it_takes_no_cpu_that_is_in_use_even_from_a_lower_priority(web):
    car = with_raised_neighbour(web, THRESHOLD | {"priority": "100"}, goes_on=True)
    answer = announce(car, cpu=800)
    assert (answer.granted, answer.reason) == (False, "INSUFFICIENT_CPU")
    assert min(cpu for cpu, _memory in during(car, 5, "other")) > 1300


@pytest.mark.parametrize("labels", [{}, {"reclaim": "false"}], ids=["default", "reclaim=false"])
def test_a_false_announcement_yields_to_the_measured_needs_of_a_lower_priority(web, labels):
    car = web(SERVICE | {"priority": "100", "memory_max": "4Gi"} | labels)
    car.add("other", 200, 64, needs=10, priority="0", **SERVICE)
    car.wait(3)
    announce(car, for_s=600, cpu=2000, memory=4000)
    assert car.cpu("web") >= 1600
    assert car.memory("web") > 3000
    car.wait(1)
    car.need("other", cpu=700, memory=62)
    car.until(lambda: car.cpu("other") >= 700 and car.memory("other") >= 128, 2)


@pytest.mark.parametrize("usage", [{"cpu": 1100}, {"memory": 2400}], ids=["cpu", "memory"])
@pytest.mark.parametrize(("priority", "is_granted"), [("50", False), ("60", True)])
def test_of_two_for_the_same_room_the_second_needs_a_higher_priority(web, usage, priority, is_granted):
    labels = SERVICE | {"memory_max": "4Gi"}
    car = web(labels)
    car.add("other", 200, 64, needs=10, priority=priority, **labels)
    car.wait(3)
    assert announce(car, for_s=60, **usage).granted
    first = limits(car)
    car.wait(1)
    assert announce(car, "other", for_s=60, **usage).granted is is_granted
    afterwards = limits(car)
    assert (afterwards != first) is is_granted
    assert during(car, 3) == {afterwards}


def test_a_flood_is_refused_beyond_its_rate_and_then_only_counted(web):
    car = web()
    assert announce(car).granted
    car.wait(0.25)
    for number in range(1, 300):
        car.publish(PeakAnnouncement(id=str(number), node=NODE, workload_id="web", for_s=10, **PEAK))
    answers = [counted(car, answer) for answer in ("GRANTED", "OVERLOADED", "UNANSWERED")]
    assert answers == [BURST, REFUSALS_PER_S, 300 - BURST - REFUSALS_PER_S]
    assert len(car.all(Notice, "web")) == 1
    car.wait(1)
    assert announce(car).granted


def test_bad_input_is_answered_with_its_cause_and_leaves_the_earlier_announcement(web):
    car = web()
    announce(car)
    payload = json.dumps({"id": "7", "cpu": 1.5, "for_s": 5}).encode()
    answer, _notice = car.components[2].handle(decode(f"metrics/{NODE}/peak/web", payload), car.now)
    assert (answer.in_reply_to, answer.granted, answer.reason) == ("7", False, "INVALID_TARGET")
    assert "1500 for 1.5 CPUs" in answer.message
    assert during(car, 2) == {RAISED}


def test_a_full_disk_is_the_answer_and_nothing_is_raised(web, monkeypatch):
    def refuse(*_):
        raise StorageError("the disk is full")

    car = web()
    manager = car.components[2]
    message = PeakAnnouncement(node=NODE, workload_id="web", for_s=10, **PEAK)
    with monkeypatch.context() as patch:
        patch.setattr(manager.state.journal, "write", refuse)
        with pytest.raises(StorageError) as raised:
            manager.handle(message, car.now)
    assert manager.failed(message, raised.value, car.now)[0].reason == "STORAGE_ERROR"
    assert during(car, 2) == {CREATED}


def test_an_announcement_that_is_replaced_before_its_answer_is_told_so(web):
    car = web()
    car.update_s = 0.2
    car.publish(PeakAnnouncement(id="first", node=NODE, workload_id="web", for_s=10, cpu=400))
    assert announce(car, cpu=400).limits == Limits(cpu_limit=550, memory_limit=64)
    first, _second = car.all(PeakReply)
    assert (first.in_reply_to, first.reason) == ("first", "SUPERSEDED")
