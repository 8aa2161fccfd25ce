"""A node whose processors are really shared, beside a container that has no CPU limit."""

from tests.releases.twins.stage import Stage

# isort: split

from schemas.limits import Amount


class SharedNode(Stage):
    """The container `free` has no CPU limit. It gets what it `wants`, as far as the others leave that."""

    wants = 0

    def _make_runtime(self, total):
        runtime = super()._make_runtime(total)
        node_use = runtime.node_use
        runtime.node_use = lambda node: node_use(node).model_copy(update={"cpu_usage": self._busy_percent()})
        return runtime

    def _used_by_others(self):
        members = (one.member for one in self.workloads if one.name != "free")
        return sum(min(one.usage.cpu, one.limits.cpu_limit) for one in members)

    @property
    def gets(self):
        return min(self.wants, self.runtime.total.cpu - self._used_by_others())

    def _busy_percent(self):
        return 100 * (self.gets + self._used_by_others()) / self.runtime.total.cpu

    def _step(self, seconds):
        free = next(one for one in self.workloads if one.name == "free")
        free.work = lambda _seconds: None
        self.runtime.read(free.member.container)  # counts the CPU time so far
        free.member.usage = Amount(cpu=self.gets, memory=free.used)
        super()._step(seconds)
