"""The rules for where an undisturbed limit drifts to. That place is its target, which the messages call `rest`.

1. A raise is divided by `factor` when the result has sufficed for `restore_after_s`, down to the target.
   `unused.py` says how that time adds up across runs.
2. A limit below its target gets free capacity, when nobody has asked for more for `CALM_S`. Lenders come first,
   and also get what the borrowers no longer use. The others follow by priority and name, and also get the unused
   preallocation of those that come after them.
3. A memory raise that holds what another's target lacks returns as soon as it is unused. That takes longer each
   time its peak comes back, because a peak cannot take memory while Podman is writing it.
"""

import math
from collections.abc import Mapping
from typing import Final

from components.node_agent.scheduler.permit import WORTHWHILE_SHARE, ContainerPermit, LimitRange
from components.node_agent.scheduler.rules.budget import Budget
from components.node_agent.scheduler.rules.cpu_rule import SMALLEST_CHANGE
from components.node_agent.scheduler.rules.room import (
    SUFFICIENT_SHARE,
    Holder,
    Offer,
    at_ease,
    is_preallocated,
    turn,
)
from components.node_agent.scheduler.rules.unused import UnusedTime

CALM_S: Final = 5.0
"""The raises of one peak follow each other faster, so nothing is handed out between two of them."""
FILLS_AT_ONCE: Final = 4
"""At most this many raises towards targets are open. An urgent action must not queue behind fifty others."""
FIRST_RETURN_S: Final = 0.5
PER_RELAPSE: Final = 4
"""Each relapse multiplies the time before an early return by this, which gives 2, 8, 32 and 128 s."""
RELAPSES_MAX: Final = 4
RELAPSES_KEPT_S: Final = 600.0


def usable_share(bounds: LimitRange) -> float:
    """Return how much of a limit may be used without an event, which would raise it again."""
    if bounds.short_percent is None:
        return 1.0
    return bounds.short_percent / 100 / (1 + WORTHWHILE_SHARE)


class SlowReturn:
    """Applies rule 1 to the CPU limit of one run. `memory_rule.step_back` applies it to memory."""

    def __init__(self, unused: UnusedTime) -> None:
        self._unused = unused
        self._limit = 0
        self._needed_at = -math.inf
        self._whole_step_needed_at = -math.inf
        """A remembered peak shortens a step, but may expire. So the wait for the whole step is timed as well."""

    def step_back(self, member: ContainerPermit, limit: int, busiest: float, now: float) -> int | None:
        """Return the lower limit that has sufficed for long enough, or None if there is none.

        `busiest` is the usage in the busiest period since the last call.
        """
        bounds = member.cpu
        lasting_target = bounds.target if bounds.target > bounds.peak else 0
        bottom = max(bounds.floor or bounds.lowest or limit, lasting_target)
        after_whole_step = _one_step_down(limit, member.factor, bottom)
        lower = _one_step_down(limit, member.factor, max(bottom, bounds.peak))
        share = min(SUFFICIENT_SHARE, usable_share(bounds))

        if limit != self._limit:
            self._limit = limit
            self._needed_at = now - self._unused.inherit(bounds, limit)
            self._whole_step_needed_at = self._needed_at
        if busiest > share * lower:
            self._needed_at = now
        if busiest > share * after_whole_step:
            self._whole_step_needed_at = now

        after_s = bounds.restore_after_s or math.inf
        unused_s = min(after_s, now - self._whole_step_needed_at)
        self._unused.count(limit, unused_s if after_whole_step < limit else 0, now)
        needed_at = self._whole_step_needed_at if lower == after_whole_step else self._needed_at
        return lower if now - needed_at >= after_s and lower < limit else None


def _one_step_down(limit: int, factor: float, bottom: int) -> int:
    lower = min(limit - SMALLEST_CHANGE, math.ceil(limit / factor))
    return bottom if lower < bottom + SMALLEST_CHANGE else lower


class EarlyReturn:
    """Applies rule 3 to one run. A relapse is a raise that follows an early return."""

    def __init__(self) -> None:
        self._relapses = 0
        self._returned_at = -math.inf
        self._has_returned = False

    def after_s(self, now: float) -> float:
        """Return for how long its raise must have been unused."""
        if now - self._returned_at > RELAPSES_KEPT_S:
            self._relapses = 0
            self._has_returned = False
        return float(FIRST_RETURN_S * PER_RELAPSE**self._relapses)

    def returned(self, now: float) -> None:
        """Note that it has given memory back early."""
        self._returned_at = now
        self._has_returned = True

    def raised(self) -> None:
        """Note that it has asked for memory."""
        if self._has_returned:
            self._relapses = min(RELAPSES_MAX, self._relapses + 1)
            self._has_returned = False


def below_target(budget: Budget) -> list[str]:
    """Return the containers that have less than their targets, in the order of rule 2."""
    lacking = [
        container_id
        for container_id, member in budget.members.items()
        if budget.allocated[container_id] < member.range(budget.name).target
    ]
    lacking.sort(
        key=lambda container_id: (not _has_lent(budget, container_id), turn(budget.members[container_id]))
    )
    return lacking


def offers(budget: Budget, taker: str, holders: Mapping[str, Holder]) -> list[Offer]:
    """Return who gives for the target of a container. Each keeps so much that it is not short again at once."""
    member = budget.members[taker]
    bounds = member.range(budget.name)
    is_only_for_peaks = bounds.target <= bounds.peak
    relaxed = at_ease(holders)
    result = []
    for container_id in sorted(relaxed, key=lambda container_id: turn(relaxed[container_id].member), reverse=True):
        holder = relaxed[container_id]
        has_later_preallocation = turn(holder.member) > turn(member) and is_preallocated(holder, budget.name)
        if (has_later_preallocation and not is_only_for_peaks) or _has_lent(budget, taker):
            result.append(Offer(container_id, holder.without_unused_raise))
    return result


def target_of(budget: Budget, container_id: str) -> int:
    """Return a container's target, as far as its pod or slice allows it."""
    bounds = budget.members[container_id].range(budget.name)
    # At the very limit of its pod, it would look like a member without a limit of its own.
    below_parents = [limit - 1 for _parent, limit in bounds.parents if limit is not None]
    return min([bounds.target, *below_parents])


def is_worth(limit: int, after: int, target: int) -> bool:
    """Return whether a raise towards a target is worth an action."""
    return after > limit and (after == target or after >= (1 + WORTHWHILE_SHARE) * limit)


def displacing(budget: Budget, lacking: str) -> list[str]:
    """Return the containers whose raises hold the capacity that is missing for another one's target."""
    full_parent = budget.capacity.room(lacking).parent
    own_turn = turn(budget.members[lacking])
    result = []
    for container_id, member in budget.members.items():
        bounds = member.range(budget.name)
        comes_first = bounds.target and turn(member) <= own_turn
        is_in_the_way = full_parent is None or full_parent in dict(bounds.parents)
        if is_in_the_way and not comes_first:
            result.append(container_id)
    return result


def _has_lent(budget: Budget, container_id: str) -> bool:
    floor = budget.members[container_id].range(budget.name).floor
    return floor is not None and budget.allocated[container_id] < floor
