"""`demo`: a service with too little CPU is slow. Its limit is raised while it runs, and it becomes fast.

The demo does only what a user can do. It starts a container and `piriscale up`, publishes the latency over MQTT,
and prints the messages that follow. The proof comes from the cgroup files, which the service reads itself.
"""

import contextlib
import json
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from statistics import median
from typing import Annotated, Any, Final

import typer
from rich.console import Console
from rich.text import Text

from components.common.broker_settings import BrokerSettings
from components.tools.cli.connection import Session, now_ms, subscriptions_to
from components.tools.cli.demo.applications import SIMULATED, Application, child, contained, free_port, last_lines
from components.tools.cli.errors import EXIT_FAILURE, EXIT_OK, CliError
from components.tools.cli.options import Json
from components.tools.cli.screen import STYLE_OF_LEVEL, console, printable, show_table
from components.tools.overview.steps import CHAIN, ChainMessage, Step, step_of
from components.tools.overview.words import lasting
from schemas.enums import ActionOutcome, SyncState
from schemas.limits import KINDS, Limits, mismatches
from schemas.metrics import AppMetrics, ContainerMetrics
from schemas.performance import PerfDegraded
from schemas.resources import ResourceState
from schemas.scaling import ScalingStatus

NODE: Final = "demo-ecu"
THRESHOLD_MS: Final = 180.0
"""An answer costs 50 ms of CPU: it takes some 250 ms with 200m CPU, and some 120 ms with 400m."""
READY_WITHIN_S: Final = 30.0
FAST_WITHIN_S: Final = 90.0
PERIOD_S: Final = 0.2
"""The time from the start of one request to the start of the next, unless the request takes longer."""
PAUSE_S: Final = 0.03
"""The shortest time for taking in messages between two requests."""
STEADY_MS: Final = 2000
"""The demo ends when the application has been fast for this long."""
BARS: Final = "▁▂▃▄▅▆▇█"
BARS_MAX: Final = 64
UNKNOWN: Final = ResourceState(node=NODE, workload_id="none", sync_state=SyncState.UNKNOWN)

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
cpu_percent = "off"      # else its use is noticed before it has become slow
memory_percent = "off"
[[policy]]
workload = "{application.workload}"
cpu_percent = {application.cpu_percent}
cooldown_s = 3
patience = 9             # on a busy machine one step may seem not to help
undo = false
[metrics]
port = 0
[dashboard]
port = 0
"""


def demo(
    simulated: Annotated[
        bool, typer.Option("--simulated", help="Simulate the container: needs no Podman.")
    ] = False,
    as_json: Json = False,
) -> int:
    """Watch a slow application get more CPU and become fast.

    Exit code 0 only if the kernel's limit rose to the desired one, and the application became fast.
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
    what = "SIMULATED: only the chain is real" if simulated else "a container with 200m CPU and 64Mi memory"
    screen.print(f"• starting the application ({what})")
    application = SIMULATED if simulated else cleanup.enter_context(contained(folder))
    screen.print("• starting piriscale: a broker of its own and all components")
    file, port = folder / "piriscale.toml", free_port()
    text = CONFIGURATION.format(port=port, node=NODE, threshold_ms=THRESHOLD_MS, application=application)
    file.write_text(text, encoding="utf-8")
    program, log = "from components.tools.cli.main import main; main()", folder / "piriscale.log"
    system = cleanup.enter_context(
        child([sys.executable, "-c", program, "up", "--temporary", "-c", str(file)], log)
    )
    try:
        story = Story(screen, application, _connected(port, system, cleanup))
        story.await_system()
        screen.print(
            f"• an ECU measures the application's latency and publishes it; threshold {THRESHOLD_MS:.0f} ms"
        )
        result = story.tell()
    except CliError as error:
        raise CliError(f"{error}\n{last_lines(log)}") from error
    _show_result(screen, result, [latency_ms for _, latency_ms in story.latencies[-BARS_MAX:]])
    return result


