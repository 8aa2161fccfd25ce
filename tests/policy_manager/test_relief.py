"""Relief at once, as often as needed, and proof that it helped: what PolicyManager says through an episode."""

from pathlib import Path
from typing import Any

import pytest

from components.common.settings import PolicySettings
from schemas.enums import ActionOutcome, CauseType, EventOutcome, OnShortage, Phase, Reason, TaskState
from schemas.labels import OwnPolicy
from schemas.limits import Amount, Limits
from schemas.message import Message
from schemas.performance import Indicator, PerfDegraded, PerfEffect, PerfOutcome, PerfRecovered
from schemas.resources import NodeCapacity
from schemas.scaling import ScalingAction, ScalingStatus
from tests.fixtures.samples import counted
from tests.policy_manager.desk import LIMITS, NAV, Desk, by_hand, final, state

ROOMY = NodeCapacity(
    node="hpc-1",
    total=Amount(cpu=8000, memory=8192),
    allocated=Amount(cpu=1000, memory=512),
    reserved=Amount(cpu=800, memory=819),
    available=Amount(cpu=6200, memory=6861),
)


def room(available: int, total: int = 8000) -> NodeCapacity:
    free = Amount(cpu=available, memory=6861)
    return ROOMY.model_copy(update={"available": free, "total": Amount(cpu=total, memory=8192)})


def slow(
    event_id: str, cpu_limit: int, latency: float = 450, cpu: int | None = None, **fields: Any
) -> PerfDegraded:
    """The application is slow, and uses all of its CPU limit."""
    known = {"episode_id": "episode", **fields}
    return PerfDegraded(
        event_id=event_id,
        node="hpc-1",
        workload_id="nav",
        usage=Amount(cpu=cpu_limit if cpu is None else cpu, memory=100),
        limits=Limits(cpu_limit=cpu_limit, memory_limit=512),
        indicators=(Indicator(metric=known.pop("metric", "latency_ms"), value=latency, threshold=300),),
        **known,
    )


def well(event_id: str, latency: float) -> PerfRecovered:
    indicators = (Indicator(metric="latency_ms", value=latency, threshold=300),)
    known = {"node": "hpc-1", "workload_id": "nav", "usage": Amount(cpu=900, memory=100)}
    return PerfRecovered(event_id=event_id, episode_id="episode", indicators=indicators, **known)


def in_force(desk: Desk, action: ScalingAction) -> list[Message]:
    """The action comes into force: what ResourceManager says, and what follows ActionController's last word."""
    present = (action.current or LIMITS).merged(action.target)
    generation = (action.base_generation or 0) + 1
    assert desk.hear(state(generation, present)) == []
    return desk.hear(final(action).model_copy(update={"generation": generation}))


def refused(action: ScalingAction, reason: Reason = Reason.INSUFFICIENT_CPU) -> ScalingStatus:
    return final(action, ActionOutcome.REJECTED, reason)


def only(said: list[Message], kind: type[Message]) -> Any:
    (found,) = [message for message in said if isinstance(message, kind)]
    return found


@pytest.fixture
def desk(tmp_path: Path) -> Desk:
    desk = Desk(tmp_path, NAV.model_copy(update={"max": Limits()}))
    desk.hear(state(7, LIMITS))
    desk.hear(ROOMY)
    return desk


class TestOnTheWayUp:
    def test_the_next_step_follows_at_once_when_samples_show_the_last_one(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000)))
        said = desk.hear(slow("e-2", 2000, latency=200))
        assert only(said, ScalingAction).target == Limits(cpu_limit=4000)

    def test_what_was_measured_before_the_last_step_waits_for_the_cooldown(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000)))
        assert desk.outcome(slow("e-2", 1000, cpu=1900)).reason is Reason.COOLDOWN
        desk.wait(NAV.cooldown_s)
        assert only(desk.hear(slow("e-3", 1000, cpu=1900)), ScalingAction)

    def test_what_was_measured_before_the_last_step_is_no_proof_that_nothing_helps(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000)))
        in_force(desk, only(desk.hear(slow("e-2", 2000)), ScalingAction))
        assert desk.outcome(slow("e-3", 2000)).reason is Reason.NO_BOTTLENECK

    def test_after_a_failure_the_cooldown_holds(self, desk: Desk) -> None:
        action = desk.action(slow("e-1", 1000))
        desk.hear(final(action, ActionOutcome.FAILED, Reason.RUNTIME_ERROR))
        assert desk.outcome(slow("e-2", 1000)).reason is Reason.COOLDOWN


