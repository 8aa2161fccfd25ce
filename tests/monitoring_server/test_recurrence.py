"""Throttling explains a bad sample only if it was long enough, and the good samples had less of it."""

import pytest

from components.common.settings import ThresholdSettings
from schemas.metrics import AppMetrics
from tests.monitoring_server.driver import MonitorDriver

LATENCY = ThresholdSettings(workload="nav", latency_ms=100)


def is_late(throttled_ms, measures, *, samples_a_second=1, thresholds=LATENCY):
    """`throttled_ms` gets the number of the second, and `measures` that of the application's sample."""
    monitor, events = MonitorDriver(thresholds), []
    for second in range(36):
        for number in range(second * samples_a_second, (second + 1) * samples_a_second):
            monitor.clock.sleep(1 / samples_a_second - 0.001)
            events += monitor.hear(AppMetrics(node="hpc-1", workload_id="nav", **measures(number)))
        ms = throttled_ms(second)
        events += monitor.use(300, after_s=0.001, cpu_throttled_ms=ms, cpu_throttled_percent=20 * bool(ms))
    return bool(events)


def one_in_seven(slow_ms):
    return lambda number: {"latency_ms": slow_ms if number % 7 == 6 else 10}


@pytest.mark.parametrize(
    ("with_bad_ms", "with_good_ms", "slow_ms", "late"),
    [
        (160, 0, 200, True),
        (160, 60, 200, True),
        (160, 140, 200, False),
        (160, 160, 200, False),
        (160, 0, 2000, False),
        (600, 0, 1000, True),
        (0, 0, 200, False),
    ],
)
def test_the_throttling_of_a_bad_sample_is_compared_with_its_delay_and_with_good_samples(
    with_bad_ms, with_good_ms, slow_ms, late
):
    assert is_late(lambda second: with_bad_ms if second % 7 == 6 else with_good_ms, one_in_seven(slow_ms)) is late


@pytest.mark.parametrize("samples_a_second", [2, 5])
def test_a_fast_sender_is_compared_with_the_seconds_that_had_no_bad_sample(samples_a_second):
    assert not is_late(lambda _: 160, one_in_seven(200), samples_a_second=samples_a_second)


@pytest.mark.parametrize(("harmless_at", "late"), [((0,), True), ((0, 16), False)])
def test_a_harmless_burst_counts_for_twenty_seconds(harmless_at, late):
    def throttled_ms(second):
        return 160 * (second % 7 == 6 or second in harmless_at)

    assert is_late(throttled_ms, one_in_seven(200)) is late


@pytest.mark.parametrize(("with_good_ms", "late"), [(0, True), (160, False)])
def test_a_frame_rate_is_only_compared_with_good_samples(with_good_ms, late):
    def frames(number):
        return {"fps": 20 if number % 7 == 6 else 30}

    thresholds = ThresholdSettings(workload="nav", fps_min=25)
    assert is_late(lambda second: 160 if second % 7 == 6 else with_good_ms, frames, thresholds=thresholds) is late
