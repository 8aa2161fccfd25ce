"""PolicyManager: performance events in, scaling actions and outcomes out."""

import math
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Final

from prometheus_client import Metric

from components.common.component import Instant, Output
from components.common.durable import Durable
from components.common.pauses import after, pause_of
from components.common.settings import PolicySettings, Settings
from components.common.storage import StorageError
from components.policy_manager.decision import Facts, Scale, decide
from components.policy_manager.episode import Episode
from components.policy_manager.journal import Change, Journal
from components.policy_manager.messages import effect, identity_of, key_of, outcome_of, scaling_action
from components.policy_manager.overrides import Overrides
from components.policy_manager.scalings import Scalings
from components.policy_manager.shortage import is_rest
from components.policy_manager.state import State
from schemas.codec import BadRequest, Cleared
from schemas.enums import CauseType, EventOutcome, Phase, Reason
from schemas.metrics import ContainerMetrics
from schemas.node import NodeSnapshot, StatusReply
from schemas.performance import PerfDegraded, PerfEvent, PerfRecovered
from schemas.resources import NodeCapacity, ResourceState
from schemas.scaling import NodeLoans, ScalingControl, ScalingStatus, VehicleMode
from schemas.topics import Role

STATE_GRACE_S: Final = 2.0
"""After connecting, an event waits this long for its workload's state: retained states arrive after events."""
WAITING_MAX: Final = 10_000
"""The bound on events that wait for a state, and on outcomes that are not in the journal yet."""
CHORE_S: Final = 1.0
PRUNE_S: Final = 3600.0
KEEP_S: Final = 2 * 86_400.0
"""Longer than ActionController keeps final statuses, because each of them may name an event."""


