"""A workload's demand: the limit that it should have now if no other workload needed the capacity. Pure."""

import math
from enum import StrEnum
from typing import Final, NamedTuple

from components.common.first_run import default_memory_max
from components.common.measurement.threads import MEASURING_ERROR
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT, WEIGHT
from components.policy_manager.measurement import tuning
from components.policy_manager.rules.bottlenecks import is_crowded_out
from schemas.diagnosis import Bottleneck
from schemas.enums import CauseType
from schemas.limits import CPU, CPU_SHARES_MIN, KERNEL_CPU_SHARES, KINDS
from schemas.units import LARGEST_QUANTITY, MILLICORES_PER_CPU

BORROWS: Final = "it borrows the CPU that others leave idle"
_REQUEST_ENDED: Final = "the request has ended"
_TEMPORARY: Final = {CauseType.STARTUP_BOOST: "its start is over", CauseType.MODE: "the mode is over"}


class Demand(NamedTuple):
    """A limit, with the cause and the reason that an action for this limit would report."""

    limit: int
    cause: CauseType
    why: str


class Bound(StrEnum):
    """The kinds of ceilings, by their remedy. Prometheus has these words in a label."""

    MAX = "max"
    WEIGHT = "weight"
    HARDWARE = "hardware"
    THREADS = "threads"
    IDLE_CPU = "idle_cpu"
    """A background job gets only the CPU that others leave idle."""


_BOTTLENECKS: Final = {Bound.HARDWARE: Bottleneck.HARDWARE, Bound.THREADS: Bottleneck.THREADS}


class Ceiling(NamedTuple):
    """The highest limit that automatic scaling may set, and the reason for that bound."""

    limit: int
    why: str
    bound: Bound = Bound.MAX

    @property
    def bottleneck(self) -> Bottleneck:
        """The diagnosis for a workload that has reached it."""
        return _BOTTLENECKS.get(self.bound, Bottleneck.MAXIMUM)


def demand(facts: Facts, name: str) -> Demand:
    """The demand for one limit.

    It starts at the baseline, and each layer may replace the result of the one before.
    """
    found = _baseline(facts, name)
    for layer in (_needed, _spare, _in_use, _weight_by_priority, _boosted, _requested, _bounded, _safe, _yielding):
        found = layer(facts, name, found)
    return found


def baseline_in_mode(facts: Facts, name: str) -> int:
    """What a workload is guaranteed: its baseline or a request's floor, within the bounds of the vehicle mode."""
    return _bounded(facts, name, _requested(facts, name, _baseline(facts, name))).limit


def _baseline(facts: Facts, name: str) -> Demand:
    account = facts.account(name)
    if account.cause in _TEMPORARY and account.given != account.baseline:
        return Demand(account.baseline, account.cause, _TEMPORARY[account.cause])
    if name in facts.requested and not account.raised:
        return Demand(account.baseline, CauseType.RESTORE, _REQUEST_ENDED)
    return Demand(account.baseline, CauseType.RESTORE, account.why or "this is its baseline")


def _needed(facts: Facts, name: str, found: Demand) -> Demand:
    """Raise the demand to the need, which `control_law.py` keeps up to date."""
    account = facts.account(name)
    if account.need > max(found.limit, facts.limits[name]):
        return Demand(account.need, CauseType.PERF, account.why)
    return found._replace(limit=max(found.limit, account.need))


def _spare(facts: Facts, name: str, found: Demand) -> Demand:
    """Let the workload keep the spare that it has. A limit is never raised to regain spare."""
    return found._replace(limit=max(found.limit, min(facts.account(name).with_spare, facts.limits[name])))


