"""The manual's page about the fleet, word for word."""

import os
import re
import subprocess
import sys
from contextlib import redirect_stdout
from io import StringIO
from pathlib import Path
from unittest.mock import patch

import pytest
from rich.text import Text

from components.cli.fleet.exclusions import LeftOut
from components.cli.fleet.past.rows import Wanted
from components.cli.fleet.past.tables import show_fleet_history
from tests.fixtures.broker import free_port, has_mosquitto
from tests.fleet.test_history import pack, summary
from tests.requirements import require
from tests.test_readme import MANUAL, blocks

PAGE = MANUAL / "fleet.md"
READER = """
set -e
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
sleep() {  # as long as this machine needs
    for n in 1 2; do
        for _ in $(seq 60); do
            [ $(piriscale recommend -c vehicle-$n.toml 2>&1 | grep -c 'needed at most') -gt 0 ] && break
            command sleep 1
        done
    done
}
"""


def words(table):
    """Without the CPU, the hours, the bars and the worst vehicle, which vary on a busy machine."""
    # There, the first sample may also come too late to show the start of a simulated container.
    table = re.sub(r"its\s+start\s+was\s+not\s+seen;", "", table)
    # If two vehicles are the worst, the last columns move below their rows, each with its head.
    table = re.sub(r"WORST|KILLS|\bworst\b|\bkills\b|·", "", table)
    return re.sub(r"[\d.]+ CPU|█+|\d\.\d+|vehicle-\d( \(\w+\),?)?", "", table).split()


@pytest.mark.timeout(300)
def test_two_vehicles_give_one_advice_that_opens_the_gate(tmp_path, real_processes):
    require(has_mosquitto(), "mosquitto (apt-get install mosquitto)")
    steps = "printf '\\f'\n".join(blocks(PAGE, "sh")).replace("1890$n", "${ports[n]}")
    script = f"ports=(0 {free_port()} {free_port()}){READER}{steps}"
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    environment = {**os.environ, "PATH": path, "XDG_STATE_HOME": str(tmp_path), "COLUMNS": "100"}
    ran = subprocess.run(
        ["bash", "-c", script], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
    )
    print(ran.stdout, ran.stderr)
    assert ran.returncode == 0
    _, _, read, advice, closed, opened, happened = ran.stdout.split("\f")
    assert "0.5 → 0.7" in read
    assert words(advice) == words(blocks(PAGE, "text")[0])
    assert max(map(len, (advice + closed + opened + happened).splitlines())) <= 100
    assert "its memory can reach only 48 MiB, but vehicle-1 has needed 64 MiB" in " ".join(closed.split())
    assert closed.endswith("the gate is closed\n")
    assert opened.endswith("the gate is open\n")
    assert re.search(r"attention is needed in \d of 2 vehicles", happened)
    assert re.search(r"sim-1 +sim:latest +2 +0.0 +0 +0 +0 .*64 MiB\s+too little data", happened)


def test_the_history_of_a_faulty_release_looks_as_shown(tmp_path):
    for number in range(1, 41):
        late = 1 if number == 7 else 0
        pack(tmp_path / f"vehicle-{number}.zip", summary(1, hours=12, late=late, late_s=4 * late))
    for number, kills in ((41, 3), (42, 9)):
        pack(tmp_path / f"vehicle-{number}.zip", summary(2, kills=kills, mib=256))
    shown = StringIO()
    with redirect_stdout(shown), patch.dict(os.environ, COLUMNS="100", NO_COLOR="1", TERM="xterm"):
        show_fleet_history([tmp_path], Wanted(), LeftOut(), needs=False, as_json=False)
    plain = Text.from_ansi(shown.getvalue()).plain
    assert plain.split() == blocks(PAGE, "text")[1].split(), plain
