"""A node's real watcher and pool on the simulated kernel, and the peaks that make it act."""

from components.node_agent.permit.pool import SharedPool

from components.node_agent.permit.supervisor import WatcherChanged
from components.node_agent.watcher.plan import CPU, MEMORY, CpuCounters
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.watcher import Watcher
from schemas.limits import Amount
from tests.fixtures.instant import THROTTLED_US, SharedMemory
from tests.simulation.watched import Killed

STEP_S = 0.35
"""The time between two steps of a peak. It is long enough for the watcher to find the neighbours idle."""
RESTART_AFTER_S = 1.0
FULL_SHARE = 0.9
CALM_MIB = 100


class Cgroup:
    """The files of one container. They can be read whatever the runtime's mood is."""

    group = "all"

    def __init__(self, kernel, container_id, write):
        self._kernel, self._id, self._write = kernel, container_id, write

    def _truth(self):
        truth = self._kernel.with_id(self._id)
        if truth is None or not truth.running:
            raise FileNotFoundError(self._id)
        return truth

    def limit(self, name):
        return self._truth().limits.number(name)

    def set_limit(self, name, value):
        self._write(self._truth(), name, value)

    def memory_used(self):
        return self._truth().usage.memory

    memory_total = memory_used

    def cpu(self):
        self._kernel.meter(truth := self._truth())
        return CpuCounters(int(truth.cpu_time_us), truth.throttled_us)

    def activity(self):
        return object()

    group_activity = activity

    def close(self):
        pass


class WatcherProcess:
    """In place of the watcher's process and its supervisor. To save time, it looks only during a peak."""

    def __init__(self, kernel, instant):
        self._kernel, self._world, self._instant = kernel, kernel.world, instant
        self._files = SharedMemory()
        self._watcher, self._expires_at = None, 0.0
        self.dies = None
        """Whether it is killed "before" or "after" its next write to a cgroup; None: it is not."""

    def pool_for_agent(self):
        """For a new life of the agent. The shared files outlive both processes."""
        pool = self._pool(lambda *change: self._instant.written_again(self._kernel, *change))
        return SharedPool(pool, self, self._now, in_use=self._files.plan is not None, sleep=self._sleep)

    def _pool(self, write):
        return Pool(self._files, lambda key, _member: Cgroup(self._kernel, key, write))

    def _now(self):
        return self._kernel.process.now().monotonic

    def _sleep(self, seconds):
        self._kernel.process.sleep(seconds)

    def permit_until(self, expires_at):
        self._expires_at = expires_at
        self._start()

    def _start(self):
        if self._expires_at:
            self._watcher = self._watcher or Watcher(self._pool(self._write))
            self.wake()

    def wake(self):
        """The watcher reads its input a little later, and may look at a container before that."""
        if self._watcher is not None:
            self._world.after(self._world.rng.random() * STEP_S, self._watcher.refresh)

    def close(self):
        self._watcher, self._expires_at = None, 0.0

    def _write(self, truth, name, value):
        dies, self.dies = self.dies, None
        self._instant.noted(self._kernel, truth, name, value)
        if dies != "before":
            self._instant.written(self._kernel, truth, name, value)
        if dies:
            self._world.note("FAULT the watcher of {} is killed {} its write", self._kernel.node, dies)
            raise Killed

    def look(self):
        """Let the watcher look, and tell the agent what it did."""
        agent = self._kernel.process
        if self._watcher is None or self._now() >= self._expires_at:
            return
        try:
            reports = self._watcher.look(self._now())
        except Killed:
            self._watcher = None
            self._world.after(RESTART_AFTER_S, self._start)
            return
        for report in reports:
            self._world.after(0.001, self._tell, agent, agent.life, WatcherChanged(report))

    def _tell(self, agent, life, change):
        if agent.life == life:
            agent.perform(lambda: agent.dispatcher.returned(change))

    def press(self, name, limit):
        """Let a container nearly fill its memory, or be throttled."""
        truth = self._kernel.containers_by_name.get(name)
        if truth is not None and truth.running and (most := truth.limits.number(limit)):
            if limit == MEMORY:
                self._kernel.use(truth, Amount(cpu=truth.usage.cpu, memory=int(most * FULL_SHARE)))
            else:
                truth.cpu_time_us += most * STEP_S * 1000
                truth.throttled_us += THROTTLED_US
        self.look()

    def peak(self, name, limit, steps=1, lasts_s=3.0):
        """Begin a peak. It presses against a limit after each `STEP_S`, and its memory stays for `lasts_s`."""
        self._world.note("{}/{} has a peak of {}", self._kernel.node, name, limit)
        self.look()
        for step in range(1, steps + 1):
            self._world.after(step * STEP_S, self.press, name, limit)
        if limit != CPU:
            self._world.after(steps * STEP_S + lasts_s, self._calm, self._kernel.containers_by_name.get(name))

    def _calm(self, truth):
        if truth is not None:
            self._kernel.use(truth, Amount(cpu=truth.usage.cpu, memory=min(CALM_MIB, truth.usage.memory)))
            self.look()
