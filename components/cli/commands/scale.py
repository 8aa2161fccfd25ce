"""`scale` and `own` publish one action, and show its phases until it ends."""

import inspect
import json
import time
import uuid
from collections.abc import Callable
from functools import partial
from typing import Annotated, Final

import typer
lazy from rich.console import Console

from components.cli.bus.connection import Session, node_of, state_of, subscriptions_to
from components.cli.errors import (
    EXIT_NOT_DONE,
    EXIT_OK,
    EXIT_REJECTED,
    EXIT_TIMED_OUT,
    CliError,
    UsageError,
    ignore_broken_pipe,
)
from components.cli.options import Configured, Json, Node, Workload
from components.cli.restoring.plan import changes, without_loans
from components.cli.screen import page, remark, say, styled, tell
from components.runtime.messaging.manual_action import CREATED_ID, RESTORE_ID, action_of, warnings_about
from components.runtime.messaging.releases import describe_mix
from components.views.words.reasons import reason_in_a_sentence
from components.wording.limits import describe, describe_actual, for_people
from schemas.enums import ActionOutcome, CauseType, Phase
from schemas.limits import KINDS, ROOMS, Limits, mismatches
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.node import NodeInfo, NodeSnapshot
from schemas.messages.operations import ComponentStatus
from schemas.messages.resources import NodeCapacity, ResourceState
from schemas.messages.scaling import Cause, NodeLoans, ScalingAction, ScalingStatus
from schemas.topics import ACTION_LIFETIME_S, Role
from schemas.units import parse_duration

OWN_WITHIN_S: Final = 60.0
ANSWER_MARGIN_S: Final = 2.0
"""An action that waits for capacity gives up this much earlier than the command, which then sees its end."""

LONGEST_S: Final = 86_400.0

_FOLLOWED: Final = (ScalingStatus, ComponentStatus, NodeInfo, NodeCapacity)
EXIT_OF: Final[dict[object, int]] = {ActionOutcome.COMPLETED: EXIT_OK, ActionOutcome.REJECTED: EXIT_REJECTED}


def _seconds(option: str, text: str) -> float:
    """Return the seconds of "500ms", "60s", "60", "5m" or "1h". Raises UsageError."""
    try:
        seconds = parse_duration(text)
    except ValueError:
        seconds = 0.0
    if not 0 < seconds <= LONGEST_S:
        raise UsageError(f"{option} {text!r}: write a duration of at most a day, such as 500ms, 60s, 5m or 1h")
    return seconds


def _with_limit_options(command: Callable[..., int]) -> Callable[..., int]:
    """Show typer one option for each kind of limit, in the place of the command's `**limits`."""
    settings, workload, *others, limits = inspect.signature(command).parameters.values()
    options = []
    for name, kind in KINDS.items():
        option = Annotated[str | None, typer.Option(f"--{kind.option}", help=f"{kind.title}: {kind.write}.")]
        options.append(inspect.Parameter(name, limits.KEYWORD_ONLY, default=None, annotation=option))
    vars(command)["__signature__"] = inspect.Signature([settings, workload, *options, *others])
    return command


