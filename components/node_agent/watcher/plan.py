"""The data that the agent and its watcher share. CPU is in millicores, memory in MiB, times are monotonic."""

from contextlib import AbstractContextManager
from typing import Final, NamedTuple, Protocol, TypedDict

CPU: Final = "cpu_limit"
MEMORY: Final = "memory_limit"

Amounts = dict[str, int]
"""A value for `CPU`, for `MEMORY`, or for both."""


class Place(TypedDict):
    """Where a container's files are. Each list has the directories with its own limit, the innermost first."""

    version: int
    cpu: list[str]
    memory: list[str]
    cpu_time: str
    """The directory that counts its CPU time."""
    period_us: int


class Member(TypedDict):
    """A container that takes capacity on the node."""

    name: str
    place: Place
    limits: Amounts
    """Its limits as last observed. They count while the kernel shows none, as between two runs."""
    parents: dict[str, Amounts]
    """The limits of the pods, units and slices above it, the outermost first."""
    counts_up_to: Amounts
    """A background job takes capacity only up to its baseline."""
    most: Amounts
    """The limits that may be raised, each with its bound."""
    least: Amounts
    """The limits that may be lowered for another container, each with its bound."""
    factor: float
    started_at: float


class Plan(TypedDict):
    """A permit, joined with the containers that run."""

    ceiling: Amounts
    grantable: Amounts
    members: dict[str, Member]
    """By container id."""


class Claim(TypedDict):
    """The limits that an ordinary update is writing. They count until it has ended."""

    limits: Amounts
    until: float


class State(TypedDict):
    """What both processes change, under one lock. The keys of the tables are container ids."""

    plan: int
    """The number of the plan in force; 0: there is none."""
    changed_at: float | None
    """When the watcher last changed a limit."""
    grew_at: dict[str, float]
    """When the watcher last saw a container's memory grow."""
    claims: dict[str, Claim]
    unrecorded: dict[str, dict[str, list[int]]]
    """By limit, the values that the watcher has written since Podman was last told, the newest last."""


def empty_state() -> State:
    """The state before the first permit."""
    return State(plan=0, changed_at=None, grew_at={}, claims={}, unrecorded={})


class Store(Protocol):
    """Holds the state and the plan. Its methods raise OSError."""

    def locked(self) -> AbstractContextManager[State]:
        """Take the lock, and return the state. The other methods may be called only meanwhile."""

    def save(self, state: State) -> None:
        """Store the state, so that it outlives both processes."""

    def load_plan(self) -> Plan:
        """The plan that was saved last."""

    def save_plan(self, plan: Plan) -> None:
        """Replace the plan."""

    def close(self) -> None:
        """Close its files."""


class CpuCounters(NamedTuple):
    """What the kernel has counted since a container's start, in microseconds."""

    used_us: int
    throttled_us: int


class Cgroup(Protocol):
    """The kernel's files of one container. Its methods raise OSError when the container is gone."""

    def limit(self, name: str) -> int | None:
        """Its own limit; None: it has none."""

    def set_limit(self, name: str, value: int) -> None:
        """Write its own limit."""

    def memory_total(self) -> float:
        """Its memory with the page cache. This is cheap to read."""

    def memory_used(self) -> float:
        """Its memory that the kernel cannot reclaim."""

    def cpu(self) -> CpuCounters:
        """Its CPU counters."""

    def activity(self) -> object:
        """A value that changes whenever the container has run."""

    def group_activity(self) -> object:
        """A value that changes whenever the container, or one with the same `group`, has run."""

    @property
    def group(self) -> str:
        """The parent cgroup, whose counter `group_activity` reads."""

    def close(self) -> None:
        """Close the files."""
