"""A node with hand-set counters, the agent's pool and the watcher's."""

from dataclasses import dataclass

from components.node_agent.watcher.plan import CPU, MEMORY, CpuCounters, Member, Place, Plan
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.watcher import Watcher
from tests.fixtures.instant import SharedMemory

STEP_S = 0.005


@dataclass
class FakeCgroup:
    """One thread with a `load` in millicores, under a quota. Throttling is counted when a period ends."""

    limits: dict
    used: float = 10.0
    cache: float = 0.0
    load: int = 0
    gone: bool = False
    reads: int = 0
    group: str = "parent"
    used_us: int = 0
    throttled_us: int = 0
    queue_us: int = 0
    spent_us: int = 0
    held_us: int = 0

    def limit(self, name):
        self._check()
        return self.limits.get(name)

    def set_limit(self, name, value):
        self._check()
        self.limits[name], self.spent_us = value, 0 if name == CPU else self.spent_us

    def memory_total(self):
        self._check()
        return self.used + self.cache

    def memory_used(self):
        self._check()
        return self.used

    def cpu(self):
        self._check()
        return CpuCounters(self.used_us, self.throttled_us)

    def activity(self):
        return self.used_us, self.used, self.cache

    def close(self):
        pass

    def _check(self):
        self.reads += 1
        if self.gone:
            raise FileNotFoundError

    def run(self, *, period_ends):
        self.queue_us += round(self.load * STEP_S * 1000)
        work_us = min(self.queue_us, round(STEP_S * 1e6), max(0, self.limits[CPU] * 100 - self.spent_us))
        self.queue_us -= work_us
        self.used_us, self.spent_us = self.used_us + work_us, self.spent_us + work_us
        self.held_us += round(STEP_S * 1e6) if self.queue_us and not work_us else 0
        if period_ends:
            self.throttled_us, self.held_us, self.spent_us = self.throttled_us + self.held_us, 0, 0


class Node:
    def __init__(self, cpu=2000, memory=1024):
        self.files, self.cgroups, self.members, self.reports = SharedMemory(), {}, {}, []
        self.size, self.steps = {CPU: cpu, MEMORY: memory}, 2000
        self.agent, self.pool = (Pool(self.files, lambda key, _: self.cgroups[key]) for _ in range(2))
        self.watcher = Watcher(self.pool)

    @property
    def now(self):
        return self.steps * STEP_S

    def add(self, name, cpu=200, memory=64, *, permitted=True, **member):
        limits = {CPU: cpu, MEMORY: memory}
        cgroup = self.cgroups[name] = FakeCgroup(dict(limits))
        cgroup.group_activity = lambda: [one.activity() for one in self.cgroups.values()]
        self.members[name] = Member(
            name=name,
            place=Place(version=2, cpu=[], memory=[], cpu_time="", period_us=100_000),
            limits=limits,
            parents={},
            counts_up_to={},
            most={CPU: self.size[CPU], MEMORY: 4 * memory} if permitted else {},
            least={CPU: cpu} if permitted else {},
            factor=2.0,
            started_at=0.0,
        )
        self.members[name].update(member)
        self.install()
        return cgroup

    def install(self, *, wake=True):
        members = {name: dict(member) for name, member in self.members.items()}
        self.agent.install(Plan(ceiling=self.size, grantable=self.size, members=members), self.now)
        if wake:
            self.watcher.refresh()

    def run(self, seconds, each_step=lambda: None):
        for _ in range(round(seconds / STEP_S)):
            self.steps += 1
            each_step()
            for cgroup in self.cgroups.values():
                cgroup.run(period_ends=self.steps % 20 == 0)
            self.reports += self.watcher.look(self.now)

    def grow(self, name, to, mib_s, field="used"):
        """Let memory grow after a rest. Returns whether it stayed within the limit."""
        cgroup = self.cgroups[name]
        self.run(0.3)
        while getattr(cgroup, field) < to and cgroup.used <= cgroup.limits[MEMORY]:
            setattr(cgroup, field, min(to, getattr(cgroup, field) + mib_s * STEP_S))
            if cgroup.used <= cgroup.limits[MEMORY]:
                self.run(STEP_S)
        self.run(0.05 * (cgroup.used <= cgroup.limits[MEMORY]))
        return cgroup.used <= cgroup.limits[MEMORY]

    def claim(self, name, **target):
        return self.agent.claim(name, target, self.now, self.now + 60)

    def limits(self, name):
        return {key: cgroup.limits[name] for key, cgroup in self.cgroups.items()}
