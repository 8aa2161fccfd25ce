"""What an application's sample costs `up`, beside a bare paho client that receives and decodes the same messages.

`up` has 50 simulated containers, each with a threshold. Its cost at rest is subtracted.
"""

import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple
from urllib.request import urlopen

import psutil
from prometheus_client.parser import text_string_to_metric_families

from tests.bench.processes import cpu_seconds
from tests.bench.report import Report
from tests.bench.sample_clients import FORMATS, NODE
from tests.bench.scale import Progress, Scale
from tests.fixtures.broker import free_port
from tests.fixtures.up import RunningSystem, toml
from tests.fixtures.waiting import eventually
from tests.system.foreign import ForeignClient

WORKLOADS = [f"sim-{number}" for number in range(1, 51)]
SETTLE_S = 2


class Load(NamedTuple):
    form: str
    per_s: int
    samples: int
    """In each message."""


LOADS = [Load(form, *pace) for pace in ((1000, 1), (5, 1000)) for form in FORMATS]


class Up(NamedTuple):
    pid: int
    port: int
    metrics_port: int


@contextmanager
def running(*, is_open):
    with tempfile.TemporaryDirectory(prefix="samples-", dir="/tmp") as name:
        folder, port, metrics_port = Path(name), free_port(), free_port()
        folder.chmod(0o711)
        agent = {"runtime": "simulated", "simulated_containers": len(WORKLOADS), "state_dir": f"{folder}/agent"}
        access = {"open": True} if is_open else {"private_socket": f"{folder}/private/mqtt.sock"}
        settings = {
            "broker": {"port": port, "data_dir": f"{folder}/broker", **access},
            "node_agent": {"node": NODE, **agent},
            "monitoring": {"thresholds": [{"workload": "*", "latency_ms": 100}]},
            "metrics": {"port": metrics_port},
            "dashboard": {"port": free_port()},
        }
        for one in ("policy_manager", "resource_manager", "action_controller"):
            settings[one] = {"database": f"{folder}/{one}.sqlite3"}
        (folder / "piriscale.toml").write_text(toml(settings))
        with RunningSystem(folder / "piriscale.toml", folder / "log") as up:
            eventually(lambda: "Ctrl-C" in up.log_tail(100), "up has started")
            with ForeignClient(port, subscribe=("perf/health/#",)) as client:
                client.await_message(f"perf/health/{NODE}/{WORKLOADS[-1]}", lambda _: True, timeout_s=60)
            yield Up(up._child.pid, port, metrics_port)


@contextmanager
def client(*words):
    with subprocess.Popen([sys.executable, "-m", "tests.bench.sample_clients", *map(str, words)]) as process:
        try:
            yield process.pid
        finally:
            process.kill()


def shares(seconds, *pids):
    """The share of a processor that each process uses."""
    time.sleep(SETTLE_S)
    began, before = time.monotonic(), [cpu_seconds(pid) for pid in pids]
    time.sleep(seconds)
    return [(cpu_seconds(pid) - used) / (time.monotonic() - began) for pid, used in zip(pids, before, strict=True)]


def under(load, up, seconds):
    """The shares of `up` and of the bare client."""
    with client("read", up.port, load.form) as bare, client("publish", up.port, *load, *WORKLOADS):
        return shares(seconds, up.pid, bare)


def left_out(up):
    with urlopen(f"http://127.0.0.1:{up.metrics_port}/metrics", timeout=10) as page:
        families = text_string_to_metric_families(page.read().decode())
    return sum(one.value for each in families if each.name == "piriscale_messages_thinned" for one in each.samples)


def run(scale: Scale, progress: Progress) -> Report:
    report, seconds = Report("samples"), scale.of(10, short=1)
    for way, is_open in (("public port", False), ("open broker", True)):
        with running(is_open=is_open) as up:
            time.sleep(seconds)  # the work of the start is no cost at rest
            (at_rest,) = shares(seconds, up.pid)
            report.add(f"{way}: at rest", 100 * at_rest, "%")
            slow, _ = under(Load("JSON", len(WORKLOADS), 1), up, seconds)
            report.add(f"{way}: each service sends one sample a second", 100 * slow, "%")
            mib = psutil.Process(up.pid).memory_info().rss / 2**20
            for load in progress.each(LOADS[:: scale.of(1, short=3)], way):
                ours, bare = under(load, up, seconds)
                us = 1e6 / (load.per_s * load.samples)
                what = f"{way}: a sample in {load.form}, {load.samples:,} in a message"
                report.add(
                    what, (ours - at_rest) * us, "µs", baseline=bare * us, most=4 if load.samples == 1 else None
                )
            grown = psutil.Process(up.pid).memory_info().rss / 2**20
            report.add(f"{way}: memory afterwards", grown, "MiB", baseline=mib, most=1.25)
            if lost := left_out(up):
                report.remarks.append(f"{way}: {lost:.0f} messages were left out, so its figures are too low")
    return report
