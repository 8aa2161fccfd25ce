"""In `demo`, piriscale reacts to a CPU peak, to two memory peaks on a small node, and to two CPU peaks together.

This module starts the containers and `piriscale up`. The parts are in `cpu_peaks`, `memory_peaks` and `duet`.
"""

import contextlib
import json
import signal
import sys
import tempfile
from pathlib import Path
from typing import Annotated, Any, Final

import typer
from rich.console import Console

from components.cli.bus.connection import Session, subscriptions_to
from components.cli.demo import duet
from components.cli.demo.applications import (
    CAPACITY,
    NODE,
    SIMULATED,
    THRESHOLD_MS,
    child,
    contained,
    free_port,
    last_lines,
)
from components.cli.demo.cpu_peaks import CpuPeaks
from components.cli.demo.memory_peaks import MemoryPeaks
from components.cli.demo.stage import Stage
from components.cli.demo.waiting import waiting_for
from components.cli.errors import EXIT_FAILURE, EXIT_OK, CliError
from components.cli.options import Json
from components.cli.screen import page, say
from components.config.settings.broker import BrokerSettings
from components.views.words.steps import CHAIN
from schemas.limits import CPU
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.instant import PermitStatus
from schemas.messages.metrics import AppMetrics, ContainerMetrics

CONFIGURATION: Final = """\
[broker]
port = {port}
[monitoring]
repeat_s = 5
[[monitoring.thresholds]]
workload = "{application.workload}"
latency_ms = {threshold_ms}
[[policy]]
workload = "{application.workload}"
priority = 100
instant = false  # each of its raises takes the whole chain, which the first part shows
[[policy]]
workload = "{application.job}"
class = "background"
[metrics]
port = 0
[dashboard]
port = 0
[node_agent]
node = "{node}"
metrics_interval_s = 0.5
{application.settings}
"""


def demo(
    simulated: Annotated[bool, typer.Option("--simulated", help="Simulate the container: no Podman.")] = False,
    as_json: Json = False,
) -> int:
    """Watch services get through peaks of CPU and memory.

    Exit code 0 means that the kernel's CPU limit rose to the desired one and was still enough in the second peak,
    each scaled service survived its memory peak, and most answers were in time in the peaks that overlap.
    On a busy machine, a scene that misses its aim says so instead, and is no failure.
    """
    screen = page(sys.stderr if as_json else sys.stdout)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # Podman refuses a runroot of more than 50 characters.
    short = tempfile.gettempdir() if len(tempfile.gettempdir()) <= 20 else "/tmp"  # noqa: S108
    try:
        with contextlib.ExitStack() as cleanup:
            folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="piriscale-", dir=short)))
            result = _play(screen, folder, cleanup, simulated=simulated)
    except KeyboardInterrupt:
        say(screen, "interrupted; everything the demo started was stopped and removed")
        raise
    if as_json:
        print(json.dumps(result), flush=True)
    return EXIT_FAILURE if result["problems"] else EXIT_OK


def _play(screen: Console, folder: Path, cleanup: contextlib.ExitStack, *, simulated: bool) -> dict[str, Any]:
    what = "SIMULATED: only piriscale is real" if simulated else "two containers, each with 0.1 CPU"
    say(screen, f"• starting the application and a background job ({what})")
    file = folder / "piriscale.toml"
    port = free_port()
    with waiting_for(screen, folder, "Podman to start the containers"):
        application = SIMULATED if simulated else contained(folder, port, cleanup)
    say(screen, "• starting piriscale: a broker of its own and all components")
    text = CONFIGURATION.format(port=port, node=NODE, threshold_ms=THRESHOLD_MS, application=application)
    file.write_text(text, encoding="utf-8")
    program = "from components.cli.main import main; main()"
    log = folder / "piriscale.log"
    command = [sys.executable, "-P", "-c", program, "up", "--temporary", "-c", str(file)]
    system = child(command, log, cleanup)
    broker = BrokerSettings(port=port)
    topics = subscriptions_to(*CHAIN, AppMetrics, ContainerMetrics, PermitStatus, WorkloadDemand)
    name = application.workload
    job = application.job
    result: dict[str, Any] = {"runtime": application.runtime, "simulated": simulated, "threshold_ms": THRESHOLD_MS}
    try:
        stage = Stage(screen, folder, system, lambda: cleanup.enter_context(Session(broker, topics)))
        cpu_peaks = CpuPeaks(stage, application)
        stage.await_start("the application", cpu_peaks.check_ready)
        say(screen, "• each line with a time is a message between those components, with its MQTT topic")
        say(screen, f"• {job} is background work; the node has {CPU.words(CAPACITY)}")
        with stage.scene("the background job"):
            if simulated:
                stage.starve(job)
            stage.expect(cpu_peaks.why_no_loan)
        with stage.scene("the CPU peaks"):
            if simulated:
                stage.starve(name)
            who = f"the demo measures {name}" if simulated else f"{name} publishes its own latency"
            say(screen, f"• {who}; late means above {THRESHOLD_MS:.0f} ms")
            result |= cpu_peaks.run()
        with stage.scene("the memory peaks"):
            result["memory_peak"] = MemoryPeaks(stage, application.podman).run()
        if not simulated:
            with stage.scene("two peaks together"):
                result["together"] = duet.play(stage, name, application.ports)
    except (CliError, ConnectionRefusedError, ConnectionResetError) as error:
        service_log = application.podman.command("logs", name) if application.podman else ""
        raise CliError(f"{error}\n{last_lines(log)}\n{service_log}".rstrip()) from error
    for problem in stage.problems:
        say(screen, f"✗ {problem}", style="bold red")
    if not stage.problems:
        say(screen, 'What next: README, "An example".')
    return result | {"problems": stage.problems}
