"""Holds all that PolicyManager knows. Apart from the orders, what is stored changes only through `State.work`."""

import logging
import math
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final

from components.config.first_run import policy_checksum, watches_memory
from components.config.labels.merging import named_uses, policy_for, stable_name, thresholds_for
from components.config.pullpiri.cpu_thresholds import must_not_borrow
from components.config.ranking import is_service
from components.config.settings import Settings
from components.policy_manager.inputs.facts import Facts
from components.policy_manager.inputs.marks import baselines, new_mark, valid_record
from components.policy_manager.inputs.node import Node
from components.policy_manager.inputs.record import PolicyRecord
from components.policy_manager.inputs.workload import Workload
from components.policy_manager.measurement.tuning import STALE_S
from components.policy_manager.measurement.usage import Usage
from components.policy_manager.output.exposition import Counts
from components.policy_manager.output.messages import Stamp, outcome_of
from components.policy_manager.rules.background import why_not_yielding
from components.policy_manager.rules.bottlenecks import MEMORY_METRIC
from components.policy_manager.rules.plan import WorkloadPlan
from components.policy_manager.storage.control import Control
from components.policy_manager.storage.journal import Decided, Journal, JournalChange, Key
from components.policy_manager.storage.migrations import LegacyRecord
from components.runtime.component import Instant, Output
from components.runtime.messaging.node_names import NodeNames
from components.runtime.messaging.pauses import Pause, pause_of
from components.runtime.messaging.repeater import Repeater
from components.sizing import Sizing
from components.sizing.raising import Raising, raising_of
from components.sizing.store import file_beside
from schemas.enums import EventOutcome, RaiseOn, Reason, WorkloadClass
from schemas.messages.labels import OwnPolicy
from schemas.messages.operations import Notice
from schemas.messages.performance import PerfOutcome
from schemas.messages.scaling import DECIDER, ScalingAction, signed
from schemas.topics import Role

_log = logging.getLogger(__name__)

WORKLOADS_MAX: Final = 100_000
NODES_MAX: Final = 10_000
KEPT_LONGER: Final = 50
"""The record of a vanished workload is kept this many times longer if it has a changed limit or headroom.

That makes 100 days instead of two, so that a vehicle which was parked for weeks still knows its peaks.
"""
_NO_CHANGE: Final = JournalChange()


@dataclass
class Work:
    """One handler's unit of work. Its edits are visible at once, and are undone if they cannot be stored."""

    now: Instant
    at: float
    """`now` on the journal's clock."""
    stamp: Callable[[], Stamp]
    change: JournalChange = field(default_factory=JournalChange)
    decisions: list[str] = field(default_factory=list)
    out: list[Output] = field(default_factory=list)
    """The messages to publish. The list is complete once the work has been stored."""
    before: dict[Workload, tuple[PolicyRecord, dict[str, ScalingAction]]] = field(default_factory=dict)
    """The record and the open actions that each edited workload had, so that the edits can be undone."""
    forgotten: list[Workload] = field(default_factory=list)

    def edit(self, workload: Workload, record: PolicyRecord) -> None:
        """Replace a workload's record."""
        if record != workload.record:
            self._touch(workload)
            workload.record = record
            self.change.records[workload.node, workload.name] = record

    def begin(self, workload: Workload, action: ScalingAction) -> None:
        """Open an action."""
        self._touch(workload)
        workload.actions[action.action_id] = action
        self.change.begins.append(action)

    def end(self, workload: Workload, action_id: str) -> None:
        """Close an action."""
        self._touch(workload)
        del workload.actions[action_id]
        self.change.ends.append(action_id)

    def answer(self, event: Mapping[str, object], outcome: EventOutcome, reason: Reason | None, text: str) -> None:
        """Give an event its outcome. An outcome without an action is also counted as a decision."""
        self.change.outcomes.append(outcome_of(event, outcome, reason, text, self.stamp()))
        if "action_id" not in event:
            self.decisions.append(reason or "NONE")

    def _touch(self, workload: Workload) -> None:
        self.before.setdefault(workload, (workload.record, dict(workload.actions)))


