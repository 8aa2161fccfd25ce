"""Who has the CPU of a full node, when a service uses all that it gets. CPU is in millicores."""

from collections import deque
from itertools import pairwise

from schemas.messages.performance import PerfEffect, RaiseVerdict
from tests.twins.containers import IDLE, Workload
from tests.twins.scene import Pair, Scene

NODE, BASELINE = 1000, 100
ROOM = 900
"""What the two services of a scene may have together. A tenth of the node is reserved."""
ALL = 1000
"""What a single thread uses if it never sleeps."""
STEP_S, SAMPLE_STEPS = 0.25, 2
VERDICT_S = 65
RETRY_S = 300


class Node:
    """Each service has a threshold. Its entry in `metrics` makes a sample from its limit, or None for silence."""

    def __init__(self, start, *workloads):
        self.stage = start(*workloads, cpu=NODE)
        self.metrics = {one.name: in_time for one in workloads}
        self.run(6)

    def load(self, name, need, metric):
        self.stage.apps[name].need(need)
        self.metrics[name] = metric

    def limit(self, name):
        return self.stage.limits(name).cpu_limit

    def run(self, seconds):
        """Return the limits of each service in each step."""
        limits = {name: [] for name in self.metrics}
        for number, _ in enumerate(self.stage.steps(seconds, STEP_S)):
            for name, metric in self.metrics.items():
                limits[name].append(self.limit(name))
                if number % SAMPLE_STEPS == 0 and (sample := metric(self.limit(name))):
                    self.stage.report(name, **sample)
        return limits

    def verdicts(self, name):
        return {effect.verdict for effect in self.stage.heard(PerfEffect, name)}

    def why(self, name):
        """The causes for which `why` has a remedy, besides the full node."""
        text = " ".join(" ".join(self.stage.why(name)["text"]).split())
        assert "the node is full" in text
        return [cause for cause in ("if it hangs", "if it polls") if cause in text]


def service(name, raise_on="throttling", **labels):
    usual = {"class": "service", "latency-ms": "100", "fps-min": "29", "raise-on": raise_on}
    return Workload(name, BASELINE, labels=usual | labels)


def in_time(_limit):
    return {"latency_ms": 5}


def hung(_limit):
    return {"latency_ms": 5000}


def late_below(need):
    return lambda limit: {"latency_ms": 900 if limit < need else 20}


def mean_frame_rate(need, seconds):
    """The service makes 30 frames a second with `need`."""
    samples = round(seconds / STEP_S / SAMPLE_STEPS)
    rates = deque([30.0] * samples, maxlen=samples)

    def sample(limit):
        rates.append(30 * min(1, limit / need))
        return {"fps": sum(rates) / samples}

    return sample


def either_way(draw):
    return draw.choice("throttling", "lateness")


def is_at_rest(limits):
    return all(len(set(seen)) == 1 for seen in limits.values())


# A service stays late, and the node has no more for it.


def stuck(start, draw, metric, neighbour_priority=50):
    node = Node(start, service("app", either_way(draw)), service("other", priority=str(neighbour_priority)))
    node.load("app", ALL, metric)
    return node


def an_overloaded_service_whose_mean_still_falls(start, draw):
    node = stuck(start, draw, mean_frame_rate(draw.uniform(980, 950, 1000), draw.uniform(60, 20, 90)))
    limits = node.run(3 * VERDICT_S)["app"]
    return {
        "the raise stays": limits[-1] == ROOM - BASELINE and all(a <= b for a, b in pairwise(limits)),
        "did not help": RaiseVerdict.DID_NOT_HELP in node.verdicts("app"),
        "why": node.why("app"),
    }


def a_hang_whose_neighbour_needs_the_raise(start, draw):
    node = stuck(start, draw, hung, draw.choice(10, 50))
    node.run(VERDICT_S)
    had = node.limit("app")
    assert node.stage.status("app") == 1, "it needs attention"
    node.load("other", need := round(draw.uniform(600, 500, 700)), late_below(need))
    node.run(10)
    return {"it had the raise": had == ROOM - BASELINE, "served": min(node.run(60)["other"]) >= need}


def a_hang_that_is_tried_again_beside_an_equal(start, draw):
    node = stuck(start, draw, hung)
    node.run(VERDICT_S)
    node.load("other", 600, late_below(600))
    node.run(RETRY_S - 40)
    return {"tried": min(node.run(110)["other"]) < 600, "served again": min(node.run(40)["other"]) >= 600}


