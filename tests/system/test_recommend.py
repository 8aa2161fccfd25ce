"""Observe a real bursty service, create it anew as recommended, and it needs no scaling."""

import json
import statistics
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

import pytest

from tests.fixtures.broker import free_port
from tests.fixtures.programs import nginx, python
from tests.system.bench import NODE, running

THRESHOLD_MS = 340
REQUESTS = 3
"""In each burst. Together they take about 35 ms of CPU, which is 0.7 s under the first limit."""
LABELS = {"piriscale.latency-ms": f"{THRESHOLD_MS}ms"}


def bursts(client, name, port, count):
    """Send a burst each second, and publish how long it took. Returns the median, ms."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}/page", headers={"Accept-Encoding": "gzip"})
    taken = []
    for _ in range(count):
        began = time.monotonic()
        for _ in range(REQUESTS):
            with urllib.request.urlopen(request, timeout=30) as answer:  # noqa: S310 - the URL is above
                answer.read()
        taken.append((time.monotonic() - began) * 1000)
        client.say(f"metrics/{NODE}/app/{name}", {"latency_ms": taken[-1]})
        time.sleep(max(0.4, began + 1 - time.monotonic()))
    return statistics.median(taken)


@pytest.mark.extended
def test_a_service_created_with_the_printed_flags_meets_its_threshold_without_scaling(own_podman):
    port = free_port()
    with running({"podman_url": own_podman.url, "metrics_interval_s": 1}) as bench:
        client = bench.client

        def recommend(*options):
            command = [Path(sys.executable).with_name("piriscale"), "recommend", "-c", bench.configuration]
            return subprocess.check_output([*command, "--workload", "web", *options], text=True, timeout=60)

        observed = nginx(
            own_podman, "web", port, cpus=0.05, memory_mib=256, labels=LABELS | {"piriscale.observe": "yes"}
        )
        client.state(NODE, "web", lambda state: "actual" in state)
        assert bursts(client, "web", port, 20) > THRESHOLD_MS
        client.await_message("scaling/status", lambda status: status["dry_run"] and "outcome" in status)
        assert observed.quota_and_period == (5000, 100_000)
        [told] = json.loads(recommend("--json"))["workloads"]
        assert told["current"]["cpu_limit"] == 50
        assert told["message"].startswith("at least")
        assert "too little data" in told["message"]
        flags = recommend("--format", "podman").split()

        own_podman.command("rm", "--force", "--time", "0", "web")
        created = nginx(own_podman, "web", port, options=flags, labels=LABELS)
        limits = (created.quota_and_period, created.memory)
        client.state(NODE, "web", lambda state: state.get("actual", {}).get("cpu_limit", 0) > 50)
        assert bursts(client, "web", port, 12) <= THRESHOLD_MS, flags
        assert [status for status in client.heard("scaling/status") if not status["dry_run"]] == []
        assert (created.quota_and_period, created.memory) == limits
        assert created.quota_and_period[0] <= 50_000, "a generous limit would pass, too"
        assert created.memory < 256 * 2**20


def test_a_short_peak_at_the_start_is_in_the_recommended_memory(own_podman):
    with running({"podman_url": own_podman.url, "metrics_interval_s": 1}) as bench:
        python(own_podman, "starter", "import time; b'x' * 180 * 2**20; time.sleep(1000)", cpus=1, memory_mib=512)
        topic = f"scaling/recommendation/{NODE}/starter"
        told = bench.client.await_message(topic, lambda told: told["recommended"]["memory_limit"] > 180)
        assert told["recommended"]["memory_limit"] < 300
