"""Several senders share one topic. A source selects its messages, and its entries of a list, by their fields."""

import json

import pytest

from broker.bus import Delivery
from components.metrics_adapter.topic import MATCH_WITHIN_S
from schemas.messages.metrics import AppMetrics
from tests.fixtures.driver import of_type
from tests.metrics_adapter.driver import AdapterDriver, container

RATES = {"lidar": 33, "radar": 13, "gnss": 1}


def diagnostic(name, hz):
    """A `DiagnosticStatus` of ROS, whose numbers are texts in a list of keys and values."""
    values = [{"key": "Events in window", "value": "5"}, {"key": "Actual frequency (Hz)", "value": f"{hz:f}"}]
    return {"level": 0, "name": name, "message": "Desired frequency met", "hardware_id": "", "values": values}


def diagnostics(**rates):
    header = {"stamp": {"sec": 1798268879, "nanosec": 5}, "frame_id": ""}
    return json.dumps({"header": header, "status": [diagnostic(name, hz) for name, hz in rates.items()]})


def each(template):
    return [template.replace("NAME", name).replace("HZ", str(hz)) for name, hz in RATES.items()]


ENTRIES = ",".join(each('{"name": "NAME", "hz": HZ}'))
FREQUENCY = {"key": "Actual frequency (Hz)"}
SCENES = {
    "a message for each": (each('{"name": "NAME", "hz": HZ}'), "name", {}),
    "another key": (each('{"sensor": "NAME", "hz": HZ, "state": "HZ is fine"}'), "sensor", {"path": "hz"}),
    "a field beside the number's object": (each('{"id": "NAME", "rate": {"hz": HZ}}'), "id", {"path": "rate.hz"}),
    "a field in a header": (each('{"header": {"frame_id": "NAME"}, "hz": HZ}'), "header.frame_id", {}),
    "a string of line protocol": (each('rate sensor="NAME",hz=HZ'), "sensor", {}),
    "a measurement of line protocol": (each("NAME hz=HZ"), "name", {}),
    "a bare list": ([f"[{ENTRIES}]"], "name", {}),
    "a list": ([f'{{"name": "robot", "sensors": [{ENTRIES}]}}'], "name", {"path": "sensors.hz"}),
    "a list without a path": ([f'{{"sensors": [{ENTRIES}]}}'], "name", {}),
    "a list with the name of a batch": ([f'{{"metrics": [{ENTRIES}]}}'], "name", {"path": "metrics.hz"}),
    "ROS diagnostics": ([diagnostics(**RATES)], "name", {"path": "status.values.value", "labels": FREQUENCY}),
    "ROS diagnostics of several nodes": (
        [diagnostics(gnss=1), diagnostics(radar=13, lidar=33)],
        "name",
        {"path": "status.values.value", "labels": FREQUENCY},
    ),
}


def last_round(adapter, messages):
    """The samples of the third second. By then each series is known."""
    for _ in range(3):
        adapter.clock.sleep(1)
        samples = [sample["fps"] for message in messages for sample in adapter.receive("robot", message)]
    return samples


@pytest.mark.parametrize("sensor", RATES)
@pytest.mark.parametrize("scene", SCENES)
def test_labels_select_one_sensor(scene, sensor):
    messages, key, source = SCENES[scene]
    labels = source.get("labels", {}) | {key: sensor}
    adapter = AdapterDriver(topic="robot", as_="fps", **source | {"labels": labels})

    assert last_round(adapter, messages) == [RATES[sensor]]
    assert (adapter.status.error, adapter.status.note) == (None, None)


@pytest.mark.parametrize("value", ["gnss", "gn*"])
@pytest.mark.parametrize("scene", SCENES)
def test_of_the_sensors_that_exclude_leaves_the_worst_counts(scene, value):
    messages, key, source = SCENES[scene]
    adapter = AdapterDriver(topic="robot", as_="fps", exclude={key: value}, **source)

    assert last_round(adapter, messages) == [13]
    assert adapter.status.note == "the lowest of 2 series"


def test_an_entry_that_moves_in_its_list_stays_one_series():
    adapter = AdapterDriver(topic="robot", as_="fps", path="status.values.value", labels=FREQUENCY)
    assert adapter.receive("robot", diagnostics(radar=13, lidar=2)) == [{"fps": 2}]
    assert adapter.receive("robot", diagnostics(lidar=33)) == []
    assert adapter.receive("robot", diagnostics(radar=13)) == [{"fps": 13}]


