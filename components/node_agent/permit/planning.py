"""Joins a permit with the containers that run. The result is the watcher's plan."""

from collections.abc import Mapping
from functools import partial
from itertools import islice
from typing import Final, NamedTuple

from components.capacity.processor_sets import processors_of
from components.capacity.room import set_id
from components.node_agent.errors import ContainerRuntimeError
from components.node_agent.memo import Memo
from components.node_agent.observing.observe import ContainerSample, Observation
from components.node_agent.permit.claims import SharedPool
from components.node_agent.permit.members import SeenRun, member_of, unwatched
from components.node_agent.permit.refusals import blocked, with_all_holders
from components.node_agent.permit.stored_plan import stored_member, stored_plan
from components.node_agent.runtime import NO_LIMITS, ContainerRuntime, Enforced
from components.node_agent.scheduler.permit import ContainerPermit, NodePermit, container_permit
from components.node_agent.scheduler.plan import CPU, Amounts, Member, Plan
from schemas.limits import ROOMS, Limits, rooms
from schemas.messages.instant import REFUSALS_MAX, InstantBounds, InstantRefusal, Permit

OBSTACLES_S: Final = 10.0
"""A run that had no obstacles is not checked again for this long, or on a large node for `OBSTACLES_EACH_S` times
the number of its containers. The check takes many reads, and a peak causes many plans.
"""
OBSTACLES_EACH_S: Final = 0.2
ENDED_S: Final = 60.0
"""While the control plane is away, a container that has ended counts for this long."""


class Planned(NamedTuple):
    """A plan, and what it makes of the permit."""

    node_permit: NodePermit
    plan: Plan
    """The stored form of `node_permit`."""
    watched: tuple[InstantBounds, ...]
    """The permit's workloads, with only the limits that can be raised."""
    unwatched: dict[str, str]
    """Why a limit of a permitted workload cannot be raised, by the workload's name."""
    blocked: tuple[InstantRefusal, ...]
    """The watched limits for which there is no room at all. Only the first ones are published."""
    permit: Permit
    """The terms that the plan was made from."""
    proposing: dict[str, Limits]
    """The limits up to which raises are only proposed, by workload."""


class Starts(NamedTuple):
    """What a plan must know about the runs that are just beginning, by container id."""

    limits: Mapping[str, int]
    """The memory limits that are carried over."""
    early: frozenset[str]
    """The runs that no snapshot has shown yet. A question to Podman about them would wait for the start."""
    unnamed: frozenset[str]
    """The runs that ResourceManager's permit does not name. Their floors may be older than their baselines."""
    is_stored: bool
    """Whether the permit is from the file. Its ceiling leaves room for the containers that do not run."""
    later: Mapping[str, int] = {}
    """The memory limits that are carried over once a run has sized its heap."""
    ran_out: frozenset[str] = frozenset()
    """The containers that have run out of memory in an earlier run."""


class _Base(NamedTuple):
    """A container's last limit that may be a baseline, which is one that the watcher has not set."""

    limit: int | None
    seq: int
    """The first snapshot that showed this limit."""


