"""Where an undisturbed limit drifts to. Pure.

1. A raise is divided by `factor` when the result has sufficed for `restore_after_s`, down to the limit's `rest`.
2. A limit below its `rest` gets free capacity, when nobody has asked for more for `CALM_S`. Lenders come first,
   and also get what the borrowers no longer use. The others follow by priority and name, and also get the unused
   preallocation of those that come after them.
3. A memory raise that holds what another's `rest` lacks returns as soon as it is unused. That takes longer each
   time its peak comes back, because a peak cannot take memory while Podman is writing it.
"""

import math
from collections.abc import Iterator, Mapping
from typing import Final

from components.node_agent.watcher.law.budget import Budget
from components.node_agent.watcher.law.cpu_rule import SMALLEST_CHANGE
from components.node_agent.watcher.law.room import SUFFICES, Holder, Offer, at_ease, is_preallocated, turn
from components.node_agent.watcher.plan import CPU, WORTH, Member, Range, range_of

CALM_S: Final = 5.0
"""The raises of one peak follow each other faster, so nothing is handed out between two of them."""
FILLS_AT_ONCE: Final = 4
"""An urgent action must not queue behind fifty others."""
FIRST_RETURN_S: Final = 0.5
PER_RELAPSE, RELAPSES_MAX = 4, 4
"""Each relapse multiplies that time, which gives 2, 8, 32 and 128 s."""
RELAPSES_KEPT_S: Final = 600.0


def usable_share(own: Range) -> float:
    """How much of a limit may be used without an event, which would raise it again."""
    return own["short_percent"] / 100 / (1 + WORTH) if "short_percent" in own else 1.0


class SlowReturn:
    """Rule 1 for the CPU limit of one run. `MemoryRule` applies it to memory."""

    def __init__(self) -> None:
        self._limit, self._needed_at = 0, -math.inf

    def step_back(self, member: Member, limit: int, busiest: float, now: float) -> int | None:
        """The lower limit that has sufficed for long enough; None: there is none.

        `busiest` is the usage in the busiest period since the last call.
        """
        own = range_of(member, CPU)
        rest = max(member["least"].get(CPU) or own.get("lowest", limit), own.get("rest", 0), own.get("peak", 0))
        lower = max(rest, min(limit - SMALLEST_CHANGE, math.ceil(limit / member["factor"])))
        lower = rest if lower < rest + SMALLEST_CHANGE else lower
        if limit != self._limit or busiest > min(SUFFICES, usable_share(own)) * lower:
            self._limit, self._needed_at = limit, now
        return lower if lower < limit and now - self._needed_at >= own.get("restore_after_s", math.inf) else None


class EarlyReturn:
    """Rule 3 for one run."""

    def __init__(self) -> None:
        self._relapses, self._returned_at, self._has_returned = 0, -math.inf, False

    def after_s(self, now: float) -> float:
        """For how long its raise must have been unused."""
        if now - self._returned_at > RELAPSES_KEPT_S:
            self._relapses, self._has_returned = 0, False
        return float(FIRST_RETURN_S * PER_RELAPSE**self._relapses)

    def returned(self, now: float) -> None:
        """Note that it has given memory back early."""
        self._returned_at, self._has_returned = now, True

    def raised(self) -> None:
        """Note that it has got memory."""
        if self._has_returned:
            self._relapses, self._has_returned = min(RELAPSES_MAX, self._relapses + 1), False


def below_rest(budget: Budget) -> list[str]:
    """The containers that have less than their `rest`, in the order of rule 2."""
    name, members = budget.name, budget.members
    found = (key for key, one in members.items() if budget.allocated[key] < range_of(one, name).get("rest", 0))
    return sorted(found, key=lambda key: (not _has_lent(budget, key), turn(members[key])))


def offers(budget: Budget, taker: str, holders: Mapping[str, Holder]) -> Iterator[Offer]:
    """Who gives for the `rest` of a container. Each keeps so much that it is not short again at once."""
    name, own = budget.name, budget.members[taker]
    is_for_peaks = range_of(own, name)["rest"] <= range_of(own, name).get("peak", 0)
    for key, one in sorted(at_ease(holders).items(), key=lambda one: turn(one[1].member), reverse=True):
        comes_later = turn(one.member) > turn(own) and is_preallocated(one, name)
        if (comes_later and not is_for_peaks) or _has_lent(budget, taker):
            yield key, one.unused_above


def target(budget: Budget, key: str) -> int:
    """A container's `rest`. At the limit of its pod, it would look like a member without a limit of its own."""
    member = budget.members[key]
    parents = (limits[budget.name] - 1 for limits in member["parents"].values() if budget.name in limits)
    return min([range_of(member, budget.name)["rest"], *parents])


def is_worth(limit: int, after: int, rest: int) -> bool:
    """Whether a raise towards `rest` is worth an action."""
    return after > limit and (after == rest or after >= (1 + WORTH) * limit)


def displacing(budget: Budget, lacking: str) -> Iterator[str]:
    """The containers whose raises hold the capacity that is missing for another one's `rest`."""
    room, own = budget.capacity.room(lacking), turn(budget.members[lacking])
    for key, member in budget.members.items():
        comes_first = "rest" in range_of(member, budget.name) and turn(member) <= own
        if not comes_first and (room.parent is None or room.parent in member["parents"]):
            yield key


def _has_lent(budget: Budget, key: str) -> bool:
    return budget.allocated[key] < budget.members[key]["least"].get(budget.name, 0)