@_with_limit_options
def scale(
    settings: Configured,
    workload: Annotated[
        str,
        typer.Argument(
            help="Exact name of the container, or its full id. Pullpiri's model also works, if it has one running "
            "container on the node."
        ),
    ],
    *,
    duration: Annotated[
        str | None,
        typer.Option("--for", help="At least this CPU and memory for so long: 90s, 10m. No new baseline."),
    ] = None,
    created: Annotated[
        bool, typer.Option("--created", help="Forget what was set, and return to the created limits.")
    ] = False,
    node: Node = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only say what would happen.")] = False,
    wait: Annotated[str, typer.Option(help="How long this command waits for the end: 60s, 5m.")] = "60s",
    on_shortage: Annotated[
        str, typer.Option(help="Without free capacity: reject, or wait (as long as --wait).")
    ] = "reject",
    priority: Annotated[
        int | None, typer.Option(help="0 to 100; default: 50. The highest gets capacity first.")
    ] = None,
    as_json: Json = False,
    **limits: str | None,
) -> int:
    """Change the limits of a running container.

    Exit code: 0 done, 3 rejected, 4 failed or inconsistent, 5 timed out.
    """
    wait_s = _seconds("--wait", wait)
    for_s = None if duration is None else _seconds("--for", duration)
    written = {KINDS[name].option: text for name, text in limits.items()}
    patience_s = max(wait_s - ANSWER_MARGIN_S, wait_s * 0.8)
    options = {"dry_run": dry_run, "on_shortage": on_shortage, "priority": priority, "wait_s": patience_s}
    if created and (for_s or any(written.values())):
        raise UsageError("--created takes neither a limit nor --for; it returns all limits to the created ones")
    if for_s and any(text for name, text in limits.items() if name not in ROOMS):
        raise UsageError("--for works only with --cpu and --memory; set other limits with a command of their own")
    with UsageError.instead_of(ValueError):  # mistakes are reported before anything is connected
        fields = {**written, **options, "workload": workload, "node": node or "unknown", "for_s": for_s}
        action = action_of(fields, f"{CREATED_ID if created else 'cli-'}{uuid.uuid4().hex}", CauseType.CLI)
    for warning in warnings_about(written):
        remark(warning)
    of_workloads = (NodeSnapshot, ResourceState) if created or not node else ()
    with Session(settings.broker, subscriptions_to(*_FOLLOWED, *of_workloads)) as session:
        if created:
            state = state_of(session.overview(), node, workload)
            return _return_to_created(session, action, state, wait_s, as_json=as_json)
        action = action.model_copy(update={"node": node or node_of(session.overview(), workload)})
        return _follow(session, action, wait_s, as_json=as_json)


def _return_to_created(
    session: Session, action: ScalingAction, state: ResourceState, wait_s: float, *, as_json: bool
) -> int:
    """Return a workload to the limits that it was created with, and return the exit code.

    A limit that the container was created without has its present value in the target, and is lifted.
    """
    created = state.created_with or Limits()
    desired = state.desired or Limits()
    changed = {*desired.by_name, *mismatches(created, state.actual or created)}
    where = {"node": state.node, "workload_id": state.workload_id}
    if not changed:
        text = f"{state.workload_id} on {state.node} has no limit that piriscale has set; nothing to undo"
        if as_json:
            print(json.dumps({**where, "outcome": ActionOutcome.COMPLETED, "message": text}))
        else:
            tell(text)
        return EXIT_OK
    cause = Cause(type=CauseType.CLI, message="back to the created limits")
    action = action.model_copy(update={**where, "target": desired.merged(created).only(changed), "cause": cause})
    return _follow(session, action, wait_s, as_json=as_json)


def own(settings: Configured, workload: Workload, node: Node = None) -> int:
    """Apply the desired limits of a workload again.

    For a limit that another program kept changing (CONTESTED). Exit codes are those of scale.
    """
    wanted = subscriptions_to(*_FOLLOWED, NodeSnapshot, ResourceState, WorkloadDemand, NodeLoans)
    with Session(settings.broker, wanted) as session:
        overview = session.overview()
        state = state_of(overview, node, workload)
        if state.desired is None:
            text = f"{state.workload_id} on {state.node} has no desired limits; set some with `piriscale scale`"
            raise CliError(text)
        # A manual action makes its target the baseline, which a loan, a preallocation or a request must never
        # become. So such limits are given back instead. Any action also applies the other desired limits.
        loans = changes(overview, [(state.node, state.workload_id)], without_loans)
        returned = {}
        for loan in loans:
            returned[loan.name] = min(loan.before, loan.target) if loan.name in ROOMS else loan.target
        # A lower CPU limit may have capped the desired burst. Asking for that burst anew would be refused.
        uncapped = state.desired.only([name for name, kind in KINDS.items() if kind.within is None])
        desired = state.desired if uncapped.empty else uncapped
        action = ScalingAction(
            action_id=f"{RESTORE_ID if returned else 'cli-'}{uuid.uuid4().hex}",
            node=state.node,
            workload_id=state.workload_id,
            target=Limits.model_validate(returned) if returned else desired,
            base_generation=state.generation,
            cause=Cause(type=CauseType.CLI),
        )
        return _follow(session, action, OWN_WITHIN_S, as_json=False)