class Planner:
    """Makes plans, and remembers the members of the last one. `plan` blocks, and must not run twice at once."""

    def __init__(self, runtime: ContainerRuntime, pool: SharedPool) -> None:
        self._runtime = runtime
        self._pool = pool
        self._members: Mapping[str, ContainerPermit] | None = None
        self._ended: dict[str, tuple[int, float]] = {}
        """The first snapshot that showed each member as no longer running, and its time."""
        self._started_at: dict[tuple[str, int], float] = {}
        self._bases: dict[str, _Base] = {}
        """The base of each member's memory limit."""
        self._cpu_bases: dict[str, _Base] = {}
        """The base of each member's CPU limit. Its `seq` is 0 unless somebody else has changed the limit."""
        self._writable_at: dict[tuple[str, int, str, int | None], float] = {}
        """When a limit of a run, under its `memory.high`, was last found to have no obstacle."""
        self._made = Memo[tuple[ContainerPermit, InstantBounds | None]]()
        self._stored = Memo[Member]()

    def plan(self, permit: Permit, seen: Observation, epoch_ms: int, starts: Starts | None = None) -> Planned:
        """Return the plan for the containers in `seen`. `epoch_ms` is the wall time of that observation."""
        starts = starts or Starts({}, frozenset(), frozenset(), is_stored=False)
        self._follow_runs(seen, epoch_ms)
        self._follow_bases(seen)
        self._follow_cpu_bases(seen)
        permitted = {bounds.runtime_id: bounds for bounds in permit.workloads}
        members = {}
        watched = []
        reasons_by_name = {}
        proposing = {}
        for sample in seen.samples:
            if sample.reading is None:
                continue
            run = self._run(sample, sample.reading, permit)
            if run is None:
                continue
            container_id = sample.container.id
            bounds = permitted.get(container_id)
            if bounds and bounds.workload_id == run.name:
                is_early = container_id in starts.early
                obstacles = self._obstacles(sample, sample.reading, bounds, seen.at, is_early=is_early)
                if reasons := _why_not_raised(obstacles, bounds):
                    reasons_by_name[run.name] = reasons
            else:
                bounds = None
                obstacles = {}
            inputs = (run, bounds, frozenset(obstacles))
            member, applied = self._made.get(container_id, inputs, partial(member_of, *inputs))
            if applied:
                members[container_id] = self._starting(container_id, member, starts)
                watched.append(applied)
            else:
                members[container_id] = member
            if maximums := _proposed_maximums(member):
                proposing[run.name] = Limits.model_validate(maximums)
        self._made.keep_only(members)
        self._members = self._with_earlier_members(members, permit, seen, is_stored=starts.is_stored)
        node_permit = _node_permit(permit, self._members)
        return Planned(
            node_permit=node_permit,
            plan=stored_plan(node_permit, self._stored_members(self._members), rooms(permit.grantable)),
            watched=tuple(watched),
            unwatched=reasons_by_name,
            blocked=_blocked_limits(node_permit, permit, seen),
            permit=permit,
            proposing=proposing,
        )

    def _stored_members(self, members: Mapping[str, ContainerPermit]) -> dict[str, Member]:
        self._stored.keep_only(members)
        return {
            container_id: self._stored.get(container_id, (member,), partial(stored_member, member))
            for container_id, member in members.items()
        }

    def _with_earlier_members(
        self, running: dict[str, ContainerPermit], permit: Permit, seen: Observation, *, is_stored: bool
    ) -> dict[str, ContainerPermit]:
        """Return the running members, together with the earlier ones that still take capacity."""
        earlier = self._members
        if earlier is None:
            earlier = {member_id: container_permit(stored) for member_id, stored in self._pool.members().items()}
        ended_s = 0.0 if is_stored else ENDED_S
        members = self._still_counted(earlier, running, permit, seen, ended_s) | running
        if not is_stored:
            return members
        # The stored permit has no reservations, but the plan of the last agent has.
        earlier_by_name = {member.name: member for member in earlier.values()}
        return {
            container_id: _with_pending_of(member, earlier_by_name.get(member.name))
            for container_id, member in members.items()
        }

    def _starting(self, container_id: str, member: ContainerPermit, starts: Starts) -> ContainerPermit:
        """Return a member with what applies only at the beginning of its run."""
        if container_id in starts.unnamed:
            member = member._replace(memory_baseline=None)
        if container_id in starts.ran_out:
            member = member._replace(ran_out=True)
        if container_id in starts.later:
            member = member._replace(later_limit=starts.later[container_id])
        if limit := starts.limits.get(container_id):
            member = member._replace(start_limit=limit)
            base = self._bases[container_id].limit
            if base and limit < base:
                member = member._replace(memory_baseline=base)
        return member

    def _follow_runs(self, seen: Observation, epoch_ms: int) -> None:
        """Note the monotonic start time of each new run, and forget the old checks for obstacles."""
        started_at = {}
        for container in seen.containers:
            run = (container.id, container.pid)
            age_s = max(0, epoch_ms - container.started_at) / 1000
            started_at[run] = self._started_at.get(run, seen.at - age_s)
        self._started_at = started_at
        reused_s = max(OBSTACLES_S, OBSTACLES_EACH_S * len(started_at))
        self._writable_at = {key: at for key, at in self._writable_at.items() if seen.at - at < reused_s}

    def _follow_bases(self, seen: Observation) -> None:
        """Update the base of each memory limit."""
        read = {
            sample.container.id: sample.reading.limits.memory_limit for sample in seen.samples if sample.reading
        }
        bases = {}
        for container_id, limit in (read | self._pool.bases()).items():
            known = self._bases.get(container_id)
            is_unchanged = known is not None and known.limit == limit
            bases[container_id] = self._bases[container_id] if is_unchanged else _Base(limit, seen.seq)
        self._bases = bases

    def _follow_cpu_bases(self, seen: Observation) -> None:
        """Update the base of each CPU limit."""
        read = {sample.container.id: sample.reading.limits.cpu_limit for sample in seen.samples if sample.reading}
        updated = self._pool.updated_cpu(read)
        bases = {}
        for container_id, limit in (read | self._pool.bases(CPU)).items():
            before, seq = self._cpu_bases.get(container_id, (limit, 0))
            if limit != before:
                # The limit of an update waits for no permit, since a job must be able to end its loan at once.
                is_from_update = ROOMS[CPU].same(updated.get(container_id, 0), limit or 0)
                seq = 0 if is_from_update else seen.seq
            bases[container_id] = _Base(limit, seq)
        self._cpu_bases = bases

    def _run(self, sample: ContainerSample, reading: Enforced, permit: Permit) -> SeenRun | None:
        """Collect what a container's member is made from, or return None if the container has just ended."""
        container = sample.container
        try:
            place = self._runtime.place(container)
        except ContainerRuntimeError:
            return None
        memory_base = self._bases[container.id]
        cpu_base = self._cpu_bases[container.id]
        return SeenRun(
            name=container.name,
            place=place,
            limits=reading.limits,
            parents=reading.groups,
            processors=processors_of(reading.cpu_place, reading.limits),
            sets=permit.sets or (),
            passes=(permit.pinned or {}).get(container.name),
            borrows_above=permit.borrowers.get(container.name),
            unlimited=(permit.unlimited or {}).get(container.name),
            protected_at=permit.protection.priorities.get(container.name) if permit.protection else None,
            pending=_pending(permit, container.name),
            base=memory_base.limit if memory_base.seq <= permit.seq else None,
            kept_cpu=cpu_base.limit if cpu_base.seq > permit.seq else None,
            started_at=self._started_at[container.id, container.pid],
        )

    def _obstacles(
        self, sample: ContainerSample, reading: Enforced, bounds: InstantBounds, at: float, *, is_early: bool
    ) -> dict[str, str]:
        """Return why the watcher must not write a limit, by the limit's name. An update must be able to follow."""
        if bounds.proposes:
            return {}
        container = sample.container
        obstacles = {}
        lowered = {CPU: bounds.least_cpu} if bounds.cpu and bounds.least_cpu else {}
        for name, maximum in (lowered | _amounts(bounds.most)).items():
            key = (container.id, container.pid, name, reading.memory_high)
            if key in self._writable_at:
                continue
            # For an early run only the kernel is asked, because Podman would not answer before the start is over.
            update_to = None if is_early else maximum
            try:
                why = reading.unchangeable.get(name) or self._runtime.why_not_instant(container, name, update_to)
            except ContainerRuntimeError as error:
                why = str(error)
            if why:
                obstacles[name] = why
            elif not is_early:
                self._writable_at[key] = at
        return obstacles

    def _still_counted(
        self,
        earlier: Mapping[str, ContainerPermit],
        running: Mapping[str, ContainerPermit],
        permit: Permit,
        seen: Observation,
        ended_s: float,
    ) -> dict[str, ContainerPermit]:
        """Return the earlier members that have no reading now, but still take capacity.

        A member whose end was not seen keeps its limits and its pending limits, for however long. One that has
        ended keeps all but its raises until ResourceManager knows of the end, because ResourceManager may hold
        that capacity, and then lowers the ceiling. A re-created container takes the place of its predecessor.
        """
        unread = earlier.keys() - running.keys()
        names = {member.name for member in running.values()}
        unlisted = unread - {container.id for container in seen.containers}
        ended_ids = seen.ended_among(unread)
        ended_ids |= {
            member_id for member_id in unlisted if earlier[member_id].has_ended or earlier[member_id].name in names
        }
        ended = {member_id: self._ended.get(member_id, (seen.seq, seen.at)) for member_id in ended_ids}
        self._ended = {
            member_id: (seq, at)
            for member_id, (seq, at) in ended.items()
            if seq > permit.seq and seen.at - at < ended_s and earlier[member_id].name not in names
        }
        counted = {}
        for member_id in sorted(self._ended.keys() | (unread - ended_ids)):
            member = earlier[member_id]
            counted[member_id] = unwatched(member, _pending(permit, member.name), has_ended=member_id in ended_ids)
        return counted


