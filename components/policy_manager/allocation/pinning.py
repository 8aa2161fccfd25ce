"""Workloads that are confined to the same processors share them like a small node. Pure.

`schemas/_room.py` says what those take that rest at their baselines. The others divide the remainder.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from components.policy_manager.allocation.allocate import Claim, allocate
from components.policy_manager.allocation.plan import Plan
from components.policy_manager.allocation.pods import demanded
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT
from components.policy_manager.measurement import tuning
from schemas._room import set_id
from schemas.limits import CPU


def within_cpusets(node: Node, claims: Mapping[Plan, Claim]) -> dict[Plan, Claim]:
    """The claims on CPU that must be cut, so that the limits fit each set of processors.

    The plan of each such workload gets the names of those that it shares its processors with.
    """
    asking = [plan for plan, one in claims.items() if one.highest > one.baseline]
    if not (asking and (sets := node.sets())):
        return {}
    # With a margin, the jitter of a neighbour's usage would take back what the watcher has just given.
    capacity, cut = replace(demanded(node, CPU_LIMIT, list(claims)), margin_share=0), dict[Plan, Claim]()
    now = asking[0].facts.now
    for part in sets.values():
        taken = capacity.taken_of(set_id(part.processors), part.allocatable)
        members = {plan: cut.get(plan, claims[plan]) for plan in asking if plan.facts.name in taken}
        size = part.allocatable - sum(taken.values()) + sum(taken[plan.facts.name] for plan in members)
        waiting = [lacks for name, lacks in sorted(node.waiting(CPU_LIMIT, now)) if name in taken]
        bounds = _bounds(size, members, waiting, is_moving=node.follows_instant_change(CPU_LIMIT, now))
        for plan, most in bounds.items():
            if most < members[plan].highest:
                others = sorted(taken.keys() - {plan.facts.name}, key=lambda name: (-taken[name], name))
                cut[plan], plan.pinned_with = members[plan].at_most(most), tuple(others)
    return cut


def _bounds(
    size: int, members: Mapping[Plan, Claim], waiting: Sequence[int], *, is_moving: bool
) -> dict[Plan, int]:
    """The most that each member may have. Limits that fit stay as they are, unless a raise is worth an action."""
    if sum(one.highest for one in members.values()) + sum(waiting) <= size:
        return {}
    shares = allocate(size, members.values(), waiting)
    limits = {plan: plan.facts.limits[CPU_LIMIT] for plan in members}
    rises = any(shares[plan.facts.name] >= limit * (1 + tuning.DEADBAND) for plan, limit in limits.items())
    if rises or waiting or (CPU.exceeds(sum(limits.values()), max(0, size)) and not is_moving):
        # ResourceManager does not make a raise wait for the decreases in its set, so it follows them.
        free, bounds = max(0, size - sum(limits.values())), {}
        for plan, limit in limits.items():
            bounds[plan] = min(shares[plan.facts.name], limit + free)
            free -= max(0, bounds[plan] - limit)
        return bounds
    return {plan: max(limit, members[plan].baseline) for plan, limit in limits.items()}