def _asked(action: ScalingAction) -> str:
    if action.action_id.startswith(CREATED_ID):
        return "the limits that it was created with"
    target = describe(action.target)
    return f"at least {target} for {action.for_s:g} s" if action.for_s else target


def _follow(session: Session, action: ScalingAction, wait_s: float, *, as_json: bool) -> int:
    """Publish an action and show its phases, until it ends or the time is up. Returns the exit code."""
    screen = page()
    began = time.monotonic()
    last = None
    controller = "was never seen"
    statuses: dict[tuple[str, str], ComponentStatus] = {}
    show = ignore_broken_pipe()(partial(say, screen))
    screen.quiet = as_json
    show(f"{action.workload_id} on {action.node}: {_asked(action)}")
    try:
        session.submit(action, wait_s)
        for delivery in session.until(began + wait_s):
            status = delivery.decoded
            elapsed_ms = round((time.monotonic() - began) * 1000)
            if isinstance(status, ComponentStatus):
                statuses[status.component, status.instance] = status
                if status.component == Role.ACTION_CONTROLLER:
                    controller = f"is {status.state}"
            if not isinstance(status, ScalingStatus) or status.action_id != action.action_id:
                continue
            if status.final:
                with ignore_broken_pipe():
                    _show_end(screen, action, status, elapsed_ms, as_json=as_json)
                return EXIT_OF.get(status.outcome, EXIT_NOT_DONE)
            if last != (status.phase, status.message):
                is_repeat = last is not None and last[1] == status.message
                last = (status.phase, status.message)
                lead = f"  {status.phase:<11}{elapsed_ms:>7} ms  "
                # While it confirms, the message only has the kernel's values, which the last line shows in words.
                detail = "" if is_repeat or status.phase is Phase.CONFIRMING else for_people(status.message)
                show((lead + detail).rstrip(), indent=len(lead))
    except KeyboardInterrupt:
        remark(f"the action {action.action_id} goes on; see `piriscale status`")
        raise
    finally:
        if mix := describe_mix(statuses.values()):
            remark(mix)
    raise CliError(_timeout_text(session, action, wait_s, last[0] if last else None, controller), EXIT_TIMED_OUT)


def _show_end(
    screen: Console, action: ScalingAction, status: ScalingStatus, elapsed_ms: int, *, as_json: bool
) -> None:
    """Print the final status of an action, and the limits that are now in force."""
    if as_json:
        print(status.model_dump_json(exclude_none=True), flush=True)
        return
    outcome = str(status.outcome)
    explanation = reason_in_a_sentence(status.reason, status.message)
    say(screen, f"{outcome}: {explanation}" if explanation else outcome, styled(outcome))
    if status.reason is not None:  # the manual lists the remedies by this code
        say(screen, f"  reason: {status.reason}", "dim")
    if status.actual is not None and not status.dry_run:
        say(screen, f"  in force: {describe_actual(status.actual, action.target)}, after {elapsed_ms} ms")


def _timeout_text(
    session: Session, action: ScalingAction, wait_s: float, phase: Phase | None, controller: str
) -> str:
    after = f"after {wait_s:g} s"
    subject = f"action {action.action_id}"
    if problem := session.no_connection:
        return f"no result {after}: {problem}. The {subject} may still be carried out"
    if phase is not None:
        return f"not finished {after}, in phase {phase}; the {subject} goes on"
    return (
        f"no answer {after}: action_controller {controller} on this broker. If it comes back within "
        f"{ACTION_LIFETIME_S // 60} minutes, the {subject} may still be carried out"
    )
