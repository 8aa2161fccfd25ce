"""`release` and `forget-node`: deleting what is retained, on purpose."""

import time
from collections.abc import Iterable, Sequence
from typing import Final

from components.common.presence import away
from components.common.settings import Settings
from components.tools.cli.connection import Session, subscriptions_to
from components.tools.cli.errors import EXIT_OK, CliError, UsageError
from components.tools.cli.nodes import node_of, state_of
from components.tools.overview.words import describe, describe_actual
from schemas.codec import Cleared, Decoded
from schemas.message import is_name
from schemas.node import NodeInfo, NodeSnapshot
from schemas.operations import ComponentStatus
from schemas.resources import NodeCapacity, ResourceState
from schemas.topics import Role, topic_of

ANSWER_WITHIN_S: Final = 10.0
AGAIN_S: Final = 0.5
ANEW_WITHIN_S: Final = 1.0
"""Within this time a running component publishes again what was deleted."""


def release(settings: Settings, workload: str, node: str | None) -> int:
    """Delete a workload's retained state, which ResourceManager takes as the wish to let go of it.

    Waits until it says the state anew, without desired limits. Returns the exit code.
    """
    _must_be_name(workload, node)
    wanted = subscriptions_to(ResourceState, NodeInfo, NodeCapacity, NodeSnapshot)
    with Session(settings.broker, wanted) as session:
        seen = session.overview()
        state = state_of(seen, node_of(seen, node), workload)
        node, workload = state.node, state.workload_id
        if state.desired is None:
            print(f"{workload} on {node} has no desired limits; nothing to release")
            return EXIT_OK
        said = _answer(session, Cleared(ResourceState, {"node": node, "workload_id": workload}))
        problem = session.no_connection
    if said is None:
        why = problem or "is it running?"
        raise CliError(f"resource_manager did not answer: it lets go when it hears of it; {why}")
    if said.desired is not None:
        wish = f"{workload} on {node} is still to have {describe(said.desired)}"
        raise CliError(f"{wish}: an action is under way, or a correction")
    print(f"{workload} on {node} is released; in force stays {describe_actual(said.actual)}")
    return EXIT_OK


def _answer(session: Session, cleared: Cleared) -> ResourceState | None:
    """Delete a state, and return the one that follows. Tries again while an action is under way.

    Raises CliError when the broker did not take the deletion.
    """
    session.clear(cleared)
    taken, said = False, None
    ends = time.monotonic() + ANSWER_WITHIN_S
    for heard in session.until(ends):
        message = heard.decoded
        if heard.topic != cleared.address:
            continue
        if isinstance(message, Cleared):
            taken, said = True, None
        elif isinstance(message, ResourceState) and (taken or message.desired is None):
            said = message
            if message.desired is None or time.monotonic() + 2 * AGAIN_S > ends:
                break
            time.sleep(AGAIN_S)  # a correction or an action is under way
            session.clear(cleared)
    if not taken and said is None:
        raise CliError(_not_deleted(session, [cleared.address]))
    return said


def forget_node(settings: Settings, node: str, *, force: bool) -> int:
    """Delete all that is retained of a node. Refuses while its agent runs, unless forced."""
    _must_be_name(node)
    kinds = (NodeInfo, NodeSnapshot, NodeCapacity, ResourceState, ComponentStatus)
    with Session(settings.broker, subscriptions_to(*kinds)) as session:
        said = (heard.decoded for heard in session.retained())
        kept = [one for one in said if isinstance(one, kinds) and _is_of(one, node)]
        if any(isinstance(one, ComponentStatus) and not away(one) for one in kept) and not force:
            raise CliError(f"the agent of {node} runs; stop it first, or say --force")
        if not kept:
            raise CliError(f"nothing is known of {node}; see `piriscale status`")
        # NodeInfo first: ResourceManager forgets the node by it, and then does not say the rest anew.
        kept.sort(key=lambda one: kinds.index(type(one)))
        gone = [
            Cleared(type(one), {name: getattr(one, name) for name in topic_of(type(one)).fields}) for one in kept
        ]
        left = _delete(session, node, gone)
    if left:
        raise CliError(f"still retained, or said anew meanwhile: {', '.join(left)}")
    print(f"{node} is forgotten")
    return EXIT_OK


def _delete(session: Session, node: str, gone: Sequence[Cleared]) -> list[str]:
    """Delete these of a node, and see that the broker did. Returns what of the node is retained nevertheless.

    Raises CliError when the broker did not.
    """
    for cleared in gone:
        session.clear(cleared)
    missing, left = {cleared.address for cleared in gone}, set[str]()
    deadline = time.monotonic() + ANSWER_WITHIN_S
    while (left_s := deadline - time.monotonic()) > 0:
        heard = session.receive(left_s)
        if heard is None:
            continue
        if _is_of(heard.decoded, node):
            left.add(heard.topic)
        elif isinstance(heard.decoded, Cleared):
            left.discard(heard.topic)
            if heard.topic in missing:
                missing.discard(heard.topic)
                deadline = deadline if missing else time.monotonic() + ANEW_WITHIN_S
    if missing:
        raise CliError(_not_deleted(session, missing))
    return sorted(left)


def _not_deleted(session: Session, topics: Iterable[str]) -> str:
    said = f"not known to be deleted after {ANSWER_WITHIN_S:g} s: {', '.join(sorted(topics))}"
    return "; ".join(filter(None, (said, session.no_connection)))


def _is_of(message: Decoded, node: str) -> bool:
    if isinstance(message, ComponentStatus):
        return (message.component, message.instance) == (Role.NODE_AGENT, node)
    return getattr(message, "node", None) == node


def _must_be_name(*names: str | None) -> None:
    for name in names:
        if name is not None and not is_name(name):
            raise UsageError(f"{name!r} is no name: letters, digits, '.', '_' and '-', up to 128")
