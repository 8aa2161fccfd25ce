"""A minute of samples is kept of every workload, so each must be small."""

import tracemalloc

from components.monitoring_server.evidence import SAMPLES_MAX, Recent
from schemas.limits import Amount, Limits
from schemas.metrics import ContainerUse


def test_a_minute_of_one_workload_takes_less_than_30_kilobytes() -> None:
    def sample() -> ContainerUse:
        return ContainerUse(workload_id="cam", usage=Amount(cpu=300, memory=64), limits=Limits(cpu_limit=500))

    recent = Recent()
    recent.add(sample(), 0.0)
    tracemalloc.start()
    for second in range(SAMPLES_MAX):
        recent.add(sample(), 1.0 + second)
    kept, _ = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert kept < 30_000
