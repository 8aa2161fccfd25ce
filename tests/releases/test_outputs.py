"""A release and ours play the same story. Ours has all its JSON keys and metrics, and opens what it stored."""

import json
import re
import shutil
import time
from contextlib import closing
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from components.action_controller.journal import read_endings
from components.resource_manager import Ledger
from tests.releases.release import FIRST, NAMES, OURS, SECOND, THIRD
from tests.releases.vehicle import FAST_MS, NODE, WITHIN_S, Vehicle, rows, running_vehicle

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]

BY_HAND = "by-hand"
RECOMMENDATIONS = "scaling/recommendation/"
AN_ID = re.compile(r"[0-9a-f]{16}|^act-|^[0-9]+$")
RETYPED = ("./api/events.put.workloads.*.desired[.:]*", "./api/events.*simulated[:[]*")
"""The second release gave these keys of the first another type. Both cannot be kept; the upgrade page says so."""
BY_CHANCE = ("*.effect.doubt", "*.effect.doubt: text")
"""The story's raise is barely needed, so the timing of its samples decides whether the verdict has a doubt."""
TYPES = {dict: "map", list: "list", str: "text", bool: "boolean", int: "number", float: "number"}


def play(vehicle, release):
    """Scale by hand, automatically, in vain and while paused. Returns what `scale` printed."""
    vehicle.start(release)
    assert vehicle.scale("sim-1", BY_HAND, cpu_limit=750, memory_limit=300)["outcome"] == "COMPLETED"
    vehicle.relieve("sim-2")
    assert release.run("pause", "--workload", "sim-4", "-c", vehicle.file).returncode == 0
    vehicle.degrade("sim-4", reason="PAUSED")
    vehicle.recover("sim-4")
    return {
        "scale": vehicle.ask(release, "scale", "sim-3", "--node", NODE, "--cpu", "1"),
        "scale, refused": vehicle.ask(release, "scale", "sim-3", "--node", NODE, "--cpu", "999"),
    }


def inspections(vehicle, release):
    """The JSON of the other commands that change nothing."""
    got = {name: vehicle.ask(release, name) for name in ("check", "doctor", "sources")}
    got["offers"] = vehicle.ask(release, "sources", f"http://127.0.0.1:{vehicle.metrics}/metrics")
    got["tail"] = vehicle.first_line(release, "tail", f"node/{NODE}/info")
    got["watch"] = vehicle.first_line(release, "watch", "--workload", "sim-9")
    got["restore"] = vehicle.ask(release, "restore", "--all", "--dry-run")
    return got


def outputs(vehicle, release):
    """What the commands, the page's routes and /metrics give now."""
    got = {"status": vehicle.ask(release, "status"), "history": vehicle.ask(release, "history")}
    if release.name not in (FIRST, SECOND):
        vehicle.until("observed use", lambda: any(one["observed_s"] for one in vehicle.published(RECOMMENDATIONS)))
        got["recommend"] = vehicle.ask(release, "recommend")
    if release.name not in (FIRST, SECOND, THIRD):
        got["episodes"] = vehicle.ask(release, "history", "--episodes")
        got["why"] = vehicle.ask(release, "why", "sim-2")
    with vehicle.open(vehicle.page, "/api/events") as stream:
        got["/api/events"] = json.loads(next(line for line in stream if line.startswith(b"data:"))[5:])
    with vehicle.open(vehicle.page, f"/api/series?node={NODE}&workload=sim-2") as answer:
        got["/api/series"] = json.load(answer)
    with vehicle.open(vehicle.page, f"/api/timeline?key={got['/api/series']['marks'][-1]['key']}") as answer:
        got["/api/timeline"] = json.load(answer)
    form = {"node": NODE, "workload": "sim-6", "cpu": "1", "dry_run": True}
    with vehicle.open(vehicle.page, "/api/scale", json.dumps(form).encode()) as answer:
        got["/api/scale"] = json.load(answer)
    with vehicle.open(vehicle.metrics, "/metrics") as answer:
        families = text_string_to_metric_families(answer.read().decode())
        got["/metrics"] = [{one.name: one.labels} for family in families for one in family.samples]
    return got


def keys(value, path=""):
    """The paths of all keys, such as `.steps[].at`, and the type of each value, such as `.steps: list`."""
    found = set() if value is None else {f"{path}: {TYPES[type(value)]}"}
    if isinstance(value, list):
        return found | {key for item in value for key in keys(item, f"{path}[]")}
    if isinstance(value, dict):
        paths = [(f"{path}.{'*' if AN_ID.search(name) else name}", item) for name, item in value.items()]
        return found | {key for inner, item in paths for key in (inner, *keys(item, inner))}
    return found


@dataclass
class Played:
    vehicle: Vehicle
    keys: set


@pytest.fixture(scope="module")
def ours(tmp_path_factory):
    """Our components after the story, still running."""
    with running_vehicle(tmp_path_factory.mktemp("ours")) as vehicle:
        given = keys(play(vehicle, OURS) | outputs(vehicle, OURS))
        vehicle.relieve_clearly("sim-2")
        yield Played(vehicle, given)


