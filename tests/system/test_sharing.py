"""Real programs share a node. The settings are the defaults, except where a test cannot wait for them."""

import json
import os
import sys
import time

import pytest

from tests.bench.drive.load import Users
from tests.bench.drive.run import cpu_s
from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.system.bench import NODE, running
from tests.system.test_ecu import BUSY, reporting

WITHIN_S = 60
CPUS = os.cpu_count()
FOR_CONTAINERS = CPUS * 900
SECTIONS = {
    "monitoring": {"thresholds": [{"workload": "job-*"}]},
    "policy": [{"workload": "soon-*", "restore_after_s": 2}],
    "resource_manager": {"absent_hold_s": 0},
}
HEAP = """
import pathlib, time
def number(*files):
    paths = map(pathlib.Path("/sys/fs/cgroup").joinpath, files)
    return int(next(path for path in paths if path.exists()).read_text())
limit, heap = number("memory.max", "memory/memory.limit_in_bytes"), []
while number("memory.current", "memory/memory.usage_in_bytes") < 0.85 * limit:
    heap.append(b"x" * (1 << 20))
    time.sleep(0.02)
print("ready", flush=True)
time.sleep(1000)
"""
LEAK = """
import time
kept = []
while True:
    kept.append(b"x" * (2 << 20))
    time.sleep(0.1)
"""
"""It is named a leak in the last fifth of its maximum. At 20 MiB/s, at least two samples fall into that time."""
SPIKE = """
import http.server, time
while time.process_time() < 1:
    pass
http.server.HTTPServer(("127.0.0.1", {port}), http.server.SimpleHTTPRequestHandler).serve_forever()
"""
HEALTH_CHECK = json.dumps([sys.executable, "-c", "import time\nwhile time.process_time() < 0.6: pass"])


@pytest.fixture(scope="module")
def system(module_podman):
    with running({"podman_url": module_podman.url, "metrics_interval_s": 1}, **SECTIONS) as up:
        yield up
        assert "Traceback" not in up.log, up.log


@pytest.fixture
def podman(module_podman, system):
    """An empty node."""
    yield module_podman
    module_podman.remove_containers()
    system.await_room()


def until(condition, what):
    end = time.monotonic() + WITHIN_S
    while not condition():
        assert time.monotonic() < end, f"not so within {WITHIN_S} s: {what()}"
        time.sleep(0.05)


def cpu(box):
    return box.quota_and_period[0] // 100


def nginx(podman, name, threshold_ms=100, labels=(), probe="health", **how):
    port = free_port()
    labels = {"piriscale.latency-ms": threshold_ms, "piriscale.probe": f":{port}/{probe}", **dict(labels)}
    return programs.nginx(podman, name, port, **{"cpus": 0.2, "memory_mib": 64, **how}, labels=labels), port


def heard(system, topic, name):
    return [one for one in system.client.heard(topic) if one["workload_id"] == name]


def raised(system, name, limit="cpu_limit"):
    """The values that completed actions gave to a limit."""
    done = (one for one in heard(system, "scaling/status", name) if one.get("outcome") == "COMPLETED")
    return [one["target"][limit] for one in done if limit in one.get("target", {})]


def story(system, name):
    def told():
        outcomes = [(one.get("reason"), one["message"]) for one in heard(system, "perf/outcome", name)]
        actions = [(one["target"], one["cause"].get("message")) for one in heard(system, "scaling/action", name)]
        return "\n".join(
            map(str, [*outcomes, *actions, *system.client.heard(f"scaling/demand/{NODE}/{name}")[-1:]])
        )

    return told


def test_nginx_gets_the_cpu_that_xz_took_and_xz_gets_it_back(system, podman):
    web, port = nginx(podman, "soon-first", labels={"piriscale.priority": 100})
    xz = programs.xz(
        podman, "job-xz", threads=CPUS, cpus=0.2, memory_mib=64 * CPUS, labels={"piriscale.priority": 0}
    )
    until(lambda: cpu(xz) >= 0.85 * (FOR_CONTAINERS - 200), story(system, "job-xz"))
    with Users(port, lambda _: 40) as users:
        until(lambda: cpu(web) > 200 and users.lately() < 0.1, story(system, "soon-first"))
    assert "soon-first" in {one.get("for_workload") for one in heard(system, f"node/{NODE}/instant", "job-xz")}
    until(lambda: cpu(xz) >= 0.85 * (FOR_CONTAINERS - 200), story(system, "job-xz"))


