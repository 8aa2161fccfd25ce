"""A full node: three services, whose peaks come in turns, share the room of one. And a node with room for all."""

import json
import os
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from itertools import product
from pathlib import Path
from typing import Any, Final

from schemas.units import MILLICORES_PER_CPU
from tests.bench.relief.competitor import start
from tests.bench.relief.run import FIRST_MIB, START_S, piriscale
from tests.bench.relief.service import BEGIN
from tests.bench.relief.traces import TURNS
from tests.bench.relief.verdict import SLO_S, late_s
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.fixtures.broker import running_broker
from tests.fixtures.plain import PlainClient
from tests.system.fleet import NODE

Answers = list[tuple[float, float]]
"""When a service told how long its slowest answer took; both in seconds."""

FIRST_QUOTA: Final = 5_000
ROOM: Final = 500
"""Millicores: 400 with which a service carries its peak and catches up, and 50 for each of the others."""
SPACIOUS: Final = "room for all"
NODES: Final[Mapping[str, dict[str, Any]]] = {
    SPACIOUS: {},
    "lend": {"lend": True},
    "lend, restore_after_s = 2": {"lend": True, "restore_after_s": 2},
}
"""By what is special about it: the policy of its services."""


def run(scale: Scale, progress: Progress) -> Report:
    """All nodes at the same time, each with a broker, a Podman and a piriscale of its own."""
    report = Report("full-node")
    seconds = scale.of(270, short=24)
    answers = {name: {service: Answers() for service in TURNS} for name in NODES}
    with ExitStack() as stack:
        clients = [stack.enter_context(_node(name, seconds, answers[name])) for name in NODES]
        time.sleep(START_S)
        began = time.monotonic() + START_S
        for client, service in product(clients, TURNS):
            client.publish(f"{BEGIN}/{service}", str(began).encode(), 1, retain=True)
        for second in progress.each(range(seconds), "full node"):
            time.sleep(max(0.0, began + second + 1 - time.monotonic()))
    late = dict[str, float]()
    for name, services in answers.items():
        each = [late_s([(at - began, took) for at, took in told], seconds) for told in services.values()]
        late[name] = sum(each)
        goal = {} if name == SPACIOUS else {"baseline": max(1.0, late[SPACIOUS]), "most": 1.3}
        report.add(f"late, {name}", late[name], "s", **goal)
        report.remarks.append(f"{name}: late by turn {', '.join(f'{one:.1f} s' for one in each)}")
        report.wrong += [f"{name}: {service} answered nothing" for service, told in services.items() if not told]
    return report


@contextmanager
def _node(name: str, seconds: int, answers: Mapping[str, Answers]) -> Iterator[PlainClient]:
    """A node whose services wait for the trace to begin, and a client that notes what they tell."""
    kept = 0 if name == SPACIOUS else MILLICORES_PER_CPU * (os.cpu_count() or 1) - ROOM
    sections = {
        "monitoring": {"thresholds": [{"workload": "*", "latency_ms": SLO_S * 1000}]},
        "policy": [{"workload": "*", **NODES[name]}],
        "resource_manager": {"reserved": {"cpu": str(kept and f"{kept}m")}},
    }

    def hear(topic: str, payload: bytes, _retained: bool) -> None:
        took = json.loads(payload)["latency_ms"] / 1000
        answers[topic.rpartition("/")[2]].append((time.monotonic(), took))

    with (
        tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as folder,
        running_broker() as broker,
        piriscale(Path(folder), broker.port, sections) as (podman, _),
        PlainClient("127.0.0.1", broker.port, "relief", hear, (f"metrics/{NODE}/app/+",)) as client,
    ):
        for one in TURNS:
            told = (one, str(seconds), str(broker.port), f"metrics/{NODE}/app/{one}")
            box = start(podman, one, FIRST_MIB, told)
            box.write_cpu(FIRST_QUOTA)
        yield client
