"""Real programs that publish their own metric, under the default settings."""

import time
from pathlib import Path

import pytest

from tests.fixtures import programs
from tests.fixtures.broker import running_broker
from tests.system.checker import Checker
from tests.system.fleet import NODE, Fleet
from tests.system.foreign import ForeignClient

WITHIN_S = 90
COMMON = """
import os, subprocess, time
command = ["mosquitto_pub", "-p", "{port}", "-t", "{topic}", "-l"]
sender = subprocess.Popen(command, stdin=subprocess.PIPE, bufsize=0)
def publish(value):
    sender.stdin.write(b"%.2f\\n" % value)
def work(seconds):
    until = time.thread_time() + seconds
    while time.thread_time() < until:
        pass
"""
SLOW_START = """
until = time.monotonic() + 2
while time.monotonic() < until or not os.path.exists("/tmp/noticed"):
    pass
while True:
    publish(10)
    time.sleep(0.5)
"""
BURSTY_LOOP = """
time.sleep(3)
began, worst = time.monotonic(), 0
for cycle in range(1, 10**9):
    due = began + cycle / 50
    time.sleep(max(0, due - time.monotonic()))
    worst = max(worst, time.monotonic() - due)
    work(0.045 if cycle % 50 == 25 else 0.0005)
    if cycle % 10 == 0:
        publish(1000 * worst)
        worst = 0
"""
CONSUMER = """
began, done = time.monotonic(), 0
for second in range(1, 10**9):
    while time.monotonic() < began + second:
        work(0.002)
        done += 1
    publish(200_000 + 200 * second - done)
"""
CAMERA = """
began, rates = time.monotonic(), [30] * 60
for second in range(1, 10**9):
    frames = 0
    while frames < 30 and time.monotonic() < began + second:
        work(0.022 if second > 8 else 0.001)
        frames += 1
    time.sleep(max(0, began + second - time.monotonic()))
    rates = [*rates[1:], frames]
    publish(sum(rates) / 60)
"""
HANG = """
time.sleep(7)
began = time.monotonic()
for second in range(1, 10**9):
    while time.monotonic() < began + second:
        pass
    publish(min(5000, 1000 * (time.monotonic() - began)))
"""
HANG_THAT_GETS_WORSE = """
while True:
    due = time.monotonic() + 1
    while time.monotonic() < due:
        pass
    publish(500 if os.path.exists("/tmp/worse") else 400)
"""
OUTLIERS = """
time.sleep(3)
began = time.monotonic()
for second in range(1, 10**9):
    time.sleep(max(0, began + second - 0.5 - time.monotonic()))
    work(0.07)
    time.sleep(max(0, began + second - time.monotonic()))
    publish(20 if second % 7 else 400)
"""
POLLER = """
began = time.monotonic()
for second in range(1, 10**9):
    while time.monotonic() < began + second:
        pass
    publish(900 if second == 10 else 20 + second % 3)
"""


@pytest.fixture
def start(own_podman, tmp_path):
    """Starts the system, and a program of 0.2 CPU. Returns the program's container and a client."""
    sections = {"monitoring": {"thresholds": [{"workload": "consumer", "above": {"queue": 100}}]}}
    with (
        running_broker() as broker,
        Fleet(tmp_path, f"mqtt://127.0.0.1:{broker.port}", {"podman_url": own_podman.url}, sections) as fleet,
        ForeignClient(broker.port) as client,
        Checker(broker.port),
    ):
        fleet.await_ready(client)

        def started(name, metric, script, labels):
            script = COMMON.format(port=broker.port, topic=f"metrics/{NODE}/app/{name}/{metric}") + script
            labels = {f"piriscale.{key}": value for key, value in labels.items()}
            return programs.python(own_podman, name, script, cpus=0.2, memory_mib=64, labels=labels), client

        yield started


def first(client, topic, name):
    return client.await_message(topic, lambda body: body["workload_id"] == name, timeout_s=WITHIN_S)


def test_a_service_that_computes_at_its_start_does_not_stay_late(start):
    labels = {"class": "service", "latency-ms": 150, "raise-on": "lateness"}
    box, client = start("starter", "latency_ms", SLOW_START, labels)
    began = first(client, "perf/degraded", "starter")
    Path(f"/proc/{box.pid}/root/tmp/noticed").touch()  # on a busy machine, two seconds can pass unnoticed
    assert first(client, "perf/recovered", "starter")["episode_id"] == began["episode_id"]


@pytest.mark.extended
def test_a_loop_with_a_burst_each_second_gets_a_raise(start):
    loop, client = start("loop", "latency_ms", BURSTY_LOOP, {"latency-ms": 20})
    assert first(client, "perf/outcome", "loop")["outcome"] == "COMPLETED"
    assert loop.quota_and_period[0] >= 40_000


@pytest.mark.extended
@pytest.mark.parametrize(
    ("name", "metric", "script", "labels"),
    [("consumer", "queue", CONSUMER, {}), ("camera", "fps", CAMERA, {"fps-min": 25})],
    ids=["a queue that shrinks", "a mean that stops falling"],
)
def test_a_raise_that_changes_the_course_of_a_metric_stays(start, name, metric, script, labels):
    box, client = start(name, metric, script, labels)
    effect = first(client, "perf/effect", name)
    assert effect["verdict"] == "HELPED", effect
    time.sleep(3)
    assert box.quota_and_period[0] >= 70_000


def cpu_limit(box):
    return box.quota_and_period[0] // 100


@pytest.mark.extended
def test_a_hang_loses_its_raise_at_its_time_out_and_does_not_regain_it_by_getting_worse(start):
    hang, client = start("hang", "latency_ms", HANG, {"latency-ms": 3000, "cpu-max": 0.3})
    worse, _ = start("worse", "latency_ms", HANG_THAT_GETS_WORSE, {"latency-ms": 300, "cpu-max": 0.3})
    assert [first(client, "perf/effect", name)["verdict"] for name in ("worse", "hang")] == ["DID_NOT_HELP"] * 2
    time.sleep(5)
    Path(f"/proc/{worse.pid}/root/tmp/worse").touch()
    client.await_message(
        "perf/outcome",
        lambda body: body["workload_id"] == "worse" and body.get("reason") == "NO_EFFECT",
        since=client.mark(),
        timeout_s=WITHIN_S,
    )
    assert (cpu_limit(hang), cpu_limit(worse)) == (200, 200)


@pytest.mark.extended
def test_throttling_that_does_no_harm_is_not_said_to_be_cured(start):
    _, client = start("outliers", "latency_ms", OUTLIERS, {"latency-ms": 300})
    poller, _ = start("poller", "latency_ms", POLLER, {"latency-ms": 300, "cpu-max": 0.8})
    for name in ("outliers", "poller"):
        assert first(client, "perf/effect", name)["verdict"] == "CANNOT_TELL"
    time.sleep(15)
    assert cpu_limit(poller) == 400, client.story(0)
