"""The limits that a workload with `preallocate` gets before it needs them, if its node has room. Pure.

Preallocation is not a part of the demand. It is the allocator's last tier, so it yields to every demand. Whatever
a workload uses of its preallocation does become demand: see `used_preallocation` in `demand.py`.
"""

import math
from dataclasses import replace

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, Record
from components.policy_manager.measurement import tuning
from components.policy_manager.measurement.usage import Usage
from components.policy_manager.rules.demand import ceiling


def target(facts: Facts, name: str) -> int:
    """The limit that preallocation aims at: the workload's `max`, or else a multiple of its baseline."""
    factor = facts.policy.max_memory_factor if name == MEMORY_LIMIT else None
    multiple = math.floor(facts.account(name).baseline * (factor or tuning.PREALLOCATION_FACTOR))
    # The threads that were busy so far are no bound, because the first peak may start more of them.
    return min(facts.policy.max.number(name) or multiple, ceiling(replace(facts, usage=Usage()), name).limit)


def why_denied(facts: Facts, name: str) -> str | None:
    """Why a workload must not hold a preallocated limit, even if its node has room; None: it may."""
    if name not in facts.preallocates:
        return "preallocation is switched off"
    if facts.policy.observe:
        return "it is only observed"
    if name == CPU_LIMIT and CPU_LIMIT in facts.episode.given_up:
        return "more CPU did not help it"
    if name == CPU_LIMIT and facts.has_loan:
        return "it has yet to give back the CPU that it borrowed"
    return None


def mark_accounts(facts: Facts) -> Record:
    """The record in which each raised limit counts as preallocated, even if it was first raised for a need.

    When that need ends, the limit stays where it is. So there would be no action whose completion could mark it.
    """
    unmarked = {
        name: replace(account, preallocated=True)
        for name, account in facts.record.accounts.items()
        if account.given > account.baseline and not account.preallocated and why_denied(facts, name) is None
    }
    return facts.record.with_accounts(**unmarked) if unmarked else facts.record
