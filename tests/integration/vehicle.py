"""All five components in one process, on a clock that a test moves. Each message arrives at once.

For what only shows when all of them act, and takes minutes. Whatever gets lost or dies is the simulation's.
"""

import itertools
from collections import deque
from collections.abc import Iterable, Iterator
from functools import cache
from typing import Any

from broker.frames import matches
from components.action_controller.controller import ActionController
from components.action_controller.journal import Journal as Inbox
from components.config.pullpiri.policies import with_models
from components.config.settings import Settings
from components.monitoring_server.server import MonitoringServer
from components.node_agent.agent import NodeAgent
from components.node_agent.runtime import ContainersChanged
from components.policy_manager.manager import PolicyManager
from components.policy_manager.storage.journal import Journal
from components.resource_manager.manager import ResourceManager
from components.resource_manager.store.ledger import Ledger
from components.runtime.component import Call, Component, Instant, Output
from schemas.codec import Cleared, clear, decode, encode
from schemas.enums import CauseType, ConnectionState, OnShortage
from schemas.limits import Amount, Limits
from schemas.message import Message
from schemas.messages.announcements import PeakReply
from schemas.messages.instant import InstantChange
from schemas.messages.metrics import AppMetrics
from schemas.messages.node import UpdateRequest
from schemas.messages.operations import ComponentStatus
from schemas.messages.performance import PerfOutcome
from schemas.messages.scaling import Cause, ScalingAction, ScalingStatus, VehicleMode
from schemas.topics import Role
from tests.fixtures.instant import InlineWatcher
from tests.fixtures.simulated import FaultyRuntime
from tests.fixtures.store import MemoryStore

NODE = "hpc-1"
EPOCH_S = 1_780_000_000
BOOT = 7
TICK_S = 0.05
SAMPLE_S = 0.25
SLOW_MS, GOOD_MS = 450.0, 50.0


@cache
def _any_matches(filters, topic):
    """All vehicles ask about the same few topics, and paho builds a tree for each question."""
    return any(matches(one, topic) for one in filters)


