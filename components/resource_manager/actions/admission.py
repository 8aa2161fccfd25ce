"""Decides whether limits may be granted, and reserves capacity for those that are.

A granted validation with `reserve` is the reservation, made in the same transaction. The same attempt of an action
gets the same answer.
"""

import math
from datetime import UTC, datetime
from functools import partial
from typing import Final

from components.capacity.arithmetic import is_overcommitted, without_holds
from components.capacity.room import HOLDERS_NAMED
from components.resource_manager.capacity import Share, allocated, share, shortfall, why_refused
from components.resource_manager.completion import end_reconcile, free_reservation, start_lease
from components.resource_manager.floors import why_no_floor
from components.resource_manager.ownership.creation import why_creation_unknown
from components.resource_manager.pinning import parts_for
from components.resource_manager.records import (
    ActionRow,
    Granted,
    Result,
    Stage,
    WorkloadRecord,
    failed,
    replace,
    verdict_of,
)
from components.resource_manager.store.unit_of_work import UnitOfWork
from components.resource_manager.store.volatile import KeptCapacity
from components.runtime.component import Refusal
from components.wording.limits import overcommit_remedy
from schemas.enums import Reason
from schemas.kinds import Kind
from schemas.limits import SETTINGS, SHORTAGES, Amount, Limits, amount_of, mismatches
from schemas.messages.node import why_unsupported
from schemas.messages.resources import ValidateReply, ValidateRequest
from schemas.topics import Role

CAPACITY_KEPT_S: Final = 10.0
"""How long capacity is kept for a waiting action. Lowering other workloads takes far less time."""
CAUSES_MAX: Final = 1000
"""The most characters that a refusal quotes of unreadable labels."""
_NOTHING: Final = Amount()


def validate(work: UnitOfWork, request: ValidateRequest) -> None:
    """Answer on `resources/validate` whether limits may be given, and reserve capacity for them if asked to."""
    if _awaits_first_report(work, request.node):
        return  # the sender repeats its request
    workload = find_workload(work, request.node, request.workload_id, request.wanted)
    record = workload if isinstance(workload, WorkloadRecord) else None
    available = work.available(request.node)
    result = _refuse_reservation(request) or _grant(work, request, workload)
    takes_preallocated = False
    fits_in_headroom = False
    fits_after_wait = False
    if record is not None and result.reason in SHORTAGES:
        preallocated, unused = _reclaimable(work, record)
        takes_preallocated = preallocated != _NOTHING and _fits(work, record, request.wanted, preallocated)
        fits_in_headroom = unused != _NOTHING and _fits(work, record, request.wanted, unused)
        if request.wait_s is not None:
            freed = _freed_by_waiting(work, record, request.wait_s)
            fits_after_wait = _fits(work, record, request.wanted, freed)
    if takes_preallocated and not request.reserve:
        result = Granted()  # a reservation must wait until PolicyManager has taken the preallocation back
    allowed = isinstance(result, Granted)
    work.send(
        ValidateReply(
            in_reply_to=request.id,
            wire=request.wire,
            allowed=allowed,
            node=request.node,
            workload_id=record.name if record else request.workload_id,
            available=available,
            generation=record.generation if record and record.managed else 0,
            reason=result.reason,
            message=result.message,
            verdict=verdict_of(result),
            fits_in_headroom=(fits_in_headroom and not allowed) or None,
            fits_after_wait=(fits_after_wait and not allowed) or None,
            takes_preallocated=takes_preallocated or None,
            at_next_start=(record is not None and not record.running) or None,
        )
    )


def _fits(work: UnitOfWork, record: WorkloadRecord, wanted: Limits, freed: Amount) -> bool:
    """Return whether `wanted` would fit if other workloads gave up `freed`."""
    return why_no_capacity(work, record, wanted, freed=freed) is None


