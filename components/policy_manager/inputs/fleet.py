"""What other components report about each node and workload. It is in memory; the reports come again."""

import math
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Final, NamedTuple

from components.common.settings import PolicySettings
from components.common.signs import DEFAULT_SIGNS
from components.policy_manager.inputs.facts import Neighbourhood
from components.policy_manager.inputs.record import CPU_LIMIT, LONG_AGO, MEMORY_LIMIT, WEIGHT, Record
from components.policy_manager.measurement.tuning import CALM_S
from components.policy_manager.measurement.usage import MovingMean, Usage
from schemas.allocation import WorkloadDemand
from schemas.diagnosis import Diagnosis
from schemas.enums import CauseType, Reason, SyncState, WorkloadClass
from schemas.labels import OwnPolicy
from schemas.limits import (
    CPU,
    KERNEL_CPU_SHARES,
    KINDS,
    ROOMS,
    SCALED,
    SHORTAGES,
    Amount,
    Limits,
    parse_cpuset,
    rooms,
)
from schemas.metrics import ContainerUse
from schemas.node import ContainerReport
from schemas.performance import PerfEvent
from schemas.resources import NodeCapacity, ResourceState
from schemas.scaling import NodeLoans, ScalingAction
from schemas.units import LARGEST_QUANTITY, MILLICORES_PER_CPU

BEHIND_S: Final = 5.0
"""How long a state may lag behind the final status of an action. The two come from different senders."""
FOLLOWS_S: Final = 0.5
"""A capacity follows the state that changed it within this time."""
_NO_LIMITS: Final = Limits()
_DEFAULT: Final = PolicySettings()


@dataclass
class Refused:
    """The last refusal of a limit."""

    times: int
    at: float
    retry_at: float
    action: ScalingAction
    reason: Reason | None
    text: str


class Foreign(NamedTuple):
    """Somebody else's open action."""

    until: float
    """Its final status may be lost. So it counts only while its progress is reported."""
    waits_for: Limits | None


@dataclass(frozen=True)
class Reported:
    """A workload's state, in the numbers that planning needs."""

    state: ResourceState
    at: float
    last_seen: Limits = _NO_LIMITS
    """Its limits while it ran. A job that was killed for lack of memory is raised from them."""

    @cached_property
    def desired(self) -> dict[str, int]:
        """The scaled limits that ResourceManager enforces."""
        return (self.state.desired or _NO_LIMITS).only(SCALED).numbers

    @cached_property
    def limits(self) -> dict[str, int]:
        """The scaled limits that it has, or is about to have."""
        actual = (
            (self.state.actual or self.last_seen.merged(self.state.desired or _NO_LIMITS)).only(SCALED).numbers
        )
        return {name: self.desired.get(name, value) for name, value in actual.items()}

    @cached_property
    def held(self) -> dict[str, int]:
        """The capacity that the workload takes. ResourceManager keeps all limits of a stopped, managed one."""
        kept = self.limits if self.state.desired is not None else {}
        actual = self.state.actual.numbers if self.state.actual is not None else kept
        desired = {} if self.withheld else self.desired
        return {name: self.allocated(name, max(actual.get(name, 0), desired.get(name, 0))) for name in ROOMS}

    def allocated(self, name: str, limit: int) -> int:
        """A limit without the part that is borrowed."""
        baseline = self.state.cpu_baseline
        return min(limit, baseline) if name == CPU_LIMIT and baseline is not None else limit

    @property
    def withheld(self) -> bool:
        """Whether the container came back after its hold, and its desired limits do not fit yet."""
        return self.state.actual is not None and self.state.reason in SHORTAGES