def test_a_leak_gets_four_times_its_memory_and_needs_attention(system, podman):
    programs.python(podman, "job-leak", LEAK, cpus=0.5, memory_mib=64)
    plan = system.client.await_message(
        f"scaling/demand/{NODE}/job-leak", lambda b: "attention" in b, timeout_s=WITHIN_S
    )
    assert "likely a memory leak" in plan["attention"]
    assert "MiB/s" in plan["attention"]
    instantly = [one["after"]["memory_limit"] for one in heard(system, f"node/{NODE}/instant", "job-leak")]
    assert sorted(instantly + raised(system, "job-leak", "memory_limit")) == [128, 256]


def test_after_the_load_nginx_returns_to_its_own_limit(system, podman):
    web, port = nginx(podman, "soon-web", cpus=0.1)
    with Users(port, lambda _: 30) as users:
        until(lambda: cpu(web) > 100 and users.lately() < 0.1, story(system, "soon-web"))
    until(lambda: cpu(web) == 100, story(system, "soon-web"))


def test_nginx_that_waits_behind_busy_neighbours_gets_weight_and_is_in_time_again(system, podman):
    one_processor = {"options": ["--cpuset-cpus=0"]}
    first, port = nginx(podman, "by-itself", cpus=1, page_kb=600, **one_processor)
    with Users(port, lambda _: 5) as users:
        before = cpu_s(first)
        until(lambda: len(users.answers) >= 10, lambda: users.answers)
        # Beside three neighbours a request takes 4 × its CPU time, and 1.4 × with the weight of priority 100.
        threshold_ms = round(2400 * (cpu_s(first) - before) / len(users.answers))
    podman.command("rm", "--force", "--time", "0", "by-itself")

    port, labels = free_port(), {"piriscale.latency-ms": threshold_ms, "piriscale.priority": 100}
    web = programs.nginx(podman, "crowded", port, cpus=1, page_kb=600, labels=labels, **one_processor)
    for number in range(3):
        programs.xz(podman, f"neighbour-{number}", cpus=1, memory_mib=64, **one_processor)
    with Users(port, lambda _: 5) as users, system.another_client() as ecu:
        until(lambda: len(users.answers) >= 3, lambda: users.answers)
        with reporting(ecu, "crowded", lambda: 1000 * users.lately(3)):
            until(lambda: heard(system, "perf/recovered", "crowded"), story(system, "crowded"))
            until(lambda: heard(system, "perf/effect", "crowded"), story(system, "crowded"))
    action = heard(system, "scaling/action", "crowded")[0]
    assert action["target"]["cpu_shares"] > action["current"]["cpu_shares"]
    assert "beside neighbour-" in action["cause"]["message"]
    assert any(one["helped"] for one in heard(system, "perf/effect", "crowded"))
    assert cpu(web) == 1000


@pytest.mark.extended
def test_a_busy_program_that_stays_slow_keeps_nothing(system, podman):
    stuck = programs.program(
        podman, "stuck", "/bin/busybox", *BUSY, cpus=0.1, memory_mib=64, labels={"piriscale.latency-ms": 300}
    )
    with system.another_client() as ecu, reporting(ecu, "stuck", 400):
        until(lambda: raised(system, "stuck")[-1:] == [100], story(system, "stuck"))
    assert cpu(stuck) == 100
    assert {one["helped"] for one in heard(system, "perf/effect", "stuck")} == {False}


def test_a_healthy_program_keeps_nothing_of_its_start_and_is_not_raised_for_its_health_check(system, podman):
    def start(name, port, labels):
        options = [f"--health-cmd={HEALTH_CHECK}", "--health-interval=disable"]
        how = {"cpus": 0.2, "memory_mib": 64, "labels": labels, "options": options}
        return programs.python(podman, name, SPIKE.format(port=port), port=port, **how)

    control, port = start("job-control", free_port(), {}), free_port()
    healthy = start("healthy", port, {"piriscale.latency-ms": 2000, "piriscale.probe": f":{port}/"})
    system.client.await_message(f"metrics/{NODE}/app/healthy", lambda _: True, timeout_s=WITHIN_S)
    until(lambda: raised(system, "healthy")[-1:] == [200], story(system, "healthy"))
    before, events = cpu_s(healthy), heard(system, "perf/degraded", "healthy")
    podman.command("healthcheck", "run", "healthy")
    assert cpu_s(healthy) - before > 0.3, "the check ran at the limit"
    assert cpu(control) > 200, "the same start raises a program without a metric"
    assert cpu(healthy) == 200
    assert heard(system, "perf/degraded", "healthy") == events


