"""Derives the advised limits from a workload's profile, each with its reasons in words."""

import math
from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from components.signals.garbage_collector import suspect_collector
from components.signals.signs import REREADS
from components.sizing.following import followed
from components.sizing.profile import BUCKET, Profile, UsageHistogram
from components.sizing.ranges import range_of, typical_need
from components.sizing.steps import CPU_STEP, MEMORY_STEP_MIB, round_up
from schemas.limits import CPU, MEMORY, Limits
from schemas.messages.allocation import Rising
from schemas.messages.metrics import FULL_DEFAULT_SHM_MIB
from schemas.messages.node import Heap
from schemas.messages.sizing import Doubt, Overall, Recommendation
from schemas.units import LARGEST_QUANTITY, MILLICORES_PER_CPU

PERCENTILE: Final = 0.99
"""The advised CPU limit is enough for this share of the time."""
ESTIMATE_MARGIN: Final = 1.05
"""The margin on a CPU need that was estimated from throttling. A measured need is only rounded up."""
MEMORY_MARGIN: Final = 1.3
"""With this margin the peak is 77 % of the limit, just below the 80 % at which a policy raises the limit."""
MEMORY_MARGIN_MIB: Final = 8
EXHAUSTED_FACTOR: Final = 2
"""If a workload never got beyond a memory limit, the advice is at least this multiple of that limit."""
ENOUGH_S: Final = 3600
"""The advice mentions too little data until a workload has been observed for this long."""
NOTABLE_SHARED_MIB: Final = 16
"""With less shared memory than this, a full /dev/shm is too unlikely to be mentioned."""
_HEAP_OPTIONS: Final = {
    "jvm": ("a JVM", "-Xmx"),
    "node": ("Node", "--max-old-space-size"),
    "dotnet": (".NET", "DOTNET_GCHeapHardLimit"),
}


def advise(node: str, workload: str, profile: Profile) -> Recommendation:
    """Return the recommendation for the present mode."""
    is_pause = profile.deployment is not None and profile.deployment.tool == "pause"
    if is_pause:
        cpu = 0
        memory = 0
        reasons = ["a pod's pause container needs no limits"]
        cpu_max = memory_max = None
    else:
        (cpu, cpu_why) = _cpu_advice(profile)
        (memory, memory_why) = _memory_advice(profile)
        (cpu_max, cpu_falls) = _falling_cpu_max(profile, cpu)
        (memory_max, memory_falls) = _falling_maximum(profile, memory)
        cpu_why = "; ".join(filter(None, (cpu_why, _collector(profile, cpu), cpu_falls)))
        doubts = _doubts(profile, profile.usage.observed_s)
        reasons = [cpu_why, memory_why, memory_falls, *doubts, f"in mode {profile.mode}" if profile.mode else ""]
    return Recommendation(
        node=node,
        workload_id=workload,
        name=profile.name if profile.name not in ("", workload) else None,
        observed_s=round(profile.usage.observed_s),
        current=profile.baseline,
        recommended=Limits(cpu_limit=cpu or None, memory_limit=memory or None),
        message="; ".join(filter(None, reasons)),
        deployment=profile.deployment,
        memory_max=memory_max,
        cpu_max=cpu_max,
        labels_are_anothers=profile.labels_are_anothers or None,
        overall=None if is_pause else _overall(profile),
    )


