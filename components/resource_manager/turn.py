"""What each step works with. A `Turn` has the ledger, the time, the rules, and the messages to send at its end.

`Live` is what only this process knows. None of it is stored: after a restart leases and holds begin again.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import islice
from types import MappingProxyType
from typing import Final

from prometheus_client import Counter

from components.common.component import Instant, Output
from components.common.metrics import counter
from components.common.presence import away
from components.common.repeater import Repeater
from components.common.settings import ResourceManagerSettings, Settings
from components.resource_manager.ledger import Ledger, Table, Tally
from components.resource_manager.records import (
    NEVER,
    Key,
    NodeRecord,
    Stamp,
    SyncEvent,
    WorkloadRecord,
    replace,
    transition,
)
from components.resource_manager.room import Share, allocated, overcommitted
from schemas.codec import Cleared
from schemas.enums import Reason, ReconcileCause
from schemas.limits import Amount, Limits
from schemas.message import Message, Reply
from schemas.operations import ComponentStatus
from schemas.resources import Fence, NodeCapacity, ResourceState, credible

_NO_CAUSE: Final = frozenset({SyncEvent.CONFIRMED, SyncEvent.RECORDED, SyncEvent.RELEASED, SyncEvent.REAPPEARED})
"""These events clear the reason and message of an earlier failure."""
_NO_TRIAL: Final[Mapping[str, Share]] = MappingProxyType({})
RESERVATIONS_LISTED: Final = 32
"""The most reservations listed for a node. Each workload has at most one action under way."""
ADOPTED: Final = "ADOPTED"
"""A drift label besides the reconcile causes: somebody else's change was adopted."""
DRIFT_CAUSES: Final = (*ReconcileCause, ADOPTED)


class Query(StrEnum):
    """Why an agent is asked what is in force. The id of the request begins with this."""

    ALL = "all"
    """The agent or ResourceManager has started."""
    LEASE = "lease"
    """The lease of a recorded action has ended. The answer is about one container."""
    SILENT = "silent"
    """The agent has not reported for some time."""

    def is_answered_by(self, reply: Reply) -> bool:
        """Whether the reply answers a question of this kind."""
        return reply.in_reply_to.startswith(f"{self}:")


@dataclass(frozen=True)
class Heartbeat:
    """When an agent last sent a new report, and the question sent to it since."""

    at: float
    stamp: Stamp = NEVER
    queried_at: float | None = None
    question: str = ""
    """The id of that question."""


@dataclass(frozen=True)
class Agent:
    """What this process knows of the agent of a node."""

    presence: ComponentStatus | None = None
    coming_until: float = 0.0
    """The deadline for a newly connected agent to report its node's size and containers."""
    has_reported: bool = False
    """Whether the agent has reported its containers since this process started."""
    counted: Stamp = NEVER
    """Its latest complete snapshot that was counted."""
    heartbeat: Heartbeat | None = None
    silent: bool = False
    """The agent is connected, but neither reports nor answers."""
    notice: str = ""
    """What has ended because another machine took the node's name. People see it until `notice_until`."""
    notice_until: float = -math.inf

    @property
    def away(self) -> bool:
        """Whether the agent is known to be away. An agent not heard since our own start counts as present."""
        return self.presence is not None and away(self.presence)

    @property
    def here(self) -> bool:
        """Whether the agent is known to be connected."""
        return self.presence is not None and not self.away

    @property
    def reachable(self) -> bool:
        """Whether commands have a chance to arrive.

        The ledger knows the containers of an agent that has not reported yet. Refusing the requests that came
        while ResourceManager was down would make each of its restarts visible to users.
        """
        return not (self.silent or self.away)


@dataclass(frozen=True)
class Lease:
    """How long an action may hold room; once it is over, how long its agent may take to say what is in force."""

    until: float
    queried: bool = False


@dataclass(frozen=True)
class Contest:
    """Limits that another party changed and we corrected. The other party may have changed them again."""

    start: tuple[str, int]
    """The container's start; see `WorkloadRecord.start`."""
    names: frozenset[str] = frozenset()
    times: int = 0
    """How many times in a row the limits were corrected. `at` is the time of the last correction."""
    at: float = 0.0
    seen: Limits | None = None
    """The limits that the other party put in force; None: it has not changed them again."""
    changed_at: float = 0.0
    known: str = ""
    """How the other party's change was detected, in words."""


@dataclass(frozen=True)
class KeptRoom:
    """Room that goes to one action as soon as it is free."""

    action_id: str
    lacks: Amount
    until: float


