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
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from statistics import median
from typing import Annotated, Any, Final, TypeVar

import typer
from rich.console import Console
from rich.text import Text

from components.common.broker_settings import BrokerSettings
from components.tools.cli.connection import Session, now_ms, subscriptions_to
from components.tools.cli.demo.applications import (
    SIMULATED,
    Answer,
    Application,
    child,
    contained,
    free_port,
    last_lines,
)
from components.tools.cli.errors import EXIT_FAILURE, EXIT_OK, CliError
from components.tools.cli.options import Json
from components.tools.cli.screen import STYLE_OF_LEVEL, console, printable, show_table
from components.tools.overview.steps import CHAIN, ChainMessage, Step, step_of
from components.tools.overview.words import lasting
from schemas.codec import Decoded
from schemas.enums import ActionOutcome, SyncState
from schemas.limits import KINDS, Limits, mismatches
from schemas.message import Message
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

T = TypeVar("T")
M = TypeVar("M", bound=Message)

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
    simulated: Annotated[bool, typer.Option("--simulated", help="Simulate the container: no Podman.")] = False,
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
    command = [sys.executable, "-c", program, "up", "--temporary", "-c", str(file)]
    system = cleanup.enter_context(child(command, log))
    broker, topics = BrokerSettings(port=port), subscriptions_to(*CHAIN, ContainerMetrics, AppMetrics)
    try:
        session = _awaited("the broker", system, lambda: cleanup.enter_context(Session(broker, topics)))
        story = Story(screen, application, session)
        reported = _awaited("piriscale", system, story.reported)
        first = _awaited("the application", system, lambda: application.ask(reported))
        screen.print(f"• an ECU measures the latency and publishes it; threshold {THRESHOLD_MS:.0f} ms")
        result = story.tell(first)
    except CliError as error:
        raise CliError(f"{error}\n{last_lines(log)}") from error
    _show_result(screen, result, story.latencies()[-BARS_MAX:])
    return result


def _awaited(what: str, system: "subprocess.Popen[bytes]", attempt: Callable[[], T]) -> T:
    """Try until it works. Raises CliError when the time is up, or `piriscale up` has ended."""
    give_up = time.monotonic() + READY_WITHIN_S
    while True:
        try:
            return attempt()
        except (CliError, OSError) as error:
            if system.poll() is not None or time.monotonic() > give_up:
                raise CliError(f"{what} is not ready: {error}") from error
            time.sleep(PAUSE_S)