class TestShortage:
    @pytest.mark.parametrize("reason", [Reason.INSUFFICIENT_CPU, Reason.INFEASIBLE])
    def test_a_refusal_is_followed_at_once_by_what_there_is(self, desk: Desk, reason: Reason) -> None:
        desk.hear(room(800, total=2600))
        first = desk.action(slow("e-1", 1000))
        part = only(desk.hear(refused(first, reason)), ScalingAction)
        assert part.target == Limits(cpu_limit=1800)
        assert part.action_id != first.action_id
        said = in_force(desk, part)
        outcome = only(said, PerfOutcome)
        assert (outcome.outcome, outcome.action_id) == (EventOutcome.COMPLETED, part.action_id)
        assert "cpu 1800m of 2000m" in outcome.message

    def test_what_is_still_short_waits_for_room_as_one_action(self, desk: Desk) -> None:
        desk.hear(room(500))
        part = only(desk.hear(refused(desk.action(slow("e-1", 1000)))), ScalingAction)
        rest = only(in_force(desk, part), ScalingAction)
        assert (rest.target, rest.on_shortage) == (Limits(cpu_limit=2000), OnShortage.WAIT)
        assert rest.base_generation == 8
        assert only(desk.hear(slow("e-2", 1500, latency=440)), PerfOutcome).reason is Reason.COOLDOWN
        assert in_force(desk, rest) == [], "its event has its outcome already"
        assert only(desk.hear(slow("e-3", 2000, latency=200)), ScalingAction).target == Limits(cpu_limit=4000)

    @pytest.mark.parametrize(("priority", "said"), [(50, None), (80, 80)])
    def test_it_waits_with_the_priority_of_its_policy(
        self, tmp_path: Path, priority: int, said: int | None
    ) -> None:
        desk = Desk(tmp_path, NAV.model_copy(update={"max": Limits(), "priority": priority}))
        desk.hear(state(7, LIMITS))
        desk.hear(room(99))
        first = desk.action(slow("e-1", 1000))
        rest = only(desk.hear(refused(first)), ScalingAction)
        assert (first.priority, rest.priority) == (said, said)

    def test_who_waits_in_vain_does_not_begin_anew_with_each_action(self, desk: Desk) -> None:
        """Else a low priority would never come before others that are asked for again and again."""
        desk.hear(room(99))
        rest = only(desk.hear(refused(desk.action(slow("e-1", 1000)))), ScalingAction)
        desk.wait(60)
        desk.hear(refused(rest, Reason.EXPIRED))
        desk.wait(41)
        again = desk.action(slow("e-2", 1000))
        assert again.priority == 70, "100 s are 20"
        in_force(desk, again)
        assert only(desk.hear(slow("e-3", 2000, latency=200)), ScalingAction).priority is None

    def test_without_anything_worthwhile_it_is_refused_and_waits(self, desk: Desk) -> None:
        desk.hear(room(99))
        said = desk.hear(refused(desk.action(slow("e-1", 1000))))
        assert only(said, PerfOutcome).outcome is EventOutcome.REJECTED
        assert only(said, ScalingAction).on_shortage is OnShortage.WAIT

    def test_what_lacks_is_told_to_each_event_while_an_action_waits_for_room(self, desk: Desk) -> None:
        desk.hear(room(99))
        rest = only(desk.hear(refused(desk.action(slow("e-1", 1000)))), ScalingAction)
        known = {"state": TaskState.PENDING, "phase": Phase.WAITING, "outcome": None}
        told = "needs 1000m more CPU, node hpc-1 has 99m available. Held by cam 5300m"
        assert desk.hear(refused(rest).model_copy(update=known | {"message": told})) == []
        outcome = desk.outcome(slow("e-2", 1000))
        assert (outcome.reason, outcome.message) == (
            Reason.COOLDOWN,
            f"action {rest.action_id} waits for room: {told}",
        )

    def test_more_than_the_node_ever_has_is_not_waited_for(self, desk: Desk) -> None:
        desk.hear(room(0, total=1800))
        said = desk.hear(refused(desk.action(slow("e-1", 1000)), Reason.INFEASIBLE))
        assert [type(message) for message in said] == [PerfOutcome]

    def test_another_refusal_is_not_followed(self, desk: Desk) -> None:
        said = desk.hear(refused(desk.action(slow("e-1", 1000)), Reason.PARENT_LIMIT))
        assert [type(message) for message in said] == [PerfOutcome]

    def test_what_there_is_refused_as_well_ends_it(self, desk: Desk) -> None:
        desk.hear(room(800))
        part = only(desk.hear(refused(desk.action(slow("e-1", 1000)))), ScalingAction)
        assert only(desk.hear(refused(part)), PerfOutcome).outcome is EventOutcome.REJECTED

    def test_memory_that_falls_short_takes_the_place_of_who_waits_for_cpu(self, desk: Desk) -> None:
        desk.hear(room(500))
        part = only(desk.hear(refused(desk.action(slow("e-1", 1000)))), ScalingAction)
        rest = only(in_force(desk, part), ScalingAction)
        both = slow("e-2", 1500, latency=200).model_copy(update={"usage": Amount(cpu=1500, memory=500)})
        assert only(desk.hear(both), ScalingAction).target.memory_limit == 1024
        assert desk.hear(final(rest, ActionOutcome.REJECTED, Reason.SUPERSEDED)) == []

    def test_a_crash_in_between_loses_neither_the_part_nor_the_outcome(self, desk: Desk) -> None:
        desk.hear(room(800))
        part = only(desk.hear(refused(desk.action(slow("e-1", 1000)))), ScalingAction)
        assert desk.restart() == [part]
        desk.hear(state(7, LIMITS))
        assert only(in_force(desk, part), PerfOutcome).event_id == "e-1"


