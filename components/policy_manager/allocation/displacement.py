"""Which instant memory raises hold the memory that a preallocation lacks.

Such a raise steps back as soon as it is unused, because the next peak can take the preallocation again. That is
not so during the call to Podman that restores the preallocation. So the raise of a workload whose peaks keep
coming stays longer each time. With `restore_after_s = "never"`, it yields only to a need.
"""

from collections.abc import Iterable, Sequence
from typing import Final

from components.policy_manager.allocation.plan import Plan
from components.policy_manager.allocation.pods import parents_of
from components.policy_manager.inputs.record import MEMORY_LIMIT
from components.policy_manager.inputs.workload import Displacement, Workload
from components.policy_manager.rules.preallocation import target
from schemas.instant import InstantBounds

FIRST_RETURN_S: Final = 0.5
PER_RELAPSE: Final = 4
"""Each relapse multiplies that time by this, which gives 2, 8, 32 and 128 s."""
RELAPSES_MAX: Final = 4
REMEMBERED_S: Final = 600.0


def return_times(workloads: Iterable[Workload], plans: Sequence[Plan], now: float) -> dict[Workload, float]:
    """Follow the displacements. Returns the time after which each of those raises steps back if it is unused."""
    limits, found = {plan.workload: plan.facts.limits[MEMORY_LIMIT] for plan in _displacing(plans)}, {}
    for workload in workloads:
        last = workload.displacement
        if last is not None and now - last.at > REMEMBERED_S:
            last = workload.displacement = None
        if workload in limits:
            last = workload.displacement = _followed(last, limits[workload], now)
            found[workload] = FIRST_RETURN_S * PER_RELAPSE**last.relapses
        elif last is not None and workload.allocated(MEMORY_LIMIT, now) < last.limit:
            workload.displacement = last._replace(limit=0, has_returned=True)
    return found


def returning_after(usual: InstantBounds, after_s: float | None) -> InstantBounds:
    """The bounds with which an unused memory raise steps back after this time at the latest."""
    if after_s is None or usual.memory is None or (usual.memory.restore_after_s or after_s) < after_s:
        return usual
    return usual.model_copy(update={"memory": usual.memory.model_copy(update={"restore_after_s": after_s})})


def _followed(last: Displacement | None, limit: int, now: float) -> Displacement:
    if last is None:
        return Displacement(now, limit)
    if last.has_returned and limit > last.limit:
        return Displacement(now, limit, relapses=min(RELAPSES_MAX, last.relapses + 1))
    return Displacement(now, limit, last.has_returned or limit < last.limit, last.relapses)


def _displacing(plans: Sequence[Plan]) -> list[Plan]:
    sharing = [plan for plan in plans if MEMORY_LIMIT in plan.claims]
    lacking = [plan for plan in sharing if _lacks_preallocation(plan)]
    return [plan for plan in sharing if any(_displaces(plan, other) for other in lacking)]


def _lacks_preallocation(plan: Plan) -> bool:
    facts = plan.facts
    is_due = plan.claims[MEMORY_LIMIT].preallocation and facts.paused is None and not plan.workload.stopped
    return bool(is_due) and facts.limits[MEMORY_LIMIT] < target(facts, MEMORY_LIMIT)


def _displaces(plan: Plan, holder: Plan) -> bool:
    facts, own, wanted = plan.facts, plan.claims[MEMORY_LIMIT], holder.claims[MEMORY_LIMIT]
    if not facts.is_left_to_node(MEMORY_LIMIT) or own.spare < facts.limits[MEMORY_LIMIT]:
        return False  # an action takes this limit back
    if facts.policy.restore_after_s is None or (own.preallocation and own.turn <= wanted.turn):
        return False
    node_is_full = MEMORY_LIMIT in holder.unmet and wanted.preallocation > holder.facts.limits[MEMORY_LIMIT]
    return node_is_full or not _parents(plan).isdisjoint(_parents(holder))


def _parents(plan: Plan) -> set[str]:
    return {one.id for one in parents_of(plan.workload, MEMORY_LIMIT)}
