"""What a workload should have now if its node were empty. Pure."""

import math
from typing import Final, NamedTuple

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT
from components.policy_manager.measurement import tuning
from schemas.diagnosis import Bottleneck
from schemas.enums import CauseType
from schemas.limits import CPU_SHARES_MIN, KERNEL_CPU_SHARES, KINDS
from schemas.units import LARGEST_QUANTITY, MILLICORES_PER_CPU

BORROWS: Final = "it borrows the CPU that others leave idle"
_TEMPORARY: Final = {CauseType.STARTUP_BOOST: "its start is over", CauseType.MODE: "the mode is over"}


class Demand(NamedTuple):
    """A limit, with the cause and the reason that an action for it names."""

    limit: int
    cause: CauseType
    why: str


class Ceiling(NamedTuple):
    """The most that automatic scaling gives, and why."""

    limit: int
    why: str
    bottleneck: Bottleneck = Bottleneck.MAXIMUM


def demand(facts: Facts, name: str) -> Demand:
    """The demand for one limit. Each layer may replace the one before."""
    found = _baseline(facts, name)
    for layer in (_needed, _spare, _in_use, _weight_by_priority, _boosted, _bounded, _safe, _yielding):
        found = layer(facts, name, found)
    return found


def baseline_in_mode(facts: Facts, name: str) -> int:
    """Its own limit, within the bounds of the mode."""
    return _bounded(facts, name, _baseline(facts, name)).limit


def _baseline(facts: Facts, name: str) -> Demand:
    account = facts.account(name)
    if account.cause in _TEMPORARY and account.given != account.baseline:
        return Demand(account.baseline, account.cause, _TEMPORARY[account.cause])
    return Demand(account.baseline, CauseType.RESTORE, account.why or "these are its own limits")


def _needed(facts: Facts, name: str, found: Demand) -> Demand:
    """The need, which `law.py` keeps up to date."""
    account = facts.account(name)
    if account.need > max(found.limit, facts.limits[name]):
        return Demand(account.need, CauseType.PERF, account.why)
    return found._replace(limit=max(found.limit, account.need))


def _spare(facts: Facts, name: str, found: Demand) -> Demand:
    """Spare is kept, but never asked for."""
    return found._replace(limit=max(found.limit, min(facts.account(name).with_spare, facts.limits[name])))


def used_preallocation(facts: Facts, name: str) -> int:
    """The part of a preallocated limit that the workload's present usage needs; 0: its baseline is enough."""
    if not facts.is_preallocated(name) or (name == CPU_LIMIT and name in facts.episode.given_up):
        return 0
    if name == CPU_LIMIT:
        used = round(facts.usage.cpu.use) if facts.sampled else 0
        need = facts.limits[name] if facts.saturated else round(used * tuning.MARGIN)
    else:
        used = max(facts.usage.memory.since(facts.now - tuning.STALE_S) or 0, facts.usage.working_set)
        need = facts.memory_need(tuning.STALE_S) or 0
    return min(need, facts.limits[name]) if used > facts.account(name).baseline else 0


def _in_use(facts: Facts, name: str, found: Demand) -> Demand:
    """Preallocated capacity that is in use ranks as any other need."""
    used = used_preallocation(facts, name)
    return (
        found._replace(limit=used, why="it uses this much of its preallocation") if used > found.limit else found
    )


def _weight_by_priority(facts: Facts, name: str, found: Demand) -> Demand:
    """A lower priority never ends with the higher weight."""
    if name != WEIGHT or facts.outweighed_by is None or found.limit >= (weight := ceiling(facts, name).limit):
        return found
    return Demand(weight, CauseType.PERF, f"{facts.outweighed_by}, of a lower priority, gets more weight")


def _boosted(facts: Facts, name: str, found: Demand) -> Demand:
    startup = facts.policy.startup
    if name == CPU_LIMIT and facts.boosted and startup is not None and startup.cpu > found.limit:
        return Demand(startup.cpu, CauseType.STARTUP_BOOST, "it is starting")
    return found


