"""Shortages in other shapes than a growing heap. Real programs with one label, and default settings."""

import json
import time

import pytest

from tests.cli.system import Configuration
from tests.fixtures import programs
from tests.fixtures.waiting import eventually
from tests.system.bench import NODE, running
from tests.system.test_next_start import await_permit

pytestmark = [pytest.mark.alone, pytest.mark.extended, pytest.mark.timeout(240)]

MIB = 2**20
SERVICE = {"piriscale.class": "service"}


@pytest.fixture(scope="module")
def system(module_podman):
    with running({"podman_url": module_podman.url, "metrics_interval_s": 1}) as up:
        await_permit(up)
        yield up
        assert "Traceback" not in up.log


@pytest.fixture
def podman(module_podman, system):
    yield module_podman
    module_podman.command("rm", "--all", "--force", "--time", "0")


def printed(system, wanted, *words, within_s=60):
    """What a command prints, on one line, as soon as that has the wanted text."""
    end = time.monotonic() + within_s
    while True:
        text = " ".join(Configuration(system.configuration, system.port).cli(*words).stdout.split())
        if wanted in text:
            return text
        assert time.monotonic() < end, text
        time.sleep(0.5)


def why(system, name, wanted):
    return json.loads(printed(system, wanted, "why", name, "--json"))


def logs(box):
    return box.podman.command("logs", box.name)


SLOW_READERS = """
import socket, time
time.sleep(3)
pairs, sent = [], 0
while sent < 100 << 20:
    pairs.append(pair := socket.socketpair())
    pair[0].setblocking(False)
    try:
        while True:
            sent += pair[0].send(bytes(32 << 10))
    except BlockingIOError:
        pair[0].close()
        time.sleep(0.01)
print("all are full")
time.sleep(1000)
"""


def test_unix_sockets_to_slow_readers_get_memory(system, podman):
    box = programs.python(podman, "sockets", SLOW_READERS, memory_mib=64, labels=SERVICE)
    eventually(
        lambda: "all are full" in logs(box) or not podman.inspect("sockets")["State"]["Running"], "it ends", 60
    )
    assert podman.inspect("sockets")["State"]["Running"]
    assert box.memory >= 128 * MIB
    system.client.await_message(
        f"metrics/{NODE}/containers",
        lambda body: any(
            one["workload_id"] == "sockets" and one["usage"]["memory"] > 80 for one in body["containers"]
        ),
    )
