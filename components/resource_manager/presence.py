"""What comes and goes: node agents, the machines that they run on, and containers.

An agent reports at an interval that only the agent knows. So silence proves nothing: a silent agent is asked.
"""

import logging
from typing import Final

from components.common.component import Instant
from components.common.labelled import policy_for
from components.common.presence import away, same_machine, supersedes
from components.resource_manager.admission import held_until, unmeasured, why_no_room
from components.resource_manager.drift import consider
from components.resource_manager.ending import container_gone, end_reconcile
from components.resource_manager.records import (
    NEVER,
    NodeRecord,
    Stamp,
    SyncEvent,
    WorkloadRecord,
    failed,
    replace,
)
from components.resource_manager.turn import Agent, Heartbeat, Live, Query, Turn
from schemas.codec import Cleared
from schemas.enums import Reason, ReconcileCause, SnapshotTrigger, SyncState
from schemas.limits import ROOMS, Limits
from schemas.node import NodeInfo, NodeSnapshot, StatusReply, StatusRequest
from schemas.operations import ComponentStatus
from schemas.resources import NodeCapacity, credible

_log = logging.getLogger(__name__)

COMING_S: Final = 5.0
"""After an agent connects, validations may stay unanswered for this long. Their senders repeat them."""
NOTICE_S: Final = 3600.0
"""How long the notice is shown that another machine took a node's name."""
INTERVALS_MISSED: Final = 3
"""An agent is asked after this many intervals without a report."""
ANSWER_WITHIN_S: Final = 10.0
SNAPSHOTS_TO_VANISH: Final = 2
"""A container counts as gone after this many complete snapshots without it. After an event, one is enough."""


def agent_status(turn: Turn, status: ComponentStatus) -> None:
    """Note that an agent came or went."""
    name = status.instance
    agent = turn.agent(name)
    if not supersedes(agent.presence, status):
        return
    restarted = agent.presence is None or agent.presence.boot_id != status.boot_id
    until = turn.now.monotonic + COMING_S if restarted else agent.coming_until
    turn.live.agents[name] = replace(agent, presence=status, coming_until=until)
    if away(status) and not agent.away:
        lost(turn, name, f"the agent of {name} is {status.state}; what is in force there is not known")
        turn.live.requests.answered((Query.ALL, name))
    elif agent.away and not away(status):
        ask(turn, turn.node(name))


def lost(turn: Turn, node: str, text: str) -> None:
    """Note that nothing is known of a node's containers any more."""
    for record in turn.ledger.workloads_of(node):
        if not record.dormant:
            unobserved(turn, record, text)


def unobserved(turn: Turn, record: WorkloadRecord, text: str) -> None:
    """Note that no agent reports a workload's limits. An open action ends first."""
    unknown = turn.save(replace(record, actual_known=False))
    if unknown.managed and turn.ledger.open_row(unknown.key) is None:
        turn.fail(unknown, Reason.NODE_UNAVAILABLE, text)


def ask(turn: Turn, node: NodeRecord) -> None:
    """Ask an agent what runs. The request is repeated until the agent answers or is away."""
    question = StatusRequest(
        id=f"{Query.ALL}:{node.node}:{turn.now.epoch_ms}", node=node.node, boot_id=node.boot_id
    )
    turn.send(turn.live.requests.repeat((Query.ALL, node.node), question, turn.now.monotonic))


def ask_all(turn: Turn) -> None:
    """Ask every agent that may be present. Earlier silence does not count: this process could not listen."""
    for name, agent in list(turn.live.agents.items()):
        turn.live.agents[name] = replace(
            agent, heartbeat=agent.heartbeat and Heartbeat(turn.now.monotonic, agent.heartbeat.stamp)
        )
    for node in turn.ledger.nodes.values():
        if not turn.agent(node.node).away:
            ask(turn, node)


def info(turn: Turn, report: NodeInfo) -> None:
    """Store a node's size and capabilities."""
    node = node_of(turn, report)
    if outdated(turn, node, report.boot_id):
        return
    known = new_boot(turn, node, report.boot_id)
    changed = replace(known, total=report.total, unsupported=report.unsupported)
    if changed != turn.ledger.nodes.get(report.node):
        turn.ledger.nodes[report.node] = changed
    if known.total is None:
        for record in turn.ledger.workloads_of(report.node):
            recognize_unlimited(turn, record)


def outdated(turn: Turn, node: NodeRecord, boot_id: int) -> bool:
    """Whether a boot id is older than the one in the ledger, or is not credible.

    The message may be late, or the agent lost its state and its clock went back. Asking sends it the later id.
    """
    if boot_id >= node.boot_id:
        return not credible(boot_id, turn.now.epoch_ms)
    if (Query.ALL, node.node) not in turn.live.requests and not turn.agent(node.node).away:
        ask(turn, node)
    return True