class Vehicle:
    """One node with containers that need what `needs` says, and are slow while they have less."""

    runtime_class = FaultyRuntime
    update_s = 0.0
    """How long an update is on its way to the kernel."""
    instant = True
    """The setting `instant`, unless a test gives its own."""

    def __init__(self, total: Amount, journal=None, **sections: Any) -> None:
        """With the path `journal`, PolicyManager can be killed."""
        self.journal = journal
        self.retained = {}
        self._updates = deque()
        self._subscribed, self._filters = {}, {}
        self.latency = {}
        """Those whose latency does not follow from their CPU; None: they publish none."""
        self.seconds, self._now = 1000.0, Instant(0.0, 0)
        self.said: list[tuple[float, Message | Cleared]] = []
        self.needs: dict[str, Amount] = {}
        """Those that tell their latency."""
        self.work: dict[str, float] = {}
        """CPU seconds that a container takes before it does well."""
        sections["node_agent"] = {"node": NODE, **sections.get("node_agent", {})}
        if not self.instant:
            sections["policy_manager"] = {"instant": False, **sections.get("policy_manager", {})}
        self.settings = settings = with_models(Settings.model_validate(sections))
        numbers = itertools.count(1)
        self._ids = (f"id-{number}" for number in numbers)
        clock: dict[str, Any] = {"clock": lambda: self.seconds, "epoch_ms": lambda: self.now.epoch_ms}
        self.runtime = self.runtime_class(total, sleep=self._sleep, **clock)
        agent: dict[str, Any] = {"node_use": self.runtime.node_use, "clock": lambda: self.seconds}
        self.watcher = InlineWatcher(self.runtime, clock["clock"])
        agent["pool"] = self.watcher.pool
        self.components = [
            ResourceManager(Ledger(None, EPOCH_S), settings, self.now),
            ActionController(Inbox(None), settings.action_controller),
            PolicyManager(settings, Journal(journal), new_id=lambda: next(self._ids)),
            MonitoringServer(settings, new_id=lambda: next(self._ids)),
            NodeAgent(settings, self.runtime, MemoryStore(), BOOT, **agent),
        ]
        self._sampled = 0.0

    def start(self) -> Vehicle:
        """Start all, with the containers there are by now."""
        for component in self.components:
            self._carry(component, [*component.start(self.now), *component.connected(self.now)])
        agent = {"component": Role.NODE_AGENT, "instance": NODE, "boot_id": BOOT}
        self._carry(None, [ComponentStatus(state=ConnectionState.READY, **agent)])
        return self

    @property
    def now(self) -> Instant:
        """The present moment, the same for all."""
        if self._now.monotonic != self.seconds:
            self._now = Instant(self.seconds, round((EPOCH_S + self.seconds) * 1000))
        return self._now

    def _sleep(self, seconds: float) -> None:
        self.seconds += seconds

    def close(self):
        for component in self.components:
            component.close()

    def restart_policy_manager(self, *, loses_journal=False, away_s=0):
        """Kill PolicyManager, and start it again. It gets what the broker has retained."""
        self.components[2].close()
        for file in self.journal.parent.glob(f"{self.journal.name}*") if loses_journal else ():
            file.unlink()
        self.seconds += away_s
        manager = self.components[2] = PolicyManager(self.settings, Journal(self.journal), lambda: next(self._ids))
        outputs = [*manager.start(self.now), *manager.connected(self.now)]
        for topic, message in sorted(self.retained.items()):
            if any(matches(one.filter, topic) for one in manager.subscriptions()):
                outputs += manager.handle(message, self.now)
        self._carry(manager, outputs)

    def publish(self, message):
        self._carry(None, [message])

    def enter(self, mode):
        self.publish(VehicleMode(mode=mode) if mode else Cleared(VehicleMode, {}))

    def scale(self, name, *, wait=False, **target):
        """Ask for limits, as a person does."""
        how = {"on_shortage": OnShortage.WAIT if wait else OnShortage.REJECT, "cause": Cause(type=CauseType.CLI)}
        self.publish(
            ScalingAction(action_id=next(self._ids), node=NODE, workload_id=name, target=Limits(**target), **how)
        )

    def plan(self, name):
        """What is retained of a workload's demand; None: it has its own limits."""
        return self.retained.get(f"scaling/demand/{NODE}/{name}")

    def all(self, kind, name=None):
        """The messages of a type so far."""
        return [one for _, one in self.said if isinstance(one, kind) and (name is None or name == one.workload_id)]

    def changes(self, name, limit="cpu_limit"):
        """The values that completed actions gave to a limit."""
        done = (one for one in self.all(ScalingStatus, name) if one.outcome == "COMPLETED" and not one.dry_run)
        return [value for one in done if one.target and (value := one.target.number(limit))]

    def lowered(self, name, limit="cpu_limit", since=0.0):
        """For whom a limit was lowered, once for each time. The watcher may have written that, or proposed it."""
        found = []
        for one in (one for at, one in self.said if at >= since and getattr(one, "workload_id", None) == name):
            if isinstance(one, InstantChange) and (one.after.number(limit) or 0) < (one.before.number(limit) or 0):
                found.append(one.for_workload)
            elif isinstance(one, ScalingAction) and 0 < (one.target.number(limit) or 0) < (
                one.replaced.number(limit) or 0
            ):
                found.append(one.cause.for_workload)
        return found

    def wait(self, seconds):
        for _ in self.run(seconds, 0.25):
            pass

    def idle(self, seconds):
        """Let a long time pass, in coarse steps."""
        for _ in Vehicle.run(self, seconds, 1):
            pass

    def changed(self):
        """Have the runtime tell that containers have changed."""
        agent = self.components[-1]
        self._carry(agent, agent.handle(ContainersChanged(), self.now))

    def add(self, name: str, cpu: int, memory: int = 256, *, needs: int = 0, **labels: str) -> None:
        """Start a container with these limits."""
        told = {f"piriscale.{label.replace('_', '-')}": value for label, value in labels.items()}
        self.runtime.add(name, Limits(cpu_limit=cpu, memory_limit=memory), labels=told)
        self.need(name, needs, min(100, memory // 2))
        if self.said:
            self.changed()

    def need(self, name, cpu=None, memory=None):
        """Let a container need so much from now on."""
        before = self.needs.get(name, Amount())
        self.needs[name] = Amount(cpu=before.cpu if cpu is None else cpu, memory=memory or before.memory)
        self.runtime.set_usage(name, self.needs[name])

    def memory(self, name):
        """The memory limit that is in force."""
        return self.runtime.limits_of(name).memory_limit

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
                    slow_ms = SLOW_MS * max(1, self.needs[name].cpu / self.cpu(name))
                    if latency_ms := self.latency.get(name, slow_ms if self.slow(name) else GOOD_MS):
                        self.publish(AppMetrics(node=NODE, workload_id=name, latency_ms=latency_ms))
            while self._updates and self._updates[0][0] <= self.seconds:
                self._carry(None, [self._updates.popleft()[1]])
            for change in self.watcher.look():
                self._carry(self.components[-1], self.components[-1].handle(change, self.now))
            for component in self.components:
                if outputs := component.tick(self.now):
                    self._carry(component, outputs)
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
        ended = ((at, one) for at, one in self.said if isinstance(one, ScalingStatus) and one.final)
        told = [
            f"{at:.2f} {one.workload_id} {one.target} {one.outcome} {one.cause} {one.message}" for at, one in ended
        ]
        return "\n".join(["", *told[-20:], *(repr(one) for one in self.all(PerfOutcome)[-3:])])

    def _carry(self, sender: Component | None, outputs: Iterable[Output]) -> None:
        """Have everything heard that is said, and what is said to that, until nobody says anything."""
        queue = deque((sender, output) for output in outputs)
        while queue:
            speaker, output = queue.popleft()
            self.seconds += 1e-6  # an effect comes after its cause
            if isinstance(output, Call):
                assert speaker is not None
                queue += ((speaker, said) for said in speaker.handle(output.run(), self.now))
                continue
            if self.update_s and speaker and isinstance(output, UpdateRequest):
                self._updates.append((self.seconds + self.update_s, output))
                continue
            assert isinstance(output, Message | Cleared)
            if isinstance(output, Message) and not output.id:
                output = output.model_copy(update={"id": next(self._ids), "ts": self.now.epoch_ms})
            frame = clear(output) if isinstance(output, Cleared) else encode(output)
            heard = decode(frame.topic, frame.payload)
            if isinstance(output, Cleared):
                self.retained.pop(frame.topic, None)
            elif frame.retain:
                self.retained[frame.topic] = heard
            if isinstance(output, PeakReply) or not frame.topic.startswith("metrics/"):
                self.said.append((self.seconds, output))
            for component in self.components:
                if self._subscribes(component, frame.topic):
                    queue += ((component, said) for said in component.handle(heard, self.now))

    def _subscribes(self, component, topic):
        if (key := (component.role, topic)) not in self._subscribed:
            if component.role not in self._filters:
                self._filters[component.role] = tuple(one.filter for one in component.subscriptions())
            self._subscribed[key] = _any_matches(self._filters[component.role], topic)
        return self._subscribed[key]
