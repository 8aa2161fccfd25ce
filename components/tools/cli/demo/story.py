"""The story: a service with too little CPU is slow; its limit is raised while it runs; it becomes fast."""

import contextlib
import json
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median
from typing import Any, Final

from rich.console import Console
from rich.text import Text

from components.common.settings import load_settings
from components.tools.cli.connection import Session, now_ms, subscriptions_to
from components.tools.cli.demo.applications import SIMULATED, Application, child, contained, free_port, last_lines
from components.tools.cli.errors import EXIT_FAILURE, EXIT_OK, CliError
from components.tools.cli.screen import STYLE_OF_LEVEL, console, printable, show_table
from components.tools.overview.attention import attention
from components.tools.overview.events import Level
from components.tools.overview.overview import HEARD, Overview
from components.tools.overview.steps import CHAIN
from components.tools.overview.timeline import Timelines
from components.tools.overview.words import lasting
from schemas.enums import ActionOutcome, SyncState
from schemas.limits import KINDS, Limits, mismatches
from schemas.metrics import AppMetrics, ContainerMetrics

NODE: Final = "demo-ecu"
THRESHOLD_MS: Final = 180.0
"""An answer costs 50 ms of CPU: it takes some 250 ms with 200m CPU, and some 120 ms with 400m."""
READY_WITHIN_S: Final = 30.0
FAST_WITHIN_S: Final = 90.0
PERIOD_S: Final = 0.2
"""A request begins so long after the last one began, or soon after that has ended."""
PAUSE_S: Final = 0.03
"""The shortest time for taking in messages between two requests."""
STEADY_MS: Final = 2000
"""So long it must have been fast."""
BARS: Final = "▁▂▃▄▅▆▇█"
BARS_MAX: Final = 64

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


