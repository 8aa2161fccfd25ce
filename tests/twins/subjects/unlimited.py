"""Whether a service gets the CPU that a container without limits or labels uses."""

from tests.twins.containers import CountingRuntime, Workload
from tests.twins.scene import Pair, Scene
from tests.twins.stage import Stage


class SharedRuntime(CountingRuntime):
    def node_use(self, node):
        used = sum(min(one.usage.cpu, one.limits.cpu_limit or one.usage.cpu) for one in self._members.values())
        return super().node_use(node).model_copy(update={"cpu_usage": min(100, 100 * used / self.total.cpu)})


class SharedNode(Stage):
    """The container `free` has no CPU limit. It gets what it `wants`, as far as the others leave that."""

    runtime_class = SharedRuntime
    wants = 0

    @property
    def gets(self):
        others = (one.member for one in self.apps.values() if one.name != "free")
        used = sum(min(one.usage.cpu, one.limits.cpu_limit) for one in others)
        return min(self.wants, self.runtime.total.cpu - used)

    def step(self, seconds):
        self.apps["free"].need(self.gets)
        super().step(seconds)


def node(start, draw, wants_share):
    """A sleeping container holds so much that nothing is free beside three fifths of the node."""
    size = 1000 * draw.choice(1, 2, 4, 8)
    service = Workload("app", size // 10, labels={"class": "service"})
    sleeper = Workload("sleeper", round(draw.uniform(0.25, 0.22, 0.28) * size), 0)
    stage = start(service, sleeper, Workload("free", None, 0), cpu=size, kind=SharedNode)
    stage.wants = round(wants_share * size)
    stage.wait(draw.uniform(35, 5, 40), 0.5)
    return stage, size


def a_job_that_takes_what_is_left(start, draw):
    stage, size = node(start, draw, 1)
    stage.apps["app"].need(need := round(draw.uniform(0.4, 0.2, 0.5) * size))
    stage.wait(10)
    return {"the service has what it needs": stage.limits("app").cpu_limit >= need}


def a_pipeline_that_needs_what_it_takes(start, draw):
    stage, size = node(start, draw, draw.uniform(0.6, 0.5, 0.8))
    stage.apps["app"].need(size)
    return {"the pipeline has what it needs": min(stage.gets for _ in stage.steps(35)) == stage.wants}


PAIRS = [
    Pair(
        "unlimited",
        Scene(a_job_that_takes_what_is_left, {"the service has what it needs": True}),
        Scene(a_pipeline_that_needs_what_it_takes, {"the pipeline has what it needs": True}),
    )
]
