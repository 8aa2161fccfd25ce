"""From the start of the package's processes to the first verified limit, with all of it on one processor.

The broker, Podman and a late application run already. The processes start in the order that their units give.
"""

import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from statistics import median
from typing import NamedTuple

import psutil

from components.tools.cli.assembly import ROLES, WITH_DATABASE
from components.tools.cli.demo.private_podman import PrivatePodman
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.fixtures.broker import free_port, running_broker
from tests.fixtures.up import toml
from tests.releases.release import FOURTH, OURS, Release, install
from tests.system.fleet import NODE
from tests.system.foreign import ForeignClient

APP = "navigation"
METRIC_S = 0.05
WITHIN_S = 120.0


class Ignition(NamedTuple):
    seconds: float
    cpu_s: float
    """Of piriscale's processes, until then."""


class Units:
    """The part of systemd that matters here: a unit starts when all in its `After=` have reported to be ready."""

    def __init__(self, release: Release, configuration: Path, cleanup: ExitStack) -> None:
        self.processes: list[psutil.Popen] = []
        self._release, self._configuration, self._cleanup = release, configuration, cleanup
        self._waiting = {role: self._after(role) for role in (role.replace("_", "-") for role in ROLES)}
        self._sockets: dict[str, socket.socket] = {}
        self._ready: set[str] = set()

    def _after(self, name: str) -> set[str]:
        files = self._release.folder.glob(f"compose/systemd/piriscale@{name}.service.d/*.conf")
        lines = " ".join(line for file in files for line in re.findall(r"(?m)^After=.*", file.read_text()))
        return set(re.findall(r"@([a-z-]+)", lines.replace("piriscale-agent", "@node-agent")))

    def step(self) -> None:
        for name, listening in self._sockets.items():
            with suppress(BlockingIOError):
                if listening.recv(64, socket.MSG_DONTWAIT) == b"READY=1":
                    self._ready.add(name)
        for name in [name for name, after in self._waiting.items() if after <= self._ready]:
            del self._waiting[name]
            self._start(name)

    def _start(self, name: str) -> None:
        folder = self._configuration.parent
        self._sockets[name] = self._cleanup.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        self._sockets[name].bind(str(folder / name))
        command = self._release.command("run", name, "-c", self._configuration, "--metrics-port", free_port())
        given = self._release.environment | {"NOTIFY_SOCKET": str(folder / name)}
        with (folder / "log").open("ab") as log:
            self.processes.append(psutil.Popen(command, env=given, stdout=log, stderr=log))
        self._cleanup.enter_context(self.processes[-1])
        self._cleanup.callback(self.processes[-1].kill)


def ignite(release: Release, podman: PrivatePodman) -> Ignition:
    """One start with empty databases."""
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp")))
        port = cleanup.enter_context(running_broker()).port
        client = cleanup.enter_context(ForeignClient(port, subscribe=("scaling/status",)))
        podman.run(APP, "sh", "-c", "while :; do :; done", cpus=0.05, memory_mib=64)
        cleanup.callback(podman.command, "rm", "--force", "--time", "0", APP)
        body = {
            "broker": {"url": f"mqtt://127.0.0.1:{port}"},
            "node_agent": {"node": NODE, "podman_url": podman.url, "state_dir": str(folder / "agent")},
            **{role: {"database": str(folder / f"{role}.sqlite3")} for role in WITH_DATABASE},
            "monitoring": {"thresholds": [{"workload": APP, "latency_ms": 300}]},
            "dashboard": {"port": free_port()},
        }
        (folder / "piriscale.toml").write_text(toml(body), encoding="utf-8")
        units, began = Units(release, folder / "piriscale.toml", cleanup), time.monotonic()
        while not any(status.get("outcome") == "COMPLETED" for status in client.heard("scaling/status")):
            assert time.monotonic() < began + WITHIN_S, (folder / "log").read_text()
            units.step()
            client.say(f"metrics/{NODE}/app/{APP}", {"latency_ms": 450}, qos=0)
            time.sleep(METRIC_S)
        return Ignition(time.monotonic() - began, sum(sum(one.cpu_times()[:2]) for one in units.processes))


def bare_import_s() -> float:
    began = time.monotonic()
    subprocess.run([sys.executable, "-c", "import pydantic, paho.mqtt.client"], check=True)
    return time.monotonic() - began


@contextmanager
def one_processor():
    """For this thread, and all that it starts."""
    allowed = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {max(allowed)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, allowed)


def run(scale: Scale, progress: Progress) -> Report:
    """Our tree and the last release in turns. The first round compiles the modules, and is not counted."""
    with tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as name, one_processor():
        released = install(FOURTH, Path(name, "release"))
        with PrivatePodman(Path(name, "podman")) as podman:
            rounds = [
                (ignite(OURS, podman), ignite(released, podman), bare_import_s())
                for _ in progress.each(range(1 + scale.of(5, short=1)), "ignition")
            ]
    *sides, bare = zip(*rounds[1:], strict=True)
    ours, theirs = (Ignition(*map(median, zip(*side, strict=True))) for side in sides)
    report = Report("ignition")
    report.add("start → first verified limit", ours.seconds, "s", baseline=theirs.seconds, most=0.5)
    report.add("CPU time until then", ours.cpu_s, "s", baseline=theirs.cpu_s)
    report.add("the start, beside importing pydantic and paho", ours.seconds, "s", baseline=median(bare))
    report.remarks.append(f"baseline of the first two: {FOURTH}; medians of {len(bare)} rounds")
    return report
