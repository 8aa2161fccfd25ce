"""From a load that steps up to enough CPU, with the defaults. This tree and the last release take turns."""

import os
import signal
import tempfile
import time
from pathlib import Path

from components.node_agent.observing.sampling import ASLEEP_S
from tests.bench.against_release import up_of
from tests.bench.report import Report, quantile
from tests.fixtures.podman import Box
from tests.releases.release import FOURTH, OURS, install
from tests.system.fleet import NODE
from tests.system.foreign import ForeignClient

FIRST_CPU = 0.2
QUOTA = 20_000
TIMES = 8
GIVE_UP_S = 20.0
LOOK_S = 0.002
BETWEEN_LOOKS_S = 0.37
"""Each round begins at another moment between two of the agent's usual looks."""
LOAD = "(while :; do :; done) & while :; do :; done"
BEFORE = {"a light load": (0.02, 3.0), "sleep": (1000, 2 + ASLEEP_S)}
"""Before the step: how many seconds the container sleeps at a time, and how long that goes on."""
SECTIONS = {
    "monitoring": {"thresholds": [{"workload": "busy-*"}]},
    "resource_manager": {"absent_hold_s": 0},
    "dashboard": {"port": 0},
}


def run(scale, progress):
    report = Report("load step")
    with tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as name:
        folder = Path(name)
        (folder / "release").mkdir()
        release = install(FOURTH, folder / "release")
        with up_of(OURS, folder / "a", SECTIONS) as ours, up_of(release, folder / "b", SECTIONS) as theirs:
            for what, (sleep_s, for_s) in BEFORE.items():
                now, then = [], []
                for number in progress.each(range(scale.of(15, short=1)), f"from {what}"):
                    for up, taken in ((ours, now), (theirs, then)):
                        step = (f"busy-{sleep_s}-{number}", sleep_s, for_s + number * BETWEEN_LOOKS_S % 1)
                        taken.append(_step(up, *step))
                _add(report, what, now, then)
    report.remarks.append(f"baseline: `up` of {FOURTH}")
    return report


def _add(report, before, now, then):
    for place, (what, most) in enumerate((("first more CPU", 1), (f"{TIMES} times the limit", None))):
        ours, theirs = (quantile([one[place] for one in taken], 0.5) for taken in (now, then))
        report.add(f"from {before} → {what}, p50", ours, "s", baseline=theirs, most=most)
    if missed := sum(enough >= GIVE_UP_S for _, enough in now):
        report.remarks.append(f"{missed} of {len(now)} had not {TIMES} times the limit within {GIVE_UP_S:g} s")
    if any(first >= GIVE_UP_S for first, _ in now):
        report.wrong.append(f"a container at its limit had no more CPU within {GIVE_UP_S:g} s")


def _step(up, name, sleep_s, for_s):
    """Seconds to the first more CPU in force, and to eight times the limit; at most 20."""
    script = f"trap 'go=1' USR1; until [ $go ]; do /bin/busybox sleep {sleep_s} & wait; done; {LOAD}"
    with ForeignClient(up.port, subscribe=("resources/#",)) as client:
        box = Box(up.podman, name, up.podman.run(name, "sh", "-c", script, cpus=FIRST_CPU, memory_mib=64))
        client.state(NODE, name, lambda body: "actual" in body)
        pid, _ = box.pid, box.quota_and_period
        time.sleep(for_s)
        os.kill(pid, signal.SIGUSR1)  # `podman exec` would wake the container earlier
        began = time.perf_counter()
        took = _until(box, QUOTA + 1, began), _until(box, QUOTA * TIMES, began)
        up.podman.command("rm", "--force", "--time", "0", name)
        client.await_message(f"resources/capacity/{NODE}", lambda body: body["allocated"]["cpu"] == 0)
    return took


def _until(box, quota, began):
    while box.quota_and_period[0] < quota:
        if time.perf_counter() - began > GIVE_UP_S:
            return GIVE_UP_S
        time.sleep(LOOK_S)
    return time.perf_counter() - began
