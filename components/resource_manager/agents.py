"""Node agents: their presence, their nodes' properties, and whether they still report the limits in force.

An agent reports at an interval that only the agent knows. So silence proves nothing: a silent agent is asked.
"""

import logging
from typing import Final

from components.common.component import Instant
from components.common.presence import away, same_machine, supersedes
from components.resource_manager.ending import container_gone, end_reconcile
from components.resource_manager.records import NEVER, Ended, NodeRecord, Stamp, WorkloadRecord, replace
from components.resource_manager.turn import Agent, Heartbeat, Live, Turn
from schemas.codec import Cleared
from schemas.enums import Reason, Verdict
from schemas.limits import ROOMS
from schemas.node import NodeInfo, NodeSnapshot, StatusReply, StatusRequest
from schemas.operations import ComponentStatus
from schemas.resources import NodeCapacity, credible

_log = logging.getLogger(__name__)

COMING_S: Final = 5.0
"""After an agent connects, validations may stay unanswered for this long. Their senders repeat them."""
TOLD_S: Final = 3600.0
"""How long the notice is shown that another machine took a node's name."""
INTERVALS_MISSED: Final = 3
"""An agent is asked after this many intervals without a report."""
ANSWER_WITHIN_S: Final = 10.0


def presence(turn: Turn, told: ComponentStatus) -> None:
    """Note that an agent came or went."""
    name = told.instance
    agent = turn.agent(name)
    if not supersedes(agent.presence, told):
        return
    new_life = agent.presence is None or agent.presence.boot_id != told.boot_id
    until = turn.now.monotonic + COMING_S if new_life else agent.coming_until
    turn.live.agents[name] = replace(agent, presence=told, coming_until=until)
    if away(told) and not agent.away:
        lost(turn, name, f"the agent of {name} is {told.state}; what is in force there is not known")
        turn.live.requests.answered(("all", name))
    elif agent.away and not away(told):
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
    question = StatusRequest(id=f"all:{node.node}:{turn.now.epoch_ms}", node=node.node, boot_id=node.boot_id)
    turn.say(turn.live.requests.repeat(("all", node.node), question, turn.now.monotonic))


def ask_all(turn: Turn) -> None:
    """Ask every agent that may be present. Earlier silence does not count: this process could not listen."""
    for name, agent in list(turn.live.agents.items()):
        turn.live.agents[name] = replace(
            agent, heartbeat=agent.heartbeat and Heartbeat(turn.now.monotonic, agent.heartbeat.stamp)
        )
    for node in turn.ledger.nodes.values():
        if not turn.agent(node.node).away:
            ask(turn, node)


def info(turn: Turn, told: NodeInfo) -> None:
    """Store a node's size and capabilities."""
    node = node_of(turn, told)
    if outdated(turn, node, told.boot_id):
        return
    unsupported = {
        name: capability.reason or "not supported there"
        for name, capability in told.capabilities.items()
        if not capability.supported
    }
    known = new_boot(turn, node, told.boot_id)
    changed = replace(known, total=told.total, unsupported=unsupported)
    if changed != turn.ledger.nodes.get(told.node):
        turn.ledger.nodes[told.node] = changed
    if known.total is None:
        for record in turn.ledger.workloads_of(told.node):
            recognize_unlimited(turn, record)


def outdated(turn: Turn, node: NodeRecord, boot_id: int) -> bool:
    """Whether a boot id is older than the one in the ledger, or is not credible.

    The message may be late, or the agent lost its state and its clock went back. Asking sends it the later id.
    """
    if boot_id >= node.boot_id:
        return not credible(boot_id, turn.now.epoch_ms)
    if ("all", node.node) not in turn.live.requests and not turn.agent(node.node).away:
        ask(turn, node)
    return True


