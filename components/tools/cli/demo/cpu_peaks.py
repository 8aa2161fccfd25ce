"""The first part of the demo: a service is late in its first CPU peak, and ready for the second.

A background job runs in the service's headroom. The service publishes its own latency, and the demo prints the
messages that follow. The proof comes from the cgroup files, which the service reads.
"""

import contextlib
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from statistics import median
from typing import Any, Final, NamedTuple

from rich.console import Console
from rich.text import Text

from components.tools.cli.connection import Session, now_ms
from components.tools.cli.demo.applications import (
    CREATED_MILLICORES,
    NODE,
    SIMULATED,
    THRESHOLD_MS,
    Application,
    Response,
)
from components.tools.cli.errors import CliError
from components.tools.cli.screen import STYLE_OF_LEVEL, printable, show_table
from components.tools.overview.decisions import why_of
from components.tools.overview.steps import ChainMessage, Step, step_of
from components.tools.overview.timeline import Timelines
from components.tools.overview.words import lasting, listed
from schemas.allocation import WorkloadDemand
from schemas.enums import ActionOutcome, SyncState
from schemas.limits import CPU, ROOMS, Limits, mismatches
from schemas.metrics import AppMetrics, ContainerMetrics
from schemas.resources import ResourceState
from schemas.scaling import ScalingAction, ScalingStatus
from schemas.wording import describe

CALM_CPU_MS: Final = 2
PEAK_CPU_MS: Final = 30
"""The cost of an answer. In a peak it takes about 300 ms with 100m CPU, and at most half that with 200m."""
READY_WITHIN_S: Final = 90.0
FAST_WITHIN_S: Final = 90.0
PERIOD_S: Final = 0.2
"""The time from the start of one request to the start of the next, unless the request takes longer."""
PAUSE_S: Final = 0.03
"""The shortest time for taking in messages between two requests."""
STEADY_MS: Final = 2000
"""The first peak ends when the application has been fast for this long. The second lasts as long."""
CALM_S: Final = 3.0
"""Before each peak. A verdict needs to know how much the latency varies by itself."""
BARS: Final = "▁▂▃▄▅▆▇█"
BARS_MAX: Final = 64


class Sample(NamedTuple):
    """One request to the application."""

    at_ms: int
    cpu_ms: int
    latency_ms: float
    response: Response


