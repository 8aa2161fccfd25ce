"""The containers of a scene, and the runtime that shows their counters."""

import math
from collections import Counter
from dataclasses import dataclass, field, replace

from components.node_agent.heaps import program_of
from schemas.limits import Amount, Limits
from tests.fixtures.simulated import FaultyRuntime

IDLE = 20
"""The millicores that an idle container needs."""
BESIDE_THE_HEAP_MIB = 30
PAGES_PER_MIB = 256


@dataclass
class Workload:
    """How a container is created, and its entries in the configuration."""

    name: str
    cpu: int | None
    needs: int = IDLE
    memory: int = 256
    uses: int = 64
    heap_percent: int = 0
    """If set, it is a JVM whose heap is this share of the limit at its start. It fails if that is too little."""
    streams_mib_s: float = 0
    """If set, it reads a file in a loop at this pace, and never waits. The file fits into none of its limits."""
    labels: dict = field(default_factory=dict)
    sources: list = field(default_factory=list)
    thresholds: list = field(default_factory=list)


class CountingRuntime(FaultyRuntime):
    """It also counts throttled time, and the files that are read again. `streams` has MiB/s by name."""

    def __init__(self, *arguments, **named):
        super().__init__(*arguments, **named)
        self.streams = {}
        self._throttled_us, self._throttled_at = Counter(), {}

    def read(self, container):
        reading = super().read(container)
        counters = replace(reading.counters, cpu_throttled_us=self._throttled_time_us(container))
        if not (mib_s := self.streams.get(container.name)):
            return replace(reading, counters=counters)
        pages = round(self._clock() * mib_s * PAGES_PER_MIB)  # as on cgroup v1, which measures no waits
        full = {"memory_limit_hits": pages, "cache_left": True, "memory_fill_percent": 100}
        counters = replace(counters, memory_refaults=pages, **full)
        return replace(reading, working_set_bytes=reading.limits.memory_limit << 20, counters=counters)

    def _throttled_time_us(self, container):
        """A container that needs twice its limit is throttled for half of the time."""
        member, now = self._members[container.id], self._clock()
        run, need = (container.id, member.container.pid), member.usage.cpu
        share = max(0.0, 1 - (member.limits.cpu_limit or need) / need) if need else 0.0
        self._throttled_us[run] += 1e6 * share * (now - self._throttled_at.get(run, now))
        self._throttled_at[run] = now
        return round(self._throttled_us[run])


class App:
    """A container on the runtime. `pages` has, for each path that it serves, a function for status and text."""

    def __init__(self, workload, runtime):
        self.workload, self.name, self._runtime = workload, workload.name, runtime
        self.pages = {}
        labels = {f"piriscale.{name}": value for name, value in workload.labels.items()}
        facts = {"labels": labels, "address": "127.0.0.1"}
        if workload.heap_percent:
            facts["program"] = program_of(["java", f"-XX:MaxRAMPercentage={workload.heap_percent}"], ())
        limits = Limits(cpu_limit=workload.cpu, memory_limit=workload.memory)
        self._id = runtime.add(self.name, limits, Amount(cpu=workload.needs, memory=workload.uses), **facts).id
        runtime.streams[self.name] = workload.streams_mib_s
        self.size_heap()

    @property
    def member(self):
        return self._runtime._members[self._id]

    @property
    def runs(self):
        return self.member.container.alive

    @property
    def used(self):
        return self.member.usage.memory

    def need(self, cpu):
        self._runtime.read(self.member.container)  # counts the CPU time so far
        self.member.usage = Amount(cpu=cpu, memory=self.used)

    def use(self, mib):
        self.member.usage = Amount(cpu=self.member.usage.cpu, memory=mib)

    def size_heap(self):
        """Set `full_mib`, the usage at which a run that starts now has filled its heap."""
        percent, limit = self.workload.heap_percent, self.member.limits.memory_limit
        self.full_mib = limit * percent // 100 + BESIDE_THE_HEAP_MIB if percent else math.inf
