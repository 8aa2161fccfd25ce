"""`piriscale up` of this tree against that of the last release. Both run all the time, and scale in turns."""

import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NamedTuple

from components.tools.cli.demo.private_podman import PrivatePodman
from tests.bench.baselines import cpu_seconds, resident_mib
from tests.bench.in_force import (
    ECU,
    FEW_CPU,
    ONLY_CHAIN,
    REST_S,
    Taken,
    await_use,
    back,
    one_scaling,
    quota_file,
    sections,
)
from tests.bench.report import Report, quantile
from tests.bench.scale import Progress, Scale
from tests.fixtures.broker import running_broker
from tests.fixtures.podman import Box
from tests.fixtures.up import toml
from tests.releases.release import FOURTH, OURS, Release, install
from tests.system.fleet import COMPONENTS, NODE
from tests.system.foreign import ForeignClient


@dataclass
class Side:
    """One `up`, with its own broker, Podman and container."""

    pid: int
    port: int
    quota: int
    taken: Taken = field(default_factory=Taken)

    def scale(self, taken: Taken) -> None:
        with ForeignClient(self.port, subscribe=("perf/outcome",)) as client:
            time.sleep(REST_S)
            one_scaling(client, self.quota, taken)
        back(self.port)


class Up(NamedTuple):
    pid: int
    port: int
    podman: PrivatePodman
    configuration: Path


@contextmanager
def up_of(release: Release, folder: Path, configured: dict[str, Any]) -> Iterator[Up]:
    """A release's `up` that is ready, with its own broker and Podman."""
    folder.mkdir()
    with PrivatePodman(folder / "podman") as podman, up_on(podman, release, folder, configured) as up:
        yield up


@contextmanager
def up_on(
    podman: PrivatePodman, release: Release, folder: Path, configured: dict[str, Any], *, agent_apart: bool = False
) -> Iterator[Up]:
    """A release's `up` that is ready, with its own broker, for the containers of this Podman.

    With `agent_apart`, each component is a process of its own, and `pid` is the agent's.
    """
    agent = {"node": NODE, "state_dir": str(folder / "agent"), "podman_url": podman.url}
    with running_broker() as broker, ExitStack() as stack:
        body = {
            **configured,
            "broker": {"url": f"mqtt://127.0.0.1:{broker.port}"},
            "node_agent": agent | configured.get("node_agent", {}),
            "metrics": {"port": 0},
        }
        for name in COMPONENTS[:3]:
            body[name] = {**body.get(name, {}), "database": str(folder / f"{name}.sqlite3")}
        (folder / "up.toml").write_text(toml(body), encoding="utf-8")
        apart = [("run", name) for name in sorted(COMPONENTS, key=lambda name: name == "node_agent")]
        for words in apart if agent_apart else [("up",)]:
            command, quiet = release.command(*words, "-c", folder / "up.toml"), subprocess.DEVNULL
            process = subprocess.Popen(command, env=release.environment, stdout=quiet, stderr=quiet)
            stack.enter_context(process)
            stack.callback(process.terminate)
        with ForeignClient(broker.port, subscribe=("component/#",)) as client:
            for name in COMPONENTS:
                topic = f"component/{name}/{NODE if name == 'node_agent' else 'main'}"
                client.await_message(topic, lambda told: told["state"] == "ready", timeout_s=90)
        yield Up(process.pid, broker.port, podman, folder / "up.toml")


@contextmanager
def side(release: Release, folder: Path) -> Iterator[Side]:
    with up_of(release, folder, sections() | (ONLY_CHAIN if release is OURS else {})) as up:
        made = up.podman.run(ECU, "sh", "-c", "while :; do :; done", cpus=FEW_CPU / 100_000, memory_mib=64)
        box = Box(up.podman, ECU, made)
        with ForeignClient(up.port) as client:
            client.state(NODE, ECU, lambda told: "actual" in told)
            await_use(client, client.mark())
        with (box.directory("cpu") / quota_file(box)).open("rb") as quota:
            yield Side(up.pid, up.port, quota.fileno())


def run(scale: Scale, progress: Progress) -> Report:
    """Metric to limit in force, then what each costs while nothing happens."""
    report = Report(f"against the release {FOURTH}")
    with tempfile.TemporaryDirectory(prefix="ps-bench-", dir="/tmp") as name:
        folder = Path(name)
        (folder / "release").mkdir()
        with side(OURS, folder / "a") as ours, side(install(FOURTH, folder / "release"), folder / "b") as theirs:
            for each in (ours, theirs):
                each.scale(Taken())  # the first is not counted
            for number in progress.each(range(scale.of(60, short=4)), "in turns"):
                for each in (ours, theirs) if number % 2 else (theirs, ours):
                    each.scale(each.taken)
            idle_s, before = scale.of(30, short=3), [cpu_seconds(each.pid) for each in (ours, theirs)]
            time.sleep(idle_s)
            idle = [
                (cpu_seconds(each.pid) - was) / idle_s * 100
                for each, was in zip((ours, theirs), before, strict=True)
            ]
            memory = [resident_mib(each.pid) for each in (ours, theirs)]
    for what, share, most in (("in_force", 0.5, 1.1), ("in_force", 0.9, None), ("verified", 0.5, None)):
        now, then = (quantile(getattr(each.taken, what), share) * 1000 for each in (ours, theirs))
        report.add(f"metric → {what.replace('_', ' ')}, p{share * 100:.0f}", now, "ms", baseline=then, most=most)
    report.add("idle, share of a core", idle[0], "%", baseline=idle[1])
    report.add("memory", memory[0], "MiB", baseline=memory[1])
    report.remarks.append(f"baseline: `up` of {FOURTH}; {len(ours.taken.in_force)} rounds each")
    return report
