"""`demo`: piriscale reacts to a CPU peak, to two memory peaks on a small node, and to two CPU peaks together.

This module starts the containers and `piriscale up`. The parts are in `cpu_peaks`, `memory_peaks` and `duet`.
"""

import contextlib
import json
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any, Final, TypeVar

import typer
from rich.console import Console

from components.common.settings.broker import BrokerSettings
from components.tools.cli.connection import Session, subscriptions_to
from components.tools.cli.demo import duet
from components.tools.cli.demo.applications import (
    NODE,
    SIMULATED,
    THRESHOLD_MS,
    child,
    contained,
    free_port,
    last_lines,
)
from components.tools.cli.demo.cpu_peaks import (
    CALM_CPU_MS,
    PAUSE_S,
    READY_WITHIN_S,
    Story,
    show_result,
)
from components.tools.cli.demo.memory_peaks import MESSAGES, MemoryPeaks
from components.tools.cli.demo.waiting import waiting_for
from components.tools.cli.errors import EXIT_FAILURE, EXIT_OK, CliError
from components.tools.cli.options import Json
from components.tools.cli.screen import console
from components.tools.overview.steps import CHAIN
from schemas.allocation import WorkloadDemand
from schemas.limits import CPU
from schemas.metrics import ContainerMetrics

T = TypeVar("T")

CONFIGURATION: Final = """\
[broker]
port = {port}
[node_agent]
node = "{node}"
metrics_interval_s = 0.5
{application.agent}
[monitoring]
repeat_s = 5
[[monitoring.thresholds]]
workload = "{application.workload}"
latency_ms = {threshold_ms}
[resource_manager]
reserved = {{ cpu = "{reserved}", memory = "0" }}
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
"""
PREALLOCATION: Final = """\
[[policy]]
workload = "{}"
class = "service"
preallocate = "memory"
"""


def demo(
    simulated: Annotated[bool, typer.Option("--simulated", help="Simulate the container: no Podman.")] = False,
    as_json: Json = False,
) -> int:
    """Watch services get more CPU, and survive their memory peaks.

    Exit code 0 only if the kernel's CPU limit rose to the desired one and was still enough in the second peak,
    each scaled service survived its memory peak, and most answers were in time in the peaks that overlap.
    """
    screen = console(sys.stderr if as_json else sys.stdout, soft_wrap=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    # Podman refuses a runroot of more than 50 characters.
    short = tempfile.gettempdir() if len(tempfile.gettempdir()) <= 20 else "/tmp"  # noqa: S108
    try:
        with contextlib.ExitStack() as cleanup:
            folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="piriscale-", dir=short)))
            result = _play(screen, folder, cleanup, simulated=simulated)
    except KeyboardInterrupt:
        screen.print("interrupted; everything the demo started was stopped and removed")
        raise
    if as_json:
        print(json.dumps(result), flush=True)
    return EXIT_FAILURE if result["problems"] else EXIT_OK


def _play(screen: Console, folder: Path, cleanup: contextlib.ExitStack, *, simulated: bool) -> dict[str, Any]:
    what = "SIMULATED: only the chain is real" if simulated else "two containers, each with 0.1 CPU"
    screen.print(f"• starting the application and a background job ({what})")
    file, port = folder / "piriscale.toml", free_port()
    with waiting_for(screen, "Podman to start the containers"):
        application = SIMULATED if simulated else cleanup.enter_context(contained(folder, port))
    screen.print("• starting piriscale: a broker of its own and all components")
    reserved = f"{application.total - application.capacity}m" if application.total > application.capacity else "0"
    text = CONFIGURATION.format(
        port=port, node=NODE, threshold_ms=THRESHOLD_MS, application=application, reserved=reserved
    )
    text += PREALLOCATION.format(*application.twins.services) if simulated else ""
    file.write_text(text, encoding="utf-8")
    program, log = "from components.tools.cli.main import main; main()", folder / "piriscale.log"
    command = [sys.executable, "-P", "-c", program, "up", "--temporary", "-c", str(file)]
    system = cleanup.enter_context(child(command, log))
    broker, topics = BrokerSettings(port=port), subscriptions_to(*CHAIN, ContainerMetrics, WorkloadDemand)
    try:
        session = _wait_for(screen, "the broker", system, lambda: cleanup.enter_context(Session(broker, topics)))
        story = Story(screen, application, session)
        _wait_for(screen, "piriscale", system, story.reported_limits)
        screen.print(f"• {application.job} is background work; the node has {CPU.words(application.capacity)}")
        if simulated:
            story.starve(application.job)
        _wait_for(screen, "the background job", system, story.borrowed_by_the_job)
        if simulated:
            story.starve(application.workload)
        _wait_for(
            screen, "the application", system, lambda: application.request(CALM_CPU_MS, story.reported_limits())
        )
        name = application.workload
        who = f"{name} publishes its own latency" if application.publishes else f"the demo measures {name}"
        screen.print(f"• {who}; late means above {THRESHOLD_MS:.0f} ms")
        with waiting_for(screen, "the application to be in time after its CPU peaks"):
            result = story.run()
        show_result(screen, result, story.samples)
        with waiting_for(screen, "the memory peaks"), Session(broker, subscriptions_to(*MESSAGES)) as session:
            result["memory_peak"], problems = MemoryPeaks(screen, application.twins, session).run()
        if application.duet:
            screen.print(f"• {application.workload} goes back to its baseline, by a manual action")
            with (
                waiting_for(screen, "two CPU peaks"),
                Session(broker, subscriptions_to(*duet.MESSAGES)) as session,
            ):
                story.starve(application.workload)
                result["together"], late = duet.play(screen, application.duet, session)
            problems += late
    except CliError as error:
        raise CliError(f"{error}\n{last_lines(log)}") from error
    result["problems"] += problems
    for problem in result["problems"]:
        screen.print(f"✗ {problem}", style="bold red")
    if not result["problems"]:
        screen.print('What next: README, "An example".')
    return result


def _wait_for(screen: Console, what: str, system: "subprocess.Popen[bytes]", attempt: Callable[[], T]) -> T:
    """Try until it works. Raises CliError when the time is up, or `piriscale up` has ended."""
    give_up = time.monotonic() + READY_WITHIN_S
    with waiting_for(screen, what):
        while True:
            try:
                return attempt()
            except (CliError, OSError) as error:
                if system.poll() is not None or time.monotonic() > give_up:
                    raise CliError(f"{what} is not ready: {error}") from error
                time.sleep(PAUSE_S)
