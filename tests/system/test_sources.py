"""Unchanged programs in real containers are helped through the metrics that they already offer.

Only the application's own metric can start an episode here: the thresholds on the use of CPU and memory are off.
"""

import contextlib
import json
import subprocess
import sys
import threading
import urllib.request
from pathlib import Path

import pytest

from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.system.bench import NODE, running

pytestmark = pytest.mark.slow

WITHIN_S = 60
SERVICE = """
import http.server, time
from prometheus_client import Histogram, start_http_server

took = Histogram("http_request_duration_seconds", "Time to answer")

class Handler(http.server.BaseHTTPRequestHandler):
    @took.time()
    def do_GET(self):
        until = time.thread_time() + 0.03
        while time.thread_time() < until:
            pass
        self.send_response(200)
        self.end_headers()

start_http_server({metrics}, "127.0.0.1")
http.server.HTTPServer(("127.0.0.1", {port}), Handler).serve_forever()
"""
COLLECTD = """
Hostname "car"
Interval 1
LoadPlugin curl
LoadPlugin mqtt
<Plugin curl>
  <Page "maps">
    URL "http://127.0.0.1:{port}/page"
    Header "Accept-Encoding: gzip"
    Timeout 10000
    MeasureResponseTime true
  </Page>
</Plugin>
<Plugin mqtt>
  <Publish "broker">
    Host "127.0.0.1"
    Port "{broker}"
  </Publish>
</Plugin>
"""


@pytest.fixture(scope="module")
def system(module_podman):
    off = {"cpu_percent": "off", "memory_percent": "off"}
    thresholds = [{"workload": "maps", "latency_ms": 60, **off}, {"workload": "*", **off}]
    source = {
        "workload": "maps",
        "topic": "collectd/car/curl-maps/response_time",
        "as": "latency_ms",
        "scale": 1000,
    }
    sections = {"monitoring": {"thresholds": thresholds}, "resource_manager": {"absent_hold_s": 0}}
    with running({"podman_url": module_podman.url}, source=[source], **sections) as up:
        yield up


@pytest.fixture
def podman(module_podman):
    yield module_podman
    module_podman.command("rm", "--force", "--ignore", "--time", "0", "web", "routes", "maps", "collectd")


@contextlib.contextmanager
def load(url, clients):
    """So many clients ask again and again."""
    done = threading.Event()

    def ask():
        request = urllib.request.Request(url, headers={"Accept-Encoding": "gzip"})  # noqa: S310
        while not done.is_set():
            with contextlib.suppress(OSError), urllib.request.urlopen(request, timeout=20) as answer:  # noqa: S310
                answer.read()

    threads = [threading.Thread(target=ask) for _ in range(clients)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        done.set()
        for thread in threads:
            thread.join()


def assert_helped(system, box, quota):
    """Its latency starts an episode, the kernel gives it more than `quota`, and its latency gets better."""

    def await_its(topic, wanted):
        return system.client.await_message(
            topic, lambda body: body["workload_id"] == box.name and wanted(body), timeout_s=WITHIN_S
        )

    event = await_its("perf/degraded", lambda _: True)
    assert [indicator["metric"] for indicator in event["indicators"]] == ["latency_ms"]
    await_its("scaling/status", lambda body: body["outcome"] == "COMPLETED")
    assert box.quota_and_period[0] > quota
    await_its("perf/effect", lambda body: body["metric"] == "latency_ms" and body["helped"])


def sources(system, *words):
    command = [Path(sys.executable).with_name("piriscale"), "sources", "-c", system.configuration, *words]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def await_value(system, workload):
    system.client.await_message(
        f"node/{NODE}/sources",
        lambda body: any(one["workload_id"] == workload and "value" in one for one in body["sources"]),
        timeout_s=WITHIN_S,
    )


@pytest.mark.alone
def test_nginx_with_two_labels(system, podman):
    port = free_port()
    labels = {"piriscale.latency-ms": "60", "piriscale.probe": f":{port}/health"}
    box = programs.nginx(podman, "web", port, cpus=0.1, labels=labels)
    await_value(system, "web")
    with load(f"http://127.0.0.1:{port}/page", 2):
        assert_helped(system, box, 10_000)
    listed = {one["workload_id"]: one for one in json.loads(sources(system, "--json"))["sources"]}
    assert listed["web"]["value"] > 0 and listed["web"]["address"] == f"http://127.0.0.1:{port}/health"
    assert "no container named maps runs" in listed["maps"]["error"]


def test_a_service_with_prometheus_client_and_two_labels(system, podman):
    port, metrics = free_port(), free_port()
    labels = {"piriscale.latency-ms": "60", "piriscale.prometheus": f":{metrics}/metrics"}
    script = SERVICE.format(port=port, metrics=metrics)
    box = programs.python(podman, "routes", script, port=port, cpus=0.15, labels=labels)
    with load(f"http://127.0.0.1:{port}/", 1):
        assert_helped(system, box, 15_000)
    assert 'metric = "http_request_duration_seconds"' in sources(system, f"127.0.0.1:{metrics}/metrics")


@pytest.mark.extended
def test_nginx_that_collectd_watches(system, podman):
    port = free_port()
    box = programs.nginx(podman, "maps", port, cpus=0.1)
    programs.collectd(podman, "collectd", COLLECTD.format(port=port, broker=system.port), cpus=0.2)
    await_value(system, "maps")
    with load(f"http://127.0.0.1:{port}/page", 3):
        assert_helped(system, box, 10_000)
    assert "collectd/car/curl-maps/response_time" in sources(system, "--workload", "maps")
