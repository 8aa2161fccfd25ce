"""Spare is what a workload holds above its need. If nobody asks for it, it goes after `restore_after_s`. Pure."""

import math
from dataclasses import replace
from typing import Final

from components.policy_manager import tuning
from components.policy_manager.facts import Facts
from components.policy_manager.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT, Record

WEIGHT_AFTER_S: Final = 60.0
"""A weight returns after this long even if `restore_after_s` is "never": nobody could take it back otherwise."""


def release(facts: Facts) -> Record:
    """After an episode, raised memory and weight are spare. Memory that is in use is a floor anyway."""
    record = facts.record
    if record.episode is not None or facts.now - max(record.recovered_at, record.held_since) < tuning.CALM_S:
        return record
    for name, account in facts.record.accounts.items():
        if name != CPU_LIMIT and account.baseline < account.need <= account.given:
            released = account.with_need(account.baseline, "it needed this lately", has=account.given)
            record = record.with_accounts(**{name: released})
    return record


def step_back(facts: Facts) -> Record:
    """One step towards the baseline after a time of health: by the factor at most, as far as its use allows."""
    record, policy = facts.record, facts.policy
    held_s = facts.now - max(record.recovered_at, record.held_since)
    for name, account in facts.record.accounts.items() if record.episode is None else ():
        wait_s = policy.restore_after_s or (WEIGHT_AFTER_S if name == WEIGHT else math.inf)
        if (
            account.with_spare <= account.baseline
            or held_s < wait_s
            or (needed := _peak_need(facts, name, wait_s)) is None
        ):
            continue
        has = min(account.with_spare, account.given)
        lower = max(account.baseline, needed, 0 if name == WEIGHT else math.ceil(has / policy.factor))
        if lower == account.baseline or lower <= has * (1 - tuning.DEADBAND):
            stepped = replace(account, with_spare=lower, why=f"it was healthy for {wait_s:g} s")
            record = replace(record.with_accounts(**{name: stepped}), held_since=facts.now)
    return record


def _peak_need(facts: Facts, name: str, over_s: float) -> int | None:
    """The most that the workload has lately needed of a limit; None: not known."""
    if name == CPU_LIMIT:
        # The first seconds of the wait may still hold the queue of the episode.
        return facts.usage.cpu.peak_needs.since(facts.now - max(over_s - tuning.CALM_S, tuning.CALM_S))
    if name != MEMORY_LIMIT:
        return 0
    peak, safe = facts.usage.memory.since(facts.now - over_s), facts.safe_memory(facts.account(name).baseline)
    if peak is None or safe is None:
        return None
    return max(
        safe, facts.usage.cache_need, int(peak * (1 + tuning.DEADBAND) * 100 / facts.policy.memory_percent) + 1
    )
