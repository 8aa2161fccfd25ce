"""Whether a service gets the CPU that a container without limits or labels uses."""

from tests.releases.generated.sources import IDLE, Workload
from tests.releases.twins.scene import Pair, Scene


def node(start, draw, wants_share):
    """A sleeping container holds so much that nothing is free beside three fifths of the node."""
    from tests.releases.twins.unlimited_stage import SharedNode

    size = 1000 * draw.choice(1, 2, 4, 8)
    service = Workload("app", size // 10, {"port": 1}, [IDLE], labels={"class": "service"})
    sleeper = Workload("sleeper", round(draw.uniform(0.25, 0.22, 0.28) * size), {"port": 2}, [0])
    stage = start(service, sleeper, Workload("free", None, {"port": 3}, [0]), cpu=size, kind=SharedNode)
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
        Scene(a_job_that_takes_what_is_left, {"the service has what it needs": True}, wrong_in=("0.7.0", "0.8.0")),
        Scene(a_pipeline_that_needs_what_it_takes, {"the pipeline has what it needs": True}, wrong_in=("0.9.0",)),
    )
]
