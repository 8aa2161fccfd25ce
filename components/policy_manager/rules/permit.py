"""Computes a workload's entry in the permit: the range within which the node's watcher may move its limits."""

import math
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.record import CPU_LIMIT, MEMORY_LIMIT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.rules import lending
from components.policy_manager.rules.degradation import maximum_is_open
from components.policy_manager.rules.ranges import (
    announced_limit,
    baseline_in_mode,
    ceiling,
    floor,
    preallocation_target,
    why_not_preallocated,
)
from components.policy_manager.rules.standing import standing_of
from schemas.limits import KINDS, Limits
from schemas.messages.instant import CpuBounds, InstantBounds, MemoryBounds
from schemas.proposals import FLOOR_RANK, NeedKind
from schemas.units import LARGEST_QUANTITY

MEMORY_STEP: Final = 16
"""A bound that follows the memory usage is rounded up to this, because each change costs a permit."""
AFTER_START_S: Final = 15.0
"""For this long after a start, a CPU raise returns quickly, because what the start has taken is no peak."""
QUICK_RETURN_S: Final = 2.0
"""In that time, a raise steps back when it has been unused for this long."""


class RoomRequest(NamedTuple):
    """A raise for which the node is asked to make room."""

    limit: int
    kind: NeedKind | None


def bounds(
    workload: Workload, facts: Facts, asks: Mapping[str, RoomRequest], *, may_write: bool
) -> InstantBounds | None:
    """Return what the node may do with a running workload, or None if it may do nothing.

    `may_write` is false if the agent has said that it cannot write the memory limit.
    """
    policy = facts.policy
    is_left_alone = policy.observe or facts.paused is not None or facts.episode.gave_up.spins
    only_proposes = is_left_alone or not policy.instant
    is_open = {
        CPU_LIMIT: not is_left_alone
        and maximum_is_open(
            facts, throttling_is_enough=workload.throttling_is_enough, awaits_room=workload.awaits_room
        ),
        MEMORY_LIMIT: not is_left_alone and workload.watches_memory,
    }
    maxima = {}
    ranges = {}
    for name in (CPU_LIMIT, MEMORY_LIMIT):
        if name not in facts.limits:
            continue
        if is_open[name]:
            maximum = ceiling(facts, name).limit
            if maximum > min(facts.limits[name], facts.baseline_once_raised(name)):
                maxima[name] = maximum
        if _takes_part(workload, facts, name, may_rise=name in maxima or name in asks):
            ranges[name] = _range(workload, facts, name, asks.get(name)) | _unused_time(facts, name)
    if not ranges:
        return None

    cpu = cpu_floor = memory = None
    if CPU_LIMIT in ranges:
        cpu_floor = ranges[CPU_LIMIT].pop("floor")
        cpu = _cpu_bounds(workload, facts, ranges[CPU_LIMIT])
    if MEMORY_LIMIT in ranges:
        watcher_writes = MEMORY_LIMIT in maxima and may_write and not only_proposes
        memory = _memory_bounds(facts, ranges[MEMORY_LIMIT], watcher_writes=watcher_writes)
    return InstantBounds(
        workload_id=facts.name,
        runtime_id=workload.report.runtime_id if workload.report else "",
        most=Limits.model_validate(maxima),
        least_cpu=cpu_floor,
        cpu=cpu,
        memory=memory,
        factor=policy.factor,
        priority=policy.priority,
        proposes=only_proposes or None,
        observed=policy.observe or None,
    )


def comes_second(workload: Workload) -> bool:
    """Return whether a workload only shares a pod with a service that needs more CPU itself.

    Nobody has said that the service calls it, so the service's own shortage is the likelier cause of a delay.
    """
    service = workload.serves if workload.inferred else None
    if service is None or (mark := service.record.marks.get(CPU_LIMIT)) is None:
        return False
    return bool(mark.need) or service.is_raised(CPU_LIMIT)


