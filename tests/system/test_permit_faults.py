"""A real container's next memory peak after a fault: a long outage, a full disk, a stray permit, and a kill."""

import time

import pytest

from tests.bench.compare.worker import Worker
from tests.fixtures.broker import running_broker
from tests.fixtures.waiting import eventually
from tests.system.fleet import NODE, Fleet
from tests.system.foreign import ForeignClient
from tests.system.test_disk_at_start import disk as disk
from tests.system.test_disk_at_start import full

pytestmark = [pytest.mark.extended, pytest.mark.timeout(300)]

STATUS = f"node/{NODE}/permit/status"
MIB_PER_S = 200


@pytest.fixture
def mosquitto():
    with running_broker() as broker:
        yield broker


@pytest.fixture
def client(mosquitto, own_podman, disk, tmp_path):
    agent = {"podman_url": own_podman.url, "state_dir": str(disk / "agent")}
    url, sections = f"mqtt://127.0.0.1:{mosquitto.port}", {"dashboard": {"port": 0}}
    with Fleet(tmp_path, url, agent, sections, together=True) as fleet, ForeignClient(mosquitto.port) as client:
        fleet.await_ready(client)
        yield client
        assert "Traceback" not in fleet.log("up", 1000)


@pytest.fixture
def service(own_podman, client):
    with Worker(own_podman, "service", memory_mib=32, options=["--restart=on-failure"]) as worker:
        client.await_message(f"node/{NODE}/permit", lambda permit: permit["workloads"])
        eventually(lambda: watched(client) == ["service"], "it is watched")
        yield worker


def watched(client):
    return [one["workload_id"] for status in client.heard(STATUS)[-1:] for one in status["workloads"]]


def test_a_peak_survives_when_the_broker_has_been_away_for_over_a_minute(mosquitto, service):
    mosquitto.kill()
    time.sleep(70)
    assert not service.do("grow", MIB_PER_S, 100).killed


def test_raises_go_on_while_containers_come_and_go_on_a_full_disk(own_podman, disk, client, service):
    full(disk)
    with Worker(own_podman, "guest", memory_mib=32):
        eventually(lambda: "guest" in watched(client), "the guest is watched")
    own_podman.command("rm", "--force", "--time", "0", "guest")
    eventually(lambda: watched(client) == ["service"], "the guest is gone")
    assert not service.do("grow", MIB_PER_S, 50).killed
    (disk / "ballast").unlink()
    assert not service.do("grow", MIB_PER_S, 100).killed


def test_a_stray_permit_with_a_huge_generation_is_refused(client, service, tmp_path):
    topic = f"node/{NODE}/permit"
    client.say(topic, client.heard(topic)[-1] | {"generation": 2**53, "workloads": [], "starts": None})
    eventually(lambda: "refused a permit" in (tmp_path / "up.log").read_text(), "the agent has refused it")
    assert not service.do("grow", MIB_PER_S, 100).killed


@pytest.mark.parametrize("mib_per_s", [30, MIB_PER_S])
def test_a_service_that_is_killed_at_its_maximum_restarts_with_it(client, service, mib_per_s):
    assert service.do("grow", mib_per_s, 400).killed
    time.sleep(12)  # long enough for a call to Podman, and for any rollback
    state = client.heard(f"resources/state/{NODE}/service")[-1]
    assert service.box.memory >> 20 == state["desired"]["memory_limit"] == 128
    assert (state["sync_state"], state["baselines"]["memory_limit"]["value"]) == ("SYNCHRONIZED", 32)
