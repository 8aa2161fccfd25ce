"""What a node's containers hold of one resource, and how much more fits. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from components.node_agent.watcher.plan import CPU, MEMORY, Amounts, Member
from schemas._sharing import Share, sum_of_shares

WORTH: Final = 0.1
"""A change of a CPU limit by less than this share is not made."""
STEP: Final = {CPU: 10, MEMORY: 1}
"""Limits are multiples of this. systemd rounds a CPU quota to whole percents."""


@dataclass(frozen=True)
class Budget:
    """One moment of one resource. `held` has what each member takes, by container id."""

    name: str
    members: Mapping[str, Member]
    held: Amounts
    ceiling: int

    def having(self, limits: Mapping[str, int]) -> "Budget":
        """The budget in which some members hold other amounts."""
        return replace(self, held={**self.held, **limits})

    def with_floors(self, taker: str | None) -> "Budget":
        """The budget in which each member but `taker` also holds the capacity that it is owed."""
        owed = {key: member["owed"].get(self.name, 0) for key, member in self.members.items() if key != taker}
        return self.having({key: limit for key, limit in owed.items() if limit > self.held[key]})

    @property
    def total(self) -> int:
        """The capacity that all members take together."""
        return sum_of_shares(map(self._share, self.held))

    def _share(self, key: str) -> Share:
        member, limit = self.members[key], self.held[key]
        parents = [(parent, limits.get(self.name)) for parent, limits in member["parents"].items()]
        return min(limit, member["counts_up_to"].get(self.name, limit)), parents

    def free(self, taker: str | None) -> int:
        """What is left on the node, and in each pod, unit and slice around `taker`. It may be negative.

        The members of a pod stay within its limit together. Otherwise one could get another OOM-killed.
        """
        free = self.ceiling - self.total
        for parent, limits in self.members[taker]["parents"].items() if taker else ():
            if self.name in limits:
                inside = (limit for key, limit in self.held.items() if parent in self.members[key]["parents"])
                free = min(free, limits[self.name] - sum(inside))
        return free

    def attainable(self, key: str) -> int:
        """The highest limit that fits for a member."""
        return self.held[key] + max(0, self.free(key)) // STEP[self.name] * STEP[self.name]


def is_worth(name: str, lower: int, higher: int) -> bool:
    """Any memory may prevent a kill, but a little more CPU is not worth the scaling that must follow."""
    return higher > lower and (name == MEMORY or higher - lower >= WORTH * lower)


def rounded_up(name: str, limit: int) -> int:
    """The next value that a limit can have."""
    return -(-limit // STEP[name]) * STEP[name]
