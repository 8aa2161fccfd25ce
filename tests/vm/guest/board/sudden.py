"""Peaks that outrun the watcher: a service of 64 MiB holds 24, and takes 136 more at the kernel's full speed."""

import contextlib
import os
import shutil
import subprocess
import time
import urllib.request
from collections import Counter
from pathlib import Path

from tests.vm.guest.board.box import FIXED, Box, stopped, watcher
from tests.vm.guest.board.system import cpu_s, field, run, until

PEAK = ("sudden", 136, "huge")
PROGRAMS = {
    "perl": "perl -e '$x = 1; $x x= 136 << 20'",
    "numpy": "python3 -c 'import numpy; numpy.ones(17 << 20)'",
    "java": "java -Xms128m -Xmx128m -XX:+AlwaysPreTouch --version >/dev/null",
}
SLOW_RUNTIME = '#!/bin/sh\ncase " $* " in *" update "*) rm {0} 2>/dev/null && sleep {1};; esac\nexec {2} "$@"\n'


def peaks(stage, way, kinds, times):
    """A kind is a program, or the pages and the number of processes, such as "huge 4"."""
    box, ample = Box(stage, way, "quick"), Box(stage, way, "ample", 256, label=FIXED)
    killed, longer_ms = dict.fromkeys(kinds, 0), {kind: [] for kind in kinds}
    cpu_ms = {kind: Counter() for kind in kinds}
    box.ready()  # the start of piriscale would slow the reference
    for kind in kinds:
        order = ("shell", PROGRAMS[kind]) if kind in PROGRAMS else ("sudden", 136, kind)
        ample_kills, times_ms = zip(*(ample.do(*order) for _ in range(2)), strict=True)
        assert not any(ample_kills)
        ample_ms = min(times_ms)
        for _ in range(times):
            before = _cpu_s(box.ready())
            was_killed, took_ms = box.do(*order)
            cpu_ms[kind].update(
                {key: round(1000 * (now - before[key]) / times) for key, now in _cpu_s(box).items()}
            )
            if was_killed:  # a kill earns a higher floor
                killed[kind] += 1
                box.close()
                box = Box(stage, way, "quick")
            else:
                longer_ms[kind].append(took_ms - ample_ms)
    return {"killed": killed, "longer_ms": longer_ms, "cpu_ms": cpu_ms}


def _cpu_s(box):
    """Those who share the only processor during a peak."""
    return cpu_s() | {"service": field(box.cgroup / "cpu.stat", "usage_usec") / 1e6}


def late_watcher(stage, way, why, times):
    box, outcomes = Box(stage, way, "quick"), []
    if why == "real-time":
        os.sched_setscheduler(box.pid, os.SCHED_FIFO, os.sched_param(50))
    elif why == "nohz_full":
        os.sched_setaffinity(box.pid, {int(Path("/sys/devices/system/cpu/nohz_full").read_text("ascii"))})
    while len(outcomes) < times and not any(killed for killed, _ in outcomes):
        box.ready()
        with stopped(watcher()[0]) if why == "stopped" else contextlib.nullcontext():
            box.begin(*PEAK)
            time.sleep(1)
        outcomes.append(box.outcome())
    time.sleep(1)
    killed, took_ms = zip(*outcomes, strict=True)
    return {"killed": sum(killed), "took_ms": took_ms, "held_s": None if box.user else _held_s(box)}


def _held_s(box):
    with urllib.request.urlopen("http://127.0.0.1:9477/metrics") as answer:
        lines = answer.read().decode().splitlines()
    return next(round(float(one.split()[1]), 4) for one in lines if "brake_held" in one and box.name in one)


def during_podman(stage, way, call_s, kind="huge 1", *, full_of_cache=False):
    """The OCI runtime waits for `call_s` before it writes the limits that Podman has given it."""
    box = Box(stage, way, "called").ready()
    if full_of_cache:
        run("dd", "if=/dev/zero", f"of={box.folder}/file", "bs=1M", "count=80", "oflag=direct")
        box.do("reread", "/pipes/file", 1)
        until(lambda: box.read_mib("high") is None, "the page cache has driven the brake away")
    runtime, mark = Path(shutil.which("runc" if way == "runc" else "crun")), box.folder / "slow"
    real = runtime.rename(runtime.with_suffix(".real"))
    stage.callback(real.rename, runtime)
    runtime.write_text(SLOW_RUNTIME.format(mark, call_s, real), "utf-8")
    runtime.chmod(0o755)
    mark.touch()
    scaling = stage.spawn(*box.piriscale("scale", box.name, "--pids", "500"), stdout=subprocess.DEVNULL)
    until(lambda: not mark.exists(), "Podman calls the runtime")
    killed, took_ms = box.do("sudden", 136, kind, call_s + 1)
    return {"killed": killed, "took_ms": took_ms - round(1000 * (call_s + 1)), "exit_code": scaling.wait()}


def during_systemd(stage, way, call_s):
    """A first raise makes the agent call systemd. The bus stands still, and the peak begins meanwhile."""
    box = Box(stage, way, "called", 64, "--label=piriscale.memory-max=512m").ready()
    with stopped(int(box.systemctl("show", "-P", "MainPID", "dbus"))):
        box.do("churn", 36, 1)
        time.sleep(0.5)
        first_mib = box.read_mib("max")
        box.begin("sudden", first_mib + 8, "huge", 1, call_s + 1)
        time.sleep(call_s)
    return {"killed": box.outcome()[0], "first_mib": first_mib}
