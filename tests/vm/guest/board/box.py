"""A container that runs `tenant`, in one of the `ways`."""

import contextlib
import os
import re
import shutil
import signal
import time
from pathlib import Path

from tests.bench.compare.orders import KILLED_CODE, PYTHON, Pipes
from tests.vm.guest.board import deployments, ways
from tests.vm.guest.board.stage import SERVICE, SHARED
from tests.vm.guest.board.system import (
    AGENT,
    AS_USER,
    HOME,
    OURS,
    PRIVATE,
    cgroup_of_process,
    field,
    run,
    until,
    watcher_pid,
)

FIXED = "piriscale.enabled=false"
SETTINGS = '[broker]\nurl = "mqtt://127.0.0.1:1883"\n[[policy]]\nworkload = "quick*"\nrestore_after_s = 1\n'
"""A service whose name begins with "quick" is soon back at its baseline, and so ready for the next peak."""
STARTED_S = 11


class Box(Pipes):
    def __init__(self, stage, way, name, mib=64, *options, holds=20, label=SERVICE):
        self.name, self.mib, self._stage = f"{name}-{os.urandom(4).hex()}", mib, stage
        (folder := stage.folder / self.name).mkdir()
        super().__init__(folder)
        stage.enter_context(self)
        shutil.copy(Path(__file__).with_name("tenant.py"), folder)
        for path in (folder, *folder.iterdir()):
            path.chmod(0o777)
        self.user = ways.user(way)
        shared = (f"--volume={path}:{path}:ro" for path in ("/etc/alternatives", *Path("/etc").glob("java-*")))
        options = (f"--memory={mib}m", f"--label={label}", "--network=host", *options)
        options += (*SHARED, *shared, f"--volume={folder}:/pipes")
        self.pid = ways.start(self, way, self.name, options, (PYTHON, "-S", "/pipes/tenant.py", str(holds)))
        self._started_at, self.cgroup = time.monotonic(), cgroup_of_process(self.pid)
        self.unit = (self.cgroup if way == "runc" else self.cgroup.parent).name
        self.do("shell", "true")

    def podman(self, *words):
        return run(*self.user, "podman", *words)

    def systemctl(self, *words):
        return run(*self.user, "systemctl", *(["--user"] if self.user else []), *words)

    def piriscale(self, *words):
        settings = deployments.CONFIGURATION if self.user else "/etc/piriscale/piriscale.toml"
        return (*self.user, "piriscale", "--config", settings, *words)

    def read_mib(self, file):
        text = (self.cgroup / f"memory.{file}").read_text()
        return None if text == "max\n" else round(int(text) / 2**20)

    @property
    def is_frozen(self):
        return bool(field(self.cgroup / "cgroup.events", "frozen"))

    def ready(self):
        """Wait until it is watched, has its first limit, and is old enough for a brake."""
        self._stage.await_watched(self.name)
        until(lambda: self.read_mib("max") == self.mib, f"{self.name} has its first limit")
        time.sleep(max(1.2, self._started_at + STARTED_S - time.monotonic()))
        return self

    def do(self, *order):
        self.begin(*order)
        return self.outcome()

    def outcome(self):
        """Whether the last order was killed, and its milliseconds."""
        code, took_ms = self.codes(120)
        self._stage.note(f"{self.name} answers {code} after {took_ms} ms")
        assert code in (0, KILLED_CODE), f"exit code {code}: {self.podman('logs', self.name)}"
        return code == KILLED_CODE, took_ms


def watcher():
    """The process ids of the board's only watcher and of its agent."""
    pid = watcher_pid()
    return pid, int(re.search(r"PPid:\s+(\d+)", Path(f"/proc/{pid}/status").read_text("utf-8"))[1])


@contextlib.contextmanager
def stopped(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(pid, signal.SIGCONT)


def switch(_stage, way, brake):
    """Start piriscale again, with or without the brake. The way "rootless" needs `hand_over_to_user` first."""
    settings = f"{SETTINGS}[node_agent]\nbrake = {str(brake).lower()}\n"
    if way == "rootless":
        deployments.CONFIGURATION.write_text(settings)
        stop_as_user()
        start_as_user()
    else:
        Path("/etc/piriscale/piriscale.toml").write_text(f'{settings}state_dir = "/var/lib/{AGENT}"\n', "utf-8")
        run("systemctl", "restart", AGENT, "piriscale-control")
    return {}


def afresh(stage, way, brake):
    """Like `switch`, with no state. Earlier containers would hold memory and cost CPU for minutes."""
    if way == "rootless":
        stop_as_user()
    run("systemctl", "stop", *OURS, PRIVATE, "mosquitto")
    stored = f"/var/lib/piriscale*/* /run/piriscale-*/* /var/lib/mosquitto/*.db {HOME}/.local/state/piriscale"
    run("sh", "-c", f"rm -rf {stored}")
    run("systemctl", "start", "mosquitto")
    return switch(stage, way, brake)


def stop_as_user():
    run(*AS_USER, "systemctl", "--user", "stop", "run-*.service")


def start_as_user():
    command = ("piriscale", "up", "--config", deployments.CONFIGURATION)
    run(*AS_USER, "systemd-run", "--user", "--collect", *command)
