"""`check FILE... --data`: the containers must fit their node together, at the worst moments of the fleet."""

import json
import sqlite3
from contextlib import closing

import pytest
import yaml

from components.cli.bundles.layout import SIZING
from schemas.limits import Amount
from schemas.messages.node import Deployment
from tests.fleet.test_check import SERVICE, check
from tests.fleet.vehicles import cli
from tests.sizing.vehicle import Vehicle

ROOM = Amount(cpu=1800, memory=400)
NAMES = ("maps", "nav", "radio", "speech")


def driven(folder, drive, *, room=ROOM, names=NAMES, nav="1"):
    vehicle = Vehicle(path=folder / SIZING, room=room)
    for name in names:
        tag = nav if name == "nav" else "1"
        made = Deployment(tool="compose", name="shop", member=name)
        vehicle.add(name, image_id=f"{name}-{tag}", image_name=f"localhost/{name}:{tag}", deployment=made)
    drive(vehicle.run(10)).run(10)
    vehicle.sizing.close()
    return folder


def in_turns(vehicle):
    return vehicle.in_turns()


def together(*names):
    return lambda vehicle: vehicle.in_turns().run(3, **dict.fromkeys(names, 200))


def services(names=NAMES, **changes):
    usual = {"mem_limit": "32m", "cpus": "0.1", "labels": SERVICE | {"piriscale.memory-max": "400Mi"}}
    return {name: usual | {"container_name": name, "image": f"{name}:1"} | changes.get(name, {}) for name in names}


def test_peaks_in_turns_fit_the_node_that_the_data_has(tmp_path):
    found = check(tmp_path, driven(tmp_path / "car", in_turns), **services())
    assert found["warnings"] == []
    assert not any("capacity" in note or "is not known" in note for note in found["notes"])


def test_peaks_that_came_together_fail_with_their_moment(tmp_path):
    driven(tmp_path / "fleet" / "calm", in_turns)
    driven(hard := tmp_path / "fleet" / "hard", together(*NAMES))
    [warning] = check(tmp_path, tmp_path / "fleet", **services())["warnings"]
    assert f"the node lacks 448 MiB: in {hard} at 20" in warning
    assert "UTC, maps needed 200 MiB, nav 200 MiB, radio 200 MiB and speech 200 MiB" in warning
    assert check(tmp_path, tmp_path / "fleet", "--exclude-vehicle", hard, **services())["warnings"] == []


@pytest.mark.parametrize(("cpus", "fails"), [("1.4", True), ("0.5", False)])
def test_an_idle_baseline_that_blocks_a_neighbour_fails(tmp_path, cpus, fails):
    car = driven(tmp_path / "car", lambda vehicle: vehicle.run(30, nav={"cpu": 650}))
    warnings = check(tmp_path, car, **services(maps={"cpus": cpus}))["warnings"]
    assert [" nav: the node lacks" in text and "UTC, nav needed 0.6" in text for text in warnings] == [
        True
    ] * fails


TWO = ("maps", "nav")
PEAKS = {
    "memory": ({"mem_limit": "300m"}, {"memory": 200}),
    "cpu": ({"cpus": "1.6"}, {"cpu": 650}),
}
"""For each resource, a baseline of `maps`, and a peak of `nav` that does not fit beside all of it."""


@pytest.mark.parametrize("resource", PEAKS)
@pytest.mark.parametrize(
    ("labels", "fails"),
    [
        ({"piriscale.lend": "true"}, False),
        ({"piriscale.lend": "true", "piriscale.priority": "90"}, True),
        ({"piriscale.lend": "true", "piriscale.observe": "true"}, True),
        ({"piriscale.lend": "true", "piriscale.cpu-min": "1.5", "piriscale.memory-min": "280Mi"}, True),
        ({}, True),
    ],
    ids=["a lender", "one with a higher priority", "an observed one", "one with a high minimum", "no lender"],
)
def test_a_peak_may_take_what_a_neighbour_lends(tmp_path, resource, labels, fails):
    baseline, peak = PEAKS[resource]
    car = driven(tmp_path / "car", lambda vehicle: vehicle.run(8, nav=peak), names=TWO)

    found = check(tmp_path, car, **services(TWO, maps=baseline | {"labels": SERVICE | labels}))

    assert ["the node lacks" in warning for warning in found["warnings"]] == [True] * fails
    assert any("only because of what maps can lend" in note for note in found["notes"]) is not fails