class PolicyState:
    """The nodes, workloads, pauses and vehicle mode that PolicyManager knows, and the journal that stores them."""

    def __init__(
        self, settings: Settings, journal: Journal, new_id: Callable[[], str], requests: Repeater
    ) -> None:
        self._configured = settings
        self.settings = settings
        """The settings for the present mode of the vehicle."""
        path = journal.database.path
        self.sizing = Sizing(path and file_beside(path), self._latency_ms)
        self.journal = journal
        self.counts = Counts()
        self.nodes: dict[str, Node] = {}
        self.changed: set[str] = set()
        """The nodes that must be reconciled."""
        self.active: set[str] = set()
        """The nodes on which time alone may change something."""
        self.cached_plans: dict[str, dict[Workload, WorkloadPlan]] = {}
        """By node, the plans that its next pass need not make again."""
        self.names = NodeNames()
        self.control = Control()
        self.unwritten_control: Control | None = None
        """The mode and the pauses in force, while the journal does not have them yet."""
        self.unwritten: dict[str, PerfOutcome] = {}
        """Outcomes that were published but are not in the journal yet, by event id."""
        self.earlier: dict[Key, LegacyRecord] = {}
        """The rows of a journal up to version 7. Each is converted when its workload's limits are reported."""
        self.adopts_until = -math.inf
        """Until this monotonic time, a new journal continues from the plans that are still retained."""
        self._new_id = new_id
        self._requests = requests
        self._size = 0
        self.policy_checksum = policy_checksum(settings)
        self._identity = DECIDER if settings.broker.names_identities else ""

    def load(self, now: Instant) -> None:
        """Read the journal."""
        self.adopts_until = -math.inf if self.journal.resume(now) else math.inf
        self.control = self.journal.control()
        self.earlier = self.journal.earlier()
        for key, record in self.journal.records():
            if workload := self.workload(*key):
                workload.record = record
        for action in self.journal.open_actions():
            if workload := self.workload(action.node, action.workload_id):
                workload.actions[action.action_id] = action
                self._request(action, now)
        self._apply_mode()

    @property
    def pauses(self) -> tuple[Pause, ...]:
        """The pauses in force, oldest first."""
        return self.control.pauses

    def set_control(self, control: Control) -> None:
        """Put a mode and pauses in force. They apply at once, even if the disk is full."""
        before = self.control
        self.control = control
        self.unwritten_control = control
        if control.pauses != before.pauses:
            self.changed.update(self.nodes)
        if control.mode != before.mode:
            self._apply_mode()

    def node(self, name: str) -> Node | None:
        """Return the node of this name, and add it if it is new. Return None if there are too many nodes."""
        if name not in self.nodes and len(self.nodes) < NODES_MAX:
            self.nodes[name] = Node(name)
        return self.nodes.get(name)

    def known(self, node: str, name: str) -> Workload | None:
        """Return the workload of this name, or None if nothing is known about it."""
        return self.nodes[node].workloads.get(name) if node in self.nodes else None

    def workload(self, node_name: str, name: str) -> Workload | None:
        """Return the workload of this name, and add it if it is new. Return None if there are too many."""
        if workload := self.known(node_name, name):
            return workload
        if self._size >= WORKLOADS_MAX or (node := self.node(node_name)) is None:
            self.counts.refused.inc()
            return None
        self._size += 1
        node.workloads[name] = workload = Workload(node_name, name)
        self.resolve_policy(workload, None)
        return workload

    def mark_changed(self, workload: Workload) -> Node:
        """Mark a workload and its node for the reconciler, and return the node."""
        self.cached_plans.get(workload.node, {}).pop(workload, None)
        self.changed.add(workload.node)
        return self.nodes[workload.node]

    def forget(self, node: Node, work: Work, *, after_s: float) -> None:
        """Forget the node's workloads that are gone, if nothing has happened to them for `after_s` seconds."""
        for workload in node.workloads.values():
            record = workload.record
            if workload.reported or workload.actions or record.pending_event_id:
                continue
            quiet_s = work.at - max(record.ended_at, record.recovered_at, record.needed_baseline_at)
            is_valuable = record.headroom or any(mark.cause for mark in record.marks.values())
            kept_s = after_s * KEPT_LONGER if is_valuable else after_s
            if quiet_s >= kept_s:
                if record != PolicyRecord():
                    work.change.records[workload.node, workload.name] = None
                work.forgotten.append(workload)

    def resolve_policy(self, workload: Workload, labels: OwnPolicy | None) -> None:
        """Find a workload's policy. Called when its labels or the mode change."""
        policy = policy_for(self.settings, workload.name, labels)
        for_all = self.settings.policy_manager
        changes: dict[str, object] = {"observe": True} if for_all.observe else {}
        if for_all.preallocate and "preallocate" not in policy.model_fields_set:
            changes["preallocate"] = for_all.preallocate
        if not for_all.instant and "instant" not in policy.model_fields_set:
            changes["instant"] = False
        workload.labels = labels
        workload.policy = policy.model_copy(update=changes) if changes else policy
        workload.high_memory_is_short = MEMORY_METRIC in named_uses(self.settings, workload.name, labels)
        thresholds = thresholds_for(self.settings, workload.name, labels)
        workload.watches_memory = watches_memory(thresholds)
        workload.has_metric = thresholds is not None and bool(thresholds.app_thresholds)
        needs_no_event = not workload.has_metric or policy.raise_on is RaiseOn.THROTTLING
        workload.throttling_is_enough = policy.workload_class is WorkloadClass.SERVICE and needs_no_event
        workload.watched = thresholds is not None
        workload.declared_service = is_service(policy.workload_class, has_metric=workload.has_metric)
        workload.latency_ms = thresholds.latency_ms if thresholds else None
        workload.raising = self._raising_of(workload)

    def _raising_of(self, workload: Workload) -> Raising | None:
        policy = workload.policy
        labels = workload.labels
        if not workload.watched or policy.observe or workload.is_protected:
            return None
        return raising_of(
            self.settings,
            workload.name,
            labels,
            cpu_at_once=policy.instant and workload.throttling_is_enough,
            memory_at_once=policy.instant and workload.watches_memory,
        )

    def _latency_ms(self, node: str, name: str) -> float | None:
        if workload := self.known(node, name):
            return workload.latency_ms
        thresholds = thresholds_for(self.settings, name, None)
        return thresholds.latency_ms if thresholds else None

    def _apply_mode(self) -> None:
        """Switch the vehicle mode. The new limits are tried at once, even where earlier actions were refused."""
        self.settings = self._configured.in_mode(self.control.mode)
        for workload in (*node.workloads.values() for node in self.nodes.values()):
            self.resolve_policy(workload, workload.labels)
            self.mark_changed(workload)
            workload.refusals = {}

    def facts(self, workload: Workload, at: float) -> Facts:
        """Collect everything on which the decisions about a workload are based."""
        pause = pause_of(self.pauses, workload.node, workload.name, stable_name(workload.labels))
        usage = workload.usage or Usage()
        peaks = (self.sizing.memory_peak(workload.node, workload.name), usage.memory.since(at - STALE_S))
        node = self.nodes[workload.node]
        policy = workload.policy
        if (priority := workload.priority) != policy.priority:
            policy = policy.model_copy(update={"priority": priority})
        record = valid_record(workload, at)
        limits = workload.limits(at)
        known = workload.reported.baselines if workload.reported else {}
        facts = Facts(
            name=workload.name,
            now=at,
            running_s=at - self.journal.stopped_s,
            program=workload.program,
            watched=workload.watched,
            serves=workload.is_service,
            preallocates=workload.preallocates,
            node_moves_cpu=node.moves_cpu(workload),
            node_moves_memory=node.moves_memory(workload),
            refusal=partial(node.refusal, workload, at),
            limit_status=partial(node.limit_status, workload),
            others_hold_extra=partial(node.others_hold_extra, workload),
            stopped=workload.stopped,
            makes_way=workload.stopped and node.awaits_room,
            running_since=at if workload.stopped else workload.running_since,
            default_weight=node.default_weight,
            policy=policy,
            record=record,
            limits=limits,
            own=baselines(workload, record, limits),
            by_hand=frozenset(name for name, baseline in known.items() if baseline.manual),
            new_mark=partial(new_mark, workload.reported),
            floors=workload.reported.floors if workload.reported else {},
            requested=workload.reported.requested if workload.reported else frozenset(),
            announcing=workload.open_announcement.asks_for(at) if workload.open_announcement else frozenset(),
            withheld=workload.reported.withheld_limits if workload.reported else frozenset(),
            possible=node.possible(workload),
            overcommitted=node.overcommitted,
            paused=None if pause is None else str(pause),
            usage=usage,
            memory_floor=workload.memory_floor,
            memory_peak=max((peak for peak in peaks if peak is not None), default=None),
            run_peak=self.sizing.run_peak(workload.node, workload.name),
            margin_mib=self.settings.node_agent.memory_margin_mib,
            high_memory_is_short=workload.high_memory_is_short,
            neighbourhood=partial(node.neighbourhood, workload),
            rival=workload.rival,
            protected_peer=partial(node.protected_peer, workload),
            peer_needing_weight=partial(node.peer_needing_weight, workload),
            may_borrow=workload.borrows_above is not None,
        )
        if node.policy_at_risk and must_not_borrow(self.settings, policy) and workload.serves is None:
            facts = replace(facts, policy_at_risk=node.policy_at_risk)
        yields = policy.background and why_not_yielding(workload, facts) is None
        return replace(facts, yields=True) if yields else facts

    def decided(self, event_id: str) -> Decided | None:
        """Return the decision on an event, or None if there is none yet."""
        unwritten = self.unwritten.get(event_id)
        return self.journal.event(event_id) if unwritten is None else Decided(unwritten, unwritten.wire)

    def stamp(self, now: Instant) -> Stamp:
        """Return a new id and the timestamp."""
        return {"id": self._new_id(), "ts": now.epoch_ms}

    @contextmanager
    def work(self, now: Instant) -> Iterator[Work]:
        """Run one unit of work, and commit it. If that raises StorageError, no stored input has changed."""
        work = Work(now, self.journal.clock(now), partial(self.stamp, now))
        try:
            yield work
            if work.change != _NO_CHANGE:
                self.journal.write(work.change, now)
                self._stored(work.change, work)
        except Exception:
            for workload, before in work.before.items():
                workload.record, workload.actions = before
            raise
        for workload in work.forgotten:
            self._size -= 1
            del self.nodes[workload.node].workloads[workload.name]
            if not (self.nodes[workload.node].workloads or self.nodes[workload.node].capacity):
                del self.nodes[workload.node]

    def _stored(self, change: JournalChange, work: Work) -> None:
        """Apply a committed change to what is in memory, and queue the messages that announce it."""
        if change.control is not None:
            self.unwritten_control = None
        for notice in change.notices:
            _log.warning("%s", notice)
            work.out.append(Notice(component=Role.POLICY_MANAGER, at=work.now.epoch_ms, message=notice))
        for key in change.converted:
            del self.earlier[key]
        for action_id in change.ends:
            self._requests.answered(action_id)
        self.counts.add(work.decisions, change.effects)
        work.out[:0] = [
            *change.effects,
            *change.outcomes,
            *(self._request(action, work.now) for action in change.begins),
        ]

    def _request(self, action: ScalingAction, now: Instant) -> ScalingAction:
        request = signed(action, self._identity)
        self._requests.repeat(action.action_id, request, now.monotonic)
        return request
