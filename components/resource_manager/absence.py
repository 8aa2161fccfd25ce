"""Containers that stopped, are gone, or came back: what is held for them, and for how long.

A container that does not run has no limits in force. Only managed containers keep their room, until the hold ends.
If they come back before that, they get their limits again.
"""

from typing import Final

from components.common.labelled import policy_for
from components.resource_manager.admission import why_no_room
from components.resource_manager.drift import consider
from components.resource_manager.ending import container_gone
from components.resource_manager.records import SyncEvent, WorkloadRecord, replace
from components.resource_manager.turn import Turn
from schemas.enums import Reason, ReconcileCause, SnapshotTrigger, SyncState
from schemas.limits import ROOMS, Limits
from schemas.node import NodeSnapshot

SNAPSHOTS_TO_VANISH: Final = 2
"""A container counts as gone after this many complete snapshots without it. After an event, one is enough."""


def missed(turn: Turn, report: NodeSnapshot) -> None:
    """Notice containers missing from a complete snapshot. Each snapshot counts once; an event counts even late."""
    stamp, event = (report.boot_id, report.seq), report.trigger is SnapshotTrigger.CONTAINER
    agent = turn.agent(report.node)
    if stamp <= agent.counted and not event:
        return
    turn.live.agents[report.node] = replace(agent, counted=max(stamp, agent.counted))
    named = {container.workload_id for container in report.containers}
    for record in turn.ledger.workloads_of(report.node):
        if record.name in named or record.stamp >= stamp:
            continue
        turn.live.missing[record.key] += 1
        if not record.managed and (record.dormant or not record.running):
            _end_hold(turn, record)
        elif record.running and (event or turn.live.missing[record.key] >= SNAPSHOTS_TO_VANISH):
            note(turn, turn.keep(replace(record, running=False, stamp=stamp)))


def note(turn: Turn, record: WorkloadRecord) -> WorkloadRecord:
    """Publish at once that a container does not run. An unmanaged container that is gone is forgotten."""
    gone = turn.live.missing[record.key] > 0
    if gone and not record.managed:
        _end_hold(turn, record)
        return record
    noted = record.key in turn.live.absent
    turn.live.absent.setdefault(record.key, turn.now.monotonic + turn.rules.absent_hold_s)
    record = turn.keep(replace(record, actual_known=False))
    if record.reconcile is not None or turn.ledger.open_row(record.key) is not None:
        return record  # the open action or reconcile will end with the reason
    reason, word = (Reason.UNKNOWN_WORKLOAD, "gone") if gone else (Reason.NOT_RUNNING, "stopped")
    if noted and record.sync_state is SyncState.UNKNOWN and record.reason is reason:
        return record
    kept = "nobody asked for limits, so no room is kept for it"
    if record.managed:
        kept = f"its limits and its room are kept for it until {turn.held_until(record)}"
    return turn.keep(replace(record, reason=reason, message=f"{word}; {kept}"), SyncEvent.STOPPED)


def check_holds(turn: Turn) -> None:
    """Free the room of workloads that stopped or vanished longer ago than the hold."""
    for record in list(turn.ledger.workloads.values()):
        if record.running or record.dormant:
            continue
        if not turn.agent(record.node).reachable:
            turn.live.absent.pop(record.key, None)  # a node that is away is no proof that its containers are gone
            continue
        noted = note(turn, record)
        until = turn.live.absent.get(record.key)
        if until is not None and until <= turn.now.monotonic:
            _end_hold(turn, noted)


def _end_hold(turn: Turn, record: WorkloadRecord) -> None:
    turn.live.absent.pop(record.key, None)
    current = container_gone(turn, record, f"{record.name} is gone")
    still_there = turn.live.missing[record.key] == 0
    if current.managed or still_there:
        turn.keep(replace(current, dormant=True, actual_known=False))
    else:
        turn.forget(record.key)
    if not record.dormant:
        turn.clear(record.key)


def admit_again(turn: Turn, record: WorkloadRecord) -> WorkloadRecord:
    """Let a workload that came back have its desired limits again, if they fit by now."""
    waited = record.withheld
    if not waited:
        record = turn.keep(replace(record, withheld=True))  # else the limits would count as already allocated
    if not turn.node(record.node).reported:
        return record  # judged when its agent has reported
    refusal = why_no_room(turn, record, _new(record))
    if refusal is None:
        return turn.keep(replace(record, withheld=False))
    if record.reason is not refusal.reason or not waited:
        return turn.fail(record, refusal.reason, f"cannot have its limits again: {refusal.message}")
    return record


def _new(record: WorkloadRecord) -> Limits:
    """The limits to check against the maximum too: those that were taken over and exceed the limits in force."""
    if record.confirmed_generation:
        return Limits()
    present = record.in_force.numbers
    rooms = record.wished.only(ROOMS)
    return rooms.only({name for name, value in rooms.numbers.items() if value > present.get(name, 0)})


def judge_withheld(turn: Turn) -> None:
    """Check whether withheld limits fit by now, the most important workload first."""
    waiting = [record for record in turn.ledger.workloads.values() if record.withheld]
    for record in sorted(waiting, key=lambda one: -policy_for(turn.settings, one.name, one.policy).priority):
        if not record.dormant and record.node in turn.ledger.nodes and not turn.unmeasured(record.node):
            admitted = admit_again(turn, record)
            if not admitted.withheld:
                consider(turn, admitted, ReconcileCause.CONTAINER_START)
