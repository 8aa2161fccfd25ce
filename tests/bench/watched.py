"""From an action to a limit in force under `up`, with the page, a subscriber to `#` and a broker that persists."""

import subprocess
import tempfile
import time
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median

from tests.bench.against_release import up_of
from tests.bench.baselines import BareRest
from tests.bench.in_force import REST_S, UNDER_THE_TOLERANCE, QuotaWatcher, quota_file
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.fixtures.broker import free_port
from tests.fixtures.podman import Box
from tests.releases.release import OURS
from tests.system.fleet import NODE
from tests.system.foreign import ForeignClient


def run(scale: Scale, progress: Progress) -> Report:
    """Actions take turns with bare REST updates of the same container."""
    report, in_force_s, bare_s = Report("watched"), [], []
    with tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as name, ExitStack() as stack:
        up = stack.enter_context(up_of(OURS, Path(name) / "up", {"dashboard": {"port": free_port()}}))
        box = Box(up.podman, "app", up.podman.run("app", "sleep", "1000", cpus=0.2, memory_mib=64))
        with ForeignClient(up.port) as client:
            client.state(NODE, box.name, lambda body: "actual" in body)
        explorer = subprocess.Popen(["mosquitto_sub", "-p", str(up.port), "-t", "#"], stdout=subprocess.DEVNULL)
        stack.callback(stack.enter_context(explorer).terminate)
        rest = stack.enter_context(closing(BareRest(up.podman.socket)))
        quota = stack.enter_context((box.directory("cpu") / quota_file(box)).open("rb"))
        client = stack.enter_context(ForeignClient(up.port, subscribe=("scaling/status",)))
        for number in progress.each(range(scale.of(40, short=3)), "watched"):
            quota_us = 40_000 if number % 2 else 60_000
            time.sleep(2 * REST_S)
            watcher, began = QuotaWatcher(quota.fileno(), quota_us), time.perf_counter()
            final = client.final(client.scale(NODE, box.name, target={"cpu_limit": quota_us // 100}))
            assert final["outcome"] == "COMPLETED", final
            in_force_s.append(watcher.moment() - began)
            time.sleep(2 * REST_S)
            bare_s.append(
                rest.update(box.id, {"cpu": {"quota": quota_us + UNDER_THE_TOLERANCE, "period": 100_000}})
            )
    report.add("action → in force, p50", median(in_force_s) * 1000, "ms", baseline=median(bare_s) * 1000, most=1.3)
    return report
