"""Alerts and panels see a counter that Prometheus first meets above 0, and take no old count for a new one."""

import pytest
import yaml

from tests.compose.test_dashboard import GRAPHS
from tests.compose.test_rules import alerts, promtool

TARGET = 'job="piriscale",instance="a"'
RULES = {rule["alert"].removeprefix("Piriscale"): rule["expr"] for rule in alerts()}
COUNTERS = {
    "OomKills": ['oom_kills_total{workload="nav",'],
    "StatesOverwritten": ['states_overwritten_total{node="n",'],
    "ScalingRefusedForRoom": ['scaling_actions_total{outcome="REJECTED",reason="INSUFFICIENT_CPU",'],
    "MessagesLost": ['messages_dropped_total{direction="in",', "publishes_refused_total{"],
    "NoRoomToWatch": ["samples_refused_total{"],
    "Flooded": ['messages_thinned_total{topic="",'],
}
BORN = "_x20 2000x20"
"""A value a minute. The series begins in minute 20."""


def case(expression, counters, *, seen, up="1x40", started="0x40"):
    """The expression is above 0 in minute 22 if it is `seen`, and never in minute 35."""
    series = {f"piriscale_{name}": values for name, values in counters.items()}
    series |= {"up{": up, "process_start_time_seconds{": started}
    return {
        "interval": "1m",
        "input_series": [{"series": f"{name}{TARGET}}}", "values": values} for name, values in series.items()],
        "promql_expr_test": [
            {
                "expr": f"count(({expression}) > 0)",
                "eval_time": at,
                "exp_samples": [{"labels": "{}", "value": 1}] * n,
            }
            for at, n in (("22m", seen), ("35m", 0))
        ],
    }


@pytest.fixture
def holds(tmp_path):
    def evaluate(*cases):
        (file := tmp_path / "cases.yml").write_text(yaml.safe_dump({"tests": cases}))
        return "SUCCESS" in promtool("test", "rules", file)

    return evaluate


def test_every_alert_on_an_own_counter_is_tried():
    assert {name for name, rule in RULES.items() if "_total" in rule} == {*COUNTERS, "BrokerDropsMessages"}


@pytest.mark.parametrize("name", COUNTERS)
def test_a_count_before_the_first_scrape_fires_unless_the_process_is_old(holds, name):
    counters = dict.fromkeys(COUNTERS[name], BORN)
    assert holds(
        case(RULES[name], counters, seen=True, up="_x20 1x20", started="_x20 1195x20"),
        case(RULES[name], counters, seen=False, up="_x20 1x20", started="_x20 0x20"),
        case(RULES[name], counters, seen=False, up="0x19 1x20", started="_x20 0x20"),
    )


@pytest.mark.parametrize("name", ["OomKills", "StatesOverwritten"])
def test_a_series_that_is_born_at_1_fires_even_if_it_ends_at_once(holds, name):
    (counter,) = COUNTERS[name]
    assert holds(*(case(RULES[name], {counter: values}, seen=True) for values in ("_x20 1x20", "_x20 1 stale")))


def test_a_burst_on_a_new_topic_is_a_flood_but_a_count_that_moves_to_it_is_none(holds):
    (rest,), named = COUNTERS["Flooded"], 'messages_thinned_total{topic="t",'
    assert holds(
        case(RULES["Flooded"], {rest: "0x40", named: BORN}, seen=True),
        case(RULES["Flooded"], {rest: "9000x19 7000x20", named: BORN}, seen=False),
    )


def test_panels_show_the_first_scaling_and_a_new_nodes_first_drift(holds):
    parts = ['sum{phase="updating",', 'count{phase="updating",']
    parts += [f'bucket{{phase="event_to_verified",le="{bound}",' for bound in ("1", "+Inf")]
    counters = dict.fromkeys(
        ['drift_total{node="n",', *(f"scaling_duration_seconds_{one}" for one in parts)], BORN
    )
    asked = [
        target["expr"].replace("$__rate_interval", "4m").replace("$node", ".*")
        for panel in GRAPHS
        for target in panel["targets"]
        if "_duration_" in target["expr"] or "_drift_" in target["expr"]
    ]
    assert len(asked) == 4
    assert holds(*(case(one, counters, seen=True) for one in asked))
    assert holds(*(case(one, counters, seen=False, up="_x20 1x20") for one in asked))