def resting_target(workload: Workload, facts: Facts, name: str) -> int | None:
    """Return the limit that a workload gets from free capacity without any need, or None if that is its floor."""
    limit = facts.limits[name]
    floor_limit = floor(facts, name).limit
    refused = workload.refusals.get(name)
    if facts.paused is not None or facts.policy.observe or name in facts.episode.given_up:
        return None
    target = 0
    if lending.is_idle_lender(facts, name) and limit < floor_limit:
        target = floor_limit
    if name in facts.preallocates and not why_not_preallocated(facts, name):
        target = preallocation_target(facts, name)
    # A service that is raised at the moment of need gets its peak need back only for a new container.
    elif name == CPU_LIMIT and facts.peak_need and not (facts.policy.instant and facts.mark(name).cause):
        target = max(target, min(facts.peak_need, ceiling(facts, name).limit))
    if refused and facts.now < refused.retry_at:
        target = min(target, limit)
    return target or None


def _takes_part(workload: Workload, facts: Facts, name: str, *, may_rise: bool) -> bool:
    """Return whether the node may have to move a limit, so that the permit must have a range for it."""
    if workload.labels and name in workload.labels.frozen_limits:
        return False
    if may_rise or facts.policy.observe:
        return may_rise
    if name == CPU_LIMIT and facts.has_loan:
        return facts.paused is None
    has_extra = KINDS[name].exceeds(facts.limits[name], baseline_in_mode(facts, name))
    # A workload that has given its raise keeps its rank, or the permit would change with each move.
    has_given = name == CPU_LIMIT and facts.mark(name).earned > 0 and facts.paused is None
    return bool(has_extra or has_given or resting_target(workload, facts, name) or lending.lowest(facts, name))


def _range(workload: Workload, facts: Facts, name: str, ask: RoomRequest | None) -> dict[str, Any]:
    """Return the fields of a `Range`, and the `floor` down to which anybody may take what is unused.

    A start-up boost is no part of that floor, so it yields like any other raise.
    """
    floor_limit = baseline_in_mode(facts, name)
    policy = facts.policy
    fields: dict[str, Any] = {"floor": floor_limit, "rest": resting_target(workload, facts, name)}
    if (at_least := policy.min.number(name) or 0) > floor_limit:
        fields["at_least"] = at_least
    if name == MEMORY_LIMIT and facts.high_memory_is_short:
        fields["short_percent"] = policy.memory_percent
    elif name == CPU_LIMIT and "cpu_percent" in policy.model_fields_set:
        fields["short_percent"] = policy.cpu_percent
    if ask:
        fields |= {"need": ask.limit, "need_kind": ask.kind}
    if announced := announced_limit(facts, name):
        fields["announced"] = announced
    if policy.observe:
        return fields | {"floor": None}
    if lent_down_to := lending.lowest(facts, name):
        fields |= {"lowest": lent_down_to, "lowest_for": policy.priority}
    keeps_raise = not policy.reclaim or facts.paused is not None
    if keeps_raise and not (name == CPU_LIMIT and facts.has_loan):
        is_preallocated = facts.has_preallocation(name) and not facts.is_raised(name)
        is_lent = lent_down_to and facts.limits[name] <= floor_limit
        is_only_announced = facts.is_raised_for_announcement(name) and not facts.is_raised(name)
        if not (is_preallocated or is_lent or is_only_announced):
            # The raise gives way only when another workload needs its own floor.
            fields |= {"floor": None, "lowest": floor_limit, "lowest_for": FLOOR_RANK}
    return fields


def _unused_time(facts: Facts, name: str) -> dict[str, Any]:
    """Return the fields of a `Range` that let a new run go on with the wait of the earlier ones."""
    unused = facts.unused(name)
    return {"unused_s": unused.seconds, "unused_limit": unused.limit} if unused else {}


def _cpu_bounds(workload: Workload, facts: Facts, fields: dict[str, Any]) -> CpuBounds:
    if facts.has_loan and not facts.policy.observe:
        return CpuBounds(job=True, most_borrowed=ceiling(facts, CPU_LIMIT).limit)
    return CpuBounds(
        job=comes_second(workload) or not facts.service,
        standing=standing_of(workload),
        peak=max(facts.peak_need, announced_limit(facts, CPU_LIMIT)) or None,
        restore_after_s=returns_after_s(facts, CPU_LIMIT),
        **fields,
    )


