"""Spare is what a workload holds above its need. If nobody asks for it, it goes after `restore_after_s`. Pure."""

import math
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT, Record
from components.policy_manager.measurement import tuning
from schemas.enums import WorkloadClass
from schemas.limits import KINDS

WEIGHT_AFTER_S: Final = 60.0
"""A weight returns after this long even if `restore_after_s` is "never": nobody could take it back otherwise."""


def release(facts: Facts) -> Record:
    """After an episode, raised memory and weight are spare. Memory that is in use is a floor anyway."""
    record = facts.record
    if record.episode is not None or facts.now - max(record.recovered_at, record.held_since) < tuning.SETTLED_S:
        return record
    for name, account in facts.record.accounts.items():
        if name != CPU_LIMIT and account.baseline < account.need <= account.given:
            released = account.with_need(account.baseline, "it needed this lately", has=account.given)
            record = record.with_accounts(**{name: released})
    return record


def step_back(facts: Facts) -> Record:
    """One step towards the baseline after a time of health: by the factor at most, as far as its use allows."""
    record = facts.record
    held_s = facts.now - max(record.recovered_at, record.held_since)
    for name, account in facts.record.accounts.items():
        # A camera that is switched off stays late, but not for lack of CPU.
        wanting = record.search or (record.episode and facts.cpu_short) if name == CPU_LIMIT else record.episode
        if wanting or account.with_spare <= account.baseline or held_s < (wait_s := _wait_s(facts, name)):
            continue
        has, needed = min(account.with_spare, account.given), _peak_need(facts, name, wait_s)
        if needed is None or needed > max(account.baseline, has * (1 - tuning.DEADBAND)):
            continue
        lower = max(
            account.baseline, needed, 0 if name == WEIGHT else min(has - 1, math.ceil(has / facts.policy.factor))
        )
        lower = account.baseline if KINDS[name].same(account.baseline, lower) else lower
        why = f"it {'did not use it' if record.episode else 'was healthy'} for {wait_s:g} s"
        stepped = replace(account, with_spare=lower, why=why)
        record = replace(record.with_accounts(**{name: stepped}), held_since=facts.now)
    return record


def _wait_s(facts: Facts, name: str) -> float:
    if name == CPU_LIMIT and facts.service:
        return facts.headroom_s
    if name == WEIGHT and facts.policy.workload_class is WorkloadClass.SERVICE:  # else it is late each minute
        return min(facts.headroom_s, tuning.HEADROOM_S)
    return facts.policy.restore_after_s or (WEIGHT_AFTER_S if name == WEIGHT else math.inf)


def _peak_need(facts: Facts, name: str, over_s: float) -> int | None:
    """The most that the workload has lately needed of a limit; None: not known."""
    if name == CPU_LIMIT:
        if facts.cpu_need is None:
            return None
        lately = (
            0 if facts.service else facts.usage.cpu.peak_needs.since(facts.now - over_s + tuning.SETTLED_S) or 0
        )
        return max(facts.account(name).need, round(lately / tuning.MARGIN))
    if name != MEMORY_LIMIT:
        return 0
    need, safe = facts.memory_need(over_s), facts.safe_memory(facts.account(name).baseline)
    return None if need is None or safe is None else max(safe, need)
