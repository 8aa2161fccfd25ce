"""The NodeAgent component, which owns the actual state of one node.

It only connects its parts, and passes each message to the right one. Work that blocks is handed to the shell as
calls.
"""

import itertools
import math
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

from prometheus_client import Metric

from broker.bus import Subscription
from components.config.labels.merging import policy_for, thresholds_for
from components.config.settings import Settings
from components.config.settings.policy import PolicySettings
from components.node_agent.identity import labelled_policy
from components.node_agent.observing.event_log import EventLog
from components.node_agent.observing.observe import Observation, Observer
from components.node_agent.observing.reporter import Reporter
from components.node_agent.observing.sampling import Bursts, Sampler
from components.node_agent.observing.snapshots import DEBOUNCE_S, Snapshots, StatusRequests
from components.node_agent.observing.telemetry import Info
from components.node_agent.oom.store import KillStore
from components.node_agent.permit.changes import is_raise
from components.node_agent.permit.claims import SharedPool
from components.node_agent.permit.exposition import InstantMetrics
from components.node_agent.permit.permits import Permits
from components.node_agent.permit.store import PermitStore
from components.node_agent.permit.supervisor import (
    WatcherChanged,
    WatcherHealth,
    WatcherMeasured,
    WatcherProposed,
    WatcherRefused,
    WatcherStated,
)
from components.node_agent.permit.validity import RENEWERS
from components.node_agent.runtime import (
    Container,
    ContainerRuntime,
    ContainersChanged,
    OomKills,
    RestoreFailed,
    RunBegins,
    RuntimeFound,
    RuntimeLost,
)
from components.node_agent.updating.commands import Commands
from components.node_agent.updating.store import IntentStore
from components.node_agent.updating.update import UpdateProcedure
from components.node_agent.updating.write_queue import ACTIVE_MAX, Settling
from components.node_agent.work import Done
from components.runtime.component import CallFailed, Component, Instant, Output
from components.runtime.metrics import gauges
from schemas.codec import BadRequest
from schemas.enums import SnapshotTrigger
from schemas.messages.instant import InstantChange, Permit
from schemas.messages.metrics import ContainerUse, NodeMetrics
from schemas.messages.node import StatusRequest, UpdateRequest
from schemas.messages.operations import ComponentStatus
from schemas.messages.resources import credible
from schemas.proposals import Purpose
from schemas.topics import Role, topic_of

RESTART_AFTER_S: Final = 10.0
"""The agent runs this long before a later boot id can restart it, so that repeated claims cannot block it."""
OTHER_CALLS: Final = 13
"""The calls that may run beside the updates. There is one each for the snapshot, metrics, fast sampling, bursts,
info, orphans, plan, stored permit, scopes, status, kills, missed ends and dry runs.
"""


