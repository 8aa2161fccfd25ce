"""Keeps systemd from undoing an instant raise before Podman knows of it.

systemd writes its own values into a container's scope again after `systemctl daemon-reload`. That would kill a
container that has grown since.
"""

import logging
from functools import partial

from components.common.component import Instant, Output
from components.node_agent.permit.claims import SharedPool
from components.node_agent.runtime import (
    ContainerRuntime,
    ContainerRuntimeError,
    NotRunningError,
    UnknownContainerError,
)
from components.node_agent.work import Poller
from schemas.limits import Limits

_log = logging.getLogger(__name__)


class Scopes:
    """Makes one call to systemd at a time."""

    def __init__(self, runtime: ContainerRuntime, pool: SharedPool) -> None:
        self._runtime, self._pool = runtime, pool
        self._raised: set[str] = set()
        self._poller = Poller("scopes")

    def protect(self, container_ids: set[str], now: Instant) -> list[Output]:
        """Protect the instant limits of these containers. Each update through Podman ends that protection."""
        self._raised |= container_ids
        if not (self._raised and self._poller.due(now)):
            return []
        raised, self._raised = sorted(self._raised), set()
        return self._poller.poll(partial(self._protect, raised), lambda _none, now: self.protect(set(), now))

    def _protect(self, container_ids: list[str]) -> None:
        for key in container_ids:
            try:
                if not self._pool.instant_parts({key: Limits()}):
                    continue
                container, most = self._runtime.resolve(key), Limits.model_validate(self._pool.most.get(key, {}))
                if not self._runtime.widen_scope(container, most):
                    with self._pool.rewriting(container) as limits:
                        self._runtime.set_scope(container, limits)
                self._pool.revertible.discard(key)
            except (NotRunningError, UnknownContainerError):
                continue
            except ContainerRuntimeError as error:
                if key not in self._pool.revertible:
                    _log.warning("systemd may undo a raise of %s until Podman knows of it: %s", key[:12], error)
                self._pool.revertible.add(key)
