"""Four things that nobody planned for, on one node whose memory is bounded by a parent cgroup.

First `decoder` has a memory peak, and then `web` has a CPU peak. After that `planner` hangs and spins, while
`logger` leaks memory beside the larger, healthy `store`. Those two situations run together, because one is about
CPU and the other about memory. xz works in the background all the time.
"""

import contextlib
import functools
import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from random import Random
from typing import NamedTuple

from tests.bench.compare.comparison import Comparison, Measure, Plan, Result, in_turns, start_piriscale
from tests.bench.compare.peak_programs import PYTHON, Command, grows, one_read
from tests.bench.drive.contenders import CPUS, CREATED_CPUS, LOWEST_WEIGHT, THRESHOLD_MS, WEIGHTS, Contender
from tests.bench.drive.counters import CGROUP_V1, memory_mib, read_counters
from tests.bench.drive.load import SLOT_S, Users
from tests.bench.drive.node import new_podman
from tests.bench.drive.play import RequestCost
from tests.bench.drive.scenarios import CALM_CPUS
from tests.fixtures import programs
from tests.fixtures.broker import free_port
from tests.fixtures.podman import CGROUPS
from tests.fixtures.programs import page_kb_for

NODE_MIB = 1600
STORE_HOLDS_MIB = 800
"""More than the leak can reach before the node is full, so that the kernel would choose the store."""
REQUEST_MS = 5
CALM_S, PEAK_S, DRAIN_S = 1.5, 5, 1
LAST_S = 3
"""What a hung service burns in the end is measured over this time."""
LOOK_S = 0.1
PEAK_FACTORS = ((1.5, 2.5), (2.5, 3.5), (4.2, 4.6))
"""A peak needs the created limit times a factor from one of these ranges. Three seeds in a row cover all three,
so one run in three exceeds both the ample limits and the target of preallocation."""
LEAK_MIB_PER_S = (40, 80)

HANGS = """
import http.server, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        while self.path == "/hang":
            pass
        self.send_response(204)
        self.end_headers()
    def log_message(self, *_):
        pass
http.server.HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
"""

WEB_LATE = Measure("CPU peak: web was late for", "s")
DECODER_KILLED = Measure("memory peak: decoder was killed in", "runs")
BURNT, BURNT_LAST = Measure("hang: planner burnt", "CPU"), Measure("hang: planner burnt in the end", "CPU")
XZ = Measure("hang: xz got", "CPU", more_is_better=True)
BESIDE_LATE = Measure("hang and leak: web was late for", "s")
STORE_KILLED = Measure("leak: the healthy store was killed in", "runs")
LEAKED = Measure("leak: logger took", "MiB")
REPORTED = Measure("leak: reported before the kill in", "runs", more_is_better=True)


class Service(NamedTuple):
    priority: int
    cpus: float | None
    mib: int


SERVICES = {
    "web": Service(100, CREATED_CPUS, 32),
    "decoder": Service(50, None, 64),
    "planner": Service(50, CREATED_CPUS, 32),
    "store": Service(25, None, 896),
    "logger": Service(25, None, 64),
}
"""As they are created. Nobody knows beforehand which service will leak, so the last two have the same priority."""


class Loads(NamedTuple):
    """What a seed draws."""

    peak_cpus: float
    peak_mib: int
    leak_mib_per_s: int

    @classmethod
    def of(cls, seed):
        chance, factors = Random(seed), PEAK_FACTORS[(seed - 1) % len(PEAK_FACTORS)]
        cpus, mib = (created * chance.uniform(*factors) for created in (CREATED_CPUS, SERVICES["decoder"].mib))
        return cls(round(cpus, 2), round(mib), chance.randint(*LEAK_MIB_PER_S))