class NodeAgent(Component):
    """Carries out the updates of one node, reports its state, and hands its permit to the watcher."""

    role = Role.NODE_AGENT
    persistent = False
    """A command that was sent while the agent was away must not be carried out later."""
    ready_without_broker = True
    calls_at_once = ACTIVE_MAX + OTHER_CALLS

    def __init__(
        self,
        settings: Settings,
        runtime: ContainerRuntime,
        intents: IntentStore,
        boot_id: int,
        *,
        node_use: Callable[[str], NodeMetrics],
        clock: Callable[[], float],
        watch: Callable[[], None] = lambda: None,
        release: Callable[[], None] = lambda: None,
        store_boot: Callable[[int], bool] = lambda _boot_id: False,
        machine: str | None = None,
        former_names: tuple[str, ...] = (),
        kill_store: KillStore | None = None,
        check_store: Callable[[], str | None] = lambda: None,
        pool: SharedPool | None = None,
        permit_store: PermitStore | None = None,
    ) -> None:
        """`node_use` measures the node's usage. `clock` gives calls the seconds of `Instant.monotonic`.

        `watch` subscribes to changes in the runtime. `release` closes what the agent uses.
        `store_boot` makes the next boot_id larger than the given one, and returns whether that was stored.
        `check_store` returns why no intent can be stored. Without a `pool`, the agent ignores permits.
        """
        own_settings = settings.node_agent
        self.instance = own_settings.node
        self.only = {"node": own_settings.node}
        self.boot_id: int = boot_id
        self.machine = machine
        self._watch = watch
        self._release = release
        self._store_boot = store_boot
        self._check_store = check_store
        self.renewal: str | None = None
        self._may_restart_at = math.inf
        self._lost: str | None = None
        """Why the runtime cannot be reached."""
        self._settings = settings
        self._policies: dict[tuple[str, str], PolicySettings] = {}
        """The policies by container id and name. They are cached, because there may be thousands to search."""

        stamp = itertools.count(1).__next__
        observer = Observer(runtime, stamp, clock, pool.instant_parts) if pool else Observer(runtime, stamp, clock)
        procedure = UpdateProcedure(
            runtime, intents, stamp, margin_mib=own_settings.memory_margin_mib, clock=clock, pool=pool
        )
        self._settling = Settling(runtime, intents, own_settings.settle_s, pool)
        self._commands = Commands(
            own_settings.node, boot_id, procedure, self._settling, changed=self._updated, settled=self._settled
        )
        self._bursts = Bursts(observer, lambda container: self._policy(container).lend)
        self._events = EventLog(own_settings.node, boot_id, runtime, kill_store, self._was_watched)
        self._reporter = Reporter(
            self._commands.fence_of,
            self._commands.turns.was_busy,
            settings.broker.wire,
            self._bursts.peak,
            self._killed,
        )
        self._reporter.is_watched = self._is_watched
        sender = {"node": own_settings.node, "boot_id": boot_id, "machine": machine}
        self._snapshots = Snapshots(
            {**sender, "former_names": former_names or None},
            observer,
            self._reporter,
            own_settings.sync_interval_s,
            self._seen_all,
            self._commands.note_listing_failure,
        )
        self._status_requests = StatusRequests(sender, observer, self._reporter)
        self._sampler = Sampler(own_settings, observer, self._reporter, node_use, self._seen, self._observed)
        self._info = Info(sender, runtime, own_settings.sync_interval_s, self._snapshots.start)
        self.handlers = {
            UpdateRequest: self._commands.request,
            StatusRequest: self._status_requests.request,
            BadRequest: self._answer_bad,
            Done: lambda done, now: done.then(now),
            CallFailed: lambda failed, now: failed.call.run.failed(failed.error, now),
            ContainersChanged: self._containers_changed,
            RunBegins: lambda run, now: self._permits.on_run(run, now) if self._permits else [],
            RestoreFailed: self._events.add_failed_restore,
            RuntimeFound: self._runtime_found,
            RuntimeLost: self._runtime_lost,
        }
        self._metrics = InstantMetrics(own_settings.node)
        self._permits: Permits | None = None
        if pool:
            self._permits = Permits(
                settings,
                boot_id,
                runtime,
                pool,
                permit_store,
                changed=self._changed_instantly,
                withdrawn=self._changed,
            )
            self._connect_permits(self._permits)

    def _connect_permits(self, permits: Permits) -> None:
        """Route the permit and the watcher's news, and let the other parts ask what the watcher takes care of."""
        self.handlers[Permit] = permits.on_permit
        self.handlers[ComponentStatus] = permits.on_status
        self.handlers[WatcherChanged] = permits.on_change
        self.handlers[WatcherRefused] = permits.on_refusal
        self.handlers[WatcherProposed] = self._proposed
        self.handlers[WatcherStated] = permits.on_statuses
        self.handlers[WatcherMeasured] = self._measured
        self.handlers[WatcherHealth] = permits.on_health
        self._sampler.watched = permits.moves_memory
        self._sampler.follows_cpu = permits.follows_cpu
        self._reporter.carries_over = permits.carries_over

    def subscriptions(self) -> Sequence[Subscription]:
        """Subscribe to this node's requests. With a watcher, add its permit and the statuses of the renewers."""
        filters = [topic_of(kind).filter(**self.only) for kind in (UpdateRequest, StatusRequest)]
        if self._permits:
            filters.append(topic_of(Permit).filter(**self.only))
            filters += [topic_of(ComponentStatus).filter(component=role) for role in RENEWERS]
        return [Subscription(topic_filter, 1) for topic_filter in filters]

    @property
    def problem(self) -> str | None:
        """Why the agent cannot observe or change containers. None if it can."""
        of_watcher = self._permits.problem if self._permits else None
        return self._check_store() or self._lost or self._snapshots.problem or self._info.problem or of_watcher

    @property
    def starting(self) -> bool:
        """Whether the first snapshot is still missing, or the watcher has yet to apply a stored permit."""
        return self._snapshots.last is None or (self._permits is not None and self._permits.starting)

    @property
    def due_at(self) -> float | None:
        """When the next sample or snapshot is due. None while updates are under way."""
        if not self._commands.turns.idle:
            return None
        parts = (self._sampler, self._bursts, self._snapshots, self._permits, self._events)
        return min(part.due_at for part in parts if part is not None)

    def start(self, now: Instant) -> list[Output]:
        """Start watching. The node's size is asked for before its containers, because capacity depends on it."""
        self._may_restart_at = now.monotonic + RESTART_AFTER_S
        self._settling.start(now.monotonic)
        self._events.start(now)
        self._watch()
        return [*self._info.tick(now), *self._sampler.tick(now)]

    def connected(self, now: Instant) -> list[Output]:
        """Publish the retained messages again."""
        of_permit = (self._permits.status, self._permits.limits) if self._permits else ()
        retained = (self._info.last, self._snapshots.secrets, self._snapshots.last, *of_permit)
        return [*(message for message in retained if message is not None), *self._events.connected(now)]

    def disconnected(self, now: Instant) -> None:
        """Keep the reports of OOM kills until the broker is back."""
        self._events.disconnected()
        if self._permits is not None:
            self._permits.disconnected()

    def handle(self, item: Any, now: Instant) -> list[Output]:
        """React to a request, to the result of a call, or to news from the runtime."""
        if isinstance(item, UpdateRequest | StatusRequest):
            self._restart_if_behind(item.boot_id, now)
        outputs = super().handle(item, now)
        self._events.keep_new_kills(now)
        return outputs

    def tick(self, now: Instant) -> list[Output]:
        """Handle deadlines, settling, and periodic reports."""
        parts = (
            self._commands,
            self._snapshots,
            self._info,
            self._sampler,
            self._bursts,
            self._permits,
            self._events,
        )
        return [*part.tick(now) for part in parts if part is not None]

    def samples(self) -> Iterable[Metric]:
        """Yield the metrics of instant raises, and the number of containers that the snapshot has left out."""
        yield from self._metrics.families(self._permits.status if self._permits else None)
        snapshot = self._snapshots.last
        left_out = snapshot.left_out if snapshot else None
        text = "Containers that do not fit into the snapshot of their node"
        yield gauges("piriscale_containers_left_out", text, ["node"], [([self.instance], left_out or 0)])

    def failed(self, item: Any, error: Exception, now: Instant) -> list[Output] | None:
        """Answer a request whose handling keeps failing."""
        match item:
            case UpdateRequest():
                return [self._commands.failed(item, error)]
            case StatusRequest():
                return [self._status_requests.failed(item, error)]
        return None

    def close(self) -> None:
        """Close connections and files."""
        if self._permits is not None:
            self._permits.close()
        self._events.close()
        self._release()

    def _restart_if_behind(self, known: int | None, now: Instant) -> None:
        """Restart with a higher boot id if others know a later one.

        That happens when the agent's state was lost and the clock went back.
        """
        if known is None or known <= self.boot_id or not credible(known, now.epoch_ms):
            return
        if now.monotonic >= self._may_restart_at and self.renewal is None and self._store_boot(known):
            self.renewal = f"others know boot {known} of this agent, but this is only boot {self.boot_id}"

    def _answer_bad(self, bad: BadRequest, _now: Instant) -> list[Output]:
        if bad.request is UpdateRequest:
            return [self._commands.answer_invalid(bad)]
        return [self._status_requests.bad(bad)]

    def _policy(self, container: Container) -> PolicySettings:
        key = (container.id, container.name)
        if key not in self._policies:
            self._policies[key] = policy_for(self._settings, container.name, labelled_policy(container))
        return self._policies[key]

    def _is_watched(self, container: Container) -> bool:
        """Return whether a container has thresholds."""
        # The control plane may have thresholds that this node's configuration lacks. The permit shows those.
        if self._permits is not None and self._permits.moves_memory(container.id):
            return True
        return thresholds_for(self._settings, container.name, labelled_policy(container)) is not None

    def _was_watched(self, run: Container) -> bool:
        """Return whether the owner cares how a run has ended. Any of piriscale's labels shows that."""
        # The permit may have ended with the run.
        had_permit = self._permits is not None and self._permits.has_had_permit(run.name)
        return had_permit or labelled_policy(run) is not None or self._is_watched(run)

    def _observed(self, container: Container) -> bool:
        return self._settings.policy_manager.observe or self._policy(container).observe

    # News from the runtime.

    def _containers_changed(self, notice: ContainersChanged, now: Instant) -> list[Output]:
        after_s = 0.0 if notice.urgent else DEBOUNCE_S
        if notice.limits_only:
            return self._snapshots.limits_changed(now, after_s=after_s)
        return self._snapshots.want(SnapshotTrigger.CONTAINER, now, after_s=after_s)

    def _runtime_found(self, _notice: RuntimeFound, now: Instant) -> list[Output]:
        self._lost = None
        return [*self._containers_changed(ContainersChanged(), now), *self._info.want(now)]

    def _runtime_lost(self, notice: RuntimeLost, _now: Instant) -> list[Output]:
        self._lost = notice.text
        return []

    # Callbacks of the parts. Each requests an observation, or passes one on.

    def _updated(self, container_id: str, now: Instant) -> list[Output]:
        """React to an update that has written a limit."""
        protection = self._permits.updated(container_id, now) if self._permits else []
        return [*protection, *self._changed(now)]

    def _changed(self, now: Instant) -> list[Output]:
        return self._snapshots.want(SnapshotTrigger.UPDATE, now, fresh=False)

    def _changed_instantly(self, change: InstantChange, now: Instant) -> list[Output]:
        """React to a limit that the watcher has written."""
        self._metrics.count(change)
        is_cpu_raise = change.after.cpu_limit and is_raise(change)
        samples = self._sampler.on_cpu_raise(change.runtime_id, now) if is_cpu_raise else ()
        return [*samples, *self._snapshots.limits_changed(now, by_watcher=True)]

    def _proposed(self, news: WatcherProposed, now: Instant) -> list[Output]:
        proposal = news.proposal
        is_awaited = proposal["purpose"] == Purpose.NEED and proposal["after"] > proposal["before"]
        snapshot = self._snapshots.hurry(now) if is_awaited else []
        status = self._permits.on_proposal(news, now) if self._permits else []
        return [*snapshot, *status]

    def _measured(self, news: WatcherMeasured, _now: Instant) -> list[Output]:
        if self._permits is not None:
            self._permits.measured(news.highest)
        self._sampler.add_highest(news.highest)
        self._sampler.add_cpu_peaks(news.cpu_peaks)
        self._metrics.count_braked(news.braked)
        return []

    def _killed(self, report: ContainerUse, kills: OomKills) -> ContainerUse:
        """Keep an OOM kill that a snapshot or a sample has found, whichever came first."""
        if self._permits is not None:
            self._permits.killed(report)
        return self._events.add_kill(report, kills)

    def _settled(self, now: Instant) -> list[Output]:
        """Take a fresh snapshot when a call without a caller has ended. It also shows if the runtime answers."""
        return self._snapshots.want(SnapshotTrigger.UPDATE, now)

    def _seen_all(self, seen: Observation, now: Instant) -> list[Output]:
        """Pass the observation of a snapshot on to the other parts."""
        if seen.complete:
            self._commands.note_containers(seen.containers)
            self._reporter.seen(seen)
            self._sampler.learn(seen, now)
            existing = {(container.id, container.name) for container in seen.containers}
            self._policies = {key: policy for key, policy in self._policies.items() if key in existing}
        info = self._info.seen_size(seen.total, seen.processors, now)
        events = self._events.seen(seen)
        plan = self._permits.seen(seen, now) if self._permits else []
        return [*info, *events, *plan]

    def _seen(self, seen: Observation, now: Instant) -> list[Output]:
        """Pass the observation of a regular sample on to the other parts."""
        self._bursts.seen(seen)
        return self._snapshots.compare(seen, now)
