"""Retained states received from the bus: our echoes, a lost ledger's states, leftovers, and foreign messages.

Also deletions by people: deleting a workload's state releases it, and deleting a node's info forgets the node.
"""

import logging
from typing import Final

from components.resource_manager import agents
from components.resource_manager.absence import admit_again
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
from components.resource_manager.turn import Turn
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


def state(turn: Turn, told: ResourceState) -> None:
    """Handle a workload's retained state from the bus."""
    key = (told.node, told.workload_id)
    before = turn.ledger.workloads.get(key)
    take_over(turn, told)
    record = turn.ledger.workloads.get(key)
    if record is None or (before is not None and before.dormant and record is before):
        turn.clear(key)
    elif record is before and _is_untrue(turn, record, told):
        turn.live.untrue[key] = True


def _is_untrue(turn: Turn, record: WorkloadRecord, told: ResourceState) -> bool:
    """Whether a received state is neither the current one nor the echo of an earlier one."""
    latest = turn.live.echoed.get(record.key, 0)
    turn.live.echoed[record.key] = max(latest, min(told.revision, record.revision))
    if told.revision == record.revision:
        return any(getattr(told, name) != value for name, value in record.shown.items())
    beyond = told.generation > record.generation or told.revision > record.revision
    return beyond or told.revision < latest


def restate(turn: Turn) -> None:
    """Republish states that somebody else overwrote. Forget deletions whose echo can no longer arrive."""
    now = turn.now.monotonic
    for key in [key for key in turn.live.untrue if now >= turn.live.restated.get(key, 0.0)]:
        del turn.live.untrue[key]
        record = turn.ledger.workloads.get(key)
        if record is not None and not record.dormant:
            turn.live.restated[key] = now + RESTATE_S
            turn.live.counts["overwritten", key[0]] += 1
            _log.warning("resources/state/%s/%s: somebody else overwrote it; said again from the ledger", *key)
            turn.publish(record)
    for key in [key for key, at in turn.live.cleared.items() if now >= at + ECHO_S]:
        del turn.live.cleared[key]


def take_over(turn: Turn, told: ResourceState) -> None:
    """Adopt a newer retained desired state, if the ledger was lost or a fence proves it to be old."""
    key = (told.node, told.workload_id)
    record = turn.ledger.workloads.get(key)
    known = record.generation if record else turn.ledger.generations.get(key, 0)
    if told.generation <= known or told.desired is None or not credible(told.generation, turn.now.epoch_ms):
        return
    if told.revision > REVISION_CREDIBLE_MAX:
        return
    begun_anew = turn.ledger.takes_over and not (record and record.managed)
    old_copy = record is not None and record.fence is not None and record.fence.generation > known
    if not (begun_anew or old_copy):
        if turn.now.monotonic < turn.live.started + turn.rules.lease_s and len(turn.live.claims) < CLAIMS_MAX:
            turn.live.claims.setdefault(key, told)
        return
    turn.ledger.doubt(key, told.generation)
    record = record or WorkloadRecord(*key, since=turn.now.epoch_ms)
    taken = replace(
        record,
        desired=told.desired,
        generation=told.generation,
        synchronized=None,  # it came from an old copy; another workload may have that room now
        confirmed_generation=0,
        dormant=False,
        withheld=True,  # until it is known to fit
        revision=max(record.revision, told.revision),
    )
    record = turn.keep(taken, SyncEvent.RECORDED)
    record = replace(record, message="taken over from what the lost ledger had said; to be confirmed")
    record = agents.recognize_unlimited(turn, turn.keep(record))
    consider(turn, admit_again(turn, record), ReconcileCause.STARTUP)


def cleared(turn: Turn, item: Cleared) -> None:
    """A person deleted a retained topic: a state is released, a node without an agent is forgotten."""
    if item.message is ResourceState:
        _release(turn, (item.values["node"], item.values["workload_id"]))
    elif item.message is NodeInfo and not turn.agent(item.values["node"]).here:
        agents.forget_node(turn, item.values["node"], f"node {item.values['node']} was forgotten")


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