class Story:
    """Sends requests to the application, publishes its latency, and prints each step of the chain."""

    def __init__(self, screen: Console, application: Application, session: Session) -> None:
        self._screen, self._application, self._session = screen, application, session
        self._began_ms = now_ms()
        self._messages: list[Decoded] = []
        self._events: set[str] = set()
        self._shown: set[tuple[str, str, str]] = set()
        """The steps since the last new `perf/degraded`, so that a repeated message is printed once."""
        self._answers: list[tuple[int, Answer]] = []
        """When each answer came, and what it said."""

    def reported(self) -> Limits:
        """The limits that piriscale reports. Raises CliError until it knows the application and measures it."""
        self._listen(PAUSE_S)
        if not self._heard(ContainerMetrics) or not self._heard(ResourceState) or not self._state.actual:
            raise CliError("the application is not known yet")
        return self._state.actual

    def tell(self, first: Answer) -> dict[str, Any]:
        """Go on until the application was slow and is fast again. Returns the result, as `--json` prints it."""
        began_ms, give_up = now_ms(), time.monotonic() + FAST_WITHIN_S
        self._answers.append((began_ms, first))
        while not self._heard(PerfDegraded) and time.monotonic() < give_up:
            self._ask()
        before = self._side(first.limits, began_ms)
        while not self._steady and time.monotonic() < give_up:
            self._ask()
        after = self._side(self._answers[-1][1].limits, now_ms() - STEADY_MS)
        done = next((one for one in self._heard(ScalingStatus) if one.outcome is ActionOutcome.COMPLETED), None)
        events = (one for one in self._heard(PerfDegraded) if done and one.event_id == done.cause.event_id)
        return {
            "runtime": self._application.runtime,
            "simulated": self._application is SIMULATED,
            "before": before,
            "after": after,
            "sync_state": self._state.sync_state,
            "event_to_verified_ms": done and next((_at_ms(done) - _at_ms(one) for one in events), None),
            "action_id": done and done.action_id,
            "threshold_ms": THRESHOLD_MS,
            "problems": list(self._problems(before, after)),
        }

    def latencies(self, since_ms: int = 0) -> list[float]:
        """How long each answer took, ms."""
        return [one.latency_ms or 0.0 for one in self._heard(AppMetrics, since_ms)]

    def _heard(self, kind: type[M], since_ms: int = 0) -> list[M]:
        return [one for one in self._messages if isinstance(one, kind) and _at_ms(one) >= since_ms]

    @property
    def _state(self) -> ResourceState:
        return self._heard(ResourceState)[-1]

    def _ask(self) -> None:
        """Send one request, and publish its latency as an ECU would."""
        began = time.perf_counter()
        with contextlib.suppress(OSError):
            answer = self._application.ask(self._state.actual or Limits())
            self._answers.append((now_ms(), answer))
            latency_ms = round((time.perf_counter() - began) * 1000, 2)
            name = self._application.workload
            self._session.publish(AppMetrics(node=NODE, workload_id=name, latency_ms=latency_ms))
        self._listen(max(PAUSE_S, began + PERIOD_S - time.perf_counter()))

    def _listen(self, seconds: float) -> None:
        for heard in self._session.until(time.monotonic() + seconds):
            self._messages.append(message := heard.decoded)
            if isinstance(message, PerfDegraded) and message.event_id not in self._events:
                self._events.add(message.event_id)
                self._shown.clear()
            if isinstance(message, ChainMessage) and self._heard(PerfDegraded):
                self._show(step_of(message), _at_ms(message))

    def _show(self, step: Step, at_ms: int) -> None:
        if (step.topic, step.title, step.text) not in self._shown:
            self._shown.add((step.topic, step.title, step.text))
            text = Text(f"{(at_ms - self._began_ms) / 1000:7.3f} s  ", "dim")
            text.append(f"{step.topic:<34} {step.title}", STYLE_OF_LEVEL[step.level])
            self._screen.print(text.append(f": {printable(step.text)}" if step.text else "", "default"))

    @property
    def _steady(self) -> bool:
        """Whether the limits are synchronized, and the application has been fast for a while since."""
        since_ms = now_ms() - STEADY_MS
        recent = self.latencies(since_ms)
        agreed = self._state.sync_state is SyncState.SYNCHRONIZED and self._state.since < since_ms
        return agreed and len(recent) >= 5 and median(recent) < THRESHOLD_MS

    def _side(self, limits: Limits, since_ms: int) -> dict[str, float | None]:
        """One side of the comparison: from that moment until now."""
        last = self._answers[-1][1]
        first = next((answer for at_ms, answer in self._answers if at_ms >= since_ms), last)
        throttled = (last.throttled - first.throttled) / (last.periods - first.periods or 1)
        return {
            "cpu_limit": limits.cpu_limit,
            "memory_limit": limits.memory_limit,
            "latency_ms_p50": round(median(self.latencies(since_ms) or [0.0]), 1),
            "throttled_percent": round(100 * throttled, 1),
        }

    def _problems(self, before: dict[str, float | None], after: dict[str, float | None]) -> Iterator[str]:
        """What is missing for a success."""
        state, enforced = self._state, self._answers[-1][1].limits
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


def _at_ms(message: Message) -> int:
    """When it was published. All components have this machine's clock."""
    return message.ts or 0
