"""20 and 110 idle services: whether piriscale is still, and what the agent costs with its watcher.

The contenders and `podman stats` watch the same containers during the same seconds, so a drift of the machine's
speed hits all alike. Each component is a process of its own. The seeds only number the measurements.
"""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import psutil

from tests.bench.compare.comparison import Comparison, Goal, Measure, Plan, Result, start_piriscale
from tests.bench.drive.contenders import Contender
from tests.bench.drive.node import new_podman
from tests.bench.processes import cpu_seconds, with_children

CREATED_CPUS, CREATED_MIB = 0.01, 16
AWAKE = ("sh", "-c", "while :; do /bin/busybox usleep 20000; done")
"""While nothing at all runs, the watcher reads only the parent cgroup. This container prevents that."""

SCALINGS = Measure("scalings since the start", "", Goal())
AGENT = Measure("agent and watcher, share of a core", "%")
STATS = Measure("`podman stats`, share of a core", "%")
RATIO = Measure("agent and watcher ÷ `podman stats`", "×", Goal(plus=1))
RSS = Measure("agent and watcher, RSS", "MiB")
PSS = Measure("agent and watcher, PSS", "MiB")


def _start_services(podman, count):
    def start(number):
        options = ["--label=piriscale.class=service"]
        podman.run(f"idle-{number}", cpus=CREATED_CPUS, memory_mib=CREATED_MIB, options=options)

    with ThreadPoolExecutor(12) as pool:
        list(pool.map(start, range(count)))


def play(plan):
    with new_podman() as podman, ExitStack() as stack:
        _start_services(podman, int(plan.variants[0].removesuffix("-services")))
        stats = stack.enter_context(podman.spawn("stats", "--interval", "1", stdout=subprocess.DEVNULL))
        stack.callback(stats.kill)
        nodes = {one: start_piriscale(stack, one, podman, agent_apart=True) for one in plan.contenders}
        asleep = [_measure(nodes, stats, seed, plan.seconds, "all asleep") for seed in plan.seeds]
        yield from (result for results in asleep for result in results)
        service = {"cpus": 0.5, "memory_mib": 64, "options": ["--label=piriscale.class=service"]}
        for kind, how in (("container", {}), ("service", service)):
            podman.run(kind, *AWAKE, **how)
            time.sleep(3)  # the agents' work for the new container is not part of their idle cost
            for seed in plan.seeds:
                yield from _measure(nodes, stats, seed, plan.seconds, f"one more {kind} awake")
            podman.command("rm", "--force", "--time=0", kind)


def _measure(nodes, stats, seed, seconds, setup):
    groups = {contender: with_children(up.pid) for contender, (up, _) in nodes.items()} | {None: [stats.pid]}
    began, before = time.monotonic(), {key: sum(map(cpu_seconds, pids)) for key, pids in groups.items()}
    time.sleep(seconds)
    ended = time.monotonic()
    percent = {key: 100 * (sum(map(cpu_seconds, groups[key])) - before[key]) / (ended - began) for key in groups}
    results = []
    for contender, (_, messages) in nodes.items():
        results.append(result := Result(contender=contender, seed=seed, setup=setup))
        memory = [psutil.Process(pid).memory_full_info() for pid in groups[contender]]
        result.add(SCALINGS, "", messages.scalings(0, ended))
        result.add(AGENT, "", percent[contender])
        result.add(STATS, "", percent[None])
        result.add(RATIO, "", percent[contender] / percent[None])
        result.add(RSS, "", sum(one.rss for one in memory) / 2**20)
        result.add(PSS, "", sum(one.pss for one in memory) / 2**20)
        if contender is Contender.PIRISCALE and len(memory) < 2:
            result.wrong.append("the agent had no watcher")
        result.events = [(at, text) for at, text in messages.events(began) if at >= 0]
    return results


COMPARISON = Comparison(
    "idle-services",
    play,
    (SCALINGS, AGENT, STATS, RATIO, RSS, PSS),
    full=Plan((Contender.PIRISCALE,), variants=("20-services", "110-services"), seconds=10),
    short=Plan((Contender.PIRISCALE,), seeds=(1,), variants=("3-services",), seconds=2),
    further=(Contender.NO_INSTANT,),
)
run = COMPARISON.run
