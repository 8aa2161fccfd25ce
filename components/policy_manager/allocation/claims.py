"""What a workload claims of its node: its demand, divided by how firmly it holds each part. Pure."""

import math
from dataclasses import replace
from typing import Final

from components.policy_manager.allocation.allocate import Claim
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.demand import baseline_in_mode, used_preallocation
from schemas.limits import ROOMS, Amount, Limits

LENDER_KEEPS: Final = 1.25
"""A lender keeps this multiple of its peak need."""
LENDER_LEAST: Final = Limits(cpu_limit=50, memory_limit=16)
"""A lender without a `min` keeps these limits, so that it can wake up."""
LENDS_AGAIN_S: Final = 60.0
"""A lender that needed its own limits lends nothing for this long."""


def is_idle_lender(facts: Facts) -> bool:
    """Whether the workload may lend, and does not need its baseline."""
    record = facts.record
    calm = record.episode is None and not facts.boosted and facts.now - record.needed_baseline_at >= LENDS_AGAIN_S
    return facts.policy.lend and calm


def claim(facts: Facts, name: str, wanted: int, *, peak: Amount | None, owed: int) -> Claim:
    """The claim on one resource, for the demand `wanted`.

    `peak` is its need in the last minute, if its agent has just said so. `owed`: what others lack of their own.
    """
    limit, policy = facts.limits[name], facts.policy
    baseline = min(wanted, baseline_in_mode(facts, name))
    # Headroom does not stop a service from lending. It gets the headroom back when nobody needs the capacity.
    keeps = _lender_keeps(facts, name, peak) if is_idle_lender(facts) else None
    lends = keeps is not None and (
        wanted <= baseline or (name == CPU_LIMIT and policy.reclaim and keeps < baseline)
    )
    least = keeps if lends and keeps is not None else baseline
    kept = min(limit, wanted) if facts.paused is not None or not policy.reclaim else 0
    need = max(facts.account(name).need, used_preallocation(facts, name))
    if name == MEMORY_LIMIT:  # cache yields to a higher rank, so it is need and no floor
        need = max(need, facts.usage.cache_need)
        least = max(least, facts.safe_memory(baseline, this_run=not lends) or limit)
    found = Claim(
        name=facts.name,
        priority=policy.priority,
        service=facts.account(name).urgent or facts.boosted,
        floor=min(limit, wanted, max(least, kept - owed)),
        baseline=0 if lends else baseline,
        kept=0 if lends else kept,
        need=0 if lends else wanted if facts.boosted else min(wanted, need),
        idle=baseline,
        spare=min(limit, wanted),
    )
    if name != CPU_LIMIT:
        return found
    if facts.boosted:
        return replace(found, use=found.need)
    if lends and facts.service:
        return replace(found, service=True, peak=min(wanted, need) if wanted > baseline else 0)
    return _of_service(facts, found) if facts.service else replace(found, service=False)


def _of_service(facts: Facts, whole: Claim) -> Claim:
    """A service's need for CPU, divided into the tiers."""
    asked, limit, present = whole.need, facts.limits[CPU_LIMIT], facts.cpu_need
    # One that waits behind its neighbours keeps its limit, but a higher one would not help it.
    last = None if facts.record.pending_event_id else facts.cpu_use(tuning.RELIEVED_S)
    tried = asked if last is None or last.shows(facts.signs, limit).short else min(asked, limit)
    return replace(
        whole,
        service=True,
        use=min(asked, round(_use(facts))),
        search=tried if facts.record.search else 0,
        need=min(asked, limit, limit if present is None else present),
        peak=asked,
    )


def _use(facts: Facts) -> float:
    """What a service uses, with a margin. One that is held back would use more, so it keeps at least its limit.

    The claim grows with a whole mean. Else two services that work off a queue would pull at each other's limits.
    """
    cpu, limit = facts.usage.cpu, facts.limits[CPU_LIMIT]
    at_peak = facts.peak_need * facts.signs.cpu_percent / 100
    if facts.late and facts.saturated:
        return max(
            limit, cpu.use * tuning.SHORT_MARGIN, at_peak or facts.baseline(CPU_LIMIT) * facts.policy.factor
        )
    if not facts.sampled or cpu.saturated_since <= facts.now or (facts.late and facts.cpu_short):
        return max(limit, cpu.use * tuning.MARGIN if facts.saturated else 0)
    # More than at its peak was the work on a queue that is gone.
    return min(cpu.use * tuning.MARGIN, at_peak or math.inf)


def _lender_keeps(facts: Facts, name: str, peak: Amount | None) -> int:
    if peak is None or facts.paused is not None:
        return facts.limits[name]
    needs = math.ceil(ROOMS[name].room(peak) * LENDER_KEEPS) + (facts.margin_mib if name == MEMORY_LIMIT else 0)
    return max(needs, LENDER_LEAST.merged(facts.policy.min).number(name) or 0)
