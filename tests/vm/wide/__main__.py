"""`python -m tests.vm.wide`: play scenes on the wide board, and print their medians."""

import tempfile
from collections import defaultdict
from itertools import product
from pathlib import Path
from typing import Annotated

import typer

from tests.bench.tables import markdown
from tests.vm.fleet import can_build
from tests.vm.wide.board import WideBoard
from tests.vm.wide.figures import report_of
from tests.vm.wide.scenes import CONTENDERS, SCENES, Play

USUAL = ("piriscale", "fixed", "weights")


def main(
    scenes: Annotated[
        list[str] | None, typer.Argument(help=f"of: {', '.join(SCENES)}; none: wide, urgent")
    ] = None,
    *,
    contender: Annotated[
        list[str] | None,
        typer.Option("--contender", "-c", help=f"of: {', '.join(CONTENDERS)}; none: {', '.join(USUAL)}"),
    ] = None,
    seed: Annotated[list[int] | None, typer.Option("--seed", "-s", min=0, help="none: 0 to 2")] = None,
    psi: Annotated[bool, typer.Option(help="whether the kernel measures pressure")] = True,
    real_time: Annotated[bool, typer.Option("--real-time", help="boot Debian's real-time kernel")] = False,
    cgroupfs: Annotated[bool, typer.Option("--cgroupfs", help="Podman makes cgroups without systemd")] = False,
    why: Annotated[
        float | None,
        typer.Option(help="the second at which `piriscale why` is asked; its own CPU spoils the figures"),
    ] = None,
    timelines: Annotated[
        Path | None, typer.Option(exists=True, file_okay=False, help="a folder for the time line of each run")
    ] = None,
) -> None:
    """Play scenes on an emulated board with eight processors. Repeat an option for several values."""
    for names, known in ((scenes, SCENES), (contender, CONTENDERS)):
        if unknown := set(names or ()) - set(known):
            raise typer.BadParameter(f"{min(unknown)!r} is none of {', '.join(known)}")
    if lack := can_build():
        raise SystemExit(f"the wide board needs {lack}")
    runs = defaultdict(list)
    with (
        tempfile.TemporaryDirectory() as scratch,
        WideBoard(Path(scratch), psi=psi, real_time=real_time, cgroupfs=cgroupfs) as board,
    ):
        board.set_up()
        for number, scene, name in product(seed or range(3), scenes or ("wide", "urgent"), contender or USUAL):
            runs[scene, name].append(run := board.run_of(Play(SCENES[scene], name, number), why))
            print(f"{scene}, {name}, seed {number}: {run}\n{run.why}".strip(), flush=True)
            if timelines:
                (timelines / f"{scene}-{name}-{number}.txt").write_text(run.timeline(), encoding="utf-8")
    print(markdown(report_of(runs)))


if __name__ == "__main__":
    app = typer.Typer(add_completion=False, rich_markup_mode=None)
    app.command()(main)
    app()
