"""Fast sampling is for a shortage that has just begun."""

import pytest

from components.node_agent.observing.fast_sampling import FastPeriods


@pytest.mark.parametrize(("goes_on", "sampled_fast"), [(True, False), (False, True)])
def test_the_pause_ends_early_only_after_a_calm_time(goes_on, sampled_fast):
    periods = FastPeriods(1.0)
    periods.note_shortage("app", 0)
    for second in range(1, 10):
        periods.expire(second)
        if goes_on:
            periods.note_shortage("app", second)
    periods.note_shortage("app", 10)
    assert ("app" in periods.running) is sampled_fast
