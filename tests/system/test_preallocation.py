"""Preallocation on real containers, judged by the kernel's files."""

import signal

import pytest

from components.cli.demo.twins import CREATED_MIB, SCRIPT, survives_its_peak
from tests.fixtures.podman import Box
from tests.fixtures.waiting import eventually
from tests.system.bench import NODE, running

pytestmark = pytest.mark.alone

SERVICE = {"piriscale.class": "service"}
CREATED = (100, CREATED_MIB)
TARGET = (400, 4 * CREATED_MIB)
NODE_CPU, NODE_MIB = 1000, 1024


@pytest.fixture(scope="module")
def system(module_podman):
    with running(
        {"podman_url": module_podman.url, "capacity": {"cpu": f"{NODE_CPU}m", "memory": NODE_MIB}},
        policy_manager={"preallocate": True},
        resource_manager={"reserved": {"cpu": "0m", "memory": 0}, "absent_hold_s": 0},
    ) as bench:
        yield bench
        assert "Traceback" not in bench.log


@pytest.fixture
def start(module_podman, system):
    def start(name, *command, cpus=CREATED[0] / 1000, memory_mib=CREATED_MIB, **how):
        made = module_podman.run(name, *command, cpus=cpus, memory_mib=memory_mib, **how)
        return Box(module_podman, name, made)

    yield start
    module_podman.remove_containers()


def limits(box):
    """Millicores and MiB."""
    quota, period = box.quota_and_period
    return 1000 * quota // period, box.memory >> 20


def await_limits(box, wanted):
    eventually(lambda: limits(box) == wanted, f"{box.name} has {wanted}")


def test_a_service_survives_the_peak_that_kills_its_twin(system, start):
    labels = SERVICE | {"piriscale.instant": "false"}
    camera = start("camera", "sh", "-c", SCRIPT, cpus=None, labels=labels)
    twin = start("twin", "sh", "-c", SCRIPT, cpus=None, labels=labels | {"piriscale.preallocate": "false"})
    system.client.state(NODE, "twin", lambda state: state["actual"]["memory_limit"] == CREATED_MIB)
    eventually(lambda: camera.memory >> 20 == TARGET[1], "camera has its target")
    assert (twin.memory >> 20, camera.quota_and_period[0]) == (CREATED_MIB, -1), "a missing limit stays missing"
    assert survives_its_peak(camera.podman, "camera")
    assert not survives_its_peak(twin.podman, "twin")


def test_it_yields_to_a_new_container_and_to_a_manual_action(system, start):
    service = start("yields", labels=SERVICE)
    await_limits(service, TARGET)

    other = start("newcomer", cpus=0.7, memory_mib=NODE_MIB - 192)
    await_limits(service, (300, 192))

    wanted = {"cpu_limit": 800, "memory_limit": NODE_MIB - 128}
    dry_run = system.client.final(system.client.scale(NODE, "newcomer", target=wanted, dry_run=True))
    assert "reason" not in dry_run and limits(service) == (300, 192), str(dry_run)
    final = system.client.final(system.client.scale(NODE, "newcomer", target=wanted))
    assert final["outcome"] == "COMPLETED", final
    assert limits(other) == (800, NODE_MIB - 128)
    assert all(own <= now <= left for own, now, left in zip(CREATED, limits(service), (200, 128), strict=True))


def test_the_created_limits_come_back_when_the_switch_is_turned_off(system, start):
    service = start("returns", labels=SERVICE)
    await_limits(service, TARGET)
    text = system.configuration.read_text(encoding="utf-8")
    system.configuration.write_text(text.replace("preallocate = true", "preallocate = false"), encoding="utf-8")
    system.system._child.send_signal(signal.SIGHUP)  # as `piriscale reload` does
    await_limits(service, CREATED)