def returns_after_s(facts: Facts, name: str) -> float | None:
    """Return for how long a raise must be unused before it steps back, or None if it stays.

    An action's raise stays while it awaits its verdict, and while a late workload is better for it. Any raise
    stays while a peak is announced.
    """
    episode = facts.record.episode
    policy = facts.policy
    if facts.paused is not None or policy.observe or facts.announced(name):
        return None
    if name == MEMORY_LIMIT:
        is_preallocated = facts.limits[name] <= preallocation_target(facts, name)
        was_raised_by_action = facts.mark(name).instant_at is None and facts.is_raised(name)
        if is_preallocated or (episode and was_raised_by_action):
            return None
        return policy.restore_after_s
    if facts.boosted or (episode and (episode.steps or episode.judged)):
        return None
    if facts.now - facts.record.start_ended_at < AFTER_START_S:
        return QUICK_RETURN_S
    after_s = facts.headroom_s if facts.service else (policy.restore_after_s or math.inf)
    return after_s if after_s < math.inf else None


def _memory_bounds(facts: Facts, fields: dict[str, Any], *, watcher_writes: bool) -> MemoryBounds:
    """Adjust the fields of a range for memory, which must never fall below what the workload uses.

    `watcher_writes` says that the watcher raises this limit by itself, at the moment of need.
    """
    mark = facts.mark(MEMORY_LIMIT)
    limit = facts.limits[MEMORY_LIMIT]
    policy = facts.policy
    baseline = max(floor(facts, MEMORY_LIMIT).limit, facts.baseline(MEMORY_LIMIT))
    by_action = mark.instant_at is None and limit > baseline
    if fields["floor"]:
        if watcher_writes:
            kept = facts.baseline_once_raised(MEMORY_LIMIT)
        else:
            # The watcher could not give this memory back in time, so the known peaks must fit.
            kept = _rounded(facts.memory_for_peak(baseline, this_run=True), baseline, limit)
        fields["floor"] = max(baseline, kept)
        protected = protected_memory(facts)
        if protected > fields["floor"]:
            # Only a higher priority may take what is unused of the protected memory.
            safe = _rounded(facts.safe_memory(baseline, this_run=True), baseline, limit)
            fields["lowest"] = max(fields["floor"], safe)
            fields["lowest_for"] = policy.priority + 1
            fields["floor"] = min(protected, LARGEST_QUANTITY)
    elif fields.get("lowest"):
        fields["lowest"] = max(fields["lowest"], _rounded(facts.safe_memory(baseline), baseline, limit))
    stays = MEMORY_LIMIT in facts.preallocates or policy.restore_after_s is None
    if by_action and not stays:
        # An action's raise steps back only as far as the known peaks and the page cache allow.
        fields["rest"] = min(limit, max(facts.memory_for_peak(baseline) or limit, facts.usage.cache_need))
    has_more = by_action or (fields["floor"] or 0) > max(baseline, facts.baseline_once_raised(MEMORY_LIMIT))
    return MemoryBounds(
        restore_after_s=returns_after_s(facts, MEMORY_LIMIT),
        baseline=baseline if has_more and not stays else None,
        **fields,
    )


def protected_memory(facts: Facts) -> int:
    """Return the memory limit in MiB that a workload keeps even if it seems unused, or 0.

    That is the page cache of a late service, or the room that an explicit `memory_percent` asks for.
    """
    mark = facts.mark(MEMORY_LIMIT)
    earned = min(mark.earned, facts.limits[MEMORY_LIMIT])
    # A raise after a kill is not protected. If a restarted container kept it unused, a neighbour would be killed.
    is_recent = facts.record.episode is not None and mark.instant_at is None and not facts.record.killed_at_mib
    if is_recent and (mark.urgent or facts.high_memory_is_short):
        return earned
    return min(facts.usage.cache_need, earned) if mark.urgent else 0


def _rounded(mib: int | None, baseline: int, limit: int) -> int:
    """Round up a memory bound that follows the usage. If the usage is not known, the bound is the limit."""
    if mib is None:
        return limit
    if mib <= baseline:
        return baseline
    return min(limit, math.ceil(mib / MEMORY_STEP) * MEMORY_STEP)