def _overall(profile: Profile) -> Overall:
    """Return the highest values of all modes."""
    modes = [replace(profile, mode=mode) for mode in profile.modes]
    # A mode that was too brief to reach the percentile counts only for memory.
    lasting_modes = [mode for mode in modes if mode.usage.observed_s >= (1 - PERCENTILE) * profile.observed_s]
    cpu, cpu_why = max(map(_cpu_advice, lasting_modes))
    fullest = max(modes, key=lambda mode: _memory_advice(mode)[0])
    memory, memory_why = _memory_advice(fullest)
    reasons = (cpu_why, _collector(fullest, cpu), memory_why, *_doubts(fullest, profile.observed_s))
    needed_cpu = 0 if profile.background else max(_cpu(mode.usage)[0] for mode in lasting_modes)
    overall = Overall(
        image_id=profile.image_id,
        image_name=profile.image_name or None,
        observed_s=round(profile.observed_s),
        recommended=Limits(cpu_limit=cpu or None, memory_limit=memory or None),
        needed=Limits(
            cpu_limit=needed_cpu or None,
            memory_limit=max(map(_memory_needed, modes)) or None,
        ),
        oom_kills=sum(window.kills for usage in profile.modes.values() for window in usage.windows),
        leaks=any(map(_is_likely_leak, modes)),
        doubts=_doubts_of_all_modes(profile, modes, lasting_modes),
        typical=typical_need(lasting_modes),
        message="; ".join(filter(None, reasons)),
    )
    return overall.model_copy(update={"range": range_of(profile, overall)})


def _doubts_of_all_modes(profile: Profile, modes: list[Profile], lasting_modes: list[Profile]) -> tuple[str, ...]:
    """Return the codes of the doubts, so that a fleet's advice can keep them."""
    cpu_usages = [] if profile.background else [mode.usage for mode in lasting_modes]
    was_cut_short = any(mode.usage.highest("foreign_kills") or _shm_was_full(mode) for mode in modes)
    applies = {
        Doubt.CPU_AT_LEAST: any(map(_cpu_is_estimated, cpu_usages)),
        Doubt.CPU_HIDDEN: any(map(_cpu_was_hidden, cpu_usages)),
        Doubt.MEMORY_AT_LEAST: any(_files_did_not_fit(mode) or _never_got_further(mode) for mode in modes),
        Doubt.MEMORY_RISING: profile.leak_mib > 0 and not followed(profile.fills),
        Doubt.PEAK_NOT_SEEN: profile.cache_grows or was_cut_short,
        Doubt.START_NOT_SEEN: not profile.start_cpu,
    }
    return tuple(doubt.value for doubt in Doubt if applies[doubt])


def _cpu_is_estimated(usage: UsageHistogram) -> bool:
    """Return whether the need for CPU was estimated from the times in which the limit throttled the workload."""
    was_often_held = usage.throttled_share > 1 - PERCENTILE
    return was_often_held and usage.cpu_percentile(PERCENTILE) <= usage.highest("cpu_held") * BUCKET


def _cpu_was_hidden(usage: UsageHistogram) -> bool:
    return usage.hidden_share > 1 - PERCENTILE


def _files_did_not_fit(profile: Profile) -> bool:
    """Return whether a workload kept rereading its files under the highest limit that it has filled."""
    usage = profile.usage
    reached = max(profile.memory_peak, usage.highest("working_set"), usage.highest("memory_exhausted") + 1)
    return usage.highest("cache_short") >= reached


def _never_got_further(profile: Profile) -> bool:
    """Return whether a workload has run out of memory at its peak, so that its need is unknown."""
    exhausted = profile.usage.highest("memory_exhausted")
    return exhausted > 0 and exhausted >= profile.memory_peak - 1


def _memory_needed(profile: Profile) -> int:
    """Return the memory that a workload has needed in MiB, or 0 if that is not known."""
    if evidence := followed(profile.fills):
        _, later = evidence
        return later.used
    needed = max(profile.memory_peak, profile.usage.highest("working_set"))
    # A limit that killed it, or that its files did not fit in, was too small.
    too_small = max(profile.usage.highest("killed_at_limit"), profile.usage.highest("cache_short"))
    if too_small:
        needed = max(needed, too_small + 1)
    return min(needed, LARGEST_QUANTITY)


def _is_likely_leak(profile: Profile) -> bool:
    is_reported = profile.leaks or bool(profile.usage.highest("leak_killed"))
    return is_reported and not followed(profile.fills)


def _collector(profile: Profile, cpu: int) -> str:
    """Return a doubt about advice for more CPU, if a garbage collector may have taken that CPU."""
    baseline = profile.baseline
    used = profile.usage.highest("memory")
    needs_more = baseline.cpu_limit is not None and cpu > baseline.cpu_limit
    collector = suspect_collector(used, baseline.memory_limit, profile.heap) if needs_more else None
    if collector is None:
        return ""
    return f"{collector}, so raise that first" if collector.soft_limit else str(collector)


