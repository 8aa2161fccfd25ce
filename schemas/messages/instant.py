"""The messages of instant raises.

A permit says what each container may have, and the agent's watcher decides what it has now. PolicyManager sends a
`PermitRequest`, ResourceManager grants a `Permit`, and the agent answers with a `PermitStatus`. The agent reports
each limit that it writes in an `InstantChange`, and what it has decided about each limit in `NodeLimits`.
"""

from typing import Annotated, Final, Literal

from pydantic import Field

from schemas.limit_status import Condition, Rule
from schemas.limits import Amount, Limits, MiB, Millicores
from schemas.message import Count, Frozen, LongMessage, Message, Name, Text
from schemas.messages.resources import HOLDS_MAX, SETS_MAX, ProcessorSet
from schemas.proposals import NeedKind, Purpose, Standing

PERMITTED_MAX: Final = 500
"""The maximum number of workloads in one permit, so that it fits into a message."""
REFUSALS_MAX: Final = 50
"""The maximum length of each list of refusals or proposals in a status."""
STATUSES_MAX: Final = 2 * PERMITTED_MAX
"""The maximum number of limits whose status a node publishes."""
PASSED_MAX: Final = 16
"""The maximum number of neighbours that `pinned` names for one container."""


class Range(Frozen):
    """The fields that the ranges of CPU and memory share in a permit. Values are in millicores or MiB."""

    restore_after_s: float | None = Field(
        None, gt=0, allow_inf_nan=False, description="an unused raise steps back after this long; absent: never"
    )
    unused_s: Count | None = Field(None, description="a new run counts this long towards `restore_after_s`")
    unused_limit: Count | None = Field(None, description="the limit to which `unused_s` belongs")
    rest: Count | None = Field(
        None,
        description="the target to which an undisturbed limit drifts, using only free capacity; absent: its floor",
    )
    at_least: Count | None = Field(None, description="a raise goes at least this far")
    short_percent: float | None = Field(
        None, gt=0, le=100, description="no limit steps back to one of which more than this would be used"
    )
    need: Count | None = Field(None, description="the agent makes room for this limit, and proposes what fits")
    need_kind: NeedKind | None = Field(None, description="why it needs that; absent: its limit is nearly used")
    announced: Count | None = Field(
        None, description="the limit for an announced peak, which it keeps against announcements of no higher rank"
    )
    lowest: Count | None = Field(None, description="for others, the limit may fall below its floor, down to this")
    lowest_for: Count | None = Field(
        None,
        description="the minimum priority for which it falls to `lowest`; 101: only for baselines and manual "
        "actions, 102: only for floors",
    )


class MemoryBounds(Range):
    """The range of a memory limit."""

    floor: MiB | None = Field(
        None, description="unused memory above this may go to others; absent: it keeps its unused memory"
    )
    baseline: MiB | None = Field(
        None, description="set if an action has raised the limit; a run that sizes its heap starts with this"
    )


class CpuBounds(Range):
    """The range of a CPU limit, and the rank with which its container gets and gives CPU."""

    job: bool = Field(False, description="true: nobody waits for it, so it yields to services of its priority")
    peak: Millicores | None = Field(
        None,
        description="what a service's peaks need; no job of its priority gets that, and it does not step back",
    )
    most_borrowed: Millicores | None = Field(
        None, description="set for a job that borrows idle CPU, which it gets up to this limit"
    )
    standing: Standing | None = Field(
        None,
        description="what its own metric shows: IN_TIME gives to an equal that is LATE, and IN_DOUBT to anybody; "
        "absent: it has no such metric",
    )


class Protection(Frozen):
    """The services that the agent protects. While they wait for processors, it lowers the CPU of lower ranks."""

    priorities: dict[Name, Count] = Field(max_length=PERMITTED_MAX, description="each service with its priority")
    usable_cpu: Count = Field(description="the millicores that the node's containers can really use together")
    pressure_percent: float = Field(
        gt=0, le=100, description="the CPU pressure at which lower ranks are lowered; background jobs go earlier"
    )


class InstantBounds(Frozen):
    """The bounds within which the agent may change the limits of one container."""

    workload_id: Name
    runtime_id: str = Field(max_length=256, description="the container; a re-created one needs a new permit")
    most: Limits = Field(description="the maxima of the agent's raises; an absent limit is not raised")
    least_cpu: Millicores | None = Field(
        None, description="the agent may lower its CPU limit to this for another container; absent: not at all"
    )
    factor: float = Field(2.0, ge=1, le=100, description="one raise multiplies a limit by this")
    memory: MemoryBounds | None = Field(None, description="absent: the agent leaves the memory limit alone")
    cpu: CpuBounds | None = Field(None, description="absent: the agent leaves the CPU limit alone")
    proposes: bool | None = Field(None, description="true: the agent only proposes changes of its limits")
    observed: bool | None = Field(None, description="true: no neighbour is lowered for its proposed raises")
    priority: Count | None = Field(None, description="who is served first when several need the last capacity")


class NodePause(Frozen):
    """A command to pause or resume, as far as it applies to one node."""

    paused: bool
    workload: Name | None = Field(None, description="absent: all workloads")


