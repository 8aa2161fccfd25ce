"""What the scheduler remembers from one call of `decide` to the next. It holds no file and no callback for I/O."""

import math
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from components.node_agent.scheduler.meters.mean_usage import MeanUsage
from components.node_agent.scheduler.meters.member_usage import MemberUsage
from components.node_agent.scheduler.meters.processor_load import ProcessorLoad
from components.node_agent.scheduler.permit import NodePermit, Rank
from components.node_agent.scheduler.plan import CPU, MEMORY, Growth
from components.node_agent.scheduler.readings import Ticks
from components.node_agent.scheduler.rules.proposals import Proposals
from components.node_agent.scheduler.rules.refusals import Refusals
from components.node_agent.scheduler.rules.room import OverdrawnSets
from components.node_agent.scheduler.run import Run
from components.node_agent.scheduler.status import LimitId, StatusBook

type Processors = frozenset[int]
type Report = dict[str, Any]
"""One limit that was written, as the fields of the message `InstantChange`."""
type Step = tuple[Callable[..., None], tuple[object, ...]]
"""A function of `steps/` that the present look has still to call, and its arguments after the `Look`."""


class Checkpoint(NamedTuple):
    """What is needed to repeat the step that has last moved limits."""

    step: Step
    proposals: Proposals
    refusals: Refusals
    immovable: set[LimitId]
    """The limits whose writes did not go as planned. The repetition does without them."""


class Waited(NamedTuple):
    """A service has waited for processors."""

    at: float
    container_id: str
    threads: int


@dataclass(slots=True)
class Measurements:
    """What a look has measured for the agent's telemetry."""

    highest_memory: dict[str, int] = field(default_factory=dict)
    """The highest memory usage that was read, by workload."""
    cpu_peaks: dict[str, int] = field(default_factory=dict)
    """The usage within `PEAK_S` of the containers whose CPU limits may rise, by container id."""
    braked_s: dict[str, float] = field(default_factory=dict)
    """For how long its brake has held each workload."""

    def add(self, later: Measurements) -> None:
        """Add the measurements of another look."""
        for workload, used in later.highest_memory.items():
            self.highest_memory[workload] = max(used, self.highest_memory.get(workload, 0))
        for container_id, peak in later.cpu_peaks.items():
            self.cpu_peaks[container_id] = max(peak, self.cpu_peaks.get(container_id, 0))
        for workload, seconds in later.braked_s.items():
            self.braked_s[workload] = self.braked_s.get(workload, 0.0) + seconds


@dataclass(slots=True)
class CpuState:
    """What the rules for CPU remember about the whole node."""

    load: ProcessorLoad
    capacity: float = math.inf
    """The CPU that the node can really give. A quota that the agent cannot see may put it below the processors."""
    runs_on: Mapping[str, Processors] = field(default_factory=dict)
    donors: list[Run] = field(default_factory=list)
    """The containers that give to a service which waits, the lowest rank first."""
    waited: dict[tuple[Rank, Processors], Waited] = field(default_factory=dict)
    """For each rank that has waited for full processors, the last time that it waited at all."""
    full_at: dict[tuple[Rank, Processors], float] = field(default_factory=dict)
    """When some processors were too full for a rank."""
    relieved_at: float = -math.inf
    """When a limit was last lowered for a service that waits."""
    short_at: dict[Rank, float] = field(default_factory=dict)
    """When a service of each rank was last held back by its limit."""
    raised_at: dict[Rank, float] = field(default_factory=dict)
    """When a service of each rank last got more, or was proposed more."""
    overdrawn_since: float | None = None
    """Since when the CPU limits exceed the node. It is None if they fit, and 0 if that must be checked."""
    overdrawn_sets: OverdrawnSets = field(default_factory=OverdrawnSets)

    @property
    def last_raise_at(self) -> float:
        """When any service last got more CPU."""
        return max(self.raised_at.values(), default=-math.inf)


@dataclass(slots=True)
class LoanState:
    """What the rules for background jobs remember. The keys are container ids."""

    usage: MeanUsage = field(default_factory=MeanUsage)
    proposed_at: dict[str, float] = field(default_factory=dict)
    written_at: dict[str, float] = field(default_factory=dict)
    """When the limit of each job was last written, to lower it for a service or to give back."""


@dataclass(slots=True)
class DriftState:
    """What the rules for targets remember."""

    asked_at: dict[str, float] = field(default_factory=lambda: {CPU: -math.inf, MEMORY: -math.inf})
    """When the permit or a baseline last needed more of each resource."""
    memory_peak_at: float = -math.inf
    """When a peak last needed more memory."""
    displacing: set[str] = field(default_factory=set)
    """The containers whose memory raises hold what another one's target lacks."""


class SchedulerState:
    """The whole memory of one watcher's scheduler."""

    def __init__(self, ticks: Mapping[int, Ticks], *, sets_brakes: bool) -> None:
        self.sets_brakes = sets_brakes
        self.permit: NodePermit | None = None
        """The newest permit. One that arrives in the middle of a look does not change `runs` before the next."""
        self.runs: dict[str, Run] = {}

        # When to look, and at whom.
        self.looked_at = -math.inf
        """The containers that sleep have not run until this moment."""
        self.next_look_at = 0.0
        self.next_review_at = -math.inf
        self.all_limits_read_at = -math.inf
        self.shortest_period_s: float | None = None
        """The shortest memory period of all runs. It is None if a reading may have changed that."""
        self.unread: list[Run] = []
        """The runs that must be read even if they sleep."""
        self.unsettled: dict[str, Run] = {}
        """The runs whose brakes may have to move. One stays here while it grows or is held."""

        # What the rules remember.
        self.cpu = CpuState(ProcessorLoad(ticks))
        self.loans = LoanState()
        self.drift = DriftState()
        self.member_usage = MemberUsage()
        self.proposals = Proposals()
        self.refusals = Refusals()
        self.statuses = StatusBook()

        # The look that is under way.
        self.agenda: deque[Step] = deque()
        self.checkpoint: Checkpoint | None = None
        self.growth: dict[str, Growth] = {}
        self.reports: list[Report] = []
        self.measurements = Measurements()

    def unsettle_brake(self, run: Run) -> None:
        """Have a run's brake, if it has one, checked at the end of the look."""
        if run.brake:
            self.unsettled[run.id] = run

    def return_to_checkpoint(self) -> Checkpoint:
        """Forget what the last step that moved limits has proposed and refused."""
        assert self.checkpoint  # noqa: S101 - every step that moves limits makes one
        self.proposals = self.checkpoint.proposals.copy()
        self.refusals = self.checkpoint.refusals.copy()
        return self.checkpoint
