"""Answers the raises that an agent has refused. A peak cannot wait for the next performance event."""

from components.policy_manager.handlers import permits
from components.policy_manager.inputs.record import MEMORY_LIMIT
from components.policy_manager.rules import refusals
from components.policy_manager.state import State, Work
from schemas.instant import PermitStatus


def on_status(state: State, status: PermitStatus, work: Work) -> None:
    """Follow the permit, and let each workload that was just refused memory ask the chain for it."""
    node = state.node(status.node)
    known = (node and node.permit and node.permit.refusals) or ()
    permits.on_status(state, status, work)
    for refusal in status.refusals or ():
        workload = state.known(status.node, refusal.workload_id)
        if workload and refusal.limit == MEMORY_LIMIT and refusal not in known:
            facts = state.facts(workload, work.at)
            if (record := refusals.answer(facts)) is not facts.record:
                work.edit(workload, record)
