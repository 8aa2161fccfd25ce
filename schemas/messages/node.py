"""The messages that a NodeAgent receives and publishes."""

from collections.abc import Mapping
from typing import Annotated, ClassVar, Final

from pydantic import ConfigDict, Field

from schemas.enums import Reason, SnapshotTrigger, UpdateState
from schemas.limits import Amount, CpuList, Limits, MiB, RepeatedLimits
from schemas.message import Count, Frozen, Id, LongMessage, Message, Name, Order, Reply, Request, Text
from schemas.messages.floors import RequestNotes
from schemas.messages.labels import OwnPolicy
from schemas.messages.resources import Attempt, Fence, Processors

CGROUP_PATH_MAX: Final = 1024
MODEL_LABEL: Final = "io.pullpiri.annotations.model"
"""Pullpiri's label with the name of the model that a container belongs to."""
FORMER_NAMES_MAX: Final = 16
FULL_SHM_MAX: Final = 8
"""The maximum number of workloads with a full /dev/shm that a snapshot lists."""
IMAGE_NAME_MAX: Final = 512
STATED_MAX: Final = 128
MORE_FILES_MAX: Final = 8
"""How many further files of a compose project are reported."""
Stated = Annotated[str, Field(max_length=STATED_MAX)]
"""A limit as its owner wrote it."""


class UpdateRequest(Request, Order, Limits):
    """Give a running container these limits (UpdateResourcesRequest). Absent limits stay as they are.

    ActionController always sets generation, boot_id and runtime_id. A request without them is a manual change.
    """

    model_config = ConfigDict(extra="ignore")
    identity: ClassVar[tuple[str, ...]] = ("id", "node", "workload_id")
    restraints: ClassVar[tuple[str, ...]] = ("generation", "runtime_id", "deadline_ms")

    node: Name
    workload_id: Name
    action_id: Id | None = None
    attempt: Attempt = 1
    runtime_id: Annotated[str, Field(max_length=256)] | None = None
    generation: Count | None = None
    boot_id: Count | None = None
    deadline_ms: Annotated[int, Field(strict=True, ge=1, le=3_600_000)] | None = Field(
        None, description="do not start later than this after arrival, ms"
    )
    unlimited: tuple[str, ...] | None = Field(
        None,
        description="CPU or memory limits to remove in the kernel after they are set; absent: none",
    )
    replaces: Limits | None = Field(
        None, description="the limits that the sender saw in force; an instant change since then is not undone"
    )
    repeated: tuple[Name, ...] | None = Field(
        None, description="the limits that an earlier action has asked for; another limit may cap them"
    )
    requests: RequestNotes | None = Field(None, description="the limits that are only requested for a while")
    dry_run: bool | None = Field(None, description="true: make every check, and write nothing")
    as_floor: bool | None = Field(None, description="true in a dry run: the real action would lower no limit")

    @property
    def limits(self) -> Limits:
        """The limits asked for."""
        return Limits(**{name: getattr(self, name) for name in Limits.model_fields})


class UpdateStatus(Frozen):
    """The limits in force after an update (ResourceStatus)."""

    actual_cpu_limit: Count | None = Field(None, description="millicores; absent: unlimited or not known")
    actual_memory_limit: Count | None = Field(None, description="MiB; absent: unlimited or not known")
    update_state: UpdateState = UpdateState.UNKNOWN


class UpdateReply(Reply):
    """The result of an update, judged by what the kernel enforces (UpdateResourcesResponse)."""

    node: Name
    action_id: str | None = None
    attempt: Count = 0
    success: bool
    partial: bool = False
    reason: Reason | None = None
    message: Text = ""
    workload_id: str
    runtime_id: str = ""
    generation: Count | None = None
    actual: Limits | None = None
    boot_id: Count
    seq: Count = 0
    fence: Fence | None = None
    written: bool | None = None
    dry_run: bool | None = Field(None, description="true: it only says what would happen")
    instant: Limits | None = Field(None, description="the part of `actual` that is an unrecorded instant change")
    status: UpdateStatus = UpdateStatus()


class StatusRequest(Request):
    """Ask for the limits in force (GetResourceStatus), of one container or of all."""

    identity: ClassVar[tuple[str, ...]] = ("id", "node")

    node: Name
    workload_id: Name | None = None
    boot_id: Count | None = Field(None, description="the agent's latest boot_id that the sender knows")


class RuntimeStatus(Frozen):
    """The limits in force on one container (ResourceRuntimeStatus)."""

    cpu_limit: Count | None = Field(None, description="millicores; absent: unlimited")
    memory_limit: MiB | None = Field(None, description="MiB; absent: unlimited")
    runtime_id: str = ""


class Parent(Frozen):
    """A cgroup with limits above containers, such as their pod. Its members share these limits."""

    id: str = Field(max_length=256, description="its path; the same for all members")
    limits: Limits