@pytest.mark.parametrize("resource", PEAKS)
@pytest.mark.parametrize(
    ("mode", "has_moments", "fails"),
    [("parking", True, False), ("driving", True, True), ("parking", False, False)],
)
def test_a_peak_may_take_what_its_mode_takes_from_a_neighbour(tmp_path, resource, mode, has_moments, fails):
    baseline, peak = PEAKS[resource]
    car = driven(tmp_path / "car", lambda vehicle: vehicle.run(8, mode, nav=peak), names=TWO)
    if not has_moments:
        with closing(sqlite3.connect(car / SIZING)) as database, database:
            database.execute("DELETE FROM nodes")
    configuration = capping(tmp_path, 'cpu = "200m", memory = "64Mi"')

    warnings = check(tmp_path, car, configuration, **services(TWO, maps=baseline))["warnings"]

    assert ["the node lacks" in warning for warning in warnings] == [True] * fails


def test_a_mode_frees_no_memory_if_its_maximum_would_kill(tmp_path):
    car = driven(tmp_path / "car", lambda vehicle: vehicle.run(8, "parking", nav=200), names=TWO)
    configuration = capping(tmp_path, 'memory = "20Mi"')

    [warning] = check(tmp_path, car, configuration, **services(TWO, maps={"mem_limit": "300m"}))["warnings"]

    assert "the node lacks 112 MiB" in warning


def capping(folder, maximum):
    """A configuration for a node with the room `ROOM`, on which `maps` has this maximum while parking."""
    (configuration := folder / "piriscale.toml").write_text(
        'node_agent.capacity = { cpu = "2", memory = "656Mi" }\n'
        f'policy = [{{ workload = "maps", mode = "parking", max = {{ {maximum} }} }}]'
    )
    return configuration


def test_a_container_without_data_takes_its_baseline(tmp_path):
    declared = services((*NAMES, "new"), new={"mem_limit": "100m"})
    [warning] = check(tmp_path, driven(tmp_path / "car", in_turns), **declared)["warnings"]
    assert "the node lacks 8 MiB" in warning


def test_without_a_limit_a_container_takes_the_memory_that_it_needs_but_no_cpu(tmp_path):
    def drive(vehicle):
        return vehicle.run(30, maps={"memory": 350, "cpu": 1900})

    declared = services() | {"maps": {"container_name": "maps", "image": "maps:1"}}
    found = check(tmp_path, driven(tmp_path / "car", drive), **declared)
    [warning] = found["warnings"]
    assert "the node lacks 46 MiB" in warning
    assert [note for note in found["notes"] if "not counted" in note] == [
        "without a CPU limit, and so not counted: maps"
    ]


def test_the_configured_capacity_comes_before_that_of_the_data(tmp_path):
    (configuration := tmp_path / "piriscale.toml").write_text('node_agent.capacity = { memory = "2Gi" }')
    assert (
        check(tmp_path, driven(tmp_path / "car", together(*NAMES)), configuration, **services())["warnings"] == []
    )


def test_the_small_node_of_other_containers_does_not_count(tmp_path):
    driven(tmp_path / "fleet" / "large", in_turns)
    driven(tmp_path / "fleet" / "small", lambda vehicle: vehicle, room=Amount(cpu=100, memory=64), names=["door"])
    assert check(tmp_path, tmp_path / "fleet", **services())["warnings"] == []


@pytest.mark.parametrize(("image", "fails"), [("nav:1", False), ("nav:2", True), ("nav:3", True)])
def test_the_moments_of_the_image_that_the_file_names_count(tmp_path, image, fails):
    driven(tmp_path / "fleet" / "usual", in_turns)
    driven(tmp_path / "fleet" / "canary", together("nav", "maps"), nav="2")
    warnings = check(tmp_path, tmp_path / "fleet", **services(nav={"image": image}))["warnings"]
    assert ["the node lacks" in warning for warning in warnings] == [True] * fails


def test_data_without_moments_says_what_it_cannot_show(tmp_path):
    car = driven(tmp_path / "car", together(*NAMES))
    with closing(sqlite3.connect(car / SIZING)) as database, database:
        database.execute("DELETE FROM nodes")
    (configuration := tmp_path / "piriscale.toml").write_text('node_agent.capacity = { memory = "656Mi" }')
    found = check(tmp_path, car, configuration, **services())
    assert found["warnings"] == []
    assert any("come together with others is not known" in note for note in found["notes"])


