"""`demo`: a background job holds the node. A more important service becomes slow, and gets CPU from the job.

The demo starts two containers and `piriscale up`. Then it is an ordinary MQTT client: it publishes the latency,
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
from dataclasses import replace
from pathlib import Path
from statistics import median
from typing import Annotated, Any, Final, NamedTuple, TypeVar

import typer
from rich.console import Console
from rich.text import Text

from components.common.broker_settings import BrokerSettings
from components.tools.cli.connection import Session, now_ms, subscriptions_to
from components.tools.cli.demo.applications import (
    SIMULATED,
    Application,
    Response,
    child,
    contained,
    free_port,
    last_lines,
)
from components.tools.cli.errors import EXIT_FAILURE, EXIT_OK, CliError
from components.tools.cli.options import Json
from components.tools.cli.screen import STYLE_OF_LEVEL, console, printable, show_table
from components.tools.overview.steps import CHAIN, ChainMessage, Step, step_of
from components.tools.overview.timeline import Timelines
from components.tools.overview.words import lasting
from schemas.enums import ActionOutcome, SyncState
from schemas.limits import CPU, ROOMS, Limits, mismatches
from schemas.metrics import AppMetrics, ContainerMetrics
from schemas.resources import ResourceState
from schemas.scaling import ScalingStatus

NODE: Final = "demo-ecu"
THRESHOLD_MS: Final = 180.0
"""An answer costs 50 ms of CPU: it takes about 250 ms with 200m CPU, and about 120 ms with 400m."""
READY_WITHIN_S: Final = 90.0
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
[[monitoring.thresholds]]
workload = "{application.job}"
[resource_manager]
reserved = {{ cpu = "{reserved}" }}
[[policy]]
workload = "{application.workload}"
priority = 100
cpu_percent = {application.cpu_percent}
[[policy]]
workload = "{application.job}"
priority = 0
cpu_percent = 40         # on a busy machine it cannot use all that it has
[metrics]
port = 0
[dashboard]
port = 0
"""


