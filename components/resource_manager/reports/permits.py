"""Grants each node one permit for instant raises, and replaces it when the node changes.

Nothing here is stored, because PolicyManager repeats its request. While PolicyManager is away, the permit is not
renewed, but its terms still follow the node.
"""

from collections.abc import Mapping
from itertools import islice
from typing import Final

from components.capacity.arithmetic import is_whole_node, kept_for_host, margin, usable
from components.capacity.processor_sets import is_bound
from components.resource_manager.holding import largest
from components.resource_manager.records import WorkloadRecord
from components.resource_manager.store.unit_of_work import UnitOfWork
from components.resource_manager.store.volatile import IssuedPermit, RequestedPermit, StatedLimits
from schemas.enums import Reason
from schemas.limits import ROOMS, Amount, Limits, amount_of, rooms
from schemas.messages.instant import (
    PERMITTED_MAX,
    InstantBounds,
    NodeLimits,
    Permit,
    PermitRequest,
    StartTerms,
)
from schemas.messages.resources import NodeCapacity

VALID_S: Final = 60.0
"""PolicyManager renews a permit four times within this time."""
MARGIN_STEP_MIB: Final = 16
MARGIN_STEP_CPU: Final = 50
"""The margin moves with each report. It is rounded down to these steps, so that the permit seldom changes."""
NODES_MAX: Final = 10_000
"""The statuses of at most this many nodes are kept."""
_ONLY_SIZE: Final = {"allocated": None, "pinned": None}


def on_request(work: UnitOfWork, request: PermitRequest) -> None:
    """Note a request. `review` answers it."""
    if request.node in work.ledger.nodes:
        work.live.permit_requests[request.node] = RequestedPermit(request, work.now.monotonic + VALID_S)


def on_limits(work: UnitOfWork, message: NodeLimits) -> None:
    """Note what an agent has decided about its limits. A retained message may arrive before its node is known."""
    if message.node in work.live.limits or len(work.live.limits) < NODES_MAX:
        work.live.limits[message.node] = StatedLimits(message.boot_id, message.by_workload())
        work.follow_spare(message.node)


def review(work: UnitOfWork) -> None:
    """Send the permits that were just requested, or that have changed. The capacities must be up to date."""
    changed = {*work.live.permit_requests.before, *work.live.capacities.before, *work.ledger.touched}
    # What the containers would give matters only while an action waits for it.
    changed.update(node for node in work.live.limits.before if _has_waiting_action(work, node))
    for node in sorted(changed):
        requested = work.live.permit_requests.get(node)
        capacity = work.live.capacities.get(node)
        if requested is not None and capacity is not None:
            _grant(work, requested, capacity)


def _has_waiting_action(work: UnitOfWork, node: str) -> bool:
    requested = work.live.permit_requests.get(node)
    return requested is not None and bool(requested.request.owed)


def _grant(work: UnitOfWork, requested: RequestedPermit, capacity: NodeCapacity) -> None:
    """Send a node its permit, unless that is the same as the last one."""
    node = capacity.node
    boot_id, seq = work.agent(node).counted
    if boot_id != work.node(node).boot_id:
        return  # the agent's containers are not known yet
    records = work.ledger.workloads_of(node)
    running = {record.name: record for record in records if record.running and record.key not in work.live.missing}
    terms = _terms(work, requested.request, capacity, running, boot_id)
    last = work.live.permits.get(node)
    if last is None:
        generation = work.now.epoch_ms
    elif terms != last.terms:
        generation = last.generation + 1
    else:
        generation = last.generation
    # The agent counts a container that has ended until a permit's `seq` shows that its end is known here.
    running_ids = frozenset(record.runtime_id for record in running.values())
    granted = IssuedPermit(terms, generation, requested.until, running_ids)
    if granted == last:
        return
    had_watcher = work.has_watcher(node)
    work.live.permits[node] = granted
    if had_watcher != work.has_watcher(node):
        work.publish_capacity(node)  # holds yield only to a watcher
    valid_ms = max(0, round(1000 * (requested.until - work.now.monotonic)))
    work.send(terms.model_copy(update={"generation": generation, "valid_ms": valid_ms, "seq": seq}))


