"""Plays setups with the piriscale that is on the path. `probe.py` calls it, in a process of its own.

The six components are made by their own `build`, and every message passes the codec. The containers are those of
the simulated runtime. This module runs with the code of each release, so it uses only names that all of them have.
"""

import heapq
import io
import itertools
import json
import logging
import os
import tempfile
import time
from collections import deque
from dataclasses import replace
from importlib import import_module
from pathlib import Path

from tests.releases.generated.network import Clock, Network, Server

CLOCK = Clock()
NETWORK = Network(CLOCK)
# ruff: noqa: E402 - the components bind the clock when they are imported

from rich.console import Console

from broker.bus import Delivery
from broker.frames import matches
from components.common.component import Call, Instant
from components.common.settings import Settings
from components.common.shell.status import OwnStatus
from components.node_agent import simulated
from components.tools.overview.overview import Overview
from schemas.codec import Cleared, clear, decode, encode
from schemas.enums import ConnectionState
from schemas.limits import Amount, Limits
from schemas.metrics import AppMetrics, ContainerMetrics, NodeMetrics
from schemas.operations import DeadLetter
from schemas.scaling import VehicleMode

STATUS = import_module("components.tools.cli.status")
NODE = "hpc-1"
WITH_DATABASES = ("resource_manager", "action_controller", "policy_manager")
COMPONENTS = (*WITH_DATABASES, "monitoring_server", "metrics_adapter", "node_agent")
STEP_S, LONG_STEP_S = 0.25, 1.0
RESTART_S = 2.0
SETTLED_S = 15
"""So long after a change of the load, the clock goes on in long steps."""
IN_MEMORY = "/dev/shm"  # noqa: S108 - a private folder is made there, so that no commit waits for a disk


