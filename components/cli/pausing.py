"""Pauses or resumes automatic scaling, and waits until the broker and PolicyManager have accepted that."""

import time
from typing import Final

from broker.bus import Delivery
from components.cli.bus.connection import Session, now_ms
from components.cli.errors import CliError
from components.cli.options import require_names
from components.runtime.messaging.pauses import Pause, pause_of
from components.views.state.newest import Key
from components.views.state.overview import Overview
from components.views.words.diagnoses import some_of
from components.views.words.quantities import in_order, joined
from schemas.codec import HEAD_BYTES
from schemas.enums import ConnectionState
from schemas.messages.instant import InstantChange, PermitStatus
from schemas.messages.node import NodeSnapshot
from schemas.messages.operations import ComponentStatus, DeadLetter
from schemas.messages.scaling import ScalingControl
from schemas.topics import Role

ECHO_WITHIN_S: Final = 5.0
REFUSAL_WITHIN_S: Final = 0.5
PERMITS_END_WITHIN_S: Final = 5.0
FOR_PAUSING: Final = (ScalingControl, ComponentStatus, DeadLetter, PermitStatus, InstantChange, NodeSnapshot)
"""The messages that a session must subscribe to before it calls `switch`."""


def control_of(node: str | None, workload: str | None, *, paused: bool) -> ScalingControl:
    """Return the message that pauses or resumes. Raises UsageError if a name is not valid."""
    require_names(node, workload)
    return ScalingControl(paused=paused, node=node, workload=workload, id=f"cli-{time.time_ns()}")


def scope_of(control: ScalingControl) -> str:
    """Say which workloads a pause applies to. The text is empty if it applies to all."""
    return joined(
        control.workload and f"on workload {control.workload}", control.node and f"on node {control.node}"
    )


def policy_manager_ready(overview: Overview) -> bool:
    """Return whether a PolicyManager is connected and works."""
    statuses = overview.instances(Role.POLICY_MANAGER).values()
    return any(status.state is ConnectionState.READY for status in statuses)


def switch(session: Session, overview: Overview, wanted: ScalingControl) -> str | None:
    """Publish the retained `control/scaling`, and keep `overview` up to date meanwhile.

    After a pause, returns a warning if the agents have not confirmed the end of their instant raises.
    Raises CliError if the broker does not accept the message, or if PolicyManager refuses it. PolicyManager does
    that at once, with a dead letter.
    """
    session.publish(wanted)
    # A dead letter identifies the refused message by its first bytes.
    head = _await_echo(session, overview, wanted).payload[:HEAD_BYTES].hex()
    for delivery in session.until(time.monotonic() + REFUSAL_WITHIN_S):
        letter = delivery.decoded
        overview.update(letter, now_ms())
        if isinstance(letter, DeadLetter) and letter.head == head:
            raise CliError(f"nothing has changed: {letter.message}")
    return _await_end_of_permits(session, overview, wanted) if wanted.paused else None


def _await_end_of_permits(session: Session, overview: Overview, pause: ScalingControl) -> str | None:
    """Wait until the agents change no paused workload by themselves, and have no change of one left to record.

    Returns a warning if they have not confirmed that.
    """
    deadline = time.monotonic() + PERMITS_END_WITHIN_S
    while (pending := unconfirmed(overview, pause)) and _may_confirm(overview, pending):
        if (delivery := next(session.until(deadline), None)) is None:
            break
        overview.update(delivery.decoded, now_ms())
    if not pending:
        return None
    return (
        f"the agent has not confirmed the end of instant raises for "
        f"{some_of([f'{name} on {node}' for node, name in pending])}. "
        "Their limits may still change until the agent gets a new permit; see `piriscale status`"
    )


def unconfirmed(overview: Overview, pause: ScalingControl) -> list[Key]:
    """Return the paused workloads that still have a permit, or an instant change that is not recorded yet."""
    active: set[Key] = set()
    for node in overview.permits:
        permit = overview.permit_of(node)
        # An agent that has said goodbye has ended its watcher. One that is lost may only lack its connection.
        if permit and overview.components[Role.NODE_AGENT, node].state is not ConnectionState.DISCONNECTED:
            names = (
                *(permitted.workload_id for permitted in permit.workloads),
                *overview.measures.unrecorded_on(node),
            )
            active.update((node, name) for name in names)
    scope = (Pause(True, pause.node, pause.workload),)
    return in_order(key for key in active if pause_of(scope, *key, overview.measures.stable_name_of(key)))


def _may_confirm(overview: Overview, keys: list[Key]) -> bool:
    agents = (overview.components[Role.NODE_AGENT, node] for node, _ in keys)
    return policy_manager_ready(overview) and any(agent.state is ConnectionState.READY for agent in agents)


def _await_echo(session: Session, overview: Overview, wanted: ScalingControl) -> Delivery:
    """Wait for our own message. The broker sends an accepted message to us, as to every other subscriber."""
    for delivery in session.until(time.monotonic() + ECHO_WITHIN_S):
        message = delivery.decoded
        overview.update(message, now_ms())
        if isinstance(message, ScalingControl) and message.id == wanted.id:
            return delivery
    raise CliError("the broker did not accept it; this user may not be allowed to write control/scaling")