def _reclaimable(work: UnitOfWork, asking: WorkloadRecord) -> tuple[Amount, Amount]:
    """Return what a node's other workloads would give up: their preallocation, and that with unused headroom."""
    preallocated = Amount()
    unused = Amount()
    for other in work.ledger.workloads_of(asking.node):
        if other.key == asking.key or other.dormant:
            continue
        spare = work.spare(other)
        preallocated += spare.preallocated
        unused += spare.unused
    return preallocated, unused


def _freed_by_waiting(work: UnitOfWork, asking: WorkloadRecord, wait_s: float) -> Amount:
    """Return what raises that yield and holds that end would free for a manual action that waits so long."""
    freed = Amount()
    for other in work.ledger.workloads_of(asking.node):
        if other.key == asking.key or other.dormant:
            continue
        if work.live.absent.get(other.key, math.inf) < work.now.monotonic + wait_s:
            freed += work.allocated(other)
        else:
            freed += work.spare(other).for_manual
    return freed


def _awaits_first_report(work: UnitOfWork, name: str) -> bool:
    """Return whether a node's agent has just connected, and has yet to report the node's size or containers."""
    agent = work.agent(name)
    return agent.connected and not work.node(name).reported and work.now.monotonic < agent.first_report_by


def _refuse_reservation(request: ValidateRequest) -> Refusal | None:
    """Return why this request may not reserve, if so. A broker with access rules keeps other senders out too."""
    if not request.reserve:
        return None
    if request.action_id is None:
        return Refusal(Reason.INVALID_TARGET, "a reservation needs the action_id that it is for")
    sender = (request.source or "").partition("/")[0]
    if sender not in ("", Role.ACTION_CONTROLLER):
        text = f"only action_controller reserves, not {sender}: publish scaling/action, or ask without `reserve`"
        return Refusal(Reason.INVALID_TARGET, text)
    return None


def _grant(work: UnitOfWork, request: ValidateRequest, workload: WorkloadRecord | Refusal) -> Result:
    """Grant the limits, or return why not. `workload` is the result of `find_workload`."""
    if not request.reserve:
        if isinstance(workload, Refusal):
            return workload
        return _refuse_limits(work, request, workload, request.wanted) or Granted()
    row = work.ledger.row(str(request.action_id))
    if row is not None and (answer := _answer_known_action(work, request, row)):
        return answer
    return _reserve(work, request, workload)


def _answer_known_action(work: UnitOfWork, request: ValidateRequest, row: ActionRow) -> Result | None:
    """Return the answer for an action that has a row already, or None if this attempt must be judged anew."""
    if row.requested is not None and (row.node, row.requested) != (request.node, request.wanted):
        # ActionController refuses this by itself, unless its journal has forgotten the first action.
        text = f"this id was used for another action, on {row.workload}; send the action with a new action_id"
        return Refusal(Reason.ID_REUSED, text)
    if row.ended is not None or row.open:
        # After a crash an action begins again, possibly at an attempt that was once refused. Its finished steps
        # are confirmed, because a late RECORD from the earlier process run may still arrive.
        if row.stage is Stage.RESERVED and request.attempt > row.attempt:
            # That RECORD may come after the lease. A late copy of this request must not reopen the row then.
            work.ledger.save_row(replace(row, attempt=request.attempt))
        return row.ended or Granted()
    if row.reason is not None and request.attempt == row.attempt:
        return Refusal(row.reason, row.message)
    if request.attempt < row.attempt:
        return Refusal(Reason.EXPIRED, "an earlier attempt of this action; its reservation has ended")
    return None


