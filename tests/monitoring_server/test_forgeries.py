"""Whatever episodes are forged: a degradation is told as without them, and nothing forged stays retained."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import settings as profile
from hypothesis import strategies as st

from components.config.settings import ThresholdSettings
from components.monitoring_server import episodes
from schemas.limits import Amount, Limits
from schemas.message import LARGEST_INTEGER
from schemas.messages.metrics import ContainerMetrics, ContainerUse
from schemas.messages.performance import PerfEvent, PerfState
from tests.monitoring_server.driver import EPOCH_MS, MonitorDriver

STATES = st.builds(
    PerfState,
    node=st.sampled_from(["hpc-1", "ghost"]),
    workload_id=st.sampled_from(["nav", "ghost"]),
    episode_id=st.sampled_from(["forged-1", "forged-2"]),
    since=st.integers(0, LARGEST_INTEGER - 1) | st.just(EPOCH_MS),
)


def told(monitor: MonitorDriver, *latencies: float) -> list[tuple[type[PerfEvent], str]]:
    """The events of these samples, each answered."""
    events = monitor.latency(*latencies)
    for event in {one.event_id: one for one in events}.values():
        monitor.answer(event)
    return [(type(event), event.workload_id) for event in events]


@pytest.mark.thorough
@profile(max_examples=60, deadline=None)
@given(st.lists(st.tuples(STATES, st.sampled_from([100.0, 450.0])), max_size=10))
def test_random_forged_episodes_change_no_event_and_are_gone_in_the_end(
    forgeries: list[tuple[PerfState, float]],
) -> None:
    monitor, untouched = MonitorDriver(), MonitorDriver()
    for forged, latency in forgeries:
        monitor.retain(forged)
        assert told(monitor, latency) == told(untouched, latency)
    after = [450.0] * 8 + [100.0] * 8
    assert [told(monitor, one) for one in after] == [told(untouched, one) for one in after]
    monitor.wait(90)
    assert monitor.states == {}


@pytest.mark.parametrize(
    "huge", [{"cpu_throttled_ms": 1e308}, {"cpu_pressure_percent": 1e308}, {"oom_kills": LARGEST_INTEGER}]
)
def test_huge_samples_become_an_event_like_any_other(huge: dict[str, Any]) -> None:
    """Their sum overflowed and the handler raised. The shell then handed the whole batch over again."""
    monitor = MonitorDriver(ThresholdSettings(workload="*"))
    use = ContainerUse(workload_id="ghost", usage=Amount(cpu=LARGEST_INTEGER), limits=Limits(cpu_limit=1), **huge)
    events = [event for _ in range(3) for event in monitor.hear(ContainerMetrics(node="hpc-1", containers=(use,)))]
    assert [event.workload_id for event in events] == ["ghost"]


def test_forged_episodes_are_remembered_in_bounds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(episodes, "WORKLOADS_MAX", 2)
    monitor = MonitorDriver()
    for name in "abc":
        monitor.retain(PerfState(node="hpc-1", workload_id=name, episode_id="forged", since=0))
    monitor.wait(90)
    assert list(monitor.states) == [("hpc-1", "c")], "the others were remembered, and are emptied"
