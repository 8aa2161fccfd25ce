"""How good the recommendation is on the traces of `relief`: `python -m tests.sizing.traces [TRACE]...`.

The service is observed under a generous CPU limit, and under the tight one with which `relief` begins. The
VPA-like recommender sees the same containers. Then the trace is played again under each fixed limit that either
advised, and under lower ones, to find the lowest that is not late. Needs root, Podman and two idle cores.
"""

import argparse
import json
import sys
import tempfile
import time
from dataclasses import replace
from pathlib import Path

from rich.console import Console
from rich.table import Table

from components.tools.cli.demo.private_podman import PrivatePodman
from tests.bench.relief.competitor import Competitor, start
from tests.bench.relief.controllers import LOOKS_A_SECOND, Percentile, leave
from tests.bench.relief.run import FIRST_CPUS, FIRST_MIB, START_S, piriscale
from tests.bench.relief.service import BEGIN
from tests.bench.relief.verdict import SLO_S, judge
from tests.bench.scale import Progress
from tests.fixtures.broker import running_broker
from tests.fixtures.plain import PlainClient
from tests.system.fleet import NODE

OBSERVED_UNDER = {"generous": 0.5, "tight": FIRST_CPUS}
LOWER = (0.95, 0.9, 0.85, 0.8)
"""Shares of the recommendation that are tried, too. The goal holds if the second one is late."""
ON_TIME = 0.02
"""A limit is not late if answers are late for at most this share of the trace."""
SECTIONS = {
    "policy_manager": {"observe": True},
    "monitoring": {"thresholds": [{"workload": "*", "latency_ms": SLO_S * 1000}]},
}


def play(trace, seconds, limits, podman, port, progress):
    """Play a trace in one container for each limit, all at the same time. Returns their records by name."""
    played = {}
    for name in limits:
        told = (trace, str(seconds), str(port), f"metrics/{NODE}/app/{trace}-{name}")
        played[name] = Competitor(name, start(podman, f"{trace}-{name}", FIRST_MIB, told), leave)
    time.sleep(START_S)
    for name, cpus in limits.items():
        played[name].limit_cpu(cpus)
    began = time.monotonic() + START_S

    def hear(topic, payload, _retained):
        name = topic.rpartition("/")[2].removeprefix(f"{trace}-")
        played[name].answers.append((time.monotonic() - began, json.loads(payload)["latency_ms"] / 1000))

    with PlainClient("127.0.0.1", port, "traces", hear, (f"metrics/{NODE}/app/+",)) as client:
        client.publish(f"{BEGIN}/{trace}", str(began).encode(), 1, retain=True)
        for look in progress.each(range(seconds * LOOKS_A_SECOND), trace):
            time.sleep(max(0.0, began + look / LOOKS_A_SECOND - time.monotonic()))
            for one in played.values():
                one.look(time.monotonic() - began)
        client.publish(f"{BEGIN}/{trace}", b"", 1, retain=True)
        podman.command("rm", "--force", "--time", "0", *(f"{trace}-{name}" for name in limits))
    return played


def last_value(looks):
    """The CPUs that the VPA-like recommender advises after these looks."""
    recommender = Percentile()
    for look in looks:
        recommender(look)
    return recommender(replace(looks[-1], at=looks[-1].at + recommender.every_s)).cpus


def advised(trace, seconds, folder, port, progress):
    """The CPUs that piriscale and the VPA-like recommender advise, after each of the observations."""
    limits = {}
    with piriscale(folder, port, SECTIONS) as (podman, client):
        for name, one in play(trace, seconds, OBSERVED_UNDER, podman, port, progress).items():
            told = client.heard(f"scaling/recommendation/{NODE}/{trace}-{name}")[-1]
            limits[f"piriscale-{name}"] = told["recommended"]["cpu_limit"] / 1000
            limits[f"vpa-{name}"] = last_value(one.looks)
    return limits


def compare(trace, seconds, screen):
    """Print the figures of one trace. Returns whether the goals are met."""
    with (
        tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as name,
        running_broker() as broker,
        Progress(screen) as progress,
    ):
        limits = advised(trace, seconds, Path(name), broker.port, progress)
        ours = limits["piriscale-generous"]
        limits |= {f"fixed-{share}": ours * share for share in LOWER}
        with PrivatePodman(Path(name) / "again") as podman:
            played = play(trace, seconds, limits, podman, broker.port, progress)
    verdicts = {name: judge(one, seconds) for name, one in played.items()}
    table = Table("limit of", "CPUs", "late, s", "CPU held, s", title=trace)
    for name, verdict in verdicts.items():
        table.add_row(name, f"{limits[name]:.3f}", f"{verdict.late_s:.1f}", f"{verdict.held.cpus:.1f}")
    screen.print(table)
    slack_s = ON_TIME * seconds
    sooner = all(
        verdicts[f"piriscale-{n}"].late_s <= verdicts[f"vpa-{n}"].late_s + slack_s for n in OBSERVED_UNDER
    )
    best = min((limits[name] for name, one in verdicts.items() if one.late_s <= slack_s), default=None)
    if best is None:
        screen.print("late under every limit: the machine is busy, or the recommendation is too low")
        return False
    screen.print(f"never later than the VPA-like recommender: {sooner}")
    screen.print(f"recommendation ÷ lowest limit that is not late: {ours / best:.2f}")
    return sooner and ours <= 1.1 * best


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("traces", nargs="*", default=["step", "burst", "ramp", "day"])
    parser.add_argument("--seconds", type=int, default=60, help="of each of the two plays of a trace")
    arguments, screen = parser.parse_args(), Console()
    met = [compare(trace, arguments.seconds, screen) for trace in arguments.traces]
    return 0 if all(met) else 1


if __name__ == "__main__":
    sys.exit(main())
