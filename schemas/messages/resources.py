"""The messages of ResourceManager, about validation, the desired and the actual state, and capacity."""

from typing import Annotated, ClassVar, Final

from pydantic import Field

from schemas.enums import DesiredOperation, Reason, ReconcileCause, SyncState, UpdateResult, Verdict
from schemas.limits import Amount, CpuList, Limits, MiB, Millicores
from schemas.message import LARGEST_INTEGER, Count, Frozen, Id, Message, Name, Reply, Request, Text
from schemas.messages.floors import FOR_MAX_S, Floor, RequestNotes
from schemas.messages.labels import OwnPolicy
from schemas.units import LARGEST_QUANTITY

ATTEMPT_MAX: Final = 1_000_000
CREDIBLE_MAX: Final = LARGEST_INTEGER // 4
HOLDS_MAX: Final = 200
"""The maximum number of holds that a message lists."""
SETS_MAX: Final = 64
"""The maximum number of sets of processors that count on one node. The smallest come first."""
PINNED_NAMED: Final = 16

Attempt = Annotated[int, Field(strict=True, ge=1, le=ATTEMPT_MAX)]


def credible(number: int, now_ms: int) -> bool:
    """Return whether a received generation or boot_id can be ours. Ours start at epoch seconds and grow by one.

    The bound grows with the clock. So even the largest accepted number can be incremented a moment later.
    """
    return number <= CREDIBLE_MAX + now_ms


class Fence(Frozen):
    """The highest generation and attempt that an agent received for a container name. It refuses lower ones."""

    generation: Count
    attempt: Count

    @property
    def key(self) -> tuple[int, int]:
        """The key by which fences are ordered."""
        return (self.generation, self.attempt)


class ValidateRequest(Request):
    """Ask whether a node has capacity for these limits (ValidateResourceUpdate). `reserve` also reserves it."""

    identity: ClassVar[tuple[str, ...]] = ("id", "node", "workload_id")

    node: Name
    workload_id: Name
    action_id: Id | None = None
    attempt: Attempt = 1
    requested_cpu: Millicores | None = Field(None, description="absolute CPU limit, millicores")
    requested_memory: MiB | None = Field(None, description="absolute memory limit, MiB")
    base_generation: Count | None = None
    reserve: bool = False
    as_floor: bool | None = Field(None, description="true: the limits are asked for only for a while")
    as_created: tuple[Name, ...] | None = Field(None, description="the limits that return to the created ones")
    keeps_room: bool = Field(False, description="in a shortage, keep freed capacity for it for 10 s")
    wait_s: Annotated[float, Field(ge=0, le=FOR_MAX_S)] | None = Field(
        None, description="in a dry run: for how long the real action would wait for capacity, seconds"
    )

    @property
    def wanted(self) -> Limits:
        """The limits asked for."""
        return Limits(cpu_limit=self.requested_cpu, memory_limit=self.requested_memory)


class ValidateReply(Reply):
    """Whether the limits are allowed, and if not, why."""

    allowed: bool
    reason: Reason | None = None
    message: Text = ""
    node: str
    workload_id: str = Field(description="the container's name")
    available: Amount | None = None
    generation: Count = 0
    verdict: Verdict | None = Field(None, description="how the action ended; absent: it has not")
    fits_in_headroom: bool | None = Field(
        None, description="true: only capacity that others do not use stands in the way, and they would give it up"
    )
    fits_after_wait: bool | None = Field(
        None, description="true: it fits within `wait_s`, since others would give back raises, or holds would end"
    )
    takes_preallocated: bool | None = Field(
        None, description="true: it fits once others have given back capacity that is only preallocated to them"
    )
    at_next_start: bool | None = Field(
        None, description="true: the container does not run, and would get the limits at its next start"
    )


class DesiredRequest(Request):
    """Record the target of a granted action as desired, or abandon the action."""

    identity: ClassVar[tuple[str, ...]] = ("id", "node", "workload_id")

    action_id: Id
    attempt: Attempt = 1
    node: Name
    workload_id: Name
    operation: DesiredOperation
    target: Limits = Limits()
    term: Id | None = Field(
        None,
        description="set if a RECORD did not wait for its grant; it is valid only in this term",
    )
    manual: bool | None = Field(
        None, description="whether the target becomes the baseline once it is in force; absent: not known"
    )
    temporary: bool | None = Field(
        None, description="true: the target is preallocated or borrowed, so even a release makes no baseline of it"
    )
    for_s: Annotated[float, Field(ge=0, le=FOR_MAX_S)] | None = Field(
        None, description="the target is a floor for so many seconds; 0: it ends the floors of its limits"
    )
    as_created: bool | None = Field(
        None, description="true: these limits return to the created ones, and are then no longer desired"
    )
    expired: bool | None = Field(None, description="true: the action is abandoned because it has waited too long")


