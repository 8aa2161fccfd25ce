"""Asked → reserved: decides whether limits may be granted, and reserves room for those that are.

A granted validation with `reserve` is the reservation, made in the same transaction. The same attempt of an action
gets the same answer.
"""

from datetime import UTC, datetime
from typing import Final

from components.common.component import Refusal
from components.common.labelled import policy_for
from components.resource_manager.ending import end_reconcile, free, start_lease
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
from components.resource_manager.room import allocated, overcommit_remedy, share, why_refused
from components.resource_manager.turn import KeptRoom, Turn
from schemas.enums import Reason
from schemas.kinds import Kind
from schemas.limits import SETTINGS, SHORTAGES, Amount, Limits, amount_of, mismatches
from schemas.node import why_unsupported
from schemas.resources import ValidateReply, ValidateRequest
from schemas.topics import Role

ROOM_KEPT_S: Final = 10.0
"""How long room is kept for a waiting action. A lender is lowered in a fraction of this time, or not at all."""
HOLDERS_NAMED: Final = 4
"""How many holders of room a refusal names."""
CAUSES_MAX: Final = 1000
"""The most characters that a refusal quotes of unreadable labels."""


def validate(turn: Turn, request: ValidateRequest) -> None:
    """Answer `resources/validate`: whether limits may be given. Reserve room for them if asked to."""
    if _is_coming(turn, request.node):
        return
    found = find(turn, request.node, request.workload_id)
    record = found if isinstance(found, WorkloadRecord) else None
    available = turn.available(request.node)
    result = _no_reservation(request) or _grant(turn, request, found)
    turn.send(
        ValidateReply(
            in_reply_to=request.id,
            wire=request.wire,
            allowed=isinstance(result, Granted),
            node=request.node,
            workload_id=record.name if record else request.workload_id,
            available=available,
            generation=record.generation if record and record.managed else 0,
            reason=result.reason,
            message=result.message,
            verdict=verdict_of(result),
        )
    )


def _is_coming(turn: Turn, name: str) -> bool:
    """Whether a node's agent has just connected, and has yet to report the node's size or containers."""
    agent = turn.agent(name)
    return agent.here and not turn.node(name).reported and turn.now.monotonic < agent.coming_until


def _no_reservation(request: ValidateRequest) -> Refusal | None:
    """Why this request may not reserve. A broker with access rules already keeps other senders out."""
    text, sender = "", (request.source or "").partition("/")[0]
    if request.reserve and request.action_id is None:
        text = "a reservation needs the action_id that it is for"
    elif request.reserve and sender not in ("", Role.ACTION_CONTROLLER):
        text = f"only action_controller reserves, not {sender}: publish scaling/action, or ask without `reserve`"
    return Refusal(Reason.INVALID_TARGET, text) if text else None


def _grant(turn: Turn, request: ValidateRequest, found: WorkloadRecord | Refusal) -> Result:
    """Grant the limits, or return why not. With `reserve` the answer is written down, and a grant holds room."""
    wanted = request.wanted
    if not request.reserve:
        return found if isinstance(found, Refusal) else _refusal(turn, request, found, wanted) or Granted()
    row = turn.ledger.row(str(request.action_id))
    if row is not None and (row.ended is not None or row.open):
        # After a crash an action begins again, possibly at an attempt that was once refused. Its finished steps
        # are confirmed, because a late RECORD from the earlier process run may still arrive.
        if row.stage is Stage.RESERVED and request.attempt > row.attempt:
            # That RECORD may come after the lease. A late copy of this request must not reopen the row then.
            turn.ledger.save_row(replace(row, attempt=request.attempt))
        return row.ended or Granted()
    if row is not None and row.reason is not None and request.attempt == row.attempt:
        return Refusal(row.reason, row.message)
    if row is not None and request.attempt < row.attempt:
        return Refusal(Reason.EXPIRED, "an earlier attempt of this action; its reservation has ended")
    if isinstance(found, Refusal):
        refusal: Refusal | None = found
    else:
        refusal = _refusal(turn, request, found, wanted)
        _keep_room(turn, request, found, wanted, refusal)
    name = request.workload_id if isinstance(found, Refusal) else found.name
    fresh = ActionRow(str(request.action_id), request.node, name, Stage.RESERVED, request.attempt, wanted)
    if refusal is not None:
        free(turn, fresh.answered(refusal))  # a late copy cannot open it
        return refusal
    turn.ledger.save_row(fresh)
    start_lease(turn, fresh.action_id)
    record = turn.ledger.workloads.get(fresh.key)
    if record is not None and record.reconcile is not None:
        end_reconcile(turn, record, failed(Reason.SUPERSEDED, "an action took its place"))
    return Granted()


