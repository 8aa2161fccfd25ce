"""A model of services that work off a queue under a CFS quota, below the real components.

The processors are shared by weight, in slices of 10 ms. A scaling takes about as long as a real one.
"""

import itertools
import math
import random
from collections import deque
from dataclasses import dataclass, field, replace

from components.node_agent.runtime import NotRunningError
from schemas.limits import Amount, Limits, parse_cpuset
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
    waited_s: float = 0.0
    """The time in which it was throttled, or waited for a processor."""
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

    def begin_slice(self, now, limit):
        """Returns the CPU seconds that it would use in this slice, with the processors to itself."""
        self._at = now
        if next(self._slices) % SLICES_A_PERIOD == 0:
            self.periods, self.throttled = self.periods + bool(self._spent), self.throttled + self._held
            self._spent, self._held = 0.0, False
        self._arrive()
        self._quota_s = max(0.0, (limit or math.inf) / 1000 * SLICE_S * SLICES_A_PERIOD - self._spent)
        waiting_s = self._queue[0][1] + (len(self._queue) - 1) * self.cost_s + 1e-9 if self._queue else 0
        return min(min(self.threads, len(self._queue)) * SLICE_S, waiting_s, self._quota_s)

    def _arrive(self):
        self._due -= SLICE_S * self.load / self.cost_s / self.together
        while self._due < 0:
            self._due += self._rng.expovariate(1) if self.poisson else self._rng.uniform(0.8, 1.2)
            self._queue.extend([self._at, self.cost_s] for _ in range(self.together))
        while self._queue and self._at - self._queue[0][0] > TIMEOUT_S:
            self._queue.popleft()

    def work(self, granted):
        wanted = min(self.threads, len(self._queue)) * SLICE_S
        left = granted
        while self._queue and left > 0:
            done = min(left, self._queue[0][1])
            left, self._queue[0][1] = left - done, self._queue[0][1] - done
            if self._queue[0][1] <= 0:
                self._waits.append(self._at - self._queue.popleft()[0] + self.cost_s)
        self._spent, self.cpu_s = self._spent + granted - left, self.cpu_s + granted - left
        if self._queue and granted < wanted - 1e-9:
            self.waited_s += SLICE_S * (1 - granted / wanted)
            if granted >= self._quota_s - 1e-9:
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


def by_weight(seconds, wanted, weights):
    """The CPU seconds that each gets. What one does not want goes to the others."""
    granted, weight = {}, sum(weights.values())
    for name in sorted(wanted, key=lambda name: wanted[name] / weights[name]):
        granted[name] = min(wanted[name], seconds * weights[name] / weight)
        seconds, weight = seconds - granted[name], weight - weights[name]
    return granted


class QueueRuntime(FaultyRuntime):
    """A container that is no `Service` wants its `usage` evenly."""

    def __init__(self, *arguments, **keywords):
        super().__init__(*arguments, **keywords)
        self.services = {}
        self.host_load = 0.0
        """The CPUs that processes outside containers take before any container."""
        self._at, self._busy_s, self._told_at = self._clock(), 0.0, self._clock()

    def advance(self):
        self._at = max(self._at, self._clock() - TIMEOUT_S)  # a longer step of the clock is a power cut
        while self._at + SLICE_S <= self._clock():
            self._at += SLICE_S
            running = {one.container.name: one for one in self._members.values() if one.container.alive}
            wanted = {name: self._wanted_s(name, one) for name, one in running.items()}
            weights = {name: one.limits.cpu_shares or 1024 for name, one in running.items()}
            for cpuset in {one.limits.cpuset_cpus for one in running.values()} - {None}:
                there = [name for name, one in running.items() if one.limits.cpuset_cpus == cpuset]
                parts = ({name: values[name] for name in there} for values in (wanted, weights))
                wanted |= by_weight(len(parse_cpuset(cpuset)) * SLICE_S, *parts)
            for name, granted in by_weight(
                (self.total.cpu / 1000 - self.host_load) * SLICE_S, wanted, weights
            ).items():
                self._work(running[name], granted)

    def _wanted_s(self, name, one):
        if name in self.services:
            return self.services[name].begin_slice(self._at, one.limits.cpu_limit)
        return min(one.usage.cpu, one.limits.cpu_limit or math.inf) / 1000 * SLICE_S

    def _work(self, one, granted):
        self._busy_s += granted
        if service := self.services.get(one.container.name):
            service.work(granted)
            one.cpu_time_us, one.periods, one.throttled = service.cpu_s * 1e6, service.periods, service.throttled
        elif one.usage.cpu:
            one.cpu_time_us += granted * 1e6
            one.periods += 1 / SLICES_A_PERIOD
            one.throttled += (one.usage.cpu > (one.limits.cpu_limit or math.inf)) / SLICES_A_PERIOD

    def _counted(self, container):
        if (one := self._members.get(container.id)) is None or not one.container.alive:
            raise NotRunningError(container.name)
        self.advance()
        return one

    def read(self, container):
        seen, service = super().read(container), self.services.get(container.name)
        if service is None:
            return seen
        times = {
            "cpu_throttled_us": round(service.throttled_s * 1e6),
            "cpu_pressure_us": round(service.waited_s * 1e6),
        }
        return replace(seen, counters=replace(seen.counters, **times))

    def node_use(self, node):
        self.advance()
        cpus = self._busy_s / max(self._at - self._told_at, SLICE_S)
        self._busy_s, self._told_at = 0.0, self._at
        return super().node_use(node).model_copy(update={"cpu_usage": min(100.0, 1e5 * cpus / self.total.cpu)})


class QueueVehicle(Vehicle):
    """A node of so many processors, with default settings. Those called job* are watched by their use."""

    runtime_class = QueueRuntime
    update_s = 0.09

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

    def serve_as(self, name, limits, container, **fields):
        """A service with any limits, and with these fields of its container, such as its pod."""
        service = self.runtime.services[name] = Service(**fields)
        service.sampled_at = self.seconds
        labels = {"piriscale.latency-ms": str(service.threshold_ms)} if service.threshold_ms else {}
        labels |= container.get("labels", {})
        self.runtime.add(name, Limits(memory_limit=256, **limits), **container | {"labels": labels})
        self.changed()
        return service

    def add_job(self, **labels):
        """A job that takes all that it gets."""
        self.add("job", 200, needs=self.runtime.total.cpu, **{"priority": "0", **labels})
        del self.needs["job"]

    def run(self, seconds, step_s=0.05):
        for _ in super().run(seconds, min(step_s, 0.05)):
            self.runtime.advance()
            for name, service in self.runtime.services.items():
                if service.threshold_ms and self.seconds >= service.sampled_at + service.sample_s:
                    service.sampled_at = self.seconds
                    measured = self.answers_as.get(name, service).take_latency_ms()
                    if latency_ms := self.latency.get(name, measured):
                        self.publish(AppMetrics(node=NODE, workload_id=name, latency_ms=latency_ms))
            yield

    def actions(self, name, since=0.0):
        said = (one for at, one in self.said if at >= since and isinstance(one, ScalingAction))
        return [one for one in said if one.workload_id == name]
