"""With spare-flash.conf the broker seldom saves, but a pause and a mode still survive a power cut."""

import subprocess
import tempfile
import time
from pathlib import Path

import pytest

from broker.access import Principal
from broker.certificates import BenchAuthority
from broker.secured import owner_of, secured_broker
from tests.fixtures.broker import free_port
from tests.fixtures.supplied_broker import SuppliedBroker
from tests.fixtures.waiting import eventually

pytestmark = pytest.mark.slow

STATUS = "component/policy_manager/main"


@pytest.fixture
def folder():
    with tempfile.TemporaryDirectory() as name:
        yield Path(name)


def publish(login, topic, text):
    command = ["mosquitto_pub", *login, "-q", "1", "-r", "-t", topic, "-m", text]
    eventually(lambda: not subprocess.run(command, capture_output=True, check=False).returncode, "it is accepted")


def login_of(port, certs=None):
    files = (("--cafile", "ca"), ("--cert", "cert"), ("--key", "key")) if certs else ()
    return [
        "-h",
        "localhost",
        "-p",
        str(port),
        *(one for flag, name in files for one in (flag, certs / f"{name}.pem")),
    ]


def test_pause_mode_and_a_forgotten_node_survive_a_kill_and_nothing_else_causes_a_save(folder):
    login = login_of(port := free_port())
    with (broker := SuppliedBroker(folder, port)):
        publish(login, STATUS, "ready")
        publish(login, "resources/capacity/old", "old node")
        broker.start_saver()
        eventually(lambda: broker.is_listened_to, "it listens")
        for topic in ("control/scaling", "control/mode"):
            publish(login, topic, f"new {topic}")
            eventually(lambda: broker.has_saved(f"new {topic}"), "it is saved")  # noqa: B023
        publish(login, "resources/capacity/old", "")
        eventually(lambda: not broker.has_saved("old node"), "the deletion is saved")
        publish(login, "resources/capacity/busy", "a state")
        time.sleep(12)
        assert not broker.has_saved("a state")
    with broker:
        publish(login, STATUS, "ready")
        read = ["mosquitto_sub", *login, "-t", "control/#", "-C", "2", "-W", "60"]
        kept = subprocess.check_output(read, text=True).splitlines()
    assert sorted(kept) == ["new control/mode", "new control/scaling"]


def test_everything_is_saved_while_piriscale_is_not_heard(folder):
    login = login_of(port := free_port())
    with SuppliedBroker(folder, port) as broker:
        broker.start_saver()
        publish(login, f"fleet/car/{STATUS}", "ready")
        publish(login, "fleet/car/control/mode", "parked")
        eventually(lambda: broker.has_saved("parked"), "it is saved")


def test_a_locked_broker_is_listened_to_with_a_certificate(folder):
    authority, port = BenchAuthority(folder / "certs"), free_port()
    authority.issue_broker(["localhost"])
    manager, person = (authority.issue(Principal.parse(name)).folder for name in ("policy_manager", "cli/alice"))
    into = folder / "broker"
    locked = secured_broker(
        authority.directory, into=into, port=port, guests_port=free_port(), owner=owner_of(into)
    )
    locked.write(authority.directory)
    with SuppliedBroker(folder, port, "locked.conf", PORT=str(free_port()), CERTS=str(manager)) as broker:
        publish(login_of(port, manager), STATUS, "ready")
        broker.start_saver()
        eventually(lambda: broker.is_listened_to, "it listens")
        publish(login_of(port, person), "control/mode", "parked")
        eventually(lambda: any(b"parked" in one.read_bytes() for one in folder.rglob("*.db")), "it is saved")
