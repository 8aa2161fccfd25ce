"""Turns the result of an episode's raises into the verdict that is published, once the usage has confirmed it.

An OOM kill changes every metric by itself: the usage falls, and a restart is slow at first. So after a kill, a
raise has helped only when the usage has passed the limit of the kill. Until then nothing can be told.
"""

from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.effect import (
    Result,
)
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import (
    CPU_LIMIT,
    MEMORY_LIMIT,
    UNTIL_NEXT_RAISE,
    PolicyRecord,
)
from components.policy_manager.rules.doubts import RESTARTED
from components.policy_manager.rules.verdict import peak_cpu
from schemas.messages.performance import RaiseVerdict

STEADY_S: Final = 20.0
"""A memory raise was needless if the usage stays steady and below the earlier limit for this long."""


def conclude(facts: Facts) -> tuple[PolicyRecord, RaiseVerdict] | None:
    """Remove the oldest result from the record, and return the record and the verdict, or None if none is due."""
    record = facts.record
    if not record.results:
        return None
    result = record.results[0]
    needed = _was_needed(facts, record.results[0])
    returned = _peak_returned(facts, result) if result.killed_at_mib else needed
    # A result waits for more evidence only until another result of its kind is queued behind it.
    overtaken = any(bool(later.killed_at_mib) == bool(result.killed_at_mib) for later in record.results[1:])
    if returned is None and not overtaken:
        return None
    if result.better and needed is False and result.doubt != RESTARTED:
        verdict = RaiseVerdict.NEEDLESS
    elif result.doubt:
        verdict = RaiseVerdict.CANNOT_TELL
    else:
        verdict = RaiseVerdict.HELPED if result.better else RaiseVerdict.DID_NOT_HELP
    may_poll = result.after.trend is not None and result.after.trend.before_at_limit is not None
    if (verdict.in_vain or (may_poll and result.doubt)) and CPU_LIMIT in result.came_from:
        # After the episode, the workload keeps the useless raise as spare. Using that spare is no peak either.
        keeps_raise = record.episode is None and not result.peak_need
        record = record.without_peaks_above(result.peak_need, UNTIL_NEXT_RAISE if keeps_raise else facts.now)
    if result.killed_at_mib:
        verdict = RaiseVerdict.HELPED if returned and result.better else RaiseVerdict.CANNOT_TELL
        return replace(record, results=record.results[1:]), verdict
    last_help = result if verdict is RaiseVerdict.HELPED and result.after.in_time else record.last_help
    return replace(record, results=record.results[1:], last_help=last_help), verdict


def _peak_returned(facts: Facts, result: Result) -> bool | None:
    """Return whether the usage has passed the limit of the OOM kill, or None if it still may."""
    raised_to = max(step.target.get(MEMORY_LIMIT, 0) for step in result.steps)
    if raised_to <= result.killed_at_mib:
        return False
    if (facts.usage.memory.since(result.steps[0].at) or 0) > result.killed_at_mib:
        return True
    memory = facts.record.marks.get(MEMORY_LIMIT)
    return None if memory is not None and memory.limit >= raised_to else False


def _was_needed(facts: Facts, result: Result) -> bool | None:
    """Return whether the limits before the raises were really too low, or None if the memory usage may still grow.

    A metric can recover by itself, for example when old samples leave its window. The raise was needless then.
    """
    first = result.steps[0]
    names = result.came_from.keys()
    used = peak_cpu(facts, first, result.after)
    if CPU_LIMIT in names and (first.before.throttled or used > result.came_from[CPU_LIMIT]):
        return True
    if MEMORY_LIMIT not in names or MEMORY_LIMIT not in facts.limits:
        return names != {CPU_LIMIT}
    earlier = result.came_from[MEMORY_LIMIT]
    peak = max(facts.usage.memory.since(first.before.at) or 0, facts.usage.cache_need)
    if not first.before.is_usage or facts.high_memory_is_short or max(peak, _safe_memory(facts)) > earlier:
        return True
    is_steady = facts.now - max(facts.usage.grew_at, first.at) >= STEADY_S and not facts.memory_floor.rising
    return False if is_steady else None


def _safe_memory(facts: Facts) -> int:
    return facts.memory_for_peak(facts.baseline(MEMORY_LIMIT)) or 0
