"""Raises a memory limit for a peak. Free memory goes first, and then the neighbours give what the need lacks."""

import math
from collections.abc import Mapping

from components.capacity.room import Bound
from components.node_agent.scheduler.ledger import Ledger
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.plan import MEMORY
from components.node_agent.scheduler.reallocation import Reallocation
from components.node_agent.scheduler.rules import memory_rule, room
from components.node_agent.scheduler.rules.memory_rule import MemoryNeed
from components.node_agent.scheduler.rules.proposals import STANDS_S
from components.node_agent.scheduler.rules.refusals import refusal_of
from components.node_agent.scheduler.rules.room import Holder, Offer
from components.node_agent.scheduler.run import AwaitedRaise, Run
from components.node_agent.scheduler.steps.brakes import awaited_call
from components.node_agent.scheduler.writes import Change, Evidence
from schemas.limit_status import Rule
from schemas.proposals import Purpose


def raise_memory(look: Look, run: Run, need: MemoryNeed, rule: Rule) -> None:
    """Raise a limit as far as the permit and the capacity allow."""
    look.then(_raise_unless_held, run, need, rule)
    look.then(_remember_raise, run, need)


def _raise_unless_held(look: Look, run: Run, need: MemoryNeed, rule: Rule, may_set_brake: bool = True) -> None:
    ledger = Ledger(look, MEMORY, rule)
    limit = ledger.limit(run.id)
    if not limit:
        return
    run.called_donors = _called_donors(ledger, run, limit, need)

    # A call to Podman would overwrite the raise, and kill a container that has used it. So the brake holds it.
    call = awaited_call(ledger.shared["claims"], run, look.now)
    if call and run.brake:
        write = run.brake.set_for_call(run.memory.used, run.memory.limit, call, look.now)
        if write and may_set_brake:
            look.writes.append(write)
            look.then(_raise_unless_held, run, need, rule, False)  # The brake may turn out to be unusable.
            return
        if run.brake.can_hold(look.now):
            return

    _MemoryRaise(ledger, run, limit, need).plan()
    _write_changes(ledger, run, need)


def _called_donors(ledger: Ledger, run: Run, limit: int, need: MemoryNeed) -> list[str]:
    """Return the neighbours for whose calls a need with a brake is to wait."""
    if run.brake is None or need.needed <= limit or not ledger.shared["claims"] or ledger.is_claimed(run.id):
        return []
    return _MemoryRaise(ledger, run, limit, need).called_donors()


def return_margin(look: Look, run: Run, safe_limit: int) -> None:
    """Give a container back the margin that a neighbour's need has taken, as far as memory is free or unused."""
    ledger = Ledger(look, MEMORY, Rule.MEMORY_PEAK)
    limit = ledger.limit(run.id)
    if not limit or ledger.is_claimed(run.id):
        return
    need = MemoryNeed(safe_limit, safe_limit, Evidence())
    _MemoryRaise(ledger, run, limit, need).plan_without_urgency()
    _write_changes(ledger, run, need)


def _write_changes(ledger: Ledger, run: Run, need: MemoryNeed) -> None:
    for change in ledger.changes:
        evidence = (
            need.evidence.copy() if change.container_id == run.id else Evidence(for_workload=run.member.name)
        )
        if ledger.rule is Rule.START_LIMIT:
            evidence["carried_over"] = True
        ledger.write(change, evidence)


def _remember_raise(look: Look, run: Run, need: MemoryNeed) -> None:
    """Keep the need if it waits for an action or for the end of a call."""
    state = look.state
    if not state.proposals.limits(MEMORY, Purpose.ROOM):
        run.awaited = None
    elif run.awaited is None or run.awaited.need is not need:
        run.awaited = AwaitedRaise(need, look.now + STANDS_S)
    state.drift.memory_peak_at = look.now
    run.early_return.raised()
    if run.brake:
        is_held = run.brake.can_hold(look.now) and awaited_call(look.readings.claims, run, look.now)
        run.brake.waiting_raise = need if is_held else None


