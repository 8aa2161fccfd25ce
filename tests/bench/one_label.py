"""Four programs with `piriscale.class=service` alone, and a third of the CPU that they need, beside xz.

All have their peaks together. The first play has no limits and no piriscale, and xz at the lowest weight. It gives
the baseline, and each program's need. In the second, piriscale starts last: so the first peak finds no raise.
"""

import contextlib
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from components.tools.cli.demo.private_podman import PrivatePodman
from tests.bench.idle import cpu_seconds
from tests.bench.report import Report
from tests.fixtures import programs
from tests.fixtures.vehicle_programs import Camera, Dds, Grpc, Redis
from tests.system.bench import NODE, running

PROGRAMS = {"ffmpeg": Camera, "ddsperf": Dds, "redis": Redis, "grpc": Grpc}
PEAKS = 3


def run(scale, progress):
    report, seconds = Report("one-label"), scale.of(8, short=2)
    free, need = play(None, seconds, progress, report)
    limits = {name: max(0.01, round(need[name] / 3, 2)) for name in PROGRAMS}
    scaled, used = play(limits, seconds, progress, report)
    for name in PROGRAMS:
        report.remarks.append(
            f"{name} needs {need[name]:.2f} CPU; seconds late {scaled[name]}, without limits {free[name]}"
        )
        if max(free[name]) > seconds / 4:
            report.remarks.append(f"{name} is not judged: the machine is too busy, even without limits")
            continue
        more = [max(0, ours - theirs) for ours, theirs in zip(scaled[name], free[name], strict=True)]
        report.add(f"{name}: late more than without limits, first peak", more[0], "s", most=2, absolute=True)
        report.add(f"{name}: the same, later peaks together", sum(more[1:]), "s", most=0.5, absolute=True)
    report.add("CPU of xz during the peaks", used["xz"], "CPU", baseline=need["xz"])
    return report


def play(limits, seconds, progress, report):
    """By program: the seconds late in each peak, and the CPU that it used during the peaks."""
    with contextlib.ExitStack() as stack:
        podman = stack.enter_context(PrivatePodman(Path(tempfile.mkdtemp(prefix="ps-bench-"))))
        labels = {"piriscale.class": "service"}
        started = {
            name: stack.enter_context(kind(podman, name, cpus=limits and limits[name], labels=labels))
            for name, kind in PROGRAMS.items()
        }
        how = {"cpus": 0.1} if limits else {"options": ["--cpu-shares=2"]}
        job = programs.xz(podman, "xz", threads=2, labels={"piriscale.class": "background"}, **how)
        system = limits and stack.enter_context(running({"podman_url": podman.url, "metrics_interval_s": 1}))
        pids = {name: one.box.pid for name, one in started.items()} | {"xz": job.pid}
        late, used = {name: [] for name in started}, dict.fromkeys(pids, 0.0)
        for _ in progress.each(range(PEAKS), "with the label" if limits else "without limits"):
            time.sleep(0.75 * seconds)
            before = {name: cpu_seconds(pid) for name, pid in pids.items()}
            with ThreadPoolExecutor(len(started)) as pool:
                loads = {name: pool.submit(one.late_s, seconds) for name, one in started.items()}
                time.sleep(seconds)
                for name, pid in pids.items():
                    used[name] += (cpu_seconds(pid) - before[name]) / seconds / PEAKS
            for name, load in loads.items():
                late[name].append(load.result())
        if system:
            done = [one for one in system.client.heard("scaling/status") if one.get("outcome") == "COMPLETED"]
            report.add("scalings", len(done), "")
            demands = system.client.heard(f"scaling/demand/{NODE}/xz")
            if why := demands and demands[-1].get("not_borrowing"):
                report.remarks.append(f"xz did not borrow: {why}")
        return late, used
