"""What the watcher knows about one run of a container."""

import math
from typing import Final

from components.node_agent.watcher.law.brake import Brake
from components.node_agent.watcher.law.memory_rule import LONGEST_PERIOD_S, MemoryRule
from components.node_agent.watcher.law.rest import EarlyReturn, SlowReturn
from components.node_agent.watcher.meters.activity import Activity
from components.node_agent.watcher.meters.cpu_meter import CpuMeter
from components.node_agent.watcher.plan import CPU, MEMORY, Cgroup, Member, Need, range_of

ENDED_RETRY_S: Final = 0.05
"""A container whose files are gone is tried again after this long, because a restart brings them back."""


class Watched:
    """One run of a permitted container."""

    def __init__(self, key: str, member: Member, cgroup: Cgroup) -> None:
        self.key, self.member, self.cgroup = key, member, cgroup
        self.activity = Activity(cgroup.cpu_time_us)
        self.memory = MemoryRule(member["started_at"])
        self.start_limits: set[int] = set()
        """The plan's `start_limit` and `later_limit`, as far as they were applied."""
        self.cpu = CpuMeter(member["place"]["period_us"] / 1e6, member["started_at"], cgroup.has_real_time_threads)
        self.due_at = {MEMORY: 0.0, CPU: 0.0}
        self.looked_at = -math.inf
        self.is_outdated = True
        """Whether its usage must be read even if its total is unchanged."""
        self.brake: Brake | None = None
        self.awaited: tuple[Need, float] | None = None
        """The memory raise for which an action lowers a neighbour, and until when it is tried again."""
        self.follows_cpu = False
        self.slow_return, self.early_return = SlowReturn(), EarlyReturn()

    @property
    def period_s(self) -> float:
        """The time between two readings of its memory."""
        is_raisable = self.memory.limit < self.member["most"].get(MEMORY, 0)
        is_guarded = self.brake and self.brake.is_firm and not self.memory.grows
        return self.memory.period_s if is_raisable and not is_guarded else LONGEST_PERIOD_S

    @property
    def next_look_at(self) -> float:
        """When the next reading is due."""
        at = self.due_at[MEMORY] if MEMORY in self.member["most"] else math.inf
        return min(at, self.due_at[CPU]) if self.follows_cpu else at

    @property
    def has_raise(self) -> bool:
        """Whether its memory limit is above its floor."""
        is_followed = MEMORY in self.member["most"]
        limit = self.memory.limit if is_followed else self.member["limits"].get(MEMORY, 0)
        return limit > self.memory_floor

    @property
    def memory_floor(self) -> float:
        """The memory limit to which a raise returns. One that keeps its raises against others returns them too."""
        own = range_of(self.member, MEMORY)
        return max(self.member["least"].get(MEMORY) or own.get("lowest", math.inf), own.get("rest", 0))

    def read_cpu_limit(self, now: float) -> int | None:
        """Read its CPU limit, which somebody else may have changed."""
        if limit := self.cgroup.limit(CPU):
            self.cpu.observed_limit(limit, now)
        return limit

    def ended(self, name: str, now: float) -> None:
        """Note that the files of a limit are gone."""
        self.cgroup.close()
        if self.brake:
            self.brake.remove(now)
        self.due_at[name] = now + ENDED_RETRY_S

    def slept_until(self, moment: float) -> None:
        """Note that it has not run between the last look at it and this moment."""
        if self.looked_at < moment:
            self.memory.unchanged(moment)
            self.cpu.unchanged(moment)