def used_preallocation(facts: Facts, name: str) -> int:
    """The part of a preallocated limit that the workload's present usage needs; 0: its baseline is enough."""
    if not facts.is_preallocated(name) or (name == CPU_LIMIT and name in facts.episode.given_up):
        return 0
    if name == CPU_LIMIT:
        # A mean would lag behind the beginning of a peak, so the newest samples count too.
        newest = facts.cpu_use(tuning.SATURATED_S)
        used = round(max(facts.usage.cpu.use, newest.used if newest else 0)) if facts.sampled else 0
        need = (
            facts.limits[name] if facts.cpu_short else round(used * tuning.MARGIN * 100 / facts.policy.cpu_percent)
        )
    else:
        used = max(facts.usage.memory.since(facts.now - tuning.STALE_S) or 0, facts.usage.working_set)
        need = facts.memory_need(tuning.STALE_S) or 0
    return min(need, facts.limits[name]) if used > facts.account(name).baseline else 0


def protected_preallocation(facts: Facts, name: str) -> int:
    """The part of a preallocated limit that must not be taken back now.

    A workload whose memory grows fast keeps its whole memory limit. A decrease takes some time, during which the
    usage can come so close to the lower limit that the kernel kills the workload before it can be raised again.
    """
    if name == MEMORY_LIMIT and facts.fills_memory and facts.is_preallocated(name):
        return facts.limits[name]
    return used_preallocation(facts, name)


def _in_use(facts: Facts, name: str, found: Demand) -> Demand:
    """Preallocated capacity that the workload really uses becomes demand, and ranks like any other need."""
    used = protected_preallocation(facts, name)
    return (
        found._replace(limit=used, why="it uses this much of its preallocation") if used > found.limit else found
    )


def _weight_by_priority(facts: Facts, name: str, found: Demand) -> Demand:
    """Raise a service's weight before it has to wait for a processor, if that is sure to happen."""
    if name != WEIGHT or found.limit >= (weight := ceiling(facts, name).limit):
        return found
    return Demand(weight, CauseType.PERF, why) if (why := _why_it_would_wait(facts)) else found


def _why_it_would_wait(facts: Facts) -> str:
    """Who would take the processors from a service that keeps its weight; empty: nobody."""
    if facts.rival is not None:
        return f"it shares its processors with {facts.rival}, which has another priority"
    if not (facts.service and facts.was_raised) or facts.episode.given_up:
        return ""
    if facts.usage.cpu.use > facts.baseline(CPU_LIMIT) and (peer := facts.peer_needing_weight()):
        return f"it must not weigh less than {peer}, whose peak overlaps its own"
    if facts.record.search and facts.node_moves_cpu and is_crowded_out(facts, limit := facts.limits[CPU_LIMIT]):
        return f"containers without a CPU limit leave it less than its {CPU.show(limit)} CPU"
    return ""


def _boosted(facts: Facts, name: str, found: Demand) -> Demand:
    startup = facts.policy.startup
    if name == CPU_LIMIT and facts.boosted and startup is not None and startup.cpu > found.limit:
        return Demand(startup.cpu, CauseType.STARTUP_BOOST, "it is starting")
    return found


def _requested(facts: Facts, name: str, found: Demand) -> Demand:
    if (floor := facts.floors.get(name)) is None or floor.least < found.limit:
        return found
    return Demand(floor.least, CauseType.RESTORE, f"it is on request until {floor.ending}")


def _bounded(facts: Facts, name: str, found: Demand) -> Demand:
    """Keep the demand below its ceiling. In a vehicle mode, also raise it to the mode's minimum."""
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
    """Keep a memory limit above what the workload has used. Even a mode must not cause an OOM kill."""
    if name != MEMORY_LIMIT:
        return found
    limit = facts.limits[name]
    safe = min(limit, facts.safe_memory(facts.account(name).baseline) or limit)
    if safe <= found.limit:
        return found
    # ResourceManager refuses any target above the maximum, even a decrease. Such a limit stays as it is.
    stays = safe > (facts.policy.max.memory_limit or safe)
    why = f"it has taken up to {facts.memory_peak or limit}Mi"
    if name in facts.requested:
        why = f"{found.why}; its memory returns when it is no longer used"
    return found._replace(limit=limit if stays else safe, why=why)


def _yielding(facts: Facts, name: str, found: Demand) -> Demand:
    """Give a background job the lowest weight."""
    if name == WEIGHT and facts.yields:
        return Demand(CPU_SHARES_MIN, CauseType.LEND, "background work yields to everybody")
    return found


