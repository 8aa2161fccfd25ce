"""The rules for CPU, as a table of decisions."""

import pytest

from components.node_agent.scheduler.plan import CPU
from tests.node_agent.scheduler.table import LOOK_S, Container, Row

LOW = {"priority": 10}
JOB = {"cpu_role": "job"}
PROTECTED = {"protected": True}
BACKGROUND = JOB | {"priority": 0, "most": {}, "counts_up_to": {CPU: 200}, "most_borrowed": 1800}
BELOW_FLOOR = {"ranges": {CPU: {"need": 200, "need_kind": "FLOOR"}}}
TWO_PROCESSORS = {"processors": 2, "usable_cpu": 1800, "long_waiting_share": 0.25}


def peak(load=900, **fields):
    """Its load jumps far above its limit of 200m."""
    return Container(load=100, then_load=load, **fields)


def waiting(share, load, cpu=1000, threads=1):
    """Its limit is high enough, but it waits for processors."""
    return Container(cpu=cpu, load=load, threads=threads, then_waiting=share, terms=PROTECTED)


def busy(cpu, load, terms):
    """It cannot be raised, so it never asks for more."""
    return Container(cpu=cpu, load=load, terms=terms | {"most": {}})


TABLE = {
    "a load within the limit gets nothing": ({"app": Container(load=180)}, {}, []),
    "a throttled service doubles its limit from free CPU": ({"app": peak()}, {}, ["app 200 > 400"]),
    "a start is not raised": ({"app": peak(terms={"started_at": 1000.5})}, {}, []),
    "a raise ends at the maximum": ({"app": peak(terms={"most": {CPU: 300}})}, {}, ["app 200 > 300"]),
    "the raise of a job is left to an action": (
        {"job": peak(terms=JOB)},
        {},
        ["propose job 200 > 400 for SHORTAGE"],
    ),
    "threads that follow their limit are raised without throttling": (
        {"go": Container(cpu=2000, load=2000, threads=2, terms={"least": {CPU: 2000}})},
        {},
        ["go 2000 > 4000"],
    ),
    "an idle neighbour gives what is lacking": (
        {"app": peak(), "other": Container(cpu=1000)},
        {"cpu": 1200},
        ["other 1000 > 800", "app 200 > 400"],
    ),
    "an equal keeps what it uses, and as much slack as the taker": (
        {"app": peak(), "other": busy(1000, 700, {})},
        {"cpu": 1200},
        ["other 1000 > 880", "app 200 > 320"],
    ),
    "a job gives what it uses at once": (
        {"app": peak(), "job": busy(1000, 1000, JOB)},
        {"cpu": 1200},
        ["job 1000 > 800", "app 200 > 400"],
    ),
    "a lower priority gives only what a queue has shown that it needs": (
        {"app": peak(), "low": busy(1000, 1000, LOW)},
        {"cpu": 1200},
        ["low 1000 > 950", "app 200 > 250"],
    ),
    "a lower priority gives more than a quarter if that does not add a tenth to the taker's limit": (
        {
            "app": Container(cpu=2000, load=1000, then_load=4000, threads=4, terms={"least": {CPU: 2000}}),
            "low": busy(400, 400, LOW | {"least": {CPU: 100}}),
        },
        {"cpu": 2400},
        ["low 400 > 200", "app 2000 > 2200"],
    ),
    "a lower priority gives nothing for slight throttling that has not lasted": (
        {"app": Container(load=190, then_load=250), "low": busy(1000, 1000, LOW)},
        {"cpu": 1200},
        ["refuse app at 200 by NODE"],
    ),
    "a higher priority keeps what it uses": (
        {"app": peak(), "high": busy(1000, 1000, {"priority": 90})},
        {"cpu": 1200},
        ["refuse app at 200 by NODE"],
    ),
    "CPU that is pending for another workload is not free": (
        {"app": peak(), "other": Container(terms={"owed": {CPU: 900}})},
        {"cpu": 1200},
        ["app 200 > 300"],
    ),
    "a background job gives until a fifth of the processors is idle for a service that waits": (
        {"app": waiting(0.3, 705), "job": busy(1100, 1100, BACKGROUND)},
        TWO_PROCESSORS,
        ["job 1100 > 640"],  # Its waiting counts as usage.
    ),
    "it keeps its loan beside a single thread that waits, but still gets to sleep": (
        {"app": waiting(0.3, 405), "job": busy(1400, 1400, BACKGROUND)},
        TWO_PROCESSORS,
        [],
    ),
    "it gives if the limit of such a thread leaves nothing to catch up with": (
        {
            "app": Container(cpu=400, load=300, then_load=500, then_waiting=0.2, terms=PROTECTED | {"most": {}}),
            "job": busy(1450, 1450, BACKGROUND),
        },
        TWO_PROCESSORS,
        ["job 1450 > 1190"],
    ),
    "it keeps its loan while the processors are not full": (
        {"app": waiting(0.3, 700), "job": busy(1400, 750, BACKGROUND)},
        TWO_PROCESSORS,
        [],
    ),
    "a lower priority gives nothing to a single thread that still gets to sleep": (
        {"app": waiting(0.3, 400), "low": busy(1600, 1600, LOW)},
        TWO_PROCESSORS,
        [],
    ),
    "nor to one that has gone without sleep only for a moment": (
        {"app": waiting(0.5, 500), "low": busy(1500, 1500, LOW)},
        TWO_PROCESSORS,
        [],
    ),
    "it gives to several threads that wait long": (
        {"app": waiting(0.3, 1400, cpu=2000, threads=2), "low": busy(600, 600, LOW)},
        TWO_PROCESSORS,
        ["low 600 > 200"],
    ),
    "but not if only a background job makes the processors full": (
        {
            "app": waiting(0.3, 1200, cpu=1200, threads=2),
            "low": busy(500, 500, LOW),
            "job": busy(200, 200, BACKGROUND | {"most_borrowed": 200}),
        },
        TWO_PROCESSORS | {"cpu": 1900},
        [],
    ),
    "a service below its floor may use the node's margin, as one above it may": (
        {"app": Container(cpu=100, terms=BELOW_FLOOR)},
        {"cpu": 100, "for_queues": 500},
        ["propose app 100 > 200 for NEED"],
    ),
    "a job below its floor may not": (
        {"job": Container(cpu=100, terms=BELOW_FLOOR | JOB)},
        {"cpu": 100, "for_queues": 500},
        ["propose job 100 > 100 for NEED", "refuse job at 100 by NODE"],
    ),
    "an unused raise is proposed back after its time": (
        {"app": Container(cpu=800, terms={"ranges": {CPU: {"restore_after_s": 0.5}}})},
        {},
        ["propose app 800 > 400 for RETURN"],
    ),
}


