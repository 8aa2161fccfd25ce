"""Why no instant raise prevented an OOM kill. The messages of the last seconds before the kill tell that."""

from collections import deque
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Final

from pydantic import BaseModel

from components.tools.overview.newest import NODES_MAX
from schemas.codec import Cleared, Decoded
from schemas.instant import Permit, PermitStatus
from schemas.limits import MEMORY
from schemas.metrics import OomCause
from schemas.node import NodeSnapshot
from schemas.performance import WorkloadHealth

LOOK_BACK_S: Final = 2.0
"""A kill is reported within this time. By then its container may have lost its permit, or have been raised."""
MOMENTS_MAX: Final = 50
LITTLE_SHARE: Final = 8
"""The watcher raises a limit when this fraction of it is left, so less free memory than that is no help."""


class Obstacle(StrEnum):
    """What kept the agent from raising the limit in time."""

    NO_PERMIT = "NO_PERMIT"
    WATCHER_DOWN = "WATCHER_DOWN"
    MAXIMUM = "MAXIMUM"
    POOL_EMPTY = "POOL_EMPTY"
    TOO_FAST = "TOO_FAST"
    UNKNOWN = "UNKNOWN"


class MissedRaise(BaseModel):
    """The obstacle to an instant raise, as a code and in words."""

    obstacle: Obstacle
    text: str


@dataclass(frozen=True)
class _Moment:
    """What was known of a node from the monotonic time `at` on."""

    at: float = 0.0
    snapshot_boot: int | None = None
    limits: dict[str, int] = field(default_factory=dict)
    """The memory limits of the running containers, MiB."""
    complete: bool = False
    """Whether `limits` has all containers."""
    status: PermitStatus | None = None
    ceiling: int | None = None

    @property
    def permit(self) -> PermitStatus | None:
        """The status, unless an earlier boot of the agent has left it."""
        return self.status if self.status and self.status.boot_id == self.snapshot_boot else None

    def most(self, name: str) -> int | None:
        bounds = self.permit.workloads if self.permit else ()
        return next((one.most.memory_limit for one in bounds if one.workload_id == name), None)

    @property
    def free(self) -> int | None:
        known = self.complete and self.ceiling is not None
        return max(0, (self.ceiling or 0) - sum(self.limits.values())) if known else None


class MissedRaises:
    """The permits and limits of each node during the last seconds."""

    def __init__(self) -> None:
        self._moments: dict[str, deque[_Moment]] = {}

    def update(self, message: Decoded, now: float) -> None:
        """Take one message in. Other types are ignored."""
        match message:
            case NodeSnapshot():
                running = ((one.workload_id, one.actual) for one in message.containers if one.running)
                limits = {name: own.memory_limit for name, own in running if own and own.memory_limit}
                seen = {"snapshot_boot": message.boot_id, "limits": limits, "complete": not message.truncated}
                self._add(message.node, now, **seen)
            case PermitStatus():
                self._add(message.node, now, status=message)
            case Permit():
                self._add(message.node, now, ceiling=message.ceiling.memory)
            case Cleared() if message.message is NodeSnapshot:
                self._moments.pop(message.values["node"], None)

    def _add(self, node: str, now: float, **news: object) -> None:
        if node in self._moments or len(self._moments) < NODES_MAX:
            moments = self._moments.setdefault(node, deque([_Moment()], MOMENTS_MAX))
            moments.append(replace(moments[-1], at=now, **news))  # type: ignore[arg-type]
            _expire(moments, now)

    def explain(self, kill: WorkloadHealth, now: float) -> MissedRaise | None:
        """The obstacle for a kill that was just reported; None: not known, or no own limit caused the kill."""
        name, limit, moments = kill.workload_id, kill.oom_limit, self._moments.get(kill.node, deque())
        if not limit or kill.oom_cause in (OomCause.PARENT, OomCause.NODE):
            return None
        _expire(moments, now)
        running = [one for one in moments if name in one.limits]
        relevant = [one for one in running if one.limits[name] == limit] or running[-1:]
        permitted = [one for one in relevant if one.most(name)]
        if permitted:
            return _despite_permit(permitted, name, limit)
        return _without_permit(relevant[0].permit, name) if relevant else None


def _expire(moments: deque[_Moment], now: float) -> None:
    while len(moments) > 1 and moments[1].at <= now - LOOK_BACK_S:
        moments.popleft()


def _without_permit(status: PermitStatus | None, name: str) -> MissedRaise:
    text = "it had no permit for instant raises of its memory"
    if status is not None and status.expired:
        text = "the permit for instant raises had expired"
    elif status is not None and (why := status.unwatched.get(name) or status.problem):
        text = f"the agent could not raise its memory instantly: {why}"
    return MissedRaise(obstacle=Obstacle.NO_PERMIT, text=text)


def _despite_permit(moments: list[_Moment], name: str, limit: int) -> MissedRaise:
    most = moments[0].most(name) or 0
    problem = next((one.permit.problem for one in moments if one.permit and one.permit.problem), None)
    free = min((one.free for one in moments if one.free is not None), default=None)
    if limit >= most:
        obstacle, text = Obstacle.MAXIMUM, f"instant raises end at its maximum of {MEMORY.words(most)}"
    elif problem:
        obstacle, text = Obstacle.WATCHER_DOWN, f"it could not be raised instantly: {problem}"
    elif free is None:
        obstacle = Obstacle.UNKNOWN
        text = f"it had a permit for up to {MEMORY.words(most)}; the node's free memory was not recorded"
    elif free < limit / LITTLE_SHARE:
        obstacle = Obstacle.POOL_EMPTY
        left = f"only {MEMORY.words(free)}" if free else "no memory"
        text = f"its node had {left} free for an instant raise"
    else:
        obstacle = Obstacle.TOO_FAST
        text = (
            f"it had a permit for up to {MEMORY.words(most)}, and its node had {MEMORY.words(free)} free, "
            "so it probably grew too fast for an instant raise"
        )
    return MissedRaise(obstacle=obstacle, text=text)
