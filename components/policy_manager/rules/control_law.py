"""The control law for CPU. The application's metric says whether to act; the kernel's counters say how much. Pure.

A request queue grows during the time that any controller needs to measure and act. So a service keeps the limit
that its peaks need, even while its usage is lower. `tuning.py` has the constants, and `demand.py` has the bounds.
`allocate.py` decides whether a workload gets what it asks for.
"""

import math
from dataclasses import replace
from enum import StrEnum

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, Record, Search
from components.policy_manager.measurement import tuning
from components.policy_manager.rules import preallocation
from components.policy_manager.rules.demand import ceiling
from schemas.limits import CPU, KINDS
from schemas.units import MILLICORES_PER_CPU


class Phase(StrEnum):
    """The states of the control law."""

    BASELINE = "BASELINE"
    """The workload has not recently been late for lack of CPU. It asks for its baseline."""
    SEARCHING = "SEARCHING"
    """The workload is throttled, so its need cannot be measured. Its limit is raised step by step."""
    READY = "READY"
    """A search has ended. A service asks for its peak need, and a job for its present need."""
    GAVE_UP = "GAVE_UP"
    """More CPU did not help. `giving_up.py` has taken the raises back, and decides when to try again."""


def phase_of(facts: Facts) -> Phase:
    """The state of a workload that has a CPU limit."""
    if CPU_LIMIT in facts.episode.given_up:
        return Phase.GAVE_UP
    if facts.record.search and not facts.relieved:
        return Phase.SEARCHING
    if facts.saturated and (facts.late or facts.was_raised):
        return Phase.SEARCHING
    return Phase.READY if facts.was_raised else Phase.BASELINE


def next_need(facts: Facts) -> Record:
    """The record with the CPU limit that the workload asks for."""
    if CPU_LIMIT not in facts.limits or facts.boosted or facts.has_loan:
        return facts.record
    match phase_of(facts):
        case Phase.BASELINE:
            return _without_search(facts, 0)
        case Phase.SEARCHING:
            return step(facts, CPU_LIMIT, facts.throttling) if _step_is_due(facts) else facts.record
        case Phase.READY:
            return _without_search(facts, _need_to_keep(facts))
        case Phase.GAVE_UP:
            return _without_search(facts, min(_need_to_keep(facts), facts.account(CPU_LIMIT).need))


def _step_is_due(facts: Facts) -> bool:
    """Whether a saturation alone, without a new event, justifies the next step of a search.

    A workload that is in time gets a single step. If it is still saturated and in time after that, it is a program
    that uses whatever CPU it gets. While the watcher follows, it makes these steps.
    """
    if facts.watcher_follows:
        return False
    return facts.saturated and (not facts.waits_for_metric if facts.late else facts.record.search is None)


def _next_limit(facts: Facts, stepped: int) -> int:
    """The CPU limit that the next step of a search tries. `stepped` is the present limit × `factor`.

    A service first tries `stepped`, or its remembered peak need if that is higher. If that is not enough, it jumps
    to all that its busy threads can use, within its fair share of the node: a service with one thread goes from
    200m to 400m and then to 1000m. Jobs, and policies that set `factor` or `patience`, always take plain steps.

    A service for whose preallocation the node had no room goes at least to that target in its first step.
    """
    if not facts.service or facts.policy.model_fields_set & {"factor", "patience"}:
        return stepped
    first_step_failed = (
        facts.record.search is not None and facts.limits[CPU_LIMIT] > facts.record.search.from_limit
    )
    usable = (
        min((facts.usage.cpu.threads or 0) * MILLICORES_PER_CPU, facts.fair_share()) if first_step_failed else 0
    )
    target = preallocation.target(facts, CPU_LIMIT) if CPU_LIMIT in facts.preallocates else 0
    return max(stepped, facts.peak_need, usable, target)