class PolicyManager(Durable):
    """Decides each event once, journals the decision, then publishes it. A repeated event gets the same answer.

    A workload has one open action. It is repeated until its final status arrives and gives the event's outcome.
    """

    role = Role.POLICY_MANAGER
    prune_s = PRUNE_S

    def __init__(self, settings: Settings, journal: Journal, new_id: Callable[[], str]) -> None:
        super().__init__(journal.database)
        self.state = State(settings, journal, new_id, self.requests)
        self._held: dict[str, PerfEvent] = {}
        """Events that wait for the state of their workload."""
        self._scalings = Scalings(self.state)
        self._overrides = Overrides(self.state)
        self._settled_at = self._chore_at = -math.inf
        self.handlers = {
            PerfDegraded: self._event,
            PerfRecovered: self._event,
            ScalingStatus: self._status,
            ResourceState: self.state.on_state,
            NodeCapacity: self.state.on_capacity,
            NodeSnapshot: self._snapshot,
            StatusReply: self._scalings.on_agent_reply,
            NodeLoans: self._scalings.loans.on_retained,
            ScalingControl: self.state.on_control,
            VehicleMode: lambda message, now: self._overrides.set_mode(message.mode, now),
            Cleared: self._cleared,
            BadRequest: self._unreadable,
        }
        if any(policy.restore_after_s for policy in settings.policy):
            self.handlers[ContainerMetrics] = self.state.on_usage

    def start(self, now: Instant) -> list[Output]:
        """Read the journal. Open actions are published once connected."""
        self.state.start(now)
        return []

    def connected(self, now: Instant) -> list[Output]:
        """Publish open actions and loans again. A message may have been lost with the connection."""
        self._settled_at = now.monotonic + STATE_GRACE_S
        loans = [NodeLoans(node=node, loans=loans) for node, loans in self.state.loans.items() if loans]
        return [*super().connected(now), *loans]

    def failed(self, item: object, error: Exception, now: Instant) -> list[Output] | None:
        """Answer an event that cannot be decided. A message that will be repeated anyway needs no answer."""
        if isinstance(item, PerfEvent):
            reason = Reason.STORAGE_ERROR if isinstance(error, StorageError) else None
            return self._fail(item, reason, f"{type(error).__name__}: {error}", now)
        if isinstance(item, ScalingControl) and isinstance(error, StorageError):
            # A person's pause applies at once, even if it cannot be stored.
            self.state.pauses = after(self.state.pauses, item)
            self.state.pauses_unwritten = True
            return []
        return [] if isinstance(item, ScalingStatus) else None

    def due(self, now: Instant) -> Iterator[Output]:
        """Decide events that waited, repeat failed writes, and give back room that is not needed."""
        chores = now.monotonic >= self._chore_at
        if chores:
            self._chore_at = now.monotonic + CHORE_S
        if chores or self.problem is None:
            yield from self._decide_held(now)
        if chores:
            self.state.write_pending(now)
            yield from self._scalings.restore_due(now)
            yield from self._scalings.settle_loans(now)
            yield from self._overrides.end_boosts(now)
            yield from self._overrides.keep_mode(now)

    def prune(self, now: Instant) -> list[Output]:
        """Forget old events, and the workloads that are gone."""
        return self.state.prune(now, KEEP_S)

    def samples(self) -> Iterable[Metric]:
        """Decisions, open actions and pauses."""
        return [*self.state.samples(), *self._scalings.durations.collect()]

    # Events

    def _event(self, event: PerfEvent, now: Instant) -> list[Output]:
        out = self._earlier_outcome(event)
        if out is not None:
            return out
        if self._must_wait(event, now):
            self._held[event.event_id] = event
            return []
        return self._decide(event, now)

    def _earlier_outcome(self, event: PerfEvent | BadRequest) -> list[Output] | None:
        """The outcome of an event that was already decided. Empty: the event is still open. None: it is new."""
        event_id = identity_of(event)["event_id"]
        if event_id in self._held:
            return []
        decided = self.state.decided(event_id)
        if decided is None:
            return None
        return [] if decided.outcome is None else [decided.outcome.model_copy(update={"wire": event.wire})]

    def _must_wait(self, event: PerfEvent, now: Instant) -> bool:
        """Whether the state of the event's workload may still be on its way."""
        unknown = isinstance(event, PerfDegraded) and key_of(event) not in self.state.workloads
        return unknown and now.monotonic < self._settled_at and len(self._held) < WAITING_MAX

    def _decide_held(self, now: Instant) -> Iterator[Output]:
        for event_id, event in list(self._held.items()):
            if not self._must_wait(event, now):
                yield from self._decide(event, now)
                del self._held[event_id]

    def _decide(self, event: PerfEvent, now: Instant) -> list[Output]:
        state, key = self.state, key_of(event)
        if isinstance(event, PerfDegraded) and (returned := self._scalings.loans.reclaim(event, now)):
            return state.commit(Change(event=event, begins=returned), now, "RETURN")
        history, policy = state.history(key), state.policy(key)
        cooldown_left_s = history.cooldown_left(policy.cooldown_s, event.limits, now)
        episode, judged = history.episode_of(event), None
        if not cooldown_left_s or isinstance(event, PerfRecovered):
            episode, judged = episode.judged(event, now.epoch_ms)
        decision = decide(self._facts(event, policy, episode, cooldown_left_s, now))
        if isinstance(decision, Scale):
            priority = episode.priority(policy.priority, now.epoch_ms)
            action = scaling_action(key, event.event_id, CauseType.PERF, decision, now, priority)
            change, kind, episode = Change(event=event, begins=(action,)), "SCALE", episode.begun(event, action)
        else:
            reason, text = decision.reason, decision.message
            outcome = outcome_of(event, EventOutcome.NOT_REQUIRED, reason, text, state.stamp(now))
            change, kind = Change(outcomes=(outcome,)), reason or "NONE"
            episode = replace(episode, given_up=episode.given_up or reason is Reason.NO_EFFECT)
        judgement = effect(event, judged, state.stamp(now)) if judged else None
        then = history.after_event(event, episode, now, policy)
        out = state.commit(replace(change, effect=judgement, histories={key: then}), now, kind)
        state.note_event(event, now, at_maximum=kind == Reason.AT_MAXIMUM)
        return out if isinstance(decision, Scale) else [*out, *self._scalings.undo(event, now)]

    def _facts(
        self, event: PerfEvent, policy: PolicySettings, episode: Episode, cooldown_left_s: float, now: Instant
    ) -> Facts:
        state, key = self.state, key_of(event)
        pause, running, history = pause_of(state.pauses, *key), state.newest(key), state.history(key)
        waits = running is not None and is_rest(running.action)
        return Facts(
            event=event,
            policy=policy,
            state=state.workloads.get(key),
            paused=None if pause is None else str(pause),
            open_action=running.action.action_id if running else None,
            waits_for=frozenset(running.action.target.by_name if running and waits else ()),
            temporary=frozenset(history.temporary.before.by_name if history.temporary else ()),
            lacks=running.lacks if running else "",
            episode=episode,
            cooldown_left_s=cooldown_left_s,
            took=history.before_last_step(policy, now),
        )

    def _unreadable(self, bad: BadRequest, now: Instant) -> list[Output]:
        """An event with a bad value ends at once, so that its sender need not repeat it."""
        is_event = issubclass(bad.request, PerfEvent)
        return (self._fail(bad, bad.reason, bad.text, now) or []) if is_event else []

    def _fail(
        self, event: PerfEvent | BadRequest, reason: Reason | None, text: str, now: Instant
    ) -> list[Output] | None:
        """Answer FAILED if the event certainly was not decided before. If that is unknown, answer nothing."""
        try:
            out = self._earlier_outcome(event)
        except StorageError:
            return []  # the sender repeats the event
        if out is not None:
            return out
        if len(self.state.unwritten) >= WAITING_MAX:
            return None
        outcome = outcome_of(event, EventOutcome.FAILED, reason, text, self.state.stamp(now))
        self.state.unwritten[outcome.event_id] = outcome
        return [outcome]

    # Other messages

    def _status(self, status: ScalingStatus, now: Instant) -> list[Output]:
        running = self.state.open.get(status.action_id)
        if running and status.phase is Phase.WAITING and status.message:
            running.lacks = status.message
        return self._scalings.on_final_status(status, now) if status.final else []

    def _snapshot(self, snapshot: NodeSnapshot, now: Instant) -> list[Output]:
        self.state.on_usage(snapshot, now)  # in case metrics are not subscribed to
        return self._overrides.on_snapshot(snapshot, now)

    def _cleared(self, item: Cleared, now: Instant) -> list[Output]:
        if item.message is ResourceState:
            self.state.forget_workload((item.values["node"], item.values["workload_id"]))
        elif item.message is NodeCapacity:
            return self.state.forget_node(item.values["node"], now)
        elif item.message is VehicleMode:
            return self._overrides.set_mode(None, now)
        elif item.message is ScalingControl:
            return self.state.on_control(ScalingControl(paused=False), now)
        return []