def _bounded(facts: Facts, name: str, found: Demand) -> Demand:
    policy, (most, why, _) = facts.policy, ceiling(facts, name)
    least = min(policy.min.number(name) or 0, facts.possible.get(name, (LARGEST_QUANTITY, ""))[0])
    if policy.mode is not None and found.limit < least:
        return Demand(least, CauseType.MODE, f"the minimum in the mode {policy.mode}")
    if found.limit <= most:
        return found
    if policy.mode is not None and most == policy.max.number(name) and most <= facts.limits[name]:
        return Demand(most, CauseType.MODE, f"the maximum in the mode {policy.mode}")
    return Demand(most, found.cause, f"{found.why}; {why}")


def _safe(facts: Facts, name: str, found: Demand) -> Demand:
    """Memory cannot be taken from a process, not even by a mode."""
    if name != MEMORY_LIMIT:
        return found
    limit = facts.limits[name]
    safe = min(limit, facts.safe_memory(facts.account(name).baseline) or limit)
    if safe <= found.limit:
        return found
    # ResourceManager grants nothing above the maximum, not even a fall.
    stays = safe > (facts.policy.max.memory_limit or safe)
    return found._replace(limit=limit if stays else safe, why=f"it has taken up to {facts.memory_peak or limit}Mi")


def _yielding(facts: Facts, name: str, found: Demand) -> Demand:
    if name == WEIGHT and facts.yields:
        return Demand(CPU_SHARES_MIN, CauseType.LEND, "background work yields to everybody")
    return found


def ceiling(facts: Facts, name: str) -> Ceiling:
    """The most that automatic scaling gives, and why. Only a mode cuts a limit that piriscale has not touched."""
    policy, baseline, limit, show = (
        facts.policy,
        facts.account(name).baseline,
        facts.limits[name],
        KINDS[name].show,
    )
    bounds = [Ceiling(LARGEST_QUANTITY, "")]
    if name == WEIGHT:
        weight = weight_for(policy.priority, policy.max_shares, facts.default_weight)
        return Ceiling(max(weight, baseline), f"the maximum weight for priority {policy.priority} is {weight}")
    if (most := policy.max.number(name)) is not None:
        spared = policy.mode is None and limit == baseline
        bounds.append(Ceiling(max(most, baseline) if spared else most, f"its maximum is {show(most)}"))
    elif name == MEMORY_LIMIT and policy.max_memory_factor is not None:
        most = math.floor(baseline * policy.max_memory_factor)
        why = f"its maximum is {show(most)}, {policy.max_memory_factor:g} × its own memory (max_memory_factor)"
        bounds.append(Ceiling(max(most, limit), why))
    if name in facts.possible:
        most, why = facts.possible[name]
        bounds.append(Ceiling(max(most, baseline), why, Bottleneck.HARDWARE))
    if name == CPU_LIMIT and (threads := facts.usage.cpu.threads) and not facts.boosted:
        most = threads * MILLICORES_PER_CPU
        why = f"its {'one busy thread' if threads == 1 else f'{threads} busy threads'} can use only {show(most)}"
        # A remembered peak proves that the program can use more, even if its start has a single thread.
        least = max(baseline, policy.min.cpu_limit or 0, facts.peak_need)
        bounds.append(Ceiling(max(most, least), why, Bottleneck.THREADS))
    return min(bounds, key=lambda one: one.limit)


def weight_for(priority: int, max_shares: int, default: int = KERNEL_CPU_SHARES) -> int:
    """The raised weight of a priority, between the node's `default` weight and `max_shares`.

    With 1024 and 8192, that is 2048 for priority 0, 4096 for priority 50, and 8192 for priority 100.
    """
    return min(max_shares, round(default * math.pow(max_shares / default, (priority + 50) / 150)))
