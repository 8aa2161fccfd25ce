"""A unit of work is the context of one handler. Its changes are stored and published together, or not at all."""

import math
from collections.abc import Mapping
from functools import partial
from itertools import islice
from typing import Final

from prometheus_client import Counter

from components.capacity.arithmetic import allocatable, kept_for_host
from components.config.labels.merging import policy_for, thresholds_for
from components.config.ranking import Rank, is_declared_service
from components.config.settings import PolicySettings, ResourceManagerSettings, Settings
from components.resource_manager.capacity import Share, allocated, greedy, limits_together
from components.resource_manager.ceiling import Allowance, with_host
from components.resource_manager.holding import Hold, hold_of, largest
from components.resource_manager.pinning import shared_part, with_sets
from components.resource_manager.records import (
    Key,
    NodeRecord,
    Stamp,
    SyncEvent,
    WorkloadRecord,
    replace,
    transition,
)
from components.resource_manager.spare import Spare, spare_of_running, spare_of_stopped
from components.resource_manager.store.ledger import NO_TRIAL, Ledger
from components.resource_manager.store.volatile import Agent, CachedPolicy, Live
from components.runtime.component import Instant, Output
from schemas.codec import Cleared
from schemas.enums import Reason
from schemas.limits import SCALED, Amount, Limits, rooms
from schemas.message import TEXT_MAX, Message
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.operations import Notice
from schemas.messages.resources import Fence, NodeCapacity, ResourceState, credible, reservation_of
from schemas.topics import Role

_NO_CAUSE: Final = frozenset({SyncEvent.CONFIRMED, SyncEvent.RECORDED, SyncEvent.RELEASED, SyncEvent.REAPPEARED})
"""These events clear the reason and message of an earlier failure."""
PERMIT_ASKED_S: Final = 2.0
"""A running PolicyManager asks a new ResourceManager for its permits within this time."""
RESERVATIONS_LISTED: Final = 32
"""At most this many reservations are listed for a node. Each workload has at most one action under way."""


def _wants_cpu(plan: WorkloadDemand | None) -> tuple[bool, int]:
    """Return whether a plan asks for more CPU after a miss, and how much it needs above its baseline now."""
    if plan is None or plan.observe:
        return False, 0
    baseline = plan.baseline.cpu_limit or 0
    need = (plan.need and plan.need.cpu_limit) or 0
    if plan.used_cpu:
        need = min(need, plan.used_cpu)
    asks_for_more = bool(plan.missed) and (plan.demand.cpu_limit or 0) > baseline
    return asks_for_more, max(0, need - baseline)


def _preallocated(plan: WorkloadDemand | None) -> Amount:
    return (plan and plan.preallocated) or Amount()


