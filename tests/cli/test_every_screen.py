"""With long names too, each command and each error keeps within 100 columns, and shows no internals."""

import io
import os
import re
import shlex
import subprocess
import sys
import termios
from contextlib import chdir, redirect_stderr

import pytest
from typer.testing import CliRunner

from broker.bus import Delivery
from components.cli.commands import tail
from components.cli.main import COMMANDS, app
from components.cli.screen import console, page
from schemas.codec import encode
from tests.cli.fleet import workload
from tests.cli.system import MEASURES_OFTEN, PROGRAM, Child, configuration, status, until
from tests.cli.system import NODE as SHORT_NODE
from tests.fixtures.broker import has_mosquitto
from tests.requirements import require

WIDTH = 100
NODE = "central-vehicle-computer-01"
PREFIX = "infotainment_navigation-routing_"
NAME = f"{PREFIX}sim-1"
CERTS = "etc/piriscale/certificates-of-the-integration-bench"
WITH_LONG_NAMES = f"""
from components.node_agent.simulated import SimulatedRuntime
add = SimulatedRuntime.add
SimulatedRuntime.add = lambda self, name, *rest: add(self, "{PREFIX}" + name, *rest)
{PROGRAM}
"""
INTERNALS = re.compile(r"generation|revision|\b(cpu|memory)_limit\b|\b[A-Z]+_[A-Z_]+\b|Errno|Value error|pattern")
TO_COPY = re.compile(r" *((piriscale|mosquitto) [a-z-]+ .*|[a-z_ ]+  (-v )?/\S+|(\w+ = )?\S+)")
"""A command, a path in the table of `up`, or a single word. These may be wider."""

ANSWERS = [
    (0, f"scale {NAME} --cpu 0.6 --memory 300Mi"),
    (0, f"scale {NAME} --cpu 0.7 --dry-run"),
    (4, f"scale {NAME} --memory 8Mi"),
    (3, f"scale {NAME} --cpu 900"),
    (0, f"scale {PREFIX}sim-2 --created"),
    (0, f"own {NAME}"),
    (0, "status"),
    (0, f"why {NAME}"),
    (0, "history"),
    (0, "sources"),
    (0, "recommend"),
    *((0, f"recommend --format {form}") for form in ("podman", "quadlet", "compose", "kube", "pullpiri")),
    (0, f"recommend --reset {PREFIX}sim-2"),
    (0, f"pause {NAME} --node {NODE}"),
    (0, f"restore {NAME}"),
    (0, f"resume {NAME} --node {NODE}"),
    (0, f"release {NAME}"),
    (0, f"release {NAME}"),
    (0, "check"),
    (0, "doctor"),
    (
        0,
        "bundle 2027-01-10-WVWZZZ1JZXW000001-drive-on-the-test-track-at-night-in-the-rain.zip --vehicle car",
    ),
    (0, f"certs {CERTS} node_agent/{NODE} bridge/WVWZZZ1JZXW000001"),
    (0, f"broker-config {CERTS} --topic-prefix WVWZZZ1JZXW000002"),
    (0, "systemd-units build/root-file-system/etc/systemd/system --command /opt/piriscale/bin/piriscale"),
]
ERRORS = [
    "pause 'two words'",
    "history --since the-day-before-yesterday",
    "recommend --format yaml",
    "run policy-manger",
    "tail scaling/#/status/of/every/workload",
    f"forget-node '{NODE} of the vehicle'",
    f"reload -c {CERTS}/piriscale.toml",
    f"check {CERTS}/compose.production.yaml",
    f"certs {CERTS} application/{NODE}/{NAME}",
    f"broker-config {CERTS}",
    f"status --data {CERTS}/2027-01-10-WVWZZZ1JZXW000001.zip",
    "page",
]
OTHERS = {
    "up": "its table has a test of its own",
    "watch": "it fills its terminal, and without one it promises a line for each change",
    "demo": "tests/system/test_demo.py measures it",
    "schema": "it prints a document",
    "remove-brakes": "it prints only paths",
}


