"""Takes the README's picture: the page after two peaks of a real nginx beside xz.

As root, on a quiet machine: python -m tests.dashboard.screenshot FILE [NUMBER OF WORKLOADS]
"""

import sys
import time

from components.policy_manager.manager import STATE_GRACE_S
from tests.bench.drive.contenders import CPUS, THRESHOLD_MS, Contender
from tests.bench.drive.play import node_under, users_of
from tests.bench.drive.scenarios import CALM_CPUS
from tests.dashboard.browser import chromium, watched
from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.fixtures.programs import page_kb_for
from tests.system.fleet import NODE

REQUEST_MS = 5
PEAK_CPUS = 0.5
PEAKS_S = ((8, 15), (27, 34))
SECONDS = 42


def load(at):
    return PEAK_CPUS if any(start <= at < end for start, end in PEAKS_S) else CALM_CPUS


def take(file, workloads):
    port, page_port, ours = free_port(), free_port(), Contender.PIRISCALE
    service = ours.container(100, 64, latency_ms=THRESHOLD_MS, probe=f":{port}/health")
    page_kb = page_kb_for(REQUEST_MS)
    with node_under(ours, monitoring={}, dashboard={"port": page_port}) as (podman, _), chromium() as browser:
        time.sleep(STATE_GRACE_S + 1)  # until then, nothing is borrowed
        for number in range(workloads - 2):
            podman.run(f"idle-{number + 1}", "sleep", "1000", cpus=0.01, memory_mib=16)
        programs.nginx(podman, "navigation", port, page_kb=page_kb, **service)
        programs.xz(podman, "indexer", threads=CPUS, **ours.job(64 * CPUS, 0, probed=True))
        with users_of(port, load, REQUEST_MS / 1000):
            time.sleep(SECONDS)
            with watched(browser, f"http://127.0.0.1:{page_port}/#workload={NODE}/navigation") as seen:
                time.sleep(4)  # the browser's own start leaves the node's use
                seen.page.screenshot(path=file, full_page=True, animations="disabled")


if __name__ == "__main__":
    take(sys.argv[1], int(sys.argv[2]) if sys.argv[2:] else 2)
