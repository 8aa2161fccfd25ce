"""Remembers the CPU that a service's peaks have needed. Its CPU maximum stays open while a peak is remembered."""

from dataclasses import replace

from components.capacity.steps import STARTUP_WORK_S
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, PolicyRecord
from components.policy_manager.measurement import tuning


def remember(facts: Facts) -> PolicyRecord:
    """Return the record with a service's present need among its peaks, and without the peaks that have expired."""
    record = facts.record
    is_above_baseline = facts.was_raised or facts.is_preallocated(CPU_LIMIT)
    if not (record.headroom or is_above_baseline):
        return record
    need = _present_need(facts) if facts.service and is_above_baseline else 0
    if headroom := facts.headroom:
        headroom = headroom.with_need(need, facts.running_s, facts.headroom_s)
    if headroom and not headroom.peaks and record.headroom:
        is_other_program = record.headroom.program not in ("", headroom.program)
        if is_other_program:
            # The new image has no peaks yet, so those of the earlier image are kept in case it comes back.
            headroom = record.headroom.with_need(0, facts.running_s, facts.headroom_s)
    headroom = headroom if headroom and headroom.peaks else None
    return record if headroom == record.headroom else replace(record, headroom=headroom)


def _present_need(facts: Facts) -> int:
    """Return the CPU limit that the present load needs, in millicores.

    It is 0 while the usage says nothing of a peak: during a start, a saturation, or a raise that was useless.
    """
    cpu = facts.usage.cpu
    since = max(facts.record.useless_until, facts.running_since + STARTUP_WORK_S)
    if facts.starting or facts.late or CPU_LIMIT in facts.episode.given_up or not facts.sampled:
        return 0
    # After a raise, the usage includes the queue. A limit that a neighbour keeps lowering hides nothing.
    is_measured = facts.cpu_use(tuning.MEAN_S) or cpu.sampled_at - cpu.raised_at >= tuning.MEAN_S
    is_steady = is_measured and facts.now - max(since, cpu.saturated_at) > tuning.MEAN_S
    load = cpu.use if is_steady else 0
    backlog = cpu.backlog
    if backlog and backlog.since > since and 0 <= facts.now - backlog.until < tuning.DRAIN_S:
        load = max(load, backlog.load)  # the peak may have ended before its queue
    return min(facts.limits[CPU_LIMIT], round(load * tuning.MARGIN * 100 / facts.policy.cpu_percent))
