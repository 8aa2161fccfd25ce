"""When the help for a start, or a configured boost, begins and ends."""

from dataclasses import replace

import pytest

from components.policy_manager.inputs.record import CPU_LIMIT, LONG_AGO
from components.policy_manager.rules.permit import returns_after_s
from components.policy_manager.rules.startup import after_event, end_if_due
from tests.policy_manager.rules.given import (
    FAST,
    NOW,
    SLOW,
    THROTTLED,
    WORKS,
    case,
    cpu_at,
    degraded,
    facts,
    recovered,
    table,
)

BOOST = {"startup": {"cpu": "1"}}
STARTS = degraded(THROTTLED, starting=True)


@table(
    case("a throttled start is helped for two minutes", NOW + 120, event=STARTS, boost_until=LONG_AGO),
    case("another event does not prolong the help", NOW + 30, event=STARTS),
    case("a caller's start is not its own", LONG_AGO, event=STARTS, name="database", boost_until=LONG_AGO),
    case("its first answer ends the help once the start has left the mean", NOW + 1.9, event=degraded(SLOW)),
    case("the kernel's counters do not end the help", NOW + 30, event=recovered(THROTTLED)),
    case("a good metric ends a boost at once", LONG_AGO, event=recovered(FAST), policy=BOOST),
    case("a bad metric does not end a boost", NOW + 30, event=degraded(SLOW), policy=BOOST),
    case("usage alone does not end a boost", NOW + 30, event=recovered(WORKS), policy=BOOST),
    case("a boost that is over gets no further help", LONG_AGO, event=STARTS, policy=BOOST, boost_until=LONG_AGO),
)
def test_the_end_of_a_start_after_an_event(given, expected):
    event = given.pop("event")
    before = facts(**{"boost_until": NOW + 30} | given)
    assert after_event(before, before.record, event).boost_until == pytest.approx(expected)


@table(
    case("a start that lasts keeps its raise", (NOW + 1, 3600, LONG_AGO), boost_until=NOW + 1),
    case("after the help it returns quickly, and its usage is no peak", (LONG_AGO, 2, NOW), boost_until=NOW),
    case("a boost leaves the raise alone", (LONG_AGO, 3600, LONG_AGO), boost_until=NOW, policy=BOOST),
    case("a workload that got no help keeps its raise", (LONG_AGO, 3600, LONG_AGO)),
)
def test_what_is_left_of_a_start(given, expected):
    before = facts(cpu=cpu_at(800), **given)
    record = end_if_due(before)
    after_s = returns_after_s(replace(before, record=record), CPU_LIMIT)
    assert (record.boost_until, after_s, record.useless_until) == expected
