"""On a full node unused room is lent: to whom, by whom, how much, and back before anything else."""

from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from components.common.settings import PolicySettings
from components.policy_manager.lending import Lender, lent, lowered
from components.policy_manager.loans import AGAIN_S, ANSWER_S
from schemas.codec import Cleared
from schemas.enums import ActionOutcome, CauseType, EventOutcome, OnShortage, Reason
from schemas.limits import Amount, Limits, rooms
from schemas.message import LARGEST_INTEGER, Message
from schemas.node import ContainerReport, RuntimeStatus, StatusReply, StatusRequest
from schemas.performance import PerfOutcome
from schemas.resources import NodeCapacity, ResourceState
from schemas.scaling import Loan, NodeLoans, ScalingAction, VehicleMode
from tests.policy_manager.desk import Desk, by_hand, degraded, final, state

NAV = PolicySettings(workload="nav", max=Limits(cpu_limit=4000))
SLEEPY = PolicySettings(workload="sleeper*", lend=True, min=Limits(cpu_limit=100))
FULL = NodeCapacity(
    node="hpc-1",
    total=Amount(cpu=4000, memory=8192),
    allocated=Amount(cpu=3500, memory=2048),
    reserved=Amount(cpu=400, memory=1024),
    available=Amount(cpu=100, memory=5120),
)
SLEEPS = Amount(cpu=8, memory=40)


def sleeper(name: str = "sleeper", peak: Amount | None = SLEEPS, cpu: int = 1500, **told: Any) -> ContainerReport:
    actual = Limits(cpu_limit=cpu, memory_limit=512)
    return ContainerReport(workload_id=name, actual=actual, peak=peak, **told)


class Node(Desk):
    """A PolicyManager and a full node: `nav` needs CPU, `sleeper` has 1500m and needs none."""

    def __init__(self, folder: Path, *policies: PolicySettings, lenders: tuple[str, ...] = ("sleeper",)) -> None:
        super().__init__(folder, *(policies or (NAV, SLEEPY)))
        self.hear(FULL)
        self.hear(state())
        for name in lenders:
            self.hear(state(workload=name, actual=Limits(cpu_limit=1500, memory_limit=512)))

    def refused(self, event_id: str = "e-1") -> list[Message]:
        """What is said once the scaling of `nav` was refused for want of room."""
        action = self.action(degraded(event_id))
        return self.hear(final(action, ActionOutcome.REJECTED, Reason.INSUFFICIENT_CPU))

    def borrowed(self, *told: ContainerReport, event_id: str = "e-1") -> list[Message]:
        """What is said once the agent has told what its containers need."""
        (asked,) = self.refused(event_id)
        assert isinstance(asked, StatusRequest)
        return self.hear(StatusReply(in_reply_to=asked.id, node="hpc-1", success=True, boot_id=1, containers=told))


def of(said: list[Message], kind: type[Any]) -> list[Any]:
    return [message for message in said if isinstance(message, kind)]


def targets(said: list[Message]) -> dict[str, Limits]:
    return {action.workload_id: action.target for action in of(said, ScalingAction)}


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


def test_who_is_short_borrows_what_another_does_not_use(node: Node) -> None:
    said = node.borrowed(sleeper())
    assert targets(said) == {"nav": Limits(cpu_limit=2000), "sleeper": Limits(cpu_limit=600)}, "100m were free"
    raised, lowering = of(said, ScalingAction)
    assert (raised.on_shortage, raised.keeps_room) == (OnShortage.WAIT, True)
    assert lowering.cause.type is CauseType.LEND
    (told,) = of(said, NodeLoans)
    (loan,) = told.loans
    assert (loan.lender, loan.borrower, loan.lent, loan.had.cpu) == ("sleeper", "nav", Amount(cpu=900), 1500)
    assert node.hear(final(lowering)) == []
    (outcome,) = node.hear(final(raised))
    assert isinstance(outcome, PerfOutcome)
    assert (outcome.event_id, outcome.outcome) == ("e-1", EventOutcome.COMPLETED)


@pytest.mark.parametrize(
    ("expectation", "policies", "told"),
    [
        ("it may not", (NAV, SLEEPY.model_copy(update={"lend": False})), None),
        ("it is more important", (NAV, SLEEPY.model_copy(update={"priority": 51})), None),
        ("what it needs is not known yet", (), sleeper(peak=None)),
        ("it was busy within a minute", (), sleeper(peak=Amount(cpu=1190, memory=40))),
        ("a change of it is under way", (), sleeper(busy=True)),
    ],
)
def test_nobody_lends_who_may_not_or_needs_it(
    tmp_path: Path, expectation: str, policies: tuple[PolicySettings, ...], told: ContainerReport | None
) -> None:
    node = Node(tmp_path, *policies)
    said = node.refused() if told is None else node.borrowed(told)
    assert of(said, StatusRequest) == []
    assert targets(said) == {"nav": Limits(cpu_limit=1100)}, "what there is"


def test_without_an_answer_there_is_what_there_is(node: Node) -> None:
    node.refused()
    said = node.wait(ANSWER_S + 1)
    assert Limits(cpu_limit=1100) in [action.target for action in of(said, ScalingAction)]