class UnitOfWork:
    """Everything that one handler needs. `finish` adds the messages that its changes cause."""

    def __init__(self, ledger: Ledger, live: Live, settings: Settings, now: Instant) -> None:
        self.ledger = ledger
        self.live = live
        self.settings = settings
        self.now = now
        self.out: list[Output] = []
        self.ended: dict[Key, None] = {}
        """The workloads whose action or reconcile has ended. What was observed meanwhile can be judged now."""
        self.new_nodes: set[str] = set()
        """Nodes whose containers this ledger sees for the first time."""
        self.counted: list[Counter] = []
        """Counters that rise by one if the unit of work succeeds."""
        self.notices: list[Notice] = []
        """The notices that are stored, logged and published if the unit of work succeeds."""
        self._published: dict[Key, WorkloadRecord] = {}

    @property
    def rules(self) -> ResourceManagerSettings:
        """The section [resource_manager] of the configuration."""
        return self.settings.resource_manager

    def node(self, name: str) -> NodeRecord:
        """Return the record of a node. It is empty for an unknown node."""
        return self.ledger.nodes.get(name) or NodeRecord(name)

    def agent(self, node: str) -> Agent:
        """Return what is known of a node's agent."""
        return self.live.agents.get(node) or Agent()

    def policy(self, record: WorkloadRecord) -> PolicySettings:
        """Return a workload's policy."""
        return self._cached_policy(record).policy

    def _cached_policy(self, record: WorkloadRecord) -> CachedPolicy:
        """Return a workload's policy and rank. They are looked up again only if its labels or the mode change."""
        cached = self.live.policies.get(record.key)
        if cached is not None and (cached.mode, cached.labels) == (self.settings.mode, record.policy):
            return cached
        policy = policy_for(self.settings, record.name, record.policy)
        is_service = is_declared_service(self.settings, record.name, record.policy)
        is_protected = record.is_untouchable
        is_watched = thresholds_for(self.settings, record.name, record.policy) is not None
        rank = Rank(
            policy.priority, is_service, is_protected, has_priority=policy.has_priority, is_watched=is_watched
        )
        cached = CachedPolicy(self.settings.mode, record.policy, policy, rank)
        self.live.policies[record.key] = cached
        return cached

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

    def desiring(self, record: WorkloadRecord, limits: Limits) -> WorkloadRecord:
        """Return the record in which these limits are desired too, under a new generation. It is not saved yet."""
        desired = record.desired_limits.merged(limits)
        generation = self.ledger.next_generation(record)
        unlimited = record.unlimited.difference(limits.by_name)
        before = record.highest_desired or record.desired_limits.only(SCALED)
        highest = before.merged(limits.only(SCALED).at_least(before))
        return replace(
            record, desired=desired, highest_desired=highest, generation=generation, unlimited=unlimited, attempt=0
        )

    def fail(self, record: WorkloadRecord, reason: Reason, message: str) -> WorkloadRecord:
        """Mark a workload FAILED for a reason."""
        return self.save(replace(record, reason=reason, message=message), SyncEvent.FAILED)

    def notice(self, node: str, workload: str | None, text: str) -> None:
        """Report a change that is not an action to the log and the history."""
        about = {"node": node, "workload_id": workload, "message": text[:TEXT_MAX]}
        self.notices.append(Notice(component=Role.RESOURCE_MANAGER, at=self.now.epoch_ms, **about))

    def count(self, what: Counter, *labels: str) -> None:
        """Count something for Prometheus."""
        self.counted.append(what.labels(*labels))

    # Capacity.

    def allocated(self, record: WorkloadRecord) -> Amount:
        """Return the capacity that a workload takes."""
        return allocated(record, self.ledger.active_rows(record.key))

    def reserved(self, node: NodeRecord) -> Amount:
        """Return the share of a node that is kept for the system, which does not run on isolated processors."""
        return self.rules.reserved.of(shared_part(node).total or Amount())

    def shares(self, node: str, trial: Mapping[str, Share] = NO_TRIAL) -> Mapping[str, Share]:
        """Return what each workload of a node takes. `trial` overrides the shares of some."""
        return self.ledger.shares(node, trial, partial(self._rank, node))

    def _rank(self, node: str, name: str) -> Rank:
        cached = self._cached_policy(self.ledger.workloads[node, name])
        is_late, needs_cpu = _wants_cpu(self.live.plans.get((node, name)))
        is_greedy = name in self.live.greedy.get(node, ())
        return cached.rank._replace(is_greedy=is_greedy, is_late=is_late, needs_cpu=needs_cpu)

    def note_plan(self, key: Key, plan: WorkloadDemand | None) -> None:
        """Keep or drop PolicyManager's plan. The usage of containers without a limit may yield to its demand."""
        before = self.live.plans.pop(key, None)
        if plan is not None and key in self.ledger.workloads:
            self.live.plans[key] = plan
        if _wants_cpu(before) != _wants_cpu(plan):
            self.publish_capacity(key[0])
        elif _preallocated(before) != _preallocated(plan):
            self.follow_spare(key[0])

    def capacity(self, node: NodeRecord, trial: Mapping[str, Share] = NO_TRIAL) -> NodeCapacity:
        """Return the node's current capacity. `trial` overrides the shares of some workloads."""
        total = node.total or Amount()
        reserved = self.reserved(node)
        taken, unlimited = self.ledger.taken(node.node, trial, partial(self._rank, node.node))
        grantable = allocatable(total, reserved, vars(self.rules.overcommit))
        return NodeCapacity(
            node=node.node,
            total=total,
            allocated=taken,
            reserved=reserved,
            available=grantable.less(taken),
            allocatable=grantable,
            unlimited=unlimited,
            processors=node.processors,
        )

    def capacity_with_ceiling(self, node: NodeRecord) -> NodeCapacity:
        """Return the node's current capacity, after bringing its ceiling up to date."""
        known = self.live.greedy.get(node.node, frozenset())
        unranked = self.ledger.shares(node.node, {})
        usable = (node.total or Amount()).less(self.reserved(node))
        self.live.greedy[node.node] = greedy(unranked, known, usable.cpu, self.agent(node.node).needy)
        room = with_host(self.capacity(node), node.host, self.rules)
        # What is allocated beyond the limits is the usage of the containers that count by their usage.
        by_usage = frozenset(name for name, part in unranked.items() if part.limits is not None)
        usage = Amount()
        if by_usage:
            usage = room.allocated.less(limits_together(self.ledger.by_node[node.node].values()))
        before = self.live.allowances.get(node.node) or Allowance()
        shares = self.shares(node.node) if room.unlimited else {}
        records = self.ledger.workloads_of(node.node) if shares else ()
        borrowers = {record.name for record in records if record.borrows_above is not None}
        cpu_users = frozenset(name for name, part in shares.items() if part.cpu_by_use) - borrowers
        allowance = before.following(usage, by_usage, room.total, self.now.monotonic, cpu_users)
        self.live.allowances[node.node] = allowance
        ceiling = room.grantable.less(kept_for_host(room)).less(allowance.amount)
        more = {"ceiling": ceiling, "unlimited_usage": usage if by_usage else None}
        return self.with_holds(room).model_copy(update=more)

    def with_holds(self, room: NodeCapacity) -> NodeCapacity:
        """Add to a capacity what is held for containers that do not run, and what those holds yield."""
        node = self.node(room.node)
        records = self.ledger.workloads_of(room.node)
        absent = [(record, self.hold(record)) for record in records if not (record.running or record.dormant)]
        if not absent:
            return room
        # Pods cap what their members take, so both amounts are found by counting the whole node without them.
        all_ended = {record.name: Share() for record, _ in absent}
        all_yielded = {
            record.name: Share([*rooms(hold.keeps).values()], parents=record.parents) for record, hold in absent
        }
        held = room.allocated.less(self.capacity(node, all_ended).allocated)
        yielded = room.allocated.less(self.capacity(node, all_yielded).allocated)
        # The watcher goes on while this process restarts, and PolicyManager then asks for its permit again.
        is_watched = self.has_watcher(room.node) or self.now.monotonic < self.live.started + PERMIT_ASKED_S
        yielding = largest({record.name: hold.yields for record, hold in absent}) if is_watched else None
        changes: dict[str, object] = {"yielding": yielding}
        if held != Amount():
            changes["held"] = held
        if yielded != Amount():
            changes["held_for_absent"] = yielded
        return room.model_copy(update=changes)

    def hold(self, record: WorkloadRecord) -> Hold:
        """Return what a container keeps and yields while it does not run."""
        left_s = self.live.absent.get(record.key, math.inf) - self.now.monotonic
        rows = self.ledger.active_rows(record.key)
        reclaim = self.policy(record).reclaim
        return hold_of(record, rows, reclaim=reclaim, absent_s=self.rules.absent_hold_s - left_s)

    def spare(self, record: WorkloadRecord) -> Spare:
        """Return what a workload would give up."""
        allocated = self.allocated(record)
        preallocated = _preallocated(self.live.plans.get(record.key))
        if not record.running:
            return spare_of_stopped(record, allocated, preallocated, reclaim=self.policy(record).reclaim)
        stated = self.live.limits.get(record.node)
        is_of_this_boot = stated is not None and stated.boot_id == self.node(record.node).boot_id
        return spare_of_running(
            record, allocated, preallocated, stated.statuses if stated and is_of_this_boot else {}
        )

    def room_for_starts(self, room: NodeCapacity) -> Amount | None:
        """Return what the raises of a node's stopped containers can get, or None if all its containers run.

        No permit names such a container, so its agent cannot be asked. But it has said what the others would give.
        """
        records = [record for record in self.ledger.workloads_of(room.node) if not record.dormant]
        if all(record.running for record in records):
            return None
        spare = (self.spare(record).for_start for record in records if record.running)
        given = sum((*spare, *(room.yielding or {}).values()), Amount())
        return (room.grantable + given).less(room.allocated + kept_for_host(room))

    def has_watcher(self, node: str) -> bool:
        """Return whether a node's last permit allows any instant change."""
        permit = self.live.permits.get(node)
        return permit is not None and bool(permit.terms.workloads or permit.terms.starts)

    def lent_cpu(self, node: str) -> int:
        """Return the CPU of a node's holds that running workloads may have without ending them."""
        yielded = self.with_holds(self.capacity(self.node(node))).held_for_absent
        return yielded.cpu if yielded else 0

    def available(self, name: str) -> Amount | None:
        """Return what is free on a node, or None if its size is not known."""
        node = self.node(name)
        return None if node.total is None else self.capacity(node).available

    # Reports from others.

    def credible(self, fence: Fence | None) -> Fence | None:
        """Return an agent's fence, or None if its generation is higher than any that we could have issued."""
        return fence if fence is not None and credible(fence.generation, self.now.epoch_ms) else None

    def is_newer(self, record: WorkloadRecord, stamp: Stamp) -> bool:
        """Return whether an observation is newer than the record's."""
        return stamp > record.stamp

    # Publishing.

    def send(self, message: Message) -> None:
        """Publish a message at the end of the unit of work."""
        self.out.append(message)

    def publish(self, record: WorkloadRecord) -> WorkloadRecord:
        """Publish a workload's `resources/state` now, with a new revision."""
        published = replace(record, revision=record.revision + 1)
        self.ledger.save(published)
        self._published[record.key] = published
        self.send(published.view())
        return published

    def forget(self, key: Key) -> None:
        """Forget a workload, except for its generation."""
        live = self.live
        for table in (
            live.absent,
            live.missing,
            live.retry_at,
            live.backoff,
            live.kept,
            live.lasted,
            live.unreported,
            live.carries_over,
            live.plans,
            live.policies,
            live.settled,
        ):
            table.pop(key, None)
        self.ledger.remove(key)

    def clear(self, key: Key) -> None:
        """Delete a workload's retained state."""
        self.live.cleared[key] = self.now.monotonic
        self.live.echoes.pop(key, None)
        self.out.append(Cleared(ResourceState, {"node": key[0], "workload_id": key[1]}))

    def finish(self) -> list[Output]:
        """Publish every state and capacity that changed in this unit of work."""
        for key in list(self.ledger.changed):
            record = self.ledger.workloads.get(key)
            before = self._published.get(key) or self.ledger.workloads.before[key]
            if record is None or record.dormant:
                continue
            if before is None or before.dormant or before.published_fields != record.published_fields:
                self.publish(record)
        for node in sorted(self.ledger.touched):
            self.publish_capacity(node)
        return self.out

    def follow_spare(self, name: str) -> None:
        """Publish a node's capacity again if that depends on what its workloads would give up."""
        published = self.live.capacities.get(name)
        if published is not None and published.for_starts is not None:
            self.publish_capacity(name)

    def publish_capacity(self, name: str) -> None:
        """Publish a node's capacity, unless it is unchanged."""
        node = self.node(name)
        if node.total is None:
            return
        keys = sorted(key for key in self.ledger.active if key[0] == name)
        rows = (*self.ledger.active_rows(key) for key in keys)
        listed = tuple(islice((reservation_of(row.workload, row.action_id) for row in rows), RESERVATIONS_LISTED))
        room = with_sets(self.capacity_with_ceiling(node), self.ledger.workloads_of(name), self.shares(name))
        more = {"for_starts": self.room_for_starts(room), "reservations": listed, "term": str(self.live.term)}
        room = room.model_copy(update=more)
        if self.live.capacities.get(name) != room:
            self.live.capacities[name] = room
            self.send(room)
