"""`pause`, `resume`, `release` and `forget-node`: each changes retained topics, and waits for the confirmation."""

import time
from collections.abc import Iterable, Sequence
from typing import Annotated, Final

import typer
from pydantic import ValidationError

from broker.bus import Delivery
from components.common.presence import away
from components.common.settings import Settings
from components.tools.cli.connection import Session, state_of, subscriptions_to
from components.tools.cli.errors import CliError, UsageError
from components.tools.cli.options import Configured, Node, Scope, Workload
from components.tools.overview.words import joined, listed
from schemas.codec import HEAD_BYTES, Cleared, Decoded
from schemas.enums import ConnectionState
from schemas.message import Message, is_name
from schemas.node import NodeInfo, NodeSnapshot
from schemas.operations import ComponentStatus, DeadLetter
from schemas.resources import NodeCapacity, ResourceState
from schemas.scaling import ScalingControl
from schemas.topics import TOPICS, Role, topic_of
from schemas.wording import describe, describe_actual, override_remedy

ECHO_WITHIN_S: Final = 5.0
REFUSAL_WITHIN_S: Final = 0.5
ANSWER_WITHIN_S: Final = 10.0
AGAIN_S: Final = 0.5
REPUBLISH_WITHIN_S: Final = 1.0
"""Within this time a running component publishes again what was deleted."""
_RETAINED_OF_A_NODE: Final[tuple[type[Message], ...]] = (
    *(NodeInfo, NodeSnapshot, NodeCapacity, ResourceState, ComponentStatus),
    *(topic.message for topic in TOPICS if topic.retained and "node" in topic.fields),
)
"""In the order of deletion. After the first ones the components forget the node, and do not publish it again."""


def pause(settings: Configured, node: Scope = None, workload: Scope = None) -> None:
    """Pause automatic scaling. By hand it still works."""
    _control(settings, node, workload, paused=True)


def resume(settings: Configured, node: Scope = None, workload: Scope = None) -> None:
    """Resume automatic scaling."""
    _control(settings, node, workload, paused=False)


def _control(settings: Settings, node: str | None, workload: str | None, *, paused: bool) -> None:
    """Publish the retained `control/scaling`, and see that the broker and PolicyManager take it."""
    try:
        wanted = ScalingControl(paused=paused, node=node, workload=workload, id=f"cli-{time.time_ns()}")
    except ValidationError as error:
        raise UsageError("; ".join(f"{m['loc'][-1]}: {m['msg']}" for m in error.errors())) from error
    with Session(settings.broker, subscriptions_to(ScalingControl, ComponentStatus, DeadLetter)) as session:
        present = session.overview().components.values()
        session.publish(wanted)
        _await_refusal(session, _await_echo(session, wanted))
    scope = (workload and f"on workload {workload}", node and f"on node {node}")
    print(joined("automatic scaling is", "paused" if paused else "resumed", *scope))
    if not any(one.component == Role.POLICY_MANAGER and one.state is ConnectionState.READY for one in present):
        print("policy_manager is not ready now; this takes effect when it starts")


def _await_echo(session: Session, wanted: ScalingControl) -> Delivery:
    """The broker sends an accepted message back to us, as to every subscriber."""
    for delivery in session.until(time.monotonic() + ECHO_WITHIN_S):
        message = delivery.decoded
        if isinstance(message, ScalingControl) and message.id == wanted.id:
            return delivery
    raise CliError("the broker did not accept it; this user may not be allowed to write control/scaling")


def _await_refusal(session: Session, echo: Delivery) -> None:
    """Raises CliError if PolicyManager refuses it. It does so at once, with a dead letter."""
    for delivery in session.until(time.monotonic() + REFUSAL_WITHIN_S):
        letter = delivery.decoded
        if isinstance(letter, DeadLetter) and letter.head == echo.payload[:HEAD_BYTES].hex():
            raise CliError(f"nothing has changed: {letter.message}")


