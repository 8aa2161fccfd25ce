"""A short path through every real part: `piriscale up` with Mosquitto, Podman, the page and /metrics.

These tests wait for states. None judges a time or a usage, so they pass on a busy machine too.
"""

import urllib.request
from pathlib import Path

import pytest

from tests.cli.system import Configuration, get
from tests.fixtures.broker import free_port
from tests.fixtures.podman import box as box
from tests.fixtures.podman import private_podman as private_podman
from tests.fixtures.waiting import eventually
from tests.system.bench import COMPONENTS, NODE, running

pytestmark = pytest.mark.smoke

MIB = 2**20
FILL = """
until [ -e /begin ]; do /bin/busybox sleep 0.1; done
/bin/busybox dd if=/dev/zero of=/dev/shm/held bs=1M count=230
/bin/busybox sleep 1000000
"""
"""It comes within an eighth of 256 MiB and stays below, so it lives however late the raise is."""


@pytest.fixture(scope="module")
def page_port():
    return free_port()


@pytest.fixture(scope="module")
def system(private_podman, page_port):
    agent = {"podman_url": private_podman.url, "capacity": {"cpu": "4", "memory": 4096}}
    with running(agent, dashboard={"port": page_port}) as bench:
        yield bench
        assert "Traceback" not in bench.log


def test_a_scaling_goes_from_the_command_line_to_the_kernel_and_into_the_metrics(system, box):
    container = box(cpus=0.2, memory_mib=64)
    system.client.state(NODE, container.name, lambda state: "actual" in state)
    cli = Configuration(system.configuration, system.port).cli

    scaled = cli("scale", container.name, "--cpu", "300m", "--memory", "96Mi")

    assert scaled.exit_code == 0, scaled.output
    assert (container.quota_and_period, container.memory) == ((30_000, 100_000), 96 * MIB)
    eventually(
        lambda: system.metric("piriscale_actual_memory_bytes", workload=container.name) == 96 * MIB, "shown"
    )


def test_a_service_whose_memory_fills_up_is_raised_instantly(system, box):
    service = {"piriscale.class": "service"}
    container = box(None, "sh", "-c", FILL, memory_mib=256, labels=service, options=["--shm-size=256m"])
    system.client.await_message(
        f"node/{NODE}/permit/status",
        lambda status: container.id in [one["runtime_id"] for one in status["workloads"]],
    )

    Path(f"/proc/{container.pid}/root/begin").touch()

    change = system.client.await_message(f"node/{NODE}/instant", lambda one: one["workload_id"] == container.name)
    assert container.memory // MIB >= change["after"]["memory_limit"] > change["before"]["memory_limit"] == 256


def test_the_page_is_served_and_shows_a_container(system, box, page_port):
    container = box(cpus=0.2, memory_mib=64)

    status, page = eventually(lambda: get(page_port, "/"), "the page answers")

    assert status == 200 and "<title>piriscale</title>" in page
    with urllib.request.urlopen(f"http://127.0.0.1:{page_port}/api/events", timeout=60) as events:
        eventually(lambda: container.name.encode() in events.readline(), "the page is sent the container")


def test_the_metrics_say_that_every_component_is_up(system):
    for component in (*COMPONENTS, "dashboard"):
        eventually(lambda name=component: system.metric("piriscale_component_up", component=name) == 1, component)
