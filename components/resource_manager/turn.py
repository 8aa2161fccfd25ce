"""One turn of ResourceManager: the known state, the time, the rules, and the messages to send at its end."""

from collections.abc import Mapping
from datetime import UTC, datetime
from itertools import islice
from types import MappingProxyType
from typing import Final

from prometheus_client import Counter

from components.common.component import Instant, Output
from components.common.settings import ResourceManagerSettings, Settings
from components.resource_manager.ledger import Ledger
from components.resource_manager.live import Agent, Lease, Live, Question
from components.resource_manager.records import (
    Key,
    NodeRecord,
    Stamp,
    SyncEvent,
    WorkloadRecord,
    replace,
    transition,
)
from components.resource_manager.room import Share, allocated
from schemas.codec import Cleared
from schemas.enums import Reason
from schemas.limits import Amount
from schemas.message import Message
from schemas.resources import Fence, NodeCapacity, ResourceState, credible

_NO_CAUSE: Final = frozenset({SyncEvent.CONFIRMED, SyncEvent.RECORDED, SyncEvent.RELEASED, SyncEvent.REAPPEARED})
"""These events clear the reason and message of an earlier failure."""
_NO_TRIAL: Final[Mapping[str, Share]] = MappingProxyType({})
RESERVATIONS_LISTED: Final = 32
"""The most reservations listed for a node. Each workload has at most one action under way."""


