"""Back to the baseline after a recovery that lasts: only if asked for, only if nothing speaks against it."""

from pathlib import Path

import pytest

from components.common.settings import PolicySettings
from schemas.enums import ActionOutcome, CauseType, Phase, Reason, SyncState, TaskState
from schemas.limits import Amount, Limits
from schemas.metrics import Strain
from schemas.scaling import Cause, ScalingAction, ScalingStatus
from tests.policy_manager.desk import LIMITS, NAV, Desk, by_hand, degraded, final, recovered, state

RESTORING = PolicySettings(workload="nav", max=Limits(cpu_limit=4000), restore_after_s=60)
RAISED = Limits(cpu_limit=2000, memory_limit=512)


@pytest.fixture
def desk(tmp_path: Path) -> Desk:
    """A workload that was scaled from 1000m to 2000m."""
    return scaled(Desk(tmp_path, RESTORING))


def scaled(desk: Desk) -> Desk:
    desk.hear(state())
    desk.hear(final(desk.action(degraded("e-1"))))
    desk.hear(state(generation=8, actual=RAISED))
    return desk


def restored(desk: Desk, seconds: float = 61) -> list[ScalingAction]:
    """Actions said by themselves in this time, each once."""
    return list({one.action_id: one for one in desk.wait(seconds) if isinstance(one, ScalingAction)}.values())


