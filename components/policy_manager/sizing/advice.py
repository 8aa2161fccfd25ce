"""The limits that follow from a workload's record, with their reasons. Pure."""

import math
from typing import Final

from components.policy_manager.sizing.record import BUCKET, Record, Usage
from schemas.limits import CPU, MEMORY, Limits
from schemas.sizing import Recommendation
from schemas.units import LARGEST_QUANTITY

PERCENTILE: Final = 0.99
ESTIMATE_MARGIN: Final = 1.05
"""For a need that the limit hid. One that was seen is only rounded up."""
CPU_STEP: Final = 10
"""Millicores. systemd rounds quotas up to whole percents of a CPU anyway."""
MEMORY_MARGIN: Final = 1.3
"""The peak stays below the 80 % of the limit at which a policy raises it."""
MEMORY_MARGIN_MIB: Final = 32
MEMORY_STEP_MIB: Final = 8
EXHAUSTED_FACTOR: Final = 2
ENOUGH_S: Final = 3600


def advise(node: str, workload: str, record: Record) -> Recommendation:
    """The recommendation for the present mode."""
    usage = record.usage
    (cpu, cpu_why), (memory, memory_why) = _cpu(usage), _memory(record)
    reasons = [cpu_why, memory_why]
    if usage.observed_s < ENOUGH_S:
        reasons.append("too little data: observe it for an hour or more, under its real load")
    if record.mode:
        reasons.append(f"in mode {record.mode}")
    return Recommendation(
        node=node,
        workload_id=workload,
        observed_s=round(usage.observed_s),
        current=record.own,
        recommended=Limits(cpu_limit=cpu or None, memory_limit=memory or None),
        message="; ".join(filter(None, reasons)),
    )


def _cpu(usage: Usage) -> tuple[int, str]:
    needed, cured = usage.cpu_percentile(PERCENTILE), usage.highest("cpu_cured")
    if cured and cured >= needed:
        return cured, f"cured by {CPU.words(cured)}"
    if usage.held_share > 1 - PERCENTILE and needed <= usage.highest("cpu_held") * BUCKET:
        limit = _round_up(round(needed * ESTIMATE_MARGIN), CPU_STEP)
        return limit, f"at least {CPU.words(limit)}: it was held at its limit {usage.held_share:.0%} of the time"
    limit = _round_up(needed, CPU_STEP)
    return limit, f"needed up to {CPU.words(round(needed))} for {PERCENTILE:.0%} of the time" if needed else ""


def _memory(record: Record) -> tuple[int, str]:
    usage, peak = record.usage, record.memory_peak
    if not record.starts or not (peak or usage.highest("memory_exhausted")):
        return 0, ""
    limit = _round_up(max(peak * MEMORY_MARGIN, peak + MEMORY_MARGIN_MIB), MEMORY_STEP_MIB)
    exhausted, cured = usage.highest("memory_exhausted"), usage.highest("memory_cured")
    if cured > exhausted and cured >= limit:
        return cured, f"cured by {MEMORY.words(cured)}"
    if exhausted and exhausted >= max(peak - 1, cured):  # it never got further, so its need is unknown
        limit = max(limit, _round_up(exhausted * EXHAUSTED_FACTOR, MEMORY_STEP_MIB))
        kills = sum(window.kills for window in usage.windows)
        what = f"{kills} OOM kill{'s' if kills > 1 else ''}" if kills else "it ran out of memory"
        return limit, f"at least {MEMORY.words(limit)}: {what} at {MEMORY.words(exhausted)}"
    when = " at a start" if peak > usage.highest("memory") else ""
    return limit, f"memory peaked at {MEMORY.words(peak)}{when}"


def _round_up(value: float, step: int) -> int:
    return min(math.ceil(value / step) * step, LARGEST_QUANTITY)
