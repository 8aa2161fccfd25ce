"""Decides whether a workload probably leaks memory. Pure.

A leak and a cache that warms up look alike for a while. So the further the usage is from its maximum, the longer
its floor must have risen. The verdict changes no limit.
"""

from dataclasses import replace
from typing import Final

from components.common.measurement._ramps import is_short_ramp
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import MEMORY_LIMIT, Growth, Record
from components.policy_manager.measurement.memory_floor import LONG_S, Rise
from components.policy_manager.measurement.tuning import STALE_S
from components.policy_manager.rules.demand import ceiling

RAISES: Final = 2
"""Any steady rise is a leak once the usage nearly fills the limit that so many raises give, or its maximum."""
MINUTES_S: Final = 300.0
"""A rise of this length is a leak from twice the baseline on."""
LEAST_SHARE: Final = 0.2
"""In both cases, the rise must account for this share of the usage."""
HORIZON_S: Final = 7 * 86_400.0
"""A rise of `LONG_S` is a leak at any usage, if it would reach the maximum within this time."""
UNTIL_KILL_S: Final = 30.0
"""A rise of this length is a leak if it ends in an OOM kill."""
REPORTED_S: Final = 5.0
"""A kill is reported within this time."""
FREED_SHARE: Final = 0.8
"""Below this share of what it had reached, the memory was freed, or the run has ended."""
KEPT_S: Final = 600.0
"""A leak is forgotten this long after its kill. One that pauses is also kept for a quarter of its duration."""
NEWS_SHARE: Final = 0.05
"""The record follows a leak in steps of this share of the remaining room, to spare the journal."""


def judge(facts: Facts) -> Record:
    """The record with the workload's likely leak, or without one."""
    record = facts.record
    if MEMORY_LIMIT in facts.limits:
        growth = _growth(facts, record.growth)
    else:  # after a restart of PolicyManager, the limits are not known yet
        growth = record.growth and _after_its_end(facts, record.growth)
    return record if growth == record.growth else replace(record, growth=growth)


def _growth(facts: Facts, known: Growth | None) -> Growth | None:
    floor, now = facts.memory_floor, facts.now
    if (kill := floor.kill) and now - kill.at <= REPORTED_S and not (known and known.last_at >= kill.at):
        recent = (one for one in floor.last_rises if kill.at - one.end.at <= REPORTED_S)
        leaks = (one for one in recent if one.seconds >= UNTIL_KILL_S or _is_leak(facts, one, kill.mib))
        if ended := known if known and not known.killed else _of(next(leaks, None)):
            if is_short_ramp(kill.mib - ended.first_mib, ended.mib_per_s):
                return None
            return replace(ended, last_at=kill.at, last_mib=kill.mib, goes_on=False, killed=True)
    present = (one for one in floor.rises if facts.running_since < now <= one.end.at + STALE_S)
    leaks = (one for one in present if _is_leak(facts, one, one.end.mib))
    if found := _of(next(leaks, None)):
        return known if known and not _is_news(facts, known, found) else found
    return known and _after_its_end(facts, known)


def _is_leak(facts: Facts, rise: Rise, used: int) -> bool:
    policy, baseline, most = facts.policy, facts.account(MEMORY_LIMIT).baseline, ceiling(facts, MEMORY_LIMIT).limit
    freed = facts.memory_floor.freed
    if freed and rise.seconds <= 2 * freed.seconds and FREED_SHARE * used <= freed.end.mib:
        return False  # its last peak looked just the same
    if rise.seconds >= LONG_S:
        return most - used <= rise.mib_per_s * HORIZON_S
    nearly_full = min(baseline * policy.factor**RAISES, most) * policy.memory_percent / 100
    is_high = used >= nearly_full or (used >= 2 * baseline and rise.seconds >= MINUTES_S)
    return is_high and used > baseline and used - rise.start.mib >= LEAST_SHARE * used


def _of(rise: Rise | None) -> Growth | None:
    if rise is None:
        return None
    (first_at, first_mib), (last_at, last_mib), rate = rise
    return Growth(
        first_at=first_at, first_mib=first_mib, last_at=last_at, last_mib=last_mib, mib_per_s=rate, goes_on=True
    )


def _is_news(facts: Facts, known: Growth, found: Growth) -> bool:
    room = ceiling(facts, MEMORY_LIMIT).limit - known.last_mib
    moved = abs(found.last_mib - known.last_mib) > max(0, NEWS_SHARE * room)
    return moved or not known.goes_on or found.last_at - known.last_at > KEPT_S / 2


def _after_its_end(facts: Facts, known: Growth) -> Growth | None:
    """A leak that does not grow at present. It stays for a while, unless its memory was freed without a kill."""
    kept_s = KEPT_S + (0 if known.killed else (known.last_at - known.first_at) / 4)
    lately = facts.usage.memory.since(facts.now - REPORTED_S)
    is_gone = facts.running_since >= facts.now if lately is None else lately < FREED_SHARE * known.last_mib
    if facts.now - known.last_at > kept_s or (is_gone and not known.killed):
        return None
    return replace(known, goes_on=False)
