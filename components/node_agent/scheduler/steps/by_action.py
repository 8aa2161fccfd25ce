"""Proposes the memory changes that only an action can make, early enough for it. See `rules/by_action.py`."""

from collections.abc import Mapping

from components.capacity.room import Bound
from components.node_agent.scheduler import measuring
from components.node_agent.scheduler.ledger import Ledger
from components.node_agent.scheduler.look import Look
from components.node_agent.scheduler.plan import MEMORY
from components.node_agent.scheduler.reallocation import Reallocation
from components.node_agent.scheduler.rules import by_action, memory_rule, room
from components.node_agent.scheduler.rules.refusals import refusal_of
from components.node_agent.scheduler.rules.room import Holder, Offer
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.writes import Change
from schemas.limit_status import Rule
from schemas.proposals import Purpose


def prepare_for_growth(look: Look, run: Run) -> None:
    """Plan what must begin now for a container whose forecast exceeds its limit."""
    if run.member.memory.proposes:
        look.then(_propose_raise, run)
    elif _raised_proposers(look):
        look.then(_ask_for_raises, run)


def _raised_proposers(look: Look) -> list[Run]:
    return [run for run in look.state.runs.values() if run.member.memory.proposes and run.has_memory_raise]


def _propose_raise(look: Look, run: Run) -> None:
    """Apply rule 1."""
    look.expire_proposals()
    proposals = look.state.proposals
    is_under_way = proposals.is_urgent(run.id, MEMORY) and proposals.purpose(run.id, MEMORY) != Purpose.ROOM
    if is_under_way:
        return
    ledger = Ledger(look, MEMORY, Rule.MEMORY_PEAK)
    before = ledger.limit(run.id)
    if not before:
        return
    budget = ledger.planned_budget(run.id).having({run.id: before})
    wanted = budget.permitted(run.id, by_action.wanted_limit(run.member, run.forecast, before))
    neighbours = Reallocation(ledger, ledger.within_host(budget, wanted - before))
    if neighbours.budget.attainable(run.id) < wanted and not neighbours.awaits_preallocation():
        holders = _with_forecasts(look, neighbours.holders(run.id, run.member.priority))
        offers = room.offers(MEMORY, holders, run.member.priority)
        neighbours.take(run.id, wanted - before, offers)

    after = min(wanted, neighbours.budget.attainable(run.id))
    if after > before:
        look.propose(Change(run.id, MEMORY, before, after), Purpose.SHORTAGE, ledger.rule)
    needed = min(wanted, by_action.needed_limit(run.forecast))
    if after < needed:
        _refuse(neighbours, run, after, needed)
    ledger.write_as_room(run.id)


def _with_forecasts(look: Look, holders: Mapping[str, Holder]) -> dict[str, Holder]:
    """Return the same holders, each of which also keeps what its own growth is about to need."""
    result = dict(holders)
    for container_id in holders.keys() & look.state.runs.keys():
        needed = by_action.needed_limit(look.state.runs[container_id].forecast)
        result[container_id] = holders[container_id]._replace(keeps=max(holders[container_id].keeps, needed))
    return result


def _refuse(neighbours: Reallocation, run: Run, limit: int, needed: int) -> None:
    """Say what will stop the peak. It counts as short only once it has grown into its margin."""
    budget = neighbours.budget
    space = budget.capacity.room(run.id, run.member.memory.maximum or 0)
    if space.bound is Bound.MAXIMUM:
        return
    is_short = memory_rule.lowest_safe_limit(run.memory) > limit
    refusal = refusal_of(budget, run.id, space, limit, needed if is_short else None)
    neighbours.ledger.look.refuse(refusal, limit, neighbours.ledger.rule)


def _ask_for_raises(look: Look, run: Run) -> None:
    """Apply rule 2."""
    ledger = Ledger(look, MEMORY, Rule.MEMORY_PEAK)
    budget = ledger.planned_budget(run.id)
    needed = budget.permitted(run.id, by_action.needed_limit(run.forecast))
    neighbours = Reallocation(ledger, ledger.within_host(budget, needed - budget.allocated[run.id]))
    if neighbours.budget.attainable(run.id) >= needed:
        return

    at_once = []
    slowly = []
    for container_id, holder in neighbours.holders(run.id, run.member.priority).items():
        neighbour = look.state.runs.get(container_id)
        if not holder.member.memory.proposes:
            at_once.append(Offer(container_id, holder.without_unused_raise))
        elif neighbour and not ledger.is_urgent(container_id):
            kept = by_action.kept_limit(holder.member.memory, neighbour.memory, neighbour.forecast, holder.floor)
            slowly.append(Offer(container_id, kept))
    if neighbours.budget_after(at_once).attainable(run.id) < needed:
        # The peak may go on, and a second action would come too late. So they give for all of its maximum.
        maximum = run.member.memory.maximum or 0
        neighbours.take(run.id, maximum - budget.allocated[run.id], slowly)


def return_obstacles(look: Look) -> None:
    """Plan to apply rule 3 to each raise that may return."""
    for run in _raised_proposers(look):
        if by_action.may_return_early(run.member.memory) and not look.state.proposals.purpose(run.id, MEMORY):
            look.then(_return_if_in_the_way, run)


def _return_if_in_the_way(look: Look, run: Run) -> None:
    if not (measuring.memory_kept(look, run.id) and by_action.is_at_rest(run.memory, run.forecast)):
        return
    limit = run.memory.limit
    kept = by_action.kept_limit(run.member.memory, run.memory, run.forecast, int(run.memory_floor))
    if kept < limit:
        look.then(_propose_return, Change(run.id, MEMORY, limit, kept))


def _propose_return(look: Look, change: Change) -> None:
    ledger = Ledger(look, MEMORY, Rule.EARLY_RETURN)
    after = max(change.after, ledger.floor(change.container_id) or change.before)
    if after >= change.before:
        return
    budget = ledger.planned_budget(None)
    neighbour = by_action.held_back_by(ledger.within_host(budget, budget.node), change.container_id, after)
    if neighbour:
        look.propose(change._replace(after=after), Purpose.RETURN, ledger.rule, neighbour)