def release(settings: Configured, workload: Workload, node: Node = None) -> None:
    """Forget the desired limits of a workload.

    The limits in force stay. Drift is not corrected any more.
    """
    _must_be_name(workload, node)
    wanted = subscriptions_to(ResourceState, NodeInfo, NodeCapacity, NodeSnapshot)
    with Session(settings.broker, wanted) as session:
        overview = session.overview()
        state = state_of(overview, node, workload)
        node, workload = state.node, state.workload_id
        unit = overview.measures.unit_of((node, workload))
        hidden = f"\n{override_remedy(unit, None)}" if unit and unit.overrides else ""
        if state.desired is None:
            print(f"{workload} on {node} has no desired limits; nothing to release{hidden}")
            return
        answer = _answer(session, Cleared(ResourceState, {"node": node, "workload_id": workload}))
        problem = session.no_connection
    if answer is None:
        why = problem or "is it running?"
        raise CliError(
            f"resource_manager did not answer; it releases the workload when it gets the request; {why}"
        )
    if answer.desired is not None:
        text = f"{workload} on {node} is not released, {describe(answer.desired)} is still desired"
        raise CliError(f"{text}: an action or a correction is under way")
    print(f"{workload} on {node} is released; its limits stay: {describe_actual(answer.actual)}{hidden}")


def _answer(session: Session, cleared: Cleared) -> ResourceState | None:
    """Delete a retained state, which asks ResourceManager to release the workload. Returns its new state.

    Tries again while an action is under way. Raises CliError when the broker did not take the deletion.
    """
    session.clear(cleared)
    taken, answer = False, None
    ends = time.monotonic() + ANSWER_WITHIN_S
    for delivery in session.until(ends):
        message = delivery.decoded
        if delivery.topic != cleared.address:
            continue
        if isinstance(message, Cleared):
            taken, answer = True, None
        elif isinstance(message, ResourceState) and (taken or message.desired is None):
            answer = message
            if message.desired is None or time.monotonic() + 2 * AGAIN_S > ends:
                break
            time.sleep(AGAIN_S)  # a correction or an action is under way
            session.clear(cleared)
    if not taken and answer is None:
        raise CliError(_not_deleted(session, [cleared.address]))
    return answer


def forget_node(
    settings: Configured,
    node: Annotated[str, typer.Argument(help="The node that is gone.")],
    force: Annotated[bool, typer.Option("--force", help="Even if its agent runs.")] = False,
) -> None:
    """Forget a node that is gone for good."""
    _must_be_name(node)
    kinds = _RETAINED_OF_A_NODE
    with Session(settings.broker, subscriptions_to(*dict.fromkeys(kinds))) as session:
        messages = (delivery.decoded for delivery in session.retained())
        kept = [one for one in messages if isinstance(one, kinds) and _is_of(one, node)]
        running = {one.component for one in kept if isinstance(one, ComponentStatus) and not away(one)}
        if running and not force:
            who = "agent" if Role.NODE_AGENT in running else Role.METRICS_ADAPTER
            raise CliError(f"the {who} of {node} runs; stop it first, or use --force")
        if not kept:
            raise CliError(f"nothing is known of {node}; see `piriscale status`")
        kept.sort(key=lambda one: kinds.index(type(one)))
        gone = [
            Cleared(type(one), {name: getattr(one, name) for name in topic_of(type(one)).fields}) for one in kept
        ]
        left = _delete(session, node, gone)
    if left:
        raise CliError(f"still retained, or published again meanwhile: {', '.join(left)}")
    print(f"{node} is forgotten")


def _delete(session: Session, node: str, gone: Sequence[Cleared]) -> list[str]:
    """Delete retained topics of a node. Returns those that are published again.

    Raises CliError when the broker does not confirm a deletion.
    """
    for cleared in gone:
        session.clear(cleared)
    missing, left = {cleared.address for cleared in gone}, set[str]()
    deadline = time.monotonic() + ANSWER_WITHIN_S
    while (left_s := deadline - time.monotonic()) > 0:
        delivery = session.receive(left_s)
        if delivery is None:
            continue
        if _is_of(delivery.decoded, node):
            left.add(delivery.topic)
        elif isinstance(delivery.decoded, Cleared):
            left.discard(delivery.topic)
            if delivery.topic in missing:
                missing.discard(delivery.topic)
                deadline = deadline if missing else time.monotonic() + REPUBLISH_WITHIN_S
    if missing:
        raise CliError(_not_deleted(session, missing))
    return sorted(left)


def _not_deleted(session: Session, topics: Iterable[str]) -> str:
    text = f"the broker did not confirm the deletion within {ANSWER_WITHIN_S:g} s: {', '.join(sorted(topics))}"
    return listed(text, session.no_connection)


def _is_of(message: Decoded, node: str) -> bool:
    if isinstance(message, ComponentStatus):
        return message.instance == node and message.component in (Role.NODE_AGENT, Role.METRICS_ADAPTER)
    return getattr(message, "node", None) == node


def _must_be_name(*names: str | None) -> None:
    for name in names:
        if name is not None and not is_name(name):
            raise UsageError(f"{name!r} is not a name: letters, digits, '.', '_' and '-', up to 128")
