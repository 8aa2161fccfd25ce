"""Node agents: their presence, their nodes' properties, and whether they still report the limits in force.

An agent reports at an interval that only the agent knows. So silence proves nothing: a silent agent is asked.
"""

import logging
from typing import Final

from components.common.component import Instant
from components.common.presence import away, same_machine, supersedes
from components.resource_manager.ending import container_gone, end_reconcile
from components.resource_manager.live import Agent, Heartbeat, Live, Question
from components.resource_manager.records import (
    NEVER,
    NodeRecord,
    Stamp,
    WorkloadRecord,
    failed,
    replace,
)
from components.resource_manager.turn import Turn
from schemas.codec import Cleared
from schemas.enums import Reason
from schemas.limits import ROOMS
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


def presence(turn: Turn, status: ComponentStatus) -> None:
    """Note that an agent came or went."""
    name = status.instance
    agent = turn.agent(name)
    if not supersedes(agent.presence, status):
        return
    new_life = agent.presence is None or agent.presence.boot_id != status.boot_id
    until = turn.now.monotonic + COMING_S if new_life else agent.coming_until
    turn.live.agents[name] = replace(agent, presence=status, coming_until=until)
    if away(status) and not agent.away:
        lost(turn, name, f"the agent of {name} is {status.state}; what is in force there is not known")
        turn.live.requests.answered((Question.ALL, name))
    elif agent.away and not away(status):
        ask(turn, turn.node(name))


def lost(turn: Turn, node: str, text: str) -> None:
    """Note that nothing is known of a node's containers any more."""
    for record in turn.ledger.workloads_of(node):
        if not record.dormant:
            unobserved(turn, record, text)


def unobserved(turn: Turn, record: WorkloadRecord, text: str) -> None:
    """Note that no agent reports a workload's limits. An open action ends first."""
    unknown = turn.keep(replace(record, actual_known=False))
    if unknown.managed and turn.ledger.open_row(unknown.key) is None:
        turn.fail(unknown, Reason.NODE_UNAVAILABLE, text)


def ask(turn: Turn, node: NodeRecord) -> None:
    """Ask an agent what runs. The request is repeated until the agent answers or is away."""
    question = StatusRequest(
        id=f"{Question.ALL}:{node.node}:{turn.now.epoch_ms}", node=node.node, boot_id=node.boot_id
    )
    turn.say(turn.live.requests.repeat((Question.ALL, node.node), question, turn.now.monotonic))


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
    if (Question.ALL, node.node) not in turn.live.requests and not turn.agent(node.node).away:
        ask(turn, node)
    return True


def new_boot(turn: Turn, node: NodeRecord, boot_id: int) -> NodeRecord:
    """Note an agent's restart: its fences are gone, and commands sent to the earlier boot will not run."""
    if boot_id <= node.boot_id:
        return node
    turn.ledger.nodes[node.node] = later = replace(node, boot_id=boot_id)
    if (Question.ALL, node.node) in turn.live.requests:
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
        wished = getattr(record.wished, name)
        value = getattr(record.in_force, name) if wished is None else wished
        whole = value is not None and (value > total or (value == total and share > 0))
        if whole or (wished is not None and name in record.unlimited):
            marks.add(name)
    return record if marks == record.unlimited else turn.keep(replace(record, unlimited=frozenset(marks)))


def heard(turn: Turn, node: str, stamp: Stamp) -> None:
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
        elif beat.asked_at is None or now - beat.asked_at >= max(interval_s, 2 * ANSWER_WITHIN_S):
            question = StatusRequest(id=f"{Question.SILENT}:{name}:{turn.now.epoch_ms}", node=name)
            turn.say(question)
            asked = Heartbeat(beat.at, _latest(turn, name), asked_at=now, question=question.id)
            turn.live.agents[name] = replace(agent, heartbeat=asked)
        elif now - beat.asked_at >= ANSWER_WITHIN_S and not agent.silent:
            turn.live.agents[name] = replace(agent, silent=True)
            text = f"the agent of {name} is connected, but did not tell what is in force for {now - beat.at:.0f} s"
            lost(turn, name, f"{text}; see its log, and restart it")


# Which machine owns a node name. Limits desired on one machine are never applied on another.


def node_of(turn: Turn, report: NodeInfo | NodeSnapshot | StatusReply) -> NodeRecord:
    """The record of the node that an agent reports on. The record is reset if the machine has changed."""
    node = turn.node(report.node)
    if not same_machine(node.machine, report.machine):
        _begin_anew(turn, node, str(report.machine))
        node = NodeRecord(report.node)
    if report.machine not in (None, node.machine):
        turn.ledger.nodes[report.node] = node = replace(node, machine=report.machine)
    return node


def _begin_anew(turn: Turn, node: NodeRecord, machine: str) -> None:
    name = node.node
    ended = ", ".join(f"{one.name} ({one.desired})" for one in turn.ledger.workloads_of(name) if one.managed)
    text = f"{name} is another machine by now ({machine}; before: {node.machine})"
    _log.warning("%s; what was desired there has ended: %s", text, ended or "nothing")
    presence = turn.agent(name)
    forget_node(turn, name, text)
    turn.live.agents[name] = agent = Agent(presence.presence, presence.coming_until)
    if ended:
        text += f", so what was desired there has ended: {ended}. Scale it again if it should be so. "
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