@contextlib.contextmanager
def bounded_parent():
    """The option of `podman run` that puts a container below a new cgroup with the node's memory, and no swap."""
    name = f"piriscale-bench-{os.getpid()}"
    directory = CGROUPS / "memory" / name if CGROUP_V1 else CGROUPS / name
    limit, swap = ("limit_in_bytes", "memsw.limit_in_bytes") if CGROUP_V1 else ("max", "swap.max")
    directory.mkdir()
    try:
        (directory / f"memory.{limit}").write_text(str(NODE_MIB << 20))
        if (file := directory / f"memory.{swap}").exists():
            file.write_text(str(NODE_MIB << 20 if CGROUP_V1 else 0))
        yield f"--cgroup-parent=/{name}"
    finally:
        for top in [*CGROUPS.glob(f"*/{name}"), *CGROUPS.glob(name)]:  # Podman made it in each hierarchy
            for folder, _, _ in os.walk(top, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(folder)  # noqa: PTH106 - os.walk gives strings


def _created(name, contender, parent, port=None):
    """The arguments of `programs.program`. Without piriscale, a service also gets a weight by its priority."""
    priority, cpus, mib = SERVICES[name]
    labels = {"piriscale.class": "service", "piriscale.priority": priority}
    labels |= {"piriscale.latency-ms": THRESHOLD_MS, "piriscale.probe": f":{port}/health"} if port else {}
    weight = [] if contender.runs_up else [f"--cpu-shares={WEIGHTS[priority]}"]
    limits = {"cpus": cpus and cpus * contender.factor, "memory_mib": mib * contender.factor}
    return {"labels": labels, "options": [parent, *weight], **({} if contender is Contender.WEIGHTS else limits)}


class Node(contextlib.ExitStack):
    """The six containers of a run. The store has filled its memory."""

    def start(self, podman, contender, parent, loads):
        self.web_port, self.planner_port = free_port(), free_port()
        created = functools.partial(_created, contender=contender, parent=parent)
        commands = {
            "store": grows(100_000, STORE_HOLDS_MIB, 10_000),
            "decoder": one_read(loads.peak_mib),
            "logger": grows(loads.leak_mib_per_s, 2 * NODE_MIB, 0),
        }
        with ThreadPoolExecutor(3) as pool:
            started = pool.map(lambda name: Command(podman, name, commands[name], **created(name)), commands)
            self.store, self.decoder, self.logger = map(self.enter_context, started)
        self.store.begin()
        hangs = (PYTHON, "-c", HANGS, str(self.planner_port))
        self.planner = programs.program(podman, "planner", *hangs, **created("planner", port=self.planner_port))
        self.web = programs.nginx(
            podman, "web", self.web_port, page_kb=_page_kb(), **created("web", port=self.web_port)
        )
        programs.await_listening(self.planner, self.planner_port)
        while memory_mib(self.store.box) < STORE_HOLDS_MIB:
            assert not self.store.ending(LOOK_S), "the store ended while it filled its memory"
        if contender.runs_up:
            job = {"cpus": CREATED_CPUS, "labels": {"piriscale.class": "background"}, "options": [parent]}
        else:
            job = {"options": [parent, f"--cpu-shares={LOWEST_WEIGHT}"]}
        self.xz = programs.xz(podman, "xz", threads=CPUS, memory_mib=32 * CPUS, **job)


@functools.cache
def _page_kb():
    return page_kb_for(REQUEST_MS)


def _late_s(users):
    return SLOT_S * sum(wait_ms > THRESHOLD_MS for wait_ms in users.waits_ms().values())


def _cpu_peak(node, peak_cpus, cost):
    """For how many seconds `web` was late."""

    def rate(at):
        return (peak_cpus if CALM_S <= at < CALM_S + PEAK_S else CALM_CPUS) / cost.seconds

    end_s = CALM_S + PEAK_S + DRAIN_S
    with Users(node.web_port, rate) as users:
        # A queue outlasts its peak, so the end waits until the newest answer is in time again.
        while (at := time.monotonic() - users.began) < end_s or (
            users.lately(1) > THRESHOLD_MS / 1000 and at < 60
        ):
            cost.update({"web": read_counters(node.web, at)}, len(users.answers))
            time.sleep(LOOK_S)
    return _late_s(users)


def _hang_and_leak(node, seconds, cost, result):
    """Lasts for `seconds`, and at least until the leak has killed somebody. Returns the moment of that kill."""
    with socket.create_connection(("127.0.0.1", node.planner_port)) as client:
        client.sendall(b"GET /hang HTTP/1.0\r\n\r\n")
    node.logger.begin()
    samples, leaked_mib, killed_at, store_killed = [], 0, None, False
    with Users(node.web_port, lambda _: CALM_CPUS / cost.seconds) as users:
        while (at := time.monotonic() - users.began) < seconds or killed_at is None:
            samples.append((read_counters(node.planner, at), read_counters(node.xz, at)))
            leaked_mib = max(leaked_mib, memory_mib(node.logger.box))
            store_killed = store_killed or bool(node.store.ending(0))
            if killed_at is None and (store_killed or node.logger.ending(0)):
                killed_at = time.monotonic()
            time.sleep(LOOK_S)
    (planner_first, xz_first), (planner_last, xz_last) = samples[0], samples[-1]
    lately = next(planner for planner, _ in samples if planner.at_s >= planner_last.at_s - LAST_S)
    result.add(BURNT, "", planner_last.cpus_since(planner_first))
    result.add(BURNT_LAST, "", planner_last.cpus_since(lately))
    result.add(XZ, "", xz_last.cpus_since(xz_first))
    result.add(BESIDE_LATE, "", _late_s(users))
    result.add(STORE_KILLED, "", store_killed)
    result.add(LEAKED, "", leaked_mib)
    return killed_at


def play(contender, seed, plan):
    loads, cost = Loads.of(seed), RequestCost(REQUEST_MS / 1000, "web")
    result = Result(contender=contender, seed=seed, remarks=[str(loads)])
    # The machine's own processes are outside the parent cgroup, so none of its memory is reserved for them.
    sections = {"node_agent": {"capacity": {"memory": NODE_MIB}}, "resource_manager": {"reserved": {"memory": 0}}}
    with bounded_parent() as parent, new_podman() as podman, Node() as node:
        node.start(podman, contender, parent, loads)
        up, messages = start_piriscale(node, contender, podman, **sections)
        began = time.monotonic()
        result.add(DECODER_KILLED, "", node.decoder.peak().killed)
        result.add(WEB_LATE, "", _cpu_peak(node, loads.peak_cpus, cost))
        result.remarks.append(f"the hang and the leak began at {time.monotonic() - began:.1f} s")
        # Under limits that never change, a hang burns the same in each second. A short look is then enough.
        killed_at = _hang_and_leak(node, plan.seconds if up else min(plan.seconds, LAST_S + 1), cost, result)
        result.events = messages.events(began)
    if up:
        before = (text for at, text in result.events if began + at < killed_at)
        result.add(REPORTED, "", any(" logger " in text and "leak" in text for text in before))
    return result


COMPARISON = Comparison(
    "situations",
    in_turns(play),
    (WEB_LATE, DECODER_KILLED, BURNT, BURNT_LAST, XZ, BESIDE_LATE, STORE_KILLED, LEAKED, REPORTED),
    full=Plan(
        (Contender.PREALLOCATE, Contender.PIRISCALE, Contender.WEIGHTS, Contender.FIXED, Contender.AMPLE),
        seconds=45,
    ),
    short=Plan((Contender.PREALLOCATE, Contender.FIXED), seeds=(1,), seconds=4),
)
run = COMPARISON.run