def _terms(
    work: UnitOfWork,
    request: PermitRequest,
    capacity: NodeCapacity,
    running: Mapping[str, WorkloadRecord],
    boot_id: int,
) -> Permit:
    """Return a node's permit without its generation, its validity and its `seq`."""
    node = capacity.node
    pending = _pending_limits(work, request, capacity)
    action_waits = bool(pending.keys() & (request.owed or {}).keys())
    # The agent counts the containers that run. What is held for the others is left out of the ceiling.
    held = {
        record.name: _held_for(work, record, pending, action_waits=action_waits)
        for record in work.ledger.workloads_of(node)
        if record.name not in running and not record.dormant
    }
    ceiling = _ceiling(capacity)
    for_unlimited = capacity.grantable.less(kept_for_host(capacity)).less(ceiling)
    allowed, refused_memory = _judge_workloads(work, request, capacity, running)
    borrowers = {
        name: record.borrows_above for name, record in running.items() if record.borrows_above is not None
    }
    pending_of_running = ((name, limits) for name, limits in pending.items() if name in running)
    whole = {name: _of_whole_node(record, capacity) for name, record in running.items() if record.unlimited}
    unlimited = {name: limits for name, limits in whole.items() if not limits.empty}
    sets = tuple(part.model_copy(update=_ONLY_SIZE) for part in capacity.sets or () if is_bound(capacity, part))
    return Permit(
        node=node,
        boot_id=boot_id,
        generation=0,
        valid_ms=0,
        seq=0,
        ceiling=ceiling.less(sum(held.values(), Amount())),
        grantable=capacity.grantable,
        borrowers=borrowers,
        workloads=tuple(allowed),
        owed=dict(islice(pending_of_running, PERMITTED_MAX)) or None,
        starts=_start_terms(work, request, refused_memory),
        protection=request.protection,
        pinned=request.pinned,
        kept_for_host=kept_for_host(capacity).memory or None,
        for_peaks=_for_peaks(capacity) or None,
        for_queues=margin(capacity).cpu // MARGIN_STEP_CPU * MARGIN_STEP_CPU or None,
        host_margin=capacity.host_margin,
        held=largest(held),
        for_unlimited=None if for_unlimited == Amount() else for_unlimited,
        unlimited=unlimited or None,
        has_real_time=any(record.real_time_cpu for record in running.values()) or None,
        sets=sets or None,
    )


def _of_whole_node(record: WorkloadRecord, capacity: NodeCapacity) -> Limits:
    """Return the limits in force that stand for "unlimited". A real one stays until a rollback has lifted it."""
    names = []
    for name, limit in record.in_force.only(record.unlimited).numbers.items():
        kind = ROOMS[name]
        if is_whole_node(limit, kind.room(capacity.total), kind.room(capacity.reserved)):
            names.append(name)
    return record.in_force.only(names)


def _judge_workloads(
    work: UnitOfWork, request: PermitRequest, capacity: NodeCapacity, running: Mapping[str, WorkloadRecord]
) -> tuple[list[InstantBounds], set[str]]:
    """Return the bounds that are granted, and the names of the containers whose memory raises are refused."""
    allowed: list[InstantBounds] = []
    refused_memory: set[str] = set()
    # A ledger that replaces a lost one may not know every reservation yet.
    if work.ledger.replaces_lost:
        return allowed, refused_memory
    unsupported = work.node(capacity.node).unsupported
    node_max = {name: max(1, size) for name, size in rooms(usable(capacity)).items() if name not in unsupported}
    for asked in request.workloads:
        record = running.get(asked.workload_id)
        if record is None or record.runtime_id != asked.runtime_id:
            continue
        granted = _allowed(work, asked, record, node_max)
        if granted:
            allowed.append(granted)
        if asked.most.memory_limit and not (granted and granted.most.memory_limit):
            refused_memory.add(asked.workload_id)
    return allowed, refused_memory


def _ceiling(capacity: NodeCapacity) -> Amount:
    return (capacity.ceiling or capacity.grantable) + Amount(memory=_for_peaks(capacity))


def _for_peaks(capacity: NodeCapacity) -> int:
    """Return the margin of the containers without a limit. A memory peak cannot wait, so it may take that too."""
    unused = margin(capacity).less(kept_for_host(capacity)).memory
    return unused - unused % MARGIN_STEP_MIB


def _start_terms(work: UnitOfWork, request: PermitRequest, refused: set[str]) -> StartTerms | None:
    """Return the requested terms for new containers, which also exclude the workloads that were refused here."""
    if (
        request.starts is None
        or work.ledger.replaces_lost
        or "memory_limit" in work.node(request.node).unsupported
    ):
        return None
    excluded = tuple(sorted({*request.starts.excluded, *refused}))
    return request.starts.model_copy(update={"excluded": excluded}) if len(excluded) <= PERMITTED_MAX else None


def _pending_limits(work: UnitOfWork, request: PermitRequest, capacity: NodeCapacity) -> dict[str, Limits]:
    """Return the limits that are on their way, whose capacity the watcher must not give to others."""
    pending = {}
    spare = _spare(work, request.node) if request.owed else {}
    left = capacity.grantable + sum(spare.values(), Amount())
    for record in work.ledger.workloads_of(request.node):
        # An action waits for capacity. It counts only if the other workloads can make room for it.
        asked = (request.owed or {}).get(record.name)
        if asked is not None:
            more = amount_of(asked.only(ROOMS).numbers).less(work.allocated(record))
            own_spare = spare.get(record.name, Amount())
            free = left.less(capacity.allocated + own_spare)
            if more.less(free) == Amount():
                pending[record.name] = asked.only(ROOMS)
                # A workload cannot spare a resource of which it wants more.
                kept = Amount(cpu=own_spare.cpu if more.cpu else 0, memory=own_spare.memory if more.memory else 0)
                left = left.less(more + kept)
        # A memory raise is granted, but not in force yet.
        row = work.ledger.open_row(record.key)
        limit = record.in_force.memory_limit
        if row and limit and (row.target.memory_limit or 0) > limit:
            pending[record.name] = pending.get(record.name, Limits()).merged(row.target.only(["memory_limit"]))
        # A reconcile gives a new run its desired limits.
        if record.reconcile is not None:
            regained = _regained(work, record)
            if not regained.empty:
                pending[record.name] = regained.merged(pending.get(record.name, Limits()))
    return pending


