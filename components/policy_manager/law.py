"""The control law. The application's metric says whether to act; the kernel's counters say how much. Pure.

    late and saturated       limit × factor       the need is unknown, so search
    in time and saturated    limit × √factor      for a moment, so that it is not late again
    not saturated            the estimate         what it holds above that is spare

When falls keep proving wrong, the load is uneven. Its need then rises gently, and falls only with its peaks.
`tuning.py` has the numbers. `demand.py` bounds the need, by the busy threads among others.
"""

import math
from dataclasses import replace

from components.policy_manager import damping, tuning
from components.policy_manager.demand import ceiling
from components.policy_manager.facts import Facts
from components.policy_manager.record import CPU_LIMIT, Record
from schemas.limits import CPU


def next_need(facts: Facts) -> Record:
    """The record with the CPU need that the newest samples show."""
    record, cpu = facts.record, facts.usage.cpu
    if CPU_LIMIT not in facts.limits or facts.boosted or (record.episode and CPU_LIMIT in record.episode.given_up):
        return record
    account, limit, last = facts.account(CPU_LIMIT), facts.limits[CPU_LIMIT], facts.cpu_use(tuning.SATURATED_S)
    late = record.episode is not None and record.episode.about_cpu
    has_unmet_need = late or account.need > limit
    if not (late or account.raised) or (last is None and (has_unmet_need or cpu.saturated)):
        return record

    if last and cpu.saturated:
        why = f"it is throttled at {CPU.show(limit)} CPU in {last.throttled_percent:.0f} % of its periods"
        if late and facts.patience is None:
            return search(facts, CPU_LIMIT, why)
        # One that stays saturated and in time only soaks up what it gets.
        sudden = not late and cpu.saturated_since > max(record.recovered_at, facts.now - tuning.SECOND_S)
        step = tuning.NUDGE if damping.rise_shows_uneven_load(facts) else math.sqrt(facts.policy.factor)
        need = max(account.need, math.ceil(limit * step) if sudden else limit)
    elif (estimate := facts.cpu_need) is None or (has_unmet_need and facts.cpu_short):
        return record
    else:
        need = damping.damped(facts, estimate)
        why = f"its measured need is {CPU.show(need if need > account.baseline else estimate)} CPU"
    record = replace(record, falls=damping.falls_after(facts, need))
    return record.with_accounts(cpu_limit=account.with_need(need, why, has=limit))


def search(facts: Facts, name: str, evidence: str, too_low: int = 0) -> Record:
    """The record after one step of a search: the limit × `factor`. `too_low` is a higher limit known to fail."""
    record, account, limit = facts.record, facts.account(name), facts.limits[name]
    stepped = math.ceil(round(max(limit, too_low) * facts.policy.factor, 6))  # 1000 × 1.1 must not be 1101
    need = max(stepped, facts.policy.min.number(name) or 0)
    if limit >= ceiling(facts, name).limit:
        need = limit
    return record if need <= account.need else require(facts, name, need, evidence)


def require(facts: Facts, name: str, need: int, evidence: str) -> Record:
    """The record in which the open episode calls for a limit of `need`."""
    record, account = facts.record, facts.account(name)
    if (episode := record.episode) is None:
        return record
    baseline = account.baseline if account.by_hand else facts.policy.baseline.number(name) or account.baseline
    why = "; ".join(filter(None, (episode.symptom, evidence)))
    account = replace(account, baseline=baseline, need=need, why=why, urgent=episode.urgent, caller=episode.caller)
    if name == CPU_LIMIT:
        record = replace(record, searched_at=facts.now, falls=damping.falls_after(facts, need))
    return record.with_accounts(**{name: account})
