"""When a background job gets its own weight back, and when it yields again."""

import pytest

from components.policy_manager.inputs.record import Starvation
from components.policy_manager.rules.starvation import is_crowded, lost_time, update
from tests.policy_manager.rules.given import NOW, beside, case, facts, sample, saturated, table, using


@table(
    case("a second without CPU counts three quarters", 1.25),
    case("half of the baseline halves the waiting", 0.75, cpu=100),
    case("the usual waiting costs nothing", 0.5, cpu_pressure_percent=25),
    case("a job without work recovers", 0.25, cpu_pressure_percent=0),
    case("it recovers no further than to zero", 0, cpu_pressure_percent=0, lost_s=0.1),
    case("a job that gets its baseline starts at zero", 0, cpu=180),
    case("a job that its own limit throttles starts at zero", 0, cpu_throttled_percent=5),
    case("a job without a limit is owed 100m", 0, cpu=90, baseline=None),
    case("a gap in the samples counts less than two seconds", 1.925, span_s=60),
)
def test_the_lost_time(given, expected):
    lost_s, span_s, baseline = given.pop("lost_s", 0.5), given.pop("span_s", 1), given.pop("baseline", 200)
    use = sample(**{"cpu": 0, "cpu_pressure_percent": 100} | given)
    assert lost_time(lost_s, use, span_s, baseline) == pytest.approx(expected)


@table(
    case("room for its baseline is enough", False, neighbourhood=beside(room=200)),
    case("less room than its baseline is too little", True, neighbourhood=beside(room=199)),
    case("a job without a limit needs 100m", False, neighbourhood=beside(room=100), limits={}),
    case("load on the host shows in its waiting", True, usage=using(cpu_pressure_percent=50)),
    case("waiting behind its own limit does not count", False, usage=saturated(200, cpu_pressure_percent=50)),
)
def test_whether_the_node_is_still_crowded(given, expected):
    assert is_crowded(facts(**given)) is expected


def starved(*by, ago=0, rest_s=60, **others):
    return Starvation(at=NOW - ago, by=by, rest_s=rest_s, **others)


@table(
    case("a short wait is none", None, lost_s=0.69),
    case("only a job at the lowest weight starves", None, yields=False),
    case("it names the busy neighbour", starved("xz")),
    case("it names the three busiest", starved("d", "c", "b"), neighbourhood=beside(a=200, b=300, c=400, d=500)),
    case("it names nobody if the load is the host's", starved(), neighbourhood=beside(room=1500, xz=300)),
    case(
        "a service can starve a job that has a limit",
        starved("xz"),
        neighbourhood=beside(services=["xz"], xz=1800),
    ),
    case(
        "a job without a limit stays below a service",
        None,
        neighbourhood=beside(services=["xz"], xz=1800),
        limits={},
    ),
    case("a relapse doubles the rest", starved("xz", rest_s=120), starvation=starved(ended_at=NOW - 3599)),
    case("the rest is an hour at most", starved("xz", rest_s=3600), starvation=starved(rest_s=3000, ended_at=NOW)),
    case("after an hour it is no relapse", starved("xz"), starvation=starved(rest_s=240, ended_at=NOW - 3600)),
    case("a job without a limit is starved by another job", starved("xz"), limits={}),
)
def test_the_beginning_of_a_starvation(given, expected):
    lost_s = given.pop("lost_s", 0.7)
    before = facts(**{"yields": True, "neighbourhood": beside(xz=1800, sleeper=10)} | given)
    assert update(before, lost_s, NOW).starvation == expected


@table(
    case("it ends when the node has had room for the whole rest", False, began=100, crowded=60),
    case("it lasts if the node was crowded since", True, began=100, crowded=59),
    case("room before it began does not count", True, began=59, crowded=100),
)
def test_whether_a_starvation_lasts(given, expected):
    record = update(facts(starvation=starved(ago=given["began"])), 0, NOW - given["crowded"])
    assert record.starvation.lasts is expected
