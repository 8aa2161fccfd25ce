"""Commands, routes and /metrics keep the JSON keys and the series in `outputs.txt`."""

import json
import re
import threading
import time
from contextlib import contextmanager

from prometheus_client.parser import text_string_to_metric_families

from tests.interface import listed
from tests.interface.running import FAST_MS, NODE, WITHIN_S, piriscale, running_vehicle

BY_HAND = "by-hand"
REPORT_S = 1
RECOMMENDATIONS = "scaling/recommendation/"
AN_ID = re.compile(r"[0-9a-f]{16}|^act-|^[0-9]+$")
TYPES = {dict: "map", list: "list", str: "text", bool: "boolean", int: "number", float: "number"}


def play(vehicle):
    """Scale by hand, automatically, in vain and while paused. Returns what `scale` printed."""
    vehicle.start()
    assert vehicle.scale("sim-1", BY_HAND, cpu_limit=750, memory_limit=300)["outcome"] == "COMPLETED"
    vehicle.relieve("sim-2")
    assert piriscale("pause", "--workload", "sim-4", "-c", vehicle.file).returncode == 0
    vehicle.degrade("sim-4", reason="PAUSED")
    vehicle.recover("sim-4")
    return {
        "scale": vehicle.ask("scale", "sim-3", "--node", NODE, "--cpu", "1"),
        "scale, refused": vehicle.ask("scale", "sim-3", "--node", NODE, "--cpu", "999"),
    }


@contextmanager
def reporting(vehicle, workload):
    """Publish a good latency at a steady pace. A burst shows no interval, and /metrics omits a silent sender."""
    ended = threading.Event()

    def report():
        while not ended.wait(REPORT_S):
            vehicle.publish(f"metrics/{NODE}/app/{workload}", latency_ms=FAST_MS)

    sender = threading.Thread(target=report)
    sender.start()
    try:
        yield
    finally:
        ended.set()
        sender.join()


def inspections(vehicle):
    """The JSON of the other commands that change nothing."""
    got = {name: vehicle.ask(name) for name in ("check", "doctor", "sources")}
    got["offers"] = vehicle.ask("sources", f"http://127.0.0.1:{vehicle.metrics}/metrics")
    got["tail"] = vehicle.first_line("tail", f"node/{NODE}/info")
    got["watch"] = vehicle.first_line("watch", "--workload", "sim-9")
    got["restore"] = vehicle.ask("restore", "--all", "--dry-run")
    return got


def outputs(vehicle):
    """What the commands, the page's routes and /metrics give now."""
    got = {"status": vehicle.ask("status"), "history": vehicle.ask("history")}
    vehicle.until("observed use", lambda: any(one["observed_s"] for one in vehicle.published(RECOMMENDATIONS)))
    got["recommend"] = vehicle.ask("recommend")
    got["episodes"] = vehicle.ask("history", "--episodes")
    got["why"] = vehicle.ask("why", "sim-2")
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


def test_no_key_or_type_of_a_command_or_route_and_no_series_or_label_is_lost(tmp_path, real_processes):
    with running_vehicle(tmp_path) as vehicle:
        lost = listed("outputs.txt") - keys(play(vehicle))
        end = time.monotonic() + 3 * WITHIN_S
        with reporting(vehicle, "sim-2"):
            while lost and time.monotonic() < end:  # some keys come late, such as those of a measured effect
                lost -= keys(outputs(vehicle) | inspections(vehicle))
    assert not lost, "\n".join(sorted(lost))
