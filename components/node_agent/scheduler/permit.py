"""The permit says what each container of the node may have. The agent makes this model, and the rules read it."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from components.node_agent.scheduler.plan import CPU, MEMORY, CpuRole, Member, Place, Plan, range_of
from schemas.proposals import Standing

WORTHWHILE_SHARE: Final = 0.1
"""A CPU limit is not changed by less than this share of itself."""


class Rank(NamedTuple):
    """Ranks compare field by field. A container gives CPU that it uses only to a higher rank."""

    is_foreground: bool
    """A background job ranks below all other containers."""
    priority: int
    is_service: bool
    """Any other job ranks below the services of its priority."""

    @classmethod
    def of(cls, priority: int, role: CpuRole | None, *, borrows: bool) -> Rank:
        """Return the rank of a container. One without a role counts as a service."""
        return cls(not borrows, priority, role != "job")


class LimitRange(NamedTuple):
    """What the permit says about the CPU limit or the memory limit of one container."""

    last_seen: int | None
    """The limit as the agent last observed it. It counts while the kernel shows none, as between two runs."""
    pending: int
    """The limit that the control plane is about to give it, or 0. Nobody else gets that capacity."""
    loan_above: int | None
    """A background job takes capacity only up to this baseline. What it has above that is a loan."""
    unlimited_at: int | None
    """A limit of this size is the whole node. It takes no capacity, because the ceiling allows for its usage."""
    parents: tuple[tuple[str, int | None], ...]
    """The id and the limit of each pod, unit or slice above the container, the outermost first."""
    floor: int | None = None
    """The limit may be lowered to this for another container. Without a floor, the container keeps its raises."""
    maximum: int | None = None
    """The limit may be raised up to this. Without a maximum, it is raised only for a `need` or a `target`."""
    has_details: bool = False
    """Whether one of the fields below is set. For memory, `restore_after_s` does not count."""
    restore_after_s: float | None = None
    """A raise is taken back when a lower limit has sufficed for this long. None means that it stays."""
    target: int = 0
    """An undisturbed limit drifts to this, unless it is 0. The messages call it `rest`."""
    first_raise: int = 0
    """A limit below this asks for at least this much at its next raise. It is the policy's `min`, or 0."""
    short_percent: float | None = None
    """A usage above this percentage of the limit causes an event."""
    peak: int = 0
    """What the container's known peaks need, or 0."""
    need: int = 0
    """The limit that an event, a boost or its floor asks for, or 0."""
    need_kind: str | None = None
    announced: int = 0
    """The limit for a peak that its application has announced, or 0."""
    lowest: int | None = None
    """The container gives down to this limit, which is below its floor if it has one."""
    lowest_for: int = 0
    """It does so only for containers of at least this priority."""
    proposes: bool = False
    """Whether the watcher must propose each change, and may not write it."""
    returns_by_action: bool = False
    """Whether an action has raised this memory limit. A written decrease would then end with the run."""
    unused_s: int = 0
    unused_limit: int = 0
    """A limit of this size has been unused for that long, when it was last counted."""


class ContainerPermit(NamedTuple):
    """What the permit says about one run of a container. Every container that takes capacity has one."""

    name: str
    place: Place
    started_at: float
    has_ended: bool
    """Whether it has stopped, and does not restart by itself."""
    cpu: LimitRange
    memory: LimitRange
    priority: int
    factor: float
    """A raise multiplies a limit by this, and a step back divides it."""
    is_observed: bool
    """Whether it is only observed, so that no neighbour is lowered for it."""

    cpu_role: CpuRole | None
    """This is None unless the watcher moves its CPU limit."""
    gets_relief: bool
    """Whether the lower ranks give CPU while it waits for processors. The plan calls this `protected`."""
    max_borrowed: int | None
    """A background job borrows idle CPU up to this limit. For other containers it is None."""
    rank: Rank
    processors: frozenset[int]
    """The processors on which it runs. The set is empty if they are not known."""
    sets: tuple[tuple[str, int], ...]
    """The sets of processors to which it is confined, the smallest first, with what their limits may add up to."""
    passes: tuple[str, ...] | None
    """If it is pinned and not protected, these are the neighbours whose usage does not block its raise."""

    memory_baseline: int | None
    """The last memory limit that may be a baseline, if the floor already takes that into account."""
    start_limit: int | None
    """The memory limit that a run which has just begun gets once, as far as it fits."""
    later_limit: int
    """The same for a run that sizes its heap by its limit, or 0. It has done so when it uses half of its limit."""
    ran_out: bool
    """Whether an earlier run was killed at its own memory limit, or has failed for lack of memory."""
    standing: Standing | None = None
    """What its own metric shows, if it has one. Only the rules for CPU read this."""

    def range(self, name: str) -> LimitRange:
        """Return the range of the limit `CPU` or `MEMORY`."""
        return self.cpu if name == CPU else self.memory

    @property
    def borrows(self) -> bool:
        """Whether it is a background job that borrows idle CPU."""
        return self.max_borrowed is not None

    @property
    def has_details(self) -> bool:
        """Whether the permit says more about one of its limits than a floor and a maximum."""
        return self.cpu.has_details or self.memory.has_details

    @property
    def moves_cpu(self) -> bool:
        """Whether the scheduler may raise or lower its CPU limit."""
        return self.cpu.maximum is not None or self.cpu.floor is not None or self.cpu.lowest is not None

    @property
    def is_scaled(self) -> bool:
        """Whether the scheduler may change any of its limits."""
        return bool(self.moves_cpu or self.memory.maximum or self.memory.floor or self.has_details)

    @property
    def raises_memory_instantly(self) -> bool:
        """Whether the watcher writes the raises of its memory limit."""
        return bool(self.memory.maximum) and not self.memory.proposes

    @property
    def raises_cpu_by_action(self) -> bool:
        """Whether a CPU raise is only proposed. That of a job is, because nobody waits for it."""
        return self.cpu_role == "job" or self.cpu.proposes


