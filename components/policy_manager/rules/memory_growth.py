"""The rules for memory usage that grows. Pure.

A raise that was made only because the usage approached the limit is on trial: it is taken back if the usage then
stays below the earlier limit.
"""

import math
from dataclasses import replace
from typing import Final

from components.common.measurement.signs import cache_is_short
from components.policy_manager.inputs.effect import used_by
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import MEMORY_LIMIT, Record
from components.policy_manager.measurement.usage import GROWS_BY
from components.policy_manager.rules.bottlenecks import memory_ran_out
from schemas.metrics import Strain
from schemas.performance import PerfEvent

NEEDLESS_S: Final = 5.0
"""A memory raise was needless if the usage stays steady and below the earlier limit for this long."""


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
