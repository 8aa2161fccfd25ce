"""Returns spare, which is the part of a limit above the workload's need. Pure.

Another workload can take spare at any time. If none does, the limit steps back towards its baseline after each
`restore_after_s`.
"""

import math
from dataclasses import replace
from typing import Final

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT, Record
from components.policy_manager.measurement import tuning
from schemas.enums import WorkloadClass
from schemas.limits import KINDS

WEIGHT_AFTER_S: Final = 60.0
"""A raised weight returns after this long even if `restore_after_s` is "never".

A weight takes no capacity, so no other workload's need would ever take it back.
"""


def release(facts: Facts) -> Record:
    """The record in which raised memory and a raised weight become spare, shortly after an episode has ended.

    This cannot cause an OOM kill, because `demand.py` never lowers a limit below the memory that is in use.
    """
    record = facts.record
    if record.episode is not None or facts.now - max(record.recovered_at, record.stepped_at) < tuning.SETTLED_S:
        return record
    for name, account in facts.record.accounts.items():
        if name != CPU_LIMIT and account.baseline < account.need <= account.given:
            released = account.with_need(account.baseline, "it needed this lately", has=account.given)
            record = record.with_accounts(**{name: released})
    return record


def step_back(facts: Facts) -> Record:
    """The record after one step towards the baseline, for each limit whose spare was not needed for long enough.

    A step divides the limit by at most `factor`, and stops at the recent need. With a baseline of 200m, an idle
    job goes from 800m to 400m, and one `restore_after_s` later to 200m. A weight returns in a single step.
    """
    record = facts.record
    unchanged_s = facts.now - max(record.recovered_at, record.stepped_at)
    for name, account in facts.record.accounts.items():
        if facts.is_left_to_node(name):
            continue
        still_short = _keeps_spare_cpu(facts) if name == CPU_LIMIT else record.episode
        # A service keeps its CPU for an hour, which may span many runs.
        unused_s = unchanged_s if name == CPU_LIMIT and facts.service else _healthy_s(facts)
        if still_short or account.with_spare <= account.baseline or unused_s < (wait_s := _wait_s(facts, name)):
            continue
        kept, needed = min(account.with_spare, account.given), _recent_need(facts, name, wait_s)
        if needed is None or needed > max(account.baseline, kept * (1 - tuning.DEADBAND)):
            continue
        lower = max(
            account.baseline, needed, 0 if name == WEIGHT else min(kept - 1, math.ceil(kept / facts.policy.factor))
        )
        lower = account.baseline if KINDS[name].same(account.baseline, lower) else lower
        why = f"it {'did not use it' if record.episode else 'was healthy'} for {wait_s:g} s"
        stepped = replace(account, with_spare=lower, why=why)
        record = replace(record.with_accounts(**{name: stepped}), stepped_at=facts.now)
    return record


def _keeps_spare_cpu(facts: Facts) -> bool:
    """Whether a workload is short of CPU, or is late and has raises that help it or still await their verdict.

    An episode alone does not keep spare CPU. For example, a service whose camera is switched off misses its frame
    rate for as long as that lasts, but is not short of CPU.
    """
    episode = facts.record.episode
    return bool(facts.record.search or (episode and (facts.cpu_short or episode.steps or episode.judged)))


def _healthy_s(facts: Facts) -> float:
    """For how long the present run has needed no raise. A container that does not run proves nothing."""
    return facts.now - max(facts.record.recovered_at, facts.record.stepped_at, facts.running_since)


def _wait_s(facts: Facts, name: str) -> float:
    """How long the spare of a limit must have been unused before each step back."""
    if name == CPU_LIMIT and facts.service:
        return facts.headroom_s
    if name == WEIGHT and facts.policy.workload_class is WorkloadClass.SERVICE:
        # If its weight returned after a minute, a service beside busy neighbours would be late once a minute.
        return min(facts.headroom_s, tuning.HEADROOM_S)
    return facts.policy.restore_after_s or (WEIGHT_AFTER_S if name == WEIGHT else math.inf)


def _recent_need(facts: Facts, name: str, over_s: float) -> int | None:
    """The most that the workload has needed of a limit in the last `over_s` seconds; None: not known."""
    if name == CPU_LIMIT:
        if facts.cpu_need is None:
            return None
        recent_peak = (
            0 if facts.service else facts.usage.cpu.peak_needs.since(facts.now - over_s + tuning.SETTLED_S) or 0
        )
        return max(facts.account(name).need, round(recent_peak / tuning.MARGIN))
    if name != MEMORY_LIMIT:
        return 0
    need, safe = facts.memory_need(over_s), facts.safe_memory(facts.account(name).baseline)
    return None if need is None or safe is None else max(safe, need)
