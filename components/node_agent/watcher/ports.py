"""What the watcher needs of the outside world. `files.py`, `kernel/` and the simulations implement these."""

from contextlib import AbstractContextManager
from typing import Protocol

from components.node_agent.scheduler.plan import Plan, State
from components.node_agent.scheduler.readings import CpuCounters, Memory


class LockLostError(OSError):
    """The watcher has taken the lock from the agent. What the agent has saved meanwhile may or may not count."""


class Store(Protocol):
    """Holds the state and the plan that the agent and the watcher share. Its methods raise OSError."""

    def locked(self) -> AbstractContextManager[State]:
        """Take the lock, and return the state. Loading and saving are allowed only meanwhile.

        For the agent, the block may end with LockLostError.
        """

    def peek(self) -> State | None:
        """Return the state that was saved last, without the lock. Return None if it takes the lock to know it."""

    def save(self, state: State) -> None:
        """Store the state, so that it outlives both processes."""

    def load_plan(self) -> Plan:
        """Return the plan that was saved last."""

    def prepare_plan(self, plan: Plan) -> None:
        """Do the part of `save_plan` that needs no lock."""

    def save_plan(self, plan: Plan) -> None:
        """Replace the plan."""

    def close(self) -> None:
        """Close the files."""


class Cgroup(Protocol):
    """The kernel's files of one container. Its methods raise OSError when the container is gone."""

    def limit(self, name: str) -> int | None:
        """Return its own limit, or None if it has none."""

    def set_limit(self, name: str, value: int) -> None:
        """Write its own limit."""

    def memory_total(self) -> float:
        """Return its memory with the page cache. This is cheap to read."""

    def memory(self) -> Memory:
        """Return its memory that the kernel cannot reclaim."""

    def cpu(self) -> CpuCounters:
        """Return its CPU counters."""

    def waited_us(self, now: float) -> int | None:
        """Return the time that it has waited for a processor, or None if the kernel does not count that."""

    def has_real_time_threads(self) -> bool:
        """Return whether its CPU limit leaves some of its threads unbound."""

    def cpu_time_us(self) -> int:
        """Return its CPU time. This is cheap to read."""

    def group_cpu_time_us(self) -> int:
        """Return the CPU time of its parent cgroup."""

    @property
    def group(self) -> str:
        """The name of its parent cgroup."""

    def close(self) -> None:
        """Close the files. They are opened again when they are needed."""


class Lever(Protocol):
    """The kernel's side of one container's brake. Its methods raise OSError."""

    @property
    def is_firm(self) -> bool:
        """Whether the brake stays when systemd writes the limits. With runc, systemd erases it."""

    def set(self, level: int | None) -> bool:
        """Put the brake at this level, or remove it. Return whether there is one now."""

    def trips(self) -> int:
        """Return how often the container has run into a brake."""

    def stalled_s(self) -> float | None:
        """Return for how long it has waited for memory, or None if the kernel does not count that."""

    def thaw(self) -> None:
        """Wake its sleeping tasks."""

    def close(self) -> None:
        """Close the files, which gives up the brake. They are opened again when they are needed."""