def demo(
    simulated: Annotated[bool, typer.Option("--simulated", help="Simulate the container: no Podman.")] = False,
    as_json: Json = False,
) -> int:
    """Watch a slow application get CPU from a background job, and become fast.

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
    what = "SIMULATED: only the chain is real" if simulated else "two containers, each with 0.2 CPU"
    screen.print(f"• starting the application and a background job ({what})")
    application = SIMULATED if simulated else cleanup.enter_context(contained(folder))
    screen.print("• starting piriscale: a broker of its own and all components")
    file, port = folder / "piriscale.toml", free_port()
    reserved = f"{application.total - application.capacity}m" if application.total > application.capacity else "0"
    text = CONFIGURATION.format(
        port=port, node=NODE, threshold_ms=THRESHOLD_MS, application=application, reserved=reserved
    )
    file.write_text(text, encoding="utf-8")
    program, log = "from components.tools.cli.main import main; main()", folder / "piriscale.log"
    command = [sys.executable, "-P", "-c", program, "up", "--temporary", "-c", str(file)]
    system = cleanup.enter_context(child(command, log))
    broker, topics = BrokerSettings(port=port), subscriptions_to(*CHAIN, ContainerMetrics)
    try:
        session = _wait_for("the broker", system, lambda: cleanup.enter_context(Session(broker, topics)))
        story = Story(screen, application, session)
        reported = _wait_for("piriscale", system, story.reported_limits)
        screen.print(
            f"• {application.job} (priority 0) is busy; the two may have {CPU.words(application.capacity)}"
        )
        _wait_for("the background job", system, story.held_by_the_job)
        warm_up = _wait_for("the application", system, lambda: application.request(reported))
        screen.print(
            f"• an ECU measures {application.workload} (priority 100); slow means above {THRESHOLD_MS:.0f} ms"
        )
        result = story.run(warm_up)
    except CliError as error:
        raise CliError(f"{error}\n{last_lines(log)}") from error
    _show_result(screen, result, [one.latency_ms for one in story.samples[-BARS_MAX:]])
    return result


def _wait_for(what: str, system: "subprocess.Popen[bytes]", attempt: Callable[[], T]) -> T:
    """Try until it works. Raises CliError when the time is up, or `piriscale up` has ended."""
    give_up = time.monotonic() + READY_WITHIN_S
    while True:
        try:
            return attempt()
        except (CliError, OSError) as error:
            if system.poll() is not None or time.monotonic() > give_up:
                raise CliError(f"{what} is not ready: {error}") from error
            time.sleep(PAUSE_S)


class Sample(NamedTuple):
    """One request to the application."""

    at_ms: int
    latency_ms: float
    response: Response


class Story:
    """Sends requests to the application, publishes its latency, and prints each step of the chain."""

    def __init__(self, screen: Console, application: Application, session: Session) -> None:
        self._screen, self._application, self._session = screen, application, session
        self._began_ms = now_ms()
        self._timelines = Timelines()
        self._shown: set[Step] = set()
        self._state = ResourceState(node=NODE, workload_id=application.workload, sync_state=SyncState.UNKNOWN)
        self._measured = False
        self._job_cpu = self._job_most = 0
        self._last = Response(Limits())
        self.samples: list[Sample] = []
        """Without the warm-up request. That one is quicker, because the container has unused quota."""

    def reported_limits(self) -> Limits:
        """The application's limits as piriscale reports them. Raises CliError until it also measures their use."""
        self._listen(PAUSE_S)
        if not self._measured or self._state.actual is None:
            raise CliError("the application is not known yet")
        return self._state.actual

    def held_by_the_job(self) -> None:
        """Raises CliError until the job has all the CPU that the application does not own."""
        if self._job_cpu + (self.reported_limits().cpu_limit or 0) < self._application.capacity:
            raise CliError(f"it has only {CPU.words(self._job_cpu)}")

    def _sample(self) -> None:
        """Send one request, and publish its latency as an ECU would. Raises OSError."""
        began = time.perf_counter()
        self._last = self._application.request(self._state.actual or Limits())
        latency_ms = round((time.perf_counter() - began) * 1000, 2)
        self.samples.append(Sample(now_ms(), latency_ms, self._last))
        self._session.publish(AppMetrics(node=NODE, workload_id=self._application.workload, latency_ms=latency_ms))

    def run(self, warm_up: Response) -> dict[str, Any]:
        """Go on until the application was slow and is fast again. Returns the result, as `--json` prints it."""
        give_up, self._last = time.monotonic() + FAST_WITHIN_S, warm_up
        self._sample_until(lambda: any(self._timelines), give_up)
        before = _summary(self.samples, warm_up)
        self._sample_until(self._is_steady, give_up)
        recent = self._recent()
        after = _summary(recent, replace(recent[0].response if recent else self._last, limits=self._last.limits))
        completed = [line for line in self._timelines if line.outcome == ActionOutcome.COMPLETED]
        first = completed[-1] if completed else None
        return {
            "runtime": self._application.runtime,
            "simulated": self._application is SIMULATED,
            "before": before,
            "after": after,
            "job": {"before": self._job_most, "after": self._job_cpu},
            "sync_state": self._state.sync_state,
            "event_to_verified_ms": first and first.took_ms,
            "action_id": first and first.action_id,
            "threshold_ms": THRESHOLD_MS,
            "problems": list(self._problems(before, after)),
        }

    def _sample_until(self, done: Callable[[], bool], give_up: float) -> None:
        while not done() and (began := time.monotonic()) < give_up:
            with contextlib.suppress(OSError):
                self._sample()
            self._listen(max(PAUSE_S, began + PERIOD_S - time.monotonic()))

    def _listen(self, seconds: float) -> None:
        for delivery in self._session.until(time.monotonic() + seconds):
            message = delivery.decoded
            self._measured |= isinstance(message, ContainerMetrics)
            if getattr(message, "workload_id", None) == self._application.job:
                self._follow_job(message)
                continue
            if isinstance(message, ChainMessage):
                at_ms = message.ts or 0  # all components have this machine's clock
                line = self._timelines.update(message, at_ms)
                if line and line.steps[-1] not in self._shown:
                    self._show(line.steps[-1])
                elif not line and isinstance(message, ResourceState) and any(self._timelines):
                    self._show(replace(step_of(message), at_ms=at_ms))  # a state after its action has ended
            if isinstance(message, ResourceState):
                self._state = message

    def _follow_job(self, message: object) -> None:
        """Print one line for each change of the job's CPU."""
        if isinstance(message, ResourceState) and message.actual and not self._job_cpu:
            self._job_cpu = message.actual.cpu_limit or 0
        if not isinstance(message, ScalingStatus) or message.outcome is not ActionOutcome.COMPLETED:
            return
        before, self._job_cpu = self._job_cpu, (message.desired or Limits()).cpu_limit or self._job_cpu
        self._job_most = max(self._job_most, self._job_cpu)
        whom = f", for {message.cause.for_workload}" if message.cause.for_workload else ""
        change = f"{message.workload_id} {CPU.plain(before)} → {CPU.words(self._job_cpu)}{whom}"
        self._screen.print(self._time(message.ts or 0).append(f"{'scaling/status':<34} {change}", "bold"))

    def _time(self, at_ms: float) -> Text:
        return Text(f"{(at_ms - self._began_ms) / 1000:7.3f} s  ", "dim")

    def _show(self, step: Step) -> None:
        self._shown.add(step)
        text = self._time(step.at_ms)
        text.append(f"{step.topic:<34} {step.title}", STYLE_OF_LEVEL[step.level])
        self._screen.print(text.append(f": {printable(step.text)}" if step.text else "", "default"))

    def _recent(self) -> list[Sample]:
        return [one for one in self.samples if one.at_ms >= now_ms() - STEADY_MS]

    def _is_steady(self) -> bool:
        """Whether the limits are synchronized, and the application has been fast for a while since."""
        state, recent = self._state, self._recent()
        settled = state.sync_state is SyncState.SYNCHRONIZED and state.since < now_ms() - STEADY_MS
        return settled and len(recent) >= 5 and median(one.latency_ms for one in recent) < THRESHOLD_MS

    def _problems(self, before: dict[str, Any], after: dict[str, Any]) -> Iterator[str]:
        """What is missing for a success."""
        state, enforced = self._state, self._last.limits
        desired = (state.desired or Limits()).only(ROOMS)  # beside busy neighbours it gets weight, too
        if (after["cpu_limit"] or 0) <= (before["cpu_limit"] or 0):
            old, new = CPU.show(before["cpu_limit"]), CPU.show(after["cpu_limit"])
            yield f"the CPU limit did not rise: {old} before, {new} after"
        if self._job_cpu >= self._job_most:
            yield f"{self._application.job} did not give anything back: it has {CPU.show(self._job_cpu)}"
        if state.sync_state is not SyncState.SYNCHRONIZED or mismatches(desired, enforced):
            yield f"{enforced} is in force, and {state.desired or 'nothing'} is desired: {state.sync_state}"
        if not 0 < after["latency_ms_p50"] < THRESHOLD_MS:
            yield f"an answer takes {after['latency_ms_p50']} ms, which is not under {THRESHOLD_MS:.0f} ms"


def _summary(samples: Sequence[Sample], first: Response) -> dict[str, Any]:
    """One row of the comparison. Periods count from `first` on, since one sample may be all there is."""
    last = samples[-1].response if samples else first
    throttled = (last.throttled - first.throttled) / (last.periods - first.periods or 1)
    return {
        **{name: first.limits.number(name) for name in ROOMS},
        "latency_ms_p50": round(median([one.latency_ms for one in samples] or [0.0]), 1),
        "throttled_percent": round(100 * throttled, 1),
    }


def _show_result(screen: Console, result: dict[str, Any], latencies: Sequence[float]) -> None:
    """The comparison, and the latency over time."""
    rows = []
    for name in ("before", "after"):
        side = result[name]
        limits = [kind.words(side[limit]) for limit, kind in ROOMS.items()]
        throttled = "" if result["simulated"] else f"{side['throttled_percent']:.0f} %"
        rows.append((name, *limits, f"{side['latency_ms_p50']:.0f} ms", throttled))
    heads = ("", *(kind.title.upper() for kind in ROOMS.values()), "LATENCY (MEDIAN)", "THROTTLED")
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
        screen.print('What next: README, "A container of yours".')
