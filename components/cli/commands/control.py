"""`pause`, `resume`, `release` and `forget-node` each change retained topics, and wait for the confirmation."""

import time
from collections.abc import Iterable, Sequence
from typing import Annotated, Final

import typer

from components.cli.bus.connection import Session, state_of, subscriptions_to
from components.cli.errors import CliError
from components.cli.options import Configured, Node, OneWorkload, Scope, Workload, one_workload, require_names
from components.cli.pausing import FOR_PAUSING, control_of, policy_manager_ready, scope_of, switch
from components.cli.screen import remark, tell
from components.config.labels.merging import stable_name
from components.config.settings import Settings
from components.runtime.messaging.presence import away
from components.views.state.overview import Overview
from components.views.words.quantities import joined, listed
from components.wording.limits import describe, describe_actual, override_remedy
from schemas.codec import Cleared, Decoded
from schemas.message import Message, nearest
from schemas.messages.node import NodeInfo, NodeSnapshot
from schemas.messages.operations import ComponentStatus
from schemas.messages.resources import NodeCapacity, ResourceState
from schemas.messages.scaling import ScalingControl
from schemas.messages.sources import SourceSecrets
from schemas.topics import OBSERVABLE, Role, topic_of

ANSWER_WITHIN_S: Final = 10.0
AGAIN_S: Final = 0.5
REPUBLISH_WITHIN_S: Final = 1.0
"""Within this time a running component publishes again what was deleted."""
_RETAINED_OF_A_NODE: Final[tuple[type[Message], ...]] = (
    *(NodeInfo, NodeSnapshot, NodeCapacity, ResourceState, ComponentStatus),
    *(topic.message for topic in OBSERVABLE if topic.retained and "node" in topic.fields),
)
"""These are deleted in this order. After the first ones, the components forget the node and republish nothing."""


def pause(settings: Configured, name: OneWorkload = None, node: Scope = None, workload: Scope = None) -> None:
    """Pause automatic scaling. By hand it still works."""
    _control(settings, control_of(node, one_workload(name, workload), paused=True))


def resume(settings: Configured, name: OneWorkload = None, node: Scope = None, workload: Scope = None) -> None:
    """Resume automatic scaling."""
    _control(settings, control_of(node, one_workload(name, workload), paused=False))


def _control(settings: Settings, wanted: ScalingControl) -> None:
    # The names of nodes and workloads are needed only to warn of a name that matches nothing.
    with_names = (NodeInfo, NodeCapacity, ResourceState) if wanted.node or wanted.workload else ()
    with Session(settings.broker, subscriptions_to(*FOR_PAUSING, *with_names)) as session:
        overview = session.overview()
        wanted = wanted.model_copy(update={"node": wanted.node and overview.names.present(wanted.node)})
        unconfirmed = switch(session, overview, wanted)
    tell(joined("automatic scaling is", "paused" if wanted.paused else "resumed", scope_of(wanted)))
    if not policy_manager_ready(overview):
        tell("policy_manager is not ready now; this takes effect when it starts")
    for warning in filter(None, (unconfirmed, _unmatched(overview, wanted))):
        remark(f"warning: {warning}")


def _unmatched(overview: Overview, wanted: ScalingControl) -> str | None:
    """Return a warning if the node or the workload is not known. That is no error, because it may appear later."""
    nodes = overview.node_names | {node for node, _ in overview.workloads}
    states = (state for state in overview.workloads.values() if wanted.node in (None, state.node))
    names = {name for state in states for name in (state.workload_id, stable_name(state.policy)) if name}
    for what, name, known in (("node", wanted.node, nodes), ("workload", wanted.workload, names)):
        if name is not None and name not in known:
            similar = nearest(name, sorted(known))
            hint = f"Is {similar} meant?" if similar else "See `piriscale status`"
            return f"nothing matches, because no {what} is named {name} now; this applies if one appears. {hint}"
    return None


def release(settings: Configured, workload: Workload, node: Node = None) -> None:
    """Forget the desired limits of a workload.

    The limits in force stay, unless they are from `scale --for`. Drift is not corrected any more.
    """
    require_names(workload, node)
    wanted = subscriptions_to(ResourceState, NodeInfo, NodeCapacity, NodeSnapshot)
    with Session(settings.broker, wanted) as session:
        overview = session.overview()
        state = state_of(overview, node, workload)
        node = state.node
        workload = state.workload_id
        unit = overview.measures.report_of((node, workload)).unit
        override_hint = override_remedy(unit, None) if unit else ""
        if state.desired is None and state.removed is None:
            _confirm(f"{workload} on {node} has no desired limits; nothing to release", override_hint)
            return
        answer = _request_release(session, Cleared(ResourceState, {"node": node, "workload_id": workload}))
    if answer is None:
        why = session.no_connection or "is it running?"
        raise CliError(
            f"resource_manager did not answer; it releases the workload when it gets the request; {why}"
        )
    if answer.desired is not None:
        text = f"{workload} on {node} is not released, {describe(answer.desired)} is still desired"
        raise CliError(f"{text}: an action or a correction is under way")
    limits = f"its limits stay: {describe_actual(answer.actual)}"
    if answer.floors:
        limits = "what it had on request is taken back, and its other limits stay"
    _confirm(f"{workload} on {node} is released; {limits}", override_hint)


