"""Modes, boosts, loans and steps back meet: each still leaves the workload with the limits that are its own."""

from collections.abc import Callable
from pathlib import Path
from random import Random

import pytest

from components.common.settings import PolicySettings, StartupSettings
from schemas.codec import Cleared
from schemas.enums import ActionOutcome, Reason
from schemas.limits import Amount, Limits
from schemas.message import Message
from schemas.resources import ResourceState
from schemas.scaling import ScalingAction, VehicleMode
from tests.policy_manager.desk import Desk, by_hand, degraded, final, recovered, state
from tests.policy_manager.test_lending import FULL, Node, of, sleeper
from tests.policy_manager.test_starts import starts

NO_MODE = Cleared(VehicleMode, {})
PARKS, DRIVES = VehicleMode(mode="parking"), VehicleMode(mode="driving")
PARKING = PolicySettings(mode="parking", max=Limits(cpu_limit=200))
BOOSTS = PolicySettings(startup=StartupSettings(cpu=3000), restore_after_s=20)
DAYS_S = 3 * 86_400


class Chain:
    """Carries out what a PolicyManager asks for, as the rest of the chain would. `nav` begins with 1000m."""

    def __init__(self, desk: Desk) -> None:
        self.desk = desk
        self.most_cpu = 10_000
        self.given: list[int | None] = []
        """The CPU limits that `nav` was given."""
        desk.hear(state())

    def limits(self, name: str = "nav") -> Limits:
        found = self.desk.manager.state.limits(("hpc-1", name))
        assert found is not None
        return found

    @property
    def cpu(self) -> int | None:
        return self.limits().cpu_limit

    def do(self, said: list[Message]) -> None:
        for action in {one.action_id: one for one in of(said, ScalingAction)}.values():
            if (action.target.cpu_limit or 0) > self.most_cpu:
                self.do(self.desk.hear(final(action, ActionOutcome.REJECTED, Reason.INSUFFICIENT_CPU)))
                continue
            self.given += [action.target.cpu_limit] * (action.workload_id == "nav")
            self.put(action)

    def put(self, action: ScalingAction) -> None:
        name = action.workload_id
        limits = self.limits(name).merged(action.target)
        self.desk.hear(state(self.desk.manager.state.workloads["hpc-1", name].generation + 1, limits, name))
        self.hear(final(action).model_copy(update={"desired": limits}))

    def hear(self, *messages: Message | Cleared) -> None:
        for message in messages:
            self.do(self.desk.hear(message))

    def overload(self, event_id: str) -> None:
        self.hear(degraded(event_id, limits=self.limits(), usage=Amount(cpu=self.cpu or 0, memory=100)))

    def run(self, seconds: int) -> None:
        for _ in range(seconds):
            self.do(self.desk.wait(1, 1))

    def free(self, cpu: int) -> None:
        self.hear(FULL.model_copy(update={"available": Amount(cpu=cpu, memory=5120)}))


def test_the_next_mode_does_not_keep_the_maximum_of_the_one_before(tmp_path: Path) -> None:
    chain = Chain(Desk(tmp_path, PARKING, PolicySettings(mode="driving", max=Limits(memory_limit=256))))
    chain.hear(PARKS, DRIVES)
    assert chain.limits() == Limits(cpu_limit=1000, memory_limit=256)
    chain.hear(NO_MODE)
    assert chain.limits() == Limits(cpu_limit=1000, memory_limit=512)


def test_a_scaling_within_a_mode_stays_and_no_step_back_goes_below_its_minimum(tmp_path: Path) -> None:
    least, baseline = Limits(cpu_limit=2000), Limits(cpu_limit=500)
    chain = Chain(Desk(tmp_path, PolicySettings(mode="driving", min=least, baseline=baseline, restore_after_s=20)))
    chain.hear(DRIVES)
    chain.overload("e-1")
    chain.run(40)
    assert chain.cpu == 4000
    chain.hear(recovered("r-1"))
    chain.run(200)
    assert chain.given == [2000, 4000, 2000]


def test_after_a_mode_what_is_free_comes_back_first_and_the_rest_later(tmp_path: Path) -> None:
    chain = Chain(Desk(tmp_path, PARKING))
    chain.hear(PARKS)
    chain.most_cpu = 700
    chain.free(500)
    chain.hear(NO_MODE)
    chain.run(3)
    assert chain.cpu == 700
    chain.most_cpu = 1000
    chain.run(40)
    assert chain.given == [200, 700, 1000]


def test_after_a_mode_no_more_is_asked_for_than_the_policy_allows(tmp_path: Path) -> None:
    chain = Chain(Desk(tmp_path, PolicySettings(max=Limits(cpu_limit=800)), PARKING))
    chain.hear(PARKS, NO_MODE)
    assert chain.given == [200, 800]
    assert chain.desk.manager.state.history(("hpc-1", "nav")).before_mode is None