def _reserve(work: UnitOfWork, request: ValidateRequest, workload: WorkloadRecord | Refusal) -> Result:
    """Judge a new attempt, and store the answer. A grant holds its capacity from now on."""
    wanted = request.wanted
    refusal: Refusal | None
    if isinstance(workload, Refusal):
        name = request.workload_id
        refusal = workload
    else:
        name = workload.name
        refusal = _refuse_limits(work, request, workload, wanted)
        _keep_capacity(work, request, workload, wanted, refusal)
    fresh = ActionRow(
        str(request.action_id), request.node, name, Stage.RESERVED, request.attempt, wanted, requested=wanted
    )
    if refusal is not None:
        free_reservation(work, fresh.answered(refusal))  # so that a late copy of the request cannot reopen the row
        return refusal
    work.ledger.save_row(fresh)
    start_lease(work, fresh.action_id)
    record = work.ledger.workloads.get(fresh.key)
    if record is not None and record.reconcile is not None:
        end_reconcile(work, record, failed(Reason.SUPERSEDED, "an action took its place"))
    return Granted()


def find_workload(work: UnitOfWork, node_name: str, workload_id: str, wanted: Limits) -> WorkloadRecord | Refusal:
    """Find a workload that can take `wanted`, by its name, full container id, or Pullpiri model."""
    node = work.node(node_name)
    agent = work.agent(node_name)
    unknown = node_name not in work.ledger.nodes
    if unknown and work.ledger.replaces_lost:
        text = f"the ledger was lost, and the agent of {node_name} has not reported since; try again in a moment"
        return Refusal(Reason.OVERLOADED, text)
    if unknown and not agent.connected:
        known = ", ".join(sorted(work.ledger.nodes)[:8]) or "none"
        text = f"node {node_name} is unknown: its agent never connected; known nodes: {known}"
        return Refusal(Reason.UNKNOWN_NODE, text)
    if not node.reported:
        lack = "what runs there" if node.total is not None else "how large the node is"
        text = f"the agent of {node_name} has not reported yet {lack}; ask again in a moment, or see its log"
        return Refusal(Reason.NODE_UNAVAILABLE, text)
    if not agent.reachable:
        away = "is away; nothing there can be scaled without it. Start it, then ask again"
        silent = "is connected, but does not report its limits. Read its log, then restart it"
        text = f"the agent of {node_name} {silent if agent.silent else away}"
        return Refusal(Reason.NODE_UNAVAILABLE, text)
    record = work.ledger.workloads.get((node_name, workload_id)) or _find_by_alias(work, node_name, workload_id)
    if isinstance(record, Refusal):
        return record
    if record is None or (record.dormant and record.managed):
        text = f"{node_name} has no container {workload_id}; give its exact name or full id"
        return Refusal(Reason.UNKNOWN_WORKLOAD, text)
    if not record.can_take(wanted):
        return Refusal(Reason.NOT_RUNNING, f"{record.name} is not running on {node_name}; start it first")
    return record


def _find_by_alias(work: UnitOfWork, node: str, alias: str) -> WorkloadRecord | Refusal | None:
    """Return the workload with this container id, or else the only running one with this stable name or model."""
    records = work.ledger.workloads_of(node)
    same_id = next((record for record in records if record.runtime_id == alias), None)
    named = [record for record in records if alias in (record.stable_name, record.model) and record.running]
    if same_id is None and len(named) > 1:
        names = ", ".join(record.name for record in named)
        what = "model" if named[0].model == alias else "workload"
        text = f"the {what} {alias} has several containers on {node}; name one: {names}"
        return Refusal(Reason.UNKNOWN_WORKLOAD, text)
    return same_id or next(iter(named), None)


