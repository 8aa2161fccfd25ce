"""Whether an update that lost its caller has ended is seen in the kernel, on a real Podman."""

import json
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from components.node_agent.errors import RuntimeTimeoutError
from components.node_agent.podman.adapter import PodmanRuntime
from schemas.limits import Limits
from tests.fixtures.oci import HeldRuntime
from tests.fixtures.podman import Box, FaultyPodman
from tests.node_agent.updater import wait_for

BORN_US: Final = 50_000
LATE_S: Final = 0.2
"""A call that takes effect takes some 20 ms."""


class Place:
    """A Podman, a container in it, and updates whose callers go away."""

    def __init__(self, podman: FaultyPodman) -> None:
        self.podman = podman
        self.oci = HeldRuntime(podman)
        self.box = Box(podman, "app", podman.run("app", cpus=BORN_US / 100_000))
        self.runtime = PodmanRuntime(podman.url, 10.0)
        self.runtime.containers(fresh=True)

    def revive(self) -> None:
        self.podman.kill_service()
        self.podman.start_service()

    def ask(self, quota: int) -> socket.socket:
        """Send an update over a connection of its own, and wait for no answer."""
        caller = socket.socket(socket.AF_UNIX)
        caller.connect(str(self.podman.socket))
        body = json.dumps({"cpu": {"quota": quota, "period": 100_000}})
        path = f"/v4.0.0/libpod/containers/{self.box.id}/update"
        head = f"POST {path} HTTP/1.1\r\nHost: d\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
        caller.sendall(f"{head}\r\n\r\n{body}".encode())
        return caller

    @property
    def quota(self) -> int:
        return self.box.quota_and_period[0]

    @property
    def ended(self) -> bool:
        return self.runtime.has_ended(self.box.id)

    def wait_for_end(self) -> None:
        """A single answer may be a cautious no: any process that is just in `exec` may be an OCI runtime."""
        wait_for(lambda: self.ended, "the call has ended")


@pytest.fixture(scope="module")
def place(real_processes: None) -> Iterator[Place]:
    with FaultyPodman(Path(tempfile.mkdtemp(prefix="ps-podman-"))) as podman:
        made = Place(podman)
        yield made
        made.runtime.close()


class TestStages:
    """Wherever the call is when its caller goes, it is seen there, and its end is seen."""

    def test_without_any_call_nothing_is_at_work(self, place: Place) -> None:
        place.wait_for_end()

    def test_callers_that_live_do_not_count(self, place: Place) -> None:
        """Such as the agent's own stream of events, and connections that it keeps."""
        runtime = PodmanRuntime(place.podman.url, 10.0)
        runtime.watch(lambda _notice: None)
        runtime.containers(fresh=True)
        place.wait_for_end()
        runtime.close()

    def test_a_connection_that_the_service_has_not_accepted(self, place: Place) -> None:
        place.podman.freeze()
        place.ask(61_000).close()
        assert not place.ended
        place.podman.thaw()
        place.wait_for_end()
        assert place.quota == 61_000

    def test_a_request_that_the_service_has_not_read(self, place: Place) -> None:
        caller = socket.socket(socket.AF_UNIX)
        caller.connect(str(place.podman.socket))
        caller.sendall(b"GET /_ping HTTP/1.1\r\nHost: d\r\n\r\n")
        assert caller.recv(1000), "accepted"
        place.podman.freeze()
        body = b'{"cpu": {"quota": 62000, "period": 100000}}'
        path = f"/v4.0.0/libpod/containers/{place.box.id}/update".encode()
        caller.sendall(b"POST %s HTTP/1.1\r\nHost: d\r\nContent-Length: %d\r\n\r\n%s" % (path, len(body), body))
        place.wait_for_end()  # its caller lives
        caller.close()
        assert not place.ended
        place.podman.thaw()
        place.wait_for_end()
        assert place.quota == 62_000

    def test_a_handler_that_waits_for_the_oci_runtime(self, place: Place) -> None:
        place.oci.hold()
        caller = place.ask(63_000)
        wait_for(lambda: place.oci.holds(place.box.id), "it is there")
        caller.close()
        assert not place.ended
        place.oci.release()
        place.wait_for_end()
        assert place.quota == 63_000

    def test_an_oci_runtime_whose_service_was_killed(self, place: Place) -> None:
        other = Box(place.podman, "other", place.podman.run("other"))
        place.oci.hold()
        caller = place.ask(64_000)
        wait_for(lambda: place.oci.holds(place.box.id), "it is there")
        caller.close()
        place.revive()
        assert not place.ended
        wait_for(lambda: place.runtime.has_ended(other.id), "another container is free")
        place.oci.release()
        place.wait_for_end()
        assert place.quota == 64_000

    def test_a_service_that_was_killed_with_the_request_unread(self, place: Place) -> None:
        before = place.quota
        place.podman.freeze()
        place.ask(65_000).close()
        place.revive()
        place.wait_for_end()
        time.sleep(LATE_S)
        assert place.quota == before

    def test_an_old_service_that_hangs_beside_its_successor(self, place: Place) -> None:
        """Its socket's file was replaced; it may go on at any time."""
        place.podman.freeze()
        place.ask(66_000).close()
        old, place.podman._service = place.podman._service, None
        place.podman.start_service()
        assert old is not None
        try:
            assert not place.ended
        finally:
            old.send_signal(signal.SIGCONT)
        place.wait_for_end()
        assert place.quota == 66_000
        old.kill()
        old.wait()

    def test_a_call_of_our_own_that_timed_out(self, place: Place) -> None:
        runtime = PodmanRuntime(place.podman.url, 2.0)
        container = runtime.resolve("app")
        place.oci.hold()
        with pytest.raises(RuntimeTimeoutError):
            runtime.update(container, Limits(cpu_limit=670))
        assert not runtime.has_ended(place.box.id)
        place.oci.release()
        wait_for(lambda: runtime.has_ended(place.box.id), "the call has ended")
        assert place.quota == 67_000
        runtime.close()


