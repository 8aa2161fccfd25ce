"""The protocol through which the agent reaches a container runtime, and the data that passes through it.

Its calls block, but each has a time-out. Podman (`podman/`) and the simulated runtime (`simulated.py`) implement
it. It raises the exceptions in `errors`.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple, Protocol

from components.node_agent.errors import NotRunningError
from components.node_agent.scheduler.plan import Place
from components.runtime.component import Refusal
from schemas.limits import KERNEL_CPU_SHARES, Amount, Limits, ranges, rooms
from schemas.message import is_name
from schemas.messages.floors import RequestNote
from schemas.messages.labels import OwnPolicy
from schemas.messages.metrics import DiskWait, OomCause, Reached
from schemas.messages.node import CpuPlace, Deployment, Heap, Parent, UnitReport
from schemas.messages.resources import Processors
from schemas.units import BYTES_PER_MIB

DEFAULT_PERIOD_US: Final = 100_000
NO_LIMITS: Final = Limits()
_NOTHING: Final[Mapping[str, str]] = frozendict()


def workload_name(name: str, container_id: str) -> str:
    """Return a container's name on the bus. That is its full id if its own name is not allowed in a topic.

    Leaving the container out would hide its allocation, and its node would be overcommitted.
    """
    return name if is_name(name) else container_id


class ContainerState(StrEnum):
    """The states of a container that matter for its limits."""

    RUNNING = "running"
    PAUSED = "paused"
    RESTARTING = "restarting"
    """It has ended, and its restart policy will start it again. No limits are in force meanwhile."""
    STOPPED = "stopped"
    """It was only created, has exited, or is being removed. It has no processes, and no limits in force."""


class Program(NamedTuple):
    """What a container's command and environment say about its heap."""

    runtime: str = ""
    """The language runtime that the command names, or an empty string if it names none."""
    heaps: tuple[Heap, ...] = ()
    """The heap option of each runtime that has one."""


NO_PROGRAM: Final = Program()


@dataclass(frozen=True, slots=True)
class Container:
    """One container as the runtime reports it."""

    name: str
    """Its name on the bus, as `workload_name` returns it."""
    id: str
    """The full id. A re-created container has another one."""
    state: ContainerState
    image_id: str = ""
    image_name: str = ""
    """The name of the image at the time when the container was created, such as localhost/nav:1."""
    started_at: int = 0
    """When it was last started, in UTC epoch ms, or 0 if it was never started."""
    pid: int = 0
    """The container's first process in the host's PID namespace, or 0 if it has none."""
    restarts: bool = False
    """Whether a restart policy may start the container again when this run ends."""
    has_restart_policy: bool = False
    """Unlike `restarts`, this is also true during the last try that the policy allows."""
    restart_count: int | None = None
    """How often that policy has restarted it since somebody last started it. None until it is inspected."""
    infra: bool = False
    """Whether the container only holds the namespaces of a pod."""
    pod: str = ""
    created_with: Limits | None = None
    """The limits that it was created with. None until it is inspected."""
    created_with_assumed: bool = False
    """Whether those are only the first ones seen. Podman 5.1 and later forget them, unless a command has them."""
    options: dict[str, str] | None = None
    """The options of its creation that `created_with` lacks, by limit. None if they are not known."""
    starts_with: Limits | None = None
    """The limits that the runtime has stored for its next start. None until it is inspected."""
    address: str | None = None
    """The IP address at which this machine reaches it. None if it has none, or is not inspected yet."""
    exit_code: int | None = None
    """The exit code of its last run. None if it is running, or has never run."""
    oom_killed: bool | None = None
    """Whether the kernel ended that run for lack of memory. None if that is not known."""
    ended_at: int | None = None
    """When that run ended, in UTC epoch ms. None if it is running, or if the time is not known."""
    is_checkpointed: bool = False
    """Whether a checkpoint has ended that run, so that it can be restored. False until it is inspected."""
    restore_failed_at: int | None = None
    """When a restore of that run failed, in UTC epoch ms. Only `RestoreFailed` and `ended_between` set this."""
    was_stopped: bool = False
    """Whether the runtime is known to have stopped that run. Only `ended` and `ended_between` set this."""
    last_memory_limit: int | None = None
    """The memory limit of that run at its end, in MiB. Only `ended` sets this."""
    labels: Mapping[str, str] = field(default_factory=lambda: _NOTHING)
    """Its labels. Those that come only from its image are left out, unless they restrict piriscale."""
    ignored_labels: tuple[str, ...] = ()
    """The labels and annotations of its image that would have changed its scaling."""
    further_labels: OwnPolicy | None = None
    """What its annotations, pod and Pullpiri model say. None if they say nothing, or it is not inspected yet."""
    deployment: Deployment | None = None
    """How the container was deployed. None until it is inspected."""
    program: Program = NO_PROGRAM

    @property
    def alive(self) -> bool:
        """Whether it is running or paused, so that it has processes and limits in force."""
        return self.state in (ContainerState.RUNNING, ContainerState.PAUSED)

    @property
    def restarting(self) -> bool:
        """Whether the container will restart by itself. It counts as running, and gets limits when it starts."""
        return self.state is ContainerState.RESTARTING


