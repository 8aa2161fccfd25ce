"""Keeps the watcher's plan in line with the permit and the containers, and publishes what comes of it."""

import logging
import math
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

from components.config.settings import Settings
from components.node_agent.observing.observe import Observation
from components.node_agent.permit.changes import Changes, is_raise
from components.node_agent.permit.claims import SharedPool
from components.node_agent.permit.early_runs import EarlyRuns
from components.node_agent.permit.planning import Planned, Planner, Starts
from components.node_agent.permit.proposals import OpenProposals
from components.node_agent.permit.refusals import RecentRefusals
from components.node_agent.permit.runs import Runs
from components.node_agent.permit.saving import Saver
from components.node_agent.permit.scopes import Scopes
from components.node_agent.permit.start_bounds import StartBounds
from components.node_agent.permit.statuses import LimitStatuses
from components.node_agent.permit.store import PermitStore
from components.node_agent.permit.supervisor import (
    WatcherChanged,
    WatcherHealth,
    WatcherProposed,
    WatcherRefused,
    WatcherStated,
)
from components.node_agent.permit.validity import Validity
from components.node_agent.runtime import Container, ContainerRuntime, RunBegins
from components.node_agent.work import Poller, explain
from components.runtime.component import Instant, Output
from schemas.messages.instant import REFUSALS_MAX, InstantBounds, InstantChange, NodeLimits, Permit, PermitStatus
from schemas.messages.metrics import ContainerUse
from schemas.messages.operations import ComponentStatus
from schemas.messages.resources import credible

_log = logging.getLogger(__name__)

RETRY_S: Final = 2.0


class _Installed(NamedTuple):
    """The plan that the watcher has, and the permit that it was made for."""

    permit: Permit
    planned: Planned


