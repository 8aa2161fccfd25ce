"""The members of a pod or slice share its limit. `schemas/room.py` says what each of them takes. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import MEMORY_LIMIT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules.demand import baseline_in_mode
from schemas.limits import ROOMS
from schemas.node import Parent
from schemas.room import Capacity, Room


def parents_of(workload: Workload, name: str) -> list[Parent]:
    """The pods, units and slices above a container that limit this resource."""
    return [one for one in workload.parents if one.limits.number(name)]


def within_parents(node: Node, wanted: Mapping[Plan, int], now: float) -> dict[Plan, int]:
    """The memory that each workload may ask for: a raise gets what the other members leave, by priority."""
    found, plans = dict(wanted), {plan.workload: plan for plan in wanted}
    served: dict[Plan, int] = {}
    in_parents = (one for one in wanted if parents_of(one.workload, MEMORY_LIMIT))
    for plan in sorted(in_parents, key=lambda one: (-one.facts.policy.priority, one.facts.name)):
        least = max(plan.facts.limits[MEMORY_LIMIT], baseline_in_mode(plan.facts, MEMORY_LIMIT))
        if found[plan] > least:
            members = (one for one in node.workloads.values() if one is plan.workload or not one.stopped)
            allocated = {one: _takes(one, plans.get(one), served, now) for one in members}
            capacity = node.shared(MEMORY_LIMIT, allocated)
            if plan.facts.record.killed_at_mib:
                capacity = replace(capacity, ran_out={plan.facts.name})
            # A parent that nobody shares, or that is the workload's only limit, is left to the agent's refusal.
            rooms = (
                one
                for one in capacity.in_parents(plan.facts.name)
                if least < one.size and capacity.holders(plan.facts.name, one)
            )
            if (room := min(rooms, key=lambda one: one.limit, default=None)) and room.limit < found[plan]:
                found[plan] = max(least, room.limit)
                _note_lack(plan, capacity, room, found[plan])
        served[plan] = found[plan]
    return found


def demanded(node: Node, name: str, plans: Sequence[Plan]) -> Capacity:
    """One resource of the node, if each running workload had its demand and no preallocation."""
    demands = {plan.workload: plan.demands[name].limit for plan in plans if name in plan.demands}
    allocated = {
        one: demands.get(one) or one.reported.allocated[name]
        for one in node.workloads.values()
        if one.reported and not one.stopped
    }
    return node.shared(name, allocated)


def _takes(workload: Workload, plan: Plan | None, served: Mapping[Plan, int], now: float) -> int:
    """Preallocation does not count, because it yields."""
    allocated = workload.allocated(MEMORY_LIMIT, now)
    if plan is None or plan.dry_run:
        return allocated
    if plan.facts.is_preallocated(MEMORY_LIMIT):
        allocated = min(allocated, plan.demands[MEMORY_LIMIT].limit)
    return max(allocated, served.get(plan, 0))


def _note_lack(plan: Plan, capacity: Capacity, room: Room, most: int) -> None:
    kind, plan.pod_is_full = ROOMS[MEMORY_LIMIT], True
    plan.holders[MEMORY_LIMIT] = tuple(sorted(capacity.holders(plan.facts.name, room)))
    more, names = plan.demands[MEMORY_LIMIT].limit - most, ", ".join(plan.holders[MEMORY_LIMIT])
    plan.lacks[MEMORY_LIMIT] = f"needs {kind.show(more)} {kind.lack}, but shares the limit of its pod with {names}"