class DesiredReply(Reply):
    """The whole desired state and its generation. `runtime_id` and `boot_id` name its container and agent."""

    success: bool
    generation: Count = 0
    desired: Limits | None = None
    replaces: Limits | None = Field(None, description="the CPU and memory limits before this action, if known")
    unlimited: tuple[str, ...] | None = Field(
        None, description="names in `desired` whose value stands for no limit; absent: none"
    )
    requests: RequestNotes | None = Field(None, description="the limits that are only requested for a while")
    runtime_id: str = ""
    boot_id: Count = 0
    reason: Reason | None = None
    message: Text = ""
    verdict: Verdict | None = None


class ActualReport(Request):
    """The result of an update. ResourceManager judges it."""

    identity: ClassVar[tuple[str, ...]] = ("id", "node", "workload_id")

    action_id: Id
    attempt: Attempt = 1
    node: Name
    workload_id: Name
    generation: Count
    result: UpdateResult
    actual: Limits | None = Field(None, description="limits in force; absent: not known")
    reason: Reason | None = None
    message: Text = ""
    boot_id: Count = 0
    seq: Count = 0
    fence: Fence | None = None
    written: bool | None = None
    instant: Limits | None = Field(None, description="the part of `actual` that is an unrecorded instant change")


class ActualReply(Reply):
    """ResourceManager's verdict on the result of an update."""

    verdict: Verdict
    sync_state: SyncState
    generation: Count = 0
    desired: Limits | None = None
    reason: Reason | None = None
    message: Text = ""


class Reconcile(Message):
    """Restore a desired state. It is repeated until a report for that generation arrives."""

    action_id: Id
    node: Name
    workload_id: Name
    desired: Limits
    generation: Count
    attempt: Attempt
    boot_id: Count
    runtime_id: str
    cause: ReconcileCause
    actual: Limits | None = Field(None, description="the limits that were found in force; absent: not known")
    unlimited: tuple[str, ...] | None = Field(
        None, description="names in `desired` whose value stands for no limit; absent: none"
    )
    requests: RequestNotes | None = Field(None, description="the limits that are only requested for a while")
    instant_from: Limits | None = Field(
        None, description="set if it records instant changes: the values that these limits had before"
    )


class LastFailure(Frozen):
    """The last failed action of a workload."""

    reason: Reason
    action_id: str
    ts: Count = Field(description="UTC epoch ms")


class Baseline(Frozen):
    """The value that a container's owner last gave one of its limits. Automatic scaling never changes it."""

    value: Annotated[int, Field(strict=True, gt=0, le=LARGEST_QUANTITY, description="in the unit of the limit")]
    revision: Count = Field(description="changes whenever the owner sets the limit, even to the same value")
    manual: bool | None = Field(None, description="true: a manual action set it, or it is adopted drift")
    assumed: bool | None = Field(
        None, description="true: it was found in force, and piriscale may have set it before a ledger was lost"
    )
    temporary: bool | None = Field(
        None, description="true: the present limit is not this value, but is preallocated or borrowed"
    )