class CpuPlace(Frozen):
    """Where a container competes for CPU: among the children of one cgroup, and on some of the processors."""

    path: str = Field("", max_length=CGROUP_PATH_MAX, description="that cgroup; empty: the top")
    shares: tuple[Count, ...] = Field((), description="the weight of each cgroup in the path, the outermost first")
    quota: Count | None = Field(None, description="the lowest CPU limit above the container, millicores")
    processors: CpuList | None = Field(None, description="the online CPUs on which it runs; absent: not known")


class UnitReport(Frozen):
    """The systemd unit that holds one container alone, as a quadlet's does."""

    name: str = Field(max_length=256, description="such as navigation.service")
    uid: Count | None = Field(None, description="the user whose systemd runs it; absent: the system's does")
    scaled: bool = Field(False, description="whether its limits of CPU and memory are scaled, or are a ceiling")
    stated: dict[Name, Stated] = Field(
        {}, max_length=8, description="by limit, what its owner states, such as CPUQuota=20%; absent: not known"
    )
    overrides: dict[Annotated[str, Field(max_length=384)], Name] = Field(
        {}, max_length=8, description="the run-time drop-ins that hide the owner's values, each with its limit"
    )
    restarts: Count | None = Field(None, description="how often systemd has restarted it by itself; absent: never")


class Restarts(Frozen):
    """A restart loop: the container has restarted at least three times in a row, and its present run is young."""

    number: Count = Field(description="restarts in a row")
    run_ms: Count = Field(description="the time between the last two")
    exit_code: int | None = Field(None, description="how its last run ended; absent: not known")


class Heap(Frozen):
    """A language runtime that fixes its largest heap at its start. Without an option, the memory limit decides."""

    runtime: Name = Field(description="jvm, node, dotnet or go; later releases may add others")
    option: Stated | None = Field(
        None,
        description="the option that sets the heap, such as -Xmx256m; absent: none in its command or environment",
    )
    size: Count | None = Field(None, description="the largest heap, MiB; absent: no option gives a fixed size")


class Deployment(Frozen):
    """What created a container, and so where its owner writes its limits and labels."""

    tool: Name = Field(
        description="pullpiri, compose, quadlet, systemd (another unit), ankaios, podman (none of these), or pause"
        " (a pod's infra container); later releases may add others"
    )
    name: Stated | None = Field(None, description="the model, compose project, unit, or Ankaios workload")
    member: Stated | None = Field(None, description="its name in the model or kube YAML, or its compose service")
    file: Text | None = Field(None, description="the model's or project's file on its node; absent: not known")
    more_files: tuple[Text, ...] | None = Field(
        None, max_length=MORE_FILES_MAX, description="the project's files after the first; absent: not known"
    )
    generated_name: bool | None = Field(None, description="true: Podman or `compose run` named it; no successor")
    cpu_period_us: Count | None = Field(None, description="set if it has --cpu-period or --cpu-quota, not --cpus")
    memory_reservation: Count | None = Field(None, description="its --memory-reservation, MiB")
    swap: Count | None = Field(None, description="what its --memory-swap allows beyond its memory limit, MiB")


class ContainerReport(Frozen):
    """One container as its NodeAgent sees it. If `actual` is absent, its limits are not known."""

    workload_id: Name
    runtime_id: str = Field("", max_length=256)
    image_id: str = Field("", max_length=256)
    image_name: str | None = Field(None, max_length=IMAGE_NAME_MAX)
    started_at: Count = Field(0, description="UTC epoch ms; 0: never started")
    ended_at: Count | None = Field(None, description="when its last run ended, UTC epoch ms; absent: not known")
    running: bool = True
    restarting: bool | None = Field(None, description="it is between two runs, and restarts by itself")
    restarts: Restarts | None = Field(None, description="absent: it is in no restart loop")
    paused: bool | None = Field(None, description="its processes are frozen, as by `podman pause`")
    actual: RepeatedLimits | None = None
    instant: Limits | None = Field(None, description="the part of `actual` that is an unrecorded instant change")
    instant_waits: bool | None = Field(None, description="true: `instant` is too young to be reported to Podman")
    carries_over: bool | None = Field(
        None, description="true: the agent decides how much of an instant memory raise reaches a new run"
    )
    requests: RequestNotes | None = Field(None, description="what is noted on it about requests; absent: nothing")
    usage: Amount = Amount()
    real_time_cpu: Count | None = Field(None, description="the part of usage.cpu that real-time threads use")
    peak: Amount | None = Field(
        None, description="its peak use in the last minute, CPU per 0.1 s; only for containers that may lend"
    )
    needs_its_cpu: bool | None = Field(
        None, description="true: it has no CPU limit, and was seen to leave CPU idle at about this usage"
    )
    fence: Fence | None = None
    busy: bool = False
    created_with: RepeatedLimits | None = Field(None, description="its initial limits; absent: not known")
    created_with_assumed: bool | None = Field(
        None,
        description="true: `created_with` may be from an update, because Podman has no record of the creation",
    )
    cpu_shares_default: Count | None = Field(None, description="its cpu_shares if nobody sets them; absent: 1024")
    options: dict[Name, Stated] | None = Field(
        None, max_length=8, description="by limit, its --pids-limit and --cgroup-conf; absent: not known"
    )
    exit_code: int | None = Field(
        None, description="how its last run ended; while it runs, only after a crash in the last ten minutes"
    )
    oom_killed: bool | None = Field(None, description="whether the kernel ended its last run for lack of memory")
    restored_with: Limits | None = Field(
        None, description="set if a checkpoint has ended its last run: the limits that a restore gets"
    )
    address: Annotated[str, Field(max_length=64)] | None = Field(
        None, description="the IP address at which its node reaches it; absent: it has none"
    )
    labels: dict[str, str] | None = None
    policy: OwnPolicy | None = None
    group: Annotated[str, Field(max_length=256)] | None = Field(
        None, description="equal for the members of one pod or one Pullpiri model; absent: it stands alone"
    )
    parents: tuple[Parent, ...] | None = Field(
        None, description="slices and pod whose limits it shares, the outermost first; absent: none"
    )
    cpu_place: CpuPlace | None = Field(None, description="where its CPU weight counts; absent: not known")
    unit: UnitReport | None = Field(None, description="absent: it has none, or systemd cannot be asked")
    heap: Heap | None = Field(None, description="kept after a run has ended; absent: no such runtime was seen")
    deployment: Deployment | None = Field(None, description="what created it; absent: not known")

    @property
    def model(self) -> str:
        """The Pullpiri model that the container belongs to. Empty if there is none."""
        return (self.labels or {}).get(MODEL_LABEL, "")

    @property
    def stable_name(self) -> str:
        """The workload's name across deployments. Members of a group may share it. Empty if there is none."""
        return (self.policy.name if self.policy else None) or self.model

    @property
    def history_name(self) -> str:
        """The name under which to keep what is learned: the stable name, unless its whole group shares that."""
        is_in_group = self.group or self.model
        labels_name_member = self.policy and self.policy.container
        if is_in_group and not labels_name_member:
            return self.workload_id
        return self.stable_name or self.workload_id


