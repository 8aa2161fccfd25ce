"""Two services have a CPU peak together, beside an ordinary job that holds the rest of the processor."""

import json
import time
from pathlib import Path

from tests.vm.guest.board import system
from tests.vm.guest.board.system import CGROUPS, OURS, run, until

NEEDS = {"first": (1, 0.29), "second": (5, 0.23)}
"""The second at which each peak begins, and its CPUs. Together they fill two thirds of what the job leaves."""
ENDS_S = 15
PROGRAM = """
import os, time
while not os.path.exists("/srv/begin"):
    time.sleep(0.5)
due, late = float(open("/srv/begin").read()) + {begins_s}, set()
ends = due - {begins_s} + {ends_s}
while due < ends:
    time.sleep(max(0, due - time.time()))
    done = time.process_time() + 0.008
    while time.process_time() < done:
        sum(range(1000))
    late |= {{int(due * 4)}} if time.time() - due > 0.1 else set()
    due += 0.008 / {cpus}
print(len(late) / 4)
time.sleep(1000)
"""
"""Each request takes 8 ms of CPU. It prints for how many seconds a request took more than 100 ms."""


def play(stage):
    """It leaves a threshold for the names that begin with "job" in the configuration."""
    with Path("/etc/piriscale/piriscale.toml").open("a", encoding="utf-8") as file:
        file.write('\n[[monitoring.thresholds]]\nworkload = "job*"\n')
    run("systemctl", "restart", *OURS)
    job = stage.main_process("job", 32, "while True: pass", "--cpus=0.1", label="piriscale.priority=0")
    names = [
        stage.main_process(name, 32, PROGRAM.format(begins_s=begins_s, cpus=cpus, ends_s=ENDS_S), "--cpus=0.1")
        for name, (begins_s, cpus) in NEEDS.items()
    ]
    limits = {name: _limit_file(name) for name in (job, *names)}
    stage.await_watched(*names)
    until(lambda: _millicores(limits[job]) >= 600, "the job is raised")
    time.sleep(3)
    (stage.folder / "soon").write_text(str(time.time()))
    (stage.folder / "soon").rename(stage.folder / "begin")
    before = system.cpu_s()
    time.sleep(ENDS_S)
    in_force = {name: _millicores(file) for name, file in limits.items()}
    own_s = sum(system.cpu_s_since(before).values())
    run("systemctl", "daemon-reload")
    reloaded = {name: _millicores(file) for name, file in limits.items()}
    late = [float(until(lambda name=name: run("podman", "logs", name), "its result")) for name in names]
    until(lambda: _in_podman(job) < 600, "Podman knows the job's limit")
    actions = [line for line in stage.log().splitlines() if " scaling/action" in line]
    actions = [line for line in actions if f"workload_id: {job}" not in line]  # either may take a job's extra
    return {
        "services": [
            {"needs": round(1000 * cpus), "cpu_limit": in_force[name], "late_s": late_s}
            for name, (_, cpus), late_s in zip(names, NEEDS.values(), late, strict=True)
        ],
        "job_limits": [in_force[job], reloaded[job]],
        "sum_after_reload": sum(reloaded.values()),
        "lowered_by_the_chain": sum(f"for_workload: {name}" in line for line in actions for name in names),
        "own_cpu_s": round(own_s, 2),
    }


def _limit_file(name):
    return (
        CGROUPS / f"machine.slice/libpod-{run('podman', 'inspect', '-f', '{{.Id}}', name)}.scope/container/cpu.max"
    )


def _millicores(file):
    quota, period = map(int, file.read_text().split())
    return 1000 * quota // period


def _in_podman(name):
    return json.loads(run("podman", "inspect", name))[0]["HostConfig"]["CpuQuota"] // 100