def find(turn: Turn, node_name: str, workload_id: str) -> WorkloadRecord | Refusal:
    """Find a running workload on a reachable node by its name, full container id, or Pullpiri model."""
    node, agent = turn.node(node_name), turn.agent(node_name)
    unknown = node_name not in turn.ledger.nodes
    if unknown and turn.ledger.replaces_lost:
        text = f"the ledger was lost, and the agent of {node_name} has not reported since; try again in a moment"
        return Refusal(Reason.OVERLOADED, text)
    if unknown and not agent.here:
        known = ", ".join(sorted(turn.ledger.nodes)[:8]) or "none"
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
    record = turn.ledger.workloads.get((node_name, workload_id)) or _by_id_or_model(turn, node_name, workload_id)
    if isinstance(record, Refusal):
        return record
    if record is None or (record.dormant and record.managed):
        text = f"{node_name} has no container {workload_id}; give its exact name or full id"
        return Refusal(Reason.UNKNOWN_WORKLOAD, text)
    if not record.running:
        return Refusal(Reason.NOT_RUNNING, f"{record.name} is not running on {node_name}; start it first")
    return record


def _by_id_or_model(turn: Turn, node: str, wanted: str) -> WorkloadRecord | Refusal | None:
    """The workload of a container's full id, else the only running one of Pullpiri's model."""
    here = turn.ledger.workloads_of(node)
    same_id = next((record for record in here if record.runtime_id == wanted), None)
    of_model = [record for record in here if record.model == wanted and record.running]
    if same_id is None and len(of_model) > 1:
        names = ", ".join(record.name for record in of_model)
        text = f"the model {wanted} has several containers on {node}; name one: {names}"
        return Refusal(Reason.UNKNOWN_WORKLOAD, text)
    return same_id or next(iter(of_model), None)


def _refusal(turn: Turn, request: ValidateRequest, record: WorkloadRecord, wanted: Limits) -> Refusal | None:
    if record.policy is not None and record.policy.untouchable:
        return Refusal(Reason.UNSUPPORTED, record.policy.refusal(record.name))
    if text := why_held(record, wanted):
        return Refusal(Reason.UNSUPPORTED, text)
    generation = record.generation if record.managed else 0
    if request.base_generation is not None and request.base_generation != generation:
        text = f"decided on generation {request.base_generation}, the present one is {generation}; decide again"
        return Refusal(Reason.SUPERSEDED, text)
    other = turn.ledger.open_row(record.key)
    if other is not None and other.action_id != request.action_id:
        text = f"action {other.action_id} on {record.name} is under way; try again when it has ended"
        return Refusal(Reason.OVERLOADED, text)
    if turn.ledger.replaces_lost:
        text = "the ledger was rebuilt and may not know every reservation yet; try again in a moment"
        return Refusal(Reason.OVERLOADED, text)
    if unknown := unmeasured(turn, record.node):
        text = f"the agent of {record.node} has not reported yet what its unlimited containers use ({unknown[0]})"
        return Refusal(Reason.OVERLOADED, f"{text}; try again in a moment")
    refusal = why_no_room(turn, record, wanted)
    return refusal and _explained(turn, record, wanted, refusal)


def why_held(record: WorkloadRecord, wanted: Limits) -> str:
    """Why `wanted` may not be put in force: it changes a limit whose bound is unreadable. Empty: it does not."""
    labels = record.policy
    held = wanted.only(labels.held) if labels else Limits()
    names = mismatches(held, record.in_force)
    if labels is None or not names:
        return ""
    prefixes = tuple(f"piriscale.{SETTINGS[name].key}-" for name in names)
    causes = [f"{label}: {why}" for label, why in (labels.unreadable or {}).items() if label.startswith(prefixes)]
    return (
        f"{' and '.join(names)} of {record.name} cannot be changed while a bound cannot be read "
        f"({'; '.join(causes)[:CAUSES_MAX]}). Correct the label and re-create the container"
    )


def unmeasured(turn: Turn, node: str) -> tuple[str, ...]:
    """Unlimited containers whose use is not known, since their agent has not reported since our own start.

    A change of usage alone is not stored, so a new process has only old values.
    """
    return () if turn.agent(node).has_reported else turn.ledger.taken(node)[1]


