"""One container with the service, whoever sets its limits, and what was seen of both."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import paho.mqtt.client

from components.tools.cli.demo.applications import PYTHON, SHARED
from components.tools.cli.demo.private_podman import PrivatePodman
from tests.bench.relief.controllers import Amount, Controller, Look
from tests.fixtures.podman import Box

ROOT: Final = Path(__file__).parents[3]
PERIOD_US: Final = 100_000
MIB: Final = 2**20
SERVICE: Final = f"cd /app; until {PYTHON} -m tests.bench.relief.service $0 $@; do :; done; sleep 1000"
"""Started again when it was killed for want of memory."""


@dataclass
class Competitor:
    """A container that runs, and its record."""

    name: str
    box: Box
    controller: Controller
    looks: list[Look] = field(default_factory=list)
    answers: list[tuple[float, float]] = field(default_factory=list)
    """When the service told how long its slowest answer took since it told last; both in seconds."""

    def __post_init__(self) -> None:
        self._before = self._counters()

    def limit_cpu(self, cpus: float) -> None:
        """Write it to the cgroup."""
        self.box.write_cpu(max(1000, round(cpus * PERIOD_US)))

    def look(self, at: float) -> None:
        """Read the kernel's files, ask the controller, and write what it wants."""
        quota, period = self.box.quota_and_period
        limit = Amount(quota / period, self.box.memory / MIB)
        counters = self._counters()
        cpu_s, throttled, kills = (now - before for now, before in zip(counters, self._before, strict=True))
        since = at - self.looks[-1].at if self.looks else float("inf")
        used = Amount(cpu_s / since, self.box.memory_in_use / MIB)
        seen = Look(at, limit, used, throttled > 0, round(kills))
        self._before = counters
        self.looks.append(seen)
        wanted = self.controller(seen)
        if wanted.cpus != limit.cpus:
            self.limit_cpu(wanted.cpus)
        if wanted.mib != limit.mib:
            self.box.write_memory(round(wanted.mib * MIB))

    def _counters(self) -> tuple[float, int, int]:
        """CPU time in seconds, periods throttled, processes killed for want of memory; since it was made."""
        cpu = dict(line.split() for line in self.box.value("cpu", "cpu.stat").splitlines())
        if "usage_usec" in cpu:
            used, file = int(cpu["usage_usec"]) / 1e6, "memory.events"
        else:
            used, file = int(self.box.value("cpuacct", "cpuacct.usage")) / 1e9, "memory.oom_control"
        memory = dict(line.split() for line in self.box.value("memory", file).splitlines())
        return used, int(cpu["nr_throttled"]), int(memory["oom_kill"])


def start(podman: PrivatePodman, name: str, memory_mib: int, told: Sequence[str]) -> Box:
    """Start a container with the service, which is told `told`, and with CPU enough to start at once."""
    folders = {folder: folder for folder in SHARED if Path(folder).exists()}
    folders |= {str(ROOT / "tests"): "/app/tests", str(Path(paho.mqtt.client.__file__).parents[1]): "/app/paho"}
    mounts = [f"--volume={here}:{there}:ro" for here, there in folders.items()]
    container_id = podman.run(
        name,
        *("sh", "-c", SERVICE, *told),
        cpus=1,
        memory_mib=memory_mib,
        options=("--network=host", "--memory-swap=-1", "--env=PYTHONDONTWRITEBYTECODE=1", *mounts),
    )
    return Box(podman, name, container_id)