def new_boot(turn: Turn, node: NodeRecord, boot_id: int) -> NodeRecord:
    """Note an agent's restart: its fences are gone, and commands sent to the earlier boot will not run."""
    if boot_id <= node.boot_id:
        return node
    turn.ledger.nodes[node.node] = later = replace(node, boot_id=boot_id)
    if (Query.ALL, node.node) in turn.live.requests:
        ask(turn, later)  # the request names the boot id that the agent must exceed
    for record in turn.ledger.workloads_of(node.node):
        if record.reconcile is not None and record.reconcile.boot_id < boot_id:
            text = f"the agent restarted (boot {boot_id})"
            end_reconcile(turn, record, failed(Reason.EXPIRED, text))
        turn.live.retry_at.pop(record.key, None)
    return later


def recognize_unlimited(turn: Turn, record: WorkloadRecord) -> WorkloadRecord:
    """Mark the limits that mean "unlimited": no grant reaches a node's total, and a higher limit has no effect."""
    node = turn.node(record.node)
    if node.total is None:
        return record
    kept = turn.reserved(node)
    marks = set()
    for name, kind in ROOMS.items():
        total, share = kind.room(node.total), kind.room(kept)
        desired = record.desired_limits.number(name)
        value = record.in_force.number(name) if desired is None else desired
        whole = value is not None and (value > total or (value == total and share > 0))
        if whole or (desired is not None and name in record.unlimited):
            marks.add(name)
    return record if marks == record.unlimited else turn.save(replace(record, unlimited=frozenset(marks)))


def note_heartbeat(turn: Turn, node: str, stamp: Stamp) -> None:
    """Note an agent's report as a heartbeat. A repeated report, such as a retained one, does not count."""
    if stamp > _latest(turn, node):
        turn.live.agents[node] = replace(
            turn.agent(node), heartbeat=Heartbeat(turn.now.monotonic, stamp), silent=False
        )


def _latest(turn: Turn, node: str) -> Stamp:
    """The stamp of the newest observation of a node."""
    beat = turn.agent(node).heartbeat
    return max((beat.stamp if beat else NEVER, *(record.stamp for record in turn.ledger.workloads_of(node))))


def reveals_forgery(turn: Turn, report: StatusReply) -> bool:
    """Whether the answer is no newer than the reports before our question. Then somebody else sent those."""
    beat = turn.agent(report.node).heartbeat
    return beat is not None and beat.question == report.in_reply_to and (report.boot_id, report.seq) <= beat.stamp


def check_silence(turn: Turn) -> None:
    """Ask agents that were silent for long; those that do not answer either are as good as away."""
    now, interval_s = turn.now.monotonic, turn.settings.node_agent.sync_interval_s
    for name, agent in list(turn.live.agents.items()):
        beat = agent.heartbeat or Heartbeat(now)
        if not agent.here or name not in turn.ledger.nodes:
            turn.live.agents[name] = replace(agent, heartbeat=None, silent=False)
        elif now - beat.at < INTERVALS_MISSED * interval_s:
            turn.live.agents[name] = replace(agent, heartbeat=beat)
        elif beat.queried_at is None or now - beat.queried_at >= max(interval_s, 2 * ANSWER_WITHIN_S):
            question = StatusRequest(id=f"{Query.SILENT}:{name}:{turn.now.epoch_ms}", node=name)
            turn.send(question)
            asked = Heartbeat(beat.at, _latest(turn, name), queried_at=now, question=question.id)
            turn.live.agents[name] = replace(agent, heartbeat=asked)
        elif now - beat.queried_at >= ANSWER_WITHIN_S and not agent.silent:
            turn.live.agents[name] = replace(agent, silent=True)
            text = f"the agent of {name} is connected, but has not reported its limits for {now - beat.at:.0f} s"
            lost(turn, name, f"{text}; see its log, and restart it")


# Which machine owns a node name. Limits desired on one machine are never applied on another.


def node_of(turn: Turn, report: NodeInfo | NodeSnapshot | StatusReply) -> NodeRecord:
    """The record of the node that an agent reports on. The record is reset if the machine has changed."""
    node = turn.node(report.node)
    if not same_machine(node.machine, report.machine):
        _reset_node(turn, node, str(report.machine))
        node = NodeRecord(report.node)
    if report.machine not in (None, node.machine):
        turn.ledger.nodes[report.node] = node = replace(node, machine=report.machine)
    return node


def _reset_node(turn: Turn, node: NodeRecord, machine: str) -> None:
    name = node.node
    ended = ", ".join(f"{one.name} ({one.desired})" for one in turn.ledger.workloads_of(name) if one.managed)
    text = f"{name} is another machine now ({machine}; before: {node.machine})"
    _log.warning("%s; dropped desired limits: %s", text, ended or "none")
    presence = turn.agent(name)
    forget_node(turn, name, text)
    turn.live.agents[name] = agent = Agent(presence.presence, presence.coming_until)
    if ended:
        text += f". Its desired limits were dropped: {ended}. Scale again if you need them. "
        text += "If both machines are in use, give one of them another name (node_agent.node)"
        turn.live.agents[name] = replace(agent, notice=text, notice_until=turn.now.monotonic + NOTICE_S)


