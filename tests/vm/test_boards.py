"""The Debian package on what vehicle computers and boards have: arm64, or a kernel without the memory controller.

Each test goes on from the last.
"""

import json

import pytest

from tests.vm.machine import ARM64
from tests.vm.owner import booted
from tests.vm.reader import BUSY_PID, until_enforced

pytestmark = [pytest.mark.slow, pytest.mark.timeout(3600), pytest.mark.usefixtures("in_order")]

MIB = 2**20
AUTOMATIC = """
[[monitoring.thresholds]]
workload = "navigation"
latency_ms = 300
cpu_percent = "off"  # it is always busy
[[policy]]
workload = "navigation"
max = { cpu = "200m" }
undo = false
restore_after_s = "never"
reclaim = false
"""
SLOW = """mosquitto_pub -t metrics/hpc-1/app/navigation --repeat 3 -m '{"latency_ms": 450}'"""
OWN_CGROUP = f"/sys/fs/cgroup$(cut -d: -f3 /proc/{BUSY_PID}/cgroup)"


def start(owner, options=""):
    """Start a busy container with 50 millicores, and piriscale."""
    owner.set_up(overcommit=1)
    owner.machine.check("tee", "--append", f"{owner.state}/piriscale.toml", stdin=AUTOMATIC)
    owner.do(
        f"podman run -d --name navigation --network none --cpus 0.05 {options} localhost/busybox "
        "busybox sh -c 'while :; do :; done' navigation"
    )
    owner.start_piriscale()
    owner.until_told(["navigation"], None, 50)


def scale_cpu_automatically(owner):
    until_enforced(owner.machine, 200, SLOW)
    owner.until_told(["navigation"], 200, 200)
    owner.do(f"kill -STOP {BUSY_PID}")  # the processor is needed


def findings(owner, area):
    return [one for one in json.loads(owner.piriscale("doctor --json || :")) if one["area"] == area]


class TestArm64:
    @pytest.fixture(scope="class")
    @classmethod
    def owner(cls, tmp_path_factory):
        yield from booted(tmp_path_factory.mktemp("arm64"), "root", "psi=1", ARM64)

    def test_the_package_installs_and_sees_a_container(self, owner):
        assert owner.do("uname -m; dpkg --print-architecture").split() == ["aarch64", "arm64"]
        start(owner, "--memory 64m")

    def test_a_slow_application_gets_more_cpu(self, owner):
        scale_cpu_automatically(owner)

    def test_limits_that_are_scaled_by_hand_are_in_the_kernel(self, owner):
        owner.piriscale("scale navigation --cpu 150m --memory 96Mi --pids 77 --wait 5m")
        in_kernel = owner.do(f"cd {OWN_CGROUP}; cat cpu.max memory.max pids.max").splitlines()
        assert in_kernel == ["15000 100000", str(96 * MIB), "77"]

    def test_doctor_finds_all_that_the_kernel_must_have_and_nothing_has_crashed(self, owner):
        assert findings(owner, "kernel") == []
        assert owner.systemctl("show --value --property=NRestarts piriscale-agent") == "0\n"
        assert "Traceback" not in owner.log()


class TestWithoutMemoryController:
    """Raspberry Pi OS boots like this."""

    @pytest.fixture(scope="class")
    @classmethod
    def owner(cls, tmp_path_factory):
        yield from booted(tmp_path_factory.mktemp("no-memory"), "root", "psi=1 cgroup_disable=memory")

    def test_a_slow_application_still_gets_more_cpu(self, owner):
        start(owner)
        scale_cpu_automatically(owner)

    def test_memory_is_refused_with_the_remedy(self, owner):
        refusal = owner.piriscale("scale navigation --memory 96Mi --wait 5m 2>&1 || echo exit code $?")
        assert "cgroup_enable=memory" in refusal
        assert "Delegate" not in refusal
        assert refusal.endswith("exit code 3\n")

    def test_doctor_names_the_kernel_argument(self, owner):
        (found,) = findings(owner, "kernel")
        assert (found["level"], "cgroup_enable=memory" in found["remedy"]) == ("wrong", True)