def test_a_recovery_that_lasts_brings_the_baseline_back(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    assert restored(desk, 59) == []
    (action,) = restored(desk, 2)
    assert action.target == Limits(cpu_limit=1000)
    assert action.current == RAISED
    assert action.base_generation == 8
    assert (action.cause.type, action.cause.event_id) == (CauseType.RESTORE, "e-2")
    assert desk.hear(final(action)) == [], "the event has its outcome already"
    desk.hear(state(generation=9, actual=LIMITS))
    assert restored(desk, 300) == []


def test_a_baseline_that_the_policy_names_comes_before_what_was_in_force(tmp_path: Path) -> None:
    named = RESTORING.model_copy(update={"baseline": Limits(cpu_limit=1500)})
    desk = scaled(Desk(tmp_path, named))
    desk.hear(recovered("e-2"))
    (action,) = restored(desk)
    assert action.target == Limits(cpu_limit=1500)


def test_by_default_nothing_is_lowered(tmp_path: Path) -> None:
    desk = scaled(Desk(tmp_path, NAV))
    desk.hear(recovered("e-2"))
    assert restored(desk, 3600) == []


def test_a_new_degradation_cancels_the_return(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    desk.wait(30)
    for number in range(10):
        desk.hear(degraded(f"again-{number}", usage=None))
        assert restored(desk, 30) == []
    desk.hear(recovered("e-4"))
    assert [action.cause.event_id for action in restored(desk)] == ["e-4"]


def test_the_wait_goes_on_over_a_crash(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    desk.wait(30)
    desk.restart(away_s=20)
    desk.hear(state(generation=8, actual=RAISED))
    assert restored(desk, 9) == []
    assert len(restored(desk, 2)) == 1


def test_an_open_return_is_said_again_after_a_crash_and_is_not_doubled(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    (action,) = restored(desk)
    assert desk.restart() == [action]
    desk.hear(state(generation=8, actual=RAISED))
    assert restored(desk, 100) == [action]
    in_force(desk, action, 9)
    assert restored(desk, 100) == []


def test_the_baseline_is_what_was_before_the_first_of_several_scalings(desk: Desk) -> None:
    desk.wait(10)
    desk.hear(final(desk.action(degraded("e-2", usage=Amount(cpu=1900, memory=100)))))
    desk.hear(state(generation=9, actual=Limits(cpu_limit=4000, memory_limit=512)))
    desk.hear(recovered("e-3"))
    (first,) = restored(desk)
    in_force(desk, first, 10)
    (second,) = restored(desk)
    assert second.target == Limits(cpu_limit=1000)


def test_after_the_return_the_next_scaling_has_a_new_baseline(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    (action,) = restored(desk)
    desk.hear(final(action))
    desk.hear(state(generation=9, actual=Limits(cpu_limit=1100, memory_limit=512)))
    desk.wait(100)
    desk.hear(final(desk.action(degraded("e-3", usage=Amount(cpu=1050, memory=1)))))
    desk.hear(state(generation=10, actual=Limits(cpu_limit=2200, memory_limit=512)))
    desk.hear(recovered("e-4"))
    (action,) = restored(desk)
    assert action.target == Limits(cpu_limit=1100)


@pytest.mark.parametrize("outcome", [ActionOutcome.REJECTED, ActionOutcome.FAILED])
def test_a_scaling_that_changed_nothing_leaves_nothing_to_return_to(
    tmp_path: Path, outcome: ActionOutcome
) -> None:
    desk = Desk(tmp_path, RESTORING)
    desk.hear(state())
    desk.hear(final(desk.action(degraded("e-1")), outcome, Reason.RUNTIME_ERROR))
    desk.hear(state(generation=8, actual=RAISED))
    desk.hear(recovered("e-2"))
    assert restored(desk, 300) == []


def test_a_return_that_was_refused_is_tried_after_the_next_recovery(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    (action,) = restored(desk)
    desk.hear(final(action, ActionOutcome.REJECTED, Reason.BELOW_USAGE))
    assert restored(desk, 300) == []
    desk.hear(recovered("e-3"))
    assert [action.action_id for action in restored(desk)] == ["act-e-3"]


def test_a_return_that_was_refused_holds_up_no_way_up(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    (step,) = restored(desk)
    desk.hear(final(step, ActionOutcome.REJECTED, Reason.BELOW_USAGE))
    again = desk.action(degraded("e-3", limits=RAISED, usage=Amount(cpu=1900, memory=100)))
    assert again.target == Limits(cpu_limit=4000)


def test_limits_that_are_at_the_baseline_already_need_nothing(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    desk.hear(state(generation=9, actual=LIMITS))
    assert restored(desk, 100) == []
    desk.hear(state(generation=10, actual=RAISED))
    assert restored(desk, 100) == []


def test_a_pause_puts_the_return_off(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    desk.pause()
    assert restored(desk, 300) == []
    desk.pause(paused=False)
    assert len(restored(desk, 1)) == 1


def test_without_a_known_state_the_return_waits(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    desk.manager.state.forget_workload(("hpc-1", "nav"))
    assert restored(desk, 100) == []
    desk.hear(state(generation=8, actual=None, desired=None, sync_state=SyncState.UNKNOWN))
    assert restored(desk, 1) == []
    desk.hear(state(generation=8, actual=RAISED))
    assert len(restored(desk, 1)) == 1


def test_limits_that_a_person_chose_are_not_undone(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    desk.hear(final(by_hand(Limits(cpu_limit=4000))))
    desk.hear(state(generation=9, actual=Limits(cpu_limit=4000, memory_limit=512)))
    assert restored(desk, 300) == []


@pytest.mark.parametrize(
    "status",
    [
        final(by_hand(LIMITS), ActionOutcome.REJECTED),
        final(by_hand(LIMITS, dry_run=True)),
        final(by_hand(LIMITS)).model_copy(update={"generation": 7}),  # told again, when the present one is 8
        final(by_hand(LIMITS, cause=Cause(type=CauseType.RECONCILE))),
        final(by_hand(LIMITS, workload_id="radio")),
        ScalingStatus(
            action_id="cli-1",
            node="hpc-1",
            workload_id="nav",
            state=TaskState.RUNNING,
            phase=Phase.UPDATING,
            cause=Cause(type=CauseType.CLI),
        ),
    ],
)
def test_what_others_did_without_effect_changes_nothing(desk: Desk, status: ScalingStatus) -> None:
    desk.hear(recovered("e-2"))
    desk.hear(status)
    assert len(restored(desk)) == 1


def test_the_return_waits_for_an_action_that_has_not_ended(desk: Desk) -> None:
    desk.wait(10)
    action = desk.action(degraded("e-2", usage=Amount(cpu=1900, memory=1)))
    desk.hear(recovered("e-3"))
    assert restored(desk, 100) == [action], "only repeated"
    desk.hear(final(action))
    assert [back.action_id for back in restored(desk, 2)] == ["act-e-3"]


def test_a_degradation_during_the_return_waits_for_its_end(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    (action,) = restored(desk)
    assert desk.outcome(degraded("e-3", usage=Amount(cpu=1900, memory=1))).reason is Reason.COOLDOWN
    desk.hear(final(action))
    desk.hear(state(9, LIMITS))
    assert desk.action(degraded("e-4", usage=Amount(cpu=1900, memory=1))).target == Limits(cpu_limit=2000)


FOUR_TIMES = Limits(cpu_limit=4000, memory_limit=512)


def in_force(desk: Desk, action: ScalingAction, generation: int) -> None:
    limits = (action.current or LIMITS).merged(action.target)
    desk.hear(state(generation, limits))
    desk.hear(final(action))


def raised_twice(desk: Desk) -> Desk:
    """From 1000m over 2000m to 4000m, and well since."""
    again = desk.action(degraded("e-again", limits=RAISED, usage=Amount(cpu=1900, memory=100)))
    in_force(desk, again, 9)
    desk.hear(recovered("e-2"))
    return desk


def test_it_gives_back_in_steps_each_after_it_was_well_for_as_long(desk: Desk) -> None:
    raised_twice(desk)
    (first,) = restored(desk)
    assert first.target == Limits(cpu_limit=2000)
    in_force(desk, first, 10)
    assert restored(desk, 59) == []
    (second,) = restored(desk, 2)
    assert second.target == Limits(cpu_limit=1000)
    assert second.action_id != first.action_id
    in_force(desk, second, 11)
    assert restored(desk, 300) == []


def test_it_gives_back_no_more_than_use_allows(desk: Desk) -> None:
    raised_twice(desk)
    desk.using = Amount(cpu=1200, memory=100)
    (first,) = restored(desk)
    assert first.target == Limits(cpu_limit=2000)
    in_force(desk, first, 10)
    (second,) = restored(desk)
    assert second.target == Limits(cpu_limit=1651), "a tenth more than 1200m is below 80 % of it"
    in_force(desk, second, 11)
    assert restored(desk, 300) == []
    desk.using = Amount(cpu=300, memory=100)
    (third,) = restored(desk, 121)
    assert third.target == Limits(cpu_limit=1000), "as soon as less is used"


def test_a_step_leaves_the_free_memory_that_agents_insist_on(tmp_path: Path) -> None:
    desk = Desk(tmp_path, RESTORING)
    before = Limits(cpu_limit=1000, memory_limit=64)
    desk.hear(state(actual=before))
    in_force(desk, desk.action(degraded("e-1", limits=before, usage=Amount(cpu=100, memory=60))), 8)
    desk.using = Amount(cpu=100, memory=50)
    desk.hear(recovered("e-2"))
    (step,) = restored(desk)
    assert step.target.memory_limit is not None
    assert 50 + desk.settings.node_agent.memory_margin_mib <= step.target.memory_limit < 128


def test_no_step_is_taken_before_somebody_looked_at_what_is_used(desk: Desk) -> None:
    desk.using = None
    desk.hear(recovered("e-2"))
    assert restored(desk, 300) == []
    desk.using = Amount(cpu=100, memory=100)
    assert len(restored(desk, 3)) == 1


def test_what_was_throttled_in_bursts_keeps_between_that_and_what_cured_it(tmp_path: Path) -> None:
    """On average it uses 74m. At 400m it was throttled all the same, at 800m it was not, at 566m it is again."""
    desk = Desk(tmp_path, RESTORING)
    before, held_up = Limits(cpu_limit=400), Strain(cpu_throttled_percent=36)
    desk.hear(state(actual=before))
    desk.using = Amount(cpu=74, memory=1)
    in_force(desk, desk.action(degraded("e-1", limits=before, usage=desk.using, strain=held_up)), 8)
    desk.hear(recovered("e-2"))
    (step,) = restored(desk)
    assert step.target == Limits(cpu_limit=566)
    in_force(desk, step, 9)
    desk.wait(3)
    taken_back = desk.action(degraded("e-3", limits=step.target, usage=desk.using, strain=held_up))
    assert taken_back.target == Limits(cpu_limit=800)
    in_force(desk, taken_back, 10)
    desk.hear(recovered("e-4"))
    assert restored(desk, 600) == []


def test_a_step_that_does_harm_is_taken_back_at_once_whatever_it_was_that_fell_short(desk: Desk) -> None:
    desk.hear(recovered("e-2"))
    (step,) = restored(desk)
    in_force(desk, step, 9)
    desk.wait(3)
    taken_back = desk.action(degraded("e-3", usage=Amount(cpu=100, memory=100)))
    assert (taken_back.target, taken_back.base_generation) == (Limits(cpu_limit=2000), 9)
    in_force(desk, taken_back, 10)
    desk.hear(recovered("e-4"))
    assert restored(desk, 119) == []
    assert len(restored(desk, 2)) == 1


def test_what_degrades_again_after_a_step_has_it_back_and_the_next_try_waits_twice_as_long(desk: Desk) -> None:
    raised_twice(desk)
    (first,) = restored(desk)
    in_force(desk, first, 10)
    desk.wait(20)
    taken_back = desk.action(degraded("e-4", limits=RAISED, usage=Amount(cpu=1900, memory=100)))
    assert taken_back.target == Limits(cpu_limit=4000)
    in_force(desk, taken_back, 11)
    desk.hear(recovered("e-5"))
    assert restored(desk, 119) == []
    desk.restart()
    desk.hear(state(11, FOUR_TIMES))
    (again,) = restored(desk, 2)
    assert again.target == Limits(cpu_limit=2000)


def test_a_degradation_long_after_a_step_is_not_blamed_on_it(desk: Desk) -> None:
    raised_twice(desk)
    for generation in (10, 11):
        (step,) = restored(desk)
        in_force(desk, step, generation)
    desk.wait(600)
    in_force(desk, desk.action(degraded("e-4")), 12)
    desk.hear(recovered("e-5"))
    assert len(restored(desk, 61)) == 1


def test_one_that_degrades_while_a_step_is_on_its_way_takes_no_further_step(desk: Desk) -> None:
    raised_twice(desk)
    (first,) = restored(desk)
    desk.hear(degraded("e-4", limits=FOUR_TIMES, usage=Amount(cpu=3900, memory=100)))
    in_force(desk, first, 10)
    assert restored(desk, 80) == []
