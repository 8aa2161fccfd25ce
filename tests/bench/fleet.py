"""`fleet`: the size of a bundle, and the time of the commands that write and read bundles.

A simulated vehicle with 20 containers runs. Its history is filled with a week of episodes, which are copies of a
recorded one with other ids, times and samples. The fleet is copies of its bundle under other names.
"""

import json
import random
import re
import sqlite3
import subprocess
import sys
import tarfile
import time
import zipfile
from contextlib import closing
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory

from components.tools.cli.bundles.layout import HISTORY, MANIFEST
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.cli.system import PROGRAM, configuration, until
from tests.stored.conftest import ARCHIVES

CONTAINERS = 20
FLEETS = (10, 1000, 10_000)
THOUSAND_WITHIN_S = 30
WEEK_MS = 7 * 86_400_000
EPISODES_A_WEEK = 7 * 12
"""Of each container: one an hour, in twelve hours of driving a day."""
RECORDED = "SELECT kind, id, at_ms, node, body FROM entry WHERE workload = 'late' AND kind != 'silence'"
INSERT = "INSERT INTO entry (kind, id, at_ms, node, workload, body) VALUES (?, ?, ?, ?, ?, ?)"
TELLS_ITS_MEMORY = """import atexit, os
atexit.register(lambda: os.write(2, open("/proc/self/status", "rb").read()))
"""
"""The peak that `wait4` reports includes the memory of the parent."""


def write_week(history: Path) -> int:
    """Write the history of a week, in the format of the recording. Returns the number of its entries."""
    with tarfile.open(ARCHIVES["0.11.0"]) as archive:
        history.write_bytes(archive.extractfile(HISTORY).read())
    dice, episodes = random.Random(1), CONTAINERS * EPISODES_A_WEEK
    with closing(sqlite3.connect(history)) as database, database:
        recorded = database.execute(RECORDED).fetchall()
        database.execute("DELETE FROM entry")
        for number in range(episodes):
            shift_ms = round(time.time() * 1000) - recorded[0][2] - WEEK_MS * (episodes - number) // (episodes + 1)
            database.executemany(INSERT, varied(recorded, f"sim-{1 + number % CONTAINERS}", shift_ms, dice))
    return episodes * len(recorded)


def varied(recorded: list[tuple], workload: str, shift_ms: int, dice: random.Random) -> list[tuple]:
    """The entries of the recorded episode, for another workload and time."""
    ids: dict[str, str] = {}

    def anew(text: str) -> str:
        text = re.sub(r"\b1[78]\d{11}\b", lambda found: str(int(found[0]) + shift_ms), text)
        text = re.sub(r"(?<=[:,\[])\d+\.\d+", lambda found: f"{float(found[0]) * dice.uniform(1, 1.2):.1f}", text)
        text = re.sub(r"[0-9a-f]{32}", lambda found: ids.setdefault(found[0], dice.randbytes(16).hex()), text)
        return text.replace('"late"', f'"{workload}"')

    return [(kind, anew(key), at + shift_ms, node, workload, anew(body)) for kind, key, at, node, body in recorded]


def write_fleet(bundle: Path, folder: Path, vehicles: int) -> None:
    """Copies without the history, which `recommend` does not read, and which would fill the disk."""
    folder.mkdir()
    with zipfile.ZipFile(bundle) as original, zipfile.ZipFile(rest := BytesIO(), "w", zipfile.ZIP_DEFLATED) as new:
        manifest = json.loads(original.read(MANIFEST))
        manifest["members"].remove(HISTORY)
        for name in manifest["members"]:
            new.writestr(name, original.read(name))
    for number in range(vehicles):
        (file := folder / f"{number}.zip").write_bytes(rest.getvalue())
        with zipfile.ZipFile(file, "a") as copy:
            copy.writestr(MANIFEST, json.dumps(manifest | {"vehicle": f"vehicle-{number}"}))


def timed(report: Report, what: str, *words: object, **goal: object) -> float:
    """Run a command, and note its time and its memory. Returns its seconds."""
    began = time.monotonic()
    command = [sys.executable, "-c", TELLS_ITS_MEMORY + PROGRAM, *map(str, words)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    seconds = time.monotonic() - began
    report.add(what, seconds, "s", **goal)
    report.add(f"{what}: memory", int(re.search(r"VmHWM:\s*(\d+)", done.stderr)[1]) / 1024, "MiB")
    if not done.stdout or "left out" in done.stderr:
        report.wrong.append(f"{what}: {done.stderr.partition('Name:')[0]}")
    return seconds


def bundle_vehicle(report: Report, folder: Path, what: str) -> Path:
    """Run a vehicle on this data folder, and time its bundle and the commands that read it."""
    settings, file = configuration(folder, containers=CONTAINERS), folder / "vehicle.zip"
    for _ in range(2):  # the first stop writes what `recommend` has learnt
        with settings.child("up", "--log-level", "error") as child:
            until(lambda: settings.cli("recommend").stdout.count("needed up to") == CONTAINERS, "advice")
            if file.exists():
                timed(report, f"bundle of {what}", "-c", settings.path, "bundle", file, most=5, absolute=True)
            child.end()
        file.touch()
    report.add(f"bundle of {what}: size", file.stat().st_size / 2**20, "MiB", most=2, absolute=True)
    for command in (("status",), ("why", "sim-1"), ("history",), ("recommend",)):
        timed(report, f"{command[0]} --data, {what}", *command, "--data", file)
    return file


def run(scale: Scale, _progress: Progress) -> Report:
    report = Report("fleet")
    with TemporaryDirectory(prefix="ps-fleet-") as temporary:
        new, old = Path(temporary, "new"), Path(temporary, "old")
        for folder in (new, old):
            folder.mkdir()
        report.remarks.append(f"the week has {write_week(old / HISTORY):,} entries")
        bundle_vehicle(report, new, "a new vehicle")
        file, quadlet = bundle_vehicle(report, old, "a week"), Path(temporary, "sim-1.container")
        quadlet.write_text("[Container]\nContainerName=sim-1\nImage=sim\nPodmanArgs=--memory=96m\n")
        for vehicles in (2, 20) if scale.short else FLEETS:
            write_fleet(file, folder := Path(temporary, str(vehicles)), vehicles)
            goal = {"most": max(1, vehicles / 1000) * THOUSAND_WITHIN_S, "absolute": True}
            timed(report, f"recommend, {vehicles:,} bundles", "recommend", "--data", folder, **goal)
            timed(report, f"check, {vehicles:,} bundles", "check", quadlet, "--data", folder, **goal)
    return report
