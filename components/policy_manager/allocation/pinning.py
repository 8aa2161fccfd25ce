"""Workloads that are pinned to the same CPUs share them like a small node. Pure.

Only those that claim more than their baseline take part. A neighbour that rests at its baseline blocks no raise,
because the kernel gives its idle time to the others.
"""

from collections.abc import Mapping

from components.policy_manager.allocation.allocate import Claim, allocate
from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT
from components.policy_manager.measurement import tuning
from schemas._capacity import overcommit_for
from schemas.limits import CPU
from schemas.units import MILLICORES_PER_CPU


def within_cpusets(node: Node, claims: Mapping[Plan, Claim]) -> dict[Plan, Claim]:
    """The claims on CPU that must be cut, so that the limits on each cpuset add up to no more than its CPUs.

    The plan of each such workload gets the names of those that it shares its CPUs with.
    """
    asking = [plan for plan, one in claims.items() if one.highest > one.idle]
    if len(asking) < 2 or node.capacity is None:
        return {}
    pinned, cut = node.pinned(), dict[Plan, Claim]()
    cpus_of = {plan: pinned[plan.workload] for plan in asking if plan.workload in pinned}
    overcommit = max(1.0, overcommit_for(CPU, node.capacity, node.capacity.grantable.cpu))
    for cpus in sorted(set(cpus_of.values()), key=lambda one: (len(one), sorted(one))):
        members = {plan: cut.get(plan, claims[plan]) for plan in cpus_of if cpus_of[plan] <= cpus}
        bounds = _bounds(round(len(cpus) * MILLICORES_PER_CPU * overcommit), members)
        for plan, most in bounds.items():
            if most < members[plan].highest and len(members) > 1:
                cut[plan] = members[plan].at_most(most)
                plan.pinned_with = tuple(sorted(other.facts.name for other in members if other is not plan))
    return cut


def _bounds(size: int, members: Mapping[Plan, Claim]) -> dict[Plan, int]:
    """The most that each member may have. Limits that fit stay as they are, unless a raise is worth an action."""
    if sum(one.highest for one in members.values()) <= size:
        return {}
    shares = allocate(size, members.values())
    limits = {plan: plan.facts.limits[CPU_LIMIT] for plan in members}
    rises = any(shares[plan.facts.name] >= limit * (1 + tuning.DEADBAND) for plan, limit in limits.items())
    if rises or CPU.exceeds(sum(limits.values()), size):
        return {plan: shares[plan.facts.name] for plan in members}
    return {plan: max(limit, members[plan].idle) for plan, limit in limits.items()}
