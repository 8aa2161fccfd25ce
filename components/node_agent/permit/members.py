"""Makes the `ContainerPermit` of one run, from what the agent sees and what ResourceManager has granted."""

from collections.abc import Set as AbstractSet
from typing import Final, NamedTuple

from components.capacity.processor_sets import is_confined
from components.capacity.room import set_id
from components.node_agent.scheduler.permit import ContainerPermit, LimitRange, Rank
from components.node_agent.scheduler.plan import CPU, MEMORY, CpuRole, Place
from schemas.limits import ROOMS, Limits, parse_cpuset
from schemas.messages.instant import CpuBounds, InstantBounds, MemoryBounds
from schemas.messages.node import Parent
from schemas.messages.resources import ProcessorSet

_NO_DETAILS: Final = CpuBounds()


class SeenRun(NamedTuple):
    """What a member of the plan is made from, besides its bounds."""

    name: str
    place: Place
    limits: Limits
    parents: tuple[Parent, ...]
    processors: frozenset[int]
    sets: tuple[ProcessorSet, ...]
    """The sets of processors of the whole node."""
    passes: tuple[str, ...] | None
    borrows_above: int | None
    unlimited: Limits | None
    protected_at: int | None
    """Its priority, if the lower ranks give while it waits for processors."""
    pending: Limits
    """The limits that the control plane is about to give it."""
    base: int | None
    kept_cpu: int | None
    """A CPU limit that somebody else has set, and that the permit does not know yet."""
    started_at: float


def member_of(
    run: SeenRun, bounds: InstantBounds | None, obstructed: AbstractSet[str]
) -> tuple[ContainerPermit, InstantBounds | None]:
    """Return a run as a member of the plan, and the part of its bounds that the watcher applies, if any."""
    member = _fixed_member(run)
    if bounds is None:
        return member, None
    written = _written_limits(bounds, obstructed)
    member = _with_bounds(member, bounds, written)
    if run.kept_cpu and member.cpu.floor:
        member = member._replace(cpu=member.cpu._replace(floor=max(member.cpu.floor, run.kept_cpu)))
    applied = _without(bounds, obstructed) if written else None
    return member, applied


def unwatched(member: ContainerPermit, pending: Limits, *, has_ended: bool) -> ContainerPermit:
    """Return a member that still takes capacity, but whose limits the watcher no longer moves."""
    ranges = {}
    for name in (CPU, MEMORY):
        earlier = member.range(name)
        limit = earlier.last_seen
        if has_ended and limit and earlier.floor:
            limit = min(limit, earlier.floor)
        ranges[name] = LimitRange(
            last_seen=limit,
            pending=0 if has_ended else pending.number(name) or 0,
            loan_above=earlier.loan_above,
            unlimited_at=earlier.unlimited_at,
            parents=earlier.parents,
        )
    rank = Rank.of(member.priority, member.cpu_role, borrows=False)
    return member._replace(
        cpu=ranges[CPU], memory=ranges[MEMORY], has_ended=has_ended, max_borrowed=None, rank=rank
    )


def _fixed_member(run: SeenRun) -> ContainerPermit:
    """Return the member of a run without bounds. It takes capacity, and its limits stay as they are."""
    priority = run.protected_at or 0
    around = [cpu_set for cpu_set in run.sets if is_confined(run.processors, parse_cpuset(cpu_set.processors))]
    return ContainerPermit(
        name=run.name,
        place=run.place,
        started_at=run.started_at,
        has_ended=False,
        cpu=_fixed_range(run, CPU),
        memory=_fixed_range(run, MEMORY),
        priority=priority,
        factor=1.0,
        is_observed=False,
        cpu_role=None,
        gets_relief=run.protected_at is not None,
        max_borrowed=None,
        rank=Rank.of(priority, None, borrows=False),
        processors=run.processors,
        sets=tuple((set_id(cpu_set.processors), cpu_set.allocatable) for cpu_set in around),
        passes=run.passes,
        memory_baseline=run.base,
        start_limit=None,
        later_limit=0,
        ran_out=False,
    )


