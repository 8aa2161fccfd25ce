"""What an idle `up` costs with many policies, against one with two. Both run in the same minute."""

import sys
import time
from contextlib import ExitStack
from pathlib import Path

from tests.bench.baselines import cpu_seconds
from tests.bench.plant import plant
from tests.bench.report import Report
from tests.system.foreign import ForeignClient

FEW = 2
SETTLE_S = 10


def run(scale, progress):
    report = Report("policies")
    many, containers, seconds = scale.of(2000, short=20), scale.of(200, short=5), scale.of(60, short=2)
    with ExitStack() as stack:
        pids = {count: _up(stack.enter_context(plant(())), count, containers) for count in (FEW, many)}
        time.sleep(scale.of(SETTLE_S, short=1))
        before = {count: cpu_seconds(pid) for count, pid in pids.items()}
        for _ in progress.each(range(seconds), "idle"):
            time.sleep(1)
        used = {count: (cpu_seconds(pid) - before[count]) / seconds * 100 for count, pid in pids.items()}
    report.add(f"idle CPU with {many:,} policies", used[many], "%", baseline=max(used[FEW], 0.01), most=1.2)
    report.remarks.append(
        f"{containers} simulated containers; as many thresholds as policies; baseline: {FEW} of each"
    )
    return report


def _up(running, count, containers):
    """Start `up`, and return its process id when all is known. Only the last entries match a container."""
    names = [*(f"other-{number}-*" for number in range(count - 1)), "sim-*"]
    sections = {
        "node_agent": {
            "node": "hpc-1",
            "runtime": "simulated",
            "simulated_containers": containers,
            "state_dir": str(running.folder / "agent"),
        },
        "dashboard": {"port": 0},
        "policy": [{"workload": name, "factor": 3} for name in names],
        "monitoring": {"thresholds": [{"workload": name, "latency_ms": 300} for name in names]},
    }
    program = str(Path(sys.executable).with_name("piriscale"))
    running.spawn("up", [program, "up", "-c", str(running.configure(sections))])
    with ForeignClient(running.broker.port, subscribe=("resources/state/#",)) as client:
        running.await_states(client, containers)
    return running.processes["up"].pid