def _confirm(result: str, override_hint: str) -> None:
    tell(result)
    if override_hint:
        tell(override_hint, has_commands=True)


def _request_release(session: Session, cleared: Cleared) -> ResourceState | None:
    """Delete a retained state, which asks ResourceManager to release the workload. Returns its new state.

    Tries again while an action is under way. Raises CliError when the broker did not take the deletion.
    """
    session.clear(cleared)
    is_deleted = False
    answer = None
    deadline = time.monotonic() + ANSWER_WITHIN_S
    for delivery in session.until(deadline):
        message = delivery.decoded
        if delivery.topic != cleared.address:
            continue
        if isinstance(message, Cleared):
            is_deleted = True
            answer = None
        elif isinstance(message, ResourceState) and (is_deleted or message.desired is None):
            answer = message
            if message.desired is None or time.monotonic() + 2 * AGAIN_S > deadline:
                break
            time.sleep(AGAIN_S)  # a correction or an action is under way
            session.clear(cleared)
    if not is_deleted and answer is None:
        raise CliError(_not_deleted(session, [cleared.address]))
    return answer


def forget_node(
    settings: Configured,
    node: Annotated[str, typer.Argument(help="The node that is gone.")],
    force: Annotated[bool, typer.Option("--force", help="Even if its agent runs.")] = False,
) -> None:
    """Forget a node that is gone for good."""
    require_names(node)
    kinds = _RETAINED_OF_A_NODE
    with Session(settings.broker, subscriptions_to(*dict.fromkeys(kinds))) as session:
        messages = (delivery.decoded for delivery in session.retained())
        kept = [message for message in messages if isinstance(message, kinds) and _is_of(message, node)]
        statuses = [message for message in kept if isinstance(message, ComponentStatus)]
        running = {status.component for status in statuses if not away(status)}
        if running and not force:
            who = "agent" if Role.NODE_AGENT in running else Role.METRICS_ADAPTER
            raise CliError(f"the {who} of {node} runs; stop it first, or use --force")
        if not kept:
            raise CliError(f"nothing is known of {node}; see `piriscale status`")
        kept.sort(key=lambda message: kinds.index(type(message)))
        gone = [
            Cleared(type(message), {name: getattr(message, name) for name in topic_of(type(message)).fields})
            for message in kept
        ]
        session.clear(Cleared(SourceSecrets, {"node": node}))  # people may not read it, so nothing confirms this
        republished = _delete(session, node, gone)
    if republished:
        raise CliError(f"still retained, or published again meanwhile: {', '.join(republished)}")
    tell(f"{node} is forgotten")


def _delete(session: Session, node: str, gone: Sequence[Cleared]) -> list[str]:
    """Delete retained topics of a node. Returns those that are published again.

    Raises CliError when the broker does not confirm a deletion.
    """
    for cleared in gone:
        session.clear(cleared)
    missing = {cleared.address for cleared in gone}
    republished = set[str]()
    deadline = time.monotonic() + ANSWER_WITHIN_S
    while delivery := next(session.until(deadline), None):
        if _is_of(delivery.decoded, node):
            republished.add(delivery.topic)
        elif isinstance(delivery.decoded, Cleared):
            republished.discard(delivery.topic)
            if delivery.topic in missing:
                missing.discard(delivery.topic)
                if not missing:  # all are deleted, so only wait for what is published again
                    deadline = time.monotonic() + REPUBLISH_WITHIN_S
    if missing:
        raise CliError(_not_deleted(session, missing))
    return sorted(republished)


def _not_deleted(session: Session, topics: Iterable[str]) -> str:
    text = f"the broker did not confirm the deletion within {ANSWER_WITHIN_S:g} s: {', '.join(sorted(topics))}"
    return listed(text, session.no_connection)


def _is_of(message: Decoded, node: str) -> bool:
    if isinstance(message, ComponentStatus):
        return message.instance == node and message.component in (Role.NODE_AGENT, Role.METRICS_ADAPTER)
    return getattr(message, "node", None) == node