@pytest.mark.parametrize("drive", [in_turns, together("nav", "maps")])
def test_the_advice_opens_the_gate_if_and_only_if_it_fits(tmp_path, drive):
    car = driven(tmp_path / "car", drive)
    advice = json.loads(cli("recommend", "--fleet", "--json", "--data", car).stdout)
    advised = yaml.safe_load(cli("recommend", "--fleet", "--format", "compose", "--data", car).stdout)
    (override := tmp_path / "compose.override.yaml").write_text(yaml.safe_dump(advised))
    plain = {name: {"container_name": name, "image": f"{name}:1", "labels": SERVICE} for name in NAMES}
    assert (
        (check(tmp_path, car, override, **plain)["warnings"] == [])
        is advice["nodes"][0]["fits"]
        is (drive is in_turns)
    )


def gate_after_advice(folder, fleet, names=NAMES):
    """The warnings of `check` for files with image 1 of each service, once they have the fleet's advice."""
    advised = yaml.safe_load(cli("recommend", "--format", "compose", "--data", fleet).stdout)
    advised["services"] = {name: advised["services"][name] for name in names}
    (override := folder / "compose.override.yaml").write_text(yaml.safe_dump(advised))
    plain = {name: {"container_name": name, "image": f"{name}:1", "labels": SERVICE} for name in names}
    return check(folder, fleet, override, **plain)["warnings"]


@pytest.mark.parametrize("image_id", ["nav-1", "built-again"])
def test_the_advice_covers_what_a_canary_needed_with_the_image_that_the_others_still_run(tmp_path, image_id):
    def drive(vehicle):
        made = Deployment(tool="compose", name="shop", member="nav")
        vehicle.add("nav", image_id=image_id, image_name="localhost/nav:1", deployment=made)
        vehicle.run(10).run(3, nav=300).run(10)
        vehicle.add("nav", image_id="nav-2", image_name="localhost/nav:2", deployment=made)
        return vehicle.run(10)

    roomy = Amount(cpu=1800, memory=500)
    driven(tmp_path / "fleet" / "usual", lambda vehicle: vehicle, room=roomy)
    driven(tmp_path / "fleet" / "canary", drive, room=roomy)
    assert gate_after_advice(tmp_path, tmp_path / "fleet") == []


def test_advice_that_covers_a_canary_says_so_beside_the_file(tmp_path):
    driven(tmp_path / "fleet" / "usual", in_turns)
    driven(tmp_path / "fleet" / "canary", lambda vehicle: vehicle.run(60, nav=80), nav="2")
    advise = ("recommend", "--format", "compose", "--data", tmp_path / "fleet")
    assert "all images of nav count; --exclude-image leaves out" in cli(*advise).stderr
    assert cli(*advise, "--exclude-image", "nav:2").stderr == ""


def add_node(car, other, node):
    """Make the only node of another vehicle a further node of `car`."""
    with closing(sqlite3.connect(car / SIZING)) as database, database:
        database.execute("ATTACH ? AS other", (str(other / SIZING),))
        database.execute("INSERT INTO records SELECT ?, workload, body FROM other.records", (node,))
        database.execute("INSERT INTO nodes SELECT ?, body FROM other.nodes", (node,))


@pytest.mark.parametrize("on_small_node", [["radio"], ["radio", "door"]])
def test_a_small_node_that_shares_a_workload_sizes_neither_the_advice_nor_the_gate(tmp_path, on_small_node):
    car = driven(tmp_path / "fleet" / "car", lambda vehicle: vehicle.in_turns("maps", "nav"))
    small = driven(
        tmp_path / "zone", lambda vehicle: vehicle, room=Amount(cpu=500, memory=100), names=on_small_node
    )
    add_node(car, small, "zone-1")

    nodes = json.loads(cli("recommend", "--json", "--data", tmp_path / "fleet").stdout)["nodes"]

    assert {node["node"]: (node["room"]["memory_limit"], node["fits"]) for node in nodes} == {
        "hpc-1": (400, True),
        "zone-1": (100, True),
    }
    assert gate_after_advice(tmp_path, tmp_path / "fleet") == []
