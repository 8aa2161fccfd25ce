"""A workload as PolicyManager knows it, with what other components report about it.

Only its record and its open actions are stored. The rest is in memory, because it is reported again.
"""

from dataclasses import dataclass, field
from typing import Final, NamedTuple

from components.common.ranking import Rank
from components.common.settings import PolicySettings
from components.policy_manager.inputs.record import CPU_LIMIT, LONG_AGO, MEMORY_LIMIT, WEIGHT, Record
from components.policy_manager.inputs.reported import Foreign, Refused, Reported
from components.policy_manager.measurement import tuning
from components.policy_manager.measurement.memory_floor import MemoryFloor
from components.policy_manager.measurement.usage import Usage
from schemas.capacity import allocation
from schemas.contention import needed_cpu
from schemas.diagnosis import Diagnosis
from schemas.enums import CauseType, Reason, SyncState
from schemas.instant import InstantBounds
from schemas.labels import OwnPolicy
from schemas.limits import ROOMS, Amount
from schemas.metrics import ContainerUse
from schemas.node import ContainerReport, Parent
from schemas.performance import PerfEvent
from schemas.scaling import ScalingAction

BEHIND_S: Final = 5.0
"""How long a workload's state may lag behind the final status of an action. The two have different senders."""
RESTS_AFTER_S: Final = tuning.STALE_S + tuning.SETTLED_S
"""By then, the last sample of a run is stale, and its last raise has become spare."""
_DEFAULT: Final = PolicySettings()


class Permitted(NamedTuple):
    """A workload's bounds for instant raises, and what they were computed from."""

    state: tuple[object, ...]
    """What changes with its limits."""
    terms: tuple[object, ...]
    """What its policy, its neighbours and its node allow."""
    bounds: InstantBounds | None


class Displacement(NamedTuple):
    """When a workload's memory raise last held what a preallocation lacked."""

    at: float
    limit: int
    """Its memory limit at the last look; 0: it has given the memory back since."""
    has_returned: bool = False
    relapses: int = 0
    """How often it has needed that memory again after returning it."""


