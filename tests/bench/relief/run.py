"""The benchmark: all controllers side by side, trace after trace."""

import json
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from components.tools.cli.demo.private_podman import PrivatePodman
from tests.bench.relief import controllers
from tests.bench.relief.competitor import Competitor, start
from tests.bench.relief.controllers import LOOKS_A_SECOND, Controller, leave
from tests.bench.relief.goals import add_goals, rows
from tests.bench.relief.picture import picture
from tests.bench.relief.service import BEGIN
from tests.bench.relief.traces import TRACES
from tests.bench.relief.verdict import SLO_S, judge
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.fixtures.broker import running_broker
from tests.fixtures.plain import PlainClient
from tests.system.fleet import NODE, Fleet
from tests.system.foreign import ForeignClient

FIRST_CPUS: Final = 0.05
FIRST_MIB: Final = 64
START_S: Final = 3.0
"""For the services to start; and then for everybody to see the limits."""
OURS: Final = "piriscale"
CONTROLLERS: Final[Mapping[str, Callable[[], Controller]]] = {
    "fixed-start": lambda: leave,
    "fixed-peak": lambda: leave,
    "vpa": controllers.Percentile,
    "cpu-fast": controllers.TargetUse,
    "captain": controllers.ThrottleRatio,
    OURS: lambda: leave,
}
MOST: Final = {"memory": "512Mi"}
"""The trace `memory` needs five times its limit. The default bound, four times, would stop it as a leak."""
SECTIONS: Final = {
    "monitoring": {"thresholds": [{"workload": f"*-{OURS}*", "latency_ms": SLO_S * 1000}]},
    "policy": [{"workload": "*", "max": MOST}],
    "resource_manager": {"absent_hold_s": 0},
}
"""Containers that are gone leave their room at once to the next."""


def run(scale: Scale, progress: Progress) -> Report:
    """All on one broker. piriscale has a Podman of its own: what the others do is not its affair."""
    report = Report("relief")
    seconds = scale.of(150, short=8)
    with (
        tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as name,
        running_broker() as broker,
        piriscale(Path(name), broker.port, SECTIONS) as (podman, _),
        PrivatePodman(Path(name) / "others") as others,
    ):
        folder = Path(name if scale.short else tempfile.mkdtemp(prefix="piriscale-relief-"))
        report.remarks += [] if scale.short else [f"all figures and pictures: {folder / 'figures.md'}"]
        page = ["# Figures of the benchmark relief"]
        for trace in ("burst",) if scale.short else TRACES:
            podmans = {one: podman if one.startswith(OURS) else others for one in CONTROLLERS}
            played = _play(trace, seconds, podmans, broker.port, progress)
            verdicts = {one.name: judge(one, seconds) for one in played}
            report.wrong += [f"{trace}: {one.name} answered nothing" for one in played if not one.answers]
            add_goals(report, trace, verdicts)
            drawn = picture(f"{trace}: {TRACES[trace].what}", played, seconds, memory=trace == "memory")
            (folder / f"{trace}.svg").write_text(drawn, encoding="utf-8")
            page += ["", f"## {trace}", "", f"![{trace}]({trace}.svg)", "", *rows(verdicts)]
            (folder / "figures.md").write_text("\n".join([*page, ""]), encoding="utf-8")
    return report


@contextmanager
def piriscale(folder: Path, port: int, sections: dict[str, Any]) -> Iterator[tuple[PrivatePodman, ForeignClient]]:
    """`piriscale up` on a Podman of its own, with defaults but for some sections."""
    with PrivatePodman(folder / "podman") as podman:
        agent = {"podman_url": podman.url}
        with (
            Fleet(folder, f"mqtt://127.0.0.1:{port}", agent, sections, together=True) as fleet,
            ForeignClient(port) as client,
        ):
            fleet.await_ready(client)
            yield podman, client


def _play(
    trace: str, seconds: int, podmans: Mapping[str, PrivatePodman], port: int, progress: Progress
) -> list[Competitor]:
    """Let all of them go through a trace at the same time, so that each meets the same machine."""
    played: dict[str, Competitor] = {}
    for name, controller in CONTROLLERS.items():
        told = (trace, str(seconds), str(port), f"metrics/{NODE}/app/{trace}-{name}")
        mib = TRACES[trace].peak_mib if name == "fixed-peak" else FIRST_MIB
        played[name] = Competitor(name, start(podmans[name], f"{trace}-{name}", mib, told), controller())
    time.sleep(START_S)
    for name, one in played.items():
        one.limit_cpu(TRACES[trace].peak_cpus if name == "fixed-peak" else FIRST_CPUS)
    began = time.monotonic() + START_S

    def hear(topic: str, payload: bytes, _retained: bool) -> None:
        took = json.loads(payload)["latency_ms"] / 1000
        played[topic.rpartition("/")[2].removeprefix(f"{trace}-")].answers.append((time.monotonic() - began, took))

    with PlainClient("127.0.0.1", port, "relief", hear, (f"metrics/{NODE}/app/+",)) as client:
        client.publish(f"{BEGIN}/{trace}", str(began).encode(), 1, retain=True)
        for look in progress.each(range(seconds * LOOKS_A_SECOND), trace):
            time.sleep(max(0.0, began + look / LOOKS_A_SECOND - time.monotonic()))
            for one in played.values():
                one.look(time.monotonic() - began)
    for name, podman in podmans.items():
        podman.command("rm", "--force", "--time", "0", f"{trace}-{name}")
    return list(played.values())
