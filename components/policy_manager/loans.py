"""The loans in force. A loan is made on a full node, and returned when the lender needs it or room is free."""

from collections.abc import Iterator
from itertools import groupby
from typing import Final

from components.common.component import Instant, Output
from components.common.repeater import request_id
from components.policy_manager.decision import Scale
from components.policy_manager.journal import Change
from components.policy_manager.lending import Lender, explained, given_back, lacking, lent, lowered, owed, total
from components.policy_manager.messages import Key, key_of, scaling_action
from components.policy_manager.shortage import FREED_WITHIN_S, after_lending, is_first, waiting
from components.policy_manager.state import NODES_MAX, OpenAction, State
from schemas.enums import ActionOutcome, CauseType, SyncState
from schemas.limits import ROOMS, SHORTAGES, Amount, Limits, amount_of, rooms
from schemas.node import ContainerReport, StatusReply, StatusRequest
from schemas.performance import PerfEvent
from schemas.scaling import LOANS_MAX, Loan, NodeLoans, ScalingAction, ScalingStatus

ANSWER_S: Final = 1.0
"""How long an agent may take to report what its containers need. Without its report no loan is made."""
AGAIN_S: Final = 60.0
"""A lender that needed its room back lends nothing to the same borrower for this long."""
RETRY_S: Final = 10.0
"""The least time between two returns of free room on one node."""
_BORROW: Final = frozenset({CauseType.PERF, CauseType.STARTUP_BOOST})
_LEAST: Final = Limits(cpu_limit=50, memory_limit=16)
"""Every lender keeps at least these limits, so that it can wake up."""


