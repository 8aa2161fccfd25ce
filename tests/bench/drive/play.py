"""One play: a scenario's containers under one way of limiting them."""

import os
import tempfile
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from enum import StrEnum
from pathlib import Path
from typing import Any, NamedTuple

from components.node_agent.podman.private import PrivatePodman
from tests.bench.against_release import Up, up_of
from tests.bench.drive import services
from tests.bench.drive.counters import Counters, cpu_s, memory_mib, read_counters
from tests.bench.drive.load import Users
from tests.bench.drive.scenarios import Load, Scenario
from tests.bench.drive.timeline import TOPICS, Timeline
from tests.bench.relief.controllers import LOOKS_A_SECOND, Amount, Look, ThrottleRatio
from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.fixtures.plain import PlainClient
from tests.fixtures.podman import Box
from tests.releases.release import OURS, THIRD, install

CPUS = os.cpu_count() or 1
THRESHOLD_MS = 100
CREATED_CPUS = 0.2
PEAK_HEADROOM = 1.4
CAPACITY_CPUS = 0.9 * CPUS
"""What piriscale shares out by default. Limits that are sized for the peak add up to the same."""
PRIORITIES = {"first": 100, "second": 50}
WEIGHTS = {100: 8192, 50: 1024, 0: 128}
SETTLE_S = 3
"""The load is calm for two more seconds at least. By then xz has taken the free CPU, which is the hard case."""
LEAK = """
import time
kept = []
while len(kept) < 200:
    kept.append(b"x" * (5 << 20))
    time.sleep(0.1)
time.sleep(1000)
"""
"""50 MiB a second. It stops at 1000 MiB, which stands for the whole node."""


class Row(StrEnum):
    """A way of limiting CPU. Every row has the same memory limits."""

    WEIGHTS = "weights"
    FIXED = "fixed"
    PEAK = "peak"
    CAPTAIN = "captain"
    PIRISCALE = "piriscale"
    OVERCOMMIT = "overcommit"
    RELEASE = "release"


class Result(NamedTuple):
    late_s: dict[str, float]
    xz_cpus: float
    highest_limit: dict[str, float]
    leaked_mib: float
    timeline: str


class RequestCost:
    """The CPU time of a request, measured as the play goes on. The speed of a virtual machine drifts by half."""

    ANSWERS = 30

    def __init__(self, seconds: float, container: str) -> None:
        self.seconds, self._container = seconds, container
        self._before: tuple[Counters, int] | None = None

    def update(self, sample: dict[str, Counters], answered: int) -> None:
        now = sample[self._container]
        before, earlier = self._before = self._before or (now, answered)
        if answered - earlier >= self.ANSWERS:
            self.seconds = now.cpus_since(before) * (now.at_s - before.at_s) / (answered - earlier)
            self._before = now, answered


@contextmanager
def node_under(row: Row, **sections: Any) -> Iterator[tuple[PrivatePodman, Up | None]]:
    """A Podman, with piriscale if the row has it."""
    with tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as name:
        folder = Path(name)
        if row not in (Row.PIRISCALE, Row.OVERCOMMIT, Row.RELEASE):
            with PrivatePodman(folder / "p") as podman:
                yield podman, None
            return
        sections = {
            "monitoring": {"thresholds": [{"workload": "xz"}, {"workload": "leak"}]},
            "resource_manager": {"overcommit": {"cpu": 2.0 if row is Row.OVERCOMMIT else 1.0}},
            "dashboard": {"port": 0},
            **sections,
        }
        release = install(THIRD, folder / "release") if row is Row.RELEASE else OURS
        with up_of(release, folder / "up", sections) as up:
            yield up.podman, up


def _limits(
    row: Row, priority: int, mib: int, peak_cpus: float = CREATED_CPUS, **labels: object
) -> dict[str, Any]:
    if row is Row.WEIGHTS:
        return {"memory_mib": mib, "options": [f"--cpu-shares={WEIGHTS[priority]}"]}
    labels = {f"piriscale.{name.replace('_', '-')}": value for name, value in labels.items()}
    cpus = round(peak_cpus, 2) if row is Row.PEAK else CREATED_CPUS
    return {"cpus": cpus, "memory_mib": mib, "labels": {"piriscale.priority": priority, **labels}}


