"""What a workload claims of its node: its demand, divided into the tiers of `allocate.py`. Pure."""

import math
from dataclasses import replace
from typing import Final

from components.policy_manager.allocation.shares import Claim
from components.policy_manager.allocation.watched_cpu import Watch, left_to_watcher
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.demand import baseline_in_mode, protected_preallocation, used_preallocation
from schemas.limits import ROOMS, Amount, Limits

LENDER_KEEPS: Final = 1.25
"""A lender keeps this multiple of its highest usage in the last minute."""
LENDER_LEAST: Final = Limits(cpu_limit=50, memory_limit=16)
"""A lender without a `min` keeps these limits, so that it can wake up."""
LENDS_AGAIN_S: Final = 60.0
"""A lender that needed its own limits lends nothing for this long."""


def is_idle_lender(facts: Facts) -> bool:
    """Whether the workload may lend, and does not need its baseline."""
    record = facts.record
    calm = record.episode is None and not facts.boosted and facts.now - record.needed_baseline_at >= LENDS_AGAIN_S
    return facts.policy.lend and calm and not any(floor.least for floor in facts.floors.values())


def comes_second(workload: Workload) -> bool:
    """Whether a workload only shares a pod with a service that needs more CPU itself.

    Nobody has said that the service calls it, so the service's own shortage is the likelier cause of a delay.
    """
    account = workload.serves.record.accounts.get(CPU_LIMIT) if workload.inferred and workload.serves else None
    return account is not None and account.need > account.baseline


def claim(
    facts: Facts,
    name: str,
    wanted: int,
    *,
    peak: Amount | None,
    owed: int,
    second: bool = False,
    watch: Watch = Watch.NONE,
) -> Claim:
    """The claim on one resource, for the demand `wanted`.

    `peak` is the workload's highest usage in the last minute, if its agent has just reported that. `owed` is the
    amount that other workloads lack of their baselines. A workload that comes `second` claims CPU as a job.
    """
    limit, policy = facts.limits[name], facts.policy
    baseline = min(wanted, baseline_in_mode(facts, name))
    need = min(wanted, _need(facts, name))
    keeps = _lender_keeps(facts, name, peak) if is_idle_lender(facts) else limit
    # Headroom does not stop a service from lending. It gets the headroom back when nobody needs the capacity.
    only_headroom = name == CPU_LIMIT and policy.reclaim and keeps < baseline
    lends = is_idle_lender(facts) and (wanted <= baseline or only_headroom)
    least = keeps if lends else baseline
    if name == MEMORY_LIMIT:
        least = max(least, facts.safe_memory(baseline, this_run=not lends) or limit)
    kept = min(limit, wanted) if facts.paused is not None or not policy.reclaim else 0
    found = Claim(
        name=facts.name,
        priority=policy.priority,
        service=facts.account(name).urgent or facts.boosted,
        floor=min(limit, wanted, max(least, kept - owed)),
        baseline=min(baseline, policy.min.number(name) or 0),
        idle=baseline,
        spare=min(limit, wanted),
    )
    if not lends:
        found = replace(found, baseline=baseline, kept=kept, need=wanted if facts.boosted else need)
    return _on_cpu(facts, found, need, lends=lends, second=second, watch=watch) if name == CPU_LIMIT else found


def _need(facts: Facts, name: str) -> int:
    """The page cache is a need and not a part of the floor, because a workload of a higher rank may take it."""
    cache_need = facts.usage.cache_need if name == MEMORY_LIMIT else 0
    return max(facts.account(name).need, protected_preallocation(facts, name), cache_need)


def _on_cpu(facts: Facts, whole: Claim, need: int, *, lends: bool, second: bool, watch: Watch) -> Claim:
    """The claim on CPU, in which the need of a service is divided into tiers."""
    if facts.boosted:
        return replace(whole, use=whole.need)
    if second or not facts.service:
        return replace(whole, service=False)
    if lends:
        return replace(whole, service=True, peak=need if need > whole.idle else 0)
    limit, present = facts.limits[CPU_LIMIT], facts.cpu_need
    # A service that only waits for a CPU behind its neighbours keeps its limit, but a higher one would not help.
    last = None if facts.record.pending_event_id else facts.cpu_use(tuning.RELIEVED_S)
    tried = need if last is None or last.shows(facts.signs, limit).short else min(need, limit)
    found = replace(
        whole,
        service=True,
        search=tried if facts.record.search else 0,
        need=min(need, limit, limit if present is None else present),
        peak=need,
    )
    return _competing(facts, found) if watch is Watch.NONE else left_to_watcher(facts, found, watch)


def _competing(facts: Facts, claim: Claim) -> Claim:
    """The claim of a service that no watcher raises, with the usage by which it competes."""
    # Used preallocation counts as usage. Otherwise one service's search would make all its busy neighbours late.
    usage = max(round(_claimed_usage(facts)), used_preallocation(facts, CPU_LIMIT))
    busy = round(facts.usage.cpu.use * tuning.BUSY_MARGIN) if facts.sampled else 0
    return replace(claim, use=min(claim.peak, usage), busy=busy)


def _claimed_usage(facts: Facts) -> float:
    """The usage of a service, with a margin. A throttled service would use more, so it claims at least its limit.

    The usage is the mean of about a second, and a saturation must last half a second before it claims more
    than the limit. With shorter times, two services that both drain a backlog would keep trading CPU.
    """
    cpu, limit = facts.usage.cpu, facts.limits[CPU_LIMIT]
    usage_at_peak = facts.peak_need * facts.signs.cpu_percent / 100
    lasting_use = cpu.use if facts.saturated and facts.now - cpu.saturated_since >= tuning.RELIEVED_S else 0
    if facts.late and facts.saturated:
        first_step = facts.baseline(CPU_LIMIT) * facts.policy.factor
        return max(limit, lasting_use * tuning.SHORT_MARGIN, usage_at_peak or first_step)
    if not facts.sampled or cpu.saturated_since <= facts.now or (facts.late and facts.cpu_short):
        return max(limit, lasting_use * tuning.MARGIN)
    # Cap the claim at the remembered peak. Higher usage came from draining a backlog.
    return min(cpu.use * tuning.MARGIN, usage_at_peak or math.inf)


def _lender_keeps(facts: Facts, name: str, peak: Amount | None) -> int:
    """The least limit of a lender. Without a fresh report of its usage, it is not lowered any further."""
    if peak is None or facts.paused is not None:
        return facts.limits[name]
    needs = math.ceil(ROOMS[name].room(peak) * LENDER_KEEPS) + (facts.margin_mib if name == MEMORY_LIMIT else 0)
    return max(needs, LENDER_LEAST.merged(facts.policy.min).number(name) or 0)