def ceiling(facts: Facts, name: str) -> Ceiling:
    """The highest limit that automatic scaling may set, and the reason for that bound.

    If a container was created with more than its policy's `max`, it keeps that limit. Only a mode lowers it.
    """
    policy, baseline, limit, show = (
        facts.policy,
        facts.account(name).baseline,
        facts.limits[name],
        KINDS[name].show,
    )
    bounds = [Ceiling(LARGEST_QUANTITY, "")]
    if name == WEIGHT:
        highest, why = min((policy.max_shares, ""), facts.possible.get(WEIGHT, (LARGEST_QUANTITY, "")))
        weight = weight_for(policy.priority, highest, facts.default_weight)
        why = f"the maximum weight for priority {policy.priority} is {weight}{why and f', because {why}'}"
        return Ceiling(max(weight, baseline), why, Bound.WEIGHT)
    if (most := policy.max.number(name)) is not None:
        untouched = policy.mode is None and limit == baseline
        bounds.append(Ceiling(max(most, baseline) if untouched else most, f"its maximum is {show(most)}"))
    elif name == MEMORY_LIMIT and (most := default_memory_max(policy, baseline)) is not None:
        why = f"its maximum is {show(most)}, {policy.max_memory_factor:g} × its baseline (max_memory_factor)"
        bounds.append(Ceiling(max(most, limit), why))
    if name in facts.possible:
        most, why = facts.possible[name]
        bounds.append(Ceiling(max(most, baseline), why, Bound.HARDWARE))
    if name == CPU_LIMIT and facts.starved and not facts.service:
        bounds.append(Ceiling(baseline, "it is a background job on a busy node", Bound.IDLE_CPU))
    if name == CPU_LIMIT and facts.policy_at_risk:
        boost = policy.startup.cpu if policy.startup and facts.boosted else 0
        most = max(baseline, policy.min.cpu_limit or 0, boost)
        bounds.append(Ceiling(most, "it is a background job without a `max` beside a Pullpiri Policy"))
    if name == CPU_LIMIT and (threads := facts.usage.cpu.threads) and not facts.boosted:
        most = threads * MILLICORES_PER_CPU
        # The number is an estimate. Under a low limit, it can be less than the program has.
        busy = "one thread" if threads == 1 else f"{threads} threads"
        why = f"it seems to keep {busy} busy, which can use only {show(most)}"
        # A remembered peak proves that the program can use more, even if its start has a single thread.
        least = max(baseline, policy.min.cpu_limit or 0, facts.peak_need)
        least = max(least, limit) if limit > most and _may_need_more_than(facts, threads) else least
        bounds.append(Ceiling(max(most, least), why, Bound.THREADS))
    lowest = min(bounds, key=lambda bound: bound.limit)
    if name not in facts.floors:
        return lowest
    # A request is a manual action, so only a `max` bounds it.
    requested = min(facts.floors[name].least, policy.max.number(name) or LARGEST_QUANTITY)
    return lowest._replace(limit=max(lowest.limit, requested))


def _may_need_more_than(facts: Facts, threads: int) -> bool:
    """Whether a service keeps a limit above one CPU for each of so many threads.

    That number is only an estimate until the service has left the rest unused without waiting for a processor.
    A runtime such as Go's takes a second to start more threads under a higher limit.
    """
    if facts.node_moves_cpu and not facts.late:
        return True  # the watcher would repeat a raise that has kept the service in time, at the next burst
    last, is_counted = facts.cpu_use(tuning.SETTLED_S), facts.usage.cpu.busy_threads in (None, threads)
    is_proved = last and is_counted and last.used <= threads * MILLICORES_PER_CPU * MEASURING_ERROR
    return facts.service and (facts.cpu_short or not is_proved)


def weight_for(priority: int, max_shares: int, default: int = KERNEL_CPU_SHARES) -> int:
    """The raised weight of a priority, between the node's `default` weight and `max_shares`.

    With 1024 and 8192, that is 2048 for priority 0, 4096 for priority 50, and 8192 for priority 100.
    """
    return min(max_shares, round(default * math.pow(max_shares / default, (priority + 50) / 150)))