def run_demo(*, as_json: bool, simulated: bool) -> int:
    """Play it. Exit code 0 only if the kernel's limit rose to the desired one, and the application became fast.

    However it ends, all that it started is stopped and removed. Raises CliError when it cannot be played.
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
    file = folder / "piriscale.toml"
    text = CONFIGURATION.format(port=free_port(), node=NODE, threshold_ms=THRESHOLD_MS, application=application)
    file.write_text(text, encoding="utf-8")
    program, log = "from components.tools.cli.main import main; main()", folder / "piriscale.log"
    system = cleanup.enter_context(
        child([sys.executable, "-c", program, "up", "--temporary", "-c", str(file)], log)
    )
    try:
        story = Story(screen, application, _connected(file, system, cleanup))
        story.await_system()
        screen.print(
            f"• an ECU measures the application's latency and publishes it; threshold {THRESHOLD_MS:.0f} ms"
        )
        return story.tell()
    except CliError as error:
        raise CliError(f"{error}\n{last_lines(log)}") from error


def _connected(file: Path, system: "subprocess.Popen[bytes]", cleanup: contextlib.ExitStack) -> Session:
    """A connection, as soon as the broker answers. Raises CliError."""
    settings, topics = load_settings(file).broker, subscriptions_to(*{*HEARD, *CHAIN})
    give_up = time.monotonic() + READY_WITHIN_S
    while True:
        try:
            return cleanup.enter_context(Session(settings, topics))
        except CliError:
            if system.poll() is not None or time.monotonic() > give_up:
                raise
            time.sleep(PERIOD_S)


class Story:
    """Asks the application again and again, says its latency, and shows what the chain makes of it."""

    def __init__(self, screen: Console, application: Application, session: Session) -> None:
        self._screen = screen
        self._application = application
        self._session = session
        self._key = (NODE, application.workload)
        self._seen = Overview()
        self._lines = Timelines()
        self._shown: Counter[str] = Counter()
        """How many steps of each time line were shown."""
        self._began_ms = now_ms()
        self._latencies: list[tuple[int, float]] = []
        """When each answer came, and how long it took, ms."""
        self._throttled: list[tuple[int, float]] = []
        """When each sample came, and the share of throttled CPU periods, %."""

    def await_system(self) -> None:
        """Wait until all components are ready and know the application. Raises CliError."""
        give_up = time.monotonic() + READY_WITHIN_S
        while missing := self._missing():
            if time.monotonic() > give_up:
                raise CliError(f"not ready after {READY_WITHIN_S:.0f} s: {missing}")
            self._listen()

    def tell(self) -> dict[str, Any]:
        """Until the application was slow and is fast again: what was before, and what is now."""
        limits, began_ms, give_up = self._limits, now_ms(), time.monotonic() + FAST_WITHIN_S
        while self._key not in self._seen.degraded and time.monotonic() < give_up:
            self._ask()
        before = self._side(limits, began_ms)
        while not self._steady and time.monotonic() < give_up:
            self._ask()
        after = self._side(self._limits, now_ms() - STEADY_MS)
        state = self._seen.workloads[self._key]
        done = [line for line in self._lines if line.outcome == ActionOutcome.COMPLETED]
        scaling = done[-1] if done else None  # the first
        result = {
            "runtime": self._application.runtime,
            "simulated": self._application is SIMULATED,
            "before": before,
            "after": after,
            "sync_state": state.sync_state,
            "event_to_verified_ms": scaling and scaling.took_ms,
            "action_id": scaling and scaling.action_id,
            "threshold_ms": THRESHOLD_MS,
            "problems": list(self._problems(before, after)),
        }
        self._end(result)
        return result

    def _ask(self) -> None:
        """One request, and its latency told as an ECU would."""
        began = time.perf_counter()
        with contextlib.suppress(OSError):
            self._application.ask(self._actual)
            latency_ms = (time.perf_counter() - began) * 1000
            self._latencies.append((now_ms(), latency_ms))
            node, name = self._key
            self._session.publish(AppMetrics(node=node, workload_id=name, latency_ms=round(latency_ms, 2)))
        self._listen(max(PAUSE_S, began + PERIOD_S - time.perf_counter()))

    def _listen(self, seconds: float = PERIOD_S) -> None:
        """Take in what comes for a moment, and show each new step of a scaling."""
        for heard in self._session.until(time.monotonic() + seconds):
            message = heard.decoded
            at_ms = getattr(message, "ts", None) or now_ms()  # all is said on this machine
            self._seen.hear(message, at_ms, retained=heard.retained)
            if isinstance(message, ContainerMetrics):
                use = self._seen.measures.uses.get(self._key)
                self._throttled.append((at_ms, getattr(use, "cpu_throttled_percent", None) or 0.0))
            line = self._lines.hear(message, at_ms, retained=heard.retained)
            if line is None:
                continue
            for step in line.steps[self._shown[line.key] :]:
                self._shown[line.key] += 1
                text = Text(f"{(step.at_ms - self._began_ms) / 1000:7.3f} s  ", "dim")
                text.append(f"{step.topic:<34} {step.title}", STYLE_OF_LEVEL[step.level])
                self._screen.print(text.append(f": {printable(step.text)}" if step.text else "", "default"))

    def _missing(self) -> str:
        wrong = [need.text for need in attention(self._seen, now_ms()) if need.level is Level.BAD]
        known = self._key in self._seen.workloads and self._key in self._seen.measures.uses
        return "; ".join(wrong) or ("" if known else "the application is not known yet")

    @property
    def _actual(self) -> Limits:
        """What piriscale says is in force."""
        state = self._seen.workloads[self._key]
        return state.actual or Limits()

    @property
    def _limits(self) -> Limits:
        """What the kernel says is in force."""
        return self._application.limits(self._actual)

    @property
    def _steady(self) -> bool:
        """Whether all agree on the limits, and the application has been fast for a while since."""
        state, since_ms = self._seen.workloads[self._key], now_ms() - STEADY_MS
        recent = _since(self._latencies, since_ms)
        agreed = state.sync_state is SyncState.SYNCHRONIZED and state.since < since_ms
        return agreed and len(recent) >= 5 and median(recent) < THRESHOLD_MS

    def _side(self, limits: Limits, since_ms: int) -> dict[str, float | None]:
        """One side of the comparison."""
        return {
            "cpu_limit": limits.cpu_limit,
            "memory_limit": limits.memory_limit,
            "latency_ms_p50": round(median(_since(self._latencies, since_ms) or [0.0]), 1),
            "throttled_percent": round(median(_since(self._throttled, since_ms) or [0.0]), 1),
        }

    def _problems(self, before: dict[str, float | None], after: dict[str, float | None]) -> Iterator[str]:
        """What is missing for a success."""
        state, enforced = self._seen.workloads[self._key], self._limits
        if (after["cpu_limit"] or 0) <= (before["cpu_limit"] or 0):
            yield f"the CPU limit did not rise: {before['cpu_limit']}m before, {after['cpu_limit']}m after"
        if state.sync_state is not SyncState.SYNCHRONIZED or mismatches(state.desired or Limits(), enforced):
            yield f"{enforced} is in force, and {state.desired or 'nothing'} is desired: {state.sync_state}"
        if not 0 < (after["latency_ms_p50"] or 0) < THRESHOLD_MS:
            yield f"an answer takes {after['latency_ms_p50']} ms, which is not under {THRESHOLD_MS:.0f} ms"

    def _end(self, result: dict[str, Any]) -> None:
        """The comparison, and the latency over time."""
        rows = []
        for name in ("before", "after"):
            side = result[name]
            limits = [KINDS[kind].words(side[kind]) for kind in ("cpu_limit", "memory_limit")]
            told = "" if result["simulated"] else f"{side['throttled_percent']:.0f} %"
            rows.append((name, *limits, f"{side['latency_ms_p50']:.0f} ms", told))
        heads = ("", "CPU LIMIT", "MEMORY LIMIT", "LATENCY (MEDIAN)", "THROTTLED")
        show_table(self._screen, result["runtime"], heads, rows)
        values = [latency_ms for _, latency_ms in self._latencies][-BARS_MAX:]
        top = max([*values, THRESHOLD_MS])
        line = Text("latency ", "bold")
        for value in values:
            line.append(BARS[int(value / top * (len(BARS) - 1))], "red" if value > THRESHOLD_MS else "green")
        self._screen.print(line.append(f"  0–{top:.0f} ms", "dim"))
        took_ms = result["event_to_verified_ms"]
        self._screen.print(f"event to verified: {lasting(took_ms) if took_ms else 'not verified'}")
        for problem in result["problems"]:
            self._screen.print(f"✗ {problem}", style="bold red")
        if not result["problems"]:
            self._screen.print('What next: README, "Use it with a container of yours". It takes three minutes.')


def _since(values: Sequence[tuple[int, float]], at_ms: int) -> list[float]:
    return [value for came_ms, value in values if came_ms >= at_ms]
