"""Why no instant raise prevented an OOM kill, as the agent has published it in the status of its permit."""

import math
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from typing import Final, NamedTuple

from pydantic import BaseModel

from components.common._refusals import describe
from components.tools.overview.newest import NODES_MAX, WORKLOADS_MAX, Key
from schemas._room import Bound
from schemas.codec import Cleared, Decoded
from schemas.instant import InstantRefusal, PermitStatus
from schemas.limits import MEMORY
from schemas.metrics import OomCause
from schemas.node import NodeSnapshot
from schemas.performance import WorkloadHealth

KEPT_S: Final = 6.0
"""A kill is reported within this time, and so is a watcher that hangs."""
SLACK_S: Final = 1.0
"""The time of a kill is known this exactly."""
START_MS: Final = 2000
"""A kill this soon after a start comes before any raise through the chain, including a preallocation."""
STATUSES_MAX: Final = 200


class Obstacle(StrEnum):
    """What kept the agent from raising the limit in time."""

    NO_PERMIT = "NO_PERMIT"
    WATCHER_DOWN = "WATCHER_DOWN"
    MAXIMUM = "MAXIMUM"
    POOL_EMPTY = "POOL_EMPTY"
    """The node had nothing left, or the workload's pod, unit or slice."""
    TOO_FAST = "TOO_FAST"
    """The watcher refused nothing. A watcher that stalled for a moment looks the same as very fast growth."""
    UNKNOWN = "UNKNOWN"


class MissedRaise(BaseModel):
    """The obstacle to an instant raise, as a code and in words."""

    obstacle: Obstacle
    text: str
    holders: dict[str, int] | None = None
    """With POOL_EMPTY: the memory that the neighbours held, MiB. Those that were raised most come first."""
    parent: str | None = None
    """With POOL_EMPTY: the cgroup of the pod, unit or slice that was full; None: the node was."""
    at_start: bool | None = None
    """True if its run had only just begun."""


class Explained(NamedTuple):
    """The report of a kill, and the obstacle."""

    kill: WorkloadHealth
    missed: MissedRaise


@dataclass
class _Node:
    boot_id: int | None = None
    runs: dict[tuple[str, int], float] = field(default_factory=dict)
    """By workload and start, the monotonic time at which a run left the snapshots; infinite: it has not."""
    statuses: deque[tuple[float, PermitStatus]] = field(default_factory=lambda: deque(maxlen=STATUSES_MAX))

    def follow(self, snapshot: NodeSnapshot, now: float) -> None:
        earlier = {run: min(left_at, now) for run, left_at in self.runs.items() if now - left_at < KEPT_S}
        self.runs = earlier | {(one.workload_id, one.started_at): math.inf for one in snapshot.containers}
        self.boot_id = snapshot.boot_id

    def statuses_since(self, at: float) -> list[PermitStatus]:
        """Those of the agent's present boot that were in force from the monotonic time `at` on."""
        first = max((place for place, (since, _) in enumerate(self.statuses) if since <= at), default=0)
        return [status for _, status in list(self.statuses)[first:] if status.boot_id == self.boot_id]


class MissedRaises:
    """What the agent of each node has said during the last seconds, and each workload's newest obstacle."""

    def __init__(self) -> None:
        self._nodes: dict[str, _Node] = {}
        self._kills: dict[Key, tuple[float, WorkloadHealth]] = {}
        """The newest kill of each workload, with its monotonic time."""
        self.newest: dict[Key, MissedRaise] = {}

    def interrupt(self) -> None:
        """Forget the last seconds, because messages will be missed."""
        self._nodes.clear()

    def update(self, message: Decoded, now: float, *, retained: bool = False) -> list[Explained]:
        """Take one message in. Returns the kills that it explains, or explains better than before."""
        match message:
            case NodeSnapshot() if node := self._node(message.node):
                node.follow(message, now)
            case PermitStatus() if node := self._node(message.node):
                node.statuses.append((now, message))
                while len(node.statuses) > 1 and node.statuses[1][0] <= now - KEPT_S:
                    node.statuses.popleft()
                return self._explain_again(message.node, now)
            case WorkloadHealth():
                return self._on_health(message, now, retained=retained)
            case Cleared() if message.message is WorkloadHealth:
                self._forget((message.values["node"], message.values["workload_id"]))
            case Cleared() if message.message is NodeSnapshot:
                self._nodes.pop(message.values["node"], None)
        return []

    def _node(self, name: str) -> _Node | None:
        has_room = name in self._nodes or len(self._nodes) < NODES_MAX
        return self._nodes.setdefault(name, _Node()) if has_room else None

    def _forget(self, key: Key) -> None:
        self._kills.pop(key, None)
        self.newest.pop(key, None)

    def _on_health(self, health: WorkloadHealth, now: float, *, retained: bool) -> list[Explained]:
        key = (health.node, health.workload_id)
        if key in self._kills and self._kills[key][1].killed_at == health.killed_at:
            return []
        self._forget(key)
        if not health.killed_at or len(self._kills) >= WORKLOADS_MAX:
            return []
        self._kills[key] = (now - max(0, (health.ts or 0) - health.killed_at) / 1000, health)
        return [] if retained else self._explain(key)

    def _explain_again(self, node: str, now: float) -> list[Explained]:
        """A refusal can arrive after its kill, and the agent notices a hung watcher only after seconds."""
        unexplained = [
            key
            for key, missed in self.newest.items()
            if key[0] == node and missed.obstacle in (Obstacle.TOO_FAST, Obstacle.UNKNOWN)
            if now - self._kills[key][0] <= KEPT_S
        ]
        return [one for key in unexplained for one in self._explain(key)]

    def _explain(self, key: Key) -> list[Explained]:
        at, kill = self._kills[key]
        missed = _obstacle(kill, at, self._nodes[key[0]]) if key[0] in self._nodes else None
        if missed is None or missed == self.newest.get(key):
            return []
        self.newest[key] = missed
        return [Explained(kill, missed)]