@dataclass(eq=False)
class Workload:
    """One workload: its stored record and open actions, and what is reported of it."""

    node: str
    name: str
    labels: OwnPolicy | None = None
    policy: PolicySettings = _DEFAULT
    high_memory_is_short: bool = False
    watched: bool = False
    """Whether MonitoringServer watches it, by a metric or by its usage."""
    has_threshold: bool = False
    """Whether a metric of its application is watched."""
    latency_ms: float | None = None
    """Its threshold."""
    record: Record = field(default_factory=Record)
    actions: dict[str, ScalingAction] = field(default_factory=dict)
    reported: Reported | None = None
    report: ContainerReport | None = None
    peak_at: float = LONG_AGO
    """When `report` came as the answer to a request, with its peak need of that moment."""
    started_at: float = LONG_AGO
    """When its container was first seen to run."""
    sample: ContainerUse | None = None
    sampled_at: float = LONG_AGO
    lost_s: float = 0.0
    """The time that a background job has lately lost to others; see `starvation.py`."""
    crowded_at: float | None = None
    """When the node last had no room for a starved job; None: that was not checked yet."""
    unseen: tuple[str, ...] = ()
    """The shortages that its kernel does not count."""
    usage: Usage | None = None
    """Only once it has been involved."""
    foreign: dict[str, Foreign] = field(default_factory=dict)
    refusals: dict[str, Refused] = field(default_factory=dict)
    at_maximum: bool = False
    event: PerfEvent | None = None
    """Its newest event."""
    caller: "Workload | None" = None
    """The late workload of the highest priority that depends on it."""
    serves: "Workload | None" = None
    """The service of the highest priority that depends on it."""
    unknown_dependencies: tuple[str, ...] = ()
    """The entries of `depends_on` that name no workload of the node."""
    diagnoses: tuple[Diagnosis, ...] | None = None
    waits_for_extra: bool = False
    """Both as its last plan found them."""

    @property
    def used(self) -> Amount | None:
        """The use in its newest sample."""
        return self.sample.usage if self.sample else None

    @property
    def declared_service(self) -> bool:
        """Whether its own labels or policy make it a service."""
        named = self.policy.workload_class
        return self.has_threshold if named is None else named is WorkloadClass.SERVICE

    @property
    def is_service(self) -> bool:
        """Whether it is declared a service, or a service depends on it."""
        return self.declared_service or self.serves is not None

    @property
    def preallocates(self) -> frozenset[str]:
        """The limits for which preallocation is on: CPU and memory for a service, memory for a watched job."""
        switch = self.policy.preallocate
        cpu = self.is_service and switch in (True, "cpu")
        memory = (self.is_service or self.watched) and switch in (True, "memory")
        return frozenset(name for name, on in ((CPU_LIMIT, cpu), (MEMORY_LIMIT, memory)) if on)

    @property
    def has_preallocation(self) -> bool:
        """Whether it holds preallocated capacity, or is meant to."""
        marked = any(one.preallocated for one in self.record.accounts.values())
        return self.reported is not None and bool(marked or self.preallocates)

    @property
    def uses_preallocation(self) -> bool:
        """Whether it uses more than its baseline would allow. Until its first sample, that must be assumed."""
        if (sample := self.sample) is None:
            return not self.stopped and any(one.preallocated for one in self.record.accounts.values())
        used = {CPU_LIMIT: sample.usage.cpu, MEMORY_LIMIT: sample.memory_working_set or sample.usage.memory}
        return any(one.preallocated and used[name] > one.baseline for name, one in self.record.accounts.items())

    @property
    def priority(self) -> int:
        """Its priority, or that of a service which depends on it if that is higher."""
        return max(one.policy.priority for one in (self, self.serves, self.caller) if one)

    @property
    def program(self) -> str:
        """Its name across deployments, and its image; empty: not known."""
        return f"{self.report.history_name} {self.report.image_id}" if self.report and self.report.image_id else ""

    @property
    def late(self) -> bool:
        """Whether the workload's own application misses a threshold."""
        episode = self.record.episode
        return episode is not None and episode.urgent and episode.caller is None and not self.stopped

    @property
    def involved(self) -> bool:
        """Whether time or samples may change its plan. The others only hold capacity, or unused preallocation."""
        record, policy = self.record, self.policy
        changed = not all(one.at_rest for one in record.accounts.values()) or self.uses_preallocation
        pending = (
            record.episode
            or record.pending_event_id
            or record.results
            or record.growth
            or record.headroom
            or record.boost_until > LONG_AGO
        )
        standing = (
            policy.lend
            or policy.mode
            or policy.depends_on
            or policy.observe
            or (policy.background and self.reported)
        )
        return bool(changed or pending or self.actions or standing)

    @property
    def stopped(self) -> bool:
        """Whether the workload's container is known not to run. ResourceManager keeps its capacity for a while."""
        return (
            self.reported is not None
            and self.reported.state.reason in (Reason.NOT_RUNNING, Reason.UNKNOWN_WORKLOAD)
            and self.reported.state.actual is None
        )

    def _awaits_state(self, now: float) -> bool:
        """Whether the workload's last action has ended, and the state that shows this has yet to come."""
        known, record = self.reported, self.record
        lags = known is not None and known.state.generation < record.generation and known.at <= record.ended_at
        return lags and now - record.ended_at < BEHIND_S

    def _record_prevails(self, now: float) -> bool:
        """Whether to trust the record, because the reported state lags or shows a change that may still fail."""
        known, record = self.reported, self.record
        return self._awaits_state(now) or (
            known is not None
            and known.state.sync_state in (SyncState.PENDING, SyncState.APPLYING)
            and known.state.generation > record.generation
            and any(one.cause and one.given != known.limits.get(name) for name, one in record.accounts.items())
        )

    def generation(self, now: float) -> int:
        """The generation that an action is decided on."""
        return (
            self.reported.state.generation
            if self.reported and not self._record_prevails(now)
            else self.record.generation
        )

    def limits(self, now: float) -> dict[str, int]:
        """Its scaled limits. Those that an open action changes are as before it."""
        found = dict(self.reported.limits) if self.reported else {}
        if self._record_prevails(now):
            found |= {name: one.given for name, one in self.record.accounts.items() if name in found and one.cause}
        for action in self.actions.values():
            found |= {name: value for name, value in action.replaced.numbers.items() if name in found}
        return found

    def valid_record(self, now: float) -> Record:
        """Its record, without what others have made void. Nothing is deleted for that: the state may be stale.

        A limit that is not what piriscale gave is its owner's, whoever set it. So is one that was released.
        Only a loan or a preallocation stays what it is after a release.
        """
        record, limits = self.record, self.limits(now)
        if not record.container and self.report is not None:
            record = replace(record, container=self.report.runtime_id)
        if (
            self.reported is None
            or self._record_prevails(now)
            or 0 < self.reported.state.generation < record.generation
        ):
            return record
        managed = self.reported.desired
        if self.reported.state.generation == record.generation:  # ours, even if a stale state said otherwise
            ours = record.accounts.keys() & managed.keys() & limits.keys()
            record = record.with_accounts(
                **{name: replace(record.accounts[name], given=limits[name]) for name in ours}
            )
        accounts = ((name, one) for name, one in record.accounts.items() if limits)
        return record.without(
            {
                name
                for name, one in accounts
                if not KINDS[name].same(one.given, limits.get(name, 0))
                or (one.cause and name not in managed and not one.temporary)
            }
        )

    def waits_for(self, name: str) -> int:
        """The target of its raise that waits for falls; 0: none. They are due even if the plan has moved on."""
        waiting = (one for one in self.actions.values() if one.keeps_room and not one.dry_run)
        return max((one.target.number(name) or 0 for one in waiting), default=0)

    def holds(self, name: str, now: float) -> int:
        """The capacity that the workload takes, or may take through an open action."""
        held = self.reported.held[name] if self.reported else 0
        if not self.actions and not self.record.accounts:
            return held
        asked = [
            (one.target.number(name) or 0, one.cause.type) for one in self.actions.values() if not one.dry_run
        ]
        limit = self.limits(now).get(name, 0) if self.actions or self._awaits_state(now) else held
        limit = max((limit, *(target for target, _ in asked)))
        granted = (target for target, cause in asked if cause is not CauseType.LEND)
        return max((self.reported.allocated(name, limit) if self.reported else limit, *granted))


