"""A node as PolicyManager knows it: its workloads, and the capacity that they leave free."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Final

from components.common.measurement.signs import DEFAULT_SIGNS
from components.policy_manager.inputs.facts import Neighbourhood
from components.policy_manager.inputs.record import CPU_LIMIT, LONG_AGO, MEMORY_LIMIT, WEIGHT
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement.tuning import CALM_S
from components.policy_manager.measurement.usage import MovingMean
from schemas.allocation import PullpiriPolicy, WorkloadDemand
from schemas.capacity import allocation, kept_for_host, limits_above, margin, usable
from schemas.instant import PASSED_MAX, PERMITTED_MAX, InstantBounds, PermitRequest, PermitStatus
from schemas.limits import (
    CPU,
    CPU_SHARES,
    KERNEL_CPU_SHARES,
    KINDS,
    ROOMS,
    Amount,
    is_lowest_weight,
    parse_cpuset,
    rooms,
)
from schemas.processor_sets import UNKNOWN, is_bound, is_confined, processors_of, sets_of, shared_of
from schemas.resources import NodeCapacity, ProcessorSet
from schemas.room import Capacity, Holding, overlap, set_id, taken_together
from schemas.scaling import NodeLoans
from schemas.units import LARGEST_QUANTITY, MILLICORES_PER_CPU

FOLLOWS_S: Final = 0.5
"""After a workload's state has changed, the node's new capacity arrives within this time."""


@dataclass(eq=False)
class Node:
    """One node and its workloads."""

    name: str
    workloads: dict[str, Workload] = field(default_factory=dict)
    capacity: NodeCapacity | None = None
    unexplained: dict[str, int] = field(default_factory=dict)
    """The allocated limits that no workload's state accounts for, such as those of a failed action."""
    state_at: float = LONG_AGO
    """When a state arrived that `capacity` may not reflect yet."""
    newest: str | None = None
    """The workload that started last."""
    asked_at: float = LONG_AGO
    """When the node's agent was last asked for the peak needs of lenders."""
    use_of_others: dict[frozenset[int] | None, MovingMean] = field(default_factory=dict)
    """The mean CPU usage of the workloads that do not borrow, in each set of processors; None: on the node."""
    protected: list[Workload] = field(default_factory=list)
    """The containers that piriscale may not touch, as of the last snapshot."""
    policy_at_risk: PullpiriPolicy | None = None
    """The Policy by which Pullpiri would remove a package if background jobs made the node busy."""
    contended_at: dict[str, float] = field(default_factory=dict)
    """For each resource, when an automatic or manual action last asked for more of it."""
    demands: dict[str, WorkloadDemand] = field(default_factory=dict)
    """The plans that are retained on the broker, by workload."""
    loans: NodeLoans | None = None
    """The message about lenders and background jobs that is retained on the broker."""
    permit_request: PermitRequest | None = None
    permit_asked: bool = False
    """Whether the last request that was sent asked for anything."""
    repeat_permit_at: float = LONG_AGO
    repeat_permit_s: float = 0.0
    """The request is sent again at that monotonic time, which is so long after its last sending."""
    permit: PermitStatus | None = None
    """The agent's newest answer to a permit."""
    boot_id: int = 0
    """The boot of the agent that sent the newest snapshot."""
    instant: dict[str, InstantBounds] = field(default_factory=dict)
    """The workloads whose limits the agent raises by itself now."""

    def follow_permit(self) -> None:
        """Update `instant`. The retained status of an agent's earlier boot promises nothing."""
        status = self.permit
        works = status is not None and status.boot_id == self.boot_id and not status.problem
        self.instant = {bounds.workload_id: bounds for bounds in status.workloads} if status and works else {}

    def confirmed(self, workload: Workload) -> InstantBounds | None:
        """The bounds that the agent applies to this container."""
        bounds = self.instant.get(workload.name)
        is_same = bounds is not None and workload.report and workload.report.runtime_id == bounds.runtime_id
        return bounds if is_same and not workload.stopped else None

    def instant_limits(self, workload: Workload) -> dict[str, int]:
        """The limits that the agent raises by itself for this container, each with its bound."""
        return bounds.most.numbers if (bounds := self.confirmed(workload)) else {}

    def moves_cpu(self, workload: Workload) -> bool:
        """Whether the agent has confirmed that it applies the whole CPU law when this service is held back."""
        return CPU_LIMIT in self.instant_limits(workload) and self.instant[workload.name].cpu is not None

    def services_are_calm(self, now: float) -> bool:
        """Whether no service that the watcher raises has got or asked for more CPU within the last seconds."""
        recent = (one for one in self.workloads.values() if now - one.record.searched_at < CALM_S)
        return not any(self.moves_cpu(one) for one in recent)

    def moves_memory(self, workload: Workload) -> bool:
        """Whether the node's agent has confirmed that it alone moves this container's memory limit.

        Otherwise the chain does, as with `instant = false`.
        """
        return MEMORY_LIMIT in self.instant_limits(workload) and self.instant[workload.name].memory is not None

    def calibrate(self, now: float) -> None:
        """Update `unexplained`, unless the capacity and the workloads' states may describe different moments."""
        busy = now - self.state_at < FOLLOWS_S or any(
            workload.actions or workload.foreign for workload in self.workloads.values()
        )
        if self.capacity is not None and not busy:
            allocated = rooms(self.capacity.allocated.less(self.unlimited_usage))
            self.unexplained = {name: allocated[name] - _total(name, self._as_reported(name)) for name in ROOMS}

    @property
    def unlimited_usage(self) -> Amount:
        """What ResourceManager counts for the containers without a limit."""
        return (self.capacity and self.capacity.unlimited_usage) or Amount()

    def is_calm(self, name: str, now: float) -> bool:
        """Whether nobody has taken more of a resource for some seconds, so that it can be preallocated."""
        return now - self.contended_at.get(name, LONG_AGO) >= CALM_S

    def follows_instant_change(self, name: str, now: float) -> bool:
        """Whether an instant raise may be known already, but not yet the decrease that paid for it."""
        accounts = (workload.record.accounts.get(name) for workload in self.workloads.values())
        return any(one and one.instant_at is not None and now - one.instant_at < FOLLOWS_S for one in accounts)

    def free(self, name: str, now: float) -> int | None:
        """The capacity that running workloads can still get, negative if they exceed the node; None: not known."""
        if self.capacity is None or name not in ROOMS:
            return None
        return self.unallocated(name, now, self.yielded(name, now))

    def unallocated(self, name: str, now: float, yielded: Mapping[Workload, int] | None = None) -> int:
        """The capacity that nobody has. Without `yielded`, that is what ResourceManager grants to anybody."""
        less = yielded or {}
        allocated = {one: one.allocated(name, now) - less.get(one, 0) for one in self.workloads.values()}
        return self._grantable(name) - _total(name, allocated)

    def yielded(self, name: str, now: float) -> dict[Workload, int]:
        """What each hold yields, as ResourceManager has published it. A workload's state may be newer."""
        published = (self.capacity and name in ROOMS and self.capacity.yielding) or {}
        stopped = (one for one in map(self.workloads.get, published) if one and one.stopped)
        parts = {one: min(ROOMS[name].room(published[one.name]), one.allocated(name, now)) for one in stopped}
        return {one: part for one, part in parts.items() if part}

    def shared(self, name: str, allocated: Mapping[Workload, int]) -> Capacity:
        """One resource of the node, if its workloads hold these limits."""
        sets, passes = (self.sets().items(), self.passes()) if name == CPU_LIMIT else ((), {})
        holdings = {
            one.name: Holding(
                limit,
                limits_above(one.parents, name),
                one.record.accounts[name].baseline if name in one.record.accounts else None,
                [(set_id(it.processors), it.allocatable) for cpus, it in sets if is_confined(runs_on(one), cpus)],
                passes.get(one.name),
            )
            for one, limit in allocated.items()
        }
        return Capacity(holdings, self._grantable(name), usage=partial(self._usage, name))

    def _grantable(self, name: str) -> int:
        """What the limits of the known workloads may add up to."""
        most = ROOMS[name].room(self.capacity.grantable) if self.capacity else LARGEST_QUANTITY
        return most - ROOMS[name].room(self.unlimited_usage) - self.unexplained.get(name, 0)

    def _as_reported(self, name: str) -> dict[Workload, int]:
        return {one: one.reported.allocated[name] for one in self.workloads.values() if one.reported}

    def _usage(self, name: str, workload_name: str) -> int | None:
        workload = self.workloads[workload_name]
        if name == CPU_LIMIT and workload.sample:
            return workload.needed_cpu
        used = workload.used or (workload.report.usage if workload.report else None)
        return None if used is None else ROOMS[name].room(used)

    def margin(self, name: str) -> int:
        """The part of the capacity that lies above the node's ceiling."""
        return ROOMS[name].room(margin(self.capacity)) if self.capacity else 0

    def kept_for_host(self, name: str) -> int:
        """The part of the margin that no automatic raise may take."""
        return ROOMS[name].room(kept_for_host(self.capacity)) if self.capacity else 0

    @property
    def overcommitted(self) -> bool:
        """Whether the node's CPU limits add up to more than it has for containers."""
        capacity = self.capacity
        return capacity is not None and capacity.allocated.cpu > usable(capacity).cpu

    def possible(self, workload: Workload) -> dict[str, tuple[int, str]]:
        """The most that a workload could use of each resource on this node, and the reason in words."""
        found = {}
        if self.capacity is not None:
            for name, most in rooms(usable(self.capacity)).items():
                found[name] = (most, f"{self.name} has only {KINDS[name].show(most)} for containers")
        if cpus := runs_on(workload):
            most = len(cpus) * MILLICORES_PER_CPU
            bound = (most, f"its cpuset has only {CPU.show(most)}")
            found[CPU_LIMIT] = min(bound, found.get(CPU_LIMIT, bound))
        for other in () if "max_shares" in workload.policy.model_fields_set else self.protected:
            actual = other.reported.state.actual if other.reported else None
            weight = (actual and actual.cpu_shares) or 0
            # 2048 shares are meant as a raise, even where the runtime maps them below the default weight.
            is_raised = CPU_SHARES.exceeds(weight, KERNEL_CPU_SHARES) and weight != self.default_weight
            if is_raised and overlap(cpus, runs_on(other)):
                why = f"{other.name}, which is protected, has only {weight} shares"
                bound = (weight, f"{why}; set `max_shares` in a [[policy]] to pass that")
                found[WEIGHT] = min(bound, found.get(WEIGHT, bound))
        return found

    def in_full_pod(self, workload: Workload, name: str) -> bool:
        """Whether a raise takes no further capacity, because the limit of a pod or slice is allocated instead."""
        if not (workload.reported and workload.parents):
            return False
        allocated = self._as_reported(name)
        return _total(name, allocated | {workload: allocated[workload] + 1}) == _total(name, allocated)

    def waiting(self, name: str, now: float) -> Iterator[tuple[str, int]]:
        """The workloads whose manual action or withheld limit waits for capacity, and how much each lacks."""
        for workload in self.workloads.values():
            if (reported := workload.reported) and reported.withheld:
                temporary = name in workload.record.accounts and workload.record.accounts[name].temporary
                if not temporary and (lacks := reported.desired.get(name, 0) - workload.allocated(name, now)) > 0:
                    yield workload.name, lacks
            for foreign in workload.foreign.values():
                target = foreign.waits_for.number(name) if foreign.waits_for else None
                if target is not None and target > workload.allocated(name, now):
                    yield workload.name, target - workload.allocated(name, now)

    def neighbourhood(self, beside: Workload) -> Neighbourhood:
        """The CPU usage of the running containers that share a processor with `beside`."""
        others = [one for one in self.workloads.values() if one is not beside and not one.stopped]
        cpus, usage = runs_on(beside), {one: one.used.cpu for one in others if one.used}
        used = {one.name: cpu for one, cpu in usage.items() if overlap(cpus, runs_on(one))}
        services = frozenset(name for name in used if self.workloads[name].is_service)
        outweighs = not has_raised_weight(beside) and any(has_raised_weight(one) and one.runs for one in others)
        if self.capacity is None:
            return Neighbourhood(used, None, services, outweighs=outweighs)
        room = min(
            size - sum(allocation(CPU, (usage[one],), one.borrows_above) for one in members if one in usage)
            for size, members in self.parts().values()
            if beside in members
        )
        own_cpu = min(self.capacity.total.cpu, len(cpus) * MILLICORES_PER_CPU or LARGEST_QUANTITY)
        limits = {name: sample.limits for name in used if (sample := self.workloads[name].sample)}
        lightest = frozenset(name for name, its in limits.items() if is_lowest_weight(its.cpu_shares))
        # A background job without a CPU limit has the baseline 0, and no loan that could be taken back.
        borrowers = frozenset(name for name in used if self.workloads[name].borrows_above)
        unlimited_cpu = sum(used[name] for name, its in limits.items() if not (its.cpu_limit or name in lightest))
        return Neighbourhood(used, own_cpu, services, room, outweighs, unlimited_cpu, borrowers, lightest)

    def sets(self) -> dict[frozenset[int], ProcessorSet]:
        """The sets of processors that can be full while the node is not, the smallest first."""
        if (capacity := self.capacity) is None:
            return {}
        found = sets_of(capacity, map(runs_on, self.workloads.values()))
        found |= {cpus: one for one in capacity.sets or () if (cpus := parse_cpuset(one.processors)) in found}
        return {cpus: one for cpus, one in found.items() if is_bound(capacity, one)}

    def parts(self) -> dict[frozenset[int] | None, tuple[int, Collection[Workload]]]:
        """Each of those sets and then the node, with its members and the CPU that they can really use together."""
        everybody = self.workloads.values()
        found: dict[frozenset[int] | None, tuple[int, Collection[Workload]]] = {
            cpus: (part.usable, [one for one in everybody if is_confined(runs_on(one), cpus)])
            for cpus, part in self.sets().items()
        }
        return found | {None: (usable(self.capacity).cpu, everybody)} if self.capacity else {}

    def pinned(self) -> dict[Workload, frozenset[int]]:
        """The processors of each running workload that is confined to one of those sets."""
        sets = self.sets()
        return {one: runs_on(one) for one in self.workloads.values() if runs_on(one) in sets} if sets else {}

    def passes(self) -> dict[str, tuple[str, ...]]:
        """Each pinned workload that is not protected, with those whose usage does not block its raise.

        A service never gives its baseline. Those that are only kept off the isolated processors count as pinned
        only if the baselines exceed the shared processors, because none of them could be raised otherwise.
        """
        pinned, shared = self.pinned(), shared_of(self.capacity) if self.capacity else UNKNOWN
        baselines = sum(one.baseline_cpu for one, cpus in pinned.items() if cpus <= shared)
        is_overcommitted = any(baselines > it.allocatable for cpus, it in self.sets().items() if cpus == shared)
        found = [(one.name, one.rank, cpus) for one, cpus in pinned.items() if cpus != shared or is_overcommitted]
        found = sorted(row for row in found if not row[1].is_protected)[:PERMITTED_MAX]
        jobs = [row for row in found if not row[1].is_service]
        return {
            name: tuple(job for job, its, there in jobs if own.is_service and cpus & there and its.yields_to(own))[
                :PASSED_MAX
            ]
            for name, own, cpus in found
        }

    def fair_share(self, service: Workload) -> int:
        """Divide the node's CPU equally between `service` and the other services that search or are short of CPU.

        All other workloads keep their baselines. With 1800m to grant, two such services and a job with a baseline
        of 200m, the result is 800m.
        """
        parts, cpu = 1, self.capacity.grantable.cpu if self.capacity else LARGEST_QUANTITY
        for other in self.workloads.values():
            if other is service or other.reported is None or other.stopped:
                continue
            short = other.record.search or (other.sample and DEFAULT_SIGNS.cpu_in(other.sample).short)
            if short and other.is_service:
                parts += 1
            else:
                account = other.record.accounts.get(CPU_LIMIT)
                cpu -= account.baseline if account else other.reported.allocated[CPU_LIMIT]
        return cpu // parts

    @property
    def default_weight(self) -> int:
        """The CPU shares of a container whose weight nobody has set. That depends on the node's OCI runtime."""
        return next(
            (workload.sample.default_shares for workload in self.workloads.values() if workload.sample),
            KERNEL_CPU_SHARES,
        )

    def peer_needing_weight(self, beside: Workload) -> str | None:
        """Another workload of the same priority that asks for more weight. Merely keeping it does not count."""
        for other in self.workloads.values():
            account = other.record.accounts.get(WEIGHT)
            asks = account is not None and account.need > account.baseline and not other.policy.observe
            if asks and other is not beside and other.priority == beside.priority and other.runs:
                return other.name
        return None


def runs_on(workload: Workload) -> frozenset[int]:
    """The processors of a workload. They are not known while it does not run."""
    actual = workload.reported.state.actual if workload.reported else None
    return processors_of(workload.report.cpu_place if workload.report else None, actual) if actual else UNKNOWN


def _total(name: str, allocated: Mapping[Workload, int]) -> int:
    return taken_together((limit, limits_above(one.parents, name)) for one, limit in allocated.items())


def has_raised_weight(workload: Workload) -> bool:
    """An open action counts, or a higher priority would weigh less until that action and its own have ended."""
    if (account := workload.record.accounts.get(WEIGHT)) is None:
        return False
    targets = (action.target.cpu_shares or 0 for action in workload.actions.values() if not action.dry_run)
    return account.raised or max(targets, default=0) > account.baseline
