"""The last part of the demo: two services have a CPU peak at the same time, and both are in time.

One has only a label. The other publishes its own latency, and is raised before it misses its threshold.
"""

import contextlib
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import Any, Final, NamedTuple

from rich.console import Console

from components.tools.cli.connection import Session
from components.tools.cli.demo.applications import CREATED_MILLICORES, DUET, PUBLISHES, THRESHOLD_MS, Response
from components.tools.cli.demo.cpu_peaks import CALM_CPU_MS, PAUSE_S, PERIOD_S
from components.tools.cli.screen import show_table
from components.tools.overview.instant import reason_of
from schemas.instant import InstantChange
from schemas.limits import CPU
from schemas.metrics import AppMetrics

MESSAGES: Final = (InstantChange, AppMetrics)
REQUEST_MS: Final = 10
ENDS_S: Final = 6.0


class Peak(NamedTuple):
    """A load from a second of this part to its end."""

    begins_s: float
    millicores: int


PEAKS: Final = (Peak(0.0, 300), Peak(2.0, 220))
"""The first service is usually raised to all that is free. The second then gets its CPU from the first."""


def play(
    screen: Console, services: Mapping[str, Callable[[int, float], Response]], session: Session
) -> tuple[list[dict[str, Any]], list[str]]:
    """Returns the result for `--json`, and the problems. The session must subscribe to `MESSAGES`."""
    peaks = dict(zip(services, PEAKS, strict=True))
    published: list[float] = []
    for name, peak in peaks.items():
        screen.print(f"• {name} has {CPU.words(CREATED_MILLICORES)}, and is labelled {' and '.join(DUET[name])}")
        screen.print(f"  it needs {CPU.words(peak.millicores)} from second {peak.begins_s:g} to {ENDS_S:g}")
    screen.print(f"• {PUBLISHES} publishes its own latency")
    with ThreadPoolExecutor(len(peaks)) as users:
        began = time.monotonic()
        loads = [users.submit(_load, name, services[name], peak, began) for name, peak in peaks.items()]
        while not all(one.done() for one in loads):
            for delivery in session.until(time.monotonic() + PAUSE_S):
                match delivery.decoded:
                    case InstantChange() as change if change.workload_id in peaks:
                        screen.print(_line(change))
                    case AppMetrics(latency_ms=float(latency_ms)) as sample if sample.workload_id == PUBLISHES:
                        published.append(latency_ms)
    results = [one.result() for one in loads]
    results[list(peaks).index(PUBLISHES)]["published_ms"] = published
    rows = [
        (
            one["workload"],
            CPU.words(one["needs"]),
            CPU.words(one["cpu_limit"]),
            f"{one['latency_ms_p50']:.0f} ms",
            f"{one['late']} of {one['answers']}",
        )
        for one in results
    ]
    show_table(screen, "two peaks together", ("", "NEEDS", "CPU LIMIT", "LATENCY (MEDIAN)", "LATE ANSWERS"), rows)
    late = [one for one in results if not 0 < one["latency_ms_p50"] < THRESHOLD_MS]
    if not any(one["late"] for one in results):
        screen.print("• both services were in time throughout", style="bold green")
    problems = [f"{one['workload']} was late beside its neighbour's peak" for one in late]
    if not published:
        return results, [*problems, f"no sample of {PUBLISHES} arrived"]
    missed = sum(one > THRESHOLD_MS for one in published)
    verdict = f"and missed its threshold in {missed}" if missed else "so it was never late"
    told = f"• {PUBLISHES} published {len(published)} samples of at most {max(published):.0f} ms, {verdict}"
    screen.print(told, style="bold yellow" if missed else "bold green")
    return results, problems


def _load(name: str, request: Callable[[int, float], Response], peak: Peak, began: float) -> dict[str, Any]:
    """Requests are due at a fixed rate. The latency counts from then, so it includes the wait for earlier ones."""
    while time.monotonic() + PERIOD_S < began + peak.begins_s:
        with contextlib.suppress(OSError):
            request(CALM_CPU_MS, time.monotonic())
        time.sleep(PERIOD_S)
    due, latencies, limit = began + peak.begins_s, [], None
    while max(due, time.monotonic() - ENDS_S) < began + ENDS_S:
        time.sleep(max(0.0, due - time.monotonic()))
        with contextlib.suppress(OSError):
            limit = request(REQUEST_MS, due).limits.cpu_limit
            latencies.append(1000 * (time.monotonic() - due))
        due += REQUEST_MS / peak.millicores
    return {
        "workload": name,
        "needs": peak.millicores,
        "cpu_limit": limit,
        "latency_ms_p50": round(median(latencies or [0.0]), 1),
        "answers": len(latencies),
        "late": sum(one > THRESHOLD_MS for one in latencies),
    }


def _line(change: InstantChange) -> str:
    text = f"{CPU.plain(change.before.cpu_limit or 0)} → {CPU.words(change.after.cpu_limit)}"
    text += f", for {change.for_workload}" if change.for_workload else ""
    return f"  node/{change.node}/instant  {change.workload_id} {text}: {reason_of(change)}"
