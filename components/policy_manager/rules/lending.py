"""How far below its baseline a lender may go. The node decides whether it does. Pure."""

import math
from typing import Final

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT
from components.policy_manager.rules.ranges import floor
from schemas.limits import Limits

KEEPS: Final = 1.25
"""A lender keeps this multiple of its highest usage in the last `WATCHED_S`."""
LEAST: Final = Limits(cpu_limit=50, memory_limit=16)
"""A lender without a `min` keeps these limits, so that it can wake up."""
WATCHED_S: Final = 60.0
"""A lender that needed its own limits lends nothing for this long either."""
STEP: Final = {CPU_LIMIT: 10, MEMORY_LIMIT: 4}
"""Its floor is rounded up to this, because each change costs a permit."""


def is_idle_lender(facts: Facts, name: str) -> bool:
    """Whether the workload may lend from a limit, and does not need its baseline. A borrower lends no CPU."""
    if name not in STEP or (name == CPU_LIMIT and facts.yields):
        return False
    record = facts.record
    calm = record.episode is None and not facts.boosted and facts.now - record.needed_baseline_at >= WATCHED_S
    is_free = facts.paused is None and not facts.policy.observe
    return facts.policy.lend and calm and is_free and not any(one.least for one in facts.floors.values())


def lowest(facts: Facts, name: str) -> int | None:
    """The limit down to which a workload lends; None: it lends nothing, or no more than it has lent."""
    usage, since = facts.usage, facts.now - WATCHED_S
    if not is_idle_lender(facts, name) or not facts.sampled or usage.cpu.first_at > since:
        return None
    if name == CPU_LIMIT:
        keeps = KEEPS * (usage.cpu.peak_uses.since(since) or 0)
    else:
        keeps = KEEPS * (usage.memory.since(since) or 0) + facts.margin_mib
        keeps = max(keeps, facts.memory_for_peak(facts.baseline(name)) or 0, usage.cache_need)
    least = LEAST.merged(facts.policy.min).number(name) or 0
    found = max(least, math.ceil(keeps / STEP[name]) * STEP[name])
    return found if found < floor(facts, name).limit else None


def guaranteed(facts: Facts, name: str) -> int:
    """The limit that a workload gets at once. An idle lender gets the rest of its floor when there is room."""
    least, limit = floor(facts, name).limit, facts.limits[name]
    if not is_idle_lender(facts, name) or limit >= least:
        return least
    has_enough = facts.usage.cpu.first_at > facts.now - WATCHED_S or not facts.sampled
    found = lowest(facts, name) or (limit if has_enough else least)
    return min(least, max(facts.policy.min.number(name) or 0, found if found > KEEPS * limit else limit))