def test_who_asks_of_one_container_under_the_same_id_keeps_nobody_from_lending(node: Node) -> None:
    (asked,) = node.refused()
    assert isinstance(asked, StatusRequest)
    answer = StatusReply(in_reply_to=asked.id, node="hpc-1", success=True, boot_id=1, containers=(sleeper(),))
    of_one = {"containers": (sleeper("nav"),), "status": RuntimeStatus(runtime_id="x")}
    assert node.hear(answer.model_copy(update=of_one)) == []
    assert node.hear(answer.model_copy(update={"success": False, "containers": ()})) == []
    assert "sleeper" in targets(node.hear(answer))


def test_a_lender_that_needs_its_room_gets_it_back_and_the_borrower_makes_it(node: Node) -> None:
    raised, lowering = of(node.borrowed(sleeper()), ScalingAction)
    node.hear(final(lowering))
    node.hear(final(raised))
    node.hear(state(workload="sleeper", actual=Limits(cpu_limit=600, memory_limit=512)))
    node.hear(state(actual=Limits(cpu_limit=2000, memory_limit=512)))
    assert node.restart() != [], "also after a crash"
    node.hear(FULL.model_copy(update={"available": Amount()}))
    for name, cpu in (("sleeper", 600), ("nav", 2000)):
        node.hear(state(workload=name, actual=Limits(cpu_limit=cpu, memory_limit=512)))
    said = node.hear(degraded("e-2", "sleeper"))
    assert targets(said) == {"sleeper": Limits(cpu_limit=1500), "nav": Limits(cpu_limit=1100)}
    back, makes_room = of(said, ScalingAction)
    assert back.keeps_room
    assert node.hear(final(makes_room)) == []
    done = node.hear(final(back))
    assert [outcome.event_id for outcome in of(done, PerfOutcome)] == ["e-2"]
    assert len(done) == 2, "and the retained loans are emptied"
    node.hear(state(actual=Limits(cpu_limit=1100, memory_limit=512)))
    node.wait(11)
    assert set(targets(node.borrowed(sleeper(), event_id="e-3"))) == {"nav"}, "they do not swap room to and fro"


def test_what_cannot_be_taken_is_not_lent_and_the_borrower_takes_what_there_is(node: Node) -> None:
    raised, lowering = of(node.borrowed(sleeper()), ScalingAction)
    node.hear(final(lowering, ActionOutcome.FAILED, Reason.BELOW_USAGE))
    (part,) = node.hear(final(raised, ActionOutcome.REJECTED, Reason.EXPIRED))
    assert isinstance(part, ScalingAction)
    assert (part.target, part.on_shortage, part.keeps_room) == (Limits(cpu_limit=1100), OnShortage.REJECT, False)


def test_while_a_mode_allows_less_than_a_lender_had_no_more_than_that_comes_back(tmp_path: Path) -> None:
    parked = SLEEPY.model_copy(update={"mode": "parking", "max": Limits(cpu_limit=1000)})
    node = Node(tmp_path, NAV, SLEEPY, parked)
    for action in of(node.borrowed(sleeper()), ScalingAction):
        node.hear(final(action))
    node.hear(state(workload="sleeper", actual=Limits(cpu_limit=600, memory_limit=512)))
    node.hear(VehicleMode(mode="parking"))
    node.hear(FULL.model_copy(update={"available": Amount(cpu=900, memory=5120)}))
    said = node.wait(2)
    assert targets(said) == {"sleeper": Limits(cpu_limit=1000)}
    node.hear(final(of(said, ScalingAction)[0]))
    node.hear(state(workload="sleeper", actual=Limits(cpu_limit=1000, memory_limit=512)))
    assert of(node.wait(AGAIN_S + 20), ScalingAction) == [], "and nothing is asked for that would be refused"
    node.hear(Cleared(VehicleMode, {}))
    assert targets(node.wait(12)) == {"sleeper": Limits(cpu_limit=1500)}


def test_a_loan_ends_where_the_policy_allows_less_than_the_lender_had(tmp_path: Path) -> None:
    node = Node(tmp_path, NAV, SLEEPY.model_copy(update={"max": Limits(cpu_limit=1000)}))
    for action in of(node.borrowed(sleeper()), ScalingAction):
        node.hear(final(action))
    node.hear(state(workload="sleeper", actual=Limits(cpu_limit=1000, memory_limit=512)))
    (emptied,) = node.wait(AGAIN_S + 2)
    assert isinstance(emptied, Cleared)


def test_room_that_comes_free_goes_back_to_the_lender(node: Node) -> None:
    for action in of(node.borrowed(sleeper()), ScalingAction):
        node.hear(final(action))
    node.hear(state(workload="sleeper", actual=Limits(cpu_limit=600, memory_limit=512)))
    assert of(node.wait(5), ScalingAction) == []
    node.hear(FULL.model_copy(update={"available": Amount(cpu=900, memory=5120)}))
    assert targets(node.wait(2)) == {"sleeper": Limits(cpu_limit=1500)}