@dataclass(eq=False)
class Node:
    """One node and its workloads."""

    name: str
    workloads: dict[str, Workload] = field(default_factory=dict)
    capacity: NodeCapacity | None = None
    unexplained: dict[str, int] = field(default_factory=dict)
    """Allocated capacity that no state shows, such as the use of containers without limits. Negative with pods."""
    state_at: float = LONG_AGO
    """When a state arrived that `capacity` may not reflect yet."""
    newest: str | None = None
    """The workload that started last."""
    asked_at: float = LONG_AGO
    """When the node's agent was last asked what lenders need."""
    use_of_others: MovingMean | None = None
    """The millicores that background jobs cannot borrow."""
    contended_at: dict[str, float] = field(default_factory=dict)
    """For each resource, when a workload or a person last took more of it."""
    demands: dict[str, WorkloadDemand] = field(default_factory=dict)
    loans: NodeLoans | None = None
    """Both as they are retained."""

    def calibrate(self, now: float) -> None:
        """Compare the capacity with the states, unless the two may describe different moments."""
        busy = now - self.state_at < FOLLOWS_S or any(
            one.actions or one.foreign for one in self.workloads.values()
        )
        if self.capacity is not None and not busy:
            held = [one.reported.held for one in self.workloads.values() if one.reported]
            allocated = rooms(self.capacity.allocated)
            self.unexplained = {name: allocated[name] - sum(one[name] for one in held) for name in ROOMS}

    def is_calm(self, name: str, now: float) -> bool:
        """Whether nobody has taken more of a resource for some seconds, so that it can be preallocated."""
        return now - self.contended_at.get(name, LONG_AGO) >= CALM_S

    def free(self, name: str, now: float) -> int | None:
        """The capacity that nobody holds, negative if the node is overcommitted; None: not known."""
        if self.capacity is None or name not in ROOMS:
            return None
        held = sum(one.holds(name, now) for one in self.workloads.values())
        return ROOMS[name].room(self.capacity.grantable) - self.unexplained.get(name, 0) - held

    @property
    def overcommitted(self) -> bool:
        """Whether the node's CPU limits add up to more than it has for containers."""
        known = self.capacity
        return known is not None and known.allocated.cpu > known.total.cpu - known.reserved.cpu

    def possible(self, workload: Workload) -> dict[str, tuple[int, str]]:
        """The most that a workload could use of each resource here, and why."""
        found = {}
        if self.capacity is not None:
            for name, most in rooms(self.capacity.total.less(self.capacity.reserved)).items():
                found[name] = (most, f"{self.name} has only {KINDS[name].show(most)} for containers")
        actual = workload.reported.state.actual if workload.reported else None
        if actual is not None and actual.cpuset_cpus:
            most = len(parse_cpuset(actual.cpuset_cpus)) * MILLICORES_PER_CPU
            bound = (most, f"its cpuset has only {CPU.show(most)}")
            found[CPU_LIMIT] = min(bound, found.get(CPU_LIMIT, bound))
        return found

    def in_full_pod(self, workload: Workload, name: str) -> bool:
        """Whether the workload's pod or slice counts with its own limit. Its members then take no capacity."""
        for parent in (workload.report and workload.report.parents) or ():
            members = (
                one for one in self.workloads.values() if one.report and parent in (one.report.parents or ())
            )
            if sum(one.reported.held[name] for one in members if one.reported) >= (
                parent.limits.number(name) or math.inf
            ):
                return True
        return False

    def waiting(self, name: str, now: float) -> Iterator[tuple[str, int]]:
        """The workloads whose people or whose withheld limits wait for capacity, and how much each lacks."""
        for one in self.workloads.values():
            temporary = name in one.record.accounts and one.record.accounts[name].temporary
            withheld = one.reported if one.reported and one.reported.withheld and not temporary else None
            if withheld and (lacks := withheld.desired.get(name, 0) - one.holds(name, now)) > 0:
                yield one.name, lacks
            for foreign in one.foreign.values():
                target = foreign.waits_for.number(name) if foreign.waits_for else None
                if target is not None and target > one.holds(name, now):
                    yield one.name, target - one.holds(name, now)

    def neighbourhood(self, beside: Workload) -> Neighbourhood:
        """What the other containers use."""
        others = (one for one in self.workloads.values() if one is not beside and not one.stopped)
        used = {one.name: one.used.cpu for one in others if one.used}
        return Neighbourhood(used, self.capacity.total.cpu if self.capacity else None)

    def fair_share(self, service: Workload) -> int:
        """An equal part of the CPU for a service, and for each other that searches or is short of it."""
        parts, cpu = 1, self.capacity.grantable.cpu if self.capacity else LARGEST_QUANTITY
        for one in self.workloads.values():
            if one is service or one.reported is None or one.stopped:
                continue
            short = one.record.search or (one.sample and DEFAULT_SIGNS.cpu_in(one.sample).short)
            if short and one.is_service:
                parts += 1
            else:
                account = one.record.accounts.get(CPU_LIMIT)
                cpu -= account.baseline if account else one.reported.held[CPU_LIMIT]
        return cpu // parts

    @property
    def default_weight(self) -> int:
        """The CPU shares of a container whose weight nobody has set. That depends on the node's OCI runtime."""
        return next(
            (one.sample.default_shares for one in self.workloads.values() if one.sample), KERNEL_CPU_SHARES
        )

    def lowest_weighted(self) -> Workload | None:
        """The workload of the lowest priority whose weight is raised."""
        weights = ((one, one.record.accounts.get(WEIGHT)) for one in self.workloads.values())
        raised = (one for one, weight in weights if weight and weight.raised and one.reported and not one.stopped)
        return min(raised, key=lambda one: one.priority, default=None)
