"""When the CPU weights begin to follow the priorities. Pure.

A weight takes an action, so one that is asked for in a peak comes too late for that peak.
"""

from typing import Final

from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import CPU_LIMIT
from components.policy_manager.inputs.workload import Workload
from schemas._capacity import usable

FILLING_SHARE: Final = 0.5
"""A node is getting full when its containers use this share of its CPU, without the background jobs."""


def lowest_favoured(node: Node) -> Workload | None:
    """The workload of the lowest priority that piriscale has given an advantage over the services above it.

    That is a raised weight, or a CPU raise of the watcher that it uses on a node that is getting full.
    """
    favoured = list(filter(None, [node.lowest_weighted()]))
    raised = [one for one in node.workloads.values() if _uses_raise(one) and node.moves_cpu(one)]
    if raised and node.capacity is not None:
        running = (one for one in node.workloads.values() if not (one.stopped or one.policy.background))
        if sum(one.used.cpu for one in running if one.used) >= FILLING_SHARE * usable(node.capacity).cpu:
            favoured += raised
    return min(favoured, key=lambda one: one.priority, default=None)


def _uses_raise(workload: Workload) -> bool:
    account = workload.record.accounts.get(CPU_LIMIT)
    return bool(account and account.raised and workload.used and workload.used.cpu > account.baseline)