@dataclass(eq=False)
class Workload:
    """One workload: its stored record and open actions, and what other components report about it."""

    node: str
    name: str
    labels: OwnPolicy | None = None
    policy: PolicySettings = _DEFAULT
    high_memory_is_short: bool = False
    watched: bool = False
    """Whether MonitoringServer watches the workload, by a metric or by its usage."""
    watches_memory: bool = False
    """Whether memory that grows towards the limit causes an event."""
    permitted: Permitted | None = None
    displacement: Displacement | None = None
    raised_on_throttling: bool = False
    """Whether it is a service that has no threshold on a metric of its own, or has `raise_on = "throttling"`."""
    has_metric: bool = False
    has_missed: bool = False
    """Whether it has missed a threshold of its own since it was last in time at its baseline."""
    declared_service: bool = False
    """Whether the workload's own labels or policy make it a service."""
    latency_ms: float | None = None
    """The workload's latency threshold."""
    record: Record = field(default_factory=Record)
    actions: dict[str, ScalingAction] = field(default_factory=dict)
    reported: Reported | None = None
    """ResourceManager's newest state of the workload."""
    report: ContainerReport | None = None
    """The agent's newest description of the container."""
    peak_at: float = LONG_AGO
    """When the agent last answered a status request. Only then does `report` have an up-to-date peak need."""
    started_at: float = LONG_AGO
    """When the container was first seen running."""
    running_since: float = LONG_AGO
    """When the container's present run began, which may be before PolicyManager started."""
    sample: ContainerUse | None = None
    sampled_at: float = LONG_AGO
    takes_all: bool = False
    """Whether it takes all that is left of the processors to which it is pinned."""
    fills_memory_at: float = LONG_AGO
    """When its memory last grew so fast that it would have reached its limit within a second."""
    lost_s: float = 0.0
    """The time that a background job has recently lost by waiting for a CPU; see `rules/starvation.py`."""
    crowded_at: float | None = None
    """When the node last had no room for a starved job; None: that was not checked yet."""
    unseen: tuple[str, ...] = ()
    """The kinds of shortage for which the node's kernel has no counter."""
    usage: Usage | None = None
    """The usage history. It is kept only once the workload has been `involved`, or was throttled as a service."""
    memory_floor: MemoryFloor = field(default_factory=MemoryFloor)
    foreign: dict[str, Foreign] = field(default_factory=dict)
    """The open actions of other senders, by action id."""
    refusals: dict[str, Refused] = field(default_factory=dict)
    """The last failed action for each limit, by the limit's name."""
    above_created_since: float | None = None
    """Since when it has used more memory than it was created with; None: it does not."""
    outgrown_mib: int | None = None
    """The memory limit that it was created with, if its steady usage is above that."""
    bounds_reached: frozenset[str] = frozenset()
    """The kinds of ceilings that left its newest performance event without a raise."""
    event: PerfEvent | None = None
    """The workload's newest performance event."""
    caller: "Workload | None" = None
    """Of the late services that depend on this workload, the one with the highest priority."""
    serves: "Workload | None" = None
    """Of all services that depend on this workload, the one with the highest priority."""
    rival: str | None = None
    """A workload of another priority that may compete with this service for a processor."""
    inferred: bool = False
    """Whether it counts as a service only because it is in the pod or model of one."""
    unknown_dependencies: tuple[str, ...] = ()
    """The entries of `depends_on` that name no workload of the node."""
    diagnoses: tuple[Diagnosis, ...] | None = None
    """The bottlenecks that the last plan found."""
    waits_for_extra: bool = False
    """Whether the last plan left the workload short of capacity while other workloads held extra."""

    @property
    def used(self) -> Amount | None:
        """The usage in the newest sample."""
        return self.sample.usage if self.sample else None

    @property
    def needed_cpu(self) -> int:
        """The millicores that it needed in the newest sample, in which it may have waited for a processor."""
        use = self.sample
        return needed_cpu(use.usage.cpu, (use.cpu_pressure_percent or 0) / 100, len(use.runs_on)) if use else 0

    @property
    def baseline_cpu(self) -> int:
        """The CPU limit that its owner gave it; 0: none."""
        if account := self.record.accounts.get(CPU_LIMIT):
            return account.baseline
        return self.reported.limits.get(CPU_LIMIT, 0) if self.reported else 0

    @property
    def borrows_above(self) -> int | None:
        """The CPU limit above which ResourceManager allocates nothing; None: the workload may not borrow."""
        return self.reported.state.cpu_baseline if self.reported else None

    @property
    def parents(self) -> tuple[Parent, ...]:
        """The pods, units and slices above its container, the outermost first."""
        return (self.report and self.report.parents) or ()

    @property
    def rank(self) -> Rank:
        """What decides whose CPU usage blocks whose raise in its set of processors."""
        account, is_protected = self.record.accounts.get(CPU_LIMIT), bool(self.labels and self.labels.untouchable)
        is_late = self.has_metric and self.has_missed and (self.late or bool(account and account.raised))
        return Rank(
            self.priority,
            self.is_service,
            is_protected,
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
        marked = any(account.preallocated for account in self.record.accounts.values())
        return self.reported is not None and bool(marked or self.preallocates)

    @property
    def uses_preallocation(self) -> bool:
        """Whether the workload uses more than its baseline would allow. That is assumed until its first sample."""
        if (sample := self.sample) is None:
            return not self.stopped and any(account.preallocated for account in self.record.accounts.values())
        used = {CPU_LIMIT: sample.usage.cpu, MEMORY_LIMIT: sample.memory_working_set or sample.usage.memory}
        return any(
            account.preallocated and used[name] > account.baseline
            for name, account in self.record.accounts.items()
        )

    @property
    def priority(self) -> int:
        """The workload's priority, or the priority of a service that depends on it if that is higher."""
        own, serves, caller = self.policy.priority, self.serves, self.caller
        return max(own, serves.policy.priority if serves else own, caller.policy.priority if caller else own)

    @property
    def program(self) -> str:
        """The workload's name across deployments, and its image; empty: not known."""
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
        accounts, reported = self.record.accounts, self.reported
        changed = accounts and self._has_changed_limit
        unaccounted = reported and (reported.floors or not reported.off_baseline <= accounts.keys())
        return bool(changed or unaccounted or self.memory_floor.rises_for_long or self._has_open_work)

    @property
    def _has_changed_limit(self) -> bool:
        """The weight of its rank does not count, because time does not change it."""
        instant = self.reported.instant if self.reported else {}
        at_rest = (
            (one.at_rest and instant.get(name, one.given) == one.given) or (name == WEIGHT and self.rival)
            for name, one in self.record.accounts.items()
        )
        return not all(at_rest) or self.uses_preallocation

    def awaits_run(self, now: float) -> bool:
        """Whether its container is stopped or gone, and time changes nothing for it until its next run."""
        if self.runs:
            return False
        record = self.record
        last_at = max(self.sampled_at, record.ended_at, record.recovered_at, record.stepped_at)
        return now - last_at > RESTS_AFTER_S and not (self._has_open_work or self.foreign)

    @property
    def _has_open_work(self) -> bool:
        """Whether something is under way, or a rule applies to it, even while its container does not run."""
        record, policy = self.record, self.policy
        pending = (
            record.episode
            or record.pending_event_id
            or record.results
            or record.headroom
            or record.growth
            or record.boost_until > LONG_AGO
        )
        has_standing_rule = (
            policy.lend
            or policy.mode
            or policy.depends_on
            or policy.observe
            or (policy.background and self.reported)
        )
        return bool(pending or self.actions or has_standing_rule)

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
        """Whether its container is known to run. When a hold ends, the state goes, but the record stays."""
        return self.reported is not None and not self.stopped

    def _awaits_state(self, now: float) -> bool:
        """Whether the workload's last action has ended, but ResourceManager's state does not show that yet."""
        reported, record = self.reported, self.record
        lags = (
            reported is not None
            and reported.state.generation < record.generation
            and reported.at <= record.ended_at
        )
        return lags and now - record.ended_at < BEHIND_S

    def record_prevails(self, now: float) -> bool:
        """Whether the record is more reliable than the reported state.

        That is so while the state lags behind the last action, or shows a change that may still be rolled back.
        """
        reported, record = self.reported, self.record
        return self._awaits_state(now) or (
            reported is not None
            and reported.state.sync_state in (SyncState.PENDING, SyncState.APPLYING)
            and reported.state.generation > record.generation
            and any(
                account.cause and name not in reported.instant and account.given != reported.limits.get(name)
                for name, account in record.accounts.items()
            )
        )

    def generation(self, now: float) -> int:
        """The generation on which a new action is based. ResourceManager refuses the action if it is outdated."""
        return (
            self.reported.state.generation
            if self.reported and not self.record_prevails(now)
            else self.record.generation
        )

    def limits(self, now: float) -> dict[str, int]:
        """The scaled limits. A limit that an open action is changing has its value from before that action."""
        limits = dict(self.reported.limits) if self.reported else {}
        if self.record_prevails(now):
            limits |= {
                name: account.given
                for name, account in self.record.accounts.items()
                if name in limits and account.cause
            }
        for action in self.actions.values():
            limits |= {name: value for name, value in action.replaced.numbers.items() if name in limits}
        return limits

    def fills_memory(self, now: float) -> bool:
        """Whether its memory has just grown so fast that it will soon need a raise."""
        return now - self.fills_memory_at < tuning.SETTLED_S

    def waits_for(self, name: str) -> int:
        """The target of an open raise that waits for other workloads' limits to be lowered; 0: there is none.

        Those decreases must be made even if the plan has changed since, or the raise would wait in vain. But
        ResourceManager refuses a raise that an instant change has overtaken, so nobody is lowered for that.
        """
        instant = self.reported.instant.get(name) if self.reported else None
        waiting = (action for action in self.actions.values() if action.keeps_room and not action.dry_run)
        valid = (action for action in waiting if instant in (None, action.replaced.number(name)))
        return max((action.target.number(name) or 0 for action in valid), default=0)

    def allocated(self, name: str, now: float) -> int:
        """The capacity that the workload takes, or may take through an open action."""
        reported = self.reported.allocated[name] if self.reported else 0
        if not self.actions and not self.record.accounts:
            return reported
        asked = [
            (action.target.number(name) or 0, action.cause.type)
            for action in self.actions.values()
            if not action.dry_run
        ]
        limit = self.limits(now).get(name, 0) if self.actions or self._awaits_state(now) else reported
        limits = (limit, *(target for target, _ in asked))
        granted = (target for target, cause in asked if cause is not CauseType.LEND)
        return allocation(ROOMS[name], limits, self.borrows_above, granted)
