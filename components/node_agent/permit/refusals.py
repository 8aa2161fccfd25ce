"""The refusals in the permit's status: those that the watcher has just made, and those that it would make."""

import math
from collections.abc import Iterator, Mapping
from typing import Final

from components.node_agent.watcher.budget import Budget, is_worth
from components.node_agent.watcher.plan import CPU, MEMORY, Plan, Refusal
from components.node_agent.watcher.refusals import refusal_of
from schemas.instant import REFUSALS_MAX, InstantRefusal

KEPT_S: Final = 10.0
"""A refusal stays in the status for this long, unless the watcher repeats it."""


class RecentRefusals:
    """The newest refusal for each limit of each container. Times are monotonic."""

    def __init__(self) -> None:
        self._kept: dict[tuple[str, str], tuple[float, InstantRefusal]] = {}

    @property
    def due_at(self) -> float:
        """When `expire` must be called."""
        return next((until for until, _ in self._kept.values()), math.inf)

    @property
    def all(self) -> tuple[InstantRefusal, ...]:
        """The oldest first."""
        return tuple(refusal for _, refusal in self._kept.values())

    def add(self, refusal: Refusal, now: float, epoch_ms: int) -> None:
        """Keep a refusal. Each was published at once, so the oldest can make room for it."""
        key = (refusal["runtime_id"], refusal["limit"])
        self._kept.pop(key, None)
        self._kept[key] = (now + KEPT_S, InstantRefusal.model_validate({**refusal, "ts": epoch_ms}))
        self._kept = dict(list(self._kept.items())[-REFUSALS_MAX:])

    def expire(self, now: float) -> None:
        """Forget the old ones."""
        self._kept = {key: one for key, one in self._kept.items() if now < one[0]}


def blocked(plan: Plan, used_mib: Mapping[str, int]) -> Iterator[InstantRefusal]:
    """The limits that could not be raised at all, even if every neighbour went back to its floor.

    CPU usage changes all the time, so it is no lasting obstacle, and does not count here.
    """
    members = plan["members"]
    for name, usage in ((MEMORY, used_mib.get), (CPU, lambda _key: 0)):
        limits = {key: member["limits"].get(name, 0) for key, member in members.items()}
        floors = {key: min(limit, members[key]["least"].get(name, limit)) for key, limit in limits.items()}
        budget = Budget.of(plan, name, floors, floors, usage)
        for key, limit in limits.items():
            is_at_floor = limit == floors[key] < members[key]["most"].get(name, 0)
            if is_at_floor and not is_worth(name, limit, budget.attainable(key)):
                yield InstantRefusal.model_validate(refusal_of(budget, key, budget.capacity.room(key), limit))
