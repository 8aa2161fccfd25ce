"""The package of the last release runs on a board, and apt upgrades it to the package of this checkout.

It runs once as the package's own units, and once as `piriscale up`.
"""

import json
import subprocess

import msgpack
import pytest

from tests.requirements import require
from tests.vm import checkout
from tests.vm.board import Board
from tests.vm.columns import CHECKOUT
from tests.vm.fleet import can_build
from tests.vm.reader import do

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3000), pytest.mark.usefixtures("in_order")]

LAST_RELEASE = "1c56585b"
MIB = 2**20
QUADLET = """
[Container]
ContainerName=navigation
Image=localhost/busybox:latest
Network=none
PodmanArgs=--cpus 0.1 --memory 64m --stop-timeout 0
Exec=busybox sleep 1000000
[Install]
WantedBy=multi-user.target
"""
PIRISCALE = "piriscale -c /etc/piriscale/piriscale.toml"
UP_UNIT = f"""
[Unit]
After=podman.socket
[Service]
User=root
ExecStart=/usr/bin/{PIRISCALE} up
KillMode=mixed
[Install]
WantedBy=multi-user.target
"""
UNITS = {"units": ("piriscale-agent", "piriscale-control"), "up": ("piriscale-bench",)}
UNTIL_IT_IS_KNOWN = (
    f"for _ in $(seq 60); do {PIRISCALE} status --json | grep -q navigation && break; sleep 2; done"
)
AS_OWNER = "--unix /run/piriscale-broker/1883/mqtt.sock"
READ_CONTROL_STATE = f"mosquitto_sub {AS_OWNER} -t control/state -C 1 -W 60 -F %x"
PARK = f"""mosquitto_pub {AS_OWNER} -r -t control/mode -m '{{"mode": "parking"}}'"""
IN_KERNEL = "podman exec navigation busybox cat /sys/fs/cgroup/cpu.max /sys/fs/cgroup/memory.max"


@pytest.fixture(scope="module")
def last_package(tmp_path_factory):
    require(can_build() is None, can_build() or "")
    source = tmp_path_factory.mktemp("last-release")
    archive = subprocess.check_output(["git", "archive", LAST_RELEASE], cwd=checkout.ROOT)
    subprocess.run(["tar", "--extract"], cwd=source, input=archive, check=True)
    subprocess.run(["compose/deb"], cwd=source, check=True)
    (package,) = source.glob("*.deb")
    return package


@pytest.fixture(scope="module", params=UNITS)
def way(request):
    return request.param


@pytest.fixture(scope="module")
def board(tmp_path_factory, last_package, way):
    with Board(tmp_path_factory.mktemp("board"), package=last_package) as running:
        if way == "units":
            running.set_up()
        else:
            set_up_bench(running)
        yield running


def set_up_bench(board):
    """Let a unit of the owner's run `piriscale up`, which starts its own brokers."""
    board.import_image()
    board.check("install", "-m644", "/dev/stdin", "/etc/systemd/system/piriscale-bench.service", stdin=UP_UNIT)
    do(board, "systemctl disable --now mosquitto; systemctl enable --now podman.socket piriscale-bench")


def ask(board, command):
    return json.loads(do(board, f"{PIRISCALE} {command} --json"))


def kept(board):
    """What the owner must find again."""
    do(board, f"sleep 30; {UNTIL_IT_IS_KNOWN}")
    (workload,) = ask(board, "status")["workloads"]
    actions = ask(board, "history")["actions"]
    control = msgpack.unpackb(bytes.fromhex(do(board, READ_CONTROL_STATE)))
    return {
        "in the kernel": do(board, IN_KERNEL).split(),
        "limits": {key: workload[key] for key in ("desired", "actual", "sync_state")},
        "baseline": workload["baselines"]["cpu_limit"]["value"],
        # After a reboot, the history also has the reconcile that applied the limits again.
        "actions": [action["action_id"] for action in actions if action["cause"]["type"] == "CLI"],
        "pauses": [pause["paused"] for pause in control["pauses"]],
        "mode": control["mode"],
        "advised": [advice["workload_id"] for advice in ask(board, "recommend")["workloads"]],
    }


@pytest.fixture(scope="module")
def before(board):
    board.check("install", "-D", "/dev/stdin", "/etc/containers/systemd/navigation.container", stdin=QUADLET)
    do(board, f"systemctl daemon-reload; systemctl start navigation; {UNTIL_IT_IS_KNOWN}")
    do(board, f"{PIRISCALE} scale navigation --cpu 300m --memory 96Mi")
    do(board, f"{PARK}; {PIRISCALE} pause")
    return kept(board)


def test_the_last_release_has_scaled(before):
    assert before["in the kernel"] == ["30000", "100000", str(96 * MIB)]
    assert (before["baseline"], before["pauses"], before["mode"]) == (300, [True], "parking")
    assert len(before["actions"]) == 1
    assert before["advised"] == ["navigation"]


def test_all_is_there_after_the_upgrade_and_runs_on_its_own_python(board, before, way):
    do(board, f"apt-get -q -y install {CHECKOUT}/piriscale_*.deb; apt-get -q -y autoremove")
    if way == "up":
        do(board, "systemctl restart piriscale-bench")
    assert kept(board) == before
    for unit in UNITS[way]:
        program = do(board, f"readlink /proc/$(systemctl show --value --property=MainPID {unit})/exe")
        assert program == "/usr/lib/piriscale/bin/python3.15\n"
    assert do(board, "ls /usr/lib/piriscale").split() == ["bin", "lib", "share", "ssl"]


def test_all_is_there_after_a_reboot(board, before):
    board.reboot()
    assert kept(board) == before
    assert "Traceback" not in do(board, "journalctl --unit 'piriscale*'")
