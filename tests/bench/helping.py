"""What `up` costs while it shares a node, beside release 0.3.0: CPU, messages and bytes written.

The load is the scenario `again` of `drive`. The larger node also has 27 probed servers that are in time.
"""

import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import NamedTuple

import psutil

from components.tools.cli.demo.private_podman import PrivatePodman
from tests.bench.baselines import cpu_seconds
from tests.bench.drive.contenders import Contender
from tests.bench.drive.node import node_under
from tests.bench.drive.play import SETTLE_S, start_containers, users_of
from tests.bench.drive.scenarios import SCENARIOS
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.fixtures.plain import PlainClient
from tests.fixtures.programs import page_kb_for
from tests.system.foreign import read

SCENARIO = SCENARIOS["again"]
REQUEST_MS = 5
BUSY_WORKLOADS = 3


class Cost(NamedTuple):
    cpus: float
    written_kib: float
    scalings: int
    messages: Counter[str]
    """By topic."""

    def count(self, prefix: str) -> int:
        return sum(count for topic, count in self.messages.items() if topic.startswith(prefix))


def start_bystander(podman: PrivatePodman, port: int) -> None:
    labels = {"piriscale.latency-ms": "1000", "piriscale.probe": f":{port}/health"}
    programs.nginx(podman, f"calm-{port}", port, page_kb=1, cpus=0.01, memory_mib=32, labels=labels)


def measure(contender: Contender, workloads: int, seconds: float, page_kb: int) -> Cost:
    """One run, with the web page and a subscriber to `#`."""
    messages, scalings = Counter[str](), set()

    def count(topic: str, payload: bytes, retained: bool) -> None:
        messages[topic] += not retained
        if topic == "scaling/status" and (status := read(payload)).get("outcome") == "COMPLETED":
            scalings.add(status["action_id"])

    with node_under(contender, dashboard={"port": free_port()}) as (podman, up), ExitStack() as stack:
        with ThreadPoolExecutor(8) as pool:
            list(
                pool.map(
                    lambda port: start_bystander(podman, port),
                    [free_port() for _ in range(BUSY_WORKLOADS, workloads)],
                )
            )
        ports = {name: free_port() for name in ("first", "second")}
        start_containers(podman, SCENARIO, contender, ports, page_kb)
        time.sleep(SETTLE_S)
        for port, load in zip(ports.values(), SCENARIO.loads(seed=1), strict=True):
            stack.enter_context(users_of(port, load, REQUEST_MS / 1000))
        process = psutil.Process(up.pid)
        with PlainClient("127.0.0.1", up.port, "counter", count, ("#",)):
            cpu_s, written = cpu_seconds(up.pid), process.io_counters().write_bytes
            time.sleep(seconds)
            cpu_s, written = cpu_seconds(up.pid) - cpu_s, process.io_counters().write_bytes - written
    return Cost(cpu_s / seconds, written / 1024, len(scalings), messages)


def run(scale: Scale, progress: Progress) -> Report:
    """In turns, since each run needs the whole machine."""
    report, seconds = Report("helping"), scale.of(int(SCENARIO.seconds), short=10)
    page_kb, cpus = page_kb_for(REQUEST_MS), {}
    figures = (
        ("share of a core", "%", lambda cost: cost.cpus * 100, {"most": 0.75}),
        ("messages", "/s", lambda cost: cost.count("") / seconds, {}),
        ("of them under debug/", "/s", lambda cost: cost.count("debug/") / seconds, {}),
        ("scalings", "", lambda cost: cost.scalings, {}),
        (
            "written for each scaling",
            "KiB",
            lambda cost: cost.written_kib / cost.scalings,
            {"most": 150, "absolute": True},
        ),
        ("written in an hour of this load", "MiB", lambda cost: cost.written_kib / 1024 / seconds * 3600, {}),
    )
    for workloads in progress.each((5,) if scale.short else (3, 30), "helping"):
        theirs, ours = (
            measure(contender, workloads, seconds, page_kb) for contender in (Contender.V030, Contender.PIRISCALE)
        )
        if not (ours.scalings and theirs.scalings):
            report.wrong.append(f"{workloads} workloads: nothing was scaled")
            continue
        if not theirs.written_kib:
            report.wrong.append("the kernel counts no written bytes: /tmp must be on a disk")
        cpus[workloads] = ours.cpus * 100
        for what, unit, figure, goal in figures:
            report.add(f"{workloads} workloads: {what}", figure(ours), unit, baseline=figure(theirs), **goal)
        most = ", ".join(f"{topic} {count / seconds:.1f}" for topic, count in ours.messages.most_common(6))
        report.remarks.append(f"{workloads} workloads, most messages a second: {most}")
    if len(cpus) == 2:
        report.add("share of a core, 30 workloads ÷ 3", cpus[30], "%", baseline=cpus[3], most=10)
    report.remarks.append("baseline: release 0.3.0; the broker's and Podman's own work is not counted")
    return report