@dataclass(frozen=True, slots=True)
class UsageCounters:
    """What the kernel has counted since the container's cgroup was made. An unreported counter is None."""

    cpu_periods: int | None = None
    cpu_throttled: int | None = None
    """The number of those CPU periods in which the container used up its limit."""
    cpu_throttled_us: int | None = None
    cpu_pressure_us: int | None = None
    """The microseconds in which some of the container's tasks waited for CPU."""
    memory_pressure_us: int | None = None
    memory_limit_hits: int | None = None
    oom_kills: int | None = None
    cache_left: bool = False
    """Whether page cache can still be freed at the limit. A container that reads files hits the limit often."""
    memory_refaults: int | None = None
    """The number of pages of files that were read from disk again."""
    memory_fill_percent: int | None = None
    """The memory in use, including all page cache, as a share of the limit."""
    io_pressure_us: int | None = None
    """The time in which some of its tasks waited for a disk. It is read once the memory limit has been reached."""
    busy_threads: int | None = None
    real_time_us: int | None = None
    brake_trips: int | None = None
    """How often it has run into the watcher's brake. These trips do not count as `memory_limit_hits`."""


NOT_COUNTED: Final = UsageCounters()


class QuickReading(NamedTuple):
    """The earliest signs that a container is short of CPU or memory. An unknown value is 0."""

    throttled: int = 0
    """How often it was throttled."""
    cpu_time_us: int = 0
    """The CPU time since it started, in microseconds."""
    memory_bytes: int = 0
    """The memory in use, including page cache."""