def _falling_maximum(profile: Profile, memory: int) -> tuple[int | None, str]:
    """Return the present maximum in MiB if the advised limit would lower it, and a remark that says so."""
    baseline = profile.baseline.memory_limit or 0
    factor = profile.max_memory_factor
    if factor is None or not 0 < memory < baseline:
        return None, ""
    present, lowered = (min(math.floor(limit * factor), LARGEST_QUANTITY) for limit in (baseline, memory))
    falls = f"its maximum would fall from {MEMORY.words(present)} to {MEMORY.words(lowered)}"
    if profile.labels_are_anothers:
        return present, f'{falls}: keep it with max.memory = "{present}Mi" in its [[policy]]'
    return present, f"{falls}: keep it with the label piriscale.memory-max={present}Mi"


def _falling_cpu_max(profile: Profile, cpu: int) -> tuple[int | None, str]:
    """Return the present maximum in millicores if the advised limit would lower it, and a remark that says so."""
    baseline = profile.baseline.cpu_limit or 0
    factor = profile.max_cpu_factor
    if factor is None or not 0 < cpu < baseline:
        return None, ""
    present, lowered = (min(math.floor(limit * factor), LARGEST_QUANTITY) for limit in (baseline, cpu))
    falls = f"its maximum would fall from {CPU.words(present)} to {CPU.words(lowered)}"
    return present, f'{falls}: keep it with max.cpu = "{present}m" in its [[policy]]'


def _cpu_advice(profile: Profile) -> tuple[int, str]:
    """Return the advised CPU limit in millicores and its reason. The limit is 0 if none is advised."""
    usage = profile.usage
    baseline = profile.baseline.cpu_limit
    cpu, why = _cpu(usage)
    if profile.background and cpu:  # its usage shows what was idle, and not what it needs
        return baseline or 0, "a background job keeps its CPU baseline"
    start = round_up(max(profile.start_cpu, default=profile.unseen_start_cpu), CPU_STEP)
    if 0 < cpu < start:
        verb = "needs" if profile.start_cpu else "may need"
        cpu = start
        why = f"{why}, but {verb} {CPU.words(start)} to start"
    if _cpu_was_hidden(usage) and cpu < (baseline or math.inf):
        return (
            baseline or 0,
            f"its need for CPU was hidden: it was late or held back {usage.hidden_share:.0%} of the time",
        )
    return cpu, why


def _memory_advice(profile: Profile) -> tuple[int, str]:
    """Return the advised memory limit in MiB and its reason. The limit is 0 if none is advised."""
    usage = profile.usage
    baseline = profile.baseline.memory_limit
    if evidence := followed(profile.fills):
        earlier, later = evidence
        limits = f"{MEMORY.words(earlier.limit)} and then of {MEMORY.words(later.limit)}"
        cause = f"its memory follows its limit, as a cache does: it filled {later.share:.0%} of {limits}"
        return later.limit, f"{cause}, so it gets no more, and you may choose a lower limit and maximum"
    memory, why = _memory(profile)
    if usage.highest("foreign_kills") or usage.highest("cache_unseen") or _shm_was_full(profile):
        memory = max(memory, baseline or 0)  # something other than its need has bounded its usage
    if memory and profile.heap is not None and memory < (baseline or math.inf):
        memory, remark = _with_heap(memory, baseline, profile.heap)
        why = f"{why}; {remark}"
    if profile.heap is not None and usage.highest("heap_enlarged_to"):
        why = f"{why}; {_enlarged_heap(usage, profile.heap)}"
    if 0 < memory < profile.memory_reservation:
        return profile.memory_reservation, f"{why}; Podman accepts no limit below its --memory-reservation"
    return memory, why


