"""The controllers that piriscale is compared with do what their publications say; what is told of all is true."""

from dataclasses import replace

import pytest

from tests.bench.relief.controllers import Amount, Controller, Look, Percentile, TargetUse, ThrottleRatio
from tests.bench.relief.traces import ANSWER_S, TRACES
from tests.bench.relief.verdict import late_s


def limit_after(
    controller: Controller, looks: int, use: float, *, throttled: bool, limit: float = 0.1, since: float = 0
) -> float:
    """The CPU limit after so many looks at a container that uses `use` CPUs, or its limit if that is less."""
    look = Look(0, Amount(limit, 64), Amount(0, 10), throttled)
    for number in range(looks):
        look = replace(look, at=since + number / 10, used=Amount(min(use, look.limit.cpus), 10))
        look = replace(look, limit=controller(look))
    return look.limit.cpus


def test_the_percentile_decides_once_a_minute_and_sees_no_more_than_the_limit_lets_through() -> None:
    assert limit_after(Percentile(), 600, 1, throttled=True) == 0.1
    assert limit_after(Percentile(), 601, 1, throttled=True) == pytest.approx(0.115, rel=0.06)


def test_the_percentile_leaves_out_the_highest_tenth() -> None:
    controller = Percentile()
    limit_after(controller, 550, 0.02, throttled=False)
    assert limit_after(controller, 51, 0.1, throttled=False, since=55) == pytest.approx(0.023, rel=0.06)


def test_the_target_use_holds_the_highest_need_for_twenty_seconds() -> None:
    controller = TargetUse()
    assert limit_after(controller, 10, 0.1, throttled=True) == pytest.approx(0.2)
    assert limit_after(controller, 190, 0.01, throttled=False, limit=0.2) == pytest.approx(0.2)
    assert limit_after(controller, 10, 0.01, throttled=False, limit=0.2) == pytest.approx(0.02)


def test_the_throttle_ratio_raises_what_is_throttled_and_takes_a_lowering_back_that_hurts() -> None:
    controller = ThrottleRatio()
    assert limit_after(controller, 10, 0.1, throttled=True) == pytest.approx(0.1 * 1.94)
    assert limit_after(ThrottleRatio(), 10, 0.01, throttled=False) == pytest.approx(0.05), "by half at most"
    lowered = ThrottleRatio()
    limit_after(lowered, 10, 0.01, throttled=False)
    assert limit_after(lowered, 1, 0.05, throttled=True, limit=0.05) == pytest.approx(0.15)


def test_late_is_the_time_before_each_slow_answer_and_all_silence() -> None:
    assert late_s([(0.5, 0.1), (1.0, 0.3), (1.5, 0.1)], 2) == pytest.approx(0.5)
    assert late_s([(0.5, 0.1)], 5) == pytest.approx(4.5)


@pytest.mark.parametrize("name", TRACES)
def test_a_trace_is_carried_by_its_peak_and_begins_with_what_the_start_carries(name: str) -> None:
    trace = TRACES[name]
    times = list(trace.arrivals(100))
    busiest = max(sum(second <= at < second + 1 for at in times) for second in range(100)) * ANSWER_S
    assert busiest <= trace.peak_cpus
    assert sum(at < 1 for at in times) * ANSWER_S <= 0.05
