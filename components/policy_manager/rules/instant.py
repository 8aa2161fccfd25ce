"""Instant raises: which workloads may have them and how far, and what they mean for the control law. Pure.

PolicyManager only sets a floor and a maximum. The laws between them are in the agent's `watcher/law/`. An instant
CPU raise counts as a step of a search, so the peak need is measured.
"""

import math
from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, Record, Search
from components.policy_manager.measurement.usage import Usage
from components.policy_manager.rules.degradation import gate_is_open
from components.policy_manager.rules.demand import baseline_in_mode, ceiling
from schemas.enums import CauseType
from schemas.instant import CpuBounds, InstantBounds, MemoryBounds
from schemas.limits import KINDS, Limits
from schemas.units import LARGEST_QUANTITY

_WHY: Final = {
    CPU_LIMIT: "it was throttled, and was raised instantly",
    MEMORY_LIMIT: "its memory grew, and was raised instantly",
}
_LOWERED: Final = {
    CPU_LIMIT: "a service that was held back took some of its CPU",
    MEMORY_LIMIT: "it gave back memory that it did not use",
}


def bounds(
    facts: Facts,
    runtime_id: str,
    *,
    by_throttling: bool,
    by_growth: bool,
    second: bool,
    awaits_room: bool = False,
) -> InstantBounds | None:
    """How far the agent may change a workload's limits by itself; None: not at all.

    `by_throttling`: its CPU is raised without an event. `by_growth`: its memory usage is watched.
    `second`: it ranks as a job, because a service in its pod needs CPU.
    `awaits_room`: an action is lowering a neighbour for it.
    """
    policy = facts.policy
    if not policy.instant or policy.observe or facts.paused is not None or facts.episode.gave_up.spins:
        return None
    moves_cpu = _may_move_cpu(facts)
    is_open = gate_is_open(facts, by_throttling=by_throttling, awaits_room=awaits_room)
    allowed = {
        CPU_LIMIT: moves_cpu and facts.service and not second and is_open,
        MEMORY_LIMIT: by_growth,
    }
    # The threads that were busy so far are no bound, because the next peak may start more of them.
    unmeasured = replace(facts, usage=Usage(), refusal=lambda _name: None)
    most = {name: ceiling(unmeasured, name).limit for name in allowed if allowed[name] and name in facts.limits}
    most = {name: limit for name, limit in most.items() if limit > min(facts.limits[name], facts.baseline(name))}
    # A workload that only the chain raises, such as a job, takes part as soon as it may have something to give.
    moves_cpu = moves_cpu and (
        CPU_LIMIT in most or (policy.reclaim and facts.account(CPU_LIMIT).cause is not None)
    )
    cpu = CpuBounds(job=second or not facts.service) if moves_cpu else None
    if facts.borrows:
        cpu = CpuBounds(job=True, most_borrowed=ceiling(unmeasured, CPU_LIMIT).limit)
    if not (most or cpu):
        return None
    return InstantBounds(
        workload_id=facts.name,
        runtime_id=runtime_id,
        most=Limits.model_validate(most),
        least_cpu=baseline_in_mode(facts, CPU_LIMIT) if facts.borrows or (cpu and policy.reclaim) else None,
        cpu=cpu,
        factor=policy.factor,
        memory=_memory_bounds(facts) if MEMORY_LIMIT in most else None,
        priority=policy.priority,
    )


def memory_floor(facts: Facts) -> int:
    """The memory that a workload is owed: its baseline in this mode, and a need that is more than its usage.

    That is the page cache of a late service, or the room that an explicit `memory_percent` asks for. A raise after
    a kill is no floor. If a restarted container could keep it unused, its neighbours would be killed next.
    """
    account = facts.account(MEMORY_LIMIT)
    rereads = min(facts.usage.cache_need, account.given) if account.urgent else 0
    is_owed = (account.urgent or facts.high_memory_is_short) and not facts.record.killed_at_mib
    return max(
        baseline_in_mode(facts, MEMORY_LIMIT),
        facts.baseline(MEMORY_LIMIT),
        rereads,
        account.need if is_owed else 0,
    )


def _memory_bounds(facts: Facts) -> MemoryBounds:
    """What an action has given steps back by an action. Only PolicyManager knows the peak that it was for."""
    account = facts.account(MEMORY_LIMIT)
    by_action = account.instant_at is None and account.given > account.baseline
    stays = MEMORY_LIMIT in facts.preallocates or not math.isfinite(facts.policy.restore_after_s or math.inf)
    floor, baseline = memory_floor(facts), max(baseline_in_mode(facts, MEMORY_LIMIT), account.baseline)
    return MemoryBounds(
        floor=min(floor, LARGEST_QUANTITY) if facts.policy.reclaim else None,
        restore_after_s=None if stays or by_action else facts.policy.restore_after_s,
        baseline=baseline if (by_action or floor > baseline) and not stays else None,
    )


def _may_move_cpu(facts: Facts) -> bool:
    barred = facts.boosted or facts.has_loan or facts.patience is not None or CPU_LIMIT in facts.episode.given_up
    return CPU_LIMIT in facts.limits and not barred


def follow(record: Record, limits: Mapping[str, int], at: float, *, may_borrow: bool) -> Record:
    """The record after the agent has set these limits. `at` is when that became known."""
    for name, limit in limits.items():
        account = record.accounts.get(name)
        if account is None or KINDS[name].same(account.given, limit):
            continue
        if name == CPU_LIMIT and (account.borrowing or may_borrow) and limit >= account.baseline:
            # The agent has only moved the job's loan, which is no need.
            record = record.with_accounts(
                cpu_limit=replace(account, given=limit, cause=CauseType.LEND, instant_at=at)
            )
            continue
        rises, need = limit > account.given, account.need
        # The permit ends a moment after PolicyManager has given up. A raise in between is taken back too.
        given_up = rises and name == CPU_LIMIT and record.episode is not None and name in record.episode.given_up
        if not rises:
            need = max(account.baseline, min(need, limit))
        elif name == CPU_LIMIT and not given_up:
            need, peak_need = max(need, limit), record.headroom.peak_need if record.headroom else 0
            search = record.search or Search(from_limit=account.given, peak_need=peak_need)
            record = replace(record, search=search, searched_at=at)
        account = replace(
            account,
            given=limit,
            need=need,
            with_spare=account.with_spare if given_up or (account.preallocated and not rises) else limit,
            why=account.why if given_up else _WHY[name] if rises else _LOWERED[name],
            cause=CauseType.PERF if rises else CauseType.RESTORE,
            lent_to=account.lent_to if limit < account.baseline else None,
            preallocated=account.preallocated and limit > account.baseline,
            instant_at=at,
        )
        record = record.with_accounts(**{name: account})
        record = replace(record, stepped_at=at, needed_baseline_at=at) if rises else record
    return record
