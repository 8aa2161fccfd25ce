"""What a workload claims of its node: its demand, divided by how firmly it holds each part. Pure."""

import math
from typing import Final

from components.policy_manager.allocate import Claim
from components.policy_manager.demand import baseline
from components.policy_manager.facts import Facts
from components.policy_manager.need import unused_s
from components.policy_manager.record import CPU_LIMIT, LONG_AGO, MEMORY_LIMIT
from schemas.enums import CauseType
from schemas.limits import ROOMS, Amount, Limits

LENDER_KEEPS: Final = 1.25
"""A lender keeps this multiple of its peak need."""
LENDER_LEAST: Final = Limits(cpu_limit=50, memory_limit=16)
"""Every lender keeps at least these limits, so that it can wake up."""
PEAKS_RETURN_S: Final = 30.0
"""Load comes in peaks. So a job that is only busy waits this long for the extra of an application."""
LENDS_AGAIN_S: Final = 60.0
"""A lender that needed its own limits lends nothing for this long."""


def is_idle_lender(facts: Facts) -> bool:
    """Whether it may lend, and does not need its baseline."""
    record = facts.record
    calm = record.episode is None and not facts.boosted and facts.now - record.needed_own_at >= LENDS_AGAIN_S
    return facts.policy.lend and calm


def claim(facts: Facts, name: str, wanted: int, *, peak: Amount | None, owed: int, pressed: bool) -> Claim:
    """The claim on one resource, for the demand `wanted`.

    `peak` is its need in the last minute, if its agent has just said so. `owed`: what others lack of their own.
    `pressed`: an application on its node lacks what its own metric calls for.
    """
    limit, policy = facts.limits[name], facts.policy
    own = min(wanted, baseline(facts, name))
    lends = is_idle_lender(facts) and wanted <= own
    least = _lender_keeps(facts, name, peak) if lends else own
    kept = min(limit, wanted) if facts.paused is not None or not policy.reclaim else 0
    if name == MEMORY_LIMIT:
        least = max(least, facts.safe_memory(own) or limit)
    return Claim(
        name=facts.name,
        priority=policy.priority,
        floor=min(limit, wanted, max(least, kept - owed)),
        own=0 if lends else own,
        kept=0 if lends else kept,
        used=0 if lends else _in_use(facts, name, wanted, pressed=pressed),
        urgent=facts.account(name).urgent or facts.boosted,
        idle=own,
        unused=min(limit, wanted),
    )


def _lender_keeps(facts: Facts, name: str, peak: Amount | None) -> int:
    if peak is None or facts.paused is not None:
        return facts.limits[name]
    needs = math.ceil(ROOMS[name].room(peak) * LENDER_KEEPS) + (facts.margin_mib if name == MEMORY_LIMIT else 0)
    return max(needs, LENDER_LEAST.merged(facts.policy.min).number(name) or 0)


def _in_use(facts: Facts, name: str, wanted: int, *, pressed: bool) -> int:
    """The part of the demand that it uses. All of it while it is short, or until its use has been watched."""
    record, watch_s = facts.record, unused_s(facts.record)
    short = wanted > facts.limits[name] or (record.episode is not None and name in record.episode.short)
    raised_at = record.ended_at if facts.account(name).cause is not CauseType.RESTORE else LONG_AGO
    watched_s = facts.now - max(raised_at, record.calm_at)
    if short or facts.boosted or watched_s < watch_s:
        return wanted
    if facts.account(name).urgent and not pressed:
        watch_s = max(watch_s, min(watched_s, PEAKS_RETURN_S))
    enough = facts.enough_cpu(watch_s) if name == CPU_LIMIT else 0  # memory in use is its floor
    return wanted if enough is None else min(wanted, enough)
