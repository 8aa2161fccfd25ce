"""Keeps systemd from undoing an instant change before Podman knows of it.

systemd writes its own values into a container's scope again after `systemctl daemon-reload`. That would kill a
container that has grown since, or give a donor back what its neighbour has by then.
"""

import logging
import math
from functools import partial
from typing import Final

from components.node_agent.errors import ContainerRuntimeError, NotRunningError, UnknownContainerError
from components.node_agent.permit.claims import SharedPool
from components.node_agent.runtime import ContainerRuntime
from components.node_agent.work import Poller
from components.runtime.component import Instant, Output
from schemas.limits import Limits

_log = logging.getLogger(__name__)

QUIET_S: Final = 0.5
"""A decrease waits until the watcher has rested for this long, because a donor can give nothing during a call."""
RETRY_S: Final = 0.1
"""A call that has to wait for its container's growth is tried again after this long."""


class Scopes:
    """Tells systemd about instant changes, one call at a time."""

    def __init__(self, runtime: ContainerRuntime, pool: SharedPool) -> None:
        self._runtime = runtime
        self._pool = pool
        self._exposed: set[str] = set()
        """The containers that wait for the next call."""
        self._poller = Poller("scopes")
        self._lowered: set[str] = set()
        """The containers whose decrease waits until the watcher is quiet."""
        self._quiet_at = math.inf
        self._growing: set[str] = set()
        """The containers whose call waits, because they could outgrow their memory limit during it."""
        self._retry_at = math.inf

    @property
    def due_at(self) -> float:
        """When `tick` must be called."""
        return min(self._quiet_at, self._retry_at)

    def changed(self, container_id: str, now: Instant, *, is_raise: bool) -> list[Output]:
        """Learn that the watcher has written a limit. A raise is protected at once, and a decrease later."""
        if is_raise:
            self._lowered.discard(container_id)
        else:
            self._lowered.add(container_id)
        self._quiet_at = now.monotonic + QUIET_S if self._lowered else math.inf
        return self.protect({container_id}, now) if is_raise else []

    def tick(self, now: Instant) -> list[Output]:
        """Protect the decreases and the growing containers that have waited."""
        return [*self._protect_lowered(now), *self._protect_growing(now)]

    def _protect_lowered(self, now: Instant) -> list[Output]:
        if now.monotonic < self._quiet_at:
            return []
        lowered = self._lowered
        self._lowered = set()
        self._quiet_at = math.inf
        return self.protect(lowered, now)

    def _protect_growing(self, now: Instant) -> list[Output]:
        if now.monotonic < self._retry_at:
            return []
        growing = self._growing
        self._growing = set()
        self._retry_at = math.inf
        return self.protect(growing, now)

    def protect(self, container_ids: set[str], now: Instant) -> list[Output]:
        """Protect the instant limits of these containers. Each update through Podman ends that protection."""
        self._exposed |= container_ids
        if not (self._exposed and self._poller.due(now)):
            return []
        exposed = sorted(self._exposed)
        self._exposed = set()
        return self._poller.poll(partial(self._protect, exposed), self._ended)

    def _ended(self, growing: set[str], now: Instant) -> list[Output]:
        """Note the calls that have to wait, and begin those for the containers that were added meanwhile."""
        if growing:
            self._growing |= growing
            self._retry_at = min(self._retry_at, now.monotonic + RETRY_S)
        return self.protect(set(), now)

    def _protect(self, container_ids: list[str]) -> set[str]:
        """Make the calls, and return the containers whose call has to wait. This blocks."""
        growing = set()
        for container_id in container_ids:
            try:
                if not self._pool.instant_parts({container_id: Limits()}):
                    continue
                container = self._runtime.resolve(container_id)
                if not self._runtime.widen_scope(container, self._pool.highest(container_id)):
                    with self._pool.rewriting(container) as limits:
                        if limits is None:
                            growing.add(container_id)
                            continue
                        self._runtime.set_scope(container, limits)
                self._pool.revertible.discard(container_id)
            except NotRunningError, UnknownContainerError:
                continue
            except ContainerRuntimeError as error:
                if container_id not in self._pool.revertible:
                    _log.warning(
                        "systemd may undo a raise of %s until Podman knows of it: %s", container_id[:12], error
                    )
                self._pool.revertible.add(container_id)
        return growing
