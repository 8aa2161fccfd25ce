"""Remembers the CPU that a service's peaks have needed. Its maximum stays open for that long. Pure."""

from dataclasses import replace

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, Record
from components.policy_manager.measurement import tuning


def remember(facts: Facts) -> Record:
    """The record with a service's present need added to its peaks, and without the peaks that have expired."""
    record = facts.record
    is_above_baseline = facts.was_raised or facts.is_preallocated(CPU_LIMIT)
    if not (record.headroom or is_above_baseline):
        return record
    need = _present_need(facts) if facts.service and is_above_baseline else 0
    if headroom := facts.headroom:
        headroom = headroom.with_need(need, facts.running_s, facts.headroom_s)
    if (
        headroom
        and not headroom.peaks
        and record.headroom
        and record.headroom.program not in ("", headroom.program)
    ):
        headroom = record.headroom.with_need(0, facts.running_s, facts.headroom_s)  # that image may come back
    headroom = headroom if headroom and headroom.peaks else None
    return record if headroom == record.headroom else replace(record, headroom=headroom)


def _present_need(facts: Facts) -> int:
    """It is 0 while the usage says nothing of a peak: in a start, a saturation, a backlog, or a useless raise."""
    record, cpu = facts.record, facts.usage.cpu
    since = max(record.useless_until, facts.running_since + tuning.STARTUP_WORK_S, cpu.saturated_at)
    is_steady = facts.now - since > tuning.MEAN_S and facts.cpu_use(tuning.MEAN_S) is not None
    if not is_steady or facts.starting or facts.late or CPU_LIMIT in facts.episode.given_up:
        return 0
    return min(facts.limits[CPU_LIMIT], round(cpu.use * tuning.MARGIN * 100 / facts.policy.cpu_percent))
