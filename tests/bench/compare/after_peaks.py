"""Three services are idle after one peak each, beside containers without limits: whether the node comes to rest.

A fourth service had a peak too, and was removed. Without a background job, the runs overlap, each with its own
Podman, broker and `up`. A job takes all idle CPU, so each run with one needs the whole machine.
"""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import product
from random import Random

from tests.bench.compare.bursts import INSTANT, MOST, add_scalings
from tests.bench.compare.comparison import SCALINGS, Comparison, Goal, Measure, Plan, Result, start_piriscale
from tests.bench.compare.worker import Worker, start_all
from tests.bench.drive.contenders import CPUS, Contender
from tests.bench.drive.node import new_podman, release_of
from tests.fixtures import programs
from tests.system.fleet import NODE
from tests.system.foreign import ForeignClient

SERVICES, REMOVED = ("first", "second", "third"), "removed"
NEIGHBOURS, NEIGHBOURS_CPUS = ("neighbour-1", "neighbour-2"), 0.25
CREATED_CPUS, CREATED_MIB = 0.1, 32
PEAK_S = 3
LOOK_S, STATUS_S = 0.5, 6

CALLED = Measure("times that `status` said overcommitted", "", Goal())
BEYOND = Measure("time with more allocated than allocatable", "%")


class Node:
    def __init__(self, stack, contender, seed, *, job):
        self.result, self.podman = Result(contender=contender, seed=seed), stack.enter_context(new_podman())
        self.workers = start_all(stack, self._start, (REMOVED, *SERVICES, *NEIGHBOURS))
        if job:
            labels = {"piriscale.class": "background"}
            programs.xz(self.podman, "xz", threads=CPUS, cpus=CREATED_CPUS, memory_mib=64 * CPUS, labels=labels)
        self.up, self.messages = start_piriscale(stack, contender, self.podman)

    def _start(self, name):
        if name in NEIGHBOURS:
            return Worker(self.podman, name, labels={})
        return Worker(self.podman, name, cpus=CREATED_CPUS, memory_mib=CREATED_MIB)

    def have_peaks(self):
        seed = self.result.seed
        for number, name in enumerate(NEIGHBOURS):
            self.workers[name].begin("uneven", seed * len(NEIGHBOURS) + number, NEIGHBOURS_CPUS / len(NEIGHBOURS))
        for name in (REMOVED, *Random(seed).sample(SERVICES, len(SERVICES))):
            self.workers[name].begin("spin")
            time.sleep(PEAK_S)
            self.result.remarks.append(f"{name} reached {self.workers[name].box.quota_and_period[0] / 1e5:g} CPU")
            self.workers[name].do("rest")
        self.podman.command("rm", "--force", "--time", "0", REMOVED)

    def rest(self, seconds):
        """A call of `status` takes a second of CPU. So it is made only while the node may be overcommitted."""
        topic, began, beyond, called, status_at = f"resources/capacity/{NODE}", time.monotonic(), [], 0, 0
        with ForeignClient(self.up.port, subscribe=(topic,)) as client:
            client.await_message(topic)
            while not beyond or time.monotonic() < began + seconds:
                beyond.append(_is_beyond(client.heard(topic)[-1]))
                if beyond[-1] and time.monotonic() >= status_at:
                    status_at = time.monotonic() + STATUS_S
                    called += "overcommitted" in self._status()
                time.sleep(LOOK_S)
        add_scalings(self.result, self.messages, SERVICES, began, began + seconds)
        self.result.add(CALLED, "", called + ("overcommitted" in self._status()))
        self.result.add(BEYOND, "", 100 * sum(beyond) / len(beyond))
        return self.result

    def _status(self):
        done = release_of(self.result.contender).run("status", "-c", self.up.configuration)
        if SERVICES[0] not in done.stdout:
            self.result.wrong.append(f"status did not show the services: {done.stdout}{done.stderr}")
        return done.stdout


def _is_beyond(capacity):
    most = capacity.get("allocatable") or {
        key: capacity["total"][key] - capacity["reserved"][key] for key in capacity["total"]
    }
    return any(amount > most[key] for key, amount in capacity["allocated"].items())


def play(plan):
    runs, job = list(product(plan.seeds, plan.contenders)), "job" in plan.variants
    for together in [[one] for one in runs] if job else [runs]:
        with ExitStack() as stack, ThreadPoolExecutor(len(together)) as pool:
            nodes, resting = [Node(stack, contender, seed, job=job) for seed, contender in together], []
            for node in nodes:
                node.have_peaks()
                resting.append(pool.submit(node.rest, plan.seconds))
            yield from (one.result() for one in resting)


COMPARISON = Comparison(
    "after-peaks",
    play,
    (MOST, SCALINGS, INSTANT, CALLED, BEYOND),
    full=Plan((Contender.PIRISCALE, Contender.V050), variants=("no-job", "job"), seconds=90),
    short=Plan((Contender.PIRISCALE,), seeds=(1,), variants=("job",), seconds=2),
)
run = COMPARISON.run