class Story:
    """Sends requests to the application, and prints each step of the chain."""

    def __init__(self, screen: Console, application: Application, session: Session) -> None:
        self._screen, self._application, self._session = screen, application, session
        self._began_ms = now_ms()
        self._timelines = Timelines()
        self._shown: set[Step] = set()
        self._state = ResourceState(node=NODE, workload_id=application.workload, sync_state=SyncState.UNKNOWN)
        self._completed: set[str] = set()
        self._measured = self._is_over = False
        self._job_cpu = self._job_most = 0
        self._demands: dict[str, WorkloadDemand] = {}
        self._last = Response(Limits())
        self.samples: list[Sample] = []

    def reported_limits(self) -> Limits:
        """The application's limits as piriscale reports them. Raises CliError until it also measures their use."""
        self._listen(PAUSE_S)
        if not self._measured or self._state.actual is None:
            raise CliError("the application is not known yet")
        return self._state.actual

    def starve(self, workload: str) -> None:
        """Give a container the CPU limit with which the real ones were created. Raises CliError."""
        target, give_up = Limits(cpu_limit=CREATED_MILLICORES), time.monotonic() + READY_WITHIN_S
        action = ScalingAction(action_id=f"demo-{workload}", node=NODE, workload_id=workload, target=target)
        while action.action_id not in self._completed:
            if time.monotonic() > give_up:
                raise CliError(f"{workload} did not get {describe(target)}")
            self._session.publish(action)
            self._listen(PERIOD_S)

    def borrowed_by_the_job(self) -> None:
        """Raises CliError until the job borrows CPU."""
        self._listen(PAUSE_S)
        if not self._borrowed:
            demand = self._demands.get(self._application.job)
            raise CliError((demand and demand.not_borrowing) or f"it has only {CPU.words(self._job_cpu)}")

    @property
    def _borrowed(self) -> int:
        demand = self._demands.get(self._application.job)
        return (demand.borrowed or 0) if demand else 0

    def _sample(self, cpu_ms: int) -> None:
        """Send one request. Raises OSError."""
        began = time.perf_counter()
        self._last = self._application.request(cpu_ms, self._state.actual or Limits())
        latency_ms = round((time.perf_counter() - began) * 1000, 2)
        self.samples.append(Sample(now_ms(), cpu_ms, latency_ms, self._last))
        if not self._application.publishes:
            workload = self._application.workload
            self._session.publish(AppMetrics(node=NODE, workload_id=workload, latency_ms=latency_ms))

    def run(self) -> dict[str, Any]:
        """Two peaks, each after a calm. Returns the result, as `--json` prints it."""
        self._rest()
        give_up, earlier, rested = time.monotonic() + FAST_WITHIN_S, len(self.samples), self._last
        self._screen.print("• first peak")
        # The old limit may last for one request only. Calm periods before it would halve its throttled share.
        with contextlib.suppress(OSError):
            rested = self._application.request(0, self._state.actual or Limits())
        # A busy machine can make the service late even before the peak. So wait for two requests of the peak too,
        # because the summary leaves out the first one.
        self._sample_until(lambda: any(self._timelines) and len(self.samples) > earlier + 1, give_up)
        before = _summary(_before_the_raise(self.samples[earlier:], rested), rested)
        self._sample_until(self._is_steady, give_up)
        recent = self._recent()
        after = _summary(recent, replace(recent[0].response if recent else self._last, limits=self._last.limits))
        first_peak = self._lateness("first", self.samples[earlier:])
        self._rest()
        second_peak, rested = self._second_peak()
        again = _summary(second_peak, rested)
        completed = [line for line in self._timelines if line.action and line.action.completed]
        first, self._is_over = completed[-1] if completed else None, True
        return {
            "runtime": self._application.runtime,
            "simulated": self._application is SIMULATED,
            "before": before,
            "after": after,
            "again": again,
            "peaks": [first_peak, self._lateness("second", second_peak)],
            "job": {"before": self._job_most, "after": self._job_cpu, "borrowed": self._borrowed},
            "sync_state": self._state.sync_state,
            "event_to_verified_ms": first and first.took_ms,
            "action_id": first and first.action and first.action.status.action_id,
            "threshold_ms": THRESHOLD_MS,
            "problems": list(self._problems(before, after, again)),
        }

    def _rest(self) -> None:
        self._sample_until(lambda: False, time.monotonic() + CALM_S, CALM_CPU_MS)
        service, job = self._application.workload, self._application.job
        kept, borrowed = CPU.words(self._last.limits.cpu_limit), CPU.words(self._borrowed)
        self._screen.print(f"• after {CALM_S:g} calm seconds {service} has {kept}, and {job} borrows {borrowed}")

    def _second_peak(self) -> tuple[list[Sample], Response]:
        """Its requests, and what the kernel said before them."""
        earlier, rested = len(self.samples), self._last
        self._screen.print("• second peak")
        self._sample_until(lambda: False, time.monotonic() + STEADY_MS / 1000)
        self._sample_until(self._is_steady, time.monotonic() + FAST_WITHIN_S)
        return self.samples[earlier:], rested

    def _lateness(self, which: str, peak: Sequence[Sample]) -> dict[str, int]:
        late = sum(one.latency_ms > THRESHOLD_MS for one in peak)
        told = f"{late} of {len(peak)} answers were late" if late else f"all {len(peak)} answers were in time"
        self._screen.print(f"• in the {which} peak {told}", style="bold yellow" if late else "bold green")
        return {"answers": len(peak), "late": late}

    def _sample_until(self, done: Callable[[], bool], give_up: float, cpu_ms: int = PEAK_CPU_MS) -> None:
        while not done() and (began := time.monotonic()) < give_up:
            with contextlib.suppress(OSError):
                self._sample(cpu_ms)
            self._listen(max(PAUSE_S, began + PERIOD_S - time.monotonic()))

    def _listen(self, seconds: float) -> None:
        for delivery in self._session.until(time.monotonic() + seconds):
            message = delivery.decoded
            self._measured |= isinstance(message, ContainerMetrics)
            if isinstance(message, ScalingStatus) and message.outcome is ActionOutcome.COMPLETED:
                self._completed.add(message.action_id)
            if isinstance(message, WorkloadDemand):
                self._demands[message.workload_id] = message
            if self._is_over:  # later chains would only repeat the same steps
                continue
            workload = getattr(message, "workload_id", None)
            if workload == self._application.job:
                self._follow_job(message)
            elif workload not in (*self._application.twins.names, *self._application.duet):
                self._follow_application(message)

    def _follow_application(self, message: object) -> None:
        """Print one line for each step of the chain."""
        if isinstance(message, ChainMessage) and self.samples:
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
        cpu = f"{CPU.plain(before)} → {CPU.words(self._job_cpu)}"
        what = cpu if before != self._job_cpu else f"→ {describe(message.target)}"
        change = listed(f"{message.workload_id} {what}", why_of(message.cause))
        self._screen.print(self._time(message.ts or 0).append(f"{'scaling/status':<34} {change}", "bold"))

    def _time(self, at_ms: float) -> Text:
        return Text(f"{(at_ms - self._began_ms) / 1000:7.3f} s  ", "dim")

    def _show(self, step: Step) -> None:
        self._shown.add(step)
        text = self._time(step.at_ms)
        text.append(f"{step.topic:<34} {step.title}", STYLE_OF_LEVEL[step.level])
        self._screen.print(text.append(f": {printable(step.text)}" if step.text else "", "default"))

    def _recent(self) -> list[Sample]:
        return [one for one in self.samples if one.cpu_ms == PEAK_CPU_MS and one.at_ms >= now_ms() - STEADY_MS]

    def _is_steady(self) -> bool:
        """Whether the limits are synchronized, and the application has been fast for a while since."""
        state, recent = self._state, self._recent()
        settled = state.sync_state is SyncState.SYNCHRONIZED and state.since < now_ms() - STEADY_MS
        return settled and len(recent) >= 5 and median(one.latency_ms for one in recent) < THRESHOLD_MS

    def _problems(self, before: dict[str, Any], after: dict[str, Any], again: dict[str, Any]) -> Iterator[str]:
        """What is missing for a success."""
        state, enforced = self._state, self._last.limits
        desired = (state.desired or Limits()).only(ROOMS)  # beside busy neighbours it gets weight, too
        if (after["cpu_limit"] or 0) <= (before["cpu_limit"] or 0):
            old, new = CPU.show(before["cpu_limit"]), CPU.show(after["cpu_limit"])
            yield f"the CPU limit did not rise: {old} before, {new} after"
        elif (again["cpu_limit"] or 0) <= (before["cpu_limit"] or 0):
            yield f"it kept no headroom: the second peak began with {CPU.show(again['cpu_limit'])}"
        if state.sync_state is not SyncState.SYNCHRONIZED or mismatches(desired, enforced):
            yield f"{enforced} is in force, and {state.desired or 'nothing'} is desired: {state.sync_state}"
        for latency_ms in (after["latency_ms_p50"], again["latency_ms_p50"]):
            if not 0 < latency_ms < THRESHOLD_MS:
                yield f"an answer takes {latency_ms} ms, which is not under {THRESHOLD_MS:.0f} ms"


def _before_the_raise(peak: Sequence[Sample], rested: Response) -> Sequence[Sample]:
    """The requests that show the old limit. The raise can come as early as the second request.

    The first one is quicker, because the container has unused quota. It counts only if there is no other.
    """
    return [one for one in peak[1:] if one.response.limits.cpu_limit == rested.limits.cpu_limit] or peak[:1]


def _summary(samples: Sequence[Sample], first: Response) -> dict[str, Any]:
    """One row of the comparison. Periods count from `first` on, since one sample may be all there is."""
    last = samples[-1].response if samples else first
    throttled = (last.throttled - first.throttled) / (last.periods - first.periods or 1)
    return {
        **{name: first.limits.number(name) for name in ROOMS},
        "latency_ms_p50": round(median([one.latency_ms for one in samples] or [0.0]), 1),
        "throttled_percent": round(100 * throttled, 1),
    }


def show_result(screen: Console, result: dict[str, Any], samples: Sequence[Sample]) -> None:
    """The comparison, and the latency over time."""
    latencies = [one.latency_ms for one in samples[-BARS_MAX:]]
    rows = []
    for key, name in (("before", "first peak"), ("after", "after the raise"), ("again", "second peak")):
        side = result[key]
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
