"""Whatever episodes are forged: a degradation is told as without them, and nothing forged stays retained."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import settings as profile
from hypothesis import strategies as st

from components.common.settings import ThresholdSettings
from components.monitoring_server import episodes
from schemas.limits import Amount, Limits
from schemas.message import LARGEST_INTEGER
from schemas.metrics import ContainerMetrics, ContainerUse
from schemas.performance import PerfEvent, PerfState
from tests.monitoring_server.car import EPOCH_MS, Car

STATES = st.builds(
    PerfState,
    node=st.sampled_from(["hpc-1", "ghost"]),
    workload_id=st.sampled_from(["nav", "ghost"]),
    episode_id=st.sampled_from(["forged-1", "forged-2"]),
    since=st.integers(0, LARGEST_INTEGER - 1) | st.just(EPOCH_MS),
)


def told(car: Car, *latencies: float) -> list[tuple[type[PerfEvent], str]]:
    """The events of these samples, each answered."""
    events = car.latency(*latencies)
    for event in {one.event_id: one for one in events}.values():
        car.answer(event)
    return [(type(event), event.workload_id) for event in events]


@profile(max_examples=60, deadline=None)
@given(st.lists(st.tuples(STATES, st.sampled_from([100.0, 450.0])), max_size=10))
def test_random_forged_episodes_change_no_event_and_are_gone_in_the_end(
    forgeries: list[tuple[PerfState, float]],
) -> None:
    car, untouched = Car(), Car()
    for forged, latency in forgeries:
        car.states[forged.node, forged.workload_id] = forged
        car.hear(forged)
        assert told(car, latency) == told(untouched, latency)
    after = [450.0] * 8 + [100.0] * 8
    assert [told(car, one) for one in after] == [told(untouched, one) for one in after]
    car.wait(90)
    assert car.states == {}


def test_samples_that_cannot_become_an_event_make_no_other_sample_count_twice(
    caplog: pytest.LogCaptureFixture,
) -> None:
    """The shell retries a message if its handler raises. Here the sum of the throttled times overflows."""
    car, limits = Car(ThresholdSettings(workload="*", latency_ms=300)), Limits(cpu_limit=1000)
    honest = ContainerUse(workload_id="nav", usage=Amount(cpu=1), limits=limits, cpu_throttled_ms=1)
    forged = ContainerUse(workload_id="ghost", usage=Amount(cpu=1000), limits=limits, cpu_throttled_ms=1e308)
    for _sample in range(3):
        for _try in range(4):
            with suppress(ValueError):
                car.hear(ContainerMetrics(node="hpc-1", containers=(honest, forged)))
                break
    assert car.server.fleet.nodes["hpc-1"].workloads["nav"].throttled_ms == 3
    assert "cannot judge ghost on hpc-1" in caplog.text


def test_forged_episodes_are_remembered_in_bounds(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(episodes, "WORKLOADS_MAX", 2)
    car = Car()
    for name in "abc":
        car.states["hpc-1", name] = PerfState(node="hpc-1", workload_id=name, episode_id="forged", since=0)
        car.hear(car.states["hpc-1", name])
    car.wait(90)
    assert list(car.states) == [("hpc-1", "c")], "the others were remembered, and are emptied"