class NodePermit(NamedTuple):
    """What the containers of a node may have, each alone and all together."""

    members: Mapping[str, ContainerPermit]
    """The keys are container ids."""
    cpu_ceiling: int
    memory_ceiling: int
    """Automatic raises keep the sum of the limits within these ceilings."""
    kept_for_host: int
    """The memory above the ceiling that only a manual action may take."""
    host_margin: int | None
    """The memory that must stay available on the machine if all limits are filled. None turns that check off."""
    for_peaks: int
    """The memory within the ceiling that only a peak takes."""
    for_queues: int
    """The CPU above the ceiling that a late service may use."""
    usable_cpu: int
    """What the containers may use together. It is 0 unless a member gets relief or borrows."""
    usable_in_sets: Mapping[str, int]
    """The same for each set of processors."""
    long_waiting_share: float
    """From this share of waiting on, all lower ranks give for a relief, and not only background jobs."""

    @classmethod
    def from_plan(cls, plan: Plan, unchanged: Mapping[str, ContainerPermit] = frozendict()) -> NodePermit:
        """Read the stored form. The members that are `unchanged` need not be read again."""
        members = {
            container_id: unchanged.get(container_id) or container_permit(member)
            for container_id, member in plan["members"].items()
        }
        return cls(
            members=members,
            cpu_ceiling=plan["ceiling"].get(CPU, 0),
            memory_ceiling=plan["ceiling"].get(MEMORY, 0),
            kept_for_host=plan["kept_for_host"],
            host_margin=plan["host_margin"],
            for_peaks=plan.get("for_peaks", 0),
            for_queues=plan.get("for_queues", 0),
            usable_cpu=plan.get("usable_cpu", 0),
            usable_in_sets=plan.get("usable_in_sets", {}),
            long_waiting_share=plan.get("long_waiting_share", 1.0),
        )

    def cpu_donors(self) -> list[str]:
        """Return the containers that give CPU for the relief of a service which waits, the lowest rank first."""
        relieved_ranks = [member.rank for member in self.members.values() if member.gets_relief]
        if not relieved_ranks:
            return []
        highest = max(relieved_ranks)
        donors = [
            (member.rank, container_id)
            for container_id, member in self.members.items()
            if member.cpu.floor and member.rank < highest
        ]
        return [container_id for _rank, container_id in sorted(donors)]

    def watched(self) -> list[str]:
        """Return the containers that are read. If a service may wait for donors, everybody's usage matters."""
        if self.cpu_donors():
            return list(self.members)
        return [container_id for container_id, member in self.members.items() if member.is_scaled]


def container_permit(member: Member) -> ContainerPermit:
    """Read the stored form of one member."""
    passes = member.get("passes")
    return ContainerPermit(
        name=member["name"],
        place=member["place"],
        started_at=member["started_at"],
        has_ended=member["ended"],
        cpu=_limit_range(member, CPU),
        memory=_limit_range(member, MEMORY),
        priority=member["priority"],
        factor=member["factor"],
        is_observed=member.get("observed", False),
        cpu_role=member.get("cpu_role"),
        standing=Standing(member["standing"]) if "standing" in member else None,
        gets_relief=member.get("protected", False),
        max_borrowed=member.get("most_borrowed"),
        rank=Rank.of(member["priority"], member.get("cpu_role"), borrows="most_borrowed" in member),
        processors=frozenset(member.get("processors", ())),
        sets=tuple(member.get("sets", {}).items()),
        passes=None if passes is None else tuple(passes),
        memory_baseline=member["base"],
        start_limit=member.get("start_limit"),
        later_limit=member.get("later_limit", 0),
        ran_out=member.get("ran_out", False),
    )


def _limit_range(member: Member, name: str) -> LimitRange:
    details = range_of(member, name)
    restore_after_s = member["restore_after_s"] if name == MEMORY else details.get("restore_after_s")
    return LimitRange(
        last_seen=member["limits"].get(name),
        floor=member["least"].get(name),
        maximum=member["most"].get(name),
        pending=member["owed"].get(name, 0),
        loan_above=member["counts_up_to"].get(name),
        unlimited_at=member.get("unlimited", {}).get(name),
        parents=tuple([(parent, limits.get(name)) for parent, limits in member["parents"].items()]),
        has_details=bool(details),
        restore_after_s=restore_after_s,
        target=details.get("rest", 0),
        first_raise=details.get("at_least", 0),
        short_percent=details.get("short_percent"),
        peak=details.get("peak", 0),
        need=details.get("need", 0),
        need_kind=details.get("need_kind"),
        announced=details.get("announced", 0),
        lowest=details.get("lowest"),
        lowest_for=details.get("lowest_for", 0),
        proposes=details.get("proposes", False),
        returns_by_action=details.get("returns_by_action", False),
        unused_s=details.get("unused_s", 0),
        unused_limit=details.get("unused_limit", 0),
    )
