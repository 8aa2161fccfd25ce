"""What PolicyManager knows: reports about workloads and nodes, and its own decisions."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from typing import Final

from prometheus_client.core import GaugeMetricFamily, Metric

from components.common.component import Instant, Output
from components.common.labelled import policy_for
from components.common.metrics import counter, from_zero, gauges
from components.common.pauses import Pause, after, pause_of
from components.common.repeater import Repeater
from components.common.settings import PolicySettings, Settings
from components.policy_manager.decision import Scale, limits_in_force
from components.policy_manager.history import History
from components.policy_manager.journal import Change, Decided, Journal
from components.policy_manager.messages import Key, Stamp, key_of, scaling_action
from components.policy_manager.restoring import PeakUse
from components.policy_manager.shortage import is_rest
from schemas.codec import Cleared
from schemas.enums import CauseType, Reason
from schemas.limits import Limits
from schemas.metrics import ContainerMetrics
from schemas.node import NodeSnapshot
from schemas.performance import PerfDegraded, PerfEvent, PerfOutcome
from schemas.resources import NodeCapacity, ResourceState
from schemas.scaling import (
    DECIDER,
    PRIORITY_DEFAULT,
    Cause,
    Loan,
    NodeLoans,
    ScalingAction,
    ScalingControl,
    ScalingStatus,
    signed,
)

STATES_MAX: Final = 100_000
NODES_MAX: Final = 10_000
BORROWED_AFTER_S: Final = 10.0
"""The default of `restore_after_s` for a borrower."""
SILENT_REPEATS: Final = 3
"""An episode counts as over when this many of its regular events are missing."""
DECISIONS: Final = ("SCALE", "NONE", "PART", "REST", "UNDO", "RESTORE", "LEND", "RETURN", "MODE", "STARTUP_BOOST")
"""Kinds of decisions, besides the reasons why nothing is done."""

_NO_HISTORY = History()


@dataclass
class OpenAction:
    """An action that has not ended."""

    action: ScalingAction
    begun: float
    """Monotonic seconds."""
    lacks: str = ""
    """What the action waits for, in words; empty: not reported yet."""
    refused: ScalingStatus | None = None
    """The action's refusal for lack of room. It is kept while the agent is asked for possible lenders."""
    answer_by: float = 0.0
    """The deadline for the agent's answer."""


