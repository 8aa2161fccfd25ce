"""What PolicyManager's settling of a node costs when each workload depends on the next three."""

import tempfile
import time
from contextlib import closing
from pathlib import Path

from components.common.settings import PolicySettings
from schemas.labels import OwnPolicy
from schemas.limits import Amount, Limits
from schemas.metrics import ContainerMetrics, ContainerUse
from schemas.performance import Indicator
from tests.bench.report import Report
from tests.cli.fleet import capacity
from tests.policy_manager.driver import PolicyDriver, degraded, state

FEW, MANY = 20, 200
LIMITS = Limits(cpu_limit=20, memory_limit=16)
USE = Amount(cpu=2, memory=2)
LATE = (Indicator(metric="latency_ms", value=450, threshold=300),)


def settling_ms(count, late, rounds):
    """The least CPU time for one more event of a late caller."""
    names = [f"w{number}" for number in range(count)]
    samples = [ContainerUse(workload_id=name, usage=USE, limits=LIMITS) for name in names]
    with (
        tempfile.TemporaryDirectory(prefix="ps-bench-") as folder,
        closing(PolicyDriver(Path(folder), PolicySettings(workload="*"))) as manager,
    ):
        manager.deliver(capacity("hpc-1"))
        for number, name in enumerate(names, start=1):
            labels = OwnPolicy(depends_on=names[number : number + 3] or None)
            manager.deliver(state(workload=name, actual=LIMITS, policy=labels))
        manager.deliver(ContainerMetrics(node="hpc-1", containers=samples))
        taken = []
        for number, name in enumerate([*names[:late], *names[:1] * rounds]):
            event = degraded(f"e{number}", name, USE, limits=LIMITS, indicators=LATE, episode_id=name)
            began = time.process_time()
            manager.deliver(event)
            taken.append(time.process_time() - began)
        assert manager.component.state.known("hpc-1", names[-1]).caller, "the chain is followed to its end"
    return min(taken[late:]) * 1000


def run(scale, progress):
    report, rounds = Report("dependencies"), scale.of(20, short=2)
    cases = [("one late caller", (1, 1)), ("half of them late", (FEW // 2, MANY // 2))]
    for what, late in progress.each(cases, "dependencies"):
        few, many = settling_ms(FEW, late[0], rounds), settling_ms(MANY, late[1], rounds)
        report.add(f"{MANY} workloads, {what}", many, "ms", baseline=few, most=15)
    report.remarks.append(f"CPU time for one event; baseline: {FEW} workloads")
    return report
