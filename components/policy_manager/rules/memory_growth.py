"""The rules for memory usage that grows. Pure.

A raise that was made only because the usage approached the limit is on trial: it is taken back if the usage then
stays below the earlier limit. Usage that outgrows one limit after another is reported as a likely leak.
"""

import math
from dataclasses import replace
from typing import Final

from components.common.measurement.signs import cache_is_short
from components.policy_manager.inputs.effect import used_by
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import LEAK_AFTER, MEMORY_LIMIT, Growth, Record
from components.policy_manager.measurement import tuning
from components.policy_manager.measurement.usage import GROWS_BY
from components.policy_manager.rules.bottlenecks import memory_ran_out
from components.policy_manager.rules.demand import ceiling, used_preallocation
from schemas.metrics import Strain
from schemas.performance import PerfEvent

NEEDLESS_S: Final = 5.0
"""A memory raise was needless if the usage stays steady and below the earlier limit for this long."""
GROWTH_KEPT_S: Final = 600.0
"""Growth is forgotten when it has paused for this long, plus three times as long as it had lasted."""
LIMITS_MAX: Final = 64


def record_growth(facts: Facts, record: Record, event: PerfEvent) -> Record:
    """The record after an event has shown that memory is short under the present limit."""
    used, limit, growth = used_by(event).memory, facts.limits[MEMORY_LIMIT], record.growth
    if growth is None or limit < growth.limits[-1]:
        growth = Growth(first_at=facts.now, first_mib=used, last_at=facts.now, last_mib=used, limits=(limit,))
    elif limit > growth.limits[-1] and used > growth.last_mib:
        growth = replace(growth, last_at=facts.now, last_mib=used, limits=(*growth.limits[-LIMITS_MAX:], limit))
    return replace(record, growth=growth)


def record_preallocated_growth(facts: Facts) -> Record:
    """The record after growth within preallocated or instant memory, where no event shows a leak in time.

    Otherwise, a leak is reported when the second raise runs short. This rule reports it at the same
    usage, or earlier if the workload's maximum is lower. With a baseline of 100 MiB and default settings, the
    second raise gives 400 MiB, so the leak is reported at 80 % of that, which is 320 MiB.
    """
    record, growth, policy = facts.record, facts.record.growth, facts.policy
    used = facts.usage.memory.since(facts.now - tuning.SETTLED_S) or 0
    if not facts.is_raised_ahead(MEMORY_LIMIT) or used <= (baseline := facts.account(MEMORY_LIMIT).baseline):
        return record
    last_limit = min(baseline * policy.factor ** (LEAK_AFTER - 1), ceiling(facts, MEMORY_LIMIT).limit)
    leak_from_mib = math.floor(last_limit * policy.memory_percent / 100)
    if growth is None or used * tuning.MARGIN < growth.last_mib:
        growth = Growth(first_at=facts.now, first_mib=used, last_at=facts.now, last_mib=used, limits=(used,))
    elif used >= growth.last_mib * tuning.MARGIN or growth.last_mib < leak_from_mib <= used:
        growth = replace(growth, last_at=facts.now, last_mib=used, limits=(*growth.limits[-LIMITS_MAX:], used))
    else:
        return record
    return replace(record, growth=replace(growth, leak_from_mib=leak_from_mib))


def on_trial(facts: Facts, record: Record, event: PerfEvent) -> Record:
    """The record with its memory raise on trial, unless something has proved the raise necessary."""
    account = record.accounts[MEMORY_LIMIT]
    grows = used_by(event).memory > GROWS_BY * (account.steady_usage_mib or math.inf)
    rereads = cache_is_short(event.strain or Strain())
    proven = memory_ran_out(facts, event) or facts.high_memory_is_short or grows or rereads
    trial_from = None if proven else facts.limits[MEMORY_LIMIT]
    return record.with_accounts(memory_limit=replace(account, on_trial_from=trial_from))


def end_trial(facts: Facts) -> Record:
    """The record in which a memory raise on trial is taken back, if it has proved needless."""
    record, account = facts.record, facts.record.accounts.get(MEMORY_LIMIT)
    if account is None or (before := account.on_trial_from) is None or account.given <= before:
        return record
    safe, since = facts.memory_for_peak(account.baseline), max(facts.usage.grew_at, record.ended_at)
    used = facts.usage.memory.since(facts.now - NEEDLESS_S)
    if used is None or safe is None or safe > before or facts.now - since < NEEDLESS_S:
        return record
    account = replace(account, need=before, with_spare=before, why="the raise was needless: its memory is steady")
    steady = account.steady_usage_mib or used
    return record.with_accounts(memory_limit=replace(account, on_trial_from=None, steady_usage_mib=steady))


def forget_growth(facts: Facts) -> Record:
    """The record without its history of growth, if the growth stopped long ago."""
    record, growth = facts.record, facts.record.growth
    if growth is not None and facts.now - growth.last_at > GROWTH_KEPT_S + 3 * (growth.last_at - growth.first_at):
        memory = record.accounts.get(MEMORY_LIMIT)
        # Unreported growth is kept while the workload needs more than its baseline, because it may be a slow leak.
        if growth.leaks or memory is None or _needed_limit(facts) <= memory.baseline:
            return replace(record, growth=None)
    return record


def _needed_limit(facts: Facts) -> int:
    """The memory limit without its unused preallocation."""
    account = facts.account(MEMORY_LIMIT)
    return used_preallocation(facts, MEMORY_LIMIT) if account.preallocated else account.given
