"""The last part of the demo: two services have a CPU peak at the same time, and both are in time."""

import contextlib
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import Any, Final, NamedTuple

from rich.console import Console

from components.tools.cli.connection import Session
from components.tools.cli.demo.applications import CREATED_MILLICORES, Response
from components.tools.cli.demo.cpu_peaks import PAUSE_S, THRESHOLD_MS
from components.tools.cli.demo.twins import LABEL
from components.tools.cli.screen import show_table
from components.tools.overview.instant import reason_of
from schemas.instant import InstantChange
from schemas.limits import CPU

REQUEST_MS: Final = 10
ENDS_S: Final = 6.0


class Peak(NamedTuple):
    """A load from a second of this part to its end."""

    begins_s: float
    millicores: int


PEAKS: Final = (Peak(0.0, 300), Peak(2.0, 220))
"""The first service is usually raised to all that is free. The second then gets its CPU from the first."""


def play(
    screen: Console, services: Mapping[str, Callable[[int], Response]], session: Session
) -> tuple[list[dict[str, Any]], list[str]]:
    """Returns the result for `--json`, and the problems. The session must subscribe to `InstantChange`."""
    peaks = dict(zip(services, PEAKS, strict=True))
    screen.print(f"• {' and '.join(peaks)} have {CPU.words(CREATED_MILLICORES)} each, and the label {LABEL}")
    for name, peak in peaks.items():
        screen.print(f"• {name} needs {CPU.words(peak.millicores)} from second {peak.begins_s:g} to {ENDS_S:g}")
    with ThreadPoolExecutor(len(peaks)) as users:
        began = time.monotonic()
        loads = [users.submit(_load, name, services[name], peak, began) for name, peak in peaks.items()]
        while not all(one.done() for one in loads):
            for delivery in session.until(time.monotonic() + PAUSE_S):
                if isinstance(change := delivery.decoded, InstantChange) and change.workload_id in peaks:
                    screen.print(_line(change))
    results = [one.result() for one in loads]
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
    return results, [f"{one['workload']} was late beside its neighbour's peak" for one in late]


def _load(name: str, request: Callable[[int], Response], peak: Peak, began: float) -> dict[str, Any]:
    """Requests are due at a fixed rate. The latency counts from then, so it includes the wait for earlier ones."""
    due, latencies, limit = began + peak.begins_s, [], None
    while max(due, time.monotonic() - ENDS_S) < began + ENDS_S:
        time.sleep(max(0.0, due - time.monotonic()))
        with contextlib.suppress(OSError):
            limit = request(REQUEST_MS).limits.cpu_limit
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