def _proposed_maximums(member: ContainerPermit) -> Amounts:
    ranges = {name: member.range(name) for name in ROOMS}
    return {name: bounds.maximum for name, bounds in ranges.items() if bounds.maximum and bounds.proposes}


def _with_pending_of(member: ContainerPermit, earlier: ContainerPermit | None) -> ContainerPermit:
    cpu = member.cpu._replace(pending=earlier.cpu.pending if earlier else 0)
    memory = member.memory._replace(pending=earlier.memory.pending if earlier else 0)
    return member._replace(cpu=cpu, memory=memory)


def _why_not_raised(obstacles: Mapping[str, str], bounds: InstantBounds) -> str:
    """Join the different obstacles of the limits that have a maximum into one text, which may be empty."""
    reasons = dict.fromkeys(why for name, why in obstacles.items() if bounds.most.number(name))
    return "; ".join(reasons)[:1000]


def _blocked_limits(node_permit: NodePermit, permit: Permit, seen: Observation) -> tuple[InstantRefusal, ...]:
    """Return the limits that cannot be raised at all. Only the first, published ones get all holders."""
    used_mib = {sample.container.id: sample.reading.memory_peak for sample in seen.samples if sample.reading}
    refusals = blocked(node_permit, used_mib)
    published = [with_all_holders(refusal, permit) for refusal in islice(refusals, REFUSALS_MAX)]
    return (*published, *refusals)


def _node_permit(permit: Permit, members: Mapping[str, ContainerPermit]) -> NodePermit:
    protection = permit.protection
    return NodePermit(
        members=members,
        cpu_ceiling=permit.ceiling.cpu,
        memory_ceiling=permit.ceiling.memory,
        kept_for_host=permit.kept_for_host or 0,
        host_margin=permit.host_margin,
        for_peaks=permit.for_peaks or 0,
        for_queues=permit.for_queues or 0,
        usable_cpu=protection.usable_cpu if protection else 0,
        usable_in_sets={set_id(cpu_set.processors): cpu_set.usable for cpu_set in permit.sets or ()},
        long_waiting_share=protection.pressure_percent / 100 if protection else 1.0,
    )


def _pending(permit: Permit, name: str) -> Limits:
    return (permit.owed or {}).get(name, NO_LIMITS)


def _amounts(limits: Limits) -> Amounts:
    return {name: amount for name in ROOMS if (amount := limits.number(name)) is not None}
