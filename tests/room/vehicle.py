"""All five components in one process, on a clock that a test moves: what one says, the others hear at once.

For what only shows when all of them act, and takes minutes. Whatever gets lost or dies is the simulation's.
"""

import itertools
from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any

from broker.frames import matches
from components.action_controller.controller import ActionController
from components.action_controller.journal import Journal as Inbox
from components.common.component import Call, Component, Instant, Output
from components.common.settings import Settings
from components.monitoring_server.server import MonitoringServer
from components.node_agent.agent import NodeAgent
from components.node_agent.runtime import ContainersChanged
from components.policy_manager.journal import Journal
from components.policy_manager.manager import PolicyManager
from components.resource_manager.ledger import Ledger
from components.resource_manager.manager import ResourceManager
from schemas.codec import Cleared, clear, decode, encode
from schemas.enums import ConnectionState
from schemas.limits import Amount, Limits
from schemas.message import Message
from schemas.metrics import AppMetrics
from schemas.operations import ComponentStatus
from schemas.topics import Role
from tests.fixtures.simulated import FaultyRuntime
from tests.fixtures.store import MemoryStore

NODE = "hpc-1"
EPOCH_S = 1_780_000_000
BOOT = 7
TICK_S = 0.05
SAMPLE_S = 0.25
SLOW_MS, GOOD_MS = 450.0, 50.0


class Vehicle:
    """One node with containers that need what `needs` says, and are slow while they have less."""

    def __init__(self, total: Amount, **sections: Any) -> None:
        self.seconds = 1000.0
        self.said: list[tuple[float, Message | Cleared]] = []
        self.needs: dict[str, Amount] = {}
        """Those that tell their latency."""
        self.work: dict[str, float] = {}
        """CPU seconds that a container takes before it does well."""
        settings = Settings.model_validate({"node_agent": {"node": NODE}, **sections})
        numbers = itertools.count(1)
        self._ids = (f"id-{number}" for number in numbers)
        clock: dict[str, Any] = {"clock": lambda: self.seconds, "epoch_ms": lambda: self.now.epoch_ms}
        self.runtime = FaultyRuntime(total, sleep=self._sleep, **clock)
        agent: dict[str, Any] = {"node_use": self.runtime.node_use, "clock": lambda: self.seconds}
        self.components: tuple[Component, ...] = (
            ResourceManager(Ledger(None, EPOCH_S), settings, self.now),
            ActionController(Inbox(None), settings.action_controller),
            PolicyManager(settings, Journal(None), new_id=lambda: next(self._ids)),
            MonitoringServer(settings, new_id=lambda: next(self._ids)),
            NodeAgent(settings, self.runtime, MemoryStore(), BOOT, **agent),
        )
        self._sampled = 0.0

    def start(self) -> "Vehicle":
        """Start all, with the containers there are by now."""
        for component in self.components:
            self._carry(component, [*component.start(self.now), *component.connected(self.now)])
        agent = {"component": Role.NODE_AGENT, "instance": NODE, "boot_id": BOOT}
        self._carry(None, [ComponentStatus(state=ConnectionState.READY, **agent)])
        return self

    @property
    def now(self) -> Instant:
        """The present moment, the same for all."""
        return Instant(self.seconds, round((EPOCH_S + self.seconds) * 1000))

    def _sleep(self, seconds: float) -> None:
        self.seconds += seconds

    def add(self, name: str, cpu: int, memory: int = 256, *, needs: int = 0, **labels: str) -> None:
        """Start a container with these limits."""
        told = {f"piriscale.{label.replace('_', '-')}": value for label, value in labels.items()}
        self.runtime.add(name, Limits(cpu_limit=cpu, memory_limit=memory), labels=told)
        self.need(name, needs)
        if self.said:  # a runtime tells of it
            agent = self.components[-1]
            self._carry(agent, agent.handle(ContainersChanged(), self.now))

    def need(self, name: str, cpu: int) -> None:
        """Let a container need so much CPU from now on."""
        self.needs[name] = Amount(cpu=cpu, memory=100)
        self.runtime.set_usage(name, self.needs[name])

    def cpu(self, name: str) -> int:
        """The CPU limit that is in force."""
        return self.runtime.limits_of(name).cpu_limit or 0

    def slow(self, name: str) -> bool:
        """Whether a container has less CPU than it needs."""
        return self.needs[name].cpu > self.cpu(name) or self.work.get(name, 0.0) > 0

    def run(self, seconds: float, step_s: float = TICK_S) -> Iterator[None]:
        """Let time pass, a step at a time."""
        end = self.seconds + seconds
        while self.seconds < end:
            self.seconds += step_s
            for name in self.work:
                self.work[name] -= min(self.cpu(name), self.needs[name].cpu) / 1000 * step_s
            if self.seconds >= self._sampled + SAMPLE_S:
                self._sampled = self.seconds
                for name in self.needs:
                    latency_ms = SLOW_MS if self.slow(name) else GOOD_MS
                    self._carry(None, [AppMetrics(node=NODE, workload_id=name, latency_ms=latency_ms)])
            for component in self.components:
                self._carry(component, component.tick(self.now))
            yield

    def until(self, condition: Any, within_s: float) -> float:
        """How long it takes until something is so."""
        begun = self.seconds
        for _ in self.run(within_s):
            if condition():
                return self.seconds - begun
        raise AssertionError(f"not so within {within_s:g} s: {self.history()}")

    def history(self) -> str:
        """The latest actions and what came of them, for a failing test."""
        told = (f"{at:.2f} {said!r}"[:400] for at, said in self.said if type(said).__name__.startswith("Scaling"))
        return "\n".join(list(told)[-60:])

    def _carry(self, sender: Component | None, outputs: Iterable[Output]) -> None:
        """Have everything heard that is said, and what is said to that, until nobody says anything."""
        queue = deque((sender, output) for output in outputs)
        while queue:
            speaker, output = queue.popleft()
            if isinstance(output, Call):
                assert speaker is not None
                queue += ((speaker, said) for said in speaker.handle(output.run(), self.now))
                continue
            assert isinstance(output, Message | Cleared)
            if isinstance(output, Message) and not output.id:
                output = output.model_copy(update={"id": next(self._ids), "ts": self.now.epoch_ms})
            frame = clear(output) if isinstance(output, Cleared) else encode(output)
            heard = decode(frame.topic, frame.payload)
            if not frame.topic.startswith("metrics/"):
                self.said.append((self.seconds, output))
            for component in self.components:
                if any(matches(one.filter, frame.topic) for one in component.subscriptions()):
                    queue += ((component, said) for said in component.handle(heard, self.now))