class TestWhereItCannotBeKnown:
    """Then it is never said to have ended."""

    def test_a_service_that_is_not_there(self, place: Place) -> None:
        place.podman.kill_service()
        try:
            assert not place.ended
        finally:
            place.podman.start_service()

    def test_a_service_on_another_machine(self) -> None:
        runtime = PodmanRuntime("tcp://192.0.2.1:8080", 1.0)
        assert (runtime.origin, runtime.has_ended("0" * 64)) == ("", False)

    @pytest.mark.parametrize(
        "unshare", [["--net"], ["--pid", "--fork", "--mount-proc"]], ids=["network", "processes"]
    )
    def test_from_another_namespace(self, place: Place, unshare: list[str]) -> None:
        def answer(*prefix: str) -> str:
            """Whether any of many looks saw the end, and whether the origin is ours."""
            asked = (
                "import sys; from components.node_agent.podman.adapter import PodmanRuntime as P; "
                "p = P(sys.argv[1], 5.0); p.containers(fresh=True); "
                "print(any(p.has_ended(sys.argv[2]) for _ in range(100)), p.origin == sys.argv[3])"
            )
            words = [place.podman.url, place.box.id, place.runtime.origin]
            return subprocess.check_output([*prefix, sys.executable, "-c", asked, *words], text=True).strip()

        wait_for(lambda: answer() == "True True", "a process of our namespaces sees the end", 60)
        assert answer("unshare", *unshare) == f"False {unshare != ['--net']}"


@pytest.mark.parametrize("kills", [20, pytest.param(300, marks=pytest.mark.slow)])
def test_nothing_lands_after_a_call_was_said_to_have_ended(place: Place, kills: int) -> None:
    """The caller, and every third time the service, is killed at a random moment of the call."""
    rng = random.Random(20_261_209)
    landed = 0
    for number in range(kills):
        before, asked = place.quota, 20_000 + 100 * number
        caller = place.ask(asked)
        time.sleep(rng.random() * 0.03)
        caller.close()
        if rng.random() < 1 / 3:
            place.revive()
        place.wait_for_end()
        settled = place.quota
        time.sleep(LATE_S)
        assert place.quota == settled, (
            f"kill {number}: {before} was asked to become {asked}, and {settled} was final"
        )
        landed += settled == asked
    assert landed > 0
