"""`python -m tests.bench.drive`: the contest, with a choice of scenarios, rows and loads."""

import json
import time
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from components.node_agent.podman.private import missing
from tests.bench.__main__ import machine
from tests.bench.drive.play import PRIORITIES, Row
from tests.bench.drive.run import ROWS, Contest
from tests.bench.drive.scenarios import SCENARIOS, read_trace
from tests.bench.report import show
from tests.bench.scale import Progress

app = typer.Typer(add_completion=False, rich_markup_mode=None)


@app.command()
def main(
    scenarios: Annotated[list[str] | None, typer.Argument(help=f"of: {', '.join(SCENARIOS)}; none: two")] = None,
    *,
    row: Annotated[list[Row] | None, typer.Option(help="repeat it for several; none: all but release")] = None,
    seed: Annotated[int, typer.Option(help="of the first play; each further play takes the next")] = 1,
    plays: Annotated[int, typer.Option(min=1)] = 5,
    trace: Annotated[list[Path] | None, typer.Option(help="one rate a line; twice for two services")] = None,
    seconds: Annotated[float | None, typer.Option(min=1, max=240, help="end each play after this time")] = None,
    timeline: Annotated[
        typer.FileTextWrite | None, typer.Option(lazy=False, help="write each play's course")
    ] = None,
    output: Annotated[
        typer.FileTextWrite | None, typer.Option("--json", lazy=False, help="write the figures")
    ] = None,
) -> None:
    """Real programs share a node. Exit code 1: something went wrong; goals that are missed are only shown."""
    scenarios = scenarios or ["traces" if trace else "two"]
    if unknown := set(scenarios) - set(SCENARIOS):
        raise typer.BadParameter(f"{min(unknown)!r} is none of {', '.join(SCENARIOS)}")
    if ("traces" in scenarios) != bool(trace) or len(trace or ()) > len(PRIORITIES):
        raise typer.BadParameter("the scenario traces, and no other, takes --trace FILE once or twice")
    try:
        traces = [read_trace(file) for file in trace or ()]
    except (ValueError, OSError) as error:
        raise typer.BadParameter(str(error)) from None
    if lack := missing():
        raise SystemExit(f"drive needs {lack}")
    screen, began = Console(), time.monotonic()
    with Progress(screen) as progress:
        report = Contest(scenarios, row or ROWS, seed, plays, traces, seconds, timeline).run(
            progress, screen.print
        )
    report.took_s = time.monotonic() - began
    show(report, screen)
    if output:
        json.dump({"machine": machine(), "seed": seed, "plays": plays, "benchmarks": [report.document()]}, output)
    raise typer.Exit(code=1 if report.wrong else 0)


if __name__ == "__main__":
    app()
