"""Describes a workload as PolicyManager knows it, with what other components report about it.

Only its record and its open actions are stored. The rest is in memory, because it is reported again.
"""

from dataclasses import dataclass, field
from typing import Final, NamedTuple

from components.config.ranking import Rank
from components.config.settings import PolicySettings
from components.policy_manager.inputs.record import CPU_LIMIT, LONG_AGO, MEMORY_LIMIT, WEIGHT, PolicyRecord
from components.policy_manager.inputs.reported import FailedAction, ForeignAction, ReportedState
from components.policy_manager.measurement import tuning
from components.policy_manager.measurement.usage import Usage
from components.runtime.component import Refusal
from components.runtime.rate_limit import RateLimit
from components.signals.memory_floor import MemoryFloor
from components.sizing.raising import Raising
from schemas.enums import CauseType, Reason
from schemas.limits import KINDS, Amount
from schemas.messages.announcements import PeakAnnouncement
from schemas.messages.diagnosis import Diagnosis
from schemas.messages.instant import InstantBounds, InstantRefusal
from schemas.messages.labels import OwnPolicy
from schemas.messages.metrics import ContainerUse
from schemas.messages.node import ContainerReport, Parent
from schemas.messages.performance import PerfEvent
from schemas.messages.scaling import ScalingAction

BEHIND_S: Final = 5.0
"""How long a workload's state may lag behind the final status of an action. The two have different senders."""
RESTS_AFTER_S: Final = tuning.STALE_S + tuning.SETTLED_S
"""This long after a run, its last sample is stale and its last raise has settled, so time changes nothing more."""
_DEFAULT: Final = PolicySettings()


class CachedBounds(NamedTuple):
    """A workload's cached entry in the permit, and the inputs from which it was computed."""

    state: tuple[object, ...]
    """The inputs that change with the workload's limits."""
    terms: tuple[object, ...]
    """The inputs from its policy, its neighbours and its node."""
    bounds: InstantBounds | None


@dataclass
class OpenAnnouncement:
    """An announcement whose sender waits for the answer."""

    message: PeakAnnouncement
    asks_until: float
    refused: dict[str, Refusal] = field(default_factory=dict)
    """The limits of which it can get no more, each with the reason."""

    def asks_for(self, now: float) -> frozenset[str]:
        """Return the limits that may still be raised for it."""
        if now >= self.asks_until:
            return frozenset()
        return frozenset(self.message.usage.numbers.keys() - self.refused.keys())