def _enlarged_heap(usage: UsageHistogram, heap: Heap) -> str:
    """Say that a raise has enlarged the heap. Only the user can tell whether a failed run had lacked heap."""
    runtime, option = _HEAP_OPTIONS.get(heap.runtime, (heap.runtime, "its option"))
    limit = usage.highest("heap_enlarged_to")
    own_peak = usage.highest("memory_with_own_heap")
    before = f". With its own heap it peaked at {MEMORY.words(own_peak)}" if own_peak else ""
    return (
        f"piriscale itself enlarged its heap by starting it with up to {MEMORY.words(limit)}, and {runtime} fills "
        f"the heap that it gets{before}. Unless its log shows a full heap, set {option} and use --reset"
    )


def _with_heap(memory: int, baseline: int | None, heap: Heap) -> tuple[int, str]:
    """Return the limit and a remark for a runtime with a heap that needed less than its baseline.

    A JVM takes a quarter of the limit for its heap. If it holds 147 MiB under a limit of 1 GiB, it may not even
    start under 264 MiB. A heap of a fixed size does not shrink, but the runtime may fill all of it before it
    collects garbage. How much of the peak was heap is not known, so the whole heap is added.
    """
    if heap.size is not None:
        limit = min(round_up(memory + heap.size, MEMORY_STEP_MIB), baseline or LARGEST_QUANTITY)
        return limit, f"its heap may grow to {MEMORY.words(heap.size)} ({heap.option})"
    runtime, option = _HEAP_OPTIONS.get(heap.runtime, (heap.runtime, "its option"))
    advised = "lower memory limit" if baseline else "memory limit"
    return (
        baseline or 0,
        f"{runtime} sizes its heap from the limit, so no {advised} is advised until {option} sets the heap",
    )


def _doubts(profile: Profile, observed_s: float) -> Iterator[str]:
    """Yield what was not seen, so that the limits may be too low. Some of the texts are empty."""
    if _is_likely_leak(profile):
        yield "likely a memory leak: if it is one, no limit is safe"
    elif profile.leak_mib and not followed(profile.fills):
        rate = profile.leak_mib / max(1, profile.leak_s)
        killed_at = profile.usage.highest("killed_at_limit")
        killed = killed_at > 0 and killed_at >= profile.memory_peak - 1  # it never got further
        yield str(Rising(mib_per_s=rate, killed=killed, held_back=profile.leak_held_back))
    yield _may_follow_limit(profile)
    if profile.cache_grows:
        yield "its peak was not seen: its working set still grows"
    if profile.usage.highest("foreign_kills"):
        yield "its peak was not seen: it was killed because its pod, unit or node ran out of memory"
    if filled := profile.usage.highest("cache_unseen"):
        yield f"cannot see whether it {REREADS}: it filled {MEMORY.words(filled)}, and its kernel has no counter"
    yield _shared_memory(profile)
    if not profile.start_cpu:
        yield "its start was not seen: restart it while piriscale runs"
    if observed_s < ENOUGH_S:
        image = " of this new image" if profile.image_changed else ""
        yield f"too little data{image}: observe it for an hour or more, under its real load"


def _may_follow_limit(profile: Profile) -> str:
    """Return a remark if a workload may size a cache from its limit.

    Under a single limit, such a cache looks like a need that just fits.
    """
    if not profile.fills or followed(profile.fills):
        return ""
    fill = profile.fills[-1]
    if not (fill.is_final and fill.limit == fill.bounds.maximum > fill.bounds.baseline):
        return ""
    rested = f"it came to rest at {fill.share:.0%} of its maximum"
    return f"{rested}: if it sizes a cache from its limit, keep that maximum"


def _shm_was_full(profile: Profile) -> bool:
    """Return whether a full /dev/shm may have bounded a workload's memory."""
    # More shared memory than the default size proves that its /dev/shm is larger.
    at_default = (
        profile.usage.highest("shm_full") and profile.usage.highest("shared_memory") in FULL_DEFAULT_SHM_MIB
    )
    return bool(at_default) or profile.died_of_sigbus


