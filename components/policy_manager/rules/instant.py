"""Instant raises: which workloads may have them and how far, and what they mean for the control law. Pure.

The agent makes the raises that PolicyManager would make anyway, only sooner. So an instant CPU raise counts as the
first step of a search, and an instant memory raise counts as spare.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, UNTIL_NEXT_RAISE, Record, Search
from components.policy_manager.measurement import tuning
from components.policy_manager.measurement.usage import Usage
from components.policy_manager.rules.demand import baseline_in_mode, ceiling
from schemas.enums import CauseType
from schemas.instant import InstantBounds
from schemas.limits import KINDS, Limits

_WHY: Final = {
    CPU_LIMIT: "it was throttled, and was raised instantly",
    MEMORY_LIMIT: "its memory grew, and was raised instantly",
}
_LOWERED: Final = "another service took the CPU that it did not use"
_RETURNED: Final = "its unused memory returns to the node, which needs it for the next peak"


def bounds(
    facts: Facts, runtime_id: str, *, by_throttling: bool, by_growth: bool, shares_cpus: bool
) -> InstantBounds | None:
    """How far the agent may change a workload's limits by itself; None: not at all.

    `by_throttling`: the kernel's counters decide whether it is late. `by_growth`: its memory usage is watched.
    `shares_cpus`: another container is pinned to its CPUs, and only PolicyManager can divide those.
    """
    policy = facts.policy
    if not policy.instant or policy.observe or facts.paused is not None or facts.episode.gave_up.spins:
        return None
    allowed = {
        CPU_LIMIT: not shares_cpus and _may_raise_cpu(facts, by_throttling=by_throttling),
        MEMORY_LIMIT: by_growth,
    }
    # The threads that were busy so far are no bound, because the next peak may start more of them.
    unmeasured = replace(facts, usage=Usage())
    most = {name: ceiling(unmeasured, name).limit for name in allowed if allowed[name] and name in facts.limits}
    most = {name: limit for name, limit in most.items() if limit > min(facts.limits[name], facts.baseline(name))}
    if not most:
        return None
    return InstantBounds(
        workload_id=facts.name,
        runtime_id=runtime_id,
        most=Limits.model_validate(most),
        least_cpu=baseline_in_mode(facts, CPU_LIMIT) if CPU_LIMIT in most and policy.reclaim else None,
        factor=policy.factor,
    )


def _may_raise_cpu(facts: Facts, *, by_throttling: bool) -> bool:
    """A service that meets its own threshold may be throttled without harm, unless CPU has helped it before."""
    helped = facts.helped and facts.record.useless_until != UNTIL_NEXT_RAISE
    wanted = by_throttling or CPU_LIMIT in facts.preallocates or helped
    barred = facts.boosted or facts.has_loan or facts.patience is not None or CPU_LIMIT in facts.episode.given_up
    return facts.service and wanted and not barred


def follow(record: Record, limits: Mapping[str, int], at: float) -> Record:
    """The record after the agent has set these limits. `at` is when that became known."""
    for name, limit in limits.items():
        account = record.accounts.get(name)
        if account is None or KINDS[name].same(account.given, limit):
            continue
        rises, need = limit > account.given, account.need
        if not rises:
            need = max(account.baseline, min(need, limit))
        elif name == CPU_LIMIT:
            need, peak_need = max(need, limit), record.headroom.peak_need if record.headroom else 0
            search = record.search or Search(from_limit=account.given, peak_need=peak_need)
            record = replace(record, search=search, searched_at=at)
        account = replace(
            account,
            given=limit,
            need=need,
            with_spare=limit,
            why=_WHY[name] if rises else _LOWERED,
            cause=CauseType.PERF if rises else CauseType.RESTORE,
            lent_to=account.lent_to if limit < account.baseline else None,
            preallocated=account.preallocated and limit > account.baseline,
            instant_at=at,
        )
        record = record.with_accounts(**{name: account})
        record = replace(record, held_since=at, needed_baseline_at=at) if rises else record
    return record


def return_unused_memory(facts: Facts) -> Record:
    """The record in which a workload keeps only the memory that it uses, while the node's pool is low.

    That is safe, because the agent gives the memory back at the moment of need. A need that lateness or a kill has
    proved stays.
    """
    account = facts.record.accounts.get(MEMORY_LIMIT)
    if account is None or (used := facts.returns_memory_above) is None:
        return facts.record
    kept = max(account.baseline, facts.memory_limit_for(used), facts.safe_memory(account.baseline) or 0)
    if max(account.with_spare, account.need if account.on_trial_from else 0) * (1 - tuning.DEADBAND) <= kept:
        return facts.record
    need = min(account.need, kept) if account.on_trial_from else account.need
    account = replace(account, need=need, with_spare=min(account.with_spare, kept), why=_RETURNED)
    return facts.record.with_accounts(memory_limit=account)
