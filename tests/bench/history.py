"""How long `why` and `history` take on a week of 50 workloads, each late once an hour."""

import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import closing
from pathlib import Path

from components.tools.episodes.store import Entry, Store
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.cli.system import PROGRAM
from tests.episodes.drive import Drive

COMMANDS = (
    "why w7",
    "history",
    "history --episodes --since 7d",
    "history --since 7d",
    "history --since 7d --needs",
)


def run(scale: Scale, progress: Progress) -> Report:
    report = Report("history")
    with tempfile.TemporaryDirectory() as name:
        one, week = Path(name), Path(name, "week")
        with closing(Drive(one)) as drive:
            drive.relieved_episode("w7")
            rows = drive.component._store.database.query("SELECT kind, id, node, body FROM entry")
        store = Store(week / "history.sqlite3", 64 * 2**20)
        with closing(store.database):
            for hours_ago in progress.each(range(scale.of(168, short=2), 0, -1), "hours"):
                at_ms = round((time.time() - 3599 * hours_ago) * 1000)
                entries = []
                for number in range(50):
                    unique = f"act-{hours_ago}-{number}-"
                    entries.extend(
                        Entry(
                            kind,
                            unique + key.removeprefix("act-"),
                            at_ms,
                            node,
                            f"w{number}",
                            body.replace("act-", unique),
                        )
                        for kind, key, node, body in rows
                    )
                store.write(entries)
        report.add("the file", (week / "history.sqlite3").stat().st_size / 2**20, "MiB", most=64, absolute=True)
        for command in progress.each(COMMANDS, "commands"):
            pairs = [(took_s(command, week), took_s(command, one)) for _ in range(scale.of(3, short=1))]
            value, baseline = map(statistics.median, zip(*pairs, strict=True))
            report.add(command, value, "s", baseline=baseline, most=1, absolute=True)
    report.remarks.append("Each episode has three scalings. The baseline is a history of one episode.")
    return report


def took_s(command: str, folder: Path) -> float:
    began = time.monotonic()
    subprocess.run(
        [sys.executable, "-c", PROGRAM, *command.split(), "--data", folder], check=True, capture_output=True
    )
    return time.monotonic() - began