@pytest.mark.parametrize(
    ("template", "path"),
    [
        ('{"frame": {"name": "NAME", "hz": HZ}}', "frame.hz"),
        ('{"frames": [{"name": "NAME", "hz": HZ}]}', "frames.0.hz"),
        ('{"frames": [{"name": "NAME", "hz": HZ}]}', None),
        ('{"name": "camera", "fields": {"name": "NAME", "hz": HZ}}', "hz"),
        ('camera name="NAME",hz=HZ', "hz"),
    ],
    ids=["an inner object", "a position", "the only number", "a field of Telegraf", "a string of line protocol"],
)
def test_the_name_of_each_piece_of_work_begins_no_series(template, path):
    """Otherwise the worst value would hide all later ones, and lateness would never be confirmed."""
    adapter = AdapterDriver(topic="robot", as_="fps", **{"path": path} if path else {})
    rates = [5, 6, 7, 30]
    messages = [template.replace("NAME", f"image-{hz}.jpg").replace("HZ", str(hz)) for hz in rates]

    assert [sample["fps"] for message in messages for sample in adapter.receive("robot", message)] == rates


@pytest.mark.parametrize(
    ("payload", "labels", "found"),
    [
        ('{"state": "ok", "cams": [{"state": "off", "hz": 0}, {"hz": 30}]}', {"state": "ok"}, 30),
        ('{"cams": [{"id": 1, "hz": 5}, {"id": 2, "hz": 30}]}', {"id": 2}, 30),
        ('{"cams": [{"on": false, "hz": 0}, {"on": true, "hz": 30}]}', {"on": "true"}, 30),
        ('{"name": "x", "tags": {"name": "front"}, "cams": [{"hz": 30}]}', {"name": "front"}, 30),
        ('{"cams": [{"name": "a", "hz": 30}, {"name": "a", "hz": 5}, {"name": "a", "hz": 31}]}', {"name": "a"}, 5),
    ],
    ids=["the innermost field counts", "a number", "a truth value", "a tag comes first", "equal entries"],
)
def test_which_field_is_the_label(payload, labels, found):
    adapter = AdapterDriver(topic="robot", as_="fps", path="cams.hz", labels=labels)
    assert adapter.receive("robot", payload) == [{"fps": found}]


def test_a_slow_sensor_is_awaited_without_an_error_among_the_others():
    adapter = AdapterDriver(topic="robot", path="hz", labels={"name": "gnss"})
    adapter.receive("robot", '{"name": "lidar", "points": 9000}')
    assert (adapter.status.error, "name=lidar" in adapter.status.note) == (None, True)

    adapter.clock.sleep(MATCH_WITHIN_S - 1)
    assert adapter.receive("robot", '{"name": "gnss", "hz": 1}') == [{"hz": 1}]
    adapter.clock.sleep(60)
    adapter.receive("robot", '{"name": "lidar", "points": 9000}')
    assert (adapter.status.error, adapter.status.note) == (None, None)


@pytest.mark.parametrize("labels", [{"name": "Lidar"}, {"sensor": "lidar"}], ids=["the value", "the key"])
def test_misspelt_labels_are_reported_with_those_that_there_are(labels):
    adapter = AdapterDriver(topic="robot", labels=labels)
    for message in 2 * each('{"name": "NAME", "hz": HZ}'):
        adapter.clock.sleep(MATCH_WITHIN_S / 3)
        assert adapter.receive("robot", message) == []
    assert adapter.status.error == "no number has these labels; there are name=gnss, name=lidar, name=radar"


@pytest.mark.parametrize("name", ['"lidar "', '""', r'"lidar\t"', r'"\ud800"'])
def test_a_difference_that_cannot_be_seen_is_shown_in_quotes(name):
    adapter = AdapterDriver(topic="robot", labels={"name": "lidar"})
    assert adapter.receive("robot", f'{{"name": {name}, "hz": 33}}') == []
    assert adapter.status.note.endswith(f"there are name={name}")


def test_a_wrong_path_is_reported_with_the_paths_of_the_selected_entry():
    adapter = AdapterDriver(topic="robot", path="value", labels={"name": "lidar"})
    adapter.receive("robot", diagnostics(**RATES))
    assert adapter.status.error.endswith("set path to one of: status.level, status.values.value")


def samples_of(payload, *sources):
    entries = [{"topic": "robot/#", "as": "fps"} | source for source in sources]
    adapter = AdapterDriver(container("nav"), container("map"), sections={"source": entries})
    published = adapter.handle(Delivery("robot/rates", payload.encode(), retained=False, qos=0, foreign=True))
    return [(sample.workload_id, sample.fps) for sample in of_type(published, AppMetrics)]


def test_two_sources_of_a_workload_that_select_the_same_number_give_one_sample():
    lidar, payload = {"workload": "nav", "labels": {"name": "lidar"}}, '{"name": "lidar", "hz": 33}'

    assert samples_of(payload, lidar, {"workload": "nav", "topic": "robot/rates"}) == [("nav", 33)]
    assert samples_of(payload, lidar, {"workload": "map"}) == [("nav", 33), ("map", 33)]