def test_limits_that_a_person_chose_are_not_undone_by_a_return(node: Node) -> None:
    for action in of(node.borrowed(sleeper()), ScalingAction):
        node.hear(final(action))
    assert len(node.hear(final(by_hand(Limits(cpu_limit=700), workload_id="sleeper")))) == 1
    node.hear(FULL.model_copy(update={"available": Amount(cpu=2000, memory=5120)}))
    assert of(node.wait(2), ScalingAction) == []


def test_loans_end_with_the_machine(node: Node) -> None:
    for action in of(node.borrowed(sleeper()), ScalingAction):
        node.hear(final(action))
    for name in ("nav", "sleeper"):
        node.hear(Cleared(ResourceState, {"node": "hpc-1", "workload_id": name}))
    (emptied,) = node.hear(Cleared(NodeCapacity, {"node": "hpc-1"}))
    assert isinstance(emptied, Cleared)
    node.hear(state(workload="sleeper", actual=Limits(cpu_limit=600, memory_limit=512)))
    node.hear(FULL.model_copy(update={"available": Amount(cpu=2000, memory=5120)}))
    assert of(node.wait(2), ScalingAction) == []


def test_a_loan_ends_when_its_lender_has_what_it_had(node: Node) -> None:
    """It was created anew, say."""
    for action in of(node.borrowed(sleeper()), ScalingAction):
        node.hear(final(action))
    node.hear(state(workload="sleeper", actual=Limits(cpu_limit=1500, memory_limit=512)))
    node.wait(AGAIN_S + 2)
    assert node.restart() == []


@pytest.mark.parametrize(
    ("cpu", "memory", "returned"),
    [(600, 512, Limits(cpu_limit=1500)), (600, 200, Limits(cpu_limit=1500)), (800, 512, None)],
)
def test_a_lender_without_desired_limits_gets_room_back_only_if_it_has_what_the_loan_left(
    node: Node, cpu: int, memory: int, returned: Limits | None
) -> None:
    """At 600m it was released, whatever its memory is. At 800m it was re-created, and its owner wants that."""
    for action in of(node.borrowed(sleeper()), ScalingAction):
        node.hear(final(action))
    node.hear(state(0, Limits(cpu_limit=cpu, memory_limit=memory), "sleeper", desired=None))
    assert targets(node.hear(degraded("e-2", "sleeper", usage=SLEEPS))).get("sleeper") == returned


def test_huge_forged_loans_stop_no_chore(node: Node) -> None:
    huge = Loan(lender="sleeper", borrower="nav", lent=Amount(cpu=LARGEST_INTEGER), had=Amount(cpu=800), since=0)
    node.hear(state(0, Limits(cpu_limit=800), "sleeper", desired=None))
    node.hear(NodeLoans(node="hpc-1", loans=(huge, huge)))
    assert of(node.wait(2), Cleared), "they are old, so they end"


def test_a_lost_journal_takes_no_lender_its_room(node: Node) -> None:
    loan = {"lender": "sleeper", "borrower": "nav", "lent": Amount(cpu=900), "had": Amount(cpu=1500, memory=512)}
    told = NodeLoans(node="hpc-1", loans=(Loan.model_validate(loan | {"since": node.epoch_ms}),))
    assert node.hear(told) == []
    node.hear(state(workload="sleeper", actual=Limits(cpu_limit=600, memory_limit=512)))
    assert targets(node.hear(degraded("e-2", "sleeper")))["sleeper"] == Limits(cpu_limit=1500)


def test_its_own_word_of_before_brings_no_loan_back(node: Node) -> None:
    said = node.borrowed(sleeper())
    (told,) = of(said, NodeLoans)
    for action in of(said, ScalingAction):
        node.hear(final(action))
    node.hear(final(by_hand(Limits(cpu_limit=700), workload_id="sleeper")))
    node.hear(told)
    assert node.restart() == []


amounts = st.builds(Amount, cpu=st.integers(0, 4000), memory=st.integers(0, 4000))


@given(
    st.lists(st.tuples(st.integers(0, 100), amounts, amounts), max_size=5),
    amounts,
)
def test_whoever_lends_keeps_what_it_needs(found: list[tuple[int, Amount, Amount]], lack: Amount) -> None:
    least = Limits(cpu_limit=50, memory_limit=16)
    lenders = {
        f"w{number}": Lender(
            f"w{number}", priority, Limits(cpu_limit=has.cpu + 1, memory_limit=has.memory + 1), peak, least
        )
        for number, (priority, has, peak) in enumerate(found)
    }
    given_ = lent(lenders.values(), lack, 32)
    total = sum(given_.values(), Amount())
    assert total.less(lack) == Amount(), "no more than is lacking"
    priorities = [lenders[name].priority for name in given_]
    assert all(one <= other for one, other in pairwise(priorities))
    for name, amount in given_.items():
        one = lenders[name]
        left = one.limits.merged(lowered(one.limits, rooms(amount), least))
        assert not amount.cpu or (left.cpu_limit or 0) >= max(one.peak.cpu * 1.25, 50)
        assert not amount.memory or (left.memory_limit or 0) >= max(one.peak.memory * 1.25 + 32, 16)