@pytest.mark.parametrize(("chosen", "cpu"), [(Limits(memory_limit=600), 1000), (Limits(cpu_limit=150), 150)])
@pytest.mark.parametrize("during", ["mode", "boost"])
def test_a_person_takes_over_only_the_limits_that_they_set(
    tmp_path: Path, during: str, chosen: Limits, cpu: int
) -> None:
    chain = Chain(Desk(tmp_path, BOOSTS, PARKING))
    chain.do(chain.desk.hear(PARKS) if during == "mode" else starts(chain.desk))
    chain.put(by_hand(chosen))
    chain.hear(NO_MODE)
    chain.run(60)
    assert chain.limits() == Limits(cpu_limit=cpu, memory_limit=512).merged(chosen)


@pytest.mark.parametrize(("most", "given"), [(1500, [3000, 1000]), (200, [3000, 200, 1000])])
def test_a_mode_that_does_not_allow_a_boost_ends_it(tmp_path: Path, most: int, given: list[int]) -> None:
    chain = Chain(Desk(tmp_path, BOOSTS, PolicySettings(mode="parking", max=Limits(cpu_limit=most))))
    chain.do(starts(chain.desk))
    chain.hear(PARKS)
    chain.run(60)
    chain.hear(NO_MODE)
    chain.run(60)
    assert chain.given == given


def test_a_boost_does_not_bring_back_the_minimum_of_a_mode_that_has_ended(tmp_path: Path) -> None:
    chain = Chain(Desk(tmp_path, BOOSTS.model_copy(update={"mode": "driving", "min": Limits(cpu_limit=1500)})))
    chain.hear(DRIVES)
    chain.do(starts(chain.desk, cpu=1500))
    chain.hear(NO_MODE)
    chain.run(60)
    assert chain.given == [1500, 3000, 1000]


def test_the_next_mode_cuts_a_scaled_limit_no_further_than_to_its_maximum(tmp_path: Path) -> None:
    driving = PolicySettings(mode="driving", min=Limits(cpu_limit=1500))
    chain = Chain(Desk(tmp_path, driving, PolicySettings(mode="parking", max=Limits(cpu_limit=2000))))
    chain.hear(DRIVES)
    chain.overload("e-1")
    chain.hear(PARKS)
    chain.run(40)
    assert chain.given == [1500, 3000, 2000]


def test_a_mode_whose_end_changes_nothing_undoes_no_later_step_back(tmp_path: Path) -> None:
    plain = PolicySettings(max=Limits(cpu_limit=800), baseline=Limits(cpu_limit=400), restore_after_s=20)
    chain = Chain(Desk(tmp_path, plain, PolicySettings(mode="parking", max=plain.max)))
    chain.hear(PARKS, NO_MODE)
    chain.hear(degraded("e-1", limits=chain.limits(), usage=Amount(cpu=100, memory=510)), recovered("r-1"))
    chain.run(100)
    assert chain.cpu == 400


def test_the_maximum_of_a_mode_does_not_become_the_baseline(tmp_path: Path) -> None:
    chain = Chain(Desk(tmp_path, BOOSTS, PARKING))
    chain.hear(PARKS)
    chain.hear(degraded("e-1", limits=chain.limits(), usage=Amount(cpu=100, memory=510)))
    chain.hear(NO_MODE, recovered("r-1"))
    chain.run(100)
    assert chain.limits() == Limits(cpu_limit=1000, memory_limit=512)


def test_a_step_back_within_a_mode_is_not_undone_after_it(tmp_path: Path) -> None:
    least = {"mode": "driving", "min": Limits(cpu_limit=2000)}
    chain = Chain(Desk(tmp_path, BOOSTS, BOOSTS.model_copy(update=least)))
    chain.hear(DRIVES)
    chain.overload("e-1")
    chain.hear(recovered("r-1"))
    chain.run(25)
    chain.hear(NO_MODE)
    chain.overload("e-2")
    assert chain.given == [2000, 4000, 2000, 1000, 2000]


def test_more_memory_during_a_boost_does_not_make_the_boost_the_baseline(tmp_path: Path) -> None:
    chain = Chain(Desk(tmp_path, BOOSTS))
    chain.do(starts(chain.desk))
    chain.hear(degraded("e-1", limits=chain.limits(), usage=Amount(cpu=100, memory=510)))
    chain.run(40)
    chain.overload("e-2")
    chain.hear(recovered("r-1"))
    chain.run(100)
    assert chain.given[-2:] == [2000, 1000]


def test_a_step_back_before_a_restart_is_not_undone_again_and_again(tmp_path: Path) -> None:
    chain = Chain(Desk(tmp_path, BOOSTS.model_copy(update={"restore_after_s": 60})))
    chain.overload("e-1")
    chain.desk.using = Amount(cpu=1000, memory=100)
    chain.hear(recovered("r-1"))
    chain.run(100)
    chain.hear(recovered("started"))
    chain.run(100)
    for number in (2, 3):
        chain.overload(f"e-{number}")
        chain.run(30)
    assert chain.given == [2000, 1376, 2752, 5504]


