"""The memory that a node keeps free, so that the next raise need not wait for a decrease. Pure.

None of this applies where the agent alone moves memory, because it takes unused memory at the moment of need.
"""

import math
from collections.abc import Sequence

from components.policy_manager.allocation.plan import Plan
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import MEMORY_LIMIT
from components.policy_manager.rules.demand import ceiling
from schemas.units import LARGEST_QUANTITY


def next_raises(node: Node, plans: Sequence[Plan], now: float) -> dict[str, int]:
    """By workload, the memory that its next raise will take, if that raise cannot wait.

    That holds for an instant raise, and for any workload whose usage is growing fast. At 60 MiB/s, about 0.2 s
    pass between the event at 80 % of 64 MiB and the OOM kill. That is too short for a decrease and a raise.
    """
    planned, found = {plan.workload: plan for plan in plans if MEMORY_LIMIT in plan.demands}, {}
    all_give = all(
        node.moves_memory(one) for one, plan in planned.items() if plan.facts.has_preallocation(MEMORY_LIMIT)
    )
    for workload in node.workloads.values():
        if all_give and node.moves_memory(workload):
            continue
        most, grows = node.instant_limits(workload).get(MEMORY_LIMIT), workload.fills_memory(now)
        if not (most or grows) or workload.stopped or workload.policy.observe:
            continue
        plan, limit = planned.get(workload), workload.holds(MEMORY_LIMIT, now)
        most = most or (ceiling(plan.facts, MEMORY_LIMIT).limit if plan else LARGEST_QUANTITY)
        # The step is taken from the demand. If it were taken from a preallocated limit, that would never settle.
        base = min(limit, plan.demands[MEMORY_LIMIT].limit) if plan else limit
        if most > limit:
            found[workload.name] = min(math.ceil(base * workload.policy.factor), most) - base
    return found
