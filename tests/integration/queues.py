"""A model of services that work off a queue under a CFS quota, below the real components.

Each thread has a processor of its own, so the model knows limits, but no weights.
"""

import itertools
import math
import random
from collections import deque
from dataclasses import dataclass, field, replace

from components.node_agent.runtime import NotRunningError
from schemas.limits import Amount
from schemas.metrics import AppMetrics
from schemas.scaling import ScalingAction
from tests.fixtures.simulated import FaultyRuntime
from tests.integration.vehicle import NODE, Vehicle

SLICE_S = 0.01
SLICES_A_PERIOD = 10
TIMEOUT_S = 5.0


@dataclass
class Service:
    """Requests come whether or not the earlier ones were answered. One that waits too long is given up."""

    load: float = 0.0
    """The CPUs that its requests need."""
    cost_s: float = 0.005
    threads: int = 1
    together: int = 1
    """So many requests come at once."""
    poisson: bool = False
    sample_s: float = 0.25
    threshold_ms: float | None = 150
    seed: int = 0
    cpu_s: float = 0.0
    periods: int = 0
    throttled: int = 0
    throttled_s: float = 0.0
    queued_at: float = 0.0
    """When its queue was last not empty for a whole period."""
    late: set = field(default_factory=set)
    """The quarters of a second in which somebody waited too long."""

    def __post_init__(self):
        self._rng, self._queue = random.Random(self.seed), deque()
        self._slices = itertools.count(self._rng.randrange(SLICES_A_PERIOD))
        self._at = self.sampled_at = None
        self._due = self._empty_at = self._spent = 0.0
        self._held, self._waits = False, []

    def advance(self, now, limit):
        self._at = self._at or now
        while self._at + SLICE_S <= now:
            self._at += SLICE_S
            if next(self._slices) % SLICES_A_PERIOD == 0:
                self.periods, self.throttled = self.periods + bool(self._spent), self.throttled + self._held
                self._spent, self._held = 0.0, False
            self._arrive()
            self._work((limit or math.inf) / 1000 * SLICE_S * SLICES_A_PERIOD)

    def _arrive(self):
        self._due -= SLICE_S * self.load / self.cost_s / self.together
        while self._due < 0:
            self._due += self._rng.expovariate(1) if self.poisson else self._rng.uniform(0.8, 1.2)
            self._queue.extend([self._at, self.cost_s] for _ in range(self.together))
        while self._queue and self._at - self._queue[0][0] > TIMEOUT_S:
            self._queue.popleft()

    def _work(self, quota_s):
        wanted = min(self.threads, len(self._queue)) * SLICE_S
        left = granted = max(0.0, min(wanted, quota_s - self._spent))
        while self._queue and left > 0:
            done = min(left, self._queue[0][1])
            left, self._queue[0][1] = left - done, self._queue[0][1] - done
            if self._queue[0][1] <= 0:
                self._waits.append(self._at - self._queue.popleft()[0] + self.cost_s)
        self._spent, self.cpu_s = self._spent + granted - left, self.cpu_s + granted - left
        if self._queue and granted < wanted - 1e-9:
            self._held, self.throttled_s = True, self.throttled_s + wanted - granted
        self._empty_at = self._empty_at if self._queue else self._at
        if self._at - self._empty_at > SLICE_S * SLICES_A_PERIOD:
            self.queued_at = self._at
        if self._queue and 1000 * (self._at - self._queue[0][0]) > (self.threshold_ms or math.inf):
            self.late.add(math.floor(self._at * 4) / 4)

    def take_latency_ms(self):
        """The longest wait since the last sample; None: nobody was answered."""
        waits, self._waits = self._waits, []
        return 1000 * max(waits) if waits else None

    def late_s(self, since=0.0):
        return sum(at >= since for at in self.late) / 4


class QueueRuntime(FaultyRuntime):
    def __init__(self, *arguments, **keywords):
        super().__init__(*arguments, **keywords)
        self.services = {}

    def _counted(self, container):
        if (service := self.services.get(container.name)) is None:
            return super()._counted(container)
        if (one := self._members.get(container.id)) is None or not one.container.alive:
            raise NotRunningError(container.name)
        service.advance(self._clock(), one.limits.cpu_limit)
        one.cpu_time_us, one.periods, one.throttled = service.cpu_s * 1e6, service.periods, service.throttled
        return one

    def read(self, container):
        seen, service = super().read(container), self.services.get(container.name)
        throttled_us = service and round(service.throttled_s * 1e6)
        return replace(seen, counters=replace(seen.counters, cpu_throttled_us=throttled_us))


class QueueVehicle(Vehicle):
    """A node of so many processors, with default settings. Those called job* are watched by their use."""

    runtime_class = QueueRuntime

    def __init__(self, processors=2, **sections):
        sections.setdefault("monitoring", {"thresholds": [{"workload": "job*"}]})
        super().__init__(Amount(cpu=1000 * processors, memory=8192), **sections)
        self.answers_as = {}
        """The service whose latency a proxy has."""
        self.start().wait(3)

    def serve(self, name, cpu=200, labels=None, **fields):
        service = self.runtime.services[name] = Service(**fields)
        service.sampled_at = self.seconds
        threshold = {"latency_ms": str(service.threshold_ms)} if service.threshold_ms else {}
        self.add(name, cpu, **threshold, **(labels or {}))
        del self.needs[name]
        return service

    def add_job(self):
        """A background job that takes all that it gets."""
        self.add("job", 200, needs=self.runtime.total.cpu, priority="0")
        del self.needs["job"]

    def run(self, seconds, step_s=0.05):
        for _ in super().run(seconds, min(step_s, 0.05)):
            for name, service in self.runtime.services.items():
                service.advance(self.seconds, self.cpu(name))
                if service.threshold_ms and self.seconds >= service.sampled_at + service.sample_s:
                    service.sampled_at = self.seconds
                    measured = self.answers_as.get(name, service).take_latency_ms()
                    if latency_ms := self.latency.get(name, measured):
                        self.publish(AppMetrics(node=NODE, workload_id=name, latency_ms=latency_ms))
            yield

    def actions(self, name, since=0.0):
        said = (one for at, one in self.said if at >= since and isinstance(one, ScalingAction))
        return [one for one in said if one.workload_id == name]
