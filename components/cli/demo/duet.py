"""The last part of the demo: two services have a CPU peak at the same time, and both are in time.

One has only a label. The other publishes its own latency, and is raised before it misses its threshold.
"""

import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from statistics import median
from typing import Any, Final

from components.cli.demo.applications import CREATED_MILLICORES, DUET, PUBLISHES, THRESHOLD_MS, request
from components.cli.demo.cpu_peaks import CALM_CPU_MS, PERIOD_S
from components.cli.demo.stage import Stage
from components.cli.screen import say, show_table
from schemas.limits import CPU
from schemas.messages.instant import InstantChange
from schemas.messages.metrics import AppMetrics

REQUEST_MS: Final = 10
ENDS_S: Final = 6.0


def play(stage: Stage, neighbour: str, ports: Mapping[str, int]) -> list[dict[str, Any]]:
    """Play both peaks, and return the result for `--json`. The neighbour gives up its raise first."""
    screen = stage.screen
    published: list[float] = []

    def follow(message: object) -> None:
        match message:
            case InstantChange() as change if change.workload_id in DUET:
                stage.show_instant(change)
            case AppMetrics(latency_ms=float(latency_ms)) as sample if sample.workload_id == PUBLISHES:
                published.append(latency_ms)

    stage.follow = follow
    say(
        screen, f"• to make room for two more services, {neighbour} is set back to {CPU.words(CREATED_MILLICORES)}"
    )
    stage.starve(neighbour)
    for name, peak in DUET.items():
        say(screen, f"• {name} began with {CPU.words(CREATED_MILLICORES)}, labelled {' and '.join(peak.labels)}")
        say(screen, f"  it needs {CPU.words(peak.millicores)} from second {peak.begins_s:g} to {ENDS_S:g}")
    say(screen, f"• {PUBLISHES} publishes its own latency")
    with ThreadPoolExecutor(len(DUET)) as users:
        began = time.monotonic()
        loads = [users.submit(_load, name, ports[name], began) for name in DUET]
        while not all(load.done() for load in loads):
            stage.listen()
    results = [load.result() for load in loads]
    results[list(DUET).index(PUBLISHES)]["published_ms"] = published
    rows = []
    for result in results:
        latency = f"{result['latency_ms_p50']:.0f} ms"
        late = f"{result['late']} of {result['answers']}"
        rows.append(
            (result["workload"], CPU.words(result["needs"]), CPU.words(result["cpu_limit"]), latency, late)
        )
        if result["latency_ms_p50"] >= THRESHOLD_MS:
            stage.missed.append(f"{result['workload']} was late beside its neighbour's peak")
    show_table(screen, "two peaks together", ("", "NEEDS", "CPU LIMIT", "LATENCY (MEDIAN)", "LATE ANSWERS"), rows)
    if not any(result["late"] for result in results):
        say(screen, "• both services were in time throughout", style="bold green")
    if stage.expect(lambda: None if published else f"no sample of {PUBLISHES} arrived"):
        missed = sum(latency_ms > THRESHOLD_MS for latency_ms in published)
        verdict = f"and missed its threshold in {missed}" if missed else "all within its threshold"
        line = f"• {PUBLISHES} published {len(published)} samples of at most {max(published):.0f} ms, {verdict}"
        say(screen, line, style="bold yellow" if missed else "bold green")
    return results


def _load(name: str, port: int, began: float) -> dict[str, Any]:
    """Send requests at a fixed rate. A latency counts from when the request was due, so it includes queueing."""
    peak = DUET[name]
    while time.monotonic() + PERIOD_S < began + peak.begins_s:
        request(port, CALM_CPU_MS, time.monotonic())
        time.sleep(PERIOD_S)
    due = began + peak.begins_s
    latencies: list[float] = []
    limit = None
    # A service that has fallen behind gets at most another ENDS_S for the requests that were due.
    while not latencies or max(due, time.monotonic() - ENDS_S) < began + ENDS_S:
        time.sleep(max(0.0, due - time.monotonic()))
        limit = request(port, REQUEST_MS, due).limits.cpu_limit
        latencies.append(1000 * (time.monotonic() - due))
        due += REQUEST_MS / peak.millicores
    return {
        "workload": name,
        "needs": peak.millicores,
        "cpu_limit": limit,
        "latency_ms_p50": round(median(latencies), 1),
        "answers": len(latencies),
        "late": sum(latency_ms > THRESHOLD_MS for latency_ms in latencies),
    }
