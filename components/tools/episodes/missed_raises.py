"""Why no instant raise prevented an OOM kill. The messages of the last seconds before the kill tell that."""

from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Final, NamedTuple

from pydantic import BaseModel

from components.tools.overview.diagnoses import LISTED_MAX
from components.tools.overview.newest import NODES_MAX, WORKLOADS_MAX, Key
from schemas.codec import Cleared, Decoded
from schemas.instant import InstantChange, Permit, PermitStatus
from schemas.limits import MEMORY
from schemas.metrics import ContainerMetrics, OomCause
from schemas.node import NodeSnapshot
from schemas.performance import WorkloadHealth

KEPT_S: Final = 6.0
"""A kill is reported within this time, and so is a watcher that hangs."""
SLACK_S: Final = 1.0
"""The time of a kill is known this exactly."""
START_MS: Final = 2000
"""A kill this soon after a start comes before any raise through the chain, including a preallocation."""
NEIGHBOURS_MARGIN_MIB: Final = 32
"""The watcher leaves a neighbour this much above its usage if that grows by 800 MiB/s, and otherwise less."""
MOMENTS_MAX: Final = 200
LITTLE_SHARE: Final = 8
"""The watcher raises a limit when this fraction of it is left, so less free memory than that is no help."""


class Obstacle(StrEnum):
    """What kept the agent from raising the limit in time."""

    NO_PERMIT = "NO_PERMIT"
    WATCHER_DOWN = "WATCHER_DOWN"
    MAXIMUM = "MAXIMUM"
    POOL_EMPTY = "POOL_EMPTY"
    TOO_FAST = "TOO_FAST"
    """Nothing was seen in the way. A watcher that stalled for a moment looks the same as very fast growth."""
    UNKNOWN = "UNKNOWN"


class MissedRaise(BaseModel):
    """The obstacle to an instant raise, as a code and in words."""

    obstacle: Obstacle
    text: str
    holders: dict[str, int] | None = None
    """With POOL_EMPTY: the memory limits of the neighbours that were raised most, MiB."""
    at_start: bool | None = None
    """True if its run had only just begun."""


class Explained(NamedTuple):
    """The report of a kill, and the obstacle."""

    kill: WorkloadHealth
    missed: MissedRaise


@dataclass(frozen=True)
class _Moment:
    """What was known of a node from the monotonic time `at` on."""

    at: float = 0.0
    snapshot_boot: int | None = None
    limits: dict[str, int] = field(default_factory=dict)
    """The memory limits of the running containers, MiB."""
    created: dict[str, int] = field(default_factory=dict)
    used: dict[str, int] = field(default_factory=dict)
    started_at: dict[str, int] = field(default_factory=dict)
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
    """The permits, limits and usage of each node during the last seconds, and each workload's newest obstacle."""

    def __init__(self) -> None:
        self._moments: dict[str, deque[_Moment]] = {}
        self._kills: dict[Key, tuple[float, WorkloadHealth]] = {}
        """The newest kill of each workload, with its monotonic time."""
        self.newest: dict[Key, MissedRaise] = {}

    def interrupt(self) -> None:
        """Forget the last seconds, because messages will be missed."""
        self._moments.clear()

    def update(self, message: Decoded, now: float, *, retained: bool = False) -> list[Explained]:
        """Take one message in. Returns the kills that it explains, or explains better than before."""
        match message:
            case NodeSnapshot():
                self._on_snapshot(message, now)
            case InstantChange() | ContainerMetrics() if message.node in self._moments:
                self._on_measurement(message, self._moments[message.node][-1], now)
            case PermitStatus():
                self._add(message.node, now, status=message)
                return self._blame_watcher(message.node, message.problem, now) if message.problem else []
            case Permit():
                self._add(message.node, now, ceiling=message.ceiling.memory)
            case WorkloadHealth():
                return self._on_health(message, now, retained=retained)
            case Cleared() if message.message is WorkloadHealth:
                self._forget((message.values["node"], message.values["workload_id"]))
            case Cleared() if message.message is NodeSnapshot:
                self._moments.pop(message.values["node"], None)
        return []

    def _on_snapshot(self, snapshot: NodeSnapshot, now: float) -> None:
        running = {one.workload_id: one for one in snapshot.containers if one.running}
        self._add(
            snapshot.node,
            now,
            snapshot_boot=snapshot.boot_id,
            complete=not snapshot.truncated,
            limits={name: mib for name, one in running.items() if one.actual and (mib := one.actual.memory_limit)},
            created={
                name: one.created_with.memory_limit or 0 for name, one in running.items() if one.created_with
            },
            used={name: one.usage.memory for name, one in running.items()},
            started_at={one.workload_id: one.started_at for one in snapshot.containers},
        )

    def _on_measurement(self, message: InstantChange | ContainerMetrics, last: _Moment, now: float) -> None:
        if isinstance(message, ContainerMetrics):
            used = {one.workload_id: one.usage.memory for one in message.containers} | (
                message.highest_memory or {}
            )
            if last.permit and any(last.used.get(name, mib) != mib for name, mib in used.items()):
                self._add(message.node, now, used={name: used.get(name, mib) for name, mib in last.used.items()})
        elif message.after.memory_limit and (name := message.workload_id) in last.limits:
            used = last.used | {name: message.used_memory or last.used[name]}
            self._add(message.node, now, limits=last.limits | {name: message.after.memory_limit}, used=used)

    def _add(self, node: str, now: float, **news: object) -> None:
        if node in self._moments or len(self._moments) < NODES_MAX:
            moments = self._moments.setdefault(node, deque([_Moment(now)], MOMENTS_MAX))
            moments.append(replace(moments[-1], at=now, **news))  # type: ignore[arg-type]
            while moments[1].at <= now - KEPT_S:
                moments.popleft()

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
        at = now - max(0, (health.ts or 0) - health.killed_at) / 1000
        self._kills[key] = (at, health)
        if retained or (missed := _explain(health, at, [*self._moments.get(health.node, ())])) is None:
            return []
        self.newest[key] = missed
        return [Explained(health, missed)]

    def _blame_watcher(self, node: str, problem: str, now: float) -> list[Explained]:
        """The agent notices a hung watcher only after seconds. It explains the kills that had no obstacle."""
        keys = [
            key
            for key, missed in self.newest.items()
            if key[0] == node
            and missed.obstacle in (Obstacle.TOO_FAST, Obstacle.UNKNOWN)
            and now - self._kills[key][0] <= KEPT_S
        ]
        self.newest |= dict.fromkeys(keys, _watcher_down(problem))
        return [Explained(self._kills[key][1], self.newest[key]) for key in keys]