def an_overloaded_service_that_is_worse_without_the_raise(start, draw):
    node = stuck(start, draw, mean_frame_rate(980, draw.uniform(10, 2, 60)), neighbour_priority=10)
    node.run(2 * VERDICT_S)
    node.load("other", 600, late_below(600))
    node.run(45)
    return {"it has its rank back": min(node.run(2 * VERDICT_S)["app"]) >= 0.9 * (ROOM - BASELINE)}


def a_hang_that_gets_all_when_the_node_has_room(start, draw):
    sleeper = Workload("sleeper", 500, 0)
    node = Node(start, service("app", either_way(draw), **{"cpu-max": "600m"}), sleeper)
    node.metrics["sleeper"] = lambda _limit: None
    node.load("app", ALL, hung)
    node.run(VERDICT_S)
    had = node.limit("app")
    node.stage.scale("sleeper", cpu_limit=100)
    return {"it had": had, "then": max(node.run(VERDICT_S + 10)["app"]), "in the end": node.limit("app")}


# One equal uses all that it gets and is in time, and the other one is late.


def equals(start, draw, first_metric, need):
    node = Node(start, service("first"), service("web", either_way(draw)))
    node.load("first", ALL, first_metric)
    node.run(draw.uniform(15, 12, 40))
    assert node.limit("first") == ROOM - BASELINE
    node.load("web", need, late_below(need))
    return node


def shares(node, limits):
    is_even = abs(limits["first"][0] - limits["web"][0]) <= 0.1 * ROOM
    return {"at rest": is_at_rest(limits), "even": is_even, "why": node.why("web")}


def a_poller(start, draw):
    node = equals(start, draw, in_time, need := round(draw.uniform(600, 500, 700)))
    node.run(15)
    limits = node.run(VERDICT_S)
    is_served = need <= limits["web"][0] <= 1.3 * need
    return {"at rest": is_at_rest(limits), "web has what it needs": is_served, "why": node.why("first")}


def a_poller_that_was_late_at_its_baseline(start, draw):
    node = equals(start, draw, late_below(150), 600)
    node.run(30)
    limits = node.run(VERDICT_S)
    return {
        "at rest": is_at_rest(limits),
        "both are in time": limits["web"][0] >= 600 and limits["first"][0] >= 150,
    }


def a_poller_that_has_the_cpu_between_the_peaks(start, draw):
    node = equals(start, draw, in_time, 600)
    node.run(15)
    node.load("web", IDLE, in_time)
    node.run(15)
    between = node.limit("first")
    node.load("web", 600, late_below(600))
    node.run(10)
    return {"between": between > 600, "second peak": min(node.run(30)["web"]) >= 600}


def an_equal_that_is_in_time_because_of_its_raise(start, draw):
    node = equals(start, draw, late_below(draw.uniform(400, 350, 700)), 600)
    node.run(40)
    limits = node.run(2 * VERDICT_S)
    return shares(node, limits)


def an_equal_whose_samples_have_stopped(start, draw):
    node = equals(start, draw, lambda _limit: None, 600)
    node.run(40)
    limits = node.run(VERDICT_S)
    return shares(node, limits)


STAYS = {"the raise stays": True, "did not help": False, "why": ["if it hangs"]}
EVEN = {"at rest": True, "even": True, "why": []}

PAIRS = [
    Pair(
        "no-room",
        Scene(an_overloaded_service_whose_mean_still_falls, STAYS),
        Scene(a_hang_whose_neighbour_needs_the_raise, {"it had the raise": True, "served": True}),
        Scene(a_hang_that_gets_all_when_the_node_has_room, {"it had": 400, "then": 600, "in the end": BASELINE}),
    ),
    Pair(
        "first-to-go",
        Scene(an_overloaded_service_that_is_worse_without_the_raise, {"it has its rank back": True}),
        Scene(a_hang_that_is_tried_again_beside_an_equal, {"tried": True, "served again": True}),
    ),
    Pair(
        "polling",
        Scene(a_poller, {"at rest": True, "web has what it needs": True, "why": ["if it polls"]}),
        Scene(a_poller_that_was_late_at_its_baseline, {"at rest": True, "both are in time": True}),
        Scene(a_poller_that_has_the_cpu_between_the_peaks, {"between": True, "second peak": True}),
        Scene(an_equal_that_is_in_time_because_of_its_raise, EVEN),
        Scene(an_equal_whose_samples_have_stopped, EVEN),
    ),
]
