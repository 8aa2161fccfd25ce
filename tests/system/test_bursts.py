"""Three services whose bursts do not fit together, on real containers: the advice of `status` helps."""

import contextlib
import re
import time

import pytest

from tests.cli.system import Configuration
from tests.fixtures import programs
from tests.fixtures.waiting import eventually
from tests.system.bench import NODE, running
from tests.system.test_own_metric import COMMON

pytestmark = [pytest.mark.alone, pytest.mark.extended, pytest.mark.timeout(600)]

SERVICE = """
import hashlib, random, socket, threading
def collect():
    block = bytes(1 << 18)
    while True:
        time.sleep(random.uniform(4, 12))
        until = time.thread_time() + 0.2
        while time.thread_time() < until:
            hashlib.sha256(block)
threading.Thread(target=collect, daemon=True).start()
began, worst = time.monotonic(), 0
for cycle in range(1, 10**9):
    due = began + cycle / 50
    time.sleep(max(0, due - time.monotonic()))
    worst = max(worst, time.monotonic() - due)
    work(0.0005)
    if cycle % 50 == 0:
        publish(1000 * worst)
        worst = 0
"""
"""Like a garbage collector, a second thread computes for 0.2 s now and then. Hashing releases Python's lock."""
NAMES = ("nav", "media", "voice")


@contextlib.contextmanager
def services(podman, overcommit):
    """Yields the system and its command line. The node has one CPU."""
    agent = {"podman_url": podman.url, "capacity": {"cpu": "1", "memory": 1024}}
    with running(agent, resource_manager={"overcommit": {"cpu": overcommit}}) as system:
        for name in NAMES:
            script = COMMON.format(port=system.port, topic=f"metrics/{NODE}/app/{name}/latency_ms") + SERVICE
            programs.python(podman, name, script, cpus=0.15, memory_mib=64, labels={"piriscale.latency-ms": 50})
        yield system, Configuration(system.configuration, system.port).cli
        podman.remove_containers()


def late_samples(system, seconds):
    mark = system.client.mark()
    time.sleep(seconds)
    sent = (system.client.payloads(f"metrics/{NODE}/app/{name}/latency_ms", mark) for name in NAMES)
    return sum(float(one) > 50 for samples in sent for one in samples)


def test_status_advises_an_overcommit_with_which_the_bursts_are_in_time(own_podman):
    with services(own_podman, 1.0) as (system, cli):
        note = r"note: (\w+) .* do not fit together.*overcommit = { cpu = ([0-9.]+) }"
        name, factor = eventually(lambda: re.search(note, cli("status").stdout), "the note", within_s=120).groups()
        assert "overcommit = { cpu = " in cli("why", name).stdout
        crowded = late_samples(system, 30)
        assert "all is well" not in cli("status").stdout
    with services(own_podman, float(factor)) as (system, cli):
        time.sleep(30)  # the first bursts cause the raises
        overcommitted = late_samples(system, 30)
        print(f"late samples in 30 s: {crowded}, and {overcommitted} with an overcommit of {factor}")
        assert overcommitted < crowded / 2
