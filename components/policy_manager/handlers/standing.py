"""The plans that stand while another workload of their node changes.

A workload's plan does not depend on its neighbours' limits. So a change of one workload needs a plan for that one
alone, however many others are raised. The rules also depend on time, so a plan stands for two seconds at most.
"""

from collections.abc import Mapping, Sequence

from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules.plan import Plan


def unchanged(node: Node, kept: Mapping[Workload, Plan], shared: object) -> dict[Workload, Plan]:
    """The kept plans whose inputs are still the same. `shared` has the inputs that all workloads have."""
    return {one: plan for one, plan in kept.items() if plan.inputs == _inputs(node, one, shared)}


def settled(node: Node, plans: Sequence[Plan], shared: object) -> dict[Workload, Plan]:
    """Those of the new plans that may stand."""
    found = [plan for plan in plans if _asks_for_nothing(node, plan)]
    for plan in found:
        plan.inputs = _inputs(node, plan.workload, shared)
    return {plan.workload: plan for plan in found}


def _asks_for_nothing(node: Node, plan: Plan) -> bool:
    workload, record = plan.workload, plan.workload.record
    is_open = record.episode or record.pending_event_id or record.results or plan.facts.starting
    is_under_way = plan.moves or plan.asks or is_open or _is_acted_on(workload) or node.proposals(workload)
    has_lent = any(mark.lent_to for mark in record.marks.values())
    return workload.runs and not (is_under_way or has_lent)  # one that is gone may be forgotten meanwhile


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
        node.proposals(workload),
        shared,
    )
