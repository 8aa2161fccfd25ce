"""What the chain leaves to a node's watcher: it moves no CPU between the services that the watcher has. Pure.

Such a service is still lowered for a baseline, a manual action, and a workload that the watcher does not raise. A
job gets its spare only when the services have been calm for some seconds.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from components.policy_manager.allocation.allocate import Claim, allocate
from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, LONG_AGO
from components.policy_manager.measurement.tuning import CALM_S


def without_transfers(
    node: Node, capacity: int, claims: Mapping[Plan, Claim], waiting: Sequence[int]
) -> dict[Plan, Claim]:
    """The claims, in which each such service has a floor at what it would keep if no other one asked for more."""
    services = {
        plan: one for plan in claims if (one := node.confirmed(plan.workload)) and one.cpu and not one.cpu.job
    }
    givers = [plan for plan, one in services.items() if plan.facts.limits[CPU_LIMIT] > (one.least_cpu or capacity)]
    if not givers:
        return dict(claims)
    jobs_wait = not all(_is_calm(plan.facts) for plan in services)

    def modest(plan: Plan, claim: Claim) -> Claim:
        waits = services[plan].most.cpu_limit if plan in services else jobs_wait and not claim.service
        present = claim.at_most(plan.facts.limits[CPU_LIMIT])
        return replace(present, preallocation=claim.preallocation) if waits else claim

    shares = allocate(capacity, [modest(plan, claim) for plan, claim in claims.items()], waiting)
    kept = {plan: min(shares[plan.facts.name], plan.facts.limits[CPU_LIMIT]) for plan in givers}
    return {plan: replace(claim, floor=max(claim.floor, kept.get(plan, 0))) for plan, claim in claims.items()}


def _is_calm(facts: Facts) -> bool:
    moved_at = max(facts.account(CPU_LIMIT).instant_at or LONG_AGO, facts.record.searched_at)
    return facts.record.search is None and facts.now - moved_at >= CALM_S
