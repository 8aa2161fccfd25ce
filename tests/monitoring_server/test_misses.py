"""The health of a workload says whether it keeps missing its threshold, even without an episode."""

import pytest

from tests.monitoring_server.driver import MonitorDriver

BURST = (900, *[100] * 11)


@pytest.mark.parametrize(
    ("latencies", "keeps_missing"),
    [
        (BURST * 2, True),
        (BURST, None),
        ((900, 900, 100, 100), None),
        ((*BURST, *[100] * 60, *BURST), None),
        ((*BURST, *BURST, *[100] * 40), None),
    ],
    ids=["two bursts", "one burst", "one burst of two samples", "rare bursts", "they have ended"],
)
def test_repeated_misses_are_reported_for_a_minute(latencies, keeps_missing):
    monitor = MonitorDriver()
    assert monitor.latency(*latencies) == []
    assert {one.metric: one.keeps_missing for one in monitor.health.watched}["latency_ms"] is keeps_missing