@pytest.fixture(scope="module")
def theirs(release, tmp_path_factory):
    """A release's files and broker after the story. Its components are stopped."""
    with running_vehicle(tmp_path_factory.mktemp(release.name)) as vehicle:
        given = keys(play(vehicle, release) | outputs(vehicle, release))
        vehicle.stop()
        yield Played(vehicle, given)


def test_no_key_or_type_of_a_command_or_route_and_no_metric_or_label_is_lost(release, theirs, ours):
    excused = BY_CHANCE + (RETYPED if release.name == FIRST else ())
    assert {".status.workloads[].desired.cpu_limit", "./metrics[].piriscale_sync_state.state"} <= theirs.keys
    lost = {key for key in theirs.keys - ours.keys if not any(fnmatchcase(key, one) for one in excused)}
    end = time.monotonic() + WITHIN_S
    while lost and time.monotonic() < end:  # some keys come late, such as those of a measured effect
        # Samples that come in a burst show no interval, and a silent sender is forgotten.
        ours.vehicle.publish(f"metrics/{NODE}/app/sim-2", latency_ms=FAST_MS)
        lost -= keys(outputs(ours.vehicle, OURS))
    assert not lost, "\n".join(sorted(lost))


@pytest.mark.parametrize(
    "fixture",
    [*(pytest.param(one, marks=pytest.mark.extended) for one in NAMES[5:-1]), NAMES[-1]],
)
def test_the_other_commands_lose_no_key_or_type(request, ours, fixture):
    """Both ask the same system. It may change meanwhile, so ours asks before, and if need be also afterwards."""
    before = keys(inspections(ours.vehicle, OURS))
    theirs = keys(inspections(ours.vehicle, request.getfixturevalue(fixture)))
    assert {".check.containers[].watched: boolean", ".doctor[].level: text", ".watch.at_ms: number"} <= theirs
    if lost := theirs - before:
        assert lost <= keys(inspections(ours.vehicle, OURS))


@pytest.mark.extended
def test_the_demo_loses_no_key_or_type(seventh, eighth, ninth, tenth, eleventh):
    *theirs, now = (
        keys(json.loads(one.run("demo", "--simulated", "--json").stdout))
        for one in (seventh, eighth, ninth, tenth, eleventh, OURS)
    )
    assert all(".sync_state: text" in one for one in theirs)
    assert set().union(*theirs) - now == set()


def assert_recommendations_survive(vehicle):
    """Start our PolicyManager without an agent, so that all it recommends comes from the release's file."""
    before = {one["workload_id"]: one for one in vehicle.published(RECOMMENDATIONS)}
    assert len(before) == 9
    since = len(vehicle.messages)
    vehicle.start(OURS, "policy_manager")
    for name, old in before.items():
        new = vehicle.until(name, lambda n=name: vehicle.published(RECOMMENDATIONS, since, workload_id=n))[0]
        assert new["observed_s"] >= old["observed_s"]
        assert new["recommended"].keys() >= old["recommended"].keys()
    vehicle.stop()


def episodes(vehicle, release):
    """The episodes in the history's file."""
    found = vehicle.ask(release, "history", "--episodes")["episodes"]
    assert len(found) >= 2
    return [(one["workload_id"], one["episode_id"], one["since"]) for one in found]


def test_what_a_release_stored_opens_whole(release, theirs, tmp_path):
    vehicle = theirs.vehicle
    released = vehicle.schemas()
    ended = {one.final.action_id for one in read_endings(vehicle.database("action_controller"), 100)}
    assert len(ended) >= 5
    history = vehicle.ask(OURS, "history")  # before any of our components has migrated a file
    assert all(action_id in json.dumps(history) for action_id in ended)

    copy = Path(shutil.copy(vehicle.database("resource_manager"), tmp_path))
    stored = {name: json.loads(body) for name, body in rows(copy, "SELECT name, body FROM workloads")}
    with closing((ledger := Ledger(copy, 0)).database):
        opened = {name: record for (_, name), record in ledger.workloads.items()}
        assert ledger.row(BY_HAND).verdict == "SYNCHRONIZED"
    assert {name: one.generation for name, one in opened.items()} == {
        name: one["generation"] for name, one in stored.items()
    }
    assert opened["sim-1"].desired.by_name == {"cpu_limit": 750, "memory_limit": 300}

    if release.name not in (FIRST, SECOND):
        assert_recommendations_survive(vehicle)

    kept = [] if release.name in (FIRST, SECOND, THIRD) else episodes(vehicle, release)

    (final,) = vehicle.published("scaling/status", action_id=BY_HAND, phase="done")
    since = len(vehicle.messages)
    vehicle.start(OURS)
    vehicle.restored("sim-1", 750, since)
    vehicle.restored("sim-3", 1000, since)
    again = vehicle.scale("sim-1", BY_HAND, cpu_limit=750, memory_limit=300)
    assert (again["generation"], again["timings_ms"]) == (final["generation"], final["timings_ms"])
    vehicle.degrade("sim-4", reason="PAUSED")
    vehicle.relieve("sim-5")
    vehicle.stop()
    assert set(kept) <= set(episodes(vehicle, OURS))
    migrated = vehicle.schemas()
    for name, (version, tables) in released.items():
        assert migrated[name] == (version, tables) or migrated[name][0] > version, f"{name} needs a new version"
    assert list(vehicle.folder.glob("*set-aside*")) == []
    assert vehicle.published("deadletter/") == []