def new_boot(turn: Turn, node: NodeRecord, boot_id: int) -> NodeRecord:
    """Note an agent's restart: its fences are gone, and commands sent to the earlier boot will not run."""
    if boot_id <= node.boot_id:
        return node
    turn.ledger.nodes[node.node] = later = replace(node, boot_id=boot_id)
    if ("all", node.node) in turn.live.requests:
        ask(turn, later)  # the request names the boot id that the agent must exceed
    for record in turn.ledger.workloads_of(node.node):
        if record.reconcile is not None and record.reconcile.boot_id < boot_id:
            text = f"the agent restarted (boot {boot_id})"
            end_reconcile(turn, record, Ended(Verdict.FAILED, Reason.EXPIRED, text))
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
    word = turn.agent(node).heartbeat
    return max((word.stamp if word else NEVER, *(record.stamp for record in turn.ledger.workloads_of(node))))


def spoken_for(turn: Turn, told: StatusReply) -> bool:
    """Whether the answer is no newer than the reports before our question. Then somebody else sent those."""
    word = turn.agent(told.node).heartbeat
    return word is not None and word.question == told.in_reply_to and (told.boot_id, told.seq) <= word.stamp


def look(turn: Turn) -> None:
    """Ask agents that were silent for long; those that do not answer either are as good as away."""
    now, interval_s = turn.now.monotonic, turn.settings.node_agent.sync_interval_s
    for name, agent in list(turn.live.agents.items()):
        word = agent.heartbeat or Heartbeat(now)
        if not agent.here or name not in turn.ledger.nodes:
            turn.live.agents[name] = replace(agent, heartbeat=None, silent=False)
        elif now - word.at < INTERVALS_MISSED * interval_s:
            turn.live.agents[name] = replace(agent, heartbeat=word)
        elif word.asked_at is None or now - word.asked_at >= max(interval_s, 2 * ANSWER_WITHIN_S):
            question = StatusRequest(id=f"silent:{name}:{turn.now.epoch_ms}", node=name)
            turn.say(question)
            asked = Heartbeat(word.at, _latest(turn, name), asked_at=now, question=question.id)
            turn.live.agents[name] = replace(agent, heartbeat=asked)
        elif now - word.asked_at >= ANSWER_WITHIN_S and not agent.silent:
            turn.live.agents[name] = replace(agent, silent=True)
            text = f"the agent of {name} is connected, but did not tell what is in force for {now - word.at:.0f} s"
            lost(turn, name, f"{text}; see its log, and restart it")


# Which machine owns a node name. Limits desired on one machine are never applied on another.


def node_of(turn: Turn, told: NodeInfo | NodeSnapshot | StatusReply) -> NodeRecord:
    """The record of the node that an agent reports on. The record is reset if the machine has changed."""
    node = turn.node(told.node)
    if not same_machine(node.machine, told.machine):
        _begin_anew(turn, node, str(told.machine))
        node = NodeRecord(told.node)
    if told.machine not in (None, node.machine):
        turn.ledger.nodes[told.node] = node = replace(node, machine=told.machine)
    return node


def _begin_anew(turn: Turn, node: NodeRecord, machine: str) -> None:
    name = node.node
    ended = ", ".join(f"{one.name} ({one.desired})" for one in turn.ledger.workloads_of(name) if one.managed)
    text = f"{name} is another machine by now ({machine}; before: {node.machine})"
    _log.warning("%s; what was desired there has ended: %s", text, ended or "nothing")
    presence = turn.agent(name)
    forget_node(turn, name, text)
    turn.live.agents[name] = Agent(presence.presence, presence.coming_until)
    if ended:
        text += f", so what was desired there has ended: {ended}. Scale it again if it should be so. "
        text += "If both machines are in use, give one of them another name (node_agent.node)"
        turn.live.moved[name] = (turn.now.monotonic, text)


def moved(live: Live, now: Instant) -> str | None:
    """A notice of nodes that recently changed machine: which limits ended, and what to do; None: no such node."""
    return "; ".join(text for at, text in live.moved.values() if now.monotonic - at < TOLD_S) or None


def forget_node(turn: Turn, name: str, why: str) -> None:
    """Forget a node, except the generations of its workloads, and delete its retained topics."""
    for record in turn.ledger.workloads_of(name):
        container_gone(turn, record, why)
        turn.forget(record.key)
        turn.clear(record.key)
    for about in (turn.ledger.nodes, turn.live.agents, turn.live.capacities, turn.live.moved):
        about.pop(name, None)
    turn.live.requests.answered(("all", name))
    turn.out.append(Cleared(NodeCapacity, {"node": name}))
