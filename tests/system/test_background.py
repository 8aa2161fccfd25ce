"""Background work on real containers: one label lets a job borrow, and the kernel prefers a service to it."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.fixtures.waiting import eventually
from tests.system.bench import NODE, running
from tests.system.test_ecu import BUSY

WARM_UP_S, MEASURED_S = 0.5, 3.0
"""CPU seconds of the other container. The scheduler needs a moment to settle after that container starts."""
LABEL = {"piriscale.class": "background"}
ONE_PROCESSOR = [f"--cpuset-cpus={min(os.sched_getaffinity(0))}"]


def cpu_s(pid):
    return int(Path(f"/proc/{pid}/schedstat").read_text(encoding="ascii").split()[0]) / 1e9


def let_run(pid, seconds):
    """Wait until a process has had so much more CPU time. On a busy machine the measurement only takes longer."""
    end = cpu_s(pid) + seconds
    eventually(lambda: cpu_s(pid) >= end, "the other container gets CPU time", within_s=60)


@pytest.mark.alone
def test_a_job_borrows_only_while_the_kernel_prefers_the_others(own_podman, own_box):
    with running({"podman_url": own_podman.url}) as bench:

        def plan(condition):
            return bench.client.await_message(f"scaling/demand/{NODE}/packer", condition, timeout_s=40)

        job = own_box("packer", *BUSY, cpus=0.1, memory_mib=64, labels=LABEL, options=ONE_PROCESSOR)
        # A first sample can lead to a limit such as 993m. The last 10m are within the rounding, and get no action.
        plan(lambda body: 890 <= (body.get("borrowed") or 0) <= 900)
        eventually(lambda: 99_000 <= job.quota_and_period[0] <= 100_000, "the loan is in force")
        assert job.quota_and_period[1] == 100_000
        eventually(lambda: bench.capacity()["allocated"]["cpu"] == 100, "the loan takes no capacity")

        other = own_box("other", *BUSY, cpus=0.75, memory_mib=64, options=ONE_PROCESSOR)
        job_pid, other_pid = job.pid, other.pid
        let_run(other_pid, WARM_UP_S)
        before = cpu_s(job_pid)
        let_run(other_pid, MEASURED_S)
        assert cpu_s(job_pid) - before < MEASURED_S / 2  # with equal weights, both would get the same

        own_podman.command("update", "--cpu-shares=2", other.name)
        plan(lambda body: "only 2 shares" in (body.get("attention") or "") and not body["borrowed"])
        eventually(
            lambda: job.quota_and_period[0] / 100 + 750 <= bench.capacity()["allocatable"]["cpu"],
            "the limits fit the node again",
        )
        command = [Path(sys.executable).with_name("piriscale"), "status", "-c", bench.configuration]
        status = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stdout
        assert "borrows no CPU: other" in " ".join(status.split())