def moved(live: Live, now: Instant) -> str | None:
    """A notice of nodes that recently changed machine: which limits ended, and what to do; None: no such node."""
    return "; ".join(one.notice for one in live.agents.values() if now.monotonic < one.notice_until) or None


def forget_node(turn: Turn, name: str, why: str) -> None:
    """Forget a node, except the generations of its workloads, and delete its retained topics."""
    for record in turn.ledger.workloads_of(name):
        container_gone(turn, record, why)
        turn.forget(record.key)
        turn.clear(record.key)
    turn.ledger.nodes.pop(name, None)
    turn.live.forget_node(name)
    turn.out.append(Cleared(NodeCapacity, {"node": name}))


# A container that does not run has no limits in force. Only managed containers keep their room, until the hold
# ends. If they come back before that, they get their limits again.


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
            note_absent(turn, turn.save(replace(record, running=False, stamp=stamp)))


def note_absent(turn: Turn, record: WorkloadRecord) -> WorkloadRecord:
    """Publish at once that a container does not run. An unmanaged container that is gone is forgotten."""
    gone = turn.live.missing[record.key] > 0
    if gone and not record.managed:
        _end_hold(turn, record)
        return record
    noted = record.key in turn.live.absent
    turn.live.absent.setdefault(record.key, turn.now.monotonic + turn.rules.absent_hold_s)
    record = turn.save(replace(record, actual_known=False))
    if record.reconcile is not None or turn.ledger.open_row(record.key) is not None:
        return record  # the open action or reconcile will end with the reason
    reason, word = (Reason.UNKNOWN_WORKLOAD, "gone") if gone else (Reason.NOT_RUNNING, "stopped")
    if noted and record.sync_state is SyncState.UNKNOWN and record.reason is reason:
        return record
    kept = "nobody asked for limits, so no room is kept for it"
    if record.managed:
        kept = f"its limits and its room are kept for it until {held_until(turn, record)}"
    return turn.save(replace(record, reason=reason, message=f"{word}; {kept}"), SyncEvent.STOPPED)


def check_holds(turn: Turn) -> None:
    """Free the room of workloads that stopped or vanished longer ago than the hold."""
    for record in list(turn.ledger.workloads.values()):
        if record.running or record.dormant:
            continue
        if not turn.agent(record.node).reachable:
            turn.live.absent.pop(record.key, None)  # a node that is away is no proof that its containers are gone
            continue
        noted = note_absent(turn, record)
        until = turn.live.absent.get(record.key)
        if until is not None and until <= turn.now.monotonic:
            _end_hold(turn, noted)


def _end_hold(turn: Turn, record: WorkloadRecord) -> None:
    turn.live.absent.pop(record.key, None)
    current = container_gone(turn, record, f"{record.name} is gone")
    still_there = turn.live.missing[record.key] == 0
    if current.managed or still_there:
        turn.save(replace(current, dormant=True, actual_known=False))
    else:
        turn.forget(record.key)
    if not record.dormant:
        turn.clear(record.key)


def admit_again(turn: Turn, record: WorkloadRecord) -> WorkloadRecord:
    """Let a workload that came back have its desired limits again, if they fit by now."""
    waited = record.withheld
    if not waited:
        record = turn.save(replace(record, withheld=True))  # else the limits would count as already allocated
    if not turn.node(record.node).reported:
        return record  # judged when its agent has reported
    refusal = why_no_room(turn, record, _new(record))
    if refusal is None:
        return turn.save(replace(record, withheld=False))
    if record.reason is not refusal.reason or not waited:
        return turn.fail(record, refusal.reason, f"cannot have its limits again: {refusal.message}")
    return record


def _new(record: WorkloadRecord) -> Limits:
    """The limits to check against the maximum too: those that were taken over and exceed the limits in force."""
    if record.confirmed_generation:
        return Limits()
    present = record.in_force.numbers
    rooms = record.desired_limits.only(ROOMS)
    return rooms.only({name for name, value in rooms.numbers.items() if value > present.get(name, 0)})


def judge_withheld(turn: Turn) -> None:
    """Check whether withheld limits fit by now, the most important workload first."""
    waiting = [record for record in turn.ledger.workloads.values() if record.withheld]
    for record in sorted(waiting, key=lambda one: -policy_for(turn.settings, one.name, one.policy).priority):
        if not record.dormant and record.node in turn.ledger.nodes and not unmeasured(turn, record.node):
            admitted = admit_again(turn, record)
            if not admitted.withheld:
                consider(turn, admitted, ReconcileCause.CONTAINER_START)
