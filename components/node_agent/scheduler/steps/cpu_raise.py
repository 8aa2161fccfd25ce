"""Raises a CPU limit that holds its container back, as `rules/cpu_rule.py` says."""

import math
from collections.abc import Mapping
from dataclasses import replace
from typing import NamedTuple

from components.node_agent.scheduler import measuring
from components.node_agent.scheduler.ledger import Ledger
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.meters.cpu_meter import THREAD
from components.node_agent.scheduler.permit import Rank
from components.node_agent.scheduler.plan import CPU
from components.node_agent.scheduler.reallocation import Reallocation
from components.node_agent.scheduler.rules import cpu_rule
from components.node_agent.scheduler.rules.budget import Budget, rounded_down
from components.node_agent.scheduler.rules.cpu_rule import Party, Transfer
from components.node_agent.scheduler.rules.refusals import refusal_for_waiting, refusal_of
from components.node_agent.scheduler.rules.targets import CALM_S
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.steps import cpu_waiting
from components.node_agent.scheduler.writes import Change, Evidence, Shortage
from schemas.limit_status import Condition, Rule
from schemas.proposals import Purpose


class _Request(NamedTuple):
    """A container asks for a higher CPU limit."""

    run: Run
    taker: Party
    shortage: Shortage
    wanted: int
    rule: Rule

    @property
    def is_need(self) -> bool:
        """Whether the permit asks for it. Such a raise is always proposed, and is not bound by the maximum."""
        return self.rule is Rule.NEED

    @property
    def is_of_service(self) -> bool:
        """Whether jobs must stand back for it."""
        return self.taker.role == "service" and not self.run.member.is_observed


def raise_cpu(look: Look, run: Run, shortage: Shortage, wanted: int, rule: Rule) -> None:
    """Plan a raise towards `wanted`, unless the container must stand back for a higher rank."""
    cpu = look.state.cpu
    member = run.member
    taker = Party.of(member, shortage.limit, member.cpu.floor or 0)
    # Without `by_action`, the watcher writes this raise itself, which makes it an instant raise.
    taker = taker._replace(by_action=rule is Rule.NEED or member.raises_cpu_by_action)
    taker = taker._replace(has_usual_burst=run.cpu.has_usual_burst(look.now))
    run.given_to_equals.is_short(member.standing, look.now)
    taker = _among_equals(look, run.id, taker)
    request = _Request(run, taker, shortage, wanted, rule)
    if request.is_of_service:
        cpu.short_at[taker.rank] = look.now
    if taker.role == "job" and not request.is_need and _was_recent(cpu.raised_at, taker.rank, look.now):
        look.set_status(run.id, CPU, Condition.BLOCKED, rule)  # Rule 6: it waits after a service's raise.
        return

    # A bound on the raise belongs here, before the neighbours are asked to give for it.
    wanted = _allowed_beside_waiting(look, request)
    if wanted > shortage.limit:
        look.then(_raise, request._replace(wanted=wanted))
    elif request.is_need:
        look.propose(Change(run.id, CPU, shortage.limit, shortage.limit), Purpose.NEED, rule)


def _among_equals(look: Look, container_id: str, party: Party) -> Party:
    """Return a party with what has come of the CPU that it gave to late equals."""
    run = look.state.runs.get(container_id)
    if run is None:
        return party
    given = run.given_to_equals
    standing = given.standing(party.standing, look.now, has_only_bursts=run.cpu.has_usual_burst(look.now))
    return party._replace(standing=standing, has_given=given.has_given)


def _was_recent(times: Mapping[Rank, float], own_rank: Rank, now: float) -> bool:
    """Return whether one of these times is recent, and belongs to a higher rank."""
    return any(now - at < CALM_S for rank, at in times.items() if rank > own_rank)


def _allowed_beside_waiting(look: Look, request: _Request) -> int:
    """Return the part of a raise that leaves the processors to a higher rank which has waited for them."""
    run = request.run
    limit = request.shortage.limit
    room, waiting = cpu_waiting.room_for(look, run)
    if waiting is None:
        return request.wanted
    allowed = max(run.member.cpu.floor or 0, rounded_down(CPU, limit + math.floor(room)))
    if allowed >= min(request.wanted, cpu_rule.smallest_worthwhile_limit(limit)):
        return min(request.wanted, allowed)
    if request.shortage.has_queue or request.is_need:
        runs_on = look.state.cpu.runs_on
        size = THREAD * len(runs_on[run.id] | runs_on[waiting.id])
        look.refuse(refusal_for_waiting(run.id, run.member, limit, waiting.member, size), limit, Rule.CPU_WAITING)
    return limit


def _raise(look: Look, request: _Request) -> None:
    ledger = Ledger(look, CPU, request.rule)
    _plan_moves(ledger, request)
    if request.is_of_service and (ledger.changes or ledger.is_urgent(request.run.id)):
        look.state.cpu.raised_at[request.taker.rank] = look.now

    for change in ledger.changes:
        if change.container_id == request.run.id:
            ledger.write(change, Evidence(throttled_ms=request.shortage.throttled_ms), request.shortage)
            continue
        evidence = Evidence(for_workload=request.run.member.name)
        usage = measuring.cpu_usage(look, change.container_id)
        if usage and usage.mean < change.after:
            evidence["used_cpu"] = round(usage.mean)
        else:
            evidence["in_use"] = True
        ledger.write(change, evidence)


