"""When the CPU weights begin to follow the priorities. Pure.

A weight takes an action, so one that is asked for in a peak comes too late for that peak.
"""

from collections.abc import Collection
from typing import Final

from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT, WEIGHT
from components.policy_manager.inputs.workload import Workload

FILLING_SHARE: Final = 0.5
"""The services above a priority get their weights when it and the lower ones use this share of the node's CPU.

The usage of the higher ones does not count. The action would then come in their peak, and only delay them.
"""


def lowest_favoured(node: Node) -> Workload | None:
    """The workload of the lowest priority that piriscale has given an advantage over the services above it.

    That is a raised weight, or a CPU raise of the watcher with which the lower priorities fill their processors.
    """
    filling = (_filling(node, size, members) for size, members in node.parts().values())
    return min(filter(None, (node.lowest_weighted(), *filling)), key=lambda one: one.priority, default=None)


def _filling(node: Node, size: int, members: Collection[Workload]) -> Workload | None:
    raised = {one.priority: one for one in members if _uses_raise(one) and node.moves_cpu(one)}
    if not raised:
        return None
    running = [one for one in members if one.runs and not one.policy.background]
    used = [(one.priority, one.used.cpu) for one in running if one.used]
    # Without this hysteresis, a usage near the bound would take the weights back and give them again each minute.
    enough = FILLING_SHARE * size / (2 if any(map(_has_more_weight, running)) else 1)
    filling = (
        level for level in sorted(raised) if sum(cpu for priority, cpu in used if priority <= level) >= enough
    )
    return next(map(raised.get, filling), None)


def _has_more_weight(workload: Workload) -> bool:
    account = workload.record.accounts.get(WEIGHT)
    return account is not None and account.given > account.baseline


def _uses_raise(workload: Workload) -> bool:
    account = workload.record.accounts.get(CPU_LIMIT)
    return bool(account and account.raised and workload.used and workload.used.cpu > account.baseline)
