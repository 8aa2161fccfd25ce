"""What the scheduler remembers about one run of a container."""

import math
from typing import NamedTuple

from components.node_agent.scheduler.meters.cpu_meter import CpuMeter
from components.node_agent.scheduler.meters.memory_forecast import MemoryForecast
from components.node_agent.scheduler.meters.memory_meter import LONGEST_PERIOD_S, MemoryMeter
from components.node_agent.scheduler.permit import ContainerPermit
from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.scheduler.rules.brake import Brake
from components.node_agent.scheduler.rules.equals import GivenToEquals
from components.node_agent.scheduler.rules.memory_rule import MemoryNeed
from components.node_agent.scheduler.rules.targets import EarlyReturn, SlowReturn
from components.node_agent.scheduler.rules.unused import UnusedTime


class AwaitedRaise(NamedTuple):
    """A memory raise for which an action lowers a neighbour. It is tried again at each new permit `until` then."""

    need: MemoryNeed
    until: float


class Run:
    """One run of a watched container. A restart begins a new one."""

    def __init__(self, container_id: str, member: ContainerPermit) -> None:
        self.id = container_id
        self.member = member
        self.looked_at = -math.inf
        self.unused = {name: UnusedTime(member.started_at) for name in (CPU, MEMORY)}

        self.cpu = CpuMeter(member.place["period_us"] / 1e6, member.started_at)
        self.follows_cpu = False
        self.cpu_due_at = 0.0
        self.slow_return = SlowReturn(self.unused[CPU])
        self.given_to_equals = GivenToEquals()

        self.memory = MemoryMeter(member.started_at)
        self.forecast = MemoryForecast()
        self.memory_due_at = 0.0
        self.is_outdated = True
        """Whether its memory usage must be read even if its total is unchanged."""
        self.has_calm_memory = False
        """Whether its last check has led to nothing, so that another with the same total would not either."""
        self.total_at_reading: float | None = None
        self.resident_at_reading = 0.0
        """Its resident memory at the last reading. That value holds while its total is `total_at_reading`."""
        self.has_given_margin = False
        """Whether a neighbour's need has taken a part of its margin, which has not come back yet."""
        self.early_return = EarlyReturn()
        self.awaited: AwaitedRaise | None = None
        self.applied_start_limits: set[int] = set()
        self.brake: Brake | None = None
        self.called_donors: list[str] = []
        """The neighbours that would have covered its last memory need, if a call had not claimed their limits."""

    def is_same_run(self, member: ContainerPermit) -> bool:
        """Return whether a member of a new permit is still this run."""
        return member.started_at == self.member.started_at and member.place == self.member.place

    def slept_until(self, moment: float) -> None:
        """Note that it has not run between the last look at it and this moment."""
        if self.looked_at < moment:
            self.memory.unchanged(moment)
            self.cpu.unchanged(moment)

    @property
    def memory_period_s(self) -> float:
        """The time between two readings of its memory. Fast ones help only while a raise could come too late."""
        if self.member.memory.proposes or self.memory.limit >= (self.member.memory.maximum or 0):
            return LONGEST_PERIOD_S
        if self.brake and self.brake.guards and not self.memory.rate:
            return LONGEST_PERIOD_S
        return self.memory.period_s

    @property
    def next_reading_at(self) -> float:
        """When its memory or its CPU is due, whichever is first."""
        due_at = self.memory_due_at if self.member.memory.maximum else math.inf
        return min(due_at, self.cpu_due_at) if self.follows_cpu else due_at

    @property
    def memory_floor(self) -> float:
        """The memory limit to which a raise returns. One that keeps its raises against others returns them too."""
        bounds = self.member.memory
        lowest = math.inf if bounds.lowest is None else bounds.lowest
        return max(bounds.floor or lowest, bounds.target)

    @property
    def has_memory_raise(self) -> bool:
        """Whether its memory limit is above that floor."""
        bounds = self.member.memory
        limit = self.memory.limit if bounds.maximum else (bounds.last_seen or 0)
        return limit > self.memory_floor

    def may_give(self, name: str) -> bool:
        """Return whether a limit is above the lowest that it may have, as far as is known without reading it."""
        bounds = self.member.range(name)
        lowest = bounds.lowest or bounds.floor
        if lowest is None or bounds.loan_above is not None:
            return False
        last_read = self.memory.limit if name == MEMORY else self.cpu.limit
        return (bounds.last_seen or 0) > lowest or lowest < last_read < math.inf