def _obstacle(kill: WorkloadHealth, at: float, node: _Node) -> MissedRaise | None:
    """The obstacle for a kill at the monotonic time `at`; None: no raise could have prevented that kill."""
    name, limit, statuses = kill.workload_id, kill.oom_limit, node.statuses_since(at - SLACK_S)
    if not limit or kill.oom_cause is OomCause.NODE:
        return None
    refusal = _refusal_at(statuses, name, limit)
    if kill.oom_cause is OomCause.PARENT and not (refusal and refusal.parent):
        return None
    starts = [start for workload, start in node.runs if workload == name]
    at_start = any(0 <= (kill.killed_at or 0) - start < START_MS for start in starts)
    permitted = (one for status in statuses for one in status.workloads if one.workload_id == name)
    if most := next(filter(None, (one.most.memory_limit for one in permitted)), None):
        missed = _despite_permit(statuses, refusal, limit, most)
    elif at_start:
        missed = MissedRaise(obstacle=Obstacle.NO_PERMIT, text="it was killed just after its start")
    elif starts:
        missed = _without_permit(statuses[0] if statuses else None, name)
    else:
        text = "its run was not being recorded at the time of the kill"
        missed = MissedRaise(obstacle=Obstacle.UNKNOWN, text=text)
    return missed.model_copy(update={"at_start": at_start or None})


def _refusal_at(statuses: Sequence[PermitStatus], name: str, limit: int) -> InstantRefusal | None:
    """The newest answer that a workload can get no more memory than `limit`."""
    said = (one for status in reversed(statuses) for one in (*(status.refusals or ()), *(status.blocked or ())))
    own = (one for one in said if (one.workload_id, one.limit) == (name, "memory_limit"))
    return next((one for one in own if one.attainable == limit), None)


def _without_permit(status: PermitStatus | None, name: str) -> MissedRaise:
    text = "it had no permit for instant raises of its memory"
    if status is not None and status.expired:
        text = "the permit for instant raises had expired"
    elif status is not None and (why := status.unwatched.get(name) or status.problem):
        text = f"the agent could not raise its memory instantly: {why}"
    return MissedRaise(obstacle=Obstacle.NO_PERMIT, text=text)


def _despite_permit(
    statuses: Sequence[PermitStatus], refusal: InstantRefusal | None, limit: int, most: int
) -> MissedRaise:
    permit = f"it had a permit for up to {MEMORY.words(most)}"
    if limit >= most or (refusal and refusal.bound == Bound.MAXIMUM):
        text = f"instant raises end at its maximum of {MEMORY.words(min(limit, most))}"
        return MissedRaise(obstacle=Obstacle.MAXIMUM, text=text)
    if refusal:
        text, holders = describe(refusal, past=True), refusal.holders or None
        return MissedRaise(obstacle=Obstacle.POOL_EMPTY, text=text, holders=holders, parent=refusal.parent)
    if problem := next(filter(None, (status.problem for status in statuses)), None):
        return MissedRaise(obstacle=Obstacle.WATCHER_DOWN, text=f"it could not be raised instantly: {problem}")
    if statuses[-1].refusals is None:
        text = f"{permit}; its agent is of an earlier release, which does not say why it refuses a raise"
        return MissedRaise(obstacle=Obstacle.UNKNOWN, text=text)
    return MissedRaise(obstacle=Obstacle.TOO_FAST, text=f"no raise came in time, although {permit}")
