"""`restore` pauses automatic scaling, and returns limits and weights to their baselines."""

import json
from collections.abc import Callable, Iterable
from functools import partial
from typing import Annotated, Any, Final

import typer

from components.cli.bus.connection import Session, state_of
from components.cli.errors import EXIT_FAILURE, EXIT_OK, CliError, UsageError, ignore_broken_pipe
from components.cli.options import Configured, Json, OneWorkload, Scope, one_workload
from components.cli.pausing import control_of, policy_manager_ready, scope_of, switch
from components.cli.restoring.plan import baselines, changes
from components.cli.restoring.restorer import SUBSCRIPTIONS, Restorer, Result, complete_overview
from components.cli.screen import page, say
from components.node_agent.watcher.kernel.brake_files import remove_abandoned
from components.views.state.newest import Key
from components.views.state.overview import Overview
from components.views.words.quantities import in_order, joined
from components.views.words.reasons import reason_in_a_sentence
from components.wording.limits import for_people
from schemas.enums import Reason
from schemas.messages.scaling import ScalingControl

WITHIN_S: Final = 120.0
CONTINUED_INDENT: Final = 4
"""Each change is indented by two columns, so a line that continues one needs more."""


def restore(
    settings: Configured,
    name: OneWorkload = None,
    *,
    workload: Scope = None,
    everything: Annotated[bool, typer.Option("--all", help="Every workload, or all on --node.")] = False,
    node: Annotated[str | None, typer.Option("--node", "-n", help="Only on this node.")] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only say what would happen.")] = False,
    as_json: Json = False,
) -> int:
    """Pause scaling, and return limits to their baselines.

    CPU weights return too. A baseline is what the container was created with, or what a person last set. Memory
    that is in use is never taken. Exit code 1 if a limit could not be restored.
    """
    workload = one_workload(name, workload)
    if everything == (workload is not None):
        raise UsageError("name one workload, as in `piriscale restore web`, or use --all")
    control_of(node, workload, paused=True)  # a wrong name is reported before anything is connected
    screen = page()
    screen.quiet = as_json
    show = ignore_broken_pipe()(partial(say, screen, indent=CONTINUED_INDENT))
    if not dry_run:
        remove_abandoned()  # a watcher that runs removes its brakes with the pause
    with Session(settings.broker, SUBSCRIPTIONS) as session:
        overview = complete_overview(session)
        pause = _pause_for(overview, node, workload)
        resume = joined("piriscale resume", pause.workload, node and f"--node {node}")
        unconfirmed = None if dry_run else switch(session, overview, pause)
        paused = joined("automatic scaling", "would be paused" if dry_run else "is paused", scope_of(pause))
        show(paused if dry_run else f"{paused}; to switch it on again, run: {resume}", has_commands=True)
        gone = _gone(overview, pause)
        restorer = Restorer(
            session, overview, lambda key: _covers(pause, key) and key not in gone, baselines, dry_run=dry_run
        )
        results = []
        for result in restorer.carry_out("piriscale restore", WITHIN_S):
            results.append(result)
            show(_line(result, dry_run=dry_run), style="" if result.restored else "bold red")
    notes = list(_notes(overview, gone))
    if unconfirmed:
        notes.append(unconfirmed)
    complete = all(result.restored for result in results)
    if as_json:
        summary = {"dry_run": dry_run, "restored": complete, "resume": resume, "notes": notes}
        print(json.dumps(summary | {"changes": [_document(result) for result in results]}))
    _summarize(show, results, notes, dry_run=dry_run)
    return EXIT_OK if complete else EXIT_FAILURE


def _pause_for(overview: Overview, node: str | None, workload: str | None) -> ScalingControl:
    """Return the pause for the workloads that the user means. Raises CliError if there are none."""
    if workload is not None:
        state = state_of(overview, node, workload)
        return control_of(state.node, state.workload_id, paused=True)
    if node is not None and node not in overview.node_names:
        raise CliError(f"the node {node} is not known; see `piriscale status`")
    if not (overview.nodes or overview.workloads):
        raise CliError("no node is known on this broker, so there are no baselines to return to")
    return control_of(node, None, paused=True)


def _covers(pause: ScalingControl, key: Key) -> bool:
    node, workload = key
    return pause.node in (None, node) and pause.workload in (None, workload)


def _gone(overview: Overview, pause: ScalingControl) -> set[Key]:
    """Return the selected workloads that are not at their baseline, but have no container to change."""
    states = overview.workloads.items()
    keys = (key for key, state in states if state.reason is Reason.UNKNOWN_WORKLOAD and _covers(pause, key))
    return {change.key for change in changes(overview, keys, baselines)}


def _notes(overview: Overview, gone: Iterable[Key]) -> Iterable[str]:
    for node, name in in_order(gone):
        yield (
            f"{name} on {node} has no container now. A new container of that name would get its changed limits; "
            f"`piriscale release {name} --node {node}` prevents that"
        )
    if not policy_manager_ready(overview):
        yield "policy_manager is not ready now, so the baselines are those that it published last"


def _line(result: Result, *, dry_run: bool) -> str:
    if result.restored:
        return joined(" ", str(result.change), result.message and f"({for_people(result.message)})")
    why = reason_in_a_sentence(result.reason, result.message)
    return f"  {result.change} {'would not be' if dry_run else 'was not'} restored: {why}"


def _summarize(show: Callable[[str], None], results: list[Result], notes: list[str], *, dry_run: bool) -> None:
    for note in notes:
        show(f"note: {note}")
    if left := sum(not result.restored for result in results):
        verb = "would not be" if dry_run else "could not be"
        show(f"{left} of {len(results)} limits {verb} restored; remove the cause, and run this command again")
    elif not results:
        show("nothing to restore")
    else:
        show("this was a dry run, and nothing has changed" if dry_run else "the baselines are in force")


def _document(result: Result) -> dict[str, Any]:
    change = result.change
    node, workload = change.key
    document = {
        "node": node,
        "workload_id": workload,
        "limit": change.name,
        "before": change.before,
        "baseline": change.target,
        "restored": result.restored,
    }
    if result.reason:
        document["reason"] = result.reason
    if result.message:
        document["message"] = result.message
    return document