class _MemoryRaise:
    """Plans the moves for one need. After each source, the container gets what fits so far."""

    def __init__(self, ledger: Ledger, run: Run, limit: int, need: MemoryNeed) -> None:
        budget = ledger.planned_budget(run.id)
        self._ledger = ledger
        self._id = run.id
        self._member = budget.members[run.id]
        self._meter = run.memory
        self._need = need
        self._limit = limit
        """The container's limit after the moves so far."""
        self._allocated = budget.allocated[run.id]
        self._wanted = budget.permitted(run.id, need.wanted)
        self._neighbours = Reallocation(ledger, ledger.within_host(budget, self._wanted - limit))

    def plan(self) -> None:
        """Tap the sources in their order, and say why if they are not enough."""
        # Free memory is written first, because lowering a neighbour may wait for its page cache.
        if self._raise_to_what_fits() >= self._need.wanted:
            return

        holders = self._neighbours.holders(self._id, self._member.priority)
        offers = room.offers(MEMORY, holders, self._member.priority)
        at_once = [offer for offer in offers if _is_written(holders[offer.container_id], offer)]
        by_action = [offer for offer in offers if not _is_written(holders[offer.container_id], offer)]

        # Preallocation is as good as free, so it goes for the whole raise.
        preallocated = [offer for offer in at_once if room.is_preallocated(holders[offer.container_id], MEMORY)]
        if preallocated:
            self._take_at_once(self._wanted, preallocated)

        # Other unused memory goes only for what the container needs now.
        if self._need.needed > self._limit:
            self._take_at_once(min(self._need.needed, self._wanted), at_once)
            if memory_rule.is_about_to_be_killed(self._meter, self._limit):
                self._take_margins()

        # An action takes a while, so those who need one give for the whole raise, and not only for its first part.
        if by_action:
            lacks = self._wanted - self._neighbours.budget_after(at_once).attainable(self._id)
            if lacks > 0:
                self._neighbours.take(self._id, self._neighbours.budget.free(self._id) + lacks, by_action)
                self._raise_to_what_fits()

        if self._limit < self._need.wanted:
            self._refuse(at_once)

    def plan_without_urgency(self) -> None:
        """Tap only free and unused memory. Nobody is refused, because the container does not grow."""
        if self._raise_to_what_fits() < self._wanted:
            holders = self._neighbours.holders(self._id, self._member.priority)
            self._take_at_once(self._wanted, self._written_offers(holders))

    def called_donors(self) -> list[str]:
        """Return the claimed neighbours with unused raises, if the need fits with those and not without them."""
        needed = min(self._need.needed, self._wanted)
        if self._neighbours.budget.attainable(self._id) >= needed:
            return []
        offers = self._written_offers(self._neighbours.holders(self._id, self._member.priority))
        if self._neighbours.budget_after(offers).attainable(self._id) >= needed:
            return []
        later = []
        for container_id, member in self._neighbours.budget.members.items():
            bounds = member.memory
            if bounds.floor is None or bounds.proposes or not self._ledger.is_claimed(container_id):
                continue
            if kept := self._neighbours.kept_by(container_id):
                later.append(Offer(container_id, max(kept, bounds.floor)))
        fits_later = self._neighbours.budget_after([*offers, *later]).attainable(self._id) >= needed
        return [offer.container_id for offer in later] if fits_later else []

    def _take_margins(self) -> None:
        """Apply rule 4 of `rules/memory_rule.py`."""
        for shares in memory_rule.MARGIN_ROUNDS:
            limit = min(self._wanted, math.ceil(self._meter.used + shares.taker * memory_rule.margin(self._meter)))
            if limit <= self._limit:
                return
            self._ledger.margin_share = shares.neighbours
            holders = self._neighbours.holders(self._id, self._member.priority)
            outranked = {
                container_id: holder
                for container_id, holder in holders.items()
                if holder.member.rank <= self._member.rank
            }
            self._take_at_once(limit, self._written_offers(outranked))

    def _written_offers(self, holders: Mapping[str, Holder]) -> list[Offer]:
        offers = room.offers(MEMORY, holders, self._member.priority)
        return [offer for offer in offers if _is_written(holders[offer.container_id], offer)]

    def _take_at_once(self, limit: int, offers: list[Offer]) -> None:
        """Lower neighbours until `limit` fits. Memory that an action is only going to free does not count."""
        budget = self._neighbours.budget
        not_free_yet = self._ledger.in_force(budget).total - budget.total
        self._neighbours.take(self._id, limit - self._allocated + not_free_yet, offers)
        self._raise_to_what_fits()

    def _raise_to_what_fits(self) -> int:
        fitting = min(self._wanted, self._ledger.in_force(self._neighbours.budget).attainable(self._id))
        if fitting > self._limit:
            self._ledger.move(Change(self._id, MEMORY, self._limit, fitting), Purpose.SHORTAGE)
            self._limit = fitting
        return fitting

    def _refuse(self, at_once: list[Offer]) -> None:
        """Say what stops the peak, as soon as that is known."""
        limit = max(self._ledger.limit(self._id) or 0, self._allocated)
        is_short = self._need.needed > limit
        if is_short:
            budget = self._ledger.in_force(self._neighbours.budget)
        else:
            budget = self._neighbours.budget_after(at_once)  # The neighbours would give that when it is needed.
        budget = budget.having({self._id: limit})
        space = budget.capacity.room(self._id, budget.members[self._id].memory.maximum or 0)
        will_be_short = space.limit < self._need.wanted and space.bound is not Bound.MAXIMUM
        if is_short or will_be_short:
            refusal = refusal_of(budget, self._id, space, limit, self._need.needed if is_short else None)
            self._ledger.look.refuse(refusal, limit, self._ledger.rule)


def _is_written(holder: Holder, offer: Offer) -> bool:
    """Return whether the watcher may take an offer itself. Going below a floor takes an action."""
    bounds = holder.member.memory
    return bounds.floor is not None and offer.limit >= bounds.floor and not bounds.proposes