def _connected(port: int, system: "subprocess.Popen[bytes]", cleanup: contextlib.ExitStack) -> Session:
    """A connection, as soon as the broker answers. Raises CliError."""
    give_up = time.monotonic() + READY_WITHIN_S
    while True:
        try:
            return cleanup.enter_context(
                Session(BrokerSettings(port=port), subscriptions_to(*CHAIN, ContainerMetrics))
            )
        except CliError:
            if system.poll() is not None or time.monotonic() > give_up:
                raise
            time.sleep(PERIOD_S)


@dataclass
class Story:
    """Sends requests to the application, publishes its latency, and prints each step of the chain."""

    screen: Console
    application: Application
    session: Session
    began_ms: int = field(default_factory=now_ms)
    state: ResourceState = UNKNOWN
    events_ms: dict[str | None, int] = field(default_factory=dict)
    """When each `perf/degraded` was published, by its event_id."""
    first_scaling: tuple[str, int] | None = None
    """The first completed action: its id, and the ms from its event to its end."""
    shown: set[tuple[str, str, str]] = field(default_factory=set)
    """The steps since the last event, so that a repeated message is printed once."""
    enforced: Limits = field(default_factory=Limits)
    """The kernel's limits at the last answer."""
    latencies: list[tuple[int, float]] = field(default_factory=list)
    """When each answer came, and how long it took, ms."""
    throttled: list[tuple[int, float]] = field(default_factory=list)
    """When each sample came, and the share of throttled CPU periods, %."""

    def await_system(self) -> None:
        """Wait until piriscale knows the application and measures it. Raises CliError."""
        give_up = time.monotonic() + READY_WITHIN_S
        while self.state.actual is None or not self.throttled:
            if time.monotonic() > give_up:
                raise CliError(f"not ready after {READY_WITHIN_S:.0f} s: the application is not known yet")
            self._listen(PERIOD_S)

    def tell(self) -> dict[str, Any]:
        """Go on until the application was slow and is fast again. Returns the result, as `--json` prints it."""
        began_ms, give_up = now_ms(), time.monotonic() + FAST_WITHIN_S
        while not self.latencies and time.monotonic() < give_up:
            self._ask()
        first_limits = self.enforced
        while not self.events_ms and time.monotonic() < give_up:
            self._ask()
        before = self._side(first_limits, began_ms)
        while not self._steady and time.monotonic() < give_up:
            self._ask()
        after = self._side(self.enforced, now_ms() - STEADY_MS)
        action_id, took_ms = self.first_scaling or (None, None)
        return {
            "runtime": self.application.runtime,
            "simulated": self.application is SIMULATED,
            "before": before,
            "after": after,
            "sync_state": self.state.sync_state,
            "event_to_verified_ms": took_ms,
            "action_id": action_id,
            "threshold_ms": THRESHOLD_MS,
            "problems": list(self._problems(before, after)),
        }

    def _ask(self) -> None:
        """Send one request, and publish its latency as an ECU would."""
        began = time.perf_counter()
        with contextlib.suppress(OSError):
            self.enforced = self.application.ask(self.state.actual or Limits())
            latency_ms = round((time.perf_counter() - began) * 1000, 2)
            self.latencies.append((now_ms(), latency_ms))
            self.session.publish(
                AppMetrics(node=NODE, workload_id=self.application.workload, latency_ms=latency_ms)
            )
        self._listen(max(PAUSE_S, began + PERIOD_S - time.perf_counter()))

    def _listen(self, seconds: float) -> None:
        for heard in self.session.until(time.monotonic() + seconds):
            message = heard.decoded
            at_ms = getattr(message, "ts", None) or now_ms()  # all components have this machine's clock
            match message:
                case ContainerMetrics(containers=[sample]):
                    self.throttled.append((at_ms, sample.cpu_throttled_percent or 0.0))
                case ResourceState():
                    self.state = message
                case PerfDegraded() if message.event_id not in self.events_ms:
                    self.events_ms[message.event_id] = at_ms
                    self.shown.clear()
                case ScalingStatus(outcome=ActionOutcome.COMPLETED) if self.first_scaling is None:
                    self.first_scaling = (
                        message.action_id,
                        at_ms - self.events_ms.get(message.cause.event_id, at_ms),
                    )
            if self.events_ms and isinstance(message, ChainMessage):
                self._show(step_of(message), at_ms)

    def _show(self, step: Step, at_ms: int) -> None:
        if (step.topic, step.title, step.text) not in self.shown:
            self.shown.add((step.topic, step.title, step.text))
            text = Text(f"{(at_ms - self.began_ms) / 1000:7.3f} s  ", "dim")
            text.append(f"{step.topic:<34} {step.title}", STYLE_OF_LEVEL[step.level])
            self.screen.print(text.append(f": {printable(step.text)}" if step.text else "", "default"))

    @property
    def _steady(self) -> bool:
        """Whether the limits are synchronized, and the application has been fast for a while since."""
        since_ms = now_ms() - STEADY_MS
        recent = _since(self.latencies, since_ms)
        agreed = self.state.sync_state is SyncState.SYNCHRONIZED and self.state.since < since_ms
        return agreed and len(recent) >= 5 and median(recent) < THRESHOLD_MS

    def _side(self, limits: Limits, since_ms: int) -> dict[str, float | None]:
        """One side of the comparison."""
        return {
            "cpu_limit": limits.cpu_limit,
            "memory_limit": limits.memory_limit,
            "latency_ms_p50": round(median(_since(self.latencies, since_ms) or [0.0]), 1),
            "throttled_percent": round(median(_since(self.throttled, since_ms) or [0.0]), 1),
        }

    def _problems(self, before: dict[str, float | None], after: dict[str, float | None]) -> Iterator[str]:
        """What is missing for a success."""
        state, enforced = self.state, self.enforced
        if (after["cpu_limit"] or 0) <= (before["cpu_limit"] or 0):
            yield f"the CPU limit did not rise: {before['cpu_limit']}m before, {after['cpu_limit']}m after"
        if state.sync_state is not SyncState.SYNCHRONIZED or mismatches(state.desired or Limits(), enforced):
            yield f"{enforced} is in force, and {state.desired or 'nothing'} is desired: {state.sync_state}"
        if not 0 < (after["latency_ms_p50"] or 0) < THRESHOLD_MS:
            yield f"an answer takes {after['latency_ms_p50']} ms, which is not under {THRESHOLD_MS:.0f} ms"


