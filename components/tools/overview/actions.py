"""Actions under way."""

from collections import deque
from dataclasses import dataclass, replace
from typing import Final

from components.tools.overview.newest import Key, RecentIds
from schemas.enums import Phase
from schemas.limits import Limits
from schemas.scaling import ScalingAction, ScalingStatus

OPEN_MAX: Final = 10_000
"""As many as ActionController takes."""

ENDED_MAX: Final = 200
LATEST_MAX: Final = 20
STALE_MS: Final = 60_000
"""After a lost connection, an action without news is shown for this long."""

_WAITING: Final = (Phase.ACCEPTED, Phase.WAITING)


@dataclass(frozen=True)
class OpenAction:
    """One action: its latest status, its start (own clock, UTC epoch ms), and its target if that is known."""

    status: ScalingStatus
    began_ms: int
    target: Limits | None = None
    since_ms: int = 0
    """When its phase began."""
    stale_ms: int | None = None
    """When the connection came back, if there was no news of the action since."""

    @property
    def waiting(self) -> bool:
        """Whether it waits: behind another action, or for capacity."""
        return self.status.phase in _WAITING


class Actions:
    """All known actions that have not ended."""

    def __init__(self) -> None:
        self._open: dict[str, OpenAction] = {}
        self._on: dict[Key, str] = {}
        self._ended: RecentIds[str] = RecentIds(ENDED_MAX)
        self.latest: deque[OpenAction] = deque(maxlen=LATEST_MAX)
        """The last that ended, the latest first."""

    def update(self, status: ScalingStatus, now_ms: int) -> None:
        """Record an action's progress."""
        known = self._open.get(status.action_id)
        began_ms = known.began_ms if known else now_ms - round(sum(status.timings_ms.values()))
        since_ms = known.since_ms if known and known.status.phase is status.phase else now_ms
        action = OpenAction(
            status, began_ms, (known and known.target) or status.target or status.desired, since_ms
        )
        if status.final:
            self._forget(status)
            if self._ended.add(status.action_id):
                self.latest.appendleft(action)
        elif status.action_id not in self._ended and (known or len(self._open) < OPEN_MAX):
            self._put(action)

    def accepted(self, action: ScalingAction, at_ms: int, status: ScalingStatus) -> None:
        """Take an open action from ActionController's journal."""
        if action.action_id not in self._open and len(self._open) < OPEN_MAX:
            self._put(OpenAction(status, at_ms, action.target, at_ms))

    def mark_stale(self, now_ms: int) -> None:
        """Final statuses may have been missed. Actions without news are dropped after a while."""
        for action_id, action in self._open.items():
            self._open[action_id] = replace(action, stale_ms=now_ms)

    def on(self, key: Key) -> OpenAction | None:
        """The open action of a workload. Of several, the one with the latest status."""
        return self._open.get(self._on.get(key, ""))

    def present(self, now_ms: int = 0) -> list[OpenAction]:
        """The running actions, then the waiting ones; the oldest first."""
        for action in list(self._open.values()):
            if action.stale_ms is not None and now_ms - action.stale_ms > STALE_MS:
                self._forget(action.status)
        return sorted(self._open.values(), key=lambda action: (action.waiting, action.began_ms))

    def __len__(self) -> int:
        return len(self._open)

    def _put(self, action: OpenAction) -> None:
        status = action.status
        self._open[status.action_id] = action
        self._on[status.node, status.workload_id] = status.action_id

    def _forget(self, status: ScalingStatus) -> None:
        self._open.pop(status.action_id, None)
        if self._on.get((status.node, status.workload_id)) == status.action_id:
            del self._on[status.node, status.workload_id]