class StartTerms(Frozen):
    """The terms on which the agent stores memory bounds, and applies them to runs that no permit names yet."""

    policy_checksum: Count = Field(
        description="the checksum of PolicyManager's policies; an agent with the same ones applies them to new "
        "workloads"
    )
    mode: Name | None = Field(None, description="the vehicle's mode")
    pauses: tuple[NodePause, ...] = Field((), max_length=PERMITTED_MAX, description="the last that applies counts")
    excluded: tuple[Name, ...] = Field(
        (), max_length=PERMITTED_MAX, description="running workloads that were refused memory bounds"
    )


_Starts = Annotated[StartTerms | None, Field(description="absent: only the named containers are permitted")]
_Protection = Annotated[Protection | None, Field(description="absent: only CPU weights protect the services")]
_Workloads = Annotated[
    tuple[InstantBounds, ...], Field(max_length=PERMITTED_MAX, description="each workload with its bounds")
]
_Pinned = Annotated[
    dict[Name, Annotated[tuple[Name, ...], Field(max_length=PASSED_MAX)]] | None,
    Field(
        max_length=PERMITTED_MAX,
        description="the pinned containers whose unused baselines block no raise in their sets of CPUs, "
        "each with the neighbours whose usage does not block its own raise either",
    ),
]
_Owed = Annotated[
    dict[Name, Limits] | None,
    Field(
        max_length=PERMITTED_MAX, description="limits that workloads are about to get; nobody else gets that room"
    ),
]


class PermitRequest(LongMessage):
    """The workloads that may be raised instantly. It is repeated, and each repetition renews the permit."""

    divisible = ("workloads", "pinned")

    node: Name
    workloads: _Workloads = ()
    owed: _Owed = None
    starts: _Starts = None
    protection: _Protection = None
    pinned: _Pinned = None


class Permit(LongMessage):
    """The part of a request that ResourceManager grants, and the capacity within which the agent must stay."""

    divisible = ("workloads", "pinned")

    node: Name
    boot_id: Count = Field(description="the boot of the agent for which it is valid")
    generation: Count = Field(description="grows with each change; a renewal keeps it")
    valid_ms: Annotated[int, Field(strict=True, ge=0, le=3_600_000)] = Field(
        description="it expires this long after its arrival, unless the control plane is away"
    )
    seq: Count = Field(description="the agent's newest snapshot that `ceiling` takes into account")
    ceiling: Amount = Field(description="the sum of the running containers' limits that no instant raise exceeds")
    grantable: Amount = Field(description="the same bound for an ordinary raise that an instant one has overtaken")
    borrowers: dict[Name, Count] = Field(
        {}, description="background jobs whose CPU limit counts only up to these millicores"
    )
    workloads: _Workloads = ()
    owed: _Owed = None
    starts: _Starts = None
    protection: _Protection = None
    pinned: _Pinned = None
    kept_for_host: Count | None = Field(None, description="the MiB of `grantable` that no automatic raise takes")
    for_peaks: Count | None = Field(None, description="the MiB of `ceiling` that only a memory peak takes")
    for_queues: Count | None = Field(
        None, description="the millicores above `ceiling` that a late service may use"
    )
    host_margin: Count | None = Field(
        None, description="MiB that stay available on the machine if all limits are filled; absent: not checked"
    )
    held: dict[Name, Amount] | None = Field(
        None, max_length=HOLDS_MAX, description="what `ceiling` leaves for containers that do not run"
    )
    for_unlimited: Amount | None = Field(None, description="what `ceiling` leaves for containers without a limit")
    unlimited: dict[Name, Limits] | None = Field(None, description="limits of the whole node, which count as none")
    has_real_time: bool | None = Field(None, description="true: `for_unlimited` covers real-time threads too")
    sets: tuple[ProcessorSet, ...] | None = Field(
        None,
        max_length=SETS_MAX,
        description="the sets of CPUs that are smaller than the node, the smallest first",
    )


class InstantRefusal(Frozen):
    """How far the agent can raise a limit, which bound stops it there, and who holds that capacity."""

    workload_id: Name
    runtime_id: str = Field(max_length=256)
    limit: Literal["cpu_limit", "memory_limit"] = Field(description="the limit that could not be raised")
    attainable: Count = Field(description="the highest limit that it can get, in millicores or MiB")
    needed: Count | None = Field(None, description="set if it needs more than `attainable` already")
    bound: Name = Field(
        description="MAXIMUM, PARENT, NODE, HOST (real memory), or PROCESSORS (the holder has waited for them); "
        "later releases may add others"
    )
    size: Count = Field(description="the capacity of that bound")
    parent: str | None = Field(
        None, max_length=256, description="with PARENT: its pod, unit or slice as a path, or such as cpuset:4-7"
    )
    holders: dict[Name, Count] = Field({}, max_length=16, description="who holds most of it, and how much")
    stopped: tuple[Name, ...] | None = Field(None, max_length=16, description="the `holders` that do not run")
    for_unlimited: Count | None = Field(None, description="what is set aside for containers without a limit")
    has_real_time: bool | None = Field(None, description="true: `for_unlimited` covers real-time threads too")
    ts: Count | None = Field(None, description="when it was refused, UTC epoch ms; absent: it has not asked")