def test_a_container_created_anew_with_other_limits_ends_its_boost_at_those(tmp_path: Path) -> None:
    chain = Chain(Desk(tmp_path, BOOSTS))
    chain.do(starts(chain.desk, created_with=Limits(cpu_limit=1000)))
    chain.do(starts(chain.desk, runtime_id="2f", cpu=2500, created_with=Limits(cpu_limit=2500)))
    chain.run(40)
    assert chain.cpu == 2500


@pytest.mark.parametrize(("repeats", "restarts"), [(0, False), (6, False), (6, True)])
def test_an_episode_whose_recovery_is_never_told_is_over_when_its_events_cease(
    tmp_path: Path, repeats: int, restarts: bool
) -> None:
    """MonitoringServer forgets an episode when it restarts, or when the agent does."""
    chain = Chain(Desk(tmp_path, BOOSTS))
    chain.overload("e-1")
    for number in range(2, 2 + repeats):
        chain.run(30)
        chain.hear(degraded(f"e-{number}", limits=chain.limits()))
    assert chain.given == [2000], "it is still degraded"
    if restarts:
        chain.desk.restart()
        chain.hear(state(8, Limits(cpu_limit=2000, memory_limit=512)))
    chain.run(130)
    assert chain.given == [2000, 1000]


def test_a_borrower_does_not_give_again_what_it_gave_back_by_itself(tmp_path: Path) -> None:
    node = Node(tmp_path)
    chain = Chain(node)
    chain.do(node.borrowed(sleeper()))
    node.hear(state(20, Limits(cpu_limit=1300, memory_limit=512)))
    chain.free(700)
    chain.hear(degraded("e-2", "sleeper"))
    assert (chain.cpu, chain.limits("sleeper").cpu_limit) == (1100, 1500)


def test_the_boost_and_the_loan_of_containers_that_vanished_are_forgotten(tmp_path: Path) -> None:
    node = Node(tmp_path, PolicySettings(workload="sleeper", lend=True), BOOSTS)
    chain = Chain(node)
    chain.do(node.borrowed(sleeper()))
    chain.do(starts(node))
    for name in ("nav", "sleeper"):
        node.hear(Cleared(ResourceState, {"node": "hpc-1", "workload_id": name}))
    node.using, known = None, node.manager.state

    node.wait(86_400, 3600)
    assert known.loans["hpc-1"] and known.history(("hpc-1", "nav")).temporary, "they may come back"
    node.wait(DAYS_S, 3600)
    assert (known.loans["hpc-1"], known.histories) == ((), {})


def test_nothing_is_forgotten_while_the_broker_has_not_told_what_is_there(tmp_path: Path) -> None:
    node = Node(tmp_path)
    Chain(node).do(node.borrowed(sleeper()))
    node.manager.close()
    node.epoch_ms += DAYS_S * 1000
    node.manager, node.using = node._new(), None
    node.wait(600, 10)
    assert node.manager.state.loans["hpc-1"]


@pytest.mark.parametrize("seed", range(40))
def test_whatever_happened_an_idle_workload_comes_to_rest_at_its_own_limit(tmp_path: Path, seed: int) -> None:
    rng = Random(seed)
    parking = {"mode": "parking", "max": Limits(cpu_limit=rng.choice([200, 2000]))}
    driving = {"mode": "driving", "min": Limits(cpu_limit=1500)}
    chain = Chain(Desk(tmp_path, BOOSTS, *(BOOSTS.model_copy(update=one) for one in (parking, driving))))

    def restart(_: str) -> None:
        known = chain.desk.manager.state.workloads["hpc-1", "nav"]
        chain.desk.restart()
        chain.hear(known)

    steps: list[Callable[[str], None]] = [
        lambda _: chain.hear(PARKS),
        lambda _: chain.hear(DRIVES),
        lambda _: chain.hear(NO_MODE),
        lambda _: chain.do(starts(chain.desk, cpu=chain.cpu or 0)),
        lambda name: chain.overload(name) if (chain.cpu or 0) < 4000 else None,
        lambda name: chain.hear(recovered(name)),
        lambda _: chain.run(35),
        restart,
    ]
    for number in range(8):
        rng.choice(steps)(f"e-{number}")
        chain.run(2)
    chain.hear(NO_MODE, recovered("last"))
    chain.run(200)
    given = list(chain.given)
    chain.run(60)
    assert (chain.cpu, chain.given) == (1000, given)


def test_room_that_an_open_action_is_about_to_take_does_not_spare_the_borrower(tmp_path: Path) -> None:
    node = Node(tmp_path)
    chain = Chain(node)
    chain.do(node.borrowed(sleeper()))
    chain.free(900)
    node.hear(state(workload="map"))
    node.action(degraded("e-2", "map"))
    chain.hear(degraded("e-3", "sleeper"))
    assert chain.cpu == 1100


def test_a_late_state_does_not_make_the_limit_from_before_a_mode_forgotten(tmp_path: Path) -> None:
    chain = Chain(Desk(tmp_path, PARKING))
    (lowered,) = of(chain.desk.hear(PARKS), ScalingAction)
    chain.hear(final(lowered), NO_MODE, state(8, Limits(cpu_limit=200, memory_limit=512)))
    chain.run(2)
    assert chain.cpu == 1000
