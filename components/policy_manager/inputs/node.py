"""Describes a node as PolicyManager knows it: its workloads, and what ResourceManager and its agent report."""

from collections.abc import Collection
from dataclasses import dataclass, field

from components.capacity.arithmetic import allocation, margin, usable
from components.capacity.processor_sets import UNKNOWN, is_bound, is_confined, processors_of, sets_of, shared_of
from components.capacity.room import Bound, overlap
from components.policy_manager.inputs.facts import Neighbourhood
from components.policy_manager.inputs.record import CPU_LIMIT, LONG_AGO, MEMORY_LIMIT, WEIGHT
from components.policy_manager.inputs.workload import Workload
from components.runtime.messaging.aliases import Aliases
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
from schemas.messages.allocation import PullpiriPolicy, WorkloadDemand
from schemas.messages.instant import (
    PASSED_MAX,
    PERMITTED_MAX,
    InstantBounds,
    InstantRefusal,
    LimitStatus,
    PermitRequest,
    PermitStatus,
    Proposal,
)
from schemas.messages.resources import NodeCapacity, ProcessorSet, reservation_of
from schemas.messages.scaling import NodeLoans
from schemas.units import LARGEST_QUANTITY, MILLICORES_PER_CPU


@dataclass(eq=False)
class Node:
    """One node and its workloads."""

    name: str
    workloads: dict[str, Workload] = field(default_factory=dict)
    capacity: NodeCapacity | None = None
    aliases: Aliases = field(default_factory=Aliases)
    """The other names by which applications may call its containers."""
    protected: list[Workload] = field(default_factory=list)
    """The containers that piriscale may not touch, as of the last snapshot."""
    policy_at_risk: PullpiriPolicy | None = None
    """The Policy by which Pullpiri would remove a package if background jobs made the node busy."""
    demands: dict[str, WorkloadDemand] = field(default_factory=dict)
    """The plans that are retained on the broker, by workload."""
    loans: NodeLoans | None = None
    """The message about lenders and background jobs that is retained on the broker."""
    permit_request: PermitRequest | None = None
    permit_asked: bool = False
    """Whether the last request that was sent asked for anything."""
    repeat_permit_at: float = LONG_AGO
    """The monotonic time at which the request is sent again."""
    repeat_permit_s: float = 0.0
    """The present delay between two repetitions of the request."""
    permit: PermitStatus | None = None
    """The agent's newest answer to a permit."""
    boot_id: int = 0
    """The boot of the agent that sent the newest snapshot."""
    instant: dict[str, InstantBounds] = field(default_factory=dict)
    """The workloads whose limits the agent raises by itself now."""
    limit_statuses: dict[tuple[str, str], LimitStatus] = field(default_factory=dict)
    """What the agent has decided about each limit that is not at rest, by the names of workload and limit."""
    limits_boot_id: int = 0
    """The boot of the agent that has published those."""

    @property
    def answer(self) -> PermitStatus | None:
        """The permit's status, if the watcher works. The retained status of an earlier boot promises nothing."""
        status = self.permit
        return status if status and status.boot_id == self.boot_id and not status.problem else None

    def follow_permit(self) -> None:
        """Take the bounds in `instant` from the agent's newest answer."""
        self.instant = {bounds.workload_id: bounds for bounds in self.answer.workloads} if self.answer else {}

    def confirmed(self, workload: Workload) -> InstantBounds | None:
        """Return the bounds that the agent applies to this container."""
        bounds = self.instant.get(workload.name)
        is_same = bounds is not None and workload.report and workload.report.runtime_id == bounds.runtime_id
        return bounds if is_same and not workload.stopped else None

    def instant_limits(self, workload: Workload) -> dict[str, int]:
        """Return the limits that the agent raises by itself for this container, each with its maximum."""
        bounds = self.confirmed(workload)
        return bounds.most.numbers if bounds else {}

    def moves_cpu(self, workload: Workload) -> bool:
        """Return whether the agent raises this CPU limit at the moment of need, or proposes that."""
        proposed = (self.answer.proposing or {}).get(workload.name) if self.answer else None
        proposes = proposed is not None and proposed.cpu_limit is not None and workload.runs
        return proposes or CPU_LIMIT in self.instant_limits(workload)

    def limit_status(self, workload: Workload, name: str) -> LimitStatus | None:
        """Return what the agent says about a limit of this container, or None if that limit is at rest."""
        status = self.limit_statuses.get((workload.name, name))
        if status is None or workload.report is None or self.limits_boot_id != self.boot_id:
            return None
        return status if status.runtime_id == workload.report.runtime_id and not workload.stopped else None

    def proposals(self, workload: Workload) -> dict[str, Proposal]:
        """Return what the agent proposes for each limit of this container."""
        status = self.answer
        report = workload.report
        if status is None or report is None:
            return {}
        return {
            proposal.limit: proposal
            for proposal in status.proposals or ()
            if proposal.runtime_id == report.runtime_id
        }

    def refusal(self, workload: Workload, now: float, name: str) -> InstantRefusal | None:
        """Return why the agent stops a limit below its maximum, unless the limit has passed that point since."""
        status = self.answer
        episode = workload.record.episode
        listed = [*(status.refusals or ()), *(status.blocked or ())] if status else []
        if episode and name in episode.denied and name in workload.obstacles:
            listed.append(workload.obstacles[name])
        runtime_id = workload.report.runtime_id if workload.report else None
        own = [refusal for refusal in listed if refusal.runtime_id == runtime_id and refusal.limit == name]
        if not own or workload.stopped:
            return None
        limit = workload.limits(now).get(name)
        if limit is None:  # a refusal can arrive before the state
            return None
        for refusal in own:
            # While a higher rank waits for processors, the attainable limit moves with the node's usage.
            still_holds = limit <= refusal.attainable or refusal.bound == Bound.PROCESSORS
            if still_holds and refusal.bound != Bound.MAXIMUM:
                return refusal
        return None

    def has_free(self, workload: Workload, name: str, more: int) -> bool:
        """Return whether the free capacity that ResourceManager has published covers a raise by `more`.

        That figure says nothing about a limited pod or set of processors. It is also outdated while it does not
        count all open raises.
        """
        capacity = self.capacity
        if capacity is None or name not in ROOMS:
            return True
        if any(parent.limits.number(name) for parent in workload.parents):
            return False
        if name == CPU_LIMIT and any(is_confined(runs_on(workload), cpus) for cpus in self.sets()):
            return False
        is_up_to_date = all(
            reservation_of(other.name, action.action_id) in capacity.reservations
            for other in self.workloads.values()
            for action in other.open_raises(name)
        )
        return is_up_to_date and more <= ROOMS[name].room(capacity.available.less(margin(capacity)))

    def others_hold_extra(self, beside: Workload, name: str) -> bool:
        """Return whether another workload has a raise of this limit, which it may give back."""
        return any(
            other.is_raised(name) for other in self.workloads.values() if other is not beside and other.runs
        )

    def room_for_start(self, workload: Workload, name: str) -> int | None:
        """Return how much more ResourceManager has for a container that does not run.

        It is None until ResourceManager has heard that the container has stopped.
        """
        capacity = self.capacity
        if capacity is None or capacity.for_starts is None:
            return None
        own_hold = (capacity.yielding or {}).get(workload.name, Amount())
        return ROOMS[name].room(capacity.for_starts.less(own_hold))

    @property
    def awaits_room(self) -> bool:
        """Whether a manual action waits for capacity."""
        return any(
            action.waits_for for workload in self.workloads.values() for action in workload.foreign.values()
        )

    def moves_memory(self, workload: Workload) -> bool:
        """Return whether the agent has confirmed that it raises this memory limit by itself."""
        return MEMORY_LIMIT in self.instant_limits(workload) and self.instant[workload.name].memory is not None

    @property
    def overcommitted(self) -> bool:
        """Whether the node's CPU limits add up to more than it has for containers."""
        capacity = self.capacity
        return capacity is not None and capacity.allocated.cpu > usable(capacity).cpu

    def possible(self, workload: Workload) -> dict[str, tuple[int, str]]:
        """Return the highest value of each limit that a workload could use here, and the reason in words."""
        maxima = {}
        if self.capacity is not None:
            for name, maximum in rooms(usable(self.capacity)).items():
                maxima[name] = (maximum, f"{self.name} has only {KINDS[name].show(maximum)} for containers")
        if cpus := runs_on(workload):
            maximum = len(cpus) * MILLICORES_PER_CPU
            bound = (maximum, f"its cpuset has only {CPU.show(maximum)}")
            maxima[CPU_LIMIT] = min(bound, maxima.get(CPU_LIMIT, bound))
        if "max_shares" in workload.policy.model_fields_set:
            return maxima
        # By default, no workload may outweigh a protected container whose owner has raised its weight.
        for other in self.protected:
            actual = other.reported.state.actual if other.reported else None
            weight = (actual and actual.cpu_shares) or 0
            if self._is_raised_by_owner(weight) and overlap(cpus, runs_on(other)):
                why = f"{other.name}, which is protected, has only {weight} shares"
                bound = (weight, f"{why}; set `max_shares` in a [[policy]] to pass that")
                maxima[WEIGHT] = min(bound, maxima.get(WEIGHT, bound))
        return maxima

    def _is_raised_by_owner(self, weight: int) -> bool:
        # 2048 shares are meant as a raise, even where the runtime maps them below the default weight.
        return CPU_SHARES.exceeds(weight, KERNEL_CPU_SHARES) and weight != self.default_weight

    def protected_peer(self, workload: Workload) -> str | None:
        """Return a protected container on a workload's processors that any raised weight would pass.

        A written `max_shares` allows that. A weight that its owner has raised bounds the raise in `possible`.
        """
        if "max_shares" in workload.policy.model_fields_set:
            return None
        for other in self.protected:
            if other.reported is None:
                continue
            # One that has just stopped still counts, or each of its restarts would change the weights twice.
            limits = other.reported.state.actual or other.reported.last_seen
            weight = limits.cpu_shares
            if weight is None or self._is_raised_by_owner(weight):
                continue
            is_passed_already = CPU_SHARES.exceeds(workload.baseline(WEIGHT), weight)
            cpus = runs_on(other) or processors_of(None, limits)
            if not is_passed_already and overlap(runs_on(workload), cpus):
                return other.name
        return None

    def neighbourhood(self, beside: Workload) -> Neighbourhood:
        """Describe the running containers that share a processor with `beside`."""
        others = [other for other in self.workloads.values() if other is not beside and not other.stopped]
        cpus = runs_on(beside)
        usage = {other: other.used.cpu for other in others if other.used}
        used = {other.name: cpu for other, cpu in usage.items() if overlap(cpus, runs_on(other))}
        services = frozenset(name for name in used if self.workloads[name].is_service)
        outweighs = not has_raised_weight(beside) and any(
            has_raised_weight(other) and other.runs for other in others
        )
        if self.capacity is None:
            return Neighbourhood(used, None, services, outweighs=outweighs)
        room = min(
            size
            - sum(allocation(CPU, (usage[other],), other.borrows_above) for other in members if other in usage)
            for size, members in self.parts().values()
            if beside in members
        )
        own_cpu = min(self.capacity.total.cpu, len(cpus) * MILLICORES_PER_CPU or LARGEST_QUANTITY)
        limits = {name: sample.limits for name in used if (sample := self.workloads[name].sample)}
        lightest = frozenset(name for name, sampled in limits.items() if is_lowest_weight(sampled.cpu_shares))
        # A background job without a CPU limit has the baseline 0, and no loan that could be taken back.
        borrowers = frozenset(name for name in used if self.workloads[name].borrows_above)
        unlimited_cpu = sum(
            used[name] for name, sampled in limits.items() if not (sampled.cpu_limit or name in lightest)
        )
        return Neighbourhood(
            cpu_by_name=used,
            node_cpu=own_cpu,
            services=services,
            room=room,
            outweighs=outweighs,
            unlimited_cpu=unlimited_cpu,
            borrowers=borrowers,
            lightest=lightest,
        )

    def sets(self) -> dict[frozenset[int], ProcessorSet]:
        """Return the sets of processors that can be full while the node is not, the smallest first."""
        capacity = self.capacity
        if capacity is None:
            return {}
        sets = sets_of(capacity, map(runs_on, self.workloads.values()))
        for published in capacity.sets or ():
            cpus = parse_cpuset(published.processors)
            if cpus in sets:
                sets[cpus] = published
        return {cpus: processor_set for cpus, processor_set in sets.items() if is_bound(capacity, processor_set)}

    def parts(self) -> dict[frozenset[int] | None, tuple[int, Collection[Workload]]]:
        """Return the usable CPU and the members of each set of processors. The key None is the whole node."""
        if self.capacity is None:
            return {}
        everybody = self.workloads.values()
        parts: dict[frozenset[int] | None, tuple[int, Collection[Workload]]] = {}
        for cpus, processor_set in self.sets().items():
            members = [workload for workload in everybody if is_confined(runs_on(workload), cpus)]
            parts[cpus] = (processor_set.usable, members)
        parts[None] = (usable(self.capacity).cpu, everybody)
        return parts

    def pinned(self) -> dict[Workload, frozenset[int]]:
        """Return the processors of each running workload that is confined to one of the `sets`."""
        sets = self.sets()
        if not sets:
            return {}
        return {workload: runs_on(workload) for workload in self.workloads.values() if runs_on(workload) in sets}

    def passes(self) -> dict[str, tuple[str, ...]]:
        """Return each pinned workload that is not protected, with the jobs whose usage does not block its raise.

        Only a service passes others, and it passes only jobs, because a service never gives up its baseline.
        """
        pinned = self.pinned()
        shared = shared_of(self.capacity) if self.capacity else UNKNOWN
        # Workloads that are only kept off the isolated processors count as pinned only if their baselines exceed
        # the shared processors, because none of them could be raised otherwise.
        baselines = sum(workload.baseline_cpu for workload, cpus in pinned.items() if cpus <= shared)
        shared_set = self.sets().get(shared)
        is_overcommitted = shared_set is not None and baselines > shared_set.allocatable
        members = [
            (workload.name, workload.rank, cpus)
            for workload, cpus in pinned.items()
            if (cpus != shared or is_overcommitted) and not workload.is_protected
        ]
        members = sorted(members)[:PERMITTED_MAX]
        jobs = [(name, rank, cpus) for name, rank, cpus in members if not rank.is_service]
        passed_by = {}
        for name, rank, cpus in members:
            passed = [
                job
                for job, job_rank, job_cpus in jobs
                if rank.is_service and cpus & job_cpus and job_rank.yields_to(rank)
            ]
            passed_by[name] = tuple(passed[:PASSED_MAX])
        return passed_by

    @property
    def default_weight(self) -> int:
        """The CPU shares of a container whose weight nobody has set. That depends on the node's OCI runtime."""
        return next(
            (workload.sample.default_shares for workload in self.workloads.values() if workload.sample),
            KERNEL_CPU_SHARES,
        )

    def peer_needing_weight(self, beside: Workload) -> str | None:
        """Return another workload of the same priority that asks for more weight, and does not merely keep it."""
        for other in self.workloads.values():
            episode = other.record.episode
            mark = other.record.marks.get(WEIGHT)
            asks = episode and mark and (mark.need or WEIGHT in episode.short) and not other.policy.observe
            if asks and other is not beside and other.priority == beside.priority and other.runs:
                return other.name
        return None


def runs_on(workload: Workload) -> frozenset[int]:
    """Return the processors of a workload. They are not known while it does not run."""
    actual = workload.reported.state.actual if workload.reported else None
    if not actual:
        return UNKNOWN
    return processors_of(workload.report.cpu_place if workload.report else None, actual)


def has_raised_weight(workload: Workload) -> bool:
    """Return whether a workload has a raised weight, or an open action for one."""
    if WEIGHT not in workload.record.marks:
        return False
    # An open action counts, or a higher priority would weigh less until that action and its own have ended.
    targets = (action.target.cpu_shares or 0 for action in workload.actions.values() if not action.dry_run)
    return workload.is_raised(WEIGHT) or max(targets, default=0) > workload.baseline(WEIGHT)