@pytest.fixture(autouse=True)
def default_width(monkeypatch):
    monkeypatch.delenv("COLUMNS", raising=False)


def faults(text):
    """The lines that are too wide, or have internals. `scale` names the code of a reason, for the manual."""
    lines = [line for line in text.splitlines() if not line.startswith("  reason: ")]
    return [
        line for line in lines if INTERNALS.search(line) or (len(line) > WIDTH and not TO_COPY.fullmatch(line))
    ]


def test_no_command_is_left_out():
    tried = {command.split()[0] for command in (*(command for _, command in ANSWERS), *ERRORS)}
    assert tried | set(OTHERS) == set(COMMANDS)


@pytest.mark.thorough
def test_the_table_of_up_and_all_answers_fit_in_a_pipe(tmp_path, real_processes, brief_doctor):
    require(has_mosquitto(), "mosquitto (apt-get install mosquitto)")
    settings = configuration(tmp_path, agent=MEASURES_OFTEN)
    settings.path.write_text(settings.path.read_text().replace(SHORT_NODE, NODE))
    environment = {"PIRISCALE_CONFIG": str(settings.path)}

    def run(command):
        return CliRunner().invoke(app, shlex.split(command), env=environment)

    up = Child(
        subprocess.Popen(
            [sys.executable, "-c", WITH_LONG_NAMES, "up", "--log-level", "error"],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
            env=os.environ | environment,
        )
    )
    try:
        while up.read_line() not in ("Ctrl-C ends it.\n", ""):
            pass
        found = {"up": faults(up.out)}
        until(lambda: len(status(settings)["workloads"]) == 3, "the workloads are known")
        until(lambda: "for all:" in run("recommend").stdout, "there is advice")
        with chdir(tmp_path):
            for code, command in ANSWERS:
                result = run(command)
                assert (result.exit_code, bool(result.stdout)) == (code, True), f"{command}: {result.output}"
                found[command] = faults(result.stdout)
    finally:
        up.end()

    assert {command: lines for command, lines in found.items() if lines} == {}


@pytest.mark.parametrize("command", ERRORS, ids=lambda command: command.split()[0])
def test_an_error_fits_its_terminal(tmp_path, monkeypatch, command):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PIRISCALE_CONFIG", str(configuration(tmp_path).path))
    reading, writing = os.openpty()
    termios.tcsetwinsize(writing, (24, WIDTH))
    with os.fdopen(reading) as shown, os.fdopen(writing, "w") as terminal, redirect_stderr(terminal):
        with pytest.raises(SystemExit) as end:
            app(shlex.split(command))
        print("end", file=terminal, flush=True)
        text = "".join(iter(shown.readline, "end\n"))

    assert end.value.code != 0
    assert text.startswith(("piriscale:", "error:"))
    assert faults(text) == []


def test_the_list_of_commands_cuts_no_summary():
    assert "...\n" not in CliRunner().invoke(app, ["--help"]).stdout.partition("Commands:")[2]


def tailed(*, wide):
    frame = encode(workload(NAME).model_copy(update={"node": NODE}))
    stream = io.StringIO()
    tail.show(
        console(stream) if wide else page(stream), Delivery(frame.topic, frame.payload, retained=True), wide=wide
    )
    return stream.getvalue()


def test_tail_puts_the_fields_below_the_topic_and_leaves_the_counters_to_wide():
    heading, *fields = tailed(wide=False).splitlines()
    (whole,) = tailed(wide=True).splitlines()

    assert heading.endswith(f" resources/state/{NODE}/{NAME}")
    assert max(map(len, fields)) <= WIDTH
    assert "sync_state=SYNCHRONIZED" in " ".join(fields)
    for detail in ("generation=", "revision=", "workload_id="):
        assert (detail in " ".join(fields), detail in whole) == (False, True)
