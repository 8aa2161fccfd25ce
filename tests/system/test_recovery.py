"""Everything is killed in the middle of a call to Podman; started again, the action comes to its true end."""

import json
import os
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from tests.fixtures.broker import RunningBroker, free_port, running_broker
from tests.fixtures.oci import HeldRuntime
from tests.fixtures.podman import Box, FaultyPodman
from tests.fixtures.up import toml
from tests.system.checker import Checker
from tests.system.foreign import ForeignClient

NODE = "recovery-1"
END_WITHIN_S = 3.0
"""From the restart of piriscale to the action's end, at the 95th percentile."""
LATEST_S = 60.0
LATE_S = 0.3
"""A call that takes effect takes some 20 ms."""
HELD_MAX_S = 0.5
CALL_MAX_S = 0.03


@dataclass
class Place:
    """A broker, a Podman, one container; and `piriscale up` on them, in its defaults."""

    folder: Path
    broker: RunningBroker
    podman: FaultyPodman
    oci: HeldRuntime
    box: Box
    rng: random.Random
    took_s: list[float] = field(default_factory=list)

    @contextmanager
    def up(self) -> Iterator[subprocess.Popen[bytes]]:
        """Start it; it is killed in the end."""
        with (self.folder / "piriscale.log").open("ab") as log:
            command = [str(Path(sys.executable).with_name("piriscale")), "up", "-c", str(self.configuration)]
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()

    @property
    def configuration(self) -> Path:
        path = self.folder / "piriscale.toml"
        if not path.exists():
            body = {
                "broker": {"url": f"mqtt://{self.broker.host}:{self.broker.port}"},
                "node_agent": {
                    "node": NODE,
                    "state_dir": str(self.folder / "agent"),
                    "podman_url": self.podman.url,
                },
                "metrics": {"port": free_port()},
                "dashboard": {"port": 0},
                **{
                    name: {"database": str(self.folder / f"{name}.sqlite3")}
                    for name in ("policy_manager", "resource_manager", "action_controller")
                },
            }
            path.write_text(toml(body), encoding="utf-8")
        return path

    @property
    def cpu(self) -> int:
        quota, period = self.box.quota_and_period
        return quota * 1000 // period

    def kill_in_the_middle(self, number: int, *, held: bool) -> None:
        """One action; all dies while Podman is at it; all is started again."""
        wanted = 250 + 10 * number
        action_id = f"recovery-{number}"
        start_ms = time.time() * 1000
        with self.up() as process, ForeignClient(self.broker.port) as client:
            # What the last run left retained does not count: an update for that boot would never reach Podman.
            client.await_message(f"node/{NODE}/actual", lambda b: b["ts"] > start_ms)
            client.await_message(f"resources/capacity/{NODE}", lambda b: b["total"]["cpu"] > 0)
            client.await_message(f"resources/state/{NODE}/victim", lambda b: "actual" in b)
            if held:
                self.oci.hold()
            client.scale(NODE, "victim", action_id=action_id, target={"cpu_limit": wanted})
            client.await_message(f"node/{NODE}/update")
            self._wait_for_the_middle(held=held)
            os.killpg(process.pid, signal.SIGKILL)
            self.podman.kill_service()
            self.broker.kill()
        self.broker.start()
        self.podman.start_service()
        with ForeignClient(self.broker.port) as client:
            began = time.monotonic()
            with self.up():
                if held:
                    time.sleep(self.rng.random() * HELD_MAX_S)
                    self.oci.release()
                final = client.final(action_id, timeout_s=LATEST_S)
                self.took_s.append(time.monotonic() - began)
                assert final["outcome"] == "COMPLETED", f"{json.dumps(final)}\n{client.story(0)}"
                time.sleep(LATE_S)
                assert self.cpu == wanted, "nothing comes late"
                client.state(NODE, "victim", lambda b: b["sync_state"] == "SYNCHRONIZED")

    def _wait_for_the_middle(self, *, held: bool) -> None:
        if not held:
            time.sleep(self.rng.random() * CALL_MAX_S)
            return
        give_up = time.monotonic() + 10
        while not self.oci.holds(self.box.id):
            assert time.monotonic() < give_up, "no call came"
            time.sleep(0.005)


@pytest.fixture
def place() -> Iterator[Place]:
    folder = Path(tempfile.mkdtemp(prefix="ps-rec-"))
    with running_broker() as broker, FaultyPodman(folder / "p") as podman:
        oci = HeldRuntime(podman)
        box = Box(podman, "victim", podman.run("victim", cpus=0.2, memory_mib=64))
        with Checker(broker.port):
            yield Place(folder, broker, podman, oci, box, random.Random(20_261_209))
    shutil.rmtree(folder, ignore_errors=True)


@pytest.mark.timeout(120)
def test_killed_in_the_middle_of_a_call_it_comes_to_its_true_end(place: Place) -> None:
    place.kill_in_the_middle(0, held=True)


@pytest.mark.extended
@pytest.mark.timeout(1200)
def test_fifty_kills_end_within_three_seconds(place: Place) -> None:
    for number in range(50):
        place.kill_in_the_middle(number, held=number % 2 == 0)
    took_s = sorted(place.took_s)
    assert took_s[int(0.95 * len(took_s))] <= END_WITHIN_S, " ".join(f"{one:.2f}" for one in place.took_s)
