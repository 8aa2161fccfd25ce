"""How long `scale --for` and `scale --created` take beside a plain `scale`, on a small and on a large node."""

import subprocess
import sys
import time
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.cli.system import NODE, PROGRAM, Configuration, configuration, until

PLAIN = ("--cpu", "0.6", "--node", NODE)
COMMANDS = (
    PLAIN,
    ("--cpu", "0.7", "--for", "10m", "--node", NODE),
    ("--cpu", "0.8", "--for", "10m"),
    ("--created",),
)
"""In this order, each has a limit to change."""


def timed(report: Report, settings: Configuration, options: tuple[str, ...]) -> float:
    began = time.monotonic()
    command = [sys.executable, "-c", PROGRAM, "-c", str(settings.path), "scale", "sim-1", *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if "COMPLETED" not in done.stdout:
        report.wrong.append(f"{' '.join(options)}: {done.stdout}{done.stderr}")
    return time.monotonic() - began


def measure(report: Report, containers: int, runs: int) -> None:
    with TemporaryDirectory(prefix="ps-requests-") as folder:
        settings = configuration(Path(folder), containers=containers)
        with settings.child("up", "--log-level", "error") as child:
            dry_run = ("scale", "sim-1", *PLAIN, "--dry-run", "--wait", "2")
            until(lambda: settings.cli(*dry_run).exit_code == 0, "it is ready")
            rounds = [[timed(report, settings, options) for options in COMMANDS] for _ in range(runs)]
            child.end()
    seconds = [median(times) for times in zip(*rounds, strict=True)]
    for options, value in zip(COMMANDS, seconds, strict=True):
        report.add(f"{containers} containers: scale {' '.join(options)}", value, "s", baseline=seconds[0])


def run(scale: Scale, progress: Progress) -> Report:
    report = Report("requests")
    for containers in progress.each((3,) if scale.short else (3, 500), "nodes"):
        measure(report, containers, scale.of(3, short=1))
    return report
