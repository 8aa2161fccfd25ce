"""The memory that preallocation leaves free for the next raise, where the agent cannot take it back. Pure."""

import math
from collections.abc import Mapping

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import MEMORY_LIMIT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules.demand import ceiling
from schemas.units import LARGEST_QUANTITY


def next_raises(
    node: Node, planned: Mapping[Workload, Facts], demands: Mapping[Workload, int], now: float
) -> dict[str, int]:
    """By workload, the memory that its next raise will take, if that raise cannot wait.

    That holds for an instant raise, and for any workload whose usage is growing fast. At 60 MiB/s, about 0.2 s
    pass between the event at 80 % of 64 MiB and the OOM kill. That is too short for a decrease and a raise.
    """
    found = {}
    all_give = all(
        node.moves_memory(one) for one, facts in planned.items() if facts.has_preallocation(MEMORY_LIMIT)
    )
    for workload in node.workloads.values():
        if all_give and node.moves_memory(workload):
            continue
        most, grows = node.instant_limits(workload).get(MEMORY_LIMIT), workload.fills_memory(now)
        if not (most or grows) or workload.stopped or workload.policy.observe:
            continue
        facts, limit = planned.get(workload), workload.allocated(MEMORY_LIMIT, now)
        most = most or (ceiling(facts, MEMORY_LIMIT).limit if facts else LARGEST_QUANTITY)
        # The step is taken from the demand. If it were taken from a preallocated limit, that would never settle.
        base = min(limit, demands[workload]) if facts else limit
        if most > limit:
            found[workload.name] = min(math.ceil(base * workload.policy.factor), most) - base
    return found
