"""Retained states received from the bus: our echoes, a lost ledger's states, leftovers, and foreign messages.

Also deletions by people: deleting a workload's state releases it, and deleting a node's info forgets the node.
"""

import logging
from typing import Final

from components.resource_manager import presence
from components.resource_manager.drift import consider
from components.resource_manager.ending import free, release
from components.resource_manager.records import (
    REVISION_CREDIBLE_MAX,
    Key,
    Stage,
    SyncEvent,
    WorkloadRecord,
    replace,
)
from components.resource_manager.turn import Echo, Turn
from schemas.codec import Cleared
from schemas.enums import ReconcileCause
from schemas.node import NodeInfo
from schemas.resources import ResourceState, credible

_log = logging.getLogger(__name__)

RESTATE_S: Final = 5.0
"""A foreign state is overwritten at most once in this time, so that two conflicting writers cannot flood."""
ECHO_S: Final = 60.0
"""For this long after we delete a retained state, a received deletion may be our own echo, even a second one."""
CLAIMS_MAX: Final = 10_000
"""The bound on states newer than ours that are remembered until a fence proves them."""


def state(turn: Turn, received: ResourceState) -> None:
    """Handle a workload's retained state from the bus."""
    key = (received.node, received.workload_id)
    before = turn.ledger.workloads.get(key)
    take_over(turn, received)
    record = turn.ledger.workloads.get(key)
    if record is None or (before is not None and before.dormant and record is before):
        turn.clear(key)
    elif record is before and _is_overwritten(turn, record, received):
        turn.live.echoes[key] = replace(turn.live.echoes[key], overwritten=True)


def _is_overwritten(turn: Turn, record: WorkloadRecord, received: ResourceState) -> bool:
    """Whether a received state is neither the current one nor the echo of an earlier one."""
    echo = turn.live.echoes.get(record.key) or Echo()
    turn.live.echoes[record.key] = replace(
        echo, revision=max(echo.revision, min(received.revision, record.revision))
    )
    if received.revision == record.revision:
        return any(getattr(received, name) != value for name, value in record.shown.items())
    beyond = received.generation > record.generation or received.revision > record.revision
    return beyond or received.revision < echo.revision


def restate(turn: Turn) -> None:
    """Republish states that somebody else overwrote. Forget deletions whose echo can no longer arrive."""
    now = turn.now.monotonic
    for key, echo in list(turn.live.echoes.items()):
        if not echo.overwritten or now < echo.restate_at:
            continue
        turn.live.echoes[key] = Echo(echo.revision, restate_at=now + RESTATE_S)
        record = turn.ledger.workloads.get(key)
        if record is not None and not record.dormant:
            turn.count(turn.live.overwrites, record.node)
            _log.warning(
                "resources/state/%s/%s: somebody else overwrote it; published again from the ledger", *key
            )
            turn.publish(record)
    for key in [key for key, at in turn.live.cleared.items() if now >= at + ECHO_S]:
        del turn.live.cleared[key]


def take_over(turn: Turn, received: ResourceState) -> None:
    """Adopt a newer retained desired state, if the ledger was lost or a fence proves it to be old."""
    key = (received.node, received.workload_id)
    record = turn.ledger.workloads.get(key)
    known = record.generation if record else turn.ledger.generations.get(key, 0)
    if (
        received.generation <= known
        or received.desired is None
        or not credible(received.generation, turn.now.epoch_ms)
    ):
        return
    if received.revision > REVISION_CREDIBLE_MAX:
        return
    new_ledger = turn.ledger.takes_over and not (record and record.managed)
    old_copy = record is not None and record.fence is not None and record.fence.generation > known
    if not (new_ledger or old_copy):
        if turn.now.monotonic < turn.live.started + turn.rules.lease_s and len(turn.live.claims) < CLAIMS_MAX:
            turn.live.claims.setdefault(key, received)
        return
    turn.ledger.doubt(key, received.generation)
    record = record or WorkloadRecord(*key, since=turn.now.epoch_ms)
    taken = replace(
        record,
        desired=received.desired,
        generation=received.generation,
        synchronized=None,  # it came from an old copy; another workload may have that room now
        confirmed_generation=0,
        dormant=False,
        withheld=True,  # until it is known to fit
        revision=max(record.revision, received.revision),
    )
    record = turn.save(taken, SyncEvent.RECORDED)
    record = replace(record, message="taken over from the retained state of a lost ledger; not confirmed yet")
    record = presence.recognize_unlimited(turn, turn.save(record))
    consider(turn, presence.admit_again(turn, record), ReconcileCause.STARTUP)


def cleared(turn: Turn, item: Cleared) -> None:
    """A person deleted a retained topic: a state is released, a node without an agent is forgotten."""
    if item.message is ResourceState:
        _release(turn, (item.values["node"], item.values["workload_id"]))
    elif item.message is NodeInfo and not turn.agent(item.values["node"]).here:
        presence.forget_node(turn, item.values["node"], f"node {item.values['node']} was forgotten")


def _release(turn: Turn, key: Key) -> None:
    record = turn.ledger.workloads.get(key)
    if record is None or record.dormant:
        return
    if record.managed and key not in turn.live.cleared and _may_end(turn, record):
        for row in turn.ledger.active_rows(key):
            free(turn, row)
        record = release(turn, record)
    turn.publish(record)


def _may_end(turn: Turn, record: WorkloadRecord) -> bool:
    """Whether nothing is under way. An open correction may still be written, so it keeps its room.

    Rows that wait for a refused rollback do not count: they could wait for ever.
    """
    rows = turn.ledger.active_rows(record.key)
    refused = record.key in turn.live.retry_at and all(row.stage is Stage.HELD for row in rows)
    return record.reconcile is None and (not rows or refused)