def _spare(work: UnitOfWork, node: str) -> dict[str, Amount]:
    """Return what each workload would give to a manual action."""
    return {record.name: work.spare(record).for_manual for record in work.ledger.workloads_of(node)}


def _regained(work: UnitOfWork, record: WorkloadRecord) -> Limits:
    """Return the limits that a reconcile is giving to a new run, whose hold has ended with its start.

    Memory that may be reclaimed needs no reservation, because the watcher gives it at the moment of need.
    """
    if record.confirmed_start == record.start:
        return Limits()
    names = ["cpu_limit"] if work.policy(record).reclaim else ROOMS
    desired = record.desired_limits.only(names)
    present = record.in_force.numbers
    rises = {name for name, limit in desired.numbers.items() if limit > present.get(name, limit)}
    rises -= record.unlimited
    if record.borrows_above is not None:
        rises.discard("cpu_limit")
    return desired.only(rises)


def _held_for(
    work: UnitOfWork, stopped: WorkloadRecord, pending: dict[str, Limits], *, action_waits: bool
) -> Amount:
    """Return what the watcher must leave to a container that does not run."""
    hold = work.hold(stopped)
    kept = hold.keeps
    if action_waits:
        # The baselines yield to no waiting action, as far as the hold has them.
        baselines = amount_of({name: stopped.baseline(name) for name in ROOMS})
        not_held = baselines.less(hold.keeps + hold.yields)
        kept = kept.larger(baselines.less(not_held))
    return kept.larger(amount_of(pending.get(stopped.name, Limits()).numbers))


def _allowed(
    work: UnitOfWork, asked: InstantBounds, record: WorkloadRecord, node_max: Mapping[str, int]
) -> InstantBounds | None:
    """Return the part of a request that an ordinary action could get too, or None if nothing is left of it.

    `node_max` has the highest value of each limit that the node can change. Most requests are granted as they are.
    """
    if record.withheld and record.reason is not Reason.INSUFFICIENT_CPU:  # waiting for CPU must not cause a kill
        return None
    if record.reason is Reason.CONTESTED or record.is_untouchable:
        return None
    barred = {*record.unlimited, *(record.policy.frozen_limits if record.policy else ())}
    may_move_cpu = "cpu_limit" in node_max and "cpu_limit" not in barred and not record.withheld
    if record.borrows_above is not None or record.withheld:
        barred.add("cpu_limit")
    wanted = asked.most.numbers
    policy_max = work.policy(record).max
    maximum = {
        name: min(wanted[name], policy_max.number(name) or highest, highest)
        for name, highest in node_max.items()
        if name in wanted and name not in barred
    }
    changes = _raised_floors(work, asked, record)
    if maximum != asked.most.by_name:
        changes["most"] = Limits.model_validate(maximum)
    if "memory_limit" in barred or "memory_limit" not in node_max:
        changes["memory"] = None
    if asked.cpu:
        borrows_without_range = record.borrows_above is not None and not asked.cpu.most_borrowed
        if not may_move_cpu or borrows_without_range:
            changes |= {"cpu": None, "least_cpu": None}
    granted = asked.model_copy(update=changes) if changes else asked
    return granted if maximum or granted.cpu or granted.memory else None


def _raised_floors(work: UnitOfWork, asked: InstantBounds, record: WorkloadRecord) -> dict[str, object]:
    """Return new values for the fields of a request whose floors are too low.

    PolicyManager may not know of a new baseline or floor yet, or of an action that is about to set one.
    """
    changes: dict[str, object] = {}
    if asked.memory and asked.memory.floor:
        row = work.ledger.open_row(record.key)
        coming = (row and row.target.memory_limit) or 0
        floor = max(record.baseline("memory_limit"), record.floor("memory_limit"), coming)
        if floor > asked.memory.floor:
            changes["memory"] = asked.memory.model_copy(update={"floor": floor})
    if asked.least_cpu:
        owners_cpu = _owners_cpu(work, record)
        if owners_cpu > asked.least_cpu:
            changes["least_cpu"] = owners_cpu
    return changes


def _owners_cpu(work: UnitOfWork, record: WorkloadRecord) -> int:
    """Return the CPU limit that the owner has set or is setting. PolicyManager may still take it for a raise."""
    baseline = (record.baselines or {}).get("cpu_limit")
    row = work.ledger.open_row(record.key)
    # A policy's baseline may be lower, but it counts only from the first raise on, and never for a manual limit.
    is_owners = baseline is not None and (baseline.manual or record.desired_limits.cpu_limit is None)
    coming = row.target.cpu_limit if row and row.manual else None
    return max(baseline.value if baseline and is_owners else 0, coming or 0)
