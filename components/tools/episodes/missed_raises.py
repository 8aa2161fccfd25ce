"""Pairs each OOM kill with the watcher's refusal, which the agent publishes in the status of its permit."""

import math
from collections import deque
from dataclasses import dataclass, field
from typing import Final

from components.common._refusals import describe
from components.tools.episodes.kills import MEMORY_LIMIT, MissedRaise, NoBrake, Obstacle
from components.tools.episodes.unrefused_kills import without_refusal
from components.tools.overview.newest import NODES_MAX, WORKLOADS_MAX, Key
from schemas._brake import START_S as BRAKE_AFTER_S
from schemas._room import Bound
from schemas.codec import Cleared, Decoded
from schemas.instant import PermitStatus
from schemas.metrics import OomCause
from schemas.node import NodeSnapshot
from schemas.performance import WorkloadHealth

REPORTED_S: Final = 6.0
"""A kill is usually reported within this time, and so is a watcher that hangs."""
SLACK_S: Final = 1.0
"""The time of a kill is known this exactly."""
KEPT_S: Final = REPORTED_S + SLACK_S
START_MS: Final = 2000
"""A kill this soon after a start comes before any raise through the chain, including a preallocation."""
STATUSES_MAX: Final = 200


@dataclass
class _Agent:
    """What one agent has said during the last seconds. Times are monotonic."""

    boot_id: int | None = None
    heard_since: float = math.inf
    runs: dict[tuple[str, int], float] = field(default_factory=dict)
    """By workload and start, when a run left the snapshots; infinite: it has not."""
    statuses: deque[tuple[float, PermitStatus]] = field(default_factory=lambda: deque(maxlen=STATUSES_MAX))

    def hear(self, message: NodeSnapshot | PermitStatus, now: float) -> None:
        if isinstance(message, PermitStatus):
            self.statuses.append((now, message))
            while len(self.statuses) > 1 and self.statuses[1][0] <= now - KEPT_S:
                self.statuses.popleft()
            return
        earlier = {run: min(left_at, now) for run, left_at in self.runs.items() if now - left_at < KEPT_S}
        self.runs = earlier | {(one.workload_id, one.started_at): math.inf for one in message.containers}
        if message.boot_id != self.boot_id:
            self.boot_id, self.heard_since = message.boot_id, now

    def answer(self, kill: WorkloadHealth, at: float, now: float) -> MissedRaise | None:
        """The obstacle for a kill at the time `at`; None: it is not known, or no raise could have helped."""
        name, limit = kill.workload_id, kill.oom_limit
        if not limit or kill.oom_cause is OomCause.NODE:
            return None
        first = max((place for place, one in enumerate(self.statuses) if one[0] <= at - SLACK_S), default=0)
        statuses = [status for _, status in list(self.statuses)[first:] if status.boot_id == self.boot_id]
        starts = [start for workload, start in self.runs if workload == name]
        killed_at = kill.killed_at or 0
        age_ms = min((killed_at - start for start in starts if start <= killed_at), default=None)
        at_start = age_ms is not None and age_ms < START_MS
        witnessed = bool(starts) and at >= max(self.heard_since, now - REPORTED_S)
        missed = _refused(name, limit, statuses)
        if kill.oom_cause is OomCause.PARENT and not (missed and missed.parent):
            return None
        missed = missed or without_refusal(name, limit, statuses, at_start=at_start, witnessed=witnessed)
        no_brake = _no_brake(statuses[-1], age_ms) if missed and missed.obstacle is Obstacle.TOO_FAST else None
        return missed and missed.model_copy(update={"at_start": at_start or None, "no_brake": no_brake})


def _no_brake(status: PermitStatus, age_ms: int | None) -> NoBrake | None:
    if status.brake is None or age_ms is None:
        return None
    if age_ms < 1000 * BRAKE_AFTER_S:
        return NoBrake.NOT_YET
    return None if status.brake else NoBrake.OFF


def _refused(name: str, limit: int, statuses: list[PermitStatus]) -> MissedRaise | None:
    """The watcher's newest answer that a workload can get no more memory than `limit`."""
    for status in reversed(statuses):
        for one in (*(status.refusals or ()), *(status.blocked or ())):
            if (one.workload_id, one.limit, one.attainable) == (name, MEMORY_LIMIT, limit):
                obstacle = Obstacle.MAXIMUM if one.bound == Bound.MAXIMUM else Obstacle.POOL_EMPTY
                text = describe(one, past=True)
                return MissedRaise(obstacle=obstacle, text=text, holders=one.holders or None, parent=one.parent)
    return None


class MissedRaises:
    """The obstacle of each workload's newest kill."""

    def __init__(self) -> None:
        self._agents: dict[str, _Agent] = {}
        self._kills: dict[Key, tuple[float, WorkloadHealth]] = {}
        self.newest: dict[Key, MissedRaise] = {}

    def interrupt(self) -> None:
        """Forget the last seconds, because messages will be missed."""
        self._agents.clear()

    def update(
        self, message: Decoded, now: float, *, retained: bool = False
    ) -> list[tuple[WorkloadHealth, MissedRaise]]:
        """Take one message in. Returns the kills that it explains, or explains better than before."""
        keys = []
        match message:
            case NodeSnapshot(node=node) | PermitStatus(node=node):
                if node in self._agents or len(self._agents) < NODES_MAX:
                    self._agents.setdefault(node, _Agent()).hear(message, now)
                # A refusal can arrive after its kill, and the agent notices a hung watcher only after seconds.
                keys = [key for key, (at, _) in self._kills.items() if key[0] == node and now - at <= REPORTED_S]
            case WorkloadHealth():
                key = (message.node, message.workload_id)
                if key in self._kills and self._kills[key][1].killed_at == message.killed_at:
                    return []
                self._forget(key)
                if message.killed_at and len(self._kills) < WORKLOADS_MAX:
                    age_s = math.inf if retained else max(0, (message.ts or 0) - message.killed_at) / 1000
                    self._kills[key], keys = (now - age_s, message), [] if retained else [key]
            case Cleared() if message.message is WorkloadHealth:
                self._forget((message.values["node"], message.values["workload_id"]))
            case Cleared() if message.message is NodeSnapshot:
                self._agents.pop(message.values["node"], None)
        return [(self._kills[key][1], missed) for key in keys if (missed := self._explain(key, now))]

    def _forget(self, key: Key) -> None:
        self._kills.pop(key, None)
        self.newest.pop(key, None)

    def _explain(self, key: Key, now: float) -> MissedRaise | None:
        """Store the obstacle of a kill that has no definite one yet. Returns it if it is new."""
        (at, kill), known = self._kills[key], self.newest.get(key)
        is_open = known is None or known.obstacle in (Obstacle.TOO_FAST, Obstacle.UNKNOWN)
        missed = self._agents[key[0]].answer(kill, at, now) if is_open and key[0] in self._agents else None
        if missed is None or missed == known:
            return None
        self.newest[key] = missed
        return missed
