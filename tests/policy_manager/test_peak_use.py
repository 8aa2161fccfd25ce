"""The peak usage that a step back must leave room for."""

import pytest

from components.policy_manager.restoring import PeakUse
from schemas.limits import Amount


def test_a_short_look_at_a_burst_does_not_hold_a_step_up() -> None:
    most = PeakUse()
    for tenth in range(31):
        most.add(Amount(cpu=0 if tenth % 10 else 1000, memory=tenth), 100 + tenth / 10)
    assert most.amount is not None
    assert 80 <= most.amount.cpu <= 120


@pytest.mark.parametrize("peak", range(13))
def test_a_step_back_heeds_the_memory_of_every_sample(peak: int) -> None:
    most = PeakUse()
    for tenth in range(13):
        most.add(Amount(memory=500 if tenth == peak else 10), 100 + tenth / 10)
    assert most.amount == Amount(memory=500)
