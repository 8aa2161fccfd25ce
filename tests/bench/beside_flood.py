"""How soon a degradation is told while another ECU floods the broker with valid metrics."""

import math
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.bench.baselines import cpu_seconds
from tests.bench.plant import Plant, plant
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.system.foreign import ForeignClient

PROMISED = 10_000
"""Messages a second. Beside so many a degradation is told within a second."""
BEYOND = (20_000, 30_000, 50_000)
FLOOD = """
import signal, socket, sys, time
port, rate, topics = map(int, sys.argv[1:4])
def packet(number):
    topic = b"metrics/noisy/app/x%d" % (number % topics)
    body = len(topic).to_bytes(2, "big") + topic + b'{"latency_ms": 5, "values": {"a": 1, "b": 2}}'
    return b"\\x30" + bytes([len(body)]) + body
sock = socket.create_connection(("127.0.0.1", port))
sock.sendall(bytes.fromhex("100c00044d5154540402003c0000"))
burst = max(1, rate // 200)
data = [b"".join(packet(number) for number in range(at, at + burst)) for at in range(0, topics + burst, burst)]
began, begin, sent, all_sent = time.monotonic(), time.monotonic(), 0, 0
signal.signal(signal.SIGTERM, lambda *_: sys.exit(print(all_sent / (time.monotonic() - began))))
while True:
    sock.sendall(data[sent // burst % len(data)])
    sent += burst
    all_sent += burst
    late = begin + sent / rate - time.monotonic()
    if late > 0:
        time.sleep(late)
    elif late < -1:
        begin, sent = time.monotonic(), 0
"""


GIVE_UP_S = 30


def run(scale: Scale, progress: Progress) -> Report:
    """The promised rate on one topic and on many, then higher rates, to find the limit."""
    report = Report("a degradation beside a flood")
    cases = [(PROMISED, 1), (PROMISED, 5000), *((rate, 1) for rate in (() if scale.short else BEYOND))]
    for rate, topics in progress.each(cases, "floods"):
        with watched() as (client, running, _), flood(running.broker.port, rate, topics) as reached:
            pid = running.processes["monitoring_server"].pid
            began, used = time.monotonic(), cpu_seconds(pid)
            took = [told_after(client, number) for number in range(scale.of(8, short=2))]
            share = (cpu_seconds(pid) - used) / (time.monotonic() - began)
        what = f"{reached[0]:,.0f} a second on {topics} topics"
        report.add(
            f"{what}: told at worst after", max(took), "s", most=1 if rate == PROMISED else None, absolute=True
        )
        report.add("  MonitoringServer's share of a core", share * 100, "%")
        if max(took) > GIVE_UP_S / 4:
            break
    return report


def told_after(client: ForeignClient, number: int) -> float:
    """Seconds from a new workload's bad sample to its event; infinite if the sample is lost."""
    time.sleep(0.5)
    began, name = time.monotonic(), f"nav-{number}"
    client.publish(f"metrics/quiet/app/{name}", b'{"latency_ms": 450}', 0)
    try:
        client.await_message("perf/degraded", lambda body: body["workload_id"] == name, timeout_s=GIVE_UP_S)
    except AssertionError:
        return math.inf
    return time.monotonic() - began


@contextmanager
def flood(port: int, rate: int, topics: int) -> Iterator[list[float]]:
    """So many messages a second, from another process; how many it really were is in the list in the end."""
    reached: list[float] = []
    command = [sys.executable, "-c", FLOOD, *map(str, (port, rate, topics))]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            time.sleep(3)
            yield reached
        except BaseException:
            process.kill()
            raise
        process.terminate()
        reached.append(float(process.communicate()[0]))


@contextmanager
def watched() -> Iterator[tuple[ForeignClient, Plant, Path]]:
    """MonitoringServer at work, a client that receives what it publishes, and the configuration."""
    sections: dict[str, Any] = {
        "monitoring": {"window": 1, "needed": 1, "thresholds": [{"workload": "nav*", "latency_ms": 300}]}
    }
    with plant(()) as running:
        configuration = running.configure(sections, "monitoring_server")
        running.start("monitoring_server", configuration)
        with ForeignClient(running.broker.port, subscribe=("perf/degraded", "component/#")) as client:
            client.await_message(
                "component/monitoring_server/main", lambda body: body["state"] == "ready", timeout_s=60
            )
            yield client, running, configuration