@dataclass(frozen=True, slots=True)
class Enforced:
    """What the kernel enforces on a container, and what it uses, read at one moment."""

    limits: Limits
    """The minimum over the container's own cgroup and everything above it."""
    parents: Limits = NO_LIMITS
    """What its pod and slices allow, which is the minimum over the cgroups above the container."""
    period_us: int = DEFAULT_PERIOD_US
    """The CFS period of the container, in microseconds."""
    memory_bytes: int = 0
    """The memory that the kernel cannot take back. It excludes the page cache of files and reclaimable slab."""
    cpu_time_us: int = 0
    """The CPU time since the container started, in microseconds."""
    unchangeable: Mapping[str, str] = field(default_factory=lambda: _NOTHING)
    """Limits that cannot be changed for this container, each with the cause and the remedy."""
    peak_bytes: int = 0
    """The recent peak of `memory_bytes` plus swapped pages, as far as it is known, or else 0."""
    counters: UsageCounters = NOT_COUNTED
    groups: tuple[Parent, ...] = ()
    """The parent cgroups with limits that all their members share, the outermost first."""
    memory_high: int | None = None
    """Above this many MiB the kernel throttles it (`memory.high`). `limits` shows no more than this."""
    unit: str | None = None
    """The systemd unit that holds this container alone, as a quadlet's does."""
    unit_ceiling: Limits = NO_LIMITS
    """That unit's limits of CPU and memory, unless they are scaled. They are part of `parents`."""
    working_set_bytes: int = 0
    """`memory_bytes` plus the page cache that is read again, or 0 if that is not known."""
    shared_bytes: int = 0
    """The part of `memory_bytes` that is shared memory, which includes the files in /dev/shm."""
    cpu_place: CpuPlace | None = None
    """Where in the cgroup tree it competes for CPU. None if that is not known."""
    default_shares: int = KERNEL_CPU_SHARES
    """What `limits.cpu_shares` would be if nobody had set a weight."""
    unwritten_bytes: int = 0
    """The page cache that is not on disk yet, if a lower limit could kill for it. It does not count as a need."""
    swapped_bytes: int = 0
    """Memory that is only in swap. It is no part of `memory_bytes`, and needs room when it comes back."""
    reached: tuple[Reached, ...] = ()
    """The limits that are not scaled, and that the run has lately reached."""
    disk_wait: DiskWait | None = None

    @property
    def memory_peak(self) -> int:
        """The memory that is in use now or was a moment ago, in MiB, rounded up."""
        return -(-max(self.memory_bytes, self.peak_bytes) // BYTES_PER_MIB)

    @property
    def memory_needed(self) -> int:
        """The MiB that a lower limit must leave room for at this moment."""
        occupied = self.memory_bytes + self.swapped_bytes + self.unwritten_bytes
        return max(self.memory_peak, -(-occupied // BYTES_PER_MIB))


class MemoryStep(NamedTuple):
    """One change of a memory limit by the watcher, in MiB."""

    before: int
    after: int
    used: int
    oom_kills: int
    """The run's counter right after the change."""
    at: float
    """Epoch seconds."""


class OomKills(NamedTuple):
    """Processes of a container that were killed for lack of memory."""

    container: Container
    number: int
    limits: Limits
    """The limits at the time of the kills. Higher ones may be in force by now."""
    cause: OomCause | None = None
    """None if the cause is not known."""
    parent_limit: int | None = None
    """The limit of a parent cgroup in MiB, if that limit is the cause."""
    likely: bool = False
    """Whether it is only likely that the kill hit this container."""
    at: float | None = None
    """When it happened, in epoch seconds. None if that is not known."""
    missed: bool = False
    """Whether it happened while no agent ran."""
    memory_now: int = 0
    """The MiB that a living container uses when such a kill is found. No earlier sample has its usage."""


@dataclass(frozen=True, slots=True)
class CountedKills:
    """The OOM kills of the machine's present boot that are accounted for. The next agent reports the others."""

    runs_since: float
    """The kills that a run older than this shows at its first reading are not new. It is in epoch seconds."""
    deaths_until: float
    """The ends of runs have been judged up to this time, in epoch seconds."""
    machine: int | None = None
    """The machine's counter of kills at that time. None if no agent has read it."""
    runs: Mapping[str, tuple[int, int]] = field(default_factory=dict)
    """The pid and the number of kills of each living run that has had any, by container id."""


class MachineMemory(NamedTuple):
    """The memory of the whole machine, in bytes."""

    total: int
    available: int
    """What is free or can be reclaimed."""


@dataclass(frozen=True, slots=True)
class Host:
    """The size of the node, which is the machine or the part of it that the containers may use."""

    total: Amount
    cpus: frozenset[int]
    """Numbers of the CPUs that are online."""
    processors: Processors | None = None
    offline: frozenset[int] = frozenset()
    """The CPUs that are offline, but that a cpuset may still name. Only cgroup v2 allows that."""

    @property
    def limits(self) -> Limits:
        """The highest limits that one container can have."""
        return Limits(**rooms(self.total), cpuset_cpus=ranges(self.cpus))


@dataclass(frozen=True, slots=True)
class RuntimeInfo:
    """What a runtime is and can do on this node."""

    version: str
    total: Amount
    cgroup_version: int = 0
    rootless: bool = False
    simulated: bool = False
    unsupported: Mapping[str, str] = field(default_factory=lambda: _NOTHING)
    """Limits that cannot be changed on this node, each with the cause and the remedy."""
    processors: Processors | None = None


@dataclass(frozen=True)
class ContainersChanged:
    """Containers started, stopped, were re-created or removed."""

    limits_only: bool = False
    """Only limits were changed, by us or by others."""
    urgent: bool = False
    """A container has started, or somebody else has written a limit, so the correction should not wait."""


@dataclass(frozen=True)
class RunBegins:
    """A container's limits are in force, and its program begins. No observation can show that yet."""

    container: Container
    reading: Enforced


@dataclass(frozen=True)
class RestoreFailed:
    """The restore of a checkpoint has failed. No run has begun, so none is reported as ended."""

    container: Container


@dataclass(frozen=True)
class RuntimeFound:
    """The runtime reports changes from now on. Earlier ones may have been missed."""


@dataclass(frozen=True)
class RuntimeLost:
    """The runtime cannot be reached. `text` says why."""

    text: str


type Notice = ContainersChanged | RunBegins | RestoreFailed | RuntimeFound | RuntimeLost


class ContainerRuntime(Protocol):
    """The container runtime of one node. Several threads call it at once, and every call has a time-out.

    Methods that only some runtimes support have a default, which subclasses inherit.
    """

    origin: str = ""
    """Identifies the route of our updates. An update that lost its caller can be found only from the same origin.

    Its length is bounded. If it is empty, no such update can ever be found.
    """

    def info(self) -> RuntimeInfo:
        """Return the runtime's version and capabilities. This may be slow. Raises ContainerRuntimeError."""

    def host(self) -> Host:
        """Return the machine as the kernel shows it. This is cheap. Raises QueryFailedError."""

    def machine_memory(self) -> MachineMemory | None:
        """Return the present memory of the whole machine, or None if it is not known."""
        return None

    def watch(self, notify: Callable[[Notice], None]) -> None:
        """Report changes to `notify`, from a separate thread, until the runtime is closed."""

    def containers(self, *, fresh: bool) -> Sequence[Container]:
        """Return all containers, including the stopped ones.

        Unless `fresh` is set, the last list is returned if it is still valid. Raises ContainerRuntimeError.
        """

    def cached(self) -> Sequence[Container]:
        """Return the containers last seen, for when the runtime does not answer. Some may be missing."""
        return self.containers(fresh=False)

    def resolve(self, workload: str) -> Container:
        """Return the present state of the container with this exact name, or else with this full id.

        Raises UnknownContainerError when there is none, or another ContainerRuntimeError when that is not known.
        """

    def read(self, container: Container) -> Enforced:
        """Return what the kernel enforces now. Raises NotRunningError or QueryFailedError."""

    def review_unit(self, container: Container) -> UnitReport | None:
        """End our outdated overrides of the container's systemd unit, and describe the unit. Never raises."""
        return None

    def noted_requests(self, container: Container) -> Mapping[str, RequestNote]:
        """Return a running container's notes about requests with a duration, by limit. Never raises."""
        return {}

    def note_requests(self, container: Container, notes: Mapping[str, RequestNote]) -> None:
        """Replace those notes. They outlive the agent and its files. Never raises."""
        return

    def sample(self, container: Container) -> Enforced:
        """Do a cheaper `read`. A limit that somebody else has just written may show only after its notice."""
        return self.read(container)

    def read_quickly(self, container: Container, *, memory: bool = False) -> QuickReading:
        """Return the earliest signs that a limit is too low. This is much cheaper than `read`.

        The memory in use is read only if `memory` is set.
        """
        return QuickReading()

    def listening_ports(self, container: Container) -> frozenset[int] | None:
        """Return the TCP ports on which the container's processes listen, or None if they cannot be seen."""
        return None

    def thread_names(self, container: Container) -> frozenset[str]:
        """Return the names of the first threads of the container's processes, as far as they can be seen."""
        return frozenset()

    def ended_with_full_shm(self) -> tuple[str, ...]:
        """Return the workloads whose last ended run left its /dev/shm full. Does not block."""
        return ()

    def note_step(self, container_id: str, step: MemoryStep) -> None:
        """Note a new memory limit, because a kill may end the run before the limit is read. Does not block."""
        return

    def oom_kills(self) -> Sequence[OomKills]:
        """Return the kills that `read` and `ended` have found since the last call."""
        return ()

    def counted_kills(self) -> CountedKills | None:
        """Return what was accounted for at the last call of `oom_kills`, if that is kept. Does not block."""
        return None

    def ended(self) -> Sequence[Container]:
        """Return the runs that have ended since the last call, including those of removed containers.

        The caller must read all living containers first.
        """
        return ()

    def ended_between(self, since: float, until: float) -> Sequence[Container]:
        """Return the runs that failed between two times in epoch seconds. Raises ContainerRuntimeError.

        A run has failed if it ended with an error code, or if its checkpoint could not be restored.
        """
        return ()

    def refuse_changes(self, container: Container, changes: Limits) -> Refusal | None:
        """Refuse limits that something inside or around the container forbids, or keeps from having an effect."""
        return None

    def reach(self, changes: Limits) -> None:
        """Check that the service which would make these changes answers. Raises the errors of `update`."""
        return

    def place(self, container: Container) -> Place:
        """Return where the watcher finds the container's files. Raises NotRunningError or QueryFailedError."""
        return Place(version=2, cpu=[], memory=[], cpu_time="", period_us=DEFAULT_PERIOD_US)

    def why_not_instant(self, container: Container, name: str, most: int | None) -> str | None:
        """Return why the watcher must not raise this limit, or why no update up to `most` could follow.

        Without `most`, only the kernel is asked. Raises ContainerRuntimeError.
        """
        return None

    def widen_scope(self, container: Container, most: Limits) -> bool:
        """Keep systemd from undoing raises up to `most`, until the next update. Raises ContainerRuntimeError.

        Returns False if that is not possible. Each raise then needs `set_scope`.
        """
        return True

    def set_scope(self, container: Container, limits: Limits) -> None:
        """Give systemd these limits, which it also writes to the kernel. Raises ContainerRuntimeError."""
        return

    def update(self, container: Container, changes: Limits) -> None:
        """Give a running container these limits, in one call, and leave the others as they are.

        Raises RuntimeUnavailableError when nothing was sent, RuntimeRefusedError when the runtime answered with an
        error, RuntimeTimeoutError when the outcome is unknown.
        """

    def lift(self, container: Container, names: frozenset[str]) -> None:
        """Remove a container's limit of CPU or memory, where possible. Never raises."""

    def await_start(self, container: Container, within_s: float) -> Container:
        """Wait until a restarting container can be given limits, if possible before its program begins.

        Its state stays RESTARTING, because nobody knows yet whether it will live. Raises NotRunningError when it
        did not start in time or is stopped for good, or another ContainerRuntimeError.
        """
        raise NotRunningError(f"{container.name} does not run; start it first")

    def keeps_running(self, container: Container) -> bool:
        """Return whether a container keeps running after it was given limits. The check takes a moment."""
        return True

    def had_memory(self, container: Container, limit: int) -> bool:
        """Return whether an ended run is known to have got this memory limit in time. Never raises."""
        return False

    def has_ended(self, container_id: str) -> bool:
        """Return whether all updates of this origin that have lost their caller have ended for this container.

        The result is False if one may still take effect, or if that is not known. The check takes a few
        milliseconds, and never raises ContainerRuntimeError.
        """
        return False

    def close(self) -> None:
        """Stop its threads, and close its connections."""
