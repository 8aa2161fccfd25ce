"""The instant changes of runs that end before a reconcile has reported those changes to Podman. Pure.

Other instant changes get their final status from that reconcile.
"""

from collections.abc import Collection
from dataclasses import dataclass, field

from components.common.messaging.repeater import request_id
from schemas.enums import CauseType
from schemas.limits import Limits
from schemas.node import NodeSnapshot
from schemas.scaling import Cause, ScalingAction


@dataclass
class _Run:
    name: str
    reported: Limits
    """Its limits as they would be without the instant changes that have no final status."""
    instant: Limits | None = None

    def follow(self, actual: Limits, instant: Limits | None) -> None:
        if instant is not None:
            actual = actual.unlike(instant).merged(self.reported.only(instant.by_name))
        self.reported, self.instant = actual, instant


@dataclass
class EndedRuns:
    """Follows the runs of one node, by container id and start time."""

    _running: dict[tuple[str, int], _Run] = field(default_factory=dict)
    _ended: dict[tuple[str, int], _Run] = field(default_factory=dict)
    _boot_id: int = -1
    _seq: int = 0

    def learn(self, snapshot: NodeSnapshot) -> None:
        """Note the instant changes that a snapshot shows, and the runs that it no longer shows."""
        if snapshot.boot_id == self._boot_id and snapshot.seq <= self._seq:
            return
        self._boot_id, self._seq = snapshot.boot_id, snapshot.seq
        before, self._running = self._running, {}
        for one in (one for one in snapshot.containers if one.running):
            key = (one.runtime_id, one.started_at)
            run = before.pop(key) if key in before else _Run(one.workload_id, one.created_with or Limits())
            self._running[key], run.name = run, one.workload_id
            if one.actual is not None:
                run.follow(one.actual, one.instant)
        listed = {one.runtime_id for one in snapshot.containers}
        ended = (key for key in before if key[0] in listed or not snapshot.truncated)
        self._ended |= {key: before[key] for key in ended if before[key].instant is not None}

    def note_reported(self, name: str, actual: Limits) -> None:
        """Note the limits that a final status has shown as in force."""
        for run in (*self._running.values(), *self._ended.values()):
            if run.name == name:
                run.reported = run.reported.merged(actual)

    def take(self, node: str, reconciling: Collection[tuple[str, str]]) -> list[ScalingAction]:
        """The changes to report now. A reconcile that is under way may still report those of its workload."""
        found = []
        for key in [key for key, run in self._ended.items() if (node, run.name) not in reconciling]:
            run = self._ended.pop(key)
            if run.instant is not None and not (changes := run.instant.unlike(run.reported)).empty:
                before = run.reported.only(changes.by_name)
                found.append(
                    ScalingAction(
                        action_id=request_id("reconcile", node, run.name, "ended", key[1]),
                        node=node,
                        workload_id=run.name,
                        current=before,
                        target=changes,
                        cause=Cause(type=CauseType.RECONCILE, instant_from=before),
                    )
                )
        return found