def _shared_memory(profile: Profile) -> str:
    """Return a doubt about shared memory. The agent sees how much a container holds, but not how much fits."""
    shared = profile.usage.highest("shared_memory")
    if _shm_was_full(profile):
        filled = f"its {MEMORY.words(shared)} of shared memory fill a /dev/shm of the default size"
        sign = "it died of SIGBUS, as when /dev/shm is full" if profile.died_of_sigbus else filled
        return f"its peak may not have been seen: {sign}; try a larger --shm-size, which also counts as its memory"
    if shared >= NOTABLE_SHARED_MIB:
        return f"cannot see whether its {MEMORY.words(shared)} of shared memory reach its --shm-size"
    return ""


def _cpu(usage: UsageHistogram) -> tuple[int, str]:
    """Return the CPU limit that follows from the usage alone, and its reason."""
    needed = usage.cpu_percentile(PERCENTILE)
    if _cpu_is_estimated(usage):
        limit = _cpu_limit(needed, ESTIMATE_MARGIN)
        why = f"it was held at its limit {usage.throttled_share:.0%} of the time"
        return limit, f"at least {CPU.words(limit)}: {why}"
    limit = _cpu_limit(needed, 1)
    why = f"needed at most {CPU.words(min(round(needed), limit))} for {PERCENTILE:.0%} of the time"
    return limit, why if needed else ""


def _cpu_limit(needed: float, margin: float) -> int:
    """Return the limit for a need, which is the upper end of a bucket. Neither it nor the margin adds a processor.

    One busy thread needs 1000 millicores, which is in the bucket that ends at 1005. It cannot use 1060.
    """
    whole_processors = round_up(needed / BUCKET, MILLICORES_PER_CPU)
    return min(round_up(round(needed * margin) if margin > 1 else needed, CPU_STEP), whole_processors)


def _memory(profile: Profile) -> tuple[int, str]:
    """Return the memory limit that follows from the usage and the kills alone, and its reason."""
    usage = profile.usage
    peak = profile.memory_peak
    need = max(peak, usage.highest("working_set"))
    exhausted = usage.highest("memory_exhausted")
    if not profile.starts or not (need or exhausted):
        return 0, ""
    kills = _kills(usage)
    after_kills = f", after {kills}" if kills else ""
    limit = round_up(max(need * MEMORY_MARGIN, need + MEMORY_MARGIN_MIB), MEMORY_STEP_MIB)
    if _files_did_not_fit(profile):
        short = usage.highest("cache_short")
        limit = max(limit, round_up(short * EXHAUSTED_FACTOR, MEMORY_STEP_MIB))
        return (
            limit,
            f"at least {MEMORY.words(limit)}: the files that it rereads did not fit in {MEMORY.words(short)}",
        )
    if _never_got_further(profile):
        limit = max(limit, round_up(exhausted * EXHAUSTED_FACTOR, MEMORY_STEP_MIB))
        if usage.highest("killed_at_limit") == exhausted:
            return limit, f"at least {MEMORY.words(limit)}: {kills}"
        ran_out = f"it ran out of memory at {MEMORY.words(exhausted)}"
        return limit, f"at least {MEMORY.words(limit)}: {ran_out}{after_kills}"
    if need > peak:
        return limit, f"memory peaked at {MEMORY.words(need)} with the files that it rereads{after_kills}"
    when = " at a start" if peak > usage.highest("memory") else ""
    return limit, f"memory peaked at {MEMORY.words(peak)}{when}{after_kills}"


def _kills(usage: UsageHistogram) -> str:
    """Describe the OOM kills at a workload's own memory limit. The text is empty if there were none."""
    windows = [window for window in usage.windows if window.kills]
    number = sum(window.kills for window in windows)
    if not number:
        return ""
    limit = max(window.killed_at_limit or window.memory_exhausted for window in windows)
    text = "1 OOM kill" if number == 1 else f"{number} OOM kills"
    if not limit:
        return text
    is_exact = number == 1 and windows[0].killed_at_limit
    return f"{text} at {MEMORY.words(limit)}" if is_exact else f"{text} at up to {MEMORY.words(limit)}"
