"""Where a grant is likely, RECORD does not wait for it."""

import pytest

from schemas.enums import ActionOutcome, Reason
from schemas.node import UpdateRequest
from schemas.resources import DesiredRequest, ValidateRequest
from schemas.scaling import ScalingStatus
from tests.action_controller.bench import Bench


@pytest.fixture(autouse=True)
def room(bench: Bench) -> None:
    bench.capacity(4000, term="t1")


def requests(bench: Bench) -> list[type]:
    return [type(said) for said in bench.said if not isinstance(said, ScalingStatus)]


def test_record_follows_validate_at_once_and_each_phase_is_still_told(bench: Bench) -> None:
    bench.act()
    assert requests(bench) == [ValidateRequest, DesiredRequest]
    assert bench.only(DesiredRequest).term == "t1"
    bench.granted()
    assert (requests(bench), bench.phases()) == ([], [("a-1", "recording")])
    bench.recorded()
    assert requests(bench) == [UpdateRequest]


@pytest.mark.parametrize(("cpu", "dry_run"), [(4001, False), (4000, True)])
def test_a_dry_run_and_what_hardly_fits_are_only_validated(bench: Bench, cpu: int, dry_run: bool) -> None:
    bench.act(cpu=cpu, dry_run=dry_run)
    assert requests(bench) == [ValidateRequest]


def test_a_refusal_ends_the_action_with_its_own_reason(bench: Bench) -> None:
    bench.act()
    bench.refused()
    assert bench.not_recorded() == []
    final = bench.finals["a-1"]
    assert (final.outcome, final.reason) == (ActionOutcome.REJECTED, Reason.INSUFFICIENT_CPU)


def test_a_record_that_came_too_early_is_sent_again_after_the_grant(bench: Bench) -> None:
    bench.act()
    bench.granted()
    bench.not_recorded()
    again = bench.only(DesiredRequest)
    assert (again.term, again.attempt) == (None, 1)


def test_after_a_late_grant_its_answer_is_not_waited_for(bench: Bench) -> None:
    bench.act()
    bench.after(1)
    bench.granted()
    assert bench.only(DesiredRequest).term is None