class StatusReply(Reply, LongMessage):
    """The limits in force. `boot_id` and `seq` say when they were read from the kernel."""

    divisible = ("containers",)
    if_divided = frozendict({"message": "only the first containers fit into one message; ask for each one"})

    node: Name
    success: bool
    reason: Reason | None = None
    message: Text = ""
    boot_id: Count
    machine: Name | None = None
    seq: Count = 0
    uptime_ms: Count | None = Field(None, description="for how long the machine has run since its boot, ms")
    containers: tuple[ContainerReport, ...] = ()
    status: RuntimeStatus | None = None


class HostMemory(Frozen):
    """The memory of the whole machine, even if the node is only a part of it."""

    total: Count = Field(description="MemTotal, MiB")
    used: Count = Field(
        description="used outside the containers and not reclaimable, MiB; it ignores small or brief changes"
    )


class NodeSnapshot(LongMessage):
    """All containers of a node. If it is `truncated`, a container that is not listed may still exist."""

    divisible = ("containers",)
    if_divided = frozendict({"truncated": True})

    node: Name
    boot_id: Count
    machine: Name | None = None
    former_names: Annotated[tuple[Name, ...], Field(max_length=FORMER_NAMES_MAX)] | None = Field(
        None, description="the earlier names of a node that is named after its host; absent: none"
    )
    seq: Count
    uptime_ms: Count | None = Field(None, description="for how long the machine has run since its boot, ms")
    trigger: SnapshotTrigger
    truncated: bool = False
    left_out: Count | None = Field(None, description="how many containers did not fit; watched ones come first")
    containers: tuple[ContainerReport, ...] = ()
    host_memory: HostMemory | None = Field(None, description="the machine's memory; absent: not measured")
    ended_with_full_shm: Annotated[tuple[Name, ...], Field(max_length=FULL_SHM_MAX)] | None = Field(
        None, description="the newest workloads whose last ended run was seen to leave its /dev/shm full"
    )


class Capability(Frozen):
    """Whether a limit can be changed on this node, and if not, why."""

    supported: bool
    reason: Text | None = None


def why_unsupported(node: str, unsupported: Mapping[str, str], limits: Limits) -> str:
    """Explain why a node cannot change these limits, given `NodeInfo.unsupported`. It is empty if it can."""
    return "; ".join(f"{name} on {node}: {unsupported[name]}" for name in limits.by_name if name in unsupported)


class NodeInfo(Message):
    """The size of a node, its container runtime, and the limits that can be changed there."""

    node: Name
    boot_id: Count
    machine: Name | None = None
    total: Amount
    processors: Processors | None = Field(None, description="its online CPUs; absent: not known")
    podman_version: str = ""
    cgroup_version: Annotated[int, Field(ge=0, le=2)] = 0
    rootless: bool = False
    simulated: bool = False
    capabilities: dict[str, Capability] = Field(default_factory=dict)

    @property
    def unsupported(self) -> dict[str, str]:
        """The limits that cannot be changed on this node, each with the reason."""
        return {
            name: capability.reason or "not supported there"
            for name, capability in self.capabilities.items()
            if not capability.supported
        }