def _refuse_limits(
    work: UnitOfWork, request: ValidateRequest, record: WorkloadRecord, wanted: Limits
) -> Refusal | None:
    """Return why a workload may not have these limits now, or None if it may."""
    if record.policy is not None and record.policy.untouchable:
        return Refusal(Reason.UNSUPPORTED, record.policy.refusal(record.name))
    if text := why_bound_unreadable(record, wanted) or (request.as_floor and why_no_floor(record, wanted)):
        return Refusal(Reason.UNSUPPORTED, text)
    if request.as_created and (text := why_creation_unknown(record, request.as_created)):
        return Refusal(Reason.UNSUPPORTED, text)
    generation = record.generation if record.managed else 0
    if request.base_generation is not None and request.base_generation != generation:
        text = f"decided on generation {request.base_generation}, the present one is {generation}; decide again"
        return Refusal(Reason.SUPERSEDED, text)
    other = work.ledger.open_row(record.key)
    if other is not None and other.action_id != request.action_id:
        text = f"action {other.action_id} on {record.name} is under way; try again when it has ended"
        return Refusal(Reason.OVERLOADED, text)
    if work.ledger.replaces_lost:
        text = "the ledger was rebuilt and may not know every reservation yet; try again in a moment"
        return Refusal(Reason.OVERLOADED, text)
    if unknown := unmeasured_workloads(work, record.node):
        text = f"the agent of {record.node} has not reported yet what its unlimited containers use ({unknown[0]})"
        return Refusal(Reason.OVERLOADED, f"{text}; try again in a moment")
    may_use_holds = request.keeps_room and record.running and work.has_watcher(record.node)
    freed = Amount(cpu=work.lent_cpu(record.node)) if may_use_holds else _NOTHING
    refusal = why_no_capacity(work, record, wanted, request.action_id or "", freed)
    return refusal and _explain_shortage(work, record, wanted, refusal)


def why_bound_unreadable(record: WorkloadRecord, wanted: Limits) -> str:
    """Say why `wanted` may not be put in force, if it changes a limit whose bound is unreadable."""
    labels = record.policy
    frozen = wanted.only(labels.frozen_limits) if labels else Limits()
    names = mismatches(frozen, record.in_force)
    if labels is None or not names:
        return ""
    prefixes = tuple(f"piriscale.{SETTINGS[name].key}-" for name in names)
    causes = [f"{label}: {why}" for label, why in (labels.unreadable or {}).items() if label.startswith(prefixes)]
    return (
        f"{' and '.join(names)} of {record.name} cannot be changed while a bound cannot be read "
        f"({'; '.join(causes)[:CAUSES_MAX]}). Correct the label and re-create the container"
    )


def unmeasured_workloads(work: UnitOfWork, node: str) -> tuple[str, ...]:
    """Return the containers without a limit, if their agent has not reported since this process started.

    Their usage is not known then. A change of usage alone is not stored, so a new process has only old values.
    """
    if work.agent(node).has_reported:
        return ()
    _taken, unlimited = work.ledger.taken(node)
    return unlimited


def why_no_capacity(
    work: UnitOfWork, record: WorkloadRecord, wanted: Limits, action_id: str = "", freed: Amount = _NOTHING
) -> Refusal | None:
    """Return why there is no capacity for `wanted` on top of what the workload has, or None if there is.

    `freed` counts as free, although other workloads still have it.
    """
    node = work.node(record.node)
    if node.total is None:
        return Refusal(Reason.UNKNOWN_NODE, f"the size of {record.node} is not known")
    if text := why_unsupported(record.node, node.unsupported, wanted):
        return Refusal(Reason.UNSUPPORTED, text)
    # The workload is counted as if the action had been granted.
    counted = replace(record, withheld=False, desired=record.desired_limits.merged(wanted))
    trial = ActionRow(action_id, record.node, record.name, Stage.RESERVED, target=wanted)
    rows = [*work.ledger.active_rows(record.key), trial]
    maximum = work.policy(record).max
    kept = _kept_for_others(work, record)
    before = work.shares(record.node).get(record.name, Share())
    # A stopped container takes its CPU at its next start anyway, so a lack of CPU must not refuse it more memory.
    is_held = not (record.running or record.withheld) and work.policy(record).reclaim
    for part, outside in parts_for(record, node, partial(work.ledger.workloads_of, record.node)):
        room = work.capacity(part, outside)
        shares = work.shares(record.node, {**outside, record.name: share(counted, rows)})
        lacks = shortfall(shares, record.name, before, (room.grantable + freed).less(kept))
        if is_held and wanted.by_name.keys() == {"memory_limit"}:
            lacks = lacks.model_copy(update={"cpu": 0})
        room = room.model_copy(update={"allocated": (room.allocated + kept).less(freed)})
        if refusal := why_refused(room, work.allocated(record), allocated(counted, rows), lacks, maximum, wanted):
            return refusal
    return None


