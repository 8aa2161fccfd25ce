"""Background work on real containers: one label lets a job borrow, and the kernel prefers a service to it."""

import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.fixtures.podman import Box
from tests.system.bench import NODE, running
from tests.system.test_ecu import BUSY

LABEL = {"piriscale.class": "background"}
ONE_PROCESSOR = [f"--cpuset-cpus={min(os.sched_getaffinity(0))}"]


def cpu_ns(pid):
    return int(Path(f"/proc/{pid}/schedstat").read_text(encoding="ascii").split()[0])


@pytest.mark.alone
def test_a_job_borrows_only_while_the_kernel_prefers_the_others(own_podman):
    """On the shared Podman, the shared system would read the label too, and lend first."""

    def box(name, *command, **options):
        return Box(own_podman, name, own_podman.run(name, *command, **options))

    with running({"podman_url": own_podman.url}) as bench:

        def plan(condition):
            return bench.client.await_message(f"scaling/demand/{NODE}/packer", condition, timeout_s=40)

        job = box("packer", *BUSY, cpus=0.1, memory_mib=64, labels=LABEL, options=ONE_PROCESSOR)
        plan(lambda body: body.get("borrowed") == 900)
        assert job.quota_and_period == (100_000, 100_000)
        assert bench.client.heard(f"resources/capacity/{NODE}")[-1]["allocated"]["cpu"] == 100

        other = box("other", *BUSY, cpus=1, memory_mib=64, options=ONE_PROCESSOR)
        before = {pid: cpu_ns(pid) for pid in (job.pid, other.pid)}
        time.sleep(1.5)
        of_job, of_other = (cpu_ns(pid) - spent for pid, spent in before.items())
        assert of_other > 10 * of_job

        own_podman.command("update", "--cpu-shares=2", other.name)
        told = plan(lambda body: "only 2 shares" in (body.get("attention") or ""))
        assert not told["borrowed"]
        assert (
            job.quota_and_period[0] / 100 + 1000
            <= bench.client.heard(f"resources/capacity/{NODE}")[-1]["allocatable"]["cpu"]
        )
        command = [Path(sys.executable).with_name("piriscale"), "status", "-c", bench.configuration]
        status = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stdout
        assert "borrows no CPU: other" in " ".join(status.split())