class Turn:
    """Everything that one handler needs. `finish` adds what follows from its changes."""

    def __init__(self, ledger: Ledger, live: Live, settings: Settings, now: Instant) -> None:
        self.ledger = ledger
        self.live = live
        self.settings = settings
        self.now = now
        self.out: list[Output] = []
        self.ended: dict[Key, None] = {}
        """Workloads whose action or reconcile has ended: observations made meanwhile can be judged now."""
        self.counted: list[Counter] = []
        """Counters that rise by one if the turn succeeds."""
        self._published: dict[Key, WorkloadRecord] = {}

    @property
    def rules(self) -> ResourceManagerSettings:
        """The section [resource_manager]."""
        return self.settings.resource_manager

    def node(self, name: str) -> NodeRecord:
        """What is known of a node; nothing, if it was never heard of."""
        return self.ledger.nodes.get(name) or NodeRecord(name)

    def agent(self, node: str) -> Agent:
        """What is known of a node's agent."""
        return self.live.agents.get(node) or Agent()

    # Changing.

    def keep(self, record: WorkloadRecord, event: SyncEvent | None = None) -> WorkloadRecord:
        """Keep a changed workload; with an event its synchronization state moves on."""
        if event is not None:
            state = transition(record.sync_state, event)
            since = record.since if state is record.sync_state else self.now.epoch_ms
            record = replace(record, sync_state=state, since=since)
        if event in _NO_CAUSE:
            record = replace(record, reason=None, message=None)
        self.ledger.keep(record)
        return record

    def fail(self, record: WorkloadRecord, reason: Reason, message: str) -> WorkloadRecord:
        """Mark a workload FAILED for a reason."""
        return self.keep(replace(record, reason=reason, message=message), SyncEvent.FAILED)

    def count(self, what: Counter, *labels: str) -> None:
        """Count something for Prometheus."""
        self.counted.append(what.labels(*labels))

    def lease(self, action_id: str) -> Lease:
        """Start or restart an action's lease."""
        self.end_lease(action_id)
        self.live.leases[action_id] = lease = Lease(self.now.monotonic + self.rules.lease_s)
        return lease

    def end_lease(self, action_id: str) -> None:
        """Forget an action's lease, and the question sent when it expired."""
        self.live.leases.pop(action_id, None)
        self.live.requests.answered((Question.LEASE, action_id))

    # Room.

    def held_until(self, record: WorkloadRecord) -> str:
        """When the room of a workload that does not run will be free, as people read it."""
        until = self.live.absent.get(record.key, self.now.monotonic + self.rules.absent_hold_s)
        epoch_s = self.now.epoch_ms / 1000 + until - self.now.monotonic
        return f"{datetime.fromtimestamp(round(epoch_s), UTC):%H:%M:%S} UTC"

    def allocated(self, record: WorkloadRecord) -> Amount:
        """Room that a workload takes."""
        return allocated(record, self.ledger.active_rows(record.key))

    def reserved(self, node: NodeRecord) -> Amount:
        """The share of a node that is kept for the system."""
        return self.rules.reserved.of(node.total or Amount())

    def room(self, node: NodeRecord, trial: Mapping[str, Share] = _NO_TRIAL) -> NodeCapacity:
        """The node's current room. `trial` overrides the shares of some workloads."""
        total, reserved = node.total or Amount(), self.reserved(node)
        taken, unlimited = self.ledger.taken(node.node, trial)
        return NodeCapacity(
            node=node.node,
            total=total,
            allocated=taken,
            reserved=reserved,
            available=total.less(taken).less(reserved),
            unlimited=unlimited,
        )

    def available(self, name: str) -> Amount | None:
        """What is free on a node; None: its size is not known."""
        node = self.node(name)
        return None if node.total is None else self.room(node).available

    def unmeasured(self, node: str) -> tuple[str, ...]:
        """Unlimited containers whose use is not known, since their agent has not reported since our own start.

        A change of usage alone is not stored, so a new process has only old values.
        """
        return () if self.agent(node).spoke else self.ledger.taken(node)[1]

    # Reports from others.

    def credible(self, fence: Fence | None) -> Fence | None:
        """The fence, unless no desired state of ours can have raised it so high."""
        return fence if fence is not None and credible(fence.generation, self.now.epoch_ms) else None

    def newer(self, record: WorkloadRecord, stamp: Stamp) -> bool:
        """Whether an observation replaces what is known."""
        return stamp > record.stamp

    # Publishing.

    def say(self, message: Message) -> None:
        """Publish at the end of the turn."""
        self.out.append(message)

    def publish(self, record: WorkloadRecord) -> WorkloadRecord:
        """Publish a workload's `resources/state` now, with a new revision."""
        published = replace(record, revision=record.revision + 1)
        self.ledger.keep(published)
        self._published[record.key] = published
        self.say(published.view())
        return published

    def forget(self, key: Key) -> None:
        """Forget a workload; its generation stays remembered."""
        live = self.live
        for about in (live.absent, live.missing, live.retry_at, live.backoff, live.kept):
            about.pop(key, None)
        self.ledger.remove(key)

    def clear(self, key: Key) -> None:
        """Delete a workload's retained state."""
        self.live.cleared[key] = self.now.monotonic
        self.live.echoes.pop(key, None)
        self.out.append(Cleared(ResourceState, {"node": key[0], "workload_id": key[1]}))

    def finish(self) -> list[Output]:
        """Publish every state and capacity that changed in this turn."""
        for key, known in list(self.ledger.workloads.before.items()):
            record, before = self.ledger.workloads.get(key), self._published.get(key) or known
            if record is None or record.dormant:
                continue
            if before is None or before.dormant or before.shown != record.shown:
                self.publish(record)
        for node in sorted(self.ledger.touched):
            self.publish_capacity(node)
        return self.out

    def publish_capacity(self, name: str) -> None:
        """Publish a node's capacity, unless it is unchanged."""
        node = self.node(name)
        if node.total is None:
            return
        keys = sorted(key for key in self.ledger.active if key[0] == name)
        rows = (row for key in keys for row in self.ledger.active_rows(key))
        listed = tuple(islice((f"{row.workload} {row.action_id}" for row in rows), RESERVATIONS_LISTED))
        room = self.room(node).model_copy(update={"reservations": listed, "term": str(self.live.term)})
        if self.live.capacities.get(name) != room:
            self.live.capacities[name] = room
            self.say(room)