def _show_result(screen: Console, result: dict[str, Any], latencies: Sequence[float]) -> None:
    """The comparison, and the latency over time."""
    rows = []
    for name in ("before", "after"):
        side = result[name]
        limits = [KINDS[kind].words(side[kind]) for kind in ("cpu_limit", "memory_limit")]
        told = "" if result["simulated"] else f"{side['throttled_percent']:.0f} %"
        rows.append((name, *limits, f"{side['latency_ms_p50']:.0f} ms", told))
    heads = ("", "CPU LIMIT", "MEMORY LIMIT", "LATENCY (MEDIAN)", "THROTTLED")
    show_table(screen, result["runtime"], heads, rows)
    top = max([*latencies, THRESHOLD_MS])
    line = Text("latency ", "bold")
    for value in latencies:
        line.append(BARS[int(value / top * (len(BARS) - 1))], "red" if value > THRESHOLD_MS else "green")
    screen.print(line.append(f"  0–{top:.0f} ms", "dim"))
    took_ms = result["event_to_verified_ms"]
    screen.print(f"event to verified: {lasting(took_ms) if took_ms else 'not verified'}")
    for problem in result["problems"]:
        screen.print(f"✗ {problem}", style="bold red")
    if not result["problems"]:
        screen.print('What next: README, "Use it with a container of yours". It takes three minutes.')


def _since(values: Sequence[tuple[int, float]], at_ms: int) -> list[float]:
    return [value for came_ms, value in values if came_ms >= at_ms]
