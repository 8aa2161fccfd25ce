"""The limits that follow from a workload's record, with their reasons. Pure."""

import math
from collections.abc import Iterator
from typing import Final

from components.common.signs import REREADS
from components.policy_manager.sizing.profile import BUCKET, Profile, UsageHistogram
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
MEMORY_MARGIN_MIB: Final = 8
MEMORY_STEP_MIB: Final = 4
EXHAUSTED_FACTOR: Final = 2
ENOUGH_S: Final = 3600


def advise(node: str, workload: str, record: Profile) -> Recommendation:
    """The recommendation for the present mode."""
    usage = record.usage
    (cpu, cpu_why), (memory, memory_why) = _cpu(usage), _memory(record)
    start = _round_up(max(record.start_cpu, default=record.unseen_start_cpu), CPU_STEP)
    if 0 < cpu < start:
        cpu, cpu_why = (
            start,
            f"{cpu_why}, but {'needs' if record.start_cpu else 'may need'} {CPU.words(start)} to start",
        )
    own = record.baseline
    if usage.hidden_share > 1 - PERCENTILE and cpu < (own.cpu_limit or math.inf):
        cpu = own.cpu_limit or 0
        cpu_why = f"its need for CPU was hidden: it was late or held back {usage.hidden_share:.0%} of the time"
    if (usage.highest("foreign_kills") or usage.highest("cache_unseen")) and memory < (own.memory_limit or 0):
        memory = own.memory_limit or 0
    reasons = [cpu_why, memory_why, *_doubts(record)]
    if record.mode:
        reasons.append(f"in mode {record.mode}")
    return Recommendation(
        node=node,
        workload_id=workload,
        name=record.name if record.name not in ("", workload) else None,
        observed_s=round(usage.observed_s),
        current=record.baseline,
        recommended=Limits(cpu_limit=cpu or None, memory_limit=memory or None),
        message="; ".join(filter(None, reasons)),
    )


def _doubts(record: Profile) -> Iterator[str]:
    """What was not seen, so that the limits may be too low."""
    if record.leak_mib:
        time = f"{record.leak_s} s" if record.leak_s < 120 else f"{record.leak_s // 60} min"
        yield f"it may leak: it grew steadily by {MEMORY.words(record.leak_mib)} in {time}, so no limit is safe"
    if record.cache_grows:
        yield "its peak was not seen: its working set still grows"
    if record.usage.highest("foreign_kills"):
        yield "its peak was not seen: it was killed because its pod, unit or node ran out of memory"
    if filled := record.usage.highest("cache_unseen"):
        yield f"cannot see whether it {REREADS}: it filled {MEMORY.words(filled)}, and its kernel has no counter"
    if not record.start_cpu:
        yield "its start was not seen: restart it while piriscale runs"
    if record.usage.observed_s < ENOUGH_S:
        image = " of this new image" if record.image_changed else ""
        yield f"too little data{image}: observe it for an hour or more, under its real load"


def _cpu(usage: UsageHistogram) -> tuple[int, str]:
    needed = usage.cpu_percentile(PERCENTILE)
    if usage.held_share > 1 - PERCENTILE and needed <= usage.highest("cpu_held") * BUCKET:
        limit = _round_up(round(needed * ESTIMATE_MARGIN), CPU_STEP)
        return limit, f"at least {CPU.words(limit)}: it was held at its limit {usage.held_share:.0%} of the time"
    limit = _round_up(needed, CPU_STEP)
    return limit, f"needed up to {CPU.words(round(needed))} for {PERCENTILE:.0%} of the time" if needed else ""


def _memory(record: Profile) -> tuple[int, str]:
    usage, peak = record.usage, record.memory_peak
    need, exhausted = max(peak, usage.highest("working_set")), usage.highest("memory_exhausted")
    if not record.starts or not (need or exhausted):
        return 0, ""
    limit = _round_up(max(need * MEMORY_MARGIN, need + MEMORY_MARGIN_MIB), MEMORY_STEP_MIB)
    if (short := usage.highest("cache_short")) >= max(need, exhausted + 1):
        limit = max(limit, _round_up(short * EXHAUSTED_FACTOR, MEMORY_STEP_MIB))
        return (
            limit,
            f"at least {MEMORY.words(limit)}: the files that it rereads did not fit in {MEMORY.words(short)}",
        )
    if exhausted and exhausted >= peak - 1:  # it never got further, so its need is unknown
        limit = max(limit, _round_up(exhausted * EXHAUSTED_FACTOR, MEMORY_STEP_MIB))
        kills = sum(window.kills for window in usage.windows)
        what = f"{kills} OOM kill{'s' if kills > 1 else ''}" if kills else "it ran out of memory"
        return limit, f"at least {MEMORY.words(limit)}: {what} at {MEMORY.words(exhausted)}"
    if need > peak:
        return limit, f"memory peaked at {MEMORY.words(need)} with the files that it rereads"
    when = " at a start" if peak > usage.highest("memory") else ""
    return limit, f"memory peaked at {MEMORY.words(peak)}{when}"


def _round_up(value: float, step: int) -> int:
    return min(math.ceil(value / step) * step, LARGEST_QUANTITY)