def now():
    return Instant(CLOCK.seconds, time.time_ns() // 1_000_000)


class Workload:
    """A container that is slow while it has less CPU than it needs."""

    def __init__(self, drawn, runtime):
        self.drawn, self.name = drawn, drawn["name"]
        self.server = NETWORK.servers[drawn["server"]["port"]] = Server(**drawn["server"])
        self._runtime = runtime
        self.create()

    def create(self):
        drawn = self.drawn
        limits = Limits(cpu_limit=drawn["cpu"], memory_limit=drawn["memory"])
        container = self._runtime.add(self.name, limits, Amount(cpu=drawn["needs"][0], memory=drawn["uses"][0]))
        labels = {f"piriscale.{name}": value for name, value in drawn["labels"].items()}
        self._id = container.id
        self.member.container = replace(container, labels=labels, address="127.0.0.1")
        if percent := drawn["heap_percent"]:
            command = ["java", f"-XX:MaxRAMPercentage={percent}"]
            program = import_module("components.node_agent.heaps").program_of(command, ())
            self.member.container = replace(self.member.container, program=program)

    @property
    def member(self):
        return self._runtime._members.get(self._id)

    @property
    def runs(self):
        return self.member is not None and self.member.container.alive

    @property
    def used(self):
        return self.member.usage.memory

    def need(self, cpu):
        self._runtime.read(self.member.container)  # counts the CPU time so far
        self.member.usage = Amount(cpu=cpu, memory=self.used)

    def use(self, mib):
        self.member.usage = Amount(cpu=self.member.usage.cpu, memory=mib)

    def work(self, seconds):
        self.server.starved = self.member.usage.cpu > self.member.limits.cpu_limit
        self.server.work(seconds)

    def published(self):
        """What the application itself publishes."""
        latency_ms = 1000 * self.server.took_s()
        if self.drawn.get("publishes") == "samples":
            return [AppMetrics(node=NODE, workload_id=self.name, latency_ms=latency_ms)]
        if key := self.drawn.get("publishes"):
            payload = json.dumps({key: latency_ms, "uptime": 1}).encode()
            return [Delivery(f"{self.name}/stats", payload, retained=False, qos=0, foreign=True)]
        return []

    def cpu(self):
        if not self.runs:
            return "ended"
        limit, need, own = self.member.limits.cpu_limit, self.member.usage.cpu, self.drawn["cpu"]
        return "not raised" if limit <= own else "raised too little" if limit < need else "raised"


class Node:
    def __init__(self, setup, folder):
        sections = setup["file"] | {name: {"database": str(folder / f"{name}.sqlite3")} for name in WITH_DATABASES}
        sections["node_agent"] = {"node": NODE, "runtime": "simulated", "state_dir": str(folder / "agent")}
        self.settings = Settings.model_validate(sections)
        runtime = self.runtime = self._make_runtime(Amount(cpu=setup["cpu"], memory=setup["memory"]))
        simulated.populated = lambda *_: runtime
        self.workloads = [Workload(one, runtime) for one in setup["workloads"]]
        self.retained, self.latest, self.sampled, self._numbers = {}, {}, set(), itertools.count()
        self._start()

    def _start(self):
        """Start the components in turn. Each has its files, and gets the retained messages one by one."""
        self.components = [import_module(f"components.{name}").build(self.settings, print) for name in COMPONENTS]
        self.statuses = [OwnStatus(one.role, one.instance, one.boot_id or 1) for one in self.components]
        self._returning, self._connected = [], []
        for component, status in zip(self.components, self.statuses, strict=True):
            status.state = ConnectionState.READY
            status.doubts = "; ".join(self.settings.warnings) or None
            self._listeners, earlier = {}, sorted(self.retained.items())
            self._connected.append(component)
            self.carry(component, [*component.start(now()), *component.connected(now())])
            for topic, message in earlier:
                if self.retained.get(topic) is message and component in self._listeners_of(topic):
                    self.carry(component, [*component.handle(message, now()), *component.tick(now())])
            self.carry(component, [status.now()])

    def close(self):
        for component in self.components:
            component.close()

    def _make_runtime(self, total):
        return simulated.SimulatedRuntime(total)

    def play(self, number, phase):
        """What people see of each workload at the end of a phase. The name "" stands for the whole system."""
        self.sampled.clear()
        began = CLOCK.seconds
        self._begin(number, phase)
        while (passed := CLOCK.seconds - began) < phase["seconds"]:
            self._step(STEP_S if passed < SETTLED_S else LONG_STEP_S)
        return self._seen(self._overview())

    def _overview(self):
        overview = Overview()
        for retained, messages in ((True, self.retained), (False, self.latest)):
            for topic in sorted(messages):
                overview.update(messages[topic], now().epoch_ms, retained=retained)
        return overview

    def _begin(self, number, phase):
        if phase.get("restarts_piriscale"):
            Node.close(self)
            CLOCK.seconds += RESTART_S
            self._start()
        for one in self._running:
            one.need(one.drawn["needs"][number])
        if "mode" in phase:
            self.carry(None, [VehicleMode(mode=phase["mode"])])

    @property
    def _running(self):
        return [one for one in self.workloads if one.runs]

    def _seen(self, overview):
        seen = {"": self._status(overview, None)}
        for one in self.workloads:
            seen[one.name] = {"samples": one.name in self.sampled, "cpu": one.cpu()}
            seen[one.name] |= self._status(overview, one.name)
        return seen

    def _status(self, overview, workload):
        """The exit code of `status --needs [--workload NAME]`, and its text for the reader of a failure."""
        screen = Console(file=io.StringIO(), width=400)
        well = STATUS.show(overview, screen, self.settings, STATUS.Selection(workload=workload, needs=True))
        lines = screen.file.getvalue().partition("\n\n")[0].splitlines()
        return {"status": 0 if well else 1, "text": [line.strip() for line in lines[1:] if line.startswith("  ")]}

    def _step(self, seconds):
        for one in self._running:
            one.work(seconds)
        end = CLOCK.seconds + seconds
        while self._returning and self._returning[0][0] <= end:
            at, _, component, result = heapq.heappop(self._returning)
            CLOCK.seconds = max(at, CLOCK.seconds)
            self.carry(component, component.handle(result, now()))
        CLOCK.seconds = max(end, CLOCK.seconds)
        self.carry(None, [message for one in self._running for message in one.published()])
        for component, status in zip(self.components, self.statuses, strict=True):
            self.carry(component, component.tick(now()))
            status.report("problem", component.problem)
            status.report("misread", component.misread(now()))
            self.carry(component, status.due(now()))

    def carry(self, sender, outputs):
        """Deliver these outputs, and all that follow from them."""
        queue = deque((sender, output) for output in outputs)
        while queue:
            speaker, output = queue.popleft()
            CLOCK.seconds += 1e-6  # an effect comes after its cause
            if isinstance(output, Call):
                queue += ((speaker, said) for said in self._call(speaker, output))
                continue
            topic, heard = (output.topic, output) if isinstance(output, Delivery) else self._sent(output)
            for component in self._listeners_of(topic):
                queue += ((component, said) for said in component.handle(heard, now()))

    def _listeners_of(self, topic):
        if topic not in self._listeners:
            self._listeners[topic] = [
                one for one in self._connected if any(matches(its.filter, topic) for its in one.subscriptions())
            ]
        return self._listeners[topic]

    def _call(self, component, call):
        """A call runs beside the components. If it moves the clock, its result comes back that much later."""
        began, result = CLOCK.seconds, call.run()
        ended, CLOCK.seconds = CLOCK.seconds, began
        if result is not None and ended > began:
            heapq.heappush(self._returning, (ended, next(self._numbers), component, result))
            return []
        return [] if result is None else component.handle(result, now())

    def _sent(self, output):
        if isinstance(output, Cleared):
            frame = clear(output)
            self.retained.pop(frame.topic, None)
            self._published(frame, output)
            return frame.topic, decode(frame.topic, frame.payload)
        stamps = {"id": output.id or f"id-{next(self._numbers)}", "ts": output.ts or now().epoch_ms}
        frame = encode(output.model_copy(update=stamps))
        heard = decode(frame.topic, frame.payload)
        self._published(frame, heard)
        if frame.retain:
            self.retained[frame.topic] = heard
        elif isinstance(heard, ContainerMetrics | NodeMetrics | DeadLetter):
            self.latest[frame.topic] = heard
        elif isinstance(heard, AppMetrics):
            self.sampled.add(heard.workload_id)
        return frame.topic, heard

    def _published(self, frame, message):
        """A subclass can follow all messages here."""


def play(setups, whole):
    """For each setup, what is seen at the end of each phase. `whole`: with the watcher and the history."""
    kind = import_module("tests.releases.generated.whole_node").WholeNode if whole else Node
    logging.disable(logging.WARNING)
    in_memory = IN_MEMORY if os.access(IN_MEMORY, os.W_OK) else None
    seen = []
    for setup in setups:
        CLOCK.seconds = 1000.0
        NETWORK.servers.clear()
        with tempfile.TemporaryDirectory(dir=in_memory) as folder:
            node = kind(setup, Path(folder))
            seen.append([node.play(number, phase) for number, phase in enumerate(setup["phases"])])
            node.close()
    return seen