@pytest.mark.extended
def test_a_heap_that_is_sized_by_the_limit_does_not_grow_from_start_to_start(system, podman):
    heap = programs.python(podman, "job-heap", HEAP, cpus=0.8, memory_mib=100)
    for starts in (1, 2):
        until(lambda: podman.command("logs", "job-heap").count("ready") == starts, story(system, "job-heap"))  # noqa: B023
        time.sleep(2)
        until(lambda: heap.memory == 100 * 2**20, story(system, "job-heap"))
        podman.command("restart", "--time", "0", "job-heap")
    assert max(raised(system, "job-heap", "memory_limit"), default=100) <= 200


def test_a_container_that_replaces_one_just_after_a_raise_is_helped_at_once(system, podman):
    def start(cpus):
        how = {"cpus": cpus, "memory_mib": 64, "options": ["--replace", "--stop-timeout=0"]}
        return programs.program(podman, "job-replaced", "/bin/busybox", *BUSY, **how)

    first = start(0.1)
    until(lambda: cpu(first) > 100, story(system, "job-replaced"))
    second = start(0.05)
    until(lambda: cpu(second) > 50, story(system, "job-replaced"))
    events = (one for one in heard(system, "perf/degraded", "job-replaced") if one["limits"]["cpu_limit"] == 50)
    new = next(events)["event_id"]
    assert any(one["cause"].get("event_id") == new for one in heard(system, "scaling/action", "job-replaced"))


@pytest.mark.parametrize("overcommit", [1, 2])
def test_beside_sleepers_that_overcommit_the_node_a_raise_needs_overcommit(own_podman, overcommit):
    sections = {**SECTIONS, "resource_manager": {"overcommit": {"cpu": float(overcommit)}}}
    for number in range(3):
        own_podman.run(f"sleeper-{number}", "sleep", "1000", cpus=CPUS / 2, memory_mib=64)
    with running({"podman_url": own_podman.url}, **sections) as system:
        job = programs.program(own_podman, "job-beside", "/bin/busybox", *BUSY, cpus=0.1, memory_mib=64)
        outcome = system.client.await_message("perf/outcome", lambda _: True, timeout_s=WITHIN_S)
        assert (cpu(job) > 100) == (overcommit == 2)
        assert ("overcommit = { cpu = 2.0 }" in outcome["message"]) == (overcommit == 1)


@pytest.mark.parametrize("linked_by", ["pod", pytest.param("label", marks=pytest.mark.extended)])
def test_the_server_behind_a_late_proxy_is_raised_for_it(system, podman, linked_by):
    front, tiles, labels, how = f"front-{linked_by}", f"tiles-{linked_by}", {"piriscale.latency-ms": 300}, {}
    if linked_by == "pod":
        podman.command("pod", "create", "--infra=false", "--share=", "chain")
        how = {"options": ["--pod=chain", "--network=host"]}
    else:
        labels["piriscale.depends-on"] = tiles
    proxy = programs.program(podman, front, "/bin/busybox", "sleep", "1000", cpus=0.1, labels=labels, **how)
    server = programs.nginx(podman, tiles, port := free_port(), cpus=0.05, memory_mib=64, **how)
    # The proxy's start can be throttled. While its newest sample shows that, it would rightly be raised too.
    system.client.await_message(
        f"metrics/{NODE}/containers",
        lambda body: any(
            one["workload_id"] == front and one.get("cpu_throttled_percent") == 0 == one["usage"]["cpu"]
            for one in body["containers"]
        ),
    )
    with Users(port, lambda _: 15) as users, system.another_client() as ecu:
        until(lambda: len(users.answers) >= 3, lambda: users.answers)
        with reporting(ecu, front, lambda: 1000 * users.lately(3)):
            until(lambda: cpu(server) > 50 and heard(system, "perf/recovered", front), story(system, tiles))
    assert heard(system, "scaling/action", tiles)[0]["cause"]["for_workload"] == front
    assert cpu(proxy) == 100