class ResourceState(Message):
    """The desired and actual state of one container. An unmanaged container is UNKNOWN with generation 0.

    A container that is stopped (NOT_RUNNING) or gone (UNKNOWN_WORKLOAD) is UNKNOWN, and has no `actual`.
    It keeps its `desired` limits and its capacity. `message` says for how long.
    """

    node: Name
    workload_id: Name
    desired: Limits | None = None
    actual: Limits | None = None
    sync_state: SyncState
    generation: Count = 0
    reason: Reason | None = None
    message: Text | None = None
    last_failure: LastFailure | None = None
    since: Count = Field(0, description="when sync_state was entered, UTC epoch ms")
    revision: Count = Field(0, description="grows with each change")
    policy: OwnPolicy | None = None
    exit_code: int | None = Field(None, description="how it ended; absent: it runs, or that is not known")
    oom_killed: bool | None = Field(
        None, description="whether it ended for lack of memory; if so, it can be scaled for its next start"
    )
    cpu_baseline: Count | None = Field(
        None, description="set while a background job may borrow: no more CPU is allocated to it, millicores"
    )
    instant: Limits | None = Field(None, description="the desired limits whose last change was an instant one")
    not_borrowing: Text | None = Field(None, description="why a background job may not borrow")
    removed: Limits | None = Field(
        None, description="the CPU and memory limits that another program has removed, as they were; absent: none"
    )
    baselines: dict[Name, Baseline] | None = Field(
        None,
        max_length=16,
        description="the owner's CPU limit, memory limit and weight, by name; a missing one is not known or unset",
    )
    floors: dict[Name, Floor] | None = Field(
        None, max_length=16, description="what actions with `for_s` have asked for, by the limit's name"
    )
    created_with: Limits | None = Field(
        None, description="the limits that it was created with, if it has others or any is desired, and if known"
    )


class Processors(Frozen):
    """The online CPUs of a node."""

    shared: CpuList = Field(description="those on which the host runs, and each container that is not pinned")
    isolated: CpuList | None = Field(
        None, description="the others; they are part of the node's total once a container was pinned to them"
    )


class ProcessorSet(Frozen):
    """Some CPUs of a node. The containers that can run on no others share them."""

    processors: CpuList = Field(description='their numbers, such as "4-7"')
    usable: Count = Field(description="the millicores that these containers can really use together")
    allocatable: Count = Field(description="the millicores that their limits may add up to")
    allocated: Count | None = Field(None, description="the millicores that their limits take; absent in a permit")
    pinned: tuple[Name, ...] | None = Field(
        None, max_length=PINNED_NAMED, description="the first workloads that are pinned to exactly these CPUs"
    )


def reservation_of(workload: str, action_id: str) -> str:
    """Return the entry of an action in a capacity's `reservations`."""
    return f"{workload} {action_id}"


class NodeCapacity(Message):
    """The capacity of one node: available = total × overcommit − allocated − reserved, never below 0."""

    node: Name
    total: Amount
    allocated: Amount
    reserved: Amount
    available: Amount
    allocatable: Amount | None = Field(None, description="total × overcommit − reserved; absent: total − reserved")
    ceiling: Amount | None = Field(
        None,
        description="what the limits may add up to: `allocatable`, or `real_memory` − `host_margin` if that is "
        "lower, less a steady allowance for `unlimited_usage`",
    )
    unlimited_usage: Amount | None = Field(
        None, description="the part of `allocated` that is usage which no limit binds"
    )
    held: Amount | None = Field(None, description="the part of `allocated` that is held for stopped containers")
    held_for_absent: Amount | None = Field(None, description="the part of `held` that yields to running ones")
    yielding: dict[Name, Amount] | None = Field(
        None,
        max_length=HOLDS_MAX,
        description="what the largest holds yield to automatic raises of running workloads; needs a watcher",
    )
    for_starts: Amount | None = Field(
        None,
        description="what the automatic raise of a stopped container can get: the free capacity, what running "
        "containers would give, and `yielding`; absent: all containers run",
    )
    host_usage: Count | None = Field(
        None, description="memory that is used outside the containers and not reclaimable, MiB; absent: not known"
    )
    real_memory: Count | None = Field(None, description="the machine's memory less `host_usage`, MiB")
    host_margin: Count | None = Field(
        None, description="what automatic raises leave free of MemAvailable, MiB; absent: that is not checked"
    )
    unlimited: tuple[str, ...] = Field(
        (),
        description="containers without a limit; their measured use counts, but not CPU that others outrank",
    )
    reservations: tuple[str, ...] = Field(
        (), description="workload and action_id of each action that holds capacity, at most 32"
    )
    term: Id | None = Field(None, description="changes when ResourceManager starts, or fails to store a request")
    processors: Processors | None = Field(None, description="its online CPUs; absent: not known")
    sets: tuple[ProcessorSet, ...] | None = Field(
        None, max_length=SETS_MAX, description="the smallest first; absent: all containers share the same CPUs"
    )

    @property
    def grantable(self) -> Amount:
        """What the limits on the node may add up to. It is `allocatable`, or derived if that is absent."""
        return self.total.less(self.reserved) if self.allocatable is None else self.allocatable
