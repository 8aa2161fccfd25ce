"""The agent follows the growth of memory. The chain steps in when the agent says that it cannot. Pure."""

import math

from components.common.refusal_wording import describe
from components.policy_manager.inputs.effect import limit_at_kill
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, Record
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules import control_law
from components.policy_manager.rules.bottlenecks import Finding, memory_ran_out
from components.policy_manager.rules.demand import ceiling
from schemas.diagnosis import Bottleneck
from schemas.instant import InstantRefusal
from schemas.performance import PerfEvent
from schemas.room import Bound


def in_force(node: Node, workload: Workload, now: float, name: str) -> InstantRefusal | None:
    """What the agent says stops a limit, unless the limit has passed that since. Its maximum is known here."""
    if node.permit is None or name not in node.instant_limits(workload):
        return None
    own = (node.instant[workload.name].runtime_id, name)
    listed = (*(node.permit.refusals or ()), *(node.permit.blocked or ()))
    said = (one for one in listed if (one.runtime_id, one.limit) == own)
    if (limit := workload.limits(now).get(name)) is None:  # after a start, a refusal can arrive before the state
        return None
    # While a higher rank waits for processors, the attainable limit moves with the node's usage.
    holds = (one for one in said if limit <= one.attainable or one.bound == Bound.PROCESSORS)
    return next((one for one in holds if one.bound != Bound.MAXIMUM), None)


def for_processors(facts: Facts) -> InstantRefusal | None:
    """Set while the watcher keeps a CPU limit down for a higher rank. It would take an action's raise back."""
    refusal = facts.refusal(CPU_LIMIT)
    return refusal if refusal and refusal.bound == Bound.PROCESSORS else None


def can_free_memory(node: Node, grower: Workload, now: float) -> bool:
    """Whether another workload holds memory that only the chain can take, such as a lender's baseline."""
    for other in node.workloads.values():
        account = other.record.accounts.get(MEMORY_LIMIT)
        bounds = node.instant[other.name].memory if node.moves_memory(other) else None
        kept = bounds.floor if bounds and bounds.floor else other.allocated(MEMORY_LIMIT, now)
        has_extra = account is not None and other.policy.reclaim and not other.stopped and kept > account.baseline
        if other is not grower and (other.policy.lend or has_extra):
            return True
    return False


def why_no_action(facts: Facts, event: PerfEvent, finding: Finding) -> str | None:
    """Why a shortage of memory is left to the agent; None: the chain raises the limit."""
    is_growth = (
        event.indicators and not facts.high_memory_is_short and finding.bottleneck is not Bottleneck.PAGE_CACHE
    )
    if not (facts.node_moves_memory and is_growth):
        return None
    was_raised, refusal = facts.is_left_to_node(MEMORY_LIMIT), facts.refusal(MEMORY_LIMIT)
    if refusal and not refusal.parent:
        # Unless the chain can free memory, a raise would only take what the neighbours' next peaks need.
        acts = facts.can_free_memory() or (not was_raised and memory_ran_out(facts, event))
    else:
        acts = bool(limit_at_kill(event)) if was_raised else memory_ran_out(facts, event)
    if acts:
        return None
    if refusal and refusal.attainable <= facts.limits[MEMORY_LIMIT]:
        return f"{finding.text}; its agent cannot raise that limit, because {describe(refusal)}"
    return f"{finding.text}; its agent raises that limit at the moment of need"


def answer(facts: Facts) -> Record:
    """The record that asks for the memory which the agent has just refused, if the chain can free some."""
    refusal = facts.refusal(MEMORY_LIMIT)
    if refusal is None or refusal.parent or facts.paused is not None or not facts.can_free_memory():
        return facts.record
    limit = facts.limits[MEMORY_LIMIT]
    wanted = max(math.ceil(limit * facts.policy.factor), refusal.needed or 0)
    need = min(wanted, ceiling(facts, MEMORY_LIMIT).limit)
    if need <= max(refusal.attainable, facts.account(MEMORY_LIMIT).need):
        return facts.record
    return control_law.require(facts, MEMORY_LIMIT, need, f"its memory grows, and {describe(refusal)}")