def _need_to_keep(facts: Facts) -> int:
    """The CPU limit that a workload asks for between searches.

    That is its peak need, unless its present need is clearly higher. A job has no peak need, so its limit follows
    its present need. A result that is at most `MARGIN` above the present limit is not worth a raise.
    """
    present, peak = facts.cpu_need, max(facts.peak_need, facts.baseline(CPU_LIMIT))
    previous_need, limit = facts.account(CPU_LIMIT).need, facts.limits[CPU_LIMIT]
    if present is None or present > peak * tuning.MARGIN:
        peak = max(
            peak,
            previous_need
            if present is None or abs(present - previous_need) < tuning.DEADBAND * previous_need
            else present,
        )
    # It gets more at the moment of need. So once it has had its headroom, it does not ask for that again.
    if CPU_LIMIT in facts.instant and facts.account(CPU_LIMIT).cause is not None:
        peak = max(min(peak, limit), facts.baseline(CPU_LIMIT))
    return limit if limit < peak <= limit * tuning.MARGIN else peak


# The functions below write the decisions of the control law into the record.


def remember_peaks(facts: Facts) -> Record:
    """The record with a service's newest need added to its peaks, and without the peaks that have expired."""
    record, load = facts.record, facts.usage.cpu.load
    above_baseline = facts.was_raised or facts.is_preallocated(CPU_LIMIT)
    if not (record.headroom or above_baseline):
        return record
    counts_as_peak = (
        facts.service and above_baseline and not facts.starting and CPU_LIMIT not in facts.episode.given_up
    )
    need = (
        load.millicores if counts_as_peak and load and load.since > record.useless_until and facts.sampled else 0
    )
    if counts_as_peak and facts.node_moves_cpu and facts.now > record.useless_until:
        need = max(need, _need_beyond_peak(facts))
    need = min(need, ceiling(facts, CPU_LIMIT).limit) if need else 0
    if headroom := facts.headroom:
        headroom = headroom.with_need(need, facts.running_s, facts.headroom_s)
    if headroom and headroom.peaks:
        if not facts.peak_need:  # the spare must not step back to this peak just before it expires
            record = replace(record, stepped_at=facts.now)
    elif headroom and record.headroom and record.headroom.program not in ("", headroom.program):
        headroom = record.headroom.with_need(0, facts.running_s, facts.headroom_s)  # that image may come back
    headroom = headroom if headroom and headroom.peaks else None
    return record if headroom == record.headroom else replace(record, headroom=headroom)


def _need_beyond_peak(facts: Facts) -> int:
    """The peak need of a service that its earlier peak need has held back; 0: that has not happened.

    If it returned to that limit, the watcher would raise it again at the next burst, and so on for ever.
    """
    search = facts.record.search
    was_enough = search is None or not 0 < search.peak_need <= search.from_limit * tuning.MARGIN
    return 0 if search is None or was_enough else round(search.from_limit * facts.policy.factor)


def step(facts: Facts, name: str, evidence: str, too_low: int = 0) -> Record:
    """The record after one step of a search for the limit `name`.

    `too_low` is a limit above the present one that has already proved too low. The step then starts from there.
    """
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
    """The record in which the workload asks for the higher limit `need`, with `evidence` as the reason."""
    record, why = facts.record, "; ".join(filter(None, (facts.episode.symptom, evidence)))
    account = replace(facts.account(name), baseline=facts.baseline(name), need=need, why=why)
    if episode := record.episode:
        account = replace(account, urgent=episode.urgent, caller=episode.caller)
    searched_at = facts.now if name == CPU_LIMIT else record.searched_at
    return replace(record.with_accounts(**{name: account}), searched_at=searched_at)


def _without_search(facts: Facts, need: int) -> Record:
    """The record with `need` as the CPU need and no open search. What the workload has above `need` is spare."""
    record, account = facts.record, facts.account(CPU_LIMIT)
    record = replace(record, search=None, stepped_at=facts.now) if record.search else record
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
