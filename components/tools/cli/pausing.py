"""Pauses or resumes automatic scaling, and waits until the broker and PolicyManager have accepted that."""

import time
from typing import Final

from pydantic import ValidationError

from broker.bus import Delivery
from components.tools.cli.connection import Session, now_ms
from components.tools.cli.errors import CliError, UsageError
from components.tools.overview.overview import Overview
from components.tools.overview.words import joined
from schemas.codec import HEAD_BYTES
from schemas.enums import ConnectionState
from schemas.operations import ComponentStatus, DeadLetter
from schemas.scaling import ScalingControl
from schemas.topics import Role

ECHO_WITHIN_S: Final = 5.0
REFUSAL_WITHIN_S: Final = 0.5
FOR_PAUSING: Final = (ScalingControl, ComponentStatus, DeadLetter)
"""The messages that a session must subscribe to before it calls `switch`."""


def control_of(node: str | None, workload: str | None, *, paused: bool) -> ScalingControl:
    """The message that pauses or resumes. Raises UsageError if a name is not valid."""
    try:
        return ScalingControl(paused=paused, node=node, workload=workload, id=f"cli-{time.time_ns()}")
    except ValidationError as error:
        raise UsageError("; ".join(f"{m['loc'][-1]}: {m['msg']}" for m in error.errors())) from error


def scope_of(control: ScalingControl) -> str:
    """The workloads that a pause applies to, in words. The text is empty if it applies to all."""
    return joined(
        control.workload and f"on workload {control.workload}", control.node and f"on node {control.node}"
    )


def policy_manager_ready(overview: Overview) -> bool:
    """Whether a PolicyManager is connected and works."""
    return any(one.state is ConnectionState.READY for one in overview.instances(Role.POLICY_MANAGER).values())


def switch(session: Session, overview: Overview, wanted: ScalingControl) -> None:
    """Publish the retained `control/scaling`, and keep `overview` up to date meanwhile.

    Raises CliError if the broker does not accept the message, or if PolicyManager refuses it. PolicyManager does
    that at once, with a dead letter.
    """
    session.publish(wanted)
    head = _await_echo(session, overview, wanted).payload[:HEAD_BYTES].hex()
    for delivery in session.until(time.monotonic() + REFUSAL_WITHIN_S):
        overview.update(letter := delivery.decoded, now_ms())
        if isinstance(letter, DeadLetter) and letter.head == head:
            raise CliError(f"nothing has changed: {letter.message}")


def _await_echo(session: Session, overview: Overview, wanted: ScalingControl) -> Delivery:
    """The broker sends an accepted message back to us, as to every subscriber."""
    for delivery in session.until(time.monotonic() + ECHO_WITHIN_S):
        overview.update(message := delivery.decoded, now_ms())
        if isinstance(message, ScalingControl) and message.id == wanted.id:
            return delivery
    raise CliError("the broker did not accept it; this user may not be allowed to write control/scaling")
