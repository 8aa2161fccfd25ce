"""How soon a limit that somebody else changed is corrected, among idle containers."""

import random
import tempfile
import time
from pathlib import Path

from components.tools.cli.demo.private_podman import PrivatePodman
from tests.bench.footprint import NODE, one_process
from tests.bench.report import Report, quantile
from tests.fixtures.broker import running_broker
from tests.fixtures.podman import Box


def run(scale, progress):
    report = Report("idle")
    with (
        tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as name,
        PrivatePodman(Path(name) / "podman") as podman,
    ):
        agent, boxes = {"runtime": "podman", "podman_url": podman.url}, []
        for count in progress.each((scale.of(20, short=2), scale.of(110, short=4)), "idle"):
            for number in range(len(boxes), count):
                full_id = podman.run(f"box-{number}", cpus=0.5, memory_mib=16)
                boxes.append(Box(podman, f"box-{number}", full_id))
            drift(boxes, agent, scale.of(20, short=3), report)
    return report


def cpu_seconds(pid):
    """Of all threads, to the nanosecond. /proc counts in steps of 10 ms, too coarse here."""
    return time.clock_gettime((~pid << 3) | 2)  # the id of a process's CPU clock, see clock_getcpuclockid(3)


def drift(boxes, agent, rounds, report):
    """Somebody writes another quota into a cgroup. The time ends when the kernel shows the desired one again."""
    chance, took_ms = random.Random(1), []
    with running_broker() as broker, one_process(broker, "up", agent) as (_, client):
        client.await_message(f"resources/state/{NODE}/{boxes[-1].name}", timeout_s=60)
        client.await_message(
            "component/action_controller/main", lambda body: body["state"] == "ready", timeout_s=60
        )
        for number in range(rounds):
            box = boxes[number % len(boxes)]
            client.final(client.scale(NODE, box.name, target={"cpu_limit": 10}))
            box.directory("cpu")
            time.sleep(0.5 + chance.random())  # at any moment of the agent's period
            began = time.perf_counter()
            box.write_cpu(5000)
            while box.quota_and_period[0] != 1000 and time.perf_counter() < began + 10:
                time.sleep(0.001)
            took_ms.append((time.perf_counter() - began) * 1000)
            if box.quota_and_period[0] != 1000:
                report.wrong.append(f"the limit of {box.name} was not corrected")
    what = f"{len(boxes)} containers: limit changed by somebody else → corrected, p50"
    report.add(what, quantile(took_ms, 0.5), "ms", most=50, absolute=True)
