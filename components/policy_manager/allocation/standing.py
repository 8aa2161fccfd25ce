"""The plans that stand while another workload of their node changes. Pure.

Workloads affect each other's limits only where they compete. So on a node with room for every claim, a change of
one workload needs a plan for that one alone, however many of its neighbours are raised. All are planned as soon as
something is short. The rules also depend on time, so a plan stands for two seconds at most.
"""

from collections.abc import Mapping, Sequence

from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.workload import Workload
from schemas.limits import ROOMS


def unchanged(node: Node, kept: Mapping[Workload, Plan], shared: object) -> dict[Workload, Plan]:
    """The kept plans whose inputs are still the same. `shared` has the inputs that all workloads have."""
    return {one: plan for one, plan in kept.items() if plan.inputs == _inputs(node, one, shared)}


def settled(node: Node, plans: Sequence[Plan], shared: object) -> dict[Workload, Plan]:
    """Those of the new plans that may stand, provided that the node `has_room`."""
    found = [plan for plan in plans if _asks_for_nothing(plan)]
    pinned = node.pinned() if found else {}
    for plan in found:
        plan.inputs = _inputs(node, plan.workload, shared)
    return {plan.workload: plan for plan in found if plan.workload not in pinned}


def has_room(node: Node, plans: Sequence[Plan], now: float) -> bool:
    """Whether free capacity covers all that these plans claim, so that no neighbour has to give anything.

    Preallocation competes for all free capacity, so a node with preallocation never has room.
    """
    is_short = any(plan.lacks or plan.unmet or plan.workload.has_preallocation for plan in plans)
    if is_short or node.capacity is None or (node.permit and node.permit.refusals):
        return False
    return all(
        sum(_gain(plan, name, now) for plan in plans) <= node.unallocated(name, now) - node.margin(name)
        and not any(node.waiting(name, now))
        for name in ROOMS
    )


def _gain(plan: Plan, name: str, now: float) -> int:
    if name not in plan.claims:
        return 0
    return max(0, plan.claims[name].highest - min(plan.facts.limits[name], plan.workload.allocated(name, now)))


def _asks_for_nothing(plan: Plan) -> bool:
    workload, facts, record = plan.workload, plan.facts, plan.workload.record
    is_open = record.episode or record.search or record.pending_event_id or record.results or facts.starting
    is_under_way = plan.moves or is_open or _is_acted_on(workload)
    follows_others = facts.policy.lend or facts.policy.background or facts.may_borrow or plan.dry_run
    wants_more = any(claim.highest > facts.limits[name] for name, claim in plan.claims.items())
    has_lent = any(account.lent_to for account in record.accounts.values())
    # One that is gone may be forgotten meanwhile.
    return workload.runs and not (is_under_way or follows_others or wants_more or has_lent)


def _is_acted_on(workload: Workload) -> bool:
    return bool(workload.actions or workload.foreign or workload.refusals)


def _inputs(node: Node, workload: Workload, shared: object) -> tuple[object, ...]:
    """Samples are left out, because one that needs an answer at once drops the plan; see `State.mark_changed`."""
    return (
        workload.record,
        workload.reported,
        workload.report,
        workload.policy,
        workload.priority,
        workload.serves,
        workload.rival,
        workload.unknown_dependencies,
        _is_acted_on(workload),
        node.confirmed(workload),
        shared,
    )
