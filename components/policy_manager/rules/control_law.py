"""The control law for CPU. The application's metric says whether to act; the kernel's counters say how much. Pure.

A queue grows while any controller looks and acts. So a service keeps what its peaks need, and less use does not
lower it. `tuning.py` has the numbers, `demand.py` the bounds, and `allocate.py` says who gets what it asks for.
"""

import math
from dataclasses import replace
from enum import StrEnum

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, Record, Search
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.demand import ceiling
from schemas.limits import CPU, KINDS
from schemas.units import MILLICORES_PER_CPU


class Phase(StrEnum):
    """The states of the law."""

    BASELINE = "BASELINE"
    """It has not been late for lack of CPU."""
    SEARCHING = "SEARCHING"
    """Its limit hides its need."""
    READY = "READY"
    """A search has ended."""
    GAVE_UP = "GAVE_UP"
    """More did not help. `verdict.py` has set it back, and tells when the evidence changes."""


def phase_of(facts: Facts) -> Phase:
    """The state of a workload that has a CPU limit."""
    if CPU_LIMIT in facts.episode.given_up:
        return Phase.GAVE_UP
    if facts.record.search and not facts.relieved:
        return Phase.SEARCHING
    if facts.saturated and (facts.late or facts.helped):
        return Phase.SEARCHING
    return Phase.READY if facts.helped else Phase.BASELINE


def next_need(facts: Facts) -> Record:
    """The record with the CPU limit that the workload asks for."""
    if CPU_LIMIT not in facts.limits or facts.boosted or facts.has_loan:
        return facts.record
    match phase_of(facts):
        case Phase.BASELINE:
            return _at_rest(facts, 0)
        case Phase.SEARCHING:
            return step(facts, CPU_LIMIT, facts.throttling) if _step_is_due(facts) else facts.record
        case Phase.READY:
            return _at_rest(facts, _measured_need(facts))
        case Phase.GAVE_UP:
            return _at_rest(facts, min(_measured_need(facts), facts.account(CPU_LIMIT).need))


def _step_is_due(facts: Facts) -> bool:
    """One that is in time gets a single step: if it stays saturated, it only soaks up what it gets."""
    return facts.saturated and (not facts.waits_for_metric if facts.late else facts.record.search is None)


def _next_limit(facts: Facts, stepped: int) -> int:
    """Its limit × `factor`, or its peak need. If that was not enough, all that its busy threads can use."""
    if not facts.service or facts.policy.model_fields_set & {"factor", "patience"}:
        return stepped
    again = facts.record.search is not None and facts.limits[CPU_LIMIT] > facts.record.search.from_limit
    usable = min((facts.usage.cpu.threads or 0) * MILLICORES_PER_CPU, facts.fair_share()) if again else 0
    return max(stepped, facts.peak_need, usable)


def _measured_need(facts: Facts) -> int:
    """Its peak need, unless it needs more right now. A job has no peak need, so it follows its use."""
    present, peak = facts.cpu_need, max(facts.peak_need, facts.baseline(CPU_LIMIT))
    before, limit = facts.account(CPU_LIMIT).need, facts.limits[CPU_LIMIT]
    if present is None or present > peak * tuning.MARGIN:
        peak = max(
            peak, before if present is None or abs(present - before) < tuning.DEADBAND * before else present
        )
    return limit if limit < peak <= limit * tuning.MARGIN else peak


# What these decisions write into the record


def remember_peaks(facts: Facts) -> Record:
    """The record with a service's newest need among its peaks, and without those whose time is over."""
    record, found = facts.record, facts.usage.cpu.load
    above_baseline = facts.helped or facts.is_preallocated(CPU_LIMIT)
    if not (record.headroom or above_baseline):
        return record
    counts = facts.service and above_baseline and not facts.starting and CPU_LIMIT not in facts.episode.given_up
    need = found.millicores if counts and found and found.since > record.useless_until and facts.sampled else 0
    need = min(need, ceiling(facts, CPU_LIMIT).limit) if need else 0
    if kept := facts.headroom:
        kept = kept.with_need(need, facts.running_s, facts.headroom_s)
    kept = kept if kept and kept.peaks else None
    return record if kept == record.headroom else replace(record, headroom=kept)


def step(facts: Facts, name: str, evidence: str, too_low: int = 0) -> Record:
    """The record after one step of a search. `too_low` is a higher limit that is known to fail."""
    record, limit = facts.record, facts.limits[name]
    need = math.ceil(round(max(limit, too_low) * facts.policy.factor, 6))  # 1000 × 1.1 must not be 1101
    while KINDS[name].same(need, limit):  # the kernel's rounding would swallow the step of a small factor
        need += 1
    if name == CPU_LIMIT:
        need = _next_limit(facts, need)
        record = replace(record, search=record.search or Search(from_limit=limit, peak_need=facts.peak_need))
    need = limit if limit >= ceiling(facts, name).limit else max(need, facts.policy.min.number(name) or 0)
    if need <= facts.account(name).need and record.search is facts.record.search:
        return record
    return require(replace(facts, record=record), name, max(need, facts.account(name).need), evidence)


def require(facts: Facts, name: str, need: int, evidence: str) -> Record:
    """The record that asks for a higher limit."""
    record, why = facts.record, "; ".join(filter(None, (facts.episode.symptom, evidence)))
    account = replace(facts.account(name), baseline=facts.baseline(name), need=need, why=why)
    if episode := record.episode:
        account = replace(account, urgent=episode.urgent, caller=episode.caller)
    searched_at = facts.now if name == CPU_LIMIT else record.searched_at
    return replace(record.with_accounts(**{name: account}), searched_at=searched_at)


def _at_rest(facts: Facts, need: int) -> Record:
    """The record without a search. What the workload has above `need` is spare."""
    record, account = facts.record, facts.account(CPU_LIMIT)
    record = replace(record, search=None, held_since=facts.now) if record.search else record
    need, why = max(need, account.baseline), account.why
    if account.baseline < need <= facts.peak_need:
        why = f"its peaks need {CPU.show(facts.peak_need)} CPU"
    elif need != account.need:
        why = f"its measured need is {CPU.show(need if need > account.baseline else facts.cpu_need or need)} CPU"
    if (need, why) == (account.need, account.why):
        return record
    return record.with_accounts(
        cpu_limit=replace(account.with_need(need, why, has=facts.limits[CPU_LIMIT]), why=why)
    )
