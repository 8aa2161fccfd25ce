"""Serves the needs that the permit names: those of an event, of a start-up boost, and of a floor.

The scheduler makes room for such a need, and proposes as much of it as fits. An action then raises the limit.
"""

from components.node_agent.scheduler.ledger import Ledger
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.scheduler.reallocation import Reallocation
from components.node_agent.scheduler.rules import cpu_rule, room
from components.node_agent.scheduler.rules.budget import is_worth
from components.node_agent.scheduler.rules.refusals import refusal_of
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.steps.cpu_raise import budget_for_need, raise_cpu
from components.node_agent.scheduler.writes import Change
from schemas.limit_status import Rule
from schemas.proposals import FLOOR_RANK, Purpose


def serve_need(look: Look, run: Run, name: str) -> None:
    """Plan to serve one need, unless it already has an answer or its container is making room."""
    if look.state.proposals.purpose(run.id, name) in (Purpose.NEED, Purpose.ROOM):
        return
    if name == CPU and not room.is_below_floor(run.member, CPU):
        look.then(_serve_as_shortage, run)
    else:
        look.then(_make_room_and_propose, run.id, name, run.member.range(name).need)
    look.then(_note_asked, run, name)


def _serve_as_shortage(look: Look, run: Run) -> None:
    """The CPU of an event or a boost comes from the same sources as that of a throttled container."""
    bounds = run.member.cpu
    limit = look.limit(run.id, CPU)
    if limit and limit < bounds.need:
        raise_cpu(
            look, run, cpu_rule.shortage_of_need(limit, bounds.need, bounds.need_kind), bounds.need, Rule.NEED
        )


def _make_room_and_propose(look: Look, container_id: str, name: str, need: int) -> None:
    ledger = Ledger(look, name, Rule.NEED)
    before = ledger.limit(container_id)
    if not before or before >= need:
        return
    member = look.permit.members[container_id]
    priority = FLOOR_RANK if room.is_below_floor(member, name) else member.priority
    budget = ledger.planned_budget(container_id).having({container_id: before})
    if name == CPU:
        budget = budget_for_need(look, budget, container_id)
    neighbours = Reallocation(ledger, ledger.within_host(budget, need - before))
    if neighbours.budget.attainable(container_id) < need:
        if neighbours.awaits_preallocation():
            return
        offers = room.offers(name, neighbours.holders(container_id, priority), priority)
        neighbours.take(container_id, need - before, offers)

    budget = neighbours.budget
    after = min(need, before + max(0, budget.free(container_id)))
    if after < need and not is_worth(name, before, after):
        after = before
    look.propose(Change(container_id, name, before, after), Purpose.NEED, Rule.NEED)
    if after < need:
        refusal = refusal_of(budget, container_id, budget.capacity.room(container_id), after, need)
        look.refuse(refusal, after, Rule.NEED)
    ledger.write_as_room(container_id)


def _note_asked(look: Look, run: Run, name: str) -> None:
    """While somebody needs a resource, none of it is handed out for targets."""
    # A need for memory stays after a pod's limit has refused it. It must not keep free memory from others.
    is_promising = room.is_below_floor(run.member, name) or look.state.proposals.is_urgent(run.id, name)
    is_in_vain = name == MEMORY and not is_promising
    if not (run.member.is_observed or is_in_vain):
        look.state.drift.asked_at[name] = look.now