class State:
    """The whole state, and the only user of the journal. A change is stored before it applies."""

    def __init__(
        self, settings: Settings, journal: Journal, new_id: Callable[[], str], requests: Repeater
    ) -> None:
        self.settings = self._configured = settings
        """The settings for the current vehicle mode."""
        self.new_id = new_id
        self.pauses: tuple[Pause, ...] = ()
        self.workloads: dict[Key, ResourceState] = {}
        """The latest state of each workload from ResourceManager."""
        self.capacity: dict[str, NodeCapacity] = {}
        self.loans: dict[str, tuple[Loan, ...]] = {}
        """By node. A node keeps an empty entry after its last loan."""
        self.histories: dict[Key, History] = {}
        self.open: dict[str, OpenAction] = {}
        """By action_id. A workload has one, and possibly another that waits for room."""
        self.requests = requests
        self.unwritten: dict[str, PerfOutcome] = {}
        """Outcomes that were published but are not in the journal yet, by event id."""
        self.pauses_unwritten = False
        self._at_maximum: set[Key] = set()
        """Workloads whose latest event found them at the maximum of their policy."""
        text = "States of workloads for which there was no room"
        self._refused = counter("piriscale_policy_states_refused", text)
        text = "Performance events by what was decided, and returns to the limits before"
        self._decisions = counter("piriscale_policy_decisions", text, "decision")
        text = "Scalings by whether what was degraded got better"
        self._effects = counter("piriscale_scaling_effects", text, "helped")
        self._journal = journal
        self._identity = DECIDER if settings.broker.names_identities else ""
        """The name under which actions are published, if the broker verifies names."""
        self._newest: dict[Key, OpenAction] = {}
        self.peaks: dict[Key, PeakUse] = {}
        """The peak usage of the workloads that wait for a step back to their baseline."""
        self._degraded_at: dict[Key, float] = {}
        """The time of each degraded workload's last event, monotonic seconds."""

    def start(self, now: Instant) -> None:
        """Read the journal."""
        self.settings = self._configured.in_mode(self._journal.mode())
        self.pauses = self._journal.pauses()
        self.loans = {one.node: one.loans for one in self._journal.loans()}
        for key, history in self._journal.histories(now).items():
            self._remember(key, history)
            if history.recovered is None:
                self._degraded_at[key] = now.monotonic
        for action in self._journal.open_actions():
            self._begin(action, now)

    def samples(self) -> Iterator[Metric]:
        """For Prometheus: decisions by kind, and which workloads may not grow any more."""
        yield from from_zero(self._decisions, zip((*DECISIONS, *Reason)))
        yield from from_zero(self._effects, [["true"], ["false"]])
        yield gauges(
            "piriscale_workload_at_maximum",
            "1 for a workload whose latest degradation found it at the maximum of its policy",
            ("node", "workload"),
            ((key, 1) for key in sorted(self._at_maximum)),
        )
        paused = sum(pause.paused for pause in self.pauses)
        yield GaugeMetricFamily("piriscale_policy_pauses", "Pauses of automatic scaling in force", paused)
        text = "Actions of the policies that have not ended"
        yield GaugeMetricFamily("piriscale_policy_open_actions", text, len(self.open))
        yield from self._refused.collect()

    # Facts about a workload

    def history(self, key: Key) -> History:
        """What is remembered of a workload."""
        return self.histories.get(key) or _NO_HISTORY

    def limits(self, key: Key) -> Limits | None:
        """A workload's current limits; None: not known."""
        state = self.workloads.get(key)
        return None if state is None else limits_in_force(state)

    def policy(self, key: Key) -> PolicySettings:
        """A workload's policy, from the configuration and its container's labels."""
        state = self.workloads.get(key)
        found = policy_for(self.settings, key[1], state.policy if state else None)
        if found.restore_after_s is not None or not self.borrows(key):
            return found
        return found.model_copy(update={"restore_after_s": BORROWED_AFTER_S})

    def borrows(self, key: Key) -> bool:
        """Whether a workload has room that another one lends."""
        return any(one.borrower == key[1] for one in self.loans.get(key[0], ()))

    def untouchable(self, key: Key) -> bool:
        """Whether a workload's label forbids scaling."""
        state = self.workloads.get(key)
        return state is not None and state.policy is not None and state.policy.untouchable

    def paused(self, key: Key) -> bool:
        """Whether automatic scaling of a workload is paused."""
        return pause_of(self.pauses, *key) is not None

    def newest(self, key: Key) -> OpenAction | None:
        """A workload's newest open action."""
        return self._newest.get(key)

    def blocked(self, key: Key) -> bool:
        """Whether a workload has an open action, or its automatic scaling is paused."""
        return key in self._newest or self.paused(key)

    def stamp(self, now: Instant) -> Stamp:
        """A new id and timestamp."""
        return {"id": self.new_id(), "ts": now.epoch_ms}

    # Reports from other components

    def on_state(self, state: ResourceState, _now: Instant) -> list[Output]:
        """Note the state of a workload."""
        key = key_of(state)
        if state.actual is None:  # it is stopped, or its limits are unknown
            self._at_maximum.discard(key)
        if key not in self.workloads and len(self.workloads) >= STATES_MAX:
            self._refused.inc()
        else:
            self.workloads[key] = state
        return []

    def forget_workload(self, key: Key) -> None:
        """Forget the state of a workload."""
        self.workloads.pop(key, None)
        self._at_maximum.discard(key)

    def forget_node(self, node: str, now: Instant) -> list[Output]:
        """Forget a node's capacity. If it has no workloads, forget the rest: another machine may take its name."""
        self.capacity.pop(node, None)
        if any(key[0] == node for key in self.workloads):
            return []
        forgotten = tuple(key for key in self.histories if key[0] == node)
        loans = NodeLoans(node=node, loans=()) if self.loans.get(node) else None
        return self.commit(Change(forgets=forgotten, loans=loans), now)

    def on_capacity(self, capacity: NodeCapacity, _now: Instant) -> list[Output]:
        """Note a node's capacity."""
        if capacity.node in self.capacity or len(self.capacity) < NODES_MAX:
            self.capacity[capacity.node] = capacity
        return []

    def on_usage(self, report: ContainerMetrics | NodeSnapshot, now: Instant) -> list[Output]:
        """Note the usage of workloads that wait for a return to their baseline."""
        for use in report.containers if self.peaks else ():
            if (most := self.peaks.get((report.node, use.workload_id))) is not None:
                most.add(use.usage, now.monotonic)
        return []

    def note_event(self, event: PerfEvent, now: Instant, *, at_maximum: bool) -> None:
        """Note whether a workload is degraded now, and whether it is at the maximum of its policy."""
        key = key_of(event)
        (self._at_maximum.add if at_maximum else self._at_maximum.discard)(key)
        self._degraded_at.pop(key, None)
        if isinstance(event, PerfDegraded) and (key in self.workloads or key in self.histories):
            self._degraded_at[key] = now.monotonic

    def end_silent_episodes(self, now: Instant) -> None:
        """Count a workload as recovered if its events stopped. A restart of MonitoringServer causes that."""
        since = now.monotonic - SILENT_REPEATS * self.settings.monitoring.repeat_s
        for key in [key for key, at in self._degraded_at.items() if at <= since and not self.newest(key)]:
            history = self.history(key)
            if history.baseline and history.returns_after(self.policy(key)) is not None:
                self.commit(Change(histories={key: history.after_recovery(self.new_id(), now)}), now)
            del self._degraded_at[key]

    # What is decided

    def own_action(
        self, key: Key, cause: CauseType, scale: Scale, now: Instant, priority: int = PRIORITY_DEFAULT
    ) -> ScalingAction:
        """An action that PolicyManager begins without an event."""
        action = scaling_action(key, f"{cause.lower()}-{self.new_id()}", cause, scale, now, priority)
        return action.model_copy(update={"cause": Cause(type=cause)})

    def commit(self, change: Change, now: Instant, kind: str = "") -> list[Output]:
        """Store a change and apply it. Returns the messages to publish. `kind` labels the decision counter.

        Raises StorageError; then nothing has changed.
        """
        changed = {key: one for key, one in change.histories.items() if one != self.history(key)}
        self._journal.write(replace(change, histories=changed), now)
        for key, history in changed.items():
            self._remember(key, history)
        for key in change.forgets:
            del self.histories[key]
            self.peaks.pop(key, None)
        if kind:
            self._decisions.labels(kind).inc()
        if change.ends is not None:
            self._end(change.ends)
        out: list[Output] = [*change.outcomes, *(self._begin(action, now) for action in change.begins)]
        if change.effect is not None:
            self._effects.labels(str(change.effect.helped).lower()).inc()
            out.insert(0, change.effect)
        if change.loans is not None:
            node, loans = change.loans.node, change.loans.loans
            self.loans[node] = loans
            out.append(change.loans if loans else Cleared(NodeLoans, {"node": node}))
        return out

    def decided(self, event_id: str) -> Decided | None:
        """The decision on an event; None: there is none yet."""
        late = self.unwritten.get(event_id)
        return self._journal.event(event_id) if late is None else Decided(late, late.wire)

    def on_control(self, control: ScalingControl, _now: Instant) -> list[Output]:
        """Pause or resume automatic scaling."""
        if (pauses := after(self.pauses, control)) != self.pauses:
            self._journal.write_pauses(pauses)
            self.pauses, self.pauses_unwritten = pauses, False
        return []

    def set_mode(self, mode: str | None) -> None:
        """Use the settings of a vehicle mode."""
        if mode != self._journal.mode():
            self._journal.write_mode(mode)
        self.settings = self._configured.in_mode(mode)

    def write_pending(self, now: Instant) -> None:
        """Repeat the writes that failed before."""
        if self.pauses_unwritten:
            self._journal.write_pauses(self.pauses)
            self.pauses_unwritten = False
        if self.unwritten:
            self._journal.write(Change(outcomes=tuple(self.unwritten.values())), now)
            self.unwritten.clear()

    def _begin(self, action: ScalingAction, now: Instant) -> ScalingAction:
        self.open[action.action_id] = self._newest[key_of(action)] = OpenAction(action, now.monotonic)
        request = signed(action, self._identity)
        self.requests.repeat(action.action_id, request, now.monotonic)
        return request

    def _end(self, action: ScalingAction) -> None:
        self.requests.answered(action.action_id)
        ended = self.open.pop(action.action_id)
        if self._newest.get(key_of(action)) is ended:
            del self._newest[key_of(action)]
            for older in self.open.values():  # the return of a loan begins beside other actions
                if key_of(older.action) == key_of(action) and not is_rest(older.action):
                    self._newest[key_of(action)] = older

    def _remember(self, key: Key, history: History) -> None:
        self.histories[key] = history
        if history.recovered is None:
            self.peaks.pop(key, None)
        else:
            self.peaks[key] = PeakUse()

    def prune(self, now: Instant, keep_s: float) -> list[Output]:
        """Forget what is older than `keep_s`, on disk too. Returns the changed loans."""
        known = self.workloads
        old = [key for key, one in self.histories.items() if one.forgettable(now, keep_s, known=key in known)]
        since = now.epoch_ms - round(keep_s * 1000)
        self._journal.prune(since)
        self.commit(Change(forgets=tuple(old)), now)
        return list(self.end_loans(lambda node, one: one.since <= since and (node, one.lender) not in known, now))

    def end_loans(self, is_over: Callable[[str, Loan], bool], now: Instant) -> Iterator[Output]:
        """End the loans that are over. `is_over` gets the node and the loan."""
        for node, loans in list(self.loans.items()):
            kept = tuple(one for one in loans if not is_over(node, one))
            if kept != loans:
                yield from self.commit(Change(loans=NodeLoans(node=node, loans=kept)), now)
