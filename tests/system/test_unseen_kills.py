"""Real OOM kills before piriscale's start and during an outage of the broker reach every view, once."""

import subprocess
import sys
import time
import urllib.request
from pathlib import Path

import pytest

from tests.fixtures.broker import free_port, running_broker
from tests.system.fleet import NODE, Fleet
from tests.system.foreign import ForeignClient

pytestmark = [pytest.mark.alone, pytest.mark.extended, pytest.mark.timeout(300)]

NAMES = ("early", "unheard")


def test_each_kill_is_counted_once_with_its_true_time(own_podman, tmp_path):
    def dies(name):
        began_ms = time.time() * 1000
        grow = "exec /bin/busybox tail /dev/zero"
        own_podman.run(name, "sh", "-c", grow, memory_mib=16, labels={"piriscale.class": "service"})
        own_podman.command("wait", name)
        return began_ms, time.time() * 1000

    def command(*words):
        line = [Path(sys.executable).with_name("piriscale"), *words, "-c", tmp_path / "control.toml"]
        return subprocess.run(line, capture_output=True, text=True, check=False).stdout

    def health_after_some_repetitions():
        with ForeignClient(broker.port) as client:
            for _ in range(3):
                client.await_message(
                    f"metrics/{NODE}/containers",
                    lambda body, since=time.time() * 1000: "repeated_kills" in body and body["ts"] > since,  # noqa: B008
                )
            return [client.heard(f"perf/health/{NODE}/{name}")[-1] for name in NAMES]

    dies("early")
    agent, sections = {"podman_url": own_podman.url}, {"metrics": {"port": (port := free_port())}}
    with (
        running_broker() as broker,
        Fleet(tmp_path, f"mqtt://127.0.0.1:{broker.port}", agent, sections, together=True) as fleet,
    ):
        with ForeignClient(broker.port) as client:
            fleet.await_ready(client)
            client.await_message(f"perf/health/{NODE}/early", lambda body: body.get("oom_kills"))
        broker.kill()
        after_ms, before_ms = dies("unheard")
        time.sleep(6)
        broker.start()
        with ForeignClient(broker.port) as client:
            client.await_message(f"perf/health/{NODE}/unheard", lambda body: body.get("oom_kills"))
        early, unheard = health_after_some_repetitions()
        assert (early["oom_kills"], unheard["oom_kills"]) == (1, 1)
        assert after_ms <= unheard["killed_at"] < before_ms + 5000
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=5) as answer:
            scraped = answer.read().decode()
        for name in NAMES:
            assert f'piriscale_oom_kills_total{{node="{NODE}",workload="{name}"}} 1.0' in scraped
            assert "killed" in command("why", name)
        assert command("status", "--needs").count("1 process was") >= len(NAMES)
        fleet.kill("up")
        fleet.start("up")
        assert [one["oom_kills"] for one in health_after_some_repetitions()] == [1, 1]