class Proposal(Frozen):
    """A change that the agent has decided on, but leaves to an action. It is valid while the limit is `before`."""

    workload_id: Name
    runtime_id: str = Field(max_length=256)
    limit: Literal["cpu_limit", "memory_limit"] = Field(description="the limit that should change")
    before: Count = Field(description="the limit in force, in millicores or MiB")
    after: Count = Field(description="the proposed limit; equal to `before`: there is no room for its need")
    purpose: Purpose = Field(description="what the change is for")
    for_workload: Name | None = Field(
        None, description="with ROOM: who gets the capacity; with RETURN: who may need it"
    )


class PermitStatus(LongMessage):
    """The part of its permit that an agent applies now. It is sent for each permit, and after each change."""

    divisible = ("workloads", "unwatched", "proposing", "proposals", "refusals", "earlier_refusals", "blocked")

    node: Name
    boot_id: Count
    generation: Count = Field(description="the generation of the newest permit that the agent has accepted")
    workloads: _Workloads = Field((), description="the containers that are watched; empty after expiry")
    unwatched: dict[Name, Text] = Field(
        {}, description="permitted workloads with a limit that the agent cannot raise by itself, and why"
    )
    proposing: dict[Name, Limits] | None = Field(
        None, max_length=PERMITTED_MAX, description="the limits up to which the agent only proposes raises"
    )
    proposals: tuple[Proposal, ...] | None = Field(
        None, max_length=REFUSALS_MAX, description="the changes that it asks PolicyManager for; absent: none"
    )
    covers_starts: bool | None = Field(None, description="true: it also applies to runs that begin later")
    expired: bool = Field(False, description="the permit was not renewed in time")
    problem: Text | None = Field(None, description="why the watcher does not work; absent: it does")
    refusals: tuple[InstantRefusal, ...] | None = Field(
        None,
        max_length=REFUSALS_MAX,
        description="the raises that it could not make in full during the last 10 s; absent: it does not say",
    )
    earlier_refusals: tuple[InstantRefusal, ...] | None = Field(
        None, max_length=REFUSALS_MAX, description="the refusals of CPU that have left `refusals` in the last 50 s"
    )
    blocked: tuple[InstantRefusal, ...] | None = Field(
        None, max_length=REFUSALS_MAX, description="the limits that it could not raise at all; absent: none"
    )
    more_blocked: Count | None = Field(None, description="how many further ones `blocked` has no room for")
    brake: bool | None = Field(
        None, description="whether its memory brake is switched on; absent: its containers can have none"
    )


class LimitStatus(Frozen):
    """What the agent has decided about one limit, and how far it would lower it. Values are millicores or MiB."""

    workload_id: Name
    runtime_id: str = Field(max_length=256)
    limit: Literal["cpu_limit", "memory_limit"] = Field(description="the limit that it describes")
    condition: Condition = Field(description="what has happened to the limit within the last 3 s")
    rule: Rule | None = Field(None, description="the rule that has decided; absent: the limit is steady")
    in_force: Count = Field(description="the limit to which the two lowest values belong")
    lowest_safe: Count = Field(description="the lowest limit that is safe now; anybody may get what is above it")
    lowest_for_manual: Count = Field(description="the limit that it keeps against a manual action that waits")
    unused_s: Count | None = Field(
        None, description="for how long a lower limit has been enough, also in earlier runs; absent: not counted"
    )


class NodeLimits(LongMessage):
    """The status of a node's limits. An unlisted one has nothing to give, and is steady or not in the permit."""

    divisible = ("limits",)

    node: Name
    boot_id: Count
    limits: tuple[LimitStatus, ...] = Field(
        (), max_length=STATUSES_MAX, description="empty while the watcher does not work"
    )

    def by_workload(self) -> dict[tuple[str, str], LimitStatus]:
        """Return the statuses by the names of their workloads and limits."""
        return {(status.workload_id, status.limit): status for status in self.limits}


class InstantChange(Message):
    """A limit that the agent has changed within its permit. If it lasts, a reconcile reports it to Podman."""

    node: Name
    workload_id: Name
    runtime_id: str = Field("", max_length=256)
    before: Limits = Field(description="the limit before the change")
    after: Limits = Field(description="the limit that was written")
    for_workload: Name | None = Field(None, description="set if capacity was taken for this workload")
    carried_over: bool | None = Field(None, description="true: a new run gets what the last one needed")
    used_memory: MiB | None = Field(None, description="the memory that could not be reclaimed, MiB")
    growth_mib_s: Count | None = Field(None, description="how fast that memory grew, MiB per second")
    used_cpu: Count | None = Field(None, description="the recent usage of a lowered container, millicores")
    in_use: bool | None = Field(None, description="true: a lowered container may have been using that CPU")
    makes_room: bool | None = Field(None, description="true: it was lowered so that other limits fit")
    throttled_ms: Count | None = Field(None, description="for how long the CPU limit had just held it back")