def _plan_moves(ledger: Ledger, request: _Request) -> None:
    """Lower the neighbours, and then write or propose the raise."""
    look = ledger.look
    taker_id = request.run.id
    before = ledger.limit(taker_id)
    if before is None:
        return
    member = look.permit.members[taker_id]  # This may be newer than the run's.
    if not (request.is_need or member.cpu.maximum):
        return
    budget = _budget_for(ledger, request, before)
    is_under_way = ledger.is_claimed(taker_id) or ledger.is_urgent(taker_id)
    if is_under_way and member.raises_cpu_by_action and not request.is_need:
        return

    neighbours = Reallocation(ledger, budget)
    transfer = _transfer(neighbours, request)
    for container_id, limit in transfer.lowered.items():
        neighbours.lower(container_id, limit, taker_id)
    if not member.is_observed:
        _note_given(look, transfer.in_time)

    smallest = max(transfer.smallest, before + 1)
    after = min(transfer.wanted, neighbours.budget.attainable(taker_id))
    is_worthwhile = after >= smallest
    granted = after if is_worthwhile else before
    # A mere burst that gets nothing is no refusal, because neighbours give more to a container with a queue.
    if (request.is_need and after < transfer.wanted) or (request.shortage.has_queue and not is_worthwhile):
        space = neighbours.budget.capacity.room(taker_id, None if request.is_need else member.cpu.maximum)
        look.refuse(refusal_of(neighbours.budget, taker_id, space, granted, transfer.wanted), granted, ledger.rule)

    if request.is_need:
        look.propose(Change(taker_id, CPU, before, granted), Purpose.NEED, ledger.rule)
    elif is_worthwhile and member.raises_cpu_by_action:
        look.propose(Change(taker_id, CPU, before, granted), Purpose.SHORTAGE, ledger.rule)
    else:
        # A write cannot count on the neighbours that are only proposed to give.
        after = min(after, ledger.in_force(neighbours.budget).attainable(taker_id))
        if after >= smallest:
            ledger.move(Change(taker_id, CPU, before, after), Purpose.SHORTAGE)


def _note_given(look: Look, equals: frozenset[str]) -> None:
    """Remember the equals that have given while they were in time."""
    for container_id in equals & look.state.runs.keys():
        look.state.runs[container_id].given_to_equals.gave(look.now)


def _budget_for(ledger: Ledger, request: _Request, limit: int) -> Budget:
    """Return the budget in which the taker holds only the CPU that it may count on."""
    taker_id = request.run.id
    budget = ledger.planned_budget(taker_id)
    own = budget.allocated[taker_id]
    claim = ledger.shared["claims"].get(taker_id)
    if ledger.is_urgent(taker_id):
        own = limit
    elif claim and own == claim["found"].get(CPU):
        # An update is replacing the watcher's value. What it takes away may be pending for another workload.
        own = max(limit, claim["limits"].get(CPU, own))
    if request.is_need:
        budget = budget_for_need(ledger.look, budget, taker_id)
    return budget.having({taker_id: own})


def budget_for_need(look: Look, budget: Budget, container_id: str) -> Budget:
    """Return the CPU budget for a need of the permit. That of a service may also use the node's margin."""
    if look.permit.members[container_id].cpu_role != "service":
        return budget
    return replace(budget, node=budget.node + look.permit.for_queues)


def _transfer(neighbours: Reallocation, request: _Request) -> Transfer:
    """Ask the rules who gives how much."""
    look = neighbours.ledger.look
    budget = neighbours.budget
    taker_id = request.run.id
    # Rule 6: while a service is short, the services above a job give nothing to it.
    spares_services = request.taker.role == "job" and _was_recent(
        look.state.cpu.short_at, request.taker.rank, look.now
    )
    parties = {}
    for container_id, holder in neighbours.candidates(taker_id, budget.members[taker_id].priority).items():
        party = Party.of(holder.member, holder.limit, holder.floor)._replace(
            usage=measuring.cpu_usage(look, container_id),
            peak=holder.member.cpu.peak,
            lowest=holder.lowest if holder.lowest < holder.floor else None,
        )
        if not spares_services or party.role == "job" or party.rank < request.taker.rank:
            parties[container_id] = _among_equals(look, container_id, party)

    offered = request.wanted if request.is_need else budget.permitted(taker_id, request.wanted)
    if offered <= request.shortage.limit:
        return Transfer(wanted=offered, smallest=offered + 1, lowered={})

    def attainable(lowered: Mapping[str, int]) -> int:
        return budget.having(lowered).attainable(taker_id)

    return cpu_rule.transfer(request.taker, request.shortage, offered, parties, attainable)
