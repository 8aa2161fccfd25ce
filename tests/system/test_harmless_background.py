"""Beside a busy container without labels or limits, a background job must not make a service worse off."""

import json
import os
import socket
import time
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from schemas.limits import is_lowest_weight
from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.fixtures.podman import Box
from tests.fixtures.vehicle_programs import installed
from tests.system.bench import NODE, running
from tests.system.test_ways_to_deploy import WITHIN_S, await_loan, compose_up, failures
from tests.system.test_why import cli

pytestmark = [pytest.mark.alone, pytest.mark.extended]

PROCESSORS = ",".join(map(str, sorted(os.sched_getaffinity(0))[:2]))
PINNED = f"--cpuset-cpus={PROCESSORS}"
SERVER = """
import http.server, sqlite3, sys

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        try:
            with sqlite3.connect("/data/shop.db") as database:  # waits five seconds for the lock
                database.execute("PRAGMA synchronous = OFF")
                database.execute("CREATE TABLE IF NOT EXISTS visits (number)")
                database.execute("INSERT INTO visits VALUES (1)")
            self.send_response(204)
        except sqlite3.OperationalError:
            self.send_response(500)
        self.end_headers()

http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""
JOB = """
import sqlite3, time

database = sqlite3.connect("/data/shop.db", timeout=60, isolation_level=None)
while True:
    database.execute("BEGIN IMMEDIATE")
    until = time.process_time() + 0.05
    while time.process_time() < until:
        pass
    database.execute("COMMIT")
    time.sleep(1)
"""


def weights(bench, name, since=0):
    """The CPU shares that were in force, each change once."""
    states = bench.client.heard(f"resources/state/{NODE}/{name}", since)
    found = [one["actual"]["cpu_shares"] for one in states if "actual" in one]
    return [shares for shares, before in zip(found, [None, *found], strict=False) if shares != before]


def await_weight(bench, name, *, lowest, since=0):
    bench.client.await_message(
        f"resources/state/{NODE}/{name}",
        lambda state: is_lowest_weight(state["actual"]["cpu_shares"]) == lowest,
        since=since,
        timeout_s=WITHIN_S,
    )


def why(bench, name):
    text = " ".join(json.loads(cli(bench, "why", name, "--json").stdout)["text"])
    print(text)
    return text


def requests_for(seconds, port):
    """The status and the duration of each request."""
    answers, end = [], time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/", timeout=30) as answer:
                status = answer.status
        except urllib.error.HTTPError as error:
            status = error.code
            error.close()
        answers.append((status, time.monotonic() - began))
        time.sleep(0.1)
    return answers


def test_a_starved_job_that_holds_a_lock_gets_its_weight_back(own_podman):
    port, data = free_port(), own_podman.directory / "data"
    data.mkdir()
    options = [PINNED, f"--volume={data}:/data"]

    def python(name, *arguments, **how):
        return programs.program(own_podman, name, "/usr/bin/python3", "-c", *arguments, options=options, **how)

    with running({"podman_url": own_podman.url, "metrics_interval_s": 1}) as bench:
        probed = {"piriscale.probe": f":{port}/", "piriscale.latency-ms": 300}
        programs.await_listening(python("web", SERVER, str(port), cpus=0.5, labels=probed), port)
        python("indexer", JOB, cpus=0.5, labels={"piriscale.class": "background"})
        await_weight(bench, "indexer", lowest=True)
        since, began = bench.client.mark(), time.monotonic()
        programs.xz(own_podman, "xz", threads=2, options=[PINNED])
        await_weight(bench, "indexer", lowest=False, since=since)
        print(f"the job had its weight back after {time.monotonic() - began:.1f} s")

        since = bench.client.mark()
        answers = requests_for(15, port)
        print(f"the slowest of {len(answers)} requests took {max(took for _, took in answers):.2f} s")
        assert {status for status, _ in answers} == {204}
        assert not any(map(is_lowest_weight, weights(bench, "indexer", since))), "it flaps"
        assert "xz" in bench.client.heard(f"scaling/demand/{NODE}/indexer")[-1]["not_borrowing"]
        # The starvation is short, so it does not always make the service late.
        late = [event for event in bench.client.heard("perf/degraded") if event["workload_id"] == "web"]
        print(len(late), "events")
        assert not late or "indexer" in why(bench, "web")


def test_under_compose_a_job_in_the_pod_of_a_late_service_is_not_raised_for_it(own_podman):
    port = free_port()
    shared = [f"{path}:{path}:ro" for path in ("/usr", "/lib", "/lib64") if Path(path).exists()]
    server = [installed("redis-server", "redis-server"), "--bind", "127.0.0.1", "--port", str(port)]
    services = {
        name: {"command": command, "cpus": cpus, "volumes": shared, "labels": {"piriscale.class": kind}}
        for name, kind, cpus, command in (
            ("redis", "service", 0.1, server),
            ("hasher", "background", 0.1, ["/usr/bin/sha256sum", "/dev/zero"]),
        )
    }
    with running({"podman_url": own_podman.url, "metrics_interval_s": 1}) as bench:
        redis, job = (Box(own_podman, name, "") for name in compose_up(own_podman, services))
        programs.await_listening(redis, port)
        await_loan(bench, job.name)
        programs.xz(own_podman, "xz", threads=2, options=[PINNED])
        keep_busy(port, 15)
        states = bench.client.heard(f"resources/state/{NODE}/{redis.name}")
        limits = [one["actual"]["cpu_limit"] for one in states if "actual" in one]
        print(limits, weights(bench, redis.name), weights(bench, job.name))
        assert limits[-1] > 2 * limits[0] and min(limits) == limits[0]
        assert max(weights(bench, job.name)) == weights(bench, job.name)[0], "the job never gets more than its own"
        assert job.quota_and_period[0] >= 10_000 and failures(bench) == []


def keep_busy(port, seconds):
    """Send Redis one script of some milliseconds after the other."""
    end = time.monotonic() + seconds
    with socket.create_connection(("127.0.0.1", port), WITHIN_S) as client, client.makefile("rb") as answers:
        while time.monotonic() < end:
            client.sendall(b'EVAL "local n = 0 for i = 1, 500000 do n = n + i end return 1" 0\r\n')
            assert answers.readline() == b":1\r\n"
