"""Whether the watcher's work delays a CPU change that the chain makes at the same time.

Each variant is a scene.
"""

import time
from contextlib import ExitStack
from random import Random

from tests.bench.compare.comparison import Comparison, Goal, Measure, Plan, Result, in_turns, start_piriscale
from tests.bench.compare.worker import Worker, start_all
from tests.bench.drive.contenders import ONE_LABEL, Contender
from tests.bench.drive.node import new_podman
from tests.system.fleet import NODE
from tests.system.foreign import ForeignClient

LENDS_AFTER_S = 66
WAIT_MAX_S = 20
METRIC_PERIOD_S = 0.1

RETURNED = Measure("the lender wakes → its baseline", "s", Goal(plus=1))
RAISED = Measure("first late metric → more CPU", "s", Goal(Contender.NO_INSTANT, plus=0.1))
SCALED = Measure("manual action → limit in force", "s", Goal(Contender.NO_INSTANT, plus=0.1))


def _seconds_until(worker, has_cpus, each_period=lambda: None):
    began = due = time.monotonic()
    while not has_cpus(worker.box.quota_and_period[0] / 100_000) and time.monotonic() < began + WAIT_MAX_S:
        if time.monotonic() >= due:
            each_period()
            due += METRIC_PERIOD_S
        time.sleep(0.005)
    return time.monotonic() - began


def _lender(stack, podman, start, result):
    """A lender wakes while its borrower wants all CPU of the node."""
    lender = stack.enter_context(Worker(podman, "lender", cpus=0.7, labels={"piriscale.lend": "true"}))
    borrower = stack.enter_context(Worker(podman, "borrower", cpus=0.3))
    start(node_agent={"capacity": {"cpu": "1"}}, resource_manager={"reserved": {"cpu": "0m"}})
    time.sleep(LENDS_AFTER_S)
    borrower.begin("spin")
    if _seconds_until(lender, lambda cpus: cpus < 0.3) >= WAIT_MAX_S:
        result.wrong.append("nothing was lent")
    time.sleep(Random(result.seed).uniform(2, 4))
    lender.begin("spin")
    result.add(RETURNED, "", _seconds_until(lender, lambda cpus: cpus >= 0.7))


def _late_and_growing(stack, podman, start, result):
    """A throttled service reports a high latency while it grows by 30 MiB/s, far below its memory limit."""
    labels = ONE_LABEL | {"piriscale.latency-ms": "100"}
    service = stack.enter_context(Worker(podman, "late", cpus=0.2, memory_mib=1024, labels=labels))
    client = start()

    def report(latency_ms=500):
        client.say(f"metrics/{NODE}/app/late", {"latency_ms": latency_ms}, qos=0)

    for number in range(Random(result.seed).randint(30, 40)):
        report(latency_ms=10)
        time.sleep(METRIC_PERIOD_S)
        if number == 10:
            service.begin("spin", 30)
    if service.box.quota_and_period[0] != 20_000:
        result.wrong.append("it was raised before it was late")
    result.add(RAISED, "", _seconds_until(service, lambda cpus: cpus > 0.2, report))


def _by_hand(stack, podman, start, result):
    """An idle container is scaled by hand, once a second, while twelve services outgrow their limits."""
    names, chance, took_s = [f"grower-{number}" for number in range(12)], Random(result.seed), []
    growers = start_all(stack, lambda name: Worker(podman, name, memory_mib=64), names)
    idle = stack.enter_context(Worker(podman, "idle", cpus=0.1, labels={}))
    client = start()
    for grower in growers.values():
        grower.begin("grow", chance.uniform(8, 16), 200)
    for limit in range(200, 800, 50):
        time.sleep(1)
        client.scale(NODE, "idle", target={"cpu_limit": limit})
        took_s.append(_seconds_until(idle, lambda cpus, limit=limit: round(1000 * cpus) == limit))
    result.add(SCALED, "slowest", max(took_s))


SCENES = {"lender": _lender, "late-and-growing": _late_and_growing, "by-hand": _by_hand}


def play(contender, seed, plan):
    result, began = Result(contender=contender, seed=seed), time.monotonic()
    with new_podman() as podman, ExitStack() as stack:

        def start(**sections):
            up, messages = start_piriscale(stack, contender, podman, **sections)
            stack.callback(lambda: result.events.extend(messages.events(began)))
            return stack.enter_context(ForeignClient(up.port, subscribe=("scaling/status",)))

        SCENES[plan.variants[0]](stack, podman, start, result)
    return result


COMPARISON = Comparison(
    "interference",
    in_turns(play),
    (RETURNED, RAISED, SCALED),
    full=Plan((Contender.PIRISCALE, Contender.NO_INSTANT), variants=tuple(SCENES)),
    short=Plan((Contender.PIRISCALE,), seeds=(1,), variants=("late-and-growing",)),
    further=(Contender.V050, Contender.V060),
)
run = COMPARISON.run