class Loans:
    """The loans of all nodes."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._reclaimed_at: dict[tuple[str, str, str], float] = {}
        """When a lender last needed its room back, by node, borrower and lender; monotonic seconds."""
        self._retry_at: dict[str, float] = {}

    def on_retained(self, retained: NodeLoans, now: Instant) -> list[Output]:
        """Adopt retained loans after the journal was lost. Outdated loans end by themselves."""
        if retained.node not in self._state.loans and len(self._state.loans) < NODES_MAX:
            self._state.commit(Change(loans=retained), now)
        return []

    # Borrowing

    def request_usage(self, running: OpenAction, status: ScalingStatus, now: Instant) -> list[Output] | None:
        """After a refusal for lack of room, ask the agent what its containers need. None: there is no lender."""
        action = running.action
        if running.refused is not None:
            return []
        lacks = status.reason in SHORTAGES and is_first(action) and action.cause.type in _BORROW
        there = (key for key in self._state.workloads if key[0] == action.node)
        if not lacks or not any(self._lends(key, key_of(action)) for key in there):
            return None
        running.refused, running.answer_by = status, now.monotonic + ANSWER_S
        return [StatusRequest(id=usage_request_id(action), node=action.node)]

    def offer(self, action: ScalingAction, reply: StatusReply, now: Instant) -> Change | None:
        """One action that raises the borrower, and others that lower the lenders; None: it is not worth it."""
        node, room = action.node, self._state.capacity.get(action.node)
        if room is None:
            return None
        lack = lacking(action.target, action.current or Limits(), room)
        found = (self._lender(one, key_of(action), now) for one in reply.containers)
        lenders = {one.name: one for one in found if one is not None}
        known = self._state.loans.get(node, ())
        given = lent(lenders.values(), lack, self._state.settings.node_agent.memory_margin_mib)
        actions, loans = [], []
        for name, amount in list(given.items())[: LOANS_MAX - len(known)]:
            limits = lenders[name].limits
            scale = Scale(limits, lowered(limits, rooms(amount), _LEAST))
            actions.append(self._state.own_action((node, name), CauseType.LEND, scale, now))
            had = amount_of(limits.only(ROOMS).numbers)
            loans.append(Loan(lender=name, borrower=action.workload_id, lent=amount, had=had, since=now.epoch_ms))
        raised = after_lending(action, lack.less(total(loans)))
        if not loans or raised is None:
            return None
        return Change(begins=(raised, *actions), loans=NodeLoans(node=node, loans=(*known, *loans)))

    def _lends(self, key: Key, borrower: Key) -> bool:
        """Whether a workload may lend to another at all."""
        if key not in self._state.workloads or self._state.untouchable(key):
            return False
        policy = self._state.policy(key)
        may = policy.lend and policy.priority <= self._state.policy(borrower).priority and key != borrower
        return may and not self._state.borrows(key) and not self._state.paused(key)

    def _lender(self, report: ContainerReport, borrower: Key, now: Instant) -> Lender | None:
        key = (borrower[0], report.workload_id)
        state, policy = self._state.workloads.get(key), self._state.policy(key)
        steady = state is not None and state.sync_state in (SyncState.SYNCHRONIZED, SyncState.UNKNOWN)
        needed_at = self._reclaimed_at.get((*borrower, report.workload_id), float("-inf"))
        idle = steady and report.running and not report.busy and not self._state.newest(key)
        # Members of a pod with a limit count together: lowering one of them frees no room for others.
        may = not report.parents and now.monotonic - needed_at >= AGAIN_S and self._lends(key, borrower)
        if report.peak is None or report.actual is None or not idle or not may:
            return None
        return Lender(report.workload_id, policy.priority, report.actual, report.peak, _LEAST.merged(policy.min))

    # Giving back

    def reclaim(self, event: PerfEvent, now: Instant) -> tuple[ScalingAction, ...]:
        """A lender is degraded: one action returns its room, and others lower the borrowers."""
        key = key_of(event)
        running = self._state.newest(key)
        mine = self._of(key)
        scale = self._due(key, mine)
        if scale is None or (running is not None and running.action.cause.type is CauseType.RETURN):
            return ()
        back = scaling_action(key, event.event_id, CauseType.RETURN, scale, now)
        actions = [waiting(back, FREED_WITHIN_S, keeps_room=True)]
        room = self._state.capacity.get(event.node)
        # A borrower may have given back some by itself. But room that an open action is about to take is not free.
        steady = not any(one.action.node == event.node for one in self._state.open.values())
        free = room.available if room is not None and steady else Amount()
        for name, loans in groupby(sorted(mine, key=lambda one: one.borrower), lambda one: one.borrower):
            borrower = (event.node, name)
            self._reclaimed_at[*borrower, event.workload_id] = now.monotonic
            limits, least = self._state.limits(borrower), _LEAST.merged(self._state.policy(borrower).min)
            amount = total(loans)
            target, free = lowered(limits or Limits(), rooms(amount.less(free)), least), free.less(amount)
            if limits is not None and not target.empty:
                actions.append(self._state.own_action(borrower, CauseType.RETURN, Scale(limits, target), now))
        return tuple(actions)

    def return_unneeded(self, now: Instant) -> Iterator[Output]:
        """Give lenders their room back as soon as the node has enough free, whatever freed it."""
        for node, loans in list(self._state.loans.items()):
            if now.monotonic < self._retry_at.get(node, 0.0):
                continue
            for one in loans:
                lender, borrower = (node, one.lender), (node, one.borrower)
                idle = not self._state.newest(lender) and not self._state.newest(borrower)
                if idle and self._is_free(node, one) and (scale := self._due(lender, [one])):
                    self._retry_at[node] = now.monotonic + RETRY_S
                    back = self._state.own_action(lender, CauseType.RETURN, scale, now)
                    yield from self._state.commit(Change(begins=(back,)), now, "RETURN")
                    break

    def after(self, action: ScalingAction, outcome: ActionOutcome) -> NodeLoans | None:
        """The loans of a node once an action has ended; None: as before.

        A loan ends when its lender has its room back, or when the lender's limits could not be lowered.
        """
        known, kept = self._state.loans.get(action.node, ()), outcome is not ActionOutcome.COMPLETED
        if action.cause.type is not (CauseType.LEND if kept else CauseType.RETURN):
            return None
        left = given_back(known, action.workload_id, action.current or Limits(), action.target)
        return NodeLoans(node=action.node, loans=left) if left != known else None

    def end_outdated(self, now: Instant) -> Iterator[Output]:
        """End loans whose lender has its earlier limits again, or wants nothing back."""
        self._reclaimed_at = {pair: at for pair, at in self._reclaimed_at.items() if now.monotonic - at < AGAIN_S}
        return self._state.end_loans(lambda node, loan: self._is_over(node, loan, now), now)

    def _is_over(self, node: str, loan: Loan, now: Instant) -> bool:
        lender = (node, loan.lender)
        if self._state.newest(lender):
            return False
        limits, policy = self._state.limits(lender), self._state.policy(lender)
        most = policy.max if policy.mode is None else Limits()  # after the mode it may have more again
        old = now.epoch_ms - loan.since > AGAIN_S * 1000
        if old and limits is not None and owed(limits, [loan], most).empty:
            return True
        # A borrower steps back only while its loan lasts. So this loan stays until the room is free.
        return self._replaced(lender) and self._is_free(node, loan)

    def _is_free(self, node: str, loan: Loan) -> bool:
        """Whether the node has as much room available as was lent."""
        room = self._state.capacity.get(node)
        return room is not None and loan.lent.less(room.available) == Amount()

    def _replaced(self, lender: Key) -> bool:
        """Whether a lender was re-created with other limits. ResourceManager then drops its desired limits."""
        state = self._state.workloads.get(lender)
        unmanaged = state.actual if state is not None and state.desired is None else None
        return unmanaged is not None and not explained(unmanaged, self._of(lender))

    def _of(self, lender: Key) -> list[Loan]:
        return [one for one in self._state.loans.get(lender[0], ()) if one.lender == lender[1]]

    def _due(self, key: Key, loans: list[Loan]) -> Scale | None:
        """The scaling that returns a lender's room; None: nothing is owed, or the lender's limits are unknown."""
        limits = None if self._replaced(key) else self._state.limits(key)
        target = Limits() if limits is None else owed(limits, loans, self._state.policy(key).max)
        return None if limits is None or target.empty else Scale(limits, target)


def usage_request_id(action: ScalingAction) -> str:
    """The id of the request that asks who could lend room to an action."""
    return request_id("lend", action.action_id)
