"""Sets a steady part of a node aside for its host, and for its containers without a limit.

The usage of such containers differs in each report. A plan that followed it would scale all the time, and each
scaling causes another report. So the allowance rises at once and with a margin, but falls only after a while.
The host's usage is steady already when the agent reports it.
"""

from dataclasses import dataclass
from typing import Final, NamedTuple

from components.capacity.arithmetic import amount
from components.config.settings import ResourceManagerSettings
from schemas.limits import ROOMS, Amount
from schemas.messages.node import HostMemory
from schemas.messages.resources import NodeCapacity

MARGIN: Final = 0.05
"""The margin is this share of the node, but no more than the usage. So an idle container costs nothing."""
UNUSED_S: Final = 120.0
"""An allowance falls when it has been too high for this long. That is four periodic reports, by default."""
HOST_MARGIN: Final = 0.05
"""This share of the machine stays free, because the host's usage varies and its programs need some page cache."""


def with_host(room: NodeCapacity, host: HostMemory | None, rules: ResourceManagerSettings) -> NodeCapacity:
    """Add the host's memory to a capacity. It bounds no raise if the user has said how much may be given."""
    if host is None:
        return room
    is_set_by_user = "memory" in rules.reserved.model_fields_set or rules.overcommit.memory > 1
    return room.model_copy(
        update={
            "host_usage": host.used,
            "real_memory": max(0, host.total - host.used),
            "host_margin": None if is_set_by_user else round(HOST_MARGIN * host.total),
        }
    )


class _Level(NamedTuple):
    """The allowance of one resource, and the last time at which it was not too high."""

    size: int = 0
    needed_at: float = 0.0


@dataclass(frozen=True)
class Allowance:
    """What is set aside on one node. It is never less than the usage."""

    levels: tuple[_Level, ...] = (_Level(),) * len(ROOMS)
    containers: frozenset[str] = frozenset()
    cpu_users: frozenset[str] = frozenset()
    """The containers whose CPU usage counts."""

    @property
    def amount(self) -> Amount:
        """The size of the allowance."""
        return amount([level.size for level in self.levels])

    def following(
        self,
        usage: Amount,
        containers: frozenset[str],
        total: Amount,
        now: float,
        cpu_users: frozenset[str] = frozenset(),
    ) -> Allowance:
        """Return the allowance after a report of the `usage` of these `containers`.

        On a node of 2000m, a usage of 200m sets it to 300m. It stays while the usage is 100m to 300m.
        """
        # If a container has ended, has got its limits, borrows or is outranked, the allowance falls at once.
        all_still_count = self.containers <= containers and self.cpu_users <= cpu_users
        wait_s = UNUSED_S if all_still_count else 0.0
        levels = (
            _follow(level, kind.room(usage), kind.room(total), now, wait_s)
            for level, kind in zip(self.levels, ROOMS.values(), strict=True)
        )
        return Allowance(tuple(levels), containers, cpu_users)


def _follow(level: _Level, usage: int, total: int, now: float, wait_s: float) -> _Level:
    margin = min(usage, round(MARGIN * total))
    if usage <= level.size <= usage + 2 * margin:
        return _Level(level.size, now)
    if usage <= level.size and now - level.needed_at < wait_s:
        return level
    return _Level(usage + margin, now)