@dataclass(eq=False)
class Workload:
    """One workload: its stored record and open actions, and what other components report about it."""

    node: str
    name: str

    # The journal stores these two fields.
    record: PolicyRecord = field(default_factory=PolicyRecord)
    actions: dict[str, ScalingAction] = field(default_factory=dict)
    """PolicyManager's open actions, by action id."""

    # `State.resolve_policy` sets these from the labels, the configuration and the vehicle's mode.
    labels: OwnPolicy | None = None
    policy: PolicySettings = _DEFAULT
    high_memory_is_short: bool = False
    """Whether `memory_percent` is set explicitly. High usage then counts as a shortage even if it is steady."""
    watched: bool = False
    """Whether MonitoringServer watches the workload, by a metric or by its usage."""
    watches_memory: bool = False
    """Whether memory that grows towards the limit causes an event."""
    raising: Raising | None = None
    """How piriscale raises its limits, for the sizing. It is None if they are not raised for its own sake."""
    throttling_is_enough: bool = False
    """Whether it is a service that has no threshold on a metric of its own, or has `raise_on = "throttling"`."""
    has_metric: bool = False
    """Whether it has a threshold on a metric of its application."""
    declared_service: bool = False
    """Whether the workload's own labels or policy make it a service."""
    latency_ms: float | None = None
    """The workload's latency threshold."""

    # These come from ResourceManager's states and the agent's snapshots.
    reported: ReportedState | None = None
    """ResourceManager's newest state of the workload."""
    report: ContainerReport | None = None
    """The agent's newest description of the container."""
    started_at: float = LONG_AGO
    """When the container was first seen running."""
    running_since: float = LONG_AGO
    """When the container's present run began, which may be before PolicyManager started."""

    # These come from the agent's samples.
    sample: ContainerUse | None = None
    sampled_at: float = LONG_AGO
    takes_all: bool = False
    """Whether it takes all that is left of the processors to which it is pinned."""
    lost_s: float = 0.0
    """The time that a background job has recently lost by waiting for a CPU; see `rules/starvation.py`."""
    unseen: tuple[str, ...] = ()
    """The kinds of shortage for which the node's kernel has no counter."""
    usage: Usage | None = None
    """The usage history. It is kept only once the workload has been `involved`, or was throttled as a service."""
    memory_floor: MemoryFloor = field(default_factory=MemoryFloor)
    above_created_since: float | None = None
    """Since when it has used more memory than it was created with, or None if it uses less."""
    outgrown_mib: int | None = None
    """The memory limit that it was created with, if its steady usage is above that."""

    # These come from performance events and from the statuses of actions.
    event: PerfEvent | None = None
    """The workload's newest performance event."""
    has_missed: bool = False
    """Whether it has missed a threshold of its own since it was last in time at its baseline."""
    bounds_reached: frozenset[str] = frozenset()
    """The kinds of ceilings that left its newest performance event without a raise."""
    granted: str = ""
    """The id of its last action that ResourceManager has granted."""
    foreign: dict[str, ForeignAction] = field(default_factory=dict)
    """The open actions of other senders, by action id."""
    refusals: dict[str, FailedAction] = field(default_factory=dict)
    """The last failed action for each limit, by the limit's name."""

    # `handlers/announcements.py` sets these.
    open_announcement: OpenAnnouncement | None = None
    announcement_shortfall: str | None = None
    """Why its newest announcement was not granted."""
    announcement_rate: RateLimit | None = None
    announcement_noticed_at: float = LONG_AGO
    """The monotonic time at which the history was last told that an announcement was not granted."""

    # `handlers/dependencies.py` sets these in each pass over the node.
    caller: Workload | None = None
    """Of the late services that depend on this workload, the one with the highest priority."""
    serves: Workload | None = None
    """Of all services that depend on this workload, the one with the highest priority."""
    inferred: bool = False
    """Whether it counts as a service only because it is in the pod or model of one."""
    unknown_dependencies: tuple[str, ...] = ()
    """The entries of `depends_on` that name no workload of the node."""

    # The rest of the pass sets these.
    rival: str | None = None
    """A workload of another priority that may compete with this service for a processor."""
    crowded_at: float | None = None
    """When the node last had no room for this starved job, or None if that was not checked yet."""
    diagnoses: tuple[Diagnosis, ...] | None = None
    """The bottlenecks that the last plan found."""
    asked_at: float | None = None
    """Since when the node has been asked for room, or None if it is not asked."""
    obstacles: dict[str, InstantRefusal] = field(default_factory=dict)
    """For each limit, why the node last had too little room for what was asked."""
    permitted: CachedBounds | None = None

    @property
    def is_protected(self) -> bool:
        """Whether its labels forbid piriscale to touch it."""
        return self.labels is not None and self.labels.untouchable

    @property
    def used(self) -> Amount | None:
        """The usage in the newest sample."""
        return self.sample.usage if self.sample else None

    @property
    def baseline_cpu(self) -> int:
        """The CPU limit that its owner gave it, or 0 if it has none."""
        return self.baseline(CPU_LIMIT)

    def baseline(self, name: str) -> int:
        """Return a limit's baseline as ResourceManager reports it, or 0 if the container lacks that limit."""
        if self.reported and name in self.reported.baselines:
            return self.reported.baselines[name].value
        mark = self.record.marks.get(name)
        if mark and mark.stand_in:
            return mark.stand_in
        return self.reported.limits.get(name, 0) if self.reported else 0

    def is_raised(self, name: str) -> bool:
        """Return whether the workload keeps a raise that it got for its own need."""
        return name in self.record.marks and self.record.marks[name].earned > self.baseline(name)

    @property
    def borrows_above(self) -> int | None:
        """The CPU limit above which ResourceManager allocates nothing, or None if the workload may not borrow."""
        return self.reported.state.cpu_baseline if self.reported else None

    @property
    def parents(self) -> tuple[Parent, ...]:
        """The pods, units and slices above its container, the outermost first."""
        return (self.report and self.report.parents) or ()

    @property
    def rank(self) -> Rank:
        """The workload's rank, which decides whose CPU usage blocks whose raise in a set of processors."""
        is_late = self.has_metric and self.has_missed and (self.late or self.is_raised(CPU_LIMIT))
        return Rank(
            self.priority,
            self.is_service,
            self.is_protected,
            self.takes_all,
            is_late,
            has_priority=self.policy.has_priority,
        )

    @property
    def is_service(self) -> bool:
        """Whether the workload is declared a service, or a service depends on it."""
        return self.declared_service or self.serves is not None

    @property
    def preallocates(self) -> frozenset[str]:
        """The limits for which preallocation is on: CPU and memory for a service, memory for a watched job."""
        if not (switch := self.policy.preallocate):
            return frozenset()
        cpu = self.is_service and switch in (True, "cpu")
        memory = (self.is_service or self.watched) and switch in (True, "memory")
        return frozenset(name for name, on in ((CPU_LIMIT, cpu), (MEMORY_LIMIT, memory)) if on)

    @property
    def has_preallocation(self) -> bool:
        """Whether the workload holds preallocated capacity, or should get some."""
        marked = any(mark.preallocated for mark in self.record.marks.values())
        return self.reported is not None and bool(marked or self.preallocates)

    @property
    def uses_preallocation(self) -> bool:
        """Whether the workload uses more than its baseline would allow. That is assumed until its first sample."""
        if (sample := self.sample) is None:
            return not self.stopped and any(mark.preallocated for mark in self.record.marks.values())
        used = {CPU_LIMIT: sample.usage.cpu, MEMORY_LIMIT: sample.memory_working_set or sample.usage.memory}
        return any(
            mark.preallocated and used[name] > self.baseline(name) for name, mark in self.record.marks.items()
        )

    @property
    def priority(self) -> int:
        """The workload's priority, or the priority of a service that depends on it if that is higher."""
        own = self.policy.priority
        serves = self.serves
        caller = self.caller
        return max(own, serves.policy.priority if serves else own, caller.policy.priority if caller else own)

    @property
    def program(self) -> str:
        """The workload's name across deployments, and its image. It is empty if they are not known."""
        return f"{self.report.history_name} {self.report.image_id}" if self.report and self.report.image_id else ""

    @property
    def late(self) -> bool:
        """Whether the workload is a service that is late itself, and not only the dependency of a late service."""
        episode = self.record.episode
        return episode is not None and episode.urgent and episode.caller is None and not self.stopped

    @property
    def involved(self) -> bool:
        """Whether time or new samples can change the workload's plan.

        Other workloads only hold capacity or unused preallocation, so they need not be planned each second.
        """
        marks = self.record.marks
        reported = self.reported
        changed = marks and self._has_changed_limit
        unmarked = reported and (reported.floors or not reported.off_baseline <= marks.keys())
        return bool(changed or unmarked or self.memory_floor.rises_for_long or self._has_open_work)

    @property
    def _has_changed_limit(self) -> bool:
        """Whether a limit is away from where it rests, or the workload uses its preallocation."""
        limits = self.reported.limits if self.reported else {}
        for name, mark in self.record.marks.items():
            if name == WEIGHT and self.rival:
                continue  # this weight follows its priority, and time does not change it
            same = KINDS[name].same
            if mark.need or self.is_raised(name) or not same(mark.limit, limits.get(name, mark.limit)):
                return True
            if not (mark.preallocated or same(mark.limit, self.baseline(name))):
                return True
        return self.uses_preallocation

    def awaits_run(self, now: float) -> bool:
        """Return whether its container is stopped or gone, and time changes nothing for it until its next run."""
        if self.runs:
            return False
        record = self.record
        last_at = max(self.sampled_at, record.ended_at, record.recovered_at, record.raised_at)
        return now - last_at > RESTS_AFTER_S and not (self._has_open_work or self.foreign)

    @property
    def _has_open_work(self) -> bool:
        """Whether something is under way, or a rule applies to it, even while its container does not run."""
        record = self.record
        policy = self.policy
        pending = (
            record.episode
            or record.pending_event_id
            or record.results
            or record.headroom
            or record.growth
            or record.announcement
            or self.open_announcement
            or record.boost_until > LONG_AGO
        )
        has_permanent_rule = (
            policy.lend
            or policy.mode
            or policy.depends_on
            or policy.observe
            or (policy.background and self.reported)
        )
        return bool(pending or self.actions or has_permanent_rule)

    @property
    def stopped(self) -> bool:
        """Whether the workload's container is known not to run. ResourceManager keeps its capacity for a while."""
        return (
            self.reported is not None
            and self.reported.state.reason in (Reason.NOT_RUNNING, Reason.UNKNOWN_WORKLOAD)
            and self.reported.state.actual is None
        )

    @property
    def runs(self) -> bool:
        """Whether its container is known to run.

        That is not the opposite of `stopped`: when ResourceManager frees a stopped container's capacity, it
        deletes the state, and the workload is then neither.
        """
        return self.reported is not None and not self.stopped

    def awaits_state(self, now: float) -> bool:
        """Return whether the workload's last action has ended, but the reported state does not show that yet."""
        reported = self.reported
        record = self.record
        lags = (
            reported is not None
            and reported.state.generation < record.generation
            and reported.at <= record.ended_at
        )
        return lags and now - record.ended_at < BEHIND_S

    @property
    def awaits_room(self) -> bool:
        """Whether an action of its own may still have to wait for capacity."""
        return any(action.keeps_room and action_id != self.granted for action_id, action in self.actions.items())

    def open_raises(self, name: str) -> list[ScalingAction]:
        """Return the open actions that raise this limit and need capacity for that."""
        return [
            action
            for action in self.actions.values()
            if not action.dry_run and action.cause.type is not CauseType.LEND
            if (action.target.number(name) or 0) > (action.replaced.number(name) or 0)
        ]

    def raises(self, name: str) -> int:
        """Return the target of an open action that raises this limit, or 0 if there is none."""
        return max((action.target.number(name) or 0 for action in self.open_raises(name)), default=0)

    def generation(self, now: float) -> int:
        """Return the generation on which a new action is based. ResourceManager refuses an outdated action."""
        if self.reported and not self.awaits_state(now):
            return self.reported.state.generation
        return self.record.generation

    def limits(self, now: float) -> dict[str, int]:
        """Return the scaled limits. A limit that an open action is changing has its value from before."""
        limits = dict(self.reported.limits) if self.reported else {}
        if self.awaits_state(now):
            limits |= {
                name: mark.limit for name, mark in self.record.marks.items() if name in limits and mark.cause
            }
        for action in self.actions.values():
            limits |= {name: value for name, value in action.replaced.numbers.items() if name in limits}
        return limits
