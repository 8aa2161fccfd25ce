"""One turn of ResourceManager: what is known, the time, the rules in force, and what is to be said at its end."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import islice
from types import MappingProxyType
from typing import Final

from components.common.component import Instant, Output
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
from components.resource_manager.room import Share, allocated
from schemas.codec import Cleared
from schemas.enums import Reason
from schemas.limits import Amount, Limits
from schemas.message import Message
from schemas.operations import ComponentStatus
from schemas.resources import Fence, NodeCapacity, ResourceState, credible

_NO_CAUSE: Final = frozenset({SyncEvent.CONFIRMED, SyncEvent.RECORDED, SyncEvent.RELEASED, SyncEvent.REAPPEARED})
"""After these nothing is left of the cause of an earlier failure."""
_NO_TRIAL: Final[Mapping[str, Share]] = MappingProxyType({})
RESERVATIONS_TOLD: Final = 32
"""Of a node; there is one action under way for each workload."""


@dataclass(frozen=True)
class Heartbeat:
    """When an agent last told something new of what is in force, and what it was asked since."""

    at: float
    stamp: Stamp = NEVER
    asked_at: float | None = None
    question: str = ""
    """Its id."""


@dataclass(frozen=True)
class Agent:
    """What this process heard of the agent of a node."""

    presence: ComponentStatus | None = None
    coming_until: float = 0.0
    """How long it may take to tell what its node is and what runs there, after it has connected."""
    spoke: bool = False
    """Whether it told what runs since our own start."""
    counted: Stamp = NEVER
    """Its latest complete snapshot that was counted."""
    heartbeat: Heartbeat | None = None
    silent: bool = False
    """Connected, but it neither tells what is in force nor answers."""

    @property
    def away(self) -> bool:
        """Whether it is known to be away. One that has not spoken since our own start counts as there."""
        return self.presence is not None and away(self.presence)

    @property
    def here(self) -> bool:
        """Whether it is known to be connected."""
        return self.presence is not None and not self.away

    @property
    def reachable(self) -> bool:
        """Whether commands have a chance to arrive.

        The ledger knows the containers of an agent that has not spoken yet. To refuse what was asked while we
        were away would make every restart of ours visible to users.
        """
        return not (self.silent or self.away)


@dataclass(frozen=True)
class Lease:
    """How long an action may hold room; once it is over, how long its agent may take to say what is in force."""

    until: float
    asked: bool = False


@dataclass(frozen=True)
class Contest:
    """Limits that somebody else changed, we corrected, and the other may have changed again."""

    start: tuple[str, int]
    """Of the container; see `WorkloadRecord.start`."""
    names: frozenset[str] = frozenset()
    times: int = 0
    """How often in a row they were corrected, and `at` what time last."""
    at: float = 0.0
    seen: Limits | None = None
    """What the other has put in force; None: it has not changed them again."""
    changed_at: float = 0.0
    known: str = ""
    """What is known of the other."""


@dataclass(frozen=True)
class Kept:
    """Room that goes to one action as soon as it is free."""

    action_id: str
    lacks: Amount
    until: float


@dataclass
class Live:
    """What only this process knows: presence, deadlines on its own clock, requests out, counters.

    Nothing here must survive: after a restart leases and holds run anew from the start, as the protocol says.
    """

    started: float
    """When it was first connected to the bus."""
    term: int = 0
    """Grows with each request that was refused without a trace on disk. It begins at the start's epoch µs."""
    repeater: Repeater = field(default_factory=Repeater)
    agents: Table[str, Agent] = field(default_factory=Table)
    moved: Table[str, tuple[float, str]] = field(default_factory=Table)
    """Nodes that became other machines: when, and what is to be told of it."""
    capacities: Table[str, NodeCapacity] = field(default_factory=Table)
    """What was last said of each node."""
    leases: Table[str, Lease] = field(default_factory=Table)
    kept: Table[Key, Kept] = field(default_factory=Table)
    """By workload: what comes free goes to it first."""
    absent: Table[Key, float] = field(default_factory=Table)
    """Until when an absent or stopped workload is held."""
    missing: Tally[Key] = field(default_factory=Tally)
    """Complete snapshots in a row without the workload."""
    retry_at: Table[Key, float] = field(default_factory=Table)
    backoff: Tally[Key] = field(default_factory=Tally)
    contests: Table[Key, Contest] = field(default_factory=Table)
    cleared: Table[Key, float] = field(default_factory=Table)
    """When we last deleted a retained state."""
    echoed: Table[Key, int] = field(default_factory=Table)
    """The highest revision of each state that came back to us on this connection."""
    untrue: Table[Key, bool] = field(default_factory=Table)
    """States that somebody else has overwritten."""
    restated: Table[Key, float] = field(default_factory=Table)
    """From when on a state may be said again over another's word."""
    claims: Table[Key, ResourceState] = field(default_factory=Table)
    """Newer states than ours that came soon after the start: a fence may yet prove them."""
    counts: Tally[tuple[str, ...]] = field(default_factory=Tally)
    """For Prometheus: by metric and its labels."""


class Turn:
    """Everything that one handler needs. `finish` adds what follows from its changes."""

    def __init__(self, ledger: Ledger, live: Live, settings: Settings, now: Instant) -> None:
        self.ledger = ledger
        self.live = live
        self.settings = settings
        self.now = now
        self.out: list[Output] = []
        self.ended: dict[Key, None] = {}
        """Workloads for which something under way has ended: what was seen meanwhile can be judged now."""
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

    def lease(self, action_id: str) -> Lease:
        """Let an action's lease begin, or begin anew."""
        self.end_lease(action_id)
        self.live.leases[action_id] = lease = Lease(self.now.monotonic + self.rules.lease_s)
        return lease

    def end_lease(self, action_id: str) -> None:
        """Forget an action's lease, and what was asked when it ended."""
        self.live.leases.pop(action_id, None)
        self.live.repeater.answered(("lease", action_id))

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
        """The node's room as it is now; or if some workloads took what `trial` says."""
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
        """Unlimited containers whose use is not known, since their agent has not spoken since our own start.

        Use is not written down, so a new process knows an old one.
        """
        return () if self.agent(node).spoke else self.ledger.taken(node)[1]

    # What others say.

    def credible(self, fence: Fence | None) -> Fence | None:
        """The fence, unless no desired state of ours can have raised it so high."""
        return fence if fence is not None and credible(fence.generation, self.now.epoch_ms) else None

    def newer(self, record: WorkloadRecord, stamp: Stamp) -> bool:
        """Whether an observation replaces what is known."""
        return stamp > record.stamp

    # Saying.

    def say(self, message: Message) -> None:
        """Publish at the end of the turn."""
        self.out.append(message)

    def publish(self, record: WorkloadRecord) -> WorkloadRecord:
        """Publish a workload's state now, with a new revision."""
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
        for about in (self.live.echoed, self.live.untrue, self.live.restated):
            about.pop(key, None)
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
            self.tell_room(node)
        return self.out

    def tell_room(self, name: str) -> None:
        """Publish a node's capacity, unless that was said last."""
        node = self.node(name)
        if node.total is None:
            return
        keys = sorted(key for key in self.ledger.active if key[0] == name)
        rows = (row for key in keys for row in self.ledger.active_rows(key))
        told = tuple(islice((f"{row.workload} {row.action_id}" for row in rows), RESERVATIONS_TOLD))
        room = self.room(node).model_copy(update={"reservations": told, "term": str(self.live.term)})
        if self.live.capacities.get(name) != room:
            self.live.capacities[name] = room
            self.say(room)