def _explain(kill: WorkloadHealth, at: float, moments: Sequence[_Moment]) -> MissedRaise | None:
    """The obstacle for a kill at the monotonic time `at`; None: not known, or no own limit caused the kill."""
    name, limit = kill.workload_id, kill.oom_limit
    if not limit or not moments or kill.oom_cause in (OomCause.PARENT, OomCause.NODE):
        return None
    starts = {one.started_at[name] for one in moments if name in one.started_at}
    at_start = any(0 <= (kill.killed_at or 0) - start < START_MS for start in starts)
    first = max((place for place, one in enumerate(moments) if one.at <= at - SLACK_S), default=0)
    around = [one for one in moments[first:] if one.at <= at + SLACK_S]
    running = [one for one in around if name in one.limits and one.at <= at]
    relevant = [one for one in around if one.limits.get(name) == limit] or running[-1:]
    if permitted := [one for one in relevant if one.most(name)]:
        missed = _despite_permit(permitted, around, name, limit)
    elif at_start:
        missed = MissedRaise(obstacle=Obstacle.NO_PERMIT, text="it was killed just after its start")
    elif running:
        missed = _without_permit(relevant[0].permit, name)
    else:
        missed = MissedRaise(
            obstacle=Obstacle.UNKNOWN, text="its run was not being recorded at the time of the kill"
        )
    return missed.model_copy(update={"at_start": at_start or None})


def _watcher_down(problem: str) -> MissedRaise:
    return MissedRaise(obstacle=Obstacle.WATCHER_DOWN, text=f"it could not be raised instantly: {problem}")


def _without_permit(status: PermitStatus | None, name: str) -> MissedRaise:
    text = "it had no permit for instant raises of its memory"
    if status is not None and status.expired:
        text = "the permit for instant raises had expired"
    elif status is not None and (why := status.unwatched.get(name) or status.problem):
        text = f"the agent could not raise its memory instantly: {why}"
    return MissedRaise(obstacle=Obstacle.NO_PERMIT, text=text)


def _despite_permit(moments: Sequence[_Moment], around: Sequence[_Moment], name: str, limit: int) -> MissedRaise:
    """`moments` are those in which the workload had its permit and this limit, out of all `around` the kill."""
    most = moments[0].most(name) or 0
    if limit >= most:
        return MissedRaise(
            obstacle=Obstacle.MAXIMUM, text=f"instant raises end at its maximum of {MEMORY.words(most)}"
        )
    if problem := next((one.permit.problem for one in moments if one.permit and one.permit.problem), None):
        return _watcher_down(problem)
    permit = f"it had a permit for up to {MEMORY.words(most)}"
    rooms = [(one.free + _unused(one, around, name), one) for one in moments if one.free is not None]
    if not rooms:
        return MissedRaise(obstacle=Obstacle.UNKNOWN, text=f"{permit}; the node's free memory was not recorded")
    room, fullest = min(reversed(rooms), key=lambda one: one[0])
    if room < limit / LITTLE_SHARE:
        return _full_node(fullest, name)
    text = f"no raise came in time, although {permit}, and its node had {MEMORY.words(room)} to give"
    return MissedRaise(obstacle=Obstacle.TOO_FAST, text=text)


def _unused(moment: _Moment, around: Sequence[_Moment], beside: str) -> int:
    """The raises of neighbours that the watcher could have taken, MiB."""
    unused = 0
    for bounds in moment.permit.workloads if moment.permit else ():
        name, floor = bounds.workload_id, bounds.memory and bounds.memory.floor
        if floor and name != beside and name in moment.limits:
            used = max(one.used.get(name, 0) for one in around)
            unused += max(0, moment.limits[name] - max(floor, used + NEIGHBOURS_MARGIN_MIB))
    return unused


def _full_node(moment: _Moment, beside: str) -> MissedRaise:
    others = [one for one in moment.limits.items() if one[0] != beside]
    others.sort(key=lambda one: (moment.created.get(one[0], one[1]) - one[1], -one[1]))
    holders = dict(others[:LISTED_MAX])
    held = ", ".join(f"{name} held {MEMORY.words(limit)}" for name, limit in holders.items())
    text = f"the node was full: {held}" if held else "the node was full"
    return MissedRaise(obstacle=Obstacle.POOL_EMPTY, text=text, holders=holders or None)
