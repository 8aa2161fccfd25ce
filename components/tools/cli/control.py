"""`pause` and `resume`: one retained message that PolicyManager heeds."""

import time
from typing import Final

from pydantic import ValidationError

from components.common.settings import Settings
from components.tools.cli.connection import Received, Session, subscriptions_to
from components.tools.cli.errors import EXIT_OK, CliError, UsageError
from components.tools.overview.words import joined
from schemas.codec import HEAD_BYTES
from schemas.enums import ConnectionState
from schemas.operations import ComponentStatus, DeadLetter
from schemas.scaling import ScalingControl
from schemas.topics import Role

ECHO_WITHIN_S: Final = 5.0
REFUSAL_WITHIN_S: Final = 0.5


def control(settings: Settings, *, paused: bool, node: str | None, workload: str | None) -> int:
    """Pause or resume, and see that the broker keeps it. Returns the exit code."""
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
        print("policy_manager is not ready now; it heeds this when it starts")
    return EXIT_OK


def _await_echo(session: Session, wanted: ScalingControl) -> Received:
    """What the broker accepted comes back to us as to everyone."""
    for heard in session.until(time.monotonic() + ECHO_WITHIN_S):
        message = heard.decoded
        if isinstance(message, ScalingControl) and message.id == wanted.id:
            return heard
    raise CliError("the broker did not take it; this user may not be allowed to write control/scaling")


def _await_refusal(session: Session, echo: Received) -> None:
    """Raises CliError if PolicyManager cannot heed it, which it says at once."""
    for heard in session.until(time.monotonic() + REFUSAL_WITHIN_S):
        letter = heard.decoded
        if isinstance(letter, DeadLetter) and letter.head == echo.payload[:HEAD_BYTES].hex():
            raise CliError(f"nothing has changed: {letter.message}")