def why_no_room(turn: Turn, record: WorkloadRecord, wanted: Limits) -> Refusal | None:
    """Why there is no room for `wanted` on top of what the workload has; None: there is."""
    node = turn.node(record.node)
    if node.total is None:
        return Refusal(Reason.UNKNOWN_NODE, f"the size of {record.node} is not known")
    if text := why_unsupported(record.node, node.unsupported, wanted):
        return Refusal(Reason.UNSUPPORTED, text)
    counted = replace(record, withheld=False, desired=record.desired_limits.merged(wanted))
    trial = ActionRow("trial", record.node, record.name, Stage.RESERVED, target=wanted)
    rows = [*turn.ledger.active_rows(record.key), trial]
    maximum = policy_for(turn.settings, record.name, record.policy).max
    kept, room = _kept_for_others(turn, record), turn.room(node)
    taken = turn.room(node, {record.name: share(counted, rows)}).allocated + kept
    room = room.model_copy(update={"allocated": room.allocated + kept})
    return why_refused(room, turn.allocated(record), allocated(counted, rows), taken, maximum, wanted)


def _keep_room(
    turn: Turn, request: ValidateRequest, record: WorkloadRecord, wanted: Limits, refusal: Refusal | None
) -> None:
    """Keep freed room for an action that lacks room and set `keeps_room`, until the action is granted.

    This is not stored: after a restart the action asks again, and others may have been quicker.
    """
    before = turn.live.kept.pop(record.key, None)
    if refusal is None or refusal.reason not in SHORTAGES or not request.keeps_room:
        return
    same = before is not None and before.action_id == request.action_id
    until = before.until if before and same else turn.now.monotonic + ROOM_KEPT_S
    asked = amount_of(wanted.numbers)
    turn.live.kept[record.key] = KeptRoom(request.action_id or "", asked.less(turn.allocated(record)), until)


def _kept_for_others(turn: Turn, record: WorkloadRecord) -> Amount:
    """The room kept on a workload's node for other workloads that began to wait earlier."""
    kept, own = Amount(), turn.live.kept.get(record.key)
    for key, one in list(turn.live.kept.items()):
        if one.until <= turn.now.monotonic:
            del turn.live.kept[key]
        elif key[0] == record.node and key != record.key and (own is None or one.until < own.until):
            kept += one.lacks
    return kept


def _explained(turn: Turn, asking: WorkloadRecord, wanted: Limits, refusal: Refusal) -> Refusal:
    """Add to a shortage who holds the capacity, and the remedy if the node is overcommitted."""
    kind = SHORTAGES.get(refusal.reason)
    if kind is None:
        return refusal
    more = kind.room(amount_of(wanted.numbers).less(turn.allocated(asking)))
    remedy = overcommit_remedy(kind, turn.room(turn.node(asking.node)), more)
    return Refusal(
        refusal.reason, ". ".join(filter(None, [refusal.message, _holders(turn, asking, kind), remedy]))
    )


def _holders(turn: Turn, asking: WorkloadRecord, one: Kind) -> str:
    """Name the workloads that hold the capacity. Absent holders come first, with the end of their hold."""
    others = [record for record in turn.ledger.workloads_of(asking.node) if record.key != asking.key]
    held = [(not record.running, one.room(turn.allocated(record)), record) for record in others]
    holders = sorted((holder for holder in held if holder[1]), key=lambda h: (-h[0], -h[1], h[2].name))
    named = [
        f"{record.name} {one.show(amount)}"
        + (f" (does not run; kept for it until {held_until(turn, record)})" if absent else "")
        for absent, amount, record in holders[:HOLDERS_NAMED]
    ]
    if len(holders) > HOLDERS_NAMED:
        rest = sum(amount for _, amount, _ in holders[HOLDERS_NAMED:])
        named.append(f"{len(holders) - HOLDERS_NAMED} others {one.show(rest)}")
    return f"Held by {', '.join(named)}" if named else ""


def held_until(turn: Turn, record: WorkloadRecord) -> str:
    """When the room of a workload that does not run will be free, as people read it."""
    until = turn.live.absent.get(record.key, turn.now.monotonic + turn.rules.absent_hold_s)
    epoch_s = turn.now.epoch_ms / 1000 + until - turn.now.monotonic
    return f"{datetime.fromtimestamp(round(epoch_s), UTC):%H:%M:%S} UTC"
