"""Which instant memory raises hold the memory that a preallocation lacks. Pure.

Such a raise steps back as soon as it is unused. Its workload loses nothing by that, because its next peak takes
the unused preallocation again.
"""

from collections.abc import Sequence

from components.policy_manager.allocation.plan import Plan
from components.policy_manager.allocation.pods import parents_of
from components.policy_manager.inputs.record import MEMORY_LIMIT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules.preallocation import target


def displacing(plans: Sequence[Plan]) -> set[Workload]:
    """The workloads whose raises the agent should take back early."""
    sharing = [plan for plan in plans if MEMORY_LIMIT in plan.claims]
    lacking = [plan for plan in sharing if _lacks_preallocation(plan)]
    return {plan.workload for plan in sharing if any(_displaces(plan, other) for other in lacking)}


def _lacks_preallocation(plan: Plan) -> bool:
    facts = plan.facts
    is_due = plan.claims[MEMORY_LIMIT].preallocation and facts.paused is None and not plan.workload.stopped
    return bool(is_due) and facts.limits[MEMORY_LIMIT] < target(facts, MEMORY_LIMIT)


def _displaces(plan: Plan, holder: Plan) -> bool:
    facts, own, wanted = plan.facts, plan.claims[MEMORY_LIMIT], holder.claims[MEMORY_LIMIT]
    if not facts.is_left_to_node(MEMORY_LIMIT) or own.spare < facts.limits[MEMORY_LIMIT]:
        return False  # an action takes this limit back
    if own.preallocation and own.turn <= wanted.turn:
        return False
    node_is_full = MEMORY_LIMIT in holder.unmet and wanted.preallocation > holder.facts.limits[MEMORY_LIMIT]
    return node_is_full or not _parents(plan).isdisjoint(_parents(holder))


def _parents(plan: Plan) -> set[str]:
    return {one.id for one in parents_of(plan.workload, MEMORY_LIMIT)}
