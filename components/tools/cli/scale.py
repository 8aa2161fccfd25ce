"""`scale`: one action, said again until its final status comes."""

import re
import sys
import time
import uuid
from collections.abc import Iterator, Mapping
from typing import Any, Final

from components.common.by_hand import action_of
from components.common.repeater import Repeater
from components.common.settings import Settings
from components.tools.cli.connection import Session, subscriptions_to
from components.tools.cli.errors import (
    EXIT_NOT_DONE,
    EXIT_OK,
    EXIT_REJECTED,
    EXIT_TIMED_OUT,
    CliError,
    UsageError,
)
from components.tools.cli.nodes import node_of, state_of
from components.tools.cli.screen import console, styled
from components.tools.cli.streams import reader_may_go
from components.tools.overview.words import describe, describe_actual, joined
from schemas.enums import ActionOutcome, CauseType, Phase
from schemas.node import NodeInfo, NodeSnapshot
from schemas.operations import ComponentStatus
from schemas.resources import NodeCapacity, ResourceState
from schemas.scaling import Cause, ScalingAction, ScalingStatus
from schemas.topics import Role

OWN_WITHIN_S: Final = 60.0
LEFT_FOR_THE_ANSWER_S: Final = 2.0
"""An action that waits for room gives up so long before we do, so that we hear its end."""

_DURATION: Final = re.compile(r"(?P<number>\d+(?:\.\d+)?)\s*(?P<unit>ms|s|m|h|)")
_SECONDS: Final = {"ms": 0.001, "s": 1.0, "": 1.0, "m": 60.0, "h": 3600.0}
LONGEST_S: Final = 86_400.0

EXIT_OF: Final[dict[object, int]] = {ActionOutcome.COMPLETED: EXIT_OK, ActionOutcome.REJECTED: EXIT_REJECTED}


def parse_duration(text: str, option: str) -> float:
    """Seconds of "500ms", "60s", "60", "5m" or "1h". Raises UsageError, naming the option."""
    match = _DURATION.fullmatch(text.strip())
    seconds = float(match["number"]) * _SECONDS[match["unit"]] if match else 0.0
    if not 0 < seconds <= LONGEST_S:
        raise UsageError(f"{option} {text!r}: write a duration of at most a day, such as 500ms, 60s, 5m or 1h")
    return seconds


def scale(settings: Settings, written: Mapping[str, Any], node: str | None, wait: str, *, as_json: bool) -> int:
    """Carry out one scaling and show how it goes. `written`: see `action_of`. Returns the exit code."""
    wait_s = parse_duration(wait, "--wait")

    def action(on_node: str) -> ScalingAction:
        patience_s = max(wait_s - LEFT_FOR_THE_ANSWER_S, wait_s * 0.8)
        asked = {**written, "node": on_node, "wait_s": patience_s}
        try:
            return action_of(asked, f"cli-{uuid.uuid4().hex}", CauseType.CLI)
        except ValueError as error:
            raise UsageError(str(error)) from error

    action(node or "unknown")  # mistakes first, before anything is connected
    topics = subscriptions_to(ScalingStatus, ComponentStatus, NodeInfo, NodeCapacity)
    with Session(settings.broker, topics) as session:
        chosen = action(node or node_of(session.overview(), None))
        return _follow(session, chosen, wait_s, as_json=as_json)


def own(settings: Settings, workload: str, node: str | None) -> int:
    """Ask for what is desired already: an action by hand, which ends a contest. Returns the exit code."""
    topics = subscriptions_to(ScalingStatus, ComponentStatus, NodeInfo, NodeCapacity, NodeSnapshot, ResourceState)
    with Session(settings.broker, topics) as session:
        seen = session.overview()
        state = state_of(seen, node_of(seen, node), workload)
        if state.desired is None:
            text = f"nothing is desired of {state.workload_id} on {state.node}; say what with `piriscale scale`"
            raise CliError(text)
        action = ScalingAction(
            action_id=f"cli-{uuid.uuid4().hex}",
            node=state.node,
            workload_id=state.workload_id,
            target=state.desired,
            base_generation=state.generation,
            cause=Cause(type=CauseType.CLI),
        )
        return _follow(session, action, OWN_WITHIN_S, as_json=False)


def _follow(session: Session, action: ScalingAction, wait_s: float, *, as_json: bool) -> int:
    """Publish an action and show its phases, until it ends or the time is up. Returns the exit code."""
    screen, began = console(), time.monotonic()
    last, controller = None, "was never seen"

    def show(text: str, style: str = "") -> None:
        with reader_may_go(sys.stdout):
            screen.print(text, style=style)

    screen.quiet = as_json
    show(f"{action.workload_id} on {action.node}: {describe(action.target)}")
    try:
        for status in _answers(session, action, began + wait_s):
            elapsed_ms = round((time.monotonic() - began) * 1000)
            if isinstance(status, ComponentStatus):
                controller = f"says {status.state}"
            elif status.final:
                show(joined(status.outcome, status.reason, status.message), styled(str(status.outcome)))
                if as_json:
                    with reader_may_go(sys.stdout):
                        print(status.model_dump_json(exclude_none=True), flush=True)
                elif status.actual is not None and not status.dry_run:
                    show(f"  in force: {describe_actual(status.actual, action.target)}, after {elapsed_ms} ms")
                return EXIT_OF.get(status.outcome, EXIT_NOT_DONE)
            elif last != (status.phase, status.message):
                last = (status.phase, status.message)
                show(f"  {status.phase:<11}{elapsed_ms:>7} ms  {status.message}".rstrip())
    except KeyboardInterrupt:
        print(f"piriscale: the action {action.action_id} goes on; see `piriscale status`", file=sys.stderr)
        raise
    raise CliError(_why_no_end(session, action, wait_s, last[0] if last else None, controller), EXIT_TIMED_OUT)


def _answers(
    session: Session, action: ScalingAction, deadline: float
) -> Iterator[ScalingStatus | ComponentStatus]:
    """Repeat the action until the deadline. Yields its statuses, and those of ActionController."""
    repeater = Repeater()
    session.publish(repeater.repeat("action", action, time.monotonic()))
    while (now := time.monotonic()) < deadline:
        for request in repeater.due(now):
            session.publish(request)
        heard = session.receive(min(0.2, deadline - now))
        match message := heard and heard.decoded:
            case ScalingStatus(action_id=action.action_id) | ComponentStatus(component=Role.ACTION_CONTROLLER):
                yield message


def _why_no_end(
    session: Session, action: ScalingAction, wait_s: float, phase: Phase | None, controller: str
) -> str:
    after, it = f"after {wait_s:g} s", f"action {action.action_id}"
    if problem := session.no_connection:
        return f"no end was heard of {after}: {problem}. The {it} may be carried out nevertheless"
    if phase is not None:
        return f"not finished {after}, in phase {phase}; the {it} goes on"
    return (
        f"no answer {after}: action_controller {controller} on this broker. If it comes back, "
        f"the {it} may still be carried out"
    )
