"""Finds the neighbours that may give, and lowers them in the order of `rules/room.py`.

This serves peaks, needs, targets and an overdrawn node alike. A rule that spares a neighbour because of its recent
past belongs in `candidates`, since `rules/room.py` sees neither the time nor the state. The slack in a limit's
status does not come from here, but from `rules/slack.py`.
"""

from collections.abc import Iterable, Sequence

from components.node_agent.scheduler import measuring
from components.node_agent.scheduler.ledger import Ledger
from components.node_agent.scheduler.plan import MEMORY
from components.node_agent.scheduler.rules import room
from components.node_agent.scheduler.rules.budget import Budget
from components.node_agent.scheduler.rules.room import Holder, Offer
from components.node_agent.scheduler.writes import Change
from schemas.limit_status import Rule
from schemas.proposals import Purpose


class Reallocation:
    """Lowers limits in a ledger. Its `budget` follows what the neighbours have given, or are proposed to give."""

    def __init__(self, ledger: Ledger, budget: Budget) -> None:
        self.ledger = ledger
        self.budget = budget
        self._look = ledger.look
        self._name = ledger.name

    def candidates(self, taker: str | None, priority: int) -> dict[str, Holder]:
        """Return the neighbours that may be lowered for this priority, before anybody looks at their usage.

        So each of them still `keeps` its whole limit. `priority` is the taker's own, or one above all workloads,
        such as `BASELINE_RANK`. It decides only who goes below a floor.
        """
        candidates = {}
        for container_id, member in self.budget.members.items():
            bounds = member.range(self._name)
            if container_id == taker or not (bounds.floor or member.has_details):
                continue
            limit = self.budget.allocated[container_id]
            floor = min(limit, self.ledger.floor(container_id) or limit)
            lowest = floor
            lent_down_to = room.lowest_for(member, self._name, priority, self.budget)
            if lent_down_to and not bounds.pending and self.ledger.may_lower(container_id):
                lowest = min(floor, lent_down_to)
            if taker is not None and self.ledger.rule is Rule.NEED:
                announced = room.kept_against_announcement(member, self._name, self.budget.members[taker])
                floor = max(floor, min(limit, announced))
                lowest = max(lowest, announced)
            if lowest < limit:
                candidates[container_id] = Holder(member, limit, floor, keeps=limit, lowest=lowest)
        return candidates

    def holders(self, taker: str | None, priority: int) -> dict[str, Holder]:
        """Return the same neighbours, each with what it keeps for its present usage."""
        candidates = self.candidates(taker, priority)
        if self._name == MEMORY:
            self._look.readings.require([*measuring.memory_requests(candidate) for candidate in candidates])
        return {
            container_id: holder._replace(keeps=self.kept_by(container_id) or holder.limit)
            for container_id, holder in candidates.items()
        }

    def kept_by(self, container_id: str) -> int | None:
        """Return the lowest limit that a container can do with now, or None if it can give nothing."""
        if self._name == MEMORY:
            return measuring.memory_kept(self._look, container_id, self.ledger.margin_share)
        return measuring.cpu_kept(self._look, container_id)

    def awaits_preallocation(self) -> bool:
        """Return whether an action is changing preallocated memory, or has done so since the last permit.

        That container can give again in a moment. Until then, nobody else gives, and nobody is refused.
        """
        if self._name != MEMORY:
            return False
        for container_id, member in self.budget.members.items():
            bounds = member.memory
            if not bounds.proposes or bounds.returns_by_action or bounds.pending:
                continue
            is_preallocated = self.budget.allocated[container_id] <= bounds.target
            if is_preallocated and self.ledger.floor(container_id) != bounds.floor:
                return True
        return False

    def budget_after(self, offers: Iterable[Offer]) -> Budget:
        """Return the budget as it would be if all these offers were taken."""
        lowest: dict[str, int] = {}
        for container_id, limit in offers:
            lowest[container_id] = min(limit, lowest.get(container_id, self.budget.allocated[container_id]))
        return self.budget.having(lowest)

    def take(self, taker: str | None, more: int, offers: Sequence[Offer], gainer: str | None = None) -> None:
        """Lower neighbours until `more` is free for `taker`, or on the node if that is None.

        In the second case, the proposals name `gainer` as the container for which room is made.
        """
        if taker and self.budget_after(offers).attainable(taker) <= self.budget.allocated[taker]:
            return  # Nobody gives if all together cannot help it.
        for offer in offers:
            after = room.limit_after_giving(self.budget, taker, more, offer)
            if not after:
                continue
            if self._name == MEMORY:  # Memory that is in use is never taken, whatever the offer says.
                after = max(after, self.kept_by(offer.container_id) or self.budget.allocated[offer.container_id])
            self.lower(offer.container_id, after, taker or gainer)

    def lower(self, container_id: str, after: int, taker: str | None) -> None:
        """Lower one limit. If the taker is only observed, that happens in the budget alone."""
        if after >= self.budget.allocated[container_id]:
            return
        members = self.budget.members
        is_for_observed = taker is not None and taker in members and members[taker].is_observed
        if is_for_observed or self._write_or_propose(container_id, after, taker):
            self.budget = self.budget.having({container_id: after})

    def _write_or_propose(self, container_id: str, after: int, taker: str | None) -> bool:
        """Return whether the limit will be at most `after`."""
        ledger = self.ledger
        before = self.budget.allocated[container_id]
        if ledger.is_urgent(container_id):  # A raise that is only proposed is the first to go.
            before = ledger.limit(container_id) or after
            self._look.state.proposals.end(container_id, self._name)

        # Going below a floor takes an action, for which the part above the floor must not wait.
        floor = ledger.floor(container_id) or 0
        crosses_floor = after < floor < before and not self.budget.members[container_id].range(self._name).proposes
        if crosses_floor and ledger.move(Change(container_id, self._name, before, floor), Purpose.ROOM, taker):
            before = floor

        if after >= before:
            return True
        is_written = ledger.move(Change(container_id, self._name, before, after), Purpose.ROOM, taker)
        return is_written or ledger.is_urgent(container_id)
