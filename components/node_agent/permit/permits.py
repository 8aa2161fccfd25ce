"""Keeps the watcher's plan in line with the permit and the containers, and publishes what comes of it."""

import math
from collections.abc import Callable
from functools import partial
from typing import Final

from components.common.component import Instant, Output
from components.node_agent.observing.observe import Observation
from components.node_agent.permit.planning import Planned, Planner
from components.node_agent.permit.pool import SharedPool
from components.node_agent.permit.supervisor import WatcherChanged, WatcherHealth
from components.node_agent.runtime import ContainerRuntime
from components.node_agent.work import Poller, explain
from schemas.instant import InstantChange, Permit, PermitStatus

RETRY_S: Final = 2.0


class Permits:
    """The permit of this agent. Without one it publishes nothing, so older access rules refuse nothing."""

    def __init__(
        self,
        node: str,
        boot_id: int,
        runtime: ContainerRuntime,
        pool: SharedPool,
        changed: Callable[[InstantChange, Instant], list[Output]],
    ) -> None:
        """`changed` is called when the watcher has written a limit."""
        self.status: PermitStatus | None = None
        self._node, self._boot_id = node, boot_id
        self._pool, self._planner, self._changed = pool, Planner(runtime, pool.members), changed
        self._permit: Permit | None = None
        self._expires_at = math.inf
        """Infinite while there is no permit, or it has expired."""
        self._lapsed = False
        """Whether the permit that expired last had workloads. An empty permit is not renewed."""
        self._seen: tuple[Observation, int] | None = None
        """The newest snapshot's observation, and its wall time."""
        self._installed: tuple[Permit, Planned] | None = None
        self._outdated = False
        self._install_problem: str | None = None
        self._watcher_problem: str | None = None
        self._poller = Poller("permit")

    @property
    def problem(self) -> str | None:
        """Why there are no instant raises although a permit allows them."""
        return self._install_problem or self._watcher_problem

    @property
    def due_at(self) -> float:
        """When the permit expires, or a failed plan is tried again."""
        return min(self._expires_at, self._poller.due_at if self._install_problem else math.inf)

    def on_permit(self, permit: Permit, now: Instant) -> list[Output]:
        """Accept a permit, unless it is older than a valid one. A renewal only moves the expiry."""
        valid = self._permit if self._expires_at < math.inf else None
        if permit.boot_id != self._boot_id or (valid is not None and permit.generation < valid.generation):
            return []
        self._permit, self._expires_at = permit, now.monotonic + permit.valid_ms / 1000
        return self._plan_again(now)

    def seen(self, seen: Observation, now: Instant) -> list[Output]:
        """Learn the containers of a snapshot."""
        self._seen = (seen, now.epoch_ms)
        return self._plan_again(now)

    def tick(self, now: Instant) -> list[Output]:
        """End an expired permit. The watcher has the same deadline, and has already stopped."""
        if self._permit is not None and now.monotonic >= self._expires_at:
            self._lapsed = bool(self._permit.workloads)
            self._permit, self._expires_at = self._permit.model_copy(update={"workloads": ()}), math.inf
            self._outdated = True
        return self._begin(now)

    def on_change(self, change: WatcherChanged, now: Instant) -> list[Output]:
        """Publish what the watcher did. The snapshot that follows has it recorded."""
        message = InstantChange(node=self._node, **change.fields)
        return [message, *self._changed(message, now)]

    def on_health(self, health: WatcherHealth, _now: Instant) -> list[Output]:
        """Publish that the watcher has failed, or works again."""
        self._watcher_problem = health.problem
        return self._publish()

    def _plan_again(self, now: Instant) -> list[Output]:
        self._outdated = True
        return self._begin(now)

    def _begin(self, now: Instant) -> list[Output]:
        if not self._outdated or self._permit is None or self._seen is None or not self._poller.due(now):
            return []
        self._outdated = False
        install = partial(self._install, self._permit, *self._seen, self._expires_at)
        return self._poller.poll(install, partial(self._done, self._permit), self._failed)

    def _install(self, permit: Permit, seen: Observation, epoch_ms: int, expires_at: float) -> Planned:
        """Blocks."""
        planned = self._planner.plan(permit, seen, epoch_ms)
        self._pool.install(planned.plan)
        self._pool.permit_until(expires_at if expires_at < math.inf else 0.0)
        return planned

    def _done(self, permit: Permit, planned: Planned, now: Instant) -> list[Output]:
        self._installed, self._install_problem = (permit, planned), None
        return [*self._publish(), *self._begin(now)]

    def _failed(self, error: Exception, now: Instant) -> list[Output]:
        self._install_problem, self._outdated = explain(error), True
        self._poller.due_at = now.monotonic + RETRY_S
        return self._publish()

    def _publish(self) -> list[Output]:
        """The status, if it has changed. It describes the plan that the watcher really has."""
        permit, planned = self._installed or (None, None)
        status = PermitStatus(
            node=self._node,
            boot_id=self._boot_id,
            generation=permit.generation if permit else 0,
            workloads=planned.watched if planned else (),
            unwatched=planned.unwatched if planned else {},
            expired=self._lapsed and self._expires_at == math.inf and permit is self._permit,
            problem=self.problem and self.problem[:4096],
        )
        before, self.status = self.status, status
        return [] if status == before else [status]
