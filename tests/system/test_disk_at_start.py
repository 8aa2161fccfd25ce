"""The data disk refuses at ignition: piriscale stays up, names the cause, and goes on when it can write."""

import os
import subprocess
import tempfile
from contextlib import suppress
from pathlib import Path

import pytest

from tests.cli.system import configuration, get, status, until, workload
from tests.requirements import require

pytestmark = pytest.mark.slow


@pytest.fixture
def disk():
    """Where Mosquitto's own user can reach it."""
    require(os.geteuid() == 0, "root, to mount a small file system")
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4m,nr_inodes=100", "tmpfs", folder], check=True)
        yield Path(folder)
        subprocess.run(["umount", "--lazy", folder], check=True)


def remount(disk, options):
    subprocess.run(["mount", "-o", f"remount,{options}", disk], check=True)


def full(disk, free_kib=0):
    room = os.statvfs(disk)
    (disk / "ballast").write_bytes(bytes(room.f_bavail * room.f_frsize - free_kib * 1024))
    return "disk is full"


def nearly_full(disk):
    full(disk, 64)
    return "free space"


def without_inodes(disk):
    with suppress(OSError):
        for number in range(100):
            (disk / str(number)).touch()
    return "No space left"


def read_only(disk):
    remount(disk, "ro")
    return "Read-only file system"


LONG = [(full, False), (nearly_full, False), (without_inodes, False), (read_only, True)]


@pytest.mark.parametrize(
    ("refuse", "ran_before"), [(full, True), *(pytest.param(*one, marks=pytest.mark.extended) for one in LONG)]
)
def test_up_waits_for_its_disk(disk, refuse, ran_before):
    settings = configuration(disk)

    def works():
        return get(settings.metrics_port, "/healthz") == (200, "ok\n") and status(settings)["workloads"]

    if ran_before:
        with settings.child("up") as up:
            until(works, "it works")
            assert settings.cli("scale", "sim-2", "--cpu", "1200m").exit_code == 0
            assert up.end() == 0
    cause = refuse(disk)
    with settings.child("up") as up:
        until(lambda: not up.running or "policy_manager is not well" in settings.cli("status").stdout, "told")
        told = " ".join(settings.cli("status").stdout.split())
        assert cause in told
        until(lambda: "forget-node" not in settings.cli("status").stdout, "the agent is there")
        remount(disk, "rw,size=16m,nr_inodes=1000")
        until(works, "it goes on")
        assert settings.cli("scale", "sim-1", "--cpu", "1500m").exit_code == 0
        assert not ran_before or workload(settings, "sim-2")["desired"]["cpu_limit"] == 1200
        assert up.end() == 0
    for name in ("agent/boot", "history.sqlite3", "policy_manager-sizing.sqlite3", "broker/data"):
        assert (disk / name).stat().st_size
