"""What brings the need for CPU to rest: a deadband, and a memory of falls that proved wrong. Pure."""

from dataclasses import replace

from components.policy_manager import tuning
from components.policy_manager.facts import Facts
from components.policy_manager.record import CPU_LIMIT, Falls


def damped(facts: Facts, estimate: int) -> int:
    """The need that an estimate leads to. A fall waits until the use has levelled off, unless others are late."""
    account, falls = facts.account(CPU_LIMIT), _valid_falls(facts)
    if estimate < account.need and not facts.keeps_others_late:
        ended = not falls.pauses and _peak(facts, 2 * tuning.CALM_S) < account.need / 2
        if falls.wrong >= tuning.WRONG_FALLS and not ended:
            dropped = _peak(facts) <= account.need * (1 - tuning.CLEAR_DROP)
            peak = _peak(facts, tuning.PEAKS_S if dropped else tuning.FALL_HOLDS_S)
            estimate = min(account.need, max(estimate, peak))
        elif estimate > account.baseline and facts.usage.cpu.falling:
            return account.need
    changed = abs(estimate - account.need) >= tuning.DEADBAND * account.need
    return max(account.baseline, estimate if changed else account.need)


def rise_shows_uneven_load(facts: Facts) -> bool:
    """Whether the load counts as uneven if the need rises now."""
    return falls_after(facts, facts.account(CPU_LIMIT).need + 1).wrong >= tuning.WRONG_FALLS


def falls_after(facts: Facts, need: int) -> Falls:
    """The record of falls once the workload has this need. A rise proves the fall before it wrong."""
    falls, before = _valid_falls(facts), facts.account(CPU_LIMIT).need
    if need < before:
        return replace(falls, came_from=falls.came_from or _peak(facts), at=facts.now)
    if need == before or not falls.came_from:
        return falls
    return Falls(
        wrong=min(falls.wrong + 1, tuning.WRONG_FALLS), pauses=falls.pauses or before <= falls.came_from / 2
    )


def _valid_falls(facts: Facts) -> Falls:
    """The count begins anew when the peaks have halved since the last fall, or that of an even load has held."""
    falls = facts.record.falls
    held = falls.wrong < tuning.WRONG_FALLS and facts.now - falls.at > tuning.FALL_HOLDS_S
    right = held or _peak(facts) < falls.came_from / 2
    return Falls() if falls.came_from and right else falls


def _peak(facts: Facts, over_s: float = tuning.PEAKS_S) -> int:
    return facts.usage.cpu.peak_needs.since(facts.now - over_s) or 0
