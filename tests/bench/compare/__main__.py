"""`python -m tests.bench.compare`: run a comparison, and read the runs that it stored."""

import time
from pathlib import Path
from typing import Annotated

import typer
from pydantic import ValidationError
from rich.console import Console

from components.tools.cli.demo.private_podman import missing
from tests.bench.compare import idle_services, memory_growth, memory_peaks, one_label, situations
from tests.bench.compare.comparison import Result
from tests.bench.compare.one_label import Program
from tests.bench.drive.contenders import Contender
from tests.bench.report import show

COMPARISONS = {
    module.COMPARISON.name: module.COMPARISON
    for module in (memory_peaks, memory_growth, one_label, idle_services, situations)
}

app = typer.Typer(add_completion=False, rich_markup_mode=None, help="The same load under several contenders.")
Results = Annotated[Path, typer.Argument(help="the file of runs, one on each line")]


@app.command()
def run(
    results: Results,
    name: Annotated[str, typer.Argument(help=f"one of: {', '.join(COMPARISONS)}")],
    *,
    contender: Annotated[
        list[Contender] | None, typer.Option("--contender", "-c", help="none: all that the benchmark has")
    ] = None,
    seed: Annotated[list[int] | None, typer.Option("--seed", "-s", help="one run for each; none: 1 to 3")] = None,
    seconds: Annotated[
        int | None, typer.Option(min=1, help="of a peak in one-label, of idle-services, of the hang in situations")
    ] = None,
    peaks: Annotated[int | None, typer.Option(min=1, help="their number in one-label")] = None,
    programs: Annotated[
        list[Program] | None,
        typer.Option("--programs", "-p", help="of one-label, if all are too much for the machine"),
    ] = None,
) -> None:
    """Append runs to the file, each as soon as it has ended. Repeat -c and -s for several values."""
    if name not in COMPARISONS:
        raise typer.BadParameter(f"{name!r} is none of {', '.join(COMPARISONS)}")
    comparison = COMPARISONS[name]
    if unknown := set(contender or ()) - set(comparison.full.contenders):
        raise typer.BadParameter(f"{name} has no {min(unknown)}; take {', '.join(comparison.full.contenders)}")
    options = {"contenders": contender, "seeds": seed, "seconds": seconds, "peaks": peaks, "programs": programs}
    given = {option: value for option, value in options.items() if value}
    if unknown := [option for option in given if getattr(comparison.full, option) is None]:
        raise typer.BadParameter(f"{name} takes no --{unknown[0]}")
    if lack := missing():
        raise SystemExit(f"{name} needs {lack}")
    earlier, began = _stored(results, create=True), time.monotonic()
    with results.open("a", encoding="utf-8") as file:
        for number, done in enumerate(comparison.results(comparison.full._replace(**given)), len(earlier) + 1):
            print(done.model_dump_json(), file=file, flush=True)
            print(f"{number}: {done}", flush=True)
    print(f"{time.monotonic() - began:.0f} s. For the medians: python -m tests.bench.compare report {results}")


@app.command()
def report(results: Results) -> None:
    """Print medians, the worst runs and the goals. Exit code 1: a run went wrong; a missed goal is only shown."""
    stored = _stored(results)
    reports = [COMPARISONS[name].report(stored) for name in COMPARISONS.keys() & {one.benchmark for one in stored}]
    if not reports:
        raise typer.BadParameter(f"{results} has no runs")
    screen = Console()
    screen.width = screen.width if screen.is_terminal else 160
    for one in sorted(reports, key=lambda one: one.name):
        show(one, screen)
    raise typer.Exit(code=1 if any(one.wrong for one in reports) else 0)


@app.command()
def timeline(
    results: Results,
    number: Annotated[int | None, typer.Argument(min=1, help="of the run; none: the last")] = None,
) -> None:
    """Print the values of a run, and what piriscale published during it."""
    stored = _stored(results)
    if len(stored) < (number or 1):
        raise typer.BadParameter(f"{results} has {len(stored)} runs")
    one = stored[number - 1 if number else -1]
    print(one, *(f"{at:7.2f} {text}" for at, text in one.events), sep="\n")


def _stored(results: Path, *, create: bool = False) -> list[Result]:
    try:
        if create:
            results.touch()
        lines = results.read_bytes().splitlines()
    except OSError as error:
        raise typer.BadParameter(str(error)) from None
    stored = []
    for number, line in enumerate(lines, start=1):
        try:
            stored.append(Result.model_validate_json(line))
        except ValidationError:
            raise typer.BadParameter(
                f"{results}, line {number} is no run of compare; remove it, or name another file"
            ) from None
    return stored


if __name__ == "__main__":
    app()