def _keep_capacity(
    work: UnitOfWork, request: ValidateRequest, record: WorkloadRecord, wanted: Limits, refusal: Refusal | None
) -> None:
    """Keep freed capacity for an action that lacks capacity and has `keeps_room`, until the action is granted.

    This is not stored. After a restart the action asks again, and others may have been quicker.
    """
    before = work.live.kept.pop(record.key, None)
    if refusal is None or refusal.reason not in SHORTAGES or not request.keeps_room:
        return
    same = before is not None and before.action_id == request.action_id
    until = before.until if before and same else work.now.monotonic + CAPACITY_KEPT_S
    asked = amount_of(wanted.numbers)
    work.live.kept[record.key] = KeptCapacity(request.action_id or "", asked.less(work.allocated(record)), until)


def _kept_for_others(work: UnitOfWork, record: WorkloadRecord) -> Amount:
    """Return the capacity that is kept on a workload's node for other workloads that began to wait earlier."""
    total = Amount()
    own = work.live.kept.get(record.key)
    for key, kept in list(work.live.kept.items()):
        is_neighbour = key[0] == record.node and key != record.key
        if kept.until <= work.now.monotonic:
            del work.live.kept[key]
        elif is_neighbour and (own is None or kept.until < own.until):
            total += kept.lacks
    return total


def _explain_shortage(work: UnitOfWork, asking: WorkloadRecord, wanted: Limits, refusal: Refusal) -> Refusal:
    """Add to a shortage who holds the capacity, and the remedy if the node is overcommitted."""
    kind = SHORTAGES.get(refusal.reason)
    if kind is None:
        return refusal
    more = kind.room(amount_of(wanted.numbers).less(work.allocated(asking)))
    capacity = without_holds(work.with_holds(work.capacity(work.node(asking.node))))
    remedy = ""
    if is_overcommitted(kind, capacity) and kind.room(capacity.grantable):
        remedy = f"{asking.node} is overcommitted: {overcommit_remedy(kind, capacity, more)}"
    holders = _describe_holders(work, asking, kind)
    only_preallocated, _unused = _reclaimable(work, asking)
    if preallocated := kind.room(only_preallocated):
        holders += f"; {kind.show(preallocated)} of that is only preallocated, and can be taken back"
    return Refusal(refusal.reason, ". ".join(filter(None, [refusal.message, holders, remedy])))


def _describe_holders(work: UnitOfWork, asking: WorkloadRecord, kind: Kind) -> str:
    """Name the workloads that hold the capacity. Absent holders come first, with the end of their hold."""
    others = [record for record in work.ledger.workloads_of(asking.node) if record.key != asking.key]
    taken = {record.name: kind.room(work.allocated(record)) for record in others}
    holders = [record for record in others if taken[record.name]]
    holders.sort(key=lambda record: (record.running, -taken[record.name], record.name))
    named = []
    for record in holders[:HOLDERS_NAMED]:
        text = f"{record.name} {kind.show(taken[record.name])}"
        if not record.running:
            text += f" (does not run; kept for it until {held_until(work, record)})"
        named.append(text)
    if unnamed := holders[HOLDERS_NAMED:]:
        total = sum(taken[record.name] for record in unnamed)
        named.append(f"{len(unnamed)} others {kind.show(total)}")
    return f"Held by {', '.join(named)}" if named else ""


def held_until(work: UnitOfWork, record: WorkloadRecord) -> str:
    """Say at what time the capacity of a workload that does not run will be free."""
    until = work.live.absent.get(record.key, work.now.monotonic + work.rules.absent_hold_s)
    epoch_s = work.now.epoch_ms / 1000 + until - work.now.monotonic
    return f"{datetime.fromtimestamp(round(epoch_s), UTC):%H:%M:%S} UTC"