@dataclass(frozen=True)
class Echo:
    """What came back to us of a workload's retained state."""

    revision: int = 0
    """The highest one on this connection."""
    overwritten: bool = False
    restate_at: float = 0.0
    """The earliest time at which an overwritten state may be published again."""


@dataclass
class Live:
    """Presence, deadlines on this process's own clock, open requests, and counters."""

    started: float
    """When this process was first connected to the bus."""
    term: int = 0
    """Keeps a late RECORD from starting an action whose refusal could not be stored.

    A RECORD that does not wait for its grant names the term, and holds only in that one. The term begins at the
    start's epoch µs, and grows with each such refusal.
    """
    requests: Repeater = field(default_factory=Repeater)
    agents: Table[str, Agent] = field(default_factory=Table)
    capacities: Table[str, NodeCapacity] = field(default_factory=Table)
    """The last published capacity of each node."""
    leases: Table[str, Lease] = field(default_factory=Table)
    kept: Table[Key, KeptRoom] = field(default_factory=Table)
    """The workloads that get freed room first."""
    absent: Table[Key, float] = field(default_factory=Table)
    """Until when an absent or stopped workload is held."""
    missing: Tally[Key] = field(default_factory=Tally)
    """Complete snapshots in a row without the workload."""
    retry_at: Table[Key, float] = field(default_factory=Table)
    backoff: Tally[Key] = field(default_factory=Tally)
    contests: Table[Key, Contest] = field(default_factory=Table)
    cleared: Table[Key, float] = field(default_factory=Table)
    """When we last deleted a retained state."""
    echoes: Table[Key, Echo] = field(default_factory=Table)
    claims: Table[Key, ResourceState] = field(default_factory=Table)
    """Newer states than ours that came soon after the start: a fence may yet prove them."""

    def __post_init__(self) -> None:
        text = "Times that limits in force were found to differ from those desired"
        self.drifts = counter("piriscale_drift", text, "node", "cause")
        self.reconciles = counter("piriscale_reconcile_attempts", "Reconciles that ended, by verdict", "result")
        text = "Retained states that somebody else wrote, published again from the ledger"
        self.overwrites = counter("piriscale_states_overwritten", text, "node")

    def forget_node(self, node: str) -> None:
        """Forget a node, and end its series."""
        self.agents.pop(node, None)
        self.capacities.pop(node, None)
        self.requests.answered((Query.ALL, node))
        for counted, labels in ((self.overwrites, [node]), *((self.drifts, [node, one]) for one in DRIFT_CAUSES)):
            counted.labels(*labels)  # only a series that exists can be removed
            counted.remove(*labels)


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

    def save(self, record: WorkloadRecord, event: SyncEvent | None = None) -> WorkloadRecord:
        """Save a changed workload. An event changes its synchronization state."""
        if event is not None:
            state = transition(record.sync_state, event)
            since = record.since if state is record.sync_state else self.now.epoch_ms
            record = replace(record, sync_state=state, since=since)
        if event in _NO_CAUSE:
            record = replace(record, reason=None, message=None)
        self.ledger.save(record)
        return record

    def fail(self, record: WorkloadRecord, reason: Reason, message: str) -> WorkloadRecord:
        """Mark a workload FAILED for a reason."""
        return self.save(replace(record, reason=reason, message=message), SyncEvent.FAILED)

    def count(self, what: Counter, *labels: str) -> None:
        """Count something for Prometheus."""
        self.counted.append(what.labels(*labels))

    # Room.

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
        allocatable = overcommitted(total, self.rules.overcommit).less(reserved)
        return NodeCapacity(
            node=node.node,
            total=total,
            allocated=taken,
            reserved=reserved,
            available=allocatable.less(taken),
            allocatable=allocatable,
            unlimited=unlimited,
        )

    def available(self, name: str) -> Amount | None:
        """What is free on a node; None: its size is not known."""
        node = self.node(name)
        return None if node.total is None else self.room(node).available

    # Reports from others.

    def credible(self, fence: Fence | None) -> Fence | None:
        """The fence, unless no desired state of ours can have raised it so high."""
        return fence if fence is not None and credible(fence.generation, self.now.epoch_ms) else None

    def newer(self, record: WorkloadRecord, stamp: Stamp) -> bool:
        """Whether an observation replaces what is known."""
        return stamp > record.stamp

    # Publishing.

    def send(self, message: Message) -> None:
        """Publish at the end of the turn."""
        self.out.append(message)

    def publish(self, record: WorkloadRecord) -> WorkloadRecord:
        """Publish a workload's `resources/state` now, with a new revision."""
        published = replace(record, revision=record.revision + 1)
        self.ledger.save(published)
        self._published[record.key] = published
        self.send(published.view())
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
            self.send(room)