class Permits:
    """Handles the permit of this agent. Without a permit it publishes nothing."""

    def __init__(
        self,
        settings: Settings,
        boot_id: int,
        runtime: ContainerRuntime,
        pool: SharedPool,
        store: PermitStore | None,
        *,
        changed: Callable[[InstantChange, Instant], list[Output]],
        withdrawn: Callable[[Instant], list[Output]],
    ) -> None:
        """`changed` is called when the watcher writes a limit, and `withdrawn` when it leaves a container."""
        self.status: PermitStatus | None = None
        self._node = settings.node_agent.node
        self._boot_id = boot_id
        self._brake = settings.node_agent.brake
        self._runtime = runtime
        self._pool = pool
        self._changed = changed
        self._withdrawn = withdrawn

        # The permit, and what outlasts it on disk.
        self._saver = Saver(store, self._node)
        stored = self._saver.saved
        self._start_bounds = StartBounds(settings, stored)
        self._runs = Runs(stored)
        self._stored_terms = stored.terms if stored else None
        self._permit = self._stored_terms
        self._validity = Validity()
        self._expired = False

        # The making of the plan.
        self._planner = Planner(runtime, pool)
        self._early = EarlyRuns()
        self._seen: tuple[Observation, int] | None = None
        """The newest snapshot's observation, and its wall time."""
        self._outdated = False
        """Whether a new plan is needed."""
        self._poller = Poller("permit")
        self._install_problem: str | None = None

        # The plan in force.
        self._installed: _Installed | None = None
        self._memory_watched: set[str] = set()
        """The containers whose memory limit the watcher alone moves."""
        self._cpu_watched: set[str] = set()
        """The containers whose CPU limit the watcher alone moves."""

        # The watcher's news.
        self._changes = Changes()
        self._scopes = Scopes(runtime, pool)
        self._refusals = RecentRefusals()
        self._proposals = OpenProposals()
        self._statuses = LimitStatuses(self._node, boot_id)
        self._watcher_problem: str | None = None

    @property
    def limits(self) -> NodeLimits | None:
        """The status of the limits, as it was last published."""
        return self._statuses.published

    @property
    def problem(self) -> str | None:
        """Why there are no instant raises although a permit allows them."""
        return self._install_problem or self._watcher_problem

    @property
    def due_at(self) -> float:
        """When the permit expires, deferred changes are published, or a failed plan is tried again."""
        retry_at = self._poller.due_at if self._install_problem else math.inf
        parts = (self._changes, self._scopes, self._saver, self._refusals, self._proposals, self._statuses)
        return min(self._expires_at, retry_at, *(part.due_at for part in parts))

    @property
    def _expires_at(self) -> float:
        """When the permit expires. An empty permit is not renewed, so it does not expire either."""
        is_renewed = self._permit and (self._permit.workloads or self._permit.starts)
        return self._validity.expires_at if is_renewed else math.inf

    @property
    def starting(self) -> bool:
        """Whether a stored permit is yet to be put in force."""
        return self._stored_terms is not None and self.status is None

    def carries_over(self, container: Container, seen: Observation) -> bool:
        """Return whether the agent decides which memory limit a container's runs start with.

        A raise that the agent may not take back does not end with its run either. ResourceManager restores it.
        """
        bounds = None if self.problem else self._start_bounds.bounds(container, seen)
        return bool(bounds and bounds.memory and bounds.memory.restore_after_s)

    def moves_memory(self, container_id: str) -> bool:
        """Return whether the watcher alone moves a container's memory limit."""
        return container_id in self._memory_watched and not self.problem

    def has_had_permit(self, workload: str) -> bool:
        """Return whether a workload's newest run has had a permit for its memory. That run may have ended."""
        return workload in self._runs.last

    def follows_cpu(self, container_id: str) -> bool:
        """Return whether the watcher alone moves a container's CPU limit."""
        return container_id in self._cpu_watched and not self.problem

    def on_permit(self, permit: Permit, now: Instant) -> list[Output]:
        """Accept a permit for this boot of the agent, unless it is older than a valid one."""
        if not credible(permit.generation, now.epoch_ms):
            _log.warning("refused a permit: no ResourceManager has reached its generation, %d", permit.generation)
            return []
        if permit.boot_id != self._boot_id or not self._validity.accept(permit, now.monotonic):
            return []
        self._permit = permit
        self._expired = False
        return self._plan_again(now)

    def on_status(self, status: ComponentStatus, now: Instant) -> list[Output]:
        """Learn whether the control plane is there."""
        self._validity.on_status(status, now.monotonic)
        return []

    def disconnected(self) -> None:
        """Learn that the broker is away. The permit stays in force meanwhile."""
        self._validity.disconnected()

    def seen(self, seen: Observation, now: Instant) -> list[Output]:
        """Learn the containers of a snapshot."""
        self._seen = (seen, now.epoch_ms)
        self._runs.note_endings(seen)
        self._early.follow(seen)
        return self._plan_again(now)

    def on_run(self, run: RunBegins, now: Instant) -> list[Output]:
        """Watch a run from its beginning."""
        if self._permit is None or self._permit.starts is None:
            return []
        is_new = self._early.add(run, now.monotonic)
        if not is_new:
            return []
        return self._plan_again(now)

    def measured(self, highest: Mapping[str, int]) -> None:
        """Learn the watcher's highest readings."""
        self._runs.measured(highest)

    def killed(self, report: ContainerUse) -> None:
        """Learn of an OOM kill. The next tick tells the watcher, which must not take back the raise for it."""
        self._runs.killed(report)
        self._outdated = True

    def close(self) -> None:
        """Store what the runs have needed. This blocks."""
        self._saver.close(self._start_bounds.stored(self._runs))

    def updated(self, container_id: str, now: Instant) -> list[Output]:
        """Protect a container's raises again, because an update has given systemd Podman's own values."""
        return self._scopes.protect({container_id} & self._pool.maximums.keys(), now)

    def tick(self, now: Instant) -> list[Output]:
        """End an expired permit, and publish the changes that were deferred."""
        if self._permit is not None and now.monotonic >= self._expires_at:
            self._permit = self._permit.model_copy(update={"workloads": (), "starts": None})
            self._expired = True
            self._outdated = True
        deferred: Sequence[Output] = self._changes.flush() if now.monotonic >= self._changes.due_at else ()
        if now.monotonic >= min(self._refusals.due_at, self._proposals.due_at):
            self._refusals.expire(now.monotonic)
            self._proposals.expire(now.monotonic)
            deferred = [*deferred, *self._publish()]
        deferred = [*deferred, *self._publish_limits(now)]
        return [*deferred, *self._scopes.tick(now), *self._begin(now), *self._saver.tick(now)]

    def on_change(self, change: WatcherChanged, now: Instant) -> list[Output]:
        """Publish what the watcher did."""
        message = InstantChange(node=self._node, **change.fields)
        if change.step:
            self._runtime.note_step(message.runtime_id, change.step)
        if is_raise(message) and message.after.memory_limit:
            self._runs.raised(message.workload_id, message.after.memory_limit, message.used_memory or 0)
        protection = self._scopes.changed(message.runtime_id, now, is_raise=is_raise(message))
        return [*protection, *self._changes.add(message, now.monotonic), *self._changed(message, now)]

    def on_refusal(self, news: WatcherRefused, now: Instant) -> list[Output]:
        """Publish what the watcher could not give, and why."""
        terms = self._installed.planned.permit if self._installed else None
        self._refusals.add(news.refusal, terms, now.monotonic, now.epoch_ms)
        return self._publish()

    def on_proposal(self, news: WatcherProposed, now: Instant) -> list[Output]:
        """Publish which actions the watcher asks for."""
        self._proposals.add(news.proposal, now.monotonic)
        return self._publish()

    def on_statuses(self, news: WatcherStated, now: Instant) -> list[Output]:
        """Publish what the watcher has decided about some limits."""
        self._statuses.add(news.statuses)
        return self._publish_limits(now)

    def on_health(self, health: WatcherHealth, now: Instant) -> list[Output]:
        """Publish that the watcher has failed, or works again."""
        self._watcher_problem = health.problem
        self._statuses.outdate()
        # The watcher may not have reported its last change, so all containers are protected.
        return [*self._scopes.protect(set(self._pool.maximums), now), *self._publish()]

    def _plan_again(self, now: Instant) -> list[Output]:
        self._outdated = True
        return self._begin(now)

    def _begin(self, now: Instant) -> list[Output]:
        """Begin to make and install a new plan, if one is needed and none is being made."""
        if not self._outdated or self._permit is None or self._seen is None or not self._poller.due(now):
            return []
        self._outdated = False
        seen, epoch_ms = self._seen
        if self._early.container_ids:
            seen = self._early.added_to(seen, now.monotonic)
            epoch_ms = now.epoch_ms
        permit = self._permit
        is_stored = permit is self._stored_terms
        if is_stored:
            permit = self._start_bounds.checked(permit, seen)
        else:
            self._start_bounds.learn(permit, seen)
        permit = self._start_bounds.completed(permit, seen)
        startable = tuple(bounds for bounds in permit.workloads if permit.starts and not bounds.proposes)
        start_limits = self._runs.start_limits(startable, seen, now.monotonic, now.epoch_ms)
        # `completed` has appended the bounds of the runs that ResourceManager's permit does not name.
        appended = permit.workloads[len(self._permit.workloads) :]
        starts = Starts(
            limits=start_limits,
            early=self._early.container_ids,
            unnamed=frozenset(bounds.runtime_id for bounds in appended),
            is_stored=is_stored,
            later=self._runs.later_limits(startable, now.monotonic),
            ran_out=self._runs.ran_out,
        )
        install = partial(self._install, permit, seen, epoch_ms, starts)
        return [
            *self._poller.poll(install, partial(self._done, self._permit), self._failed),
            *self._saver.follow(self._start_bounds.stored(self._runs), now),
        ]

    def _install(self, permit: Permit, seen: Observation, epoch_ms: int, starts: Starts) -> Planned:
        """Make the plan, and give it to the watcher. This blocks."""
        planned = self._planner.plan(permit, seen, epoch_ms, starts)
        self._pool.install(planned.plan, stand_by=permit.starts is not None)
        return planned

    def _done(self, permit: Permit, planned: Planned, now: Instant) -> list[Output]:
        """Take note of a plan that has been installed, and publish the new status."""
        before = {bounds.runtime_id for bounds in self._installed.planned.watched} if self._installed else set()
        self._installed = _Installed(permit, planned)
        self._statuses.outdate()
        self._install_problem = None
        self._memory_watched = {
            bounds.runtime_id for bounds in planned.watched if bounds.memory and bounds.most.memory_limit
        }
        self._cpu_watched = {bounds.runtime_id for bounds in planned.watched if _lets_cpu_rise(bounds)}
        withdrawn = self._withdrawn(now) if before - self._pool.maximums.keys() else ()
        # An earlier agent may have died between a raise and its protection.
        protection = self._scopes.protect(self._pool.maximums.keys() - before, now)
        return [*protection, *self._publish(), *withdrawn, *self._begin(now)]

    def _failed(self, error: Exception, now: Instant) -> list[Output]:
        problem = explain(error)
        if problem != self._install_problem:
            _log.warning("there are no instant raises: %s", problem)
        self._install_problem = problem
        self._statuses.outdate()
        self._outdated = True
        self._poller.due_at = now.monotonic + RETRY_S
        return self._publish()

    def _publish_limits(self, now: Instant) -> list[Output]:
        """Publish the status of the limits if that is due. A watcher that does not work would lower nothing."""
        members = self._installed.planned.node_permit.members if self._installed and not self.problem else {}
        return [*self._statuses.publish(members, now.monotonic)]

    def _publish(self) -> list[Output]:
        """Publish the status if it has changed. It describes the plan that the watcher really has."""
        permit, planned = self._installed or (None, None)
        blocked = planned.blocked if planned and self._pool.maximums else ()
        members = planned.node_permit.members.values() if planned else ()
        can_brake = any(member.place["version"] == 2 for member in members)  # The brake needs cgroup v2.
        status = PermitStatus(
            node=self._node,
            boot_id=self._boot_id,
            generation=permit.generation if permit else 0,
            workloads=planned.watched if planned and self._pool.maximums else (),
            unwatched=planned.unwatched if planned else {},
            proposing=(planned and planned.proposing) or None,
            proposals=self._proposals.all or None,
            covers_starts=bool(permit and permit.starts) or None,
            expired=self._expired and permit is self._permit,
            problem=self.problem and self.problem[:4096],
            refusals=self._refusals.all,
            earlier_refusals=self._refusals.earlier or None,
            blocked=blocked[:REFUSALS_MAX] or None,
            more_blocked=len(blocked[REFUSALS_MAX:]) or None,
            brake=self._brake if can_brake else None,
        )
        before = self.status
        self.status = status
        return [] if status == before else [status]


def _lets_cpu_rise(bounds: InstantBounds) -> bool:
    """Return whether the watcher may raise the CPU limit of a service, or lend CPU to a job."""
    if bounds.cpu is None:
        return False
    return bool(bounds.cpu.most_borrowed if bounds.cpu.job else bounds.most.cpu_limit)
