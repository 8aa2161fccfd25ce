"""The writes that a decision can ask for, and the results that the executor returns for them."""

from typing import NamedTuple, TypedDict

from components.node_agent.scheduler.plan import Growth
from schemas.limit_status import Rule


class Change(NamedTuple):
    """One limit of one container, with its present value and its new one."""

    container_id: str
    name: str
    before: int
    after: int


class Evidence(TypedDict, total=False):
    """The fields of the message `InstantChange` that say why a limit has changed."""

    used_memory: int
    growth_mib_s: int
    carried_over: bool
    throttled_ms: int
    used_cpu: int
    in_use: bool
    for_workload: str
    makes_room: bool


class Shortage(NamedTuple):
    """How a container's CPU limit holds it back."""

    limit: int
    usage: float
    """Its mean usage under that limit."""
    throttled_ms: int
    has_queue: bool
    """Whether it was short just before, too. Then work is piling up. Otherwise the shortage may be a burst."""
    reach: int
    """What its running threads could use without a limit."""
    demand: float = 0.0
    """Its mean usage since it was first held back. Waiting for a processor counts as usage."""
    is_throttled: bool = False
    """Whether this very limit has held it back. After a raise, it may only have used most of the new quota."""
    throttled_s: float = 0.0
    """For how long it has been held back, if it `is_throttled`."""
    lasts: bool = False
    """Whether its queue counts as a peak. It does so after half a second, or at once if its load has jumped."""
    is_guess: bool = False
    """Whether it only uses its whole limit, so that nothing shows whether it could use more."""
    is_announced: bool = False
    """Whether its application has announced a peak, which has not begun yet."""


class AssumedMemory(NamedTuple):
    """The usage and the margin from which a memory decrease was computed."""

    used: float
    margin: float


class SetLimit(NamedTuple):
    """Note a limit in the shared state, and then write it. The watcher has the lock meanwhile."""

    change: Change
    rule: Rule
    evidence: Evidence
    assumed: AssumedMemory | None = None
    """If this is set, the executor reads the memory once more, and takes less if the container has grown."""
    shortage: Shortage | None = None
    """The shortage that this CPU raise answers."""


class MoveBrake(NamedTuple):
    """Put a container's brake at a level, or take it away if `after` is None."""

    container_id: str
    before: int | None
    after: int | None
    thaws: bool
    """Whether its sleeping tasks must be woken if the brake has moved."""


class ReleaseBrake(NamedTuple):
    """Take a brake away and close its files, whatever state they are in. This write has no result."""

    container_id: str
    is_set: bool
    thaws: bool
    trips: int
    """If the kernel has counted more trips than these, a task may sleep, and is woken too."""


class NoteGrowth(NamedTuple):
    """Let the agent know that a container's memory grows. This write has no result."""

    container_id: str
    growth: Growth


class NoteBusy(NamedTuple):
    """Let the agent know that the services leave little CPU for a call to Podman. This write has no result."""

    at: float


type Write = SetLimit | MoveBrake | ReleaseBrake | NoteGrowth | NoteBusy


class LimitResult(NamedTuple):
    """What became of a `SetLimit`."""

    write: SetLimit
    written: int | None
    """This is None if nothing was written, and is higher than planned if the container has grown meanwhile."""

    @property
    def is_as_planned(self) -> bool:
        """Whether the writes after this one still fit. If not, the executor has left them out."""
        return self.written == self.write.change.after


class BrakeResult(NamedTuple):
    """What became of a `MoveBrake`. The counters are read only if the brake has moved."""

    write: MoveBrake
    level: int | None
    """The level in force. It is None if the container's owner has set `memory.high`."""
    trips: int = 0
    stalled_s: float | None = None
    """For how long the container has waited for memory, or None if the kernel does not count that."""
    has_failed: bool = False


type WriteResult = LimitResult | BrakeResult
