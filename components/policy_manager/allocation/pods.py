"""The members of a pod or slice share its memory limit. Pure.

When that limit is reached, the kernel kills the largest process of any member. So if the members' limits added up
to more, the leak of one could get a healthy one killed.
"""

from collections.abc import Mapping, Sequence

from components.policy_manager.allocation.plan import Plan
from components.policy_manager.allocation.unmet_demand import HOLDERS_NAMED
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import MEMORY_LIMIT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules.demand import baseline_in_mode
from schemas.limits import ROOMS
from schemas.node import Parent


def parents_of(workload: Workload, name: str) -> list[Parent]:
    """The pods, units and slices above a container that limit this resource."""
    return [one for one in (workload.report and workload.report.parents) or () if one.limits.number(name)]


def within_parents(node: Node, wanted: Mapping[Plan, int], now: float) -> dict[Plan, int]:
    """The memory that each workload may ask for: a raise gets what the other members leave, by priority.

    If the members' baselines already exceed the limit, their owner has chosen to overcommit, and nothing is cut.
    """
    found, plans = dict(wanted), {plan.workload: plan for plan in wanted}
    for plan in sorted(wanted, key=_rank):
        least = max(plan.facts.limits[MEMORY_LIMIT], baseline_in_mode(plan.facts, MEMORY_LIMIT))
        for parent in parents_of(plan.workload, MEMORY_LIMIT) if found[plan] > least else ():
            members = [one for one in node.workloads.values() if parent in parents_of(one, MEMORY_LIMIT)]
            others = [one for one in members if one is not plan.workload and not one.stopped]
            size = parent.limits.number(MEMORY_LIMIT) or 0
            if not others or sum(_baseline(one, plans.get(one), now) for one in (plan.workload, *others)) > size:
                continue
            served = {one: limit for one, limit in found.items() if _rank(one) < _rank(plan)}
            most = max(least, size - sum(_takes(one, plans.get(one), served, now) for one in others))
            if most < found[plan]:
                found[plan] = most
                _note_lack(plan, others, most)
    return found


def left_in_parents(node: Node, name: str, plans: Sequence[Plan]) -> dict[str, int]:
    """What the limit of each pod or slice leaves after the demands of its members, for preallocation."""
    demands = {plan.workload: plan.demands[name].limit for plan in plans if name in plan.demands}
    left: dict[str, int] = {}
    for one in (one for one in node.workloads.values() if one.reported and not one.stopped):
        used = ROOMS[name].room(one.used) if one.used else 0
        takes = demands.get(one) or (one.reported and one.reported.held[name]) or used
        for parent in parents_of(one, name):
            left[parent.id] = left.get(parent.id, (parent.limits.number(name) or 0) - 1) - takes
    return {parent.id: 0 for plan in plans for parent in parents_of(plan.workload, name)} | left


def _rank(plan: Plan) -> tuple[int, str]:
    return -plan.facts.policy.priority, plan.facts.name


def _baseline(workload: Workload, plan: Plan | None, now: float) -> int:
    return baseline_in_mode(plan.facts, MEMORY_LIMIT) if plan else workload.holds(MEMORY_LIMIT, now)


def _takes(workload: Workload, plan: Plan | None, served: Mapping[Plan, int], now: float) -> int:
    """A member without a limit counts with its usage. Preallocation does not count, because it yields."""
    held = workload.holds(MEMORY_LIMIT, now) or (ROOMS[MEMORY_LIMIT].room(workload.used) if workload.used else 0)
    if plan is None or plan.dry_run:
        return held
    if plan.facts.is_preallocated(MEMORY_LIMIT):
        held = min(held, plan.demands[MEMORY_LIMIT].limit)
    return max(held, served.get(plan, 0))


def _note_lack(plan: Plan, others: list[Workload], most: int) -> None:
    kind, plan.pod_is_full = ROOMS[MEMORY_LIMIT], True
    plan.holders[MEMORY_LIMIT] = tuple(sorted(one.name for one in others))[:HOLDERS_NAMED]
    more, names = plan.demands[MEMORY_LIMIT].limit - most, ", ".join(plan.holders[MEMORY_LIMIT])
    plan.lacks[MEMORY_LIMIT] = f"needs {kind.show(more)} {kind.lack}, but shares the limit of its pod with {names}"
