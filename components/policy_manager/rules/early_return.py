"""Returns unused memory early, on a node whose agent raises memory limits but never lowers them. Pure.

That is so while the agent or ResourceManager is of release 0.6.0. The next peak can then have only free memory.
Nothing here applies where `Node.moves_memory`.
"""

import math
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import MEMORY_LIMIT, Record
from components.policy_manager.measurement import tuning

_WHY: Final = "its unused memory returns to the node, which needs it for the next peak"


def is_needed(node: Node, now: float) -> bool:
    """Whether the free memory is too little for the largest peak that such an agent may have to serve.

    A peak takes several raises within milliseconds. So it counts whole, up to the default bound on memory.
    """
    peak = 0
    for name, bounds in node.instant.items():
        if bounds.memory is None and (most := bounds.most.memory_limit) and (workload := node.workloads.get(name)):
            limit = workload.holds(MEMORY_LIMIT, now)
            peak = max(peak, min(most, round(limit * tuning.PREALLOCATION_FACTOR)) - limit)
    free = node.free(MEMORY_LIMIT, now) if peak else None
    return free is not None and free - node.margin(MEMORY_LIMIT) < peak


def usage_to_keep(facts: Facts) -> int | None:
    """A workload's present memory usage, if it can give the rest back; otherwise None.

    It must be able to get its last peak back instantly, and must have been sampled since it last grew.
    """
    if MEMORY_LIMIT not in facts.instant & facts.limits.keys() or not facts.policy.reclaim:
        return None
    sampled_at, most = facts.usage.cpu.sampled_at, facts.policy.max.memory_limit or math.inf
    changed_at = max(facts.usage.grew_at, facts.account(MEMORY_LIMIT).instant_at or -math.inf)
    if not facts.sampled or sampled_at - changed_at < tuning.RELIEVED_S or (facts.memory_peak or 0) > most:
        return None
    return facts.present_memory


def release(facts: Facts) -> Record:
    """The record in which a workload keeps only the memory that it uses."""
    account = facts.record.accounts.get(MEMORY_LIMIT)
    if account is None or (used := facts.returns_memory_above) is None:
        return facts.record
    kept = max(account.baseline, facts.memory_limit_for(used), facts.safe_memory(account.baseline) or 0)
    if max(account.with_spare, account.need if account.on_trial_from else 0) * (1 - tuning.DEADBAND) <= kept:
        return facts.record
    need = min(account.need, kept) if account.on_trial_from else account.need
    account = replace(account, need=need, with_spare=min(account.with_spare, kept), why=_WHY)
    return facts.record.with_accounts(memory_limit=account)
