"""A program that read the first release's routes finds all its keys."""

import json

import pytest

from components.tools.dashboard.items import Query
from schemas.metrics import AppMetrics, NodeMetrics
from tests.cli.fleet import use
from tests.dashboard.desk import DashboardDriver
from tests.overview.shared_node import NODE, about, shared, taken_back

TIMELINE = (
    "key node workload cause action_id began took_ms outcome level reason message dry_run before_text "
    "target_text actual_text steps"
)
SECTIONS = {
    "about": "scale_form meaning workloads left_out simulated",
    "attention": "count items",
    "nodes": "node agent simulated runtime unlimited cpu memory load",
    "workloads": "node workload state level desired actual desired_text actual_text "
    "generation since degraded use measures",
    "actions": "action_id node workload state phase waiting outcome level reason message "
    "target_text actual_text dry_run cause began since timings_ms",
    "timelines": TIMELINE,
    "components": "component instance state level version",
    "requested": "action_id node workload dry_run since answered given_up",
}


@pytest.fixture(scope="module")
def desk():
    desk = DashboardDriver()
    load = NodeMetrics(node=NODE, cpu_usage=12.34, cpu_count=8, used_memory=2**30, total_memory=2**34)
    desk.hear(*shared(), *taken_back(), load, use(NODE, camera=900), AppMetrics(latency_ms=9, **about("camera")))
    desk.submit()
    return desk


@pytest.mark.parametrize("section", SECTIONS)
def test_rows_of_the_event_stream(desk, section):
    row = next(iter(desk.watch().sections[section].values()))
    assert set(SECTIONS[section].split()) - row.keys() == set()


def test_values_of_the_event_stream(desk):
    screen = desk.watch()
    ((_, frame),) = screen.events
    camera = screen.sections["workloads"]["hpc-1/camera"]

    assert frame["heard"] == screen.sections["events"]["latest"]["items"][0]["at"] == desk.now.epoch_ms
    assert (camera["actual"], camera["use"]) == ({"cpu": 2000, "memory": 512}, {"cpu": 900, "memory": 90})
    assert screen.sections["nodes"][NODE]["cpu"] == {
        "total": 8000,
        "allocated": 3750,
        "reserved": 800,
        "available": 3450,
    }
    assert screen.sections["nodes"][NODE]["load"] == {"cpu_percent": 12.3, "memory": 1024, "memory_total": 16_384}


def test_a_time_line_and_the_marks_of_a_series(desk):
    line = json.loads(json.dumps(desk.ask(Query("timeline", ("act-7",)))))
    (mark,) = desk.ask(Query("series", (NODE, "indexer", 0)))["marks"]

    assert {*TIMELINE.split(), "timings_ms", "left_out", "repeats"} <= line.keys()
    assert {"at", "after_ms", "took_ms", "who", "topic", "title", "text", "level"} <= line["steps"][0].keys()
    assert (line["action_id"], mark["action_id"], mark["before_text"]) == ("act-7", "act-7", "1.6 CPU")