def start_containers(podman: PrivatePodman, scenario: Scenario, row: Row, ports: dict[str, int]) -> list[Box]:
    """Start a service on each port, and then xz."""
    shared = CAPACITY_CPUS - CREATED_CPUS * (scenario.leak + scenario.programs.count("proxied"))
    sized = min(PEAK_HEADROOM * scenario.peak_cpus, (shared - CREATED_CPUS) / len(ports))

    def start(name: str, program: str) -> list[Box]:
        port, priority, mib = ports[name], PRIORITIES[name], services.MEMORY_MIB[program]
        watched = {"latency_ms": THRESHOLD_MS, "probe": f":{port}/health"}
        if program != "proxied":
            return [services.SERVERS[program](podman, name, port, **_limits(row, priority, mib, sized, **watched))]
        upstream, unlabelled = free_port(), _limits(row, priority, mib, sized) | {"labels": {}}
        server = programs.nginx(podman, "server", upstream, **unlabelled)
        front = _limits(row, priority, mib, depends_on="server", **watched)
        return [services.proxy(podman, name, port, upstream, **front), server]

    with ThreadPoolExecutor() as pool:
        boxes = [box for started in pool.map(start, ports, scenario.programs) for box in started]
    rest = _limits(row, 0, 64 * CPUS, shared - sized * len(ports))
    return [*boxes, programs.xz(podman, "xz", threads=CPUS, **rest)]


def _sample(
    boxes: list[Box], captains: dict[str, ThrottleRatio], until: float, began: float
) -> Iterator[dict[str, Counters]]:
    """Read all counters ten times a second. A Captain sets its container's limit each time."""
    before: dict[str, Counters] = {}
    while True:
        now = {box.name: read_counters(box, time.monotonic() - began) for box in boxes}
        for box in boxes if captains and before else ():
            new, old = now[box.name], before[box.name]
            throttled = new.throttled_periods > old.throttled_periods
            look = Look(new.at_s, Amount(new.limit_cpus, 0), Amount(new.cpus_since(old), 0), throttled)
            cpus = min(max(captains[box.name](look).cpus, CREATED_CPUS), CPUS)
            if cpus != new.limit_cpus:  # each write refills the quota
                box.write_cpu(round(cpus * 100_000))
        yield (before := now)
        if time.monotonic() >= until:
            return
        time.sleep((began - time.monotonic()) % (1 / LOOKS_A_SECOND))


def play(
    scenario: Scenario, row: Row, loads: Sequence[Load], costs_s: dict[str, float], *, explained: bool
) -> Result:
    """`costs_s`: the CPU time of a request to each program. `explained`: the timeline has piriscale's messages."""
    timeline, ports = Timeline(), {name: free_port() for name in list(PRIORITIES)[: len(loads)]}
    with node_under(row) as (podman, up), ExitStack() as stack:
        if up and explained:
            stack.enter_context(PlainClient("127.0.0.1", up.port, "timeline", timeline.record, TOPICS))
        boxes = start_containers(podman, scenario, row, ports)
        captains = {box.name: ThrottleRatio() for box in boxes if row is Row.CAPTAIN}
        list(_sample(boxes, captains, time.monotonic() + (SETTLE_S if up or captains else 0), time.monotonic()))
        leak = programs.python(podman, "leak", LEAK, **_limits(row, 0, 64)) if scenario.leak else None
        samples, leaked_mib = [], memory_mib(leak) if leak else 0
        began, served, costs = time.monotonic(), {}, {}
        for name, program, load in zip(ports, scenario.programs, loads, strict=False):
            costs[name] = cost = RequestCost(costs_s[program], "server" if program == "proxied" else name)
            users = Users(ports[name], lambda at, load=load, cost=cost: load(at) / cost.seconds)
            served[name] = load, stack.enter_context(users)
        for sample in _sample(boxes, captains, began + scenario.seconds, began):
            samples.append(sample)
            for name, (_, users) in served.items():
                costs[name].update(sample, len(users.answers))
            leaked_mib = max(leaked_mib, memory_mib(leak)) if leak else 0
        time.sleep(3 * THRESHOLD_MS / 1000)  # a request that is still open then was late
    return Result(
        {name: users.late_s(THRESHOLD_MS / 1000, scenario.seconds) for name, (_, users) in served.items()},
        samples[-1]["xz"].cpus_since(samples[0]["xz"]),
        {name: max(sample[name].limit_cpus for sample in samples) for name in samples[0]},
        leaked_mib,
        timeline.render(began, samples, served, THRESHOLD_MS / 1000),
    )


def users_of(port: int, load: Load, cost_s: float) -> Users:
    return Users(port, lambda at: load(at) / cost_s)


def request_costs_s(names: Sequence[str]) -> dict[str, float]:
    """The CPU time of a request to each program, beside a busy neighbour that may share its core."""
    costs = {}
    with node_under(Row.WEIGHTS) as (podman, _):
        programs.xz(podman, "xz", threads=CPUS, **_limits(Row.WEIGHTS, 0, 64 * CPUS))
        for name in dict.fromkeys(names):
            port = free_port()
            box = services.SERVERS[name](podman, name, port, **_limits(Row.WEIGHTS, 100, 512))
            cpu_s(box)  # finds its cgroup, which takes a while
            with Users(port, lambda _: 30) as users:
                time.sleep(0.5)  # the first requests load code
                before, answered = cpu_s(box), len(users.answers)
                time.sleep(2)
                costs[name] = (cpu_s(box) - before) / (len(users.answers) - answered)
    return costs
