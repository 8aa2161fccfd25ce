"""What the chain does about memory where the agent does not, or does not say what it refuses. Pure.

- An agent of release 0.7.0 publishes no refusals, so `expected_refusal` stands in for them.
- An agent or ResourceManager of release 0.6.0 only raises limits, so unused memory must return early.
- There, and with `instant = false`, preallocation leaves the memory of the next raise free.
"""

import math
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import MEMORY_LIMIT, Record
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.demand import ceiling
from schemas.instant import InstantRefusal
from schemas.room import Bound
from schemas.units import LARGEST_QUANTITY

_WHY: Final = "its unused memory returns to the node, which needs it for the next peak"


def expected_refusal(node: Node, grower: Workload, now: float) -> InstantRefusal | None:
    """The answer of an agent that does not give one, if the free memory is too little to double a limit."""
    limit = grower.allocated(MEMORY_LIMIT, now)
    free = (node.free(MEMORY_LIMIT, now) or 0) - node.margin(MEMORY_LIMIT)
    if free >= limit or not node.moves_memory(grower):
        return None
    return InstantRefusal(
        workload_id=grower.name,
        runtime_id="",
        limit="memory_limit",
        attainable=limit + max(0, free),
        bound=Bound.NODE,
        size=0,
    )


def needs_early_return(node: Node, now: float) -> bool:
    """Whether the free memory is too little for the largest peak that such an agent may have to serve.

    A peak takes several raises within milliseconds. So it counts whole, up to the default bound on memory.
    """
    peak = 0
    for name, bounds in node.instant.items():
        if bounds.memory is None and (most := bounds.most.memory_limit) and (workload := node.workloads.get(name)):
            limit = workload.allocated(MEMORY_LIMIT, now)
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


def return_early(facts: Facts) -> Record:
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