@pytest.mark.parametrize(("containers", "node", "expected"), TABLE.values(), ids=TABLE)
def test_cpu(containers, node, expected):
    assert Row(containers, **node).first_decision(within_s=0.4) == expected


@pytest.mark.parametrize(
    ("low_cpu", "maximum", "expected"),
    [(400, 520, ["low 400 > 360"]), (400, 900, ["low 400 > 270"]), (300, 900, [])],
    ids=["as far as its limit lets it gain", "or its next raise", "too small to matter"],
)
def test_a_small_raise_gives_to_a_single_thread_that_never_sleeps_beside_others(low_cpu, maximum, expected):
    app = Container(cpu=520, load=480, then_waiting=0.51, terms=PROTECTED | {"most": {CPU: maximum}})
    containers = {"app": app, "low": busy(low_cpu, low_cpu, LOW)}
    row = Row(containers, processors=1, usable_cpu=900, long_waiting_share=0.25)
    assert row.first_decision(within_s=1.5) == expected


@pytest.mark.parametrize(
    ("low_load", "expected"),
    [(380, ["one 380 > 330", "two 380 > 330", "app 800 > 900"]), (900, ["low 400 > 300", "app 800 > 900"])],
    ids=["all needs fit", "the lower priority is short itself"],
)
def test_the_slack_of_equals_goes_before_the_cpu_that_a_lower_priority_uses(low_load, expected):
    app = Container(cpu=800, load=780, then_load=830)
    equals = {"one": busy(380, 300, {}), "two": busy(380, 300, {})}
    row = Row({"app": app, **equals, "low": busy(400, low_load, LOW)}, cpu=1960)
    assert row.first_decision(within_s=0.4) == ["refuse app at 800 by NODE"]
    assert row.first_decision(within_s=1) == expected


EVEN = 610
"""Half of the node is 600m, but the last step to that would be too small."""


def standing(name):
    return {"standing": name} if name else {}


@pytest.mark.parametrize(
    ("taker", "neighbour", "expected"),
    [
        ("LATE", {"standing": "IN_TIME"}, 200),
        ("LATE", {"standing": "IN_TIME", "priority": 51}, 1000),
        ("LATE", {"standing": "LATE"}, EVEN),
        ("LATE", {}, EVEN),
        (None, {"standing": "IN_TIME"}, EVEN),
        ("IN_TIME", {"standing": "IN_TIME"}, EVEN),
        ("IN_TIME", {"standing": "LATE"}, 1000),
        (None, {"standing": "IN_DOUBT", "priority": 100}, 200),
        ("IN_DOUBT", {"standing": "IN_TIME", "priority": 0}, 1000),
    ],
    ids=[
        "an equal that is in time gives its whole raise to a late one",
        "a higher priority that is in time gives nothing",
        "late equals share evenly",
        "an equal without a metric shares evenly",
        "a service without a metric gets an even share",
        "equals that are in time share evenly",
        "a late equal gives nothing to one that is in time",
        "a raise in doubt goes to any priority",
        "a service whose raise is in doubt gets nothing that is in use",
    ],
)
def test_what_a_busy_neighbour_keeps_against_a_lasting_queue(taker, neighbour, expected):
    other = busy(1000, 1000, neighbour)
    row = Row({"app": peak(2000, threads=2, terms=standing(taker)), "other": other}, cpu=1200)
    while row.looks < 8 / LOOK_S:
        row.look()
    assert other.cpu == expected


@pytest.mark.parametrize(("load", "expected"), [(350, 800), (700, 450)])
def test_an_equal_that_is_in_time_gives_no_more_than_the_late_one_needs(load, expected):
    poller = Container(cpu=1000, load=1000, terms={"standing": "IN_TIME"})
    row = Row({"app": peak(load, terms={"standing": "LATE"}), "poller": poller}, cpu=1200)
    while row.looks < 8 / LOOK_S:
        row.look()
    assert poller.cpu == pytest.approx(expected, abs=50)
