"""Real programs that need more than their created limit as soon as they start."""

import os
import socket
import subprocess
import sys
from contextlib import contextmanager, suppress

import pytest

from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.fixtures.up import toml
from tests.fixtures.vehicle_programs import installed
from tests.fixtures.waiting import eventually
from tests.system.bench import NODE, running

pytestmark = pytest.mark.alone

SERVICE = {"piriscale.class": "service"}
KEYS = 18_000
HEAP = """
/bin/busybox sleep 1
read limit </sys/fs/cgroup/memory.max || read limit </sys/fs/cgroup/memory/memory.limit_in_bytes
echo $((limit >> 20)) >>/pipes/seen
/bin/busybox dd if=/dev/zero bs=$((limit / 100 * 88)) count=1 | /bin/busybox sleep 1000
"""


@pytest.fixture
def agent(module_podman, tmp_path):
    yield {"node": NODE, "podman_url": module_podman.url, "state_dir": str(tmp_path / "agent")}
    module_podman.remove_containers()


def start(podman, folder, name, mib, *command):
    options = [f"--volume={folder}:/pipes", "--network=none"]
    return programs.program(podman, name, *command, memory_mib=mib, labels=SERVICE, options=options)


def await_permit(system):
    system.client.await_message(f"node/{NODE}/permit/status", lambda status: status.get("covers_starts"))


def await_watch(system, box):
    system.client.await_message(
        f"node/{NODE}/permit/status", lambda status: box.id in [one["runtime_id"] for one in status["workloads"]]
    )


@contextmanager
def agent_alone(agent, folder):
    """Start it as systemd does, without a broker, and wait until it reports that it is ready."""
    file = folder / "alone.toml"
    file.write_text(toml({"broker": {"port": free_port()}, "node_agent": agent, "metrics": {"port": free_port()}}))
    program = "from components.cli.main import main; main()"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(str(folder / "notify"))
        systemd.settimeout(60)
        env = os.environ | {"NOTIFY_SOCKET": systemd.getsockname(), "RUNTIME_DIRECTORY": str(folder)}
        with subprocess.Popen([sys.executable, "-c", program, "run", "node-agent", "-c", file], env=env) as child:
            try:
                assert systemd.recv(64) == b"READY=1"
                yield
            finally:
                child.terminate()


def test_redis_loads_its_data_with_only_the_agent_there(module_podman, agent, tmp_path):
    def redis():
        options = ("--port", "0", "--unixsocket", "/pipes/redis", "--dir", "/pipes")
        return start(module_podman, tmp_path, "redis", 32, installed("redis-server", "redis-server"), *options)

    def ask(line):
        with suppress(OSError), socket.socket(socket.AF_UNIX) as client:
            client.connect(str(tmp_path / "redis"))
            client.sendall(f"{line}\r\n".encode())
            return client.recv(100).decode().strip()

    with running(agent) as system:
        await_watch(system, redis())
        eventually(lambda: ask("PING"), "Redis answers")
        ask(f"""EVAL "for key = 1, {KEYS} do redis.call('SET', key, string.rep('x', 4000)) end" 0""")
        assert ask("SAVE") == "+OK"
    module_podman.command("rm", "--force", "--time", "0", "redis")
    with agent_alone(agent, tmp_path):
        box = redis()
        eventually(lambda: ask("DBSIZE") == f":{KEYS}", "Redis has loaded its data")
        assert 64 < box.memory_in_use >> 20 <= box.memory >> 20 == 128


def test_a_program_that_fills_most_of_its_limit_sees_the_same_at_each_start(module_podman, agent, tmp_path):
    def is_raised(state):
        return state.get("instant", {}).get("memory_limit", 0) > 100

    with running(agent) as system:
        await_permit(system)
        box = start(module_podman, tmp_path, "heap", 100, "/bin/busybox", "sh", "-c", HEAP)
        for run in (1, 2, 3):
            eventually(lambda run=run: len(seen(tmp_path)) == run and box.memory >> 20 > 100, "it is raised")
            eventually(lambda: is_raised(system.client.heard(f"resources/state/{NODE}/heap")[-1]), "it is desired")
            if run < 3:
                module_podman.command("restart", "--time=0", "heap")
    assert seen(tmp_path) == ["100"] * 3


def seen(folder):
    return (folder / "seen").read_text().split() if (folder / "seen").exists() else []