def _fixed_range(run: SeenRun, name: str) -> LimitRange:
    return LimitRange(
        last_seen=run.limits.number(name),
        pending=run.pending.number(name) or 0,
        loan_above=run.borrows_above if name == CPU else None,
        unlimited_at=run.unlimited.number(name) if run.unlimited else None,
        parents=tuple((parent.id, parent.limits.number(name)) for parent in run.parents),
    )


def _with_bounds(member: ContainerPermit, bounds: InstantBounds, written: AbstractSet[str]) -> ContainerPermit:
    """Put a workload's bounds into its member. `written` names the limits that the watcher writes itself."""
    cpu = member.cpu
    if bounds.cpu or bounds.most.cpu_limit:
        cpu = cpu._replace(floor=bounds.least_cpu, maximum=bounds.most.cpu_limit)
        cpu = _with_details(cpu, bounds.cpu or _NO_DETAILS, proposes=CPU not in written)

    memory = member.memory
    if bounds.memory:
        memory = memory._replace(floor=bounds.memory.floor, maximum=bounds.most.memory_limit)
        memory = _with_details(memory, bounds.memory, proposes=MEMORY not in written)
    elif MEMORY in written:
        memory = memory._replace(maximum=bounds.most.memory_limit)

    role: CpuRole | None = None
    max_borrowed = None
    if bounds.cpu:
        role = "job" if bounds.cpu.job else "service"
        max_borrowed = bounds.cpu.most_borrowed if cpu.floor else None
    priority = bounds.priority or 0
    return member._replace(
        cpu=cpu,
        memory=memory,
        priority=priority,
        factor=bounds.factor,
        is_observed=bool(bounds.observed),
        cpu_role=role,
        standing=bounds.cpu.standing if bounds.cpu else None,
        max_borrowed=max_borrowed,
        rank=Rank.of(priority, role, borrows=max_borrowed is not None),
    )


def _with_details(plain: LimitRange, granted: CpuBounds | MemoryBounds, *, proposes: bool) -> LimitRange:
    """Return a range with all that the permit says of it besides its floor and its maximum."""
    is_cpu = isinstance(granted, CpuBounds)
    detailed = plain._replace(
        target=granted.rest or 0,
        first_raise=granted.at_least or 0,
        short_percent=granted.short_percent,
        peak=(granted.peak or 0) if isinstance(granted, CpuBounds) else 0,
        need=granted.need or 0,
        need_kind=granted.need_kind,
        announced=granted.announced or 0,
        lowest=granted.lowest or None,
        lowest_for=granted.lowest_for or 0,
        proposes=proposes,
        returns_by_action=isinstance(granted, MemoryBounds) and bool(granted.baseline),
        unused_s=granted.unused_s or 0,
        unused_limit=granted.unused_limit or 0,
    )
    # A memory raise steps back without the review, so its time alone is no detail.
    has_details = detailed != plain or (is_cpu and granted.restore_after_s is not None)
    return detailed._replace(has_details=has_details, restore_after_s=granted.restore_after_s)


def _written_limits(bounds: InstantBounds, obstructed: AbstractSet[str]) -> set[str]:
    """Return the names of the limits that the watcher writes itself."""
    if bounds.proposes:
        return set()
    names = {name for name in ROOMS if bounds.most.number(name)}
    if bounds.cpu:
        names.add(CPU)
    return names - obstructed


def _without(bounds: InstantBounds, names: AbstractSet[str]) -> InstantBounds:
    """Return the bounds of CPU and memory, without the named limits."""
    if bounds.most.by_name.keys() <= ROOMS.keys() and not names:
        return bounds  # The same object is compared with the last status far faster than a copy.
    cpu = None if CPU in names else bounds.cpu
    return bounds.model_copy(update={"most": bounds.most.only(ROOMS.keys() - names), "cpu": cpu})