class TestEffect:
    def test_a_scaling_that_helped_is_told(self, desk: Desk) -> None:
        action = desk.action(slow("e-1", 1000))
        in_force(desk, action)
        effect = only(desk.hear(well("e-2", 180)), PerfEffect)
        assert (effect.event_id, effect.action_id, effect.episode_id) == ("e-1", action.action_id, "episode")
        assert (effect.metric, effect.before, effect.after, effect.helped) == ("latency_ms", 450, 180, True)
        assert effect.message == "latency_ms 450 before, 180 after cpu 1000m → 2000m"
        assert counted(desk.manager, "piriscale_scaling_effects") == {"true": 1}

    def test_after_two_that_did_not_help_there_is_no_third_and_both_are_given_back(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000)))
        second = only(desk.hear(slow("e-2", 2000)), ScalingAction)
        in_force(desk, second)
        said = desk.hear(slow("e-3", 4000))
        assert only(said, PerfEffect).helped is False
        assert only(said, PerfOutcome).reason is Reason.NO_EFFECT
        undo = only(said, ScalingAction)
        assert (undo.target, undo.cause.type) == (Limits(cpu_limit=1000), CauseType.RESTORE)
        assert in_force(desk, undo) == []
        assert desk.outcome(slow("e-4", 1000)).reason is Reason.NO_EFFECT, "for the rest of the episode"

    def test_what_helped_is_kept(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000, latency=900)))
        for number, (limit, latency) in enumerate([(2000, 450), (4000, 450)], start=2):
            in_force(desk, only(desk.hear(slow(f"e-{number}", limit, latency)), ScalingAction))
        said = desk.hear(slow("e-4", 8000, 450))
        assert only(said, ScalingAction).target == Limits(cpu_limit=2000)

    def test_one_that_did_not_help_is_given_back_when_nothing_is_short_any_more(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000)))
        said = desk.hear(slow("e-2", 2000, cpu=850))
        assert only(said, PerfOutcome).reason is Reason.NO_EFFECT
        assert only(said, ScalingAction).target == Limits(cpu_limit=1000)

    def test_a_backlog_that_grows_while_all_is_used_is_not_counted(self, desk: Desk) -> None:
        """Work that comes faster than it is done makes every answer later, until the limit is above the need."""
        in_force(desk, desk.action(slow("e-1", 1000, latency=400)))
        for number, (limit, latency) in enumerate([(2000, 900), (4000, 1500)], start=2):
            desk.wait(1)
            said = desk.hear(slow(f"e-{number}", limit, latency))
            assert "not counted" in only(said, PerfEffect).message
            in_force(desk, only(said, ScalingAction))

    @pytest.mark.parametrize(
        ("expectation", "cpu", "latency"),
        [
            ("no queue grows so slowly: something else becomes slower", 2000, 600),
            ("nor does work wait for CPU that is not used", 1500, 1500),
        ],
    )
    def test_what_becomes_slower_for_another_reason_is_counted_though_it_uses_more(
        self, desk: Desk, expectation: str, cpu: int, latency: float
    ) -> None:
        in_force(desk, desk.action(slow("e-1", 1000, latency=400)))
        desk.wait(2)
        said = desk.hear(slow("e-2", 2000, latency, cpu=cpu))
        assert "not counted" not in only(said, PerfEffect).message, expectation

    def test_what_was_undecided_is_given_back_too_if_nothing_after_it_helped(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000, latency=400)))
        for number, limit in enumerate((2000, 4000), start=2):
            in_force(desk, only(desk.hear(slow(f"e-{number}", limit, latency=900)), ScalingAction))
        said = desk.hear(slow("e-4", 8000, latency=900))
        assert only(said, ScalingAction).target == Limits(cpu_limit=1000)

    def test_a_use_that_grows_into_its_limit_was_helped(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000, 100, metric="cpu_percent")))
        said = desk.hear(slow("e-2", 2000, 100, metric="cpu_percent"))
        assert only(said, PerfEffect).helped is True

    def test_the_count_survives_a_restart(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000)))
        in_force(desk, only(desk.hear(slow("e-2", 2000)), ScalingAction))
        desk.restart()
        desk.hear(state(9, Limits(cpu_limit=4000, memory_limit=512)))
        said = desk.hear(slow("e-3", 4000))
        assert only(said, PerfOutcome).reason is Reason.NO_EFFECT
        undo = only(said, ScalingAction)
        assert desk.restart() == [undo], "and so does what is given back"
        desk.hear(state(9, Limits(cpu_limit=4000, memory_limit=512)))
        in_force(desk, undo)
        assert [type(message) for message in desk.hear(slow("e-4", 1000))] == [PerfOutcome]

    def test_a_new_episode_starts_anew(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000)))
        in_force(desk, only(desk.hear(slow("e-2", 2000)), ScalingAction))
        said = desk.hear(slow("e-3", 4000, episode_id="another"))
        assert only(said, ScalingAction).target == Limits(cpu_limit=8000)

    def test_with_undo_off_what_was_given_stays(self, tmp_path: Path) -> None:
        desk = Desk(tmp_path, PolicySettings(workload="nav", undo=False, patience=1))
        desk.hear(state(7, LIMITS))
        in_force(desk, desk.action(slow("e-1", 1000)))
        said = desk.hear(slow("e-2", 2000))
        assert [type(message) for message in said] == [PerfEffect, PerfOutcome]

    def test_limits_that_a_person_chose_meanwhile_are_not_given_back(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000)))
        in_force(desk, only(desk.hear(slow("e-2", 2000)), ScalingAction))
        desk.hear(final(by_hand(Limits(cpu_limit=6000))))
        desk.hear(state(10, Limits(cpu_limit=6000, memory_limit=512)))
        desk.wait(NAV.cooldown_s)
        said = desk.hear(slow("e-3", 6000))
        assert only(said, ScalingAction).target == Limits(cpu_limit=12_000)

    def test_a_giving_back_that_is_refused_is_tried_a_few_times_and_then_left(self, desk: Desk) -> None:
        in_force(desk, desk.action(slow("e-1", 1000)))
        in_force(desk, only(desk.hear(slow("e-2", 2000)), ScalingAction))
        tries = 0
        for number in range(3, 10):
            for message in desk.hear(slow(f"e-{number}", 4000)):
                if isinstance(message, ScalingAction):
                    tries += 1
                    desk.hear(refused(message, Reason.BELOW_USAGE))
        assert tries == 3


class TestLabels:
    def test_factor_and_most_of_a_label_hold_where_the_policy_is_silent(self, desk: Desk) -> None:
        desk.hear(state(7, LIMITS, policy=OwnPolicy(factor=1.5)))
        assert desk.action(slow("e-1", 1000)).target == Limits(cpu_limit=1500)

    def test_at_the_most_of_a_label_it_is_at_its_maximum(self, desk: Desk) -> None:
        desk.hear(state(7, LIMITS, policy=OwnPolicy(cpu_max=1000)))
        assert desk.outcome(slow("e-1", 1000)).reason is Reason.AT_MAXIMUM

    def test_what_is_not_to_be_touched_is_unsupported_for_each_event(self, desk: Desk) -> None:
        desk.hear(state(7, LIMITS, policy=OwnPolicy(enabled=False)))
        outcome = desk.outcome(slow("e-1", 1000))
        assert (outcome.outcome, outcome.reason) == (EventOutcome.NOT_REQUIRED, Reason.UNSUPPORTED)
        assert "piriscale.enabled=false" in outcome.message
