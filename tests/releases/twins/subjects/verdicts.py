"""Whether a raise has helped a service that is still late."""

from tests.releases.generated.sources import IDLE, Workload
from tests.releases.twins.scene import Pair, Scene

BASELINE, MAXIMUM = 200, 600
ONE_THREAD = 1000
STEP_S = 0.25


class Service:
    """A service with one threshold, which reports its metric at a fixed interval."""

    def __init__(self, start, draw, metric, threshold):
        labels = {"cpu-max": f"{MAXIMUM}m"}
        drawn = Workload("app", BASELINE, {"port": 1}, [IDLE], labels=labels)
        drawn.thresholds.append({"above": {metric: threshold}} if metric == "queue" else {metric: threshold})
        self.stage, self._metric = start(drawn), metric
        self._steps, self._steps_a_sample = 0, draw.choice(4, 2, 1)
        self.run(8, IDLE, lambda _: threshold / 10)

    @property
    def limit(self):
        return self.stage.limits("app").cpu_limit

    def run(self, seconds, need, value, until=lambda: False):
        """`value` is called for each step, with the seconds since the first."""
        for passed_s in self.stage.steps(seconds, STEP_S):
            if until():
                return
            self.stage.apps["app"].need(need)
            measured, self._steps = value(passed_s), self._steps + 1
            if self._steps % self._steps_a_sample == 0:
                sample = {self._metric: measured}
                self.stage.report("app", **{"values": sample} if self._metric == "queue" else sample)

    def lose_the_raise(self, value):
        """Spin until a raise has come and gone."""
        self.run(20, ONE_THREAD, value, until=lambda: self.limit > BASELINE)
        assert self.limit > BASELINE
        self.run(60, ONE_THREAD, value, until=lambda: self.limit == BASELINE)

    def outcome(self):
        effects = self.stage.heard("PerfEffect", "app")
        return {"keeps a raise": self.limit > BASELINE, "helped": bool(effects and effects[-1].helped)}


class Queue:
    """A backlog of `length` items, whose inflow needs so many millicores. One CPU does 100 items a second."""

    def __init__(self, service, inflow, length=0.0, *, hung=False):
        self._service, self.inflow, self.length, self._hung = service, inflow, length, hung

    def __call__(self, _seconds):
        self.length += (self.inflow - (0 if self._hung else self._service.limit)) * STEP_S / 10
        return max(0.0, self.length)


HELPED = {"keeps a raise": True, "helped": True}
IN_VAIN = {"keeps a raise": False, "helped": False}


def a_queue_that_drains(start, draw):
    service = Service(start, draw, "queue", 500)
    queue = Queue(service, draw.uniform(0.8, 0.5, 0.9) * MAXIMUM, draw.uniform(20_000, 15_000, 90_000))
    service.run(45, ONE_THREAD, queue)
    return service.outcome()


def a_hang_whose_queue_grows(start, draw):
    service = Service(start, draw, "queue", 500)
    service.run(45, ONE_THREAD, Queue(service, draw.uniform(300, 100, 900), 20_000, hung=True))
    return service.outcome()


PAIRS = [
    Pair(
        "draining",
        Scene(a_queue_that_drains, HELPED, wrong_in=("0.7.0", "0.8.0")),
        Scene(a_hang_whose_queue_grows, IN_VAIN),
    ),
]
