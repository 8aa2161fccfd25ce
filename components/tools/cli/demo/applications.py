"""What the demo starts: a slow service, a job and the twins, real or simulated, and child processes."""

import contextlib
import os
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Final

from components.node_agent.simulated import AT_FIRST, TOTAL_MIN
from components.tools.cli.demo.private_podman import PrivatePodman, PrivatePodmanError, missing
from components.tools.cli.demo.twins import CREATED_MIB, FREE_MIB, LABEL, SIMULATED_TWINS, Twins, start_twins
from components.tools.cli.errors import CliError
from schemas.limits import Limits

END_WITHIN_S: Final = 15.0
CREATED_MILLICORES: Final = 100
NODE: Final = "demo-ecu"
THRESHOLD_MS: Final = 180.0
DUET: Final = {
    "radar": (LABEL,),
    "voice": (f"piriscale.latency-ms={THRESHOLD_MS:g}", "piriscale.raise-on=throttling"),
}
"""The services of the last part, with their labels."""
PUBLISHES: Final = "voice"
"""The one of them that publishes its latency."""
PYTHON: Final = "/usr/bin/python3"
SHARED: Final = ("/usr", "/lib", "/lib64")
"""The host's Python and libraries, read-only in the container, so that no image must be fetched."""


@dataclass(frozen=True)
class Response:
    """What the kernel says at the end of a request: the limits, and the CPU periods counted so far."""

    limits: Limits
    periods: int = 0
    throttled: int = 0


@dataclass(frozen=True)
class Application:
    """An application with too little CPU, beside a background job that takes what it gets."""

    workload: str
    job: str
    total: int
    """The node's CPU without that of the twins, millicores."""
    capacity: int
    """The part of it that the containers may have. So the job fills any machine with one thread."""
    runtime: str
    """For people: "podman 4.3.1"."""
    agent: str
    """The lines of [node_agent] that lead the agent to it."""
    request: Callable[[int, Limits], Response]
    """One request. It gets its CPU time in ms, and the limits that piriscale reports. Raises OSError."""
    twins: Twins
    duet: Mapping[str, Callable[[int, float], Response]] = field(default_factory=dict)
    """Two more such services by name. A request also gets the time when it was due. A simulated node has none."""
    publishes: bool = False
    """Whether the application publishes its latency itself. Otherwise the demo does that."""


def _request_simulated(cpu_ms: int, reported: Limits) -> Response:
    time.sleep(cpu_ms / (reported.cpu_limit or 1000))
    return Response(reported)


SIMULATED: Final = Application(
    workload="sim-1",
    job="sim-2",
    total=TOTAL_MIN.cpu - 2 * AT_FIRST.cpu,
    capacity=1000,
    runtime="simulated: no container, no kernel",
    agent=f'runtime = "simulated"\nsimulated_containers = 4\ncapacity = {{ cpu = "{TOTAL_MIN.cpu}m" }}',
    request=_request_simulated,
    twins=SIMULATED_TWINS,
)


@contextlib.contextmanager
def contained(folder: Path, broker_port: int) -> Iterator[Application]:
    """Services that do real work, a busy loop and the twins, in a Podman of its own. Raises CliError."""
    lack = missing() or (None if Path(PYTHON).exists() else f"{PYTHON} (apt-get install python3)")
    if lack is not None:
        raise CliError(f"the demo needs {lack}; without it: compose/demo --simulated")
    name, job, total = "navigation", "indexer", 1000 * (os.cpu_count() or 1)
    ports = {one: free_port() for one in (name, *DUET)}
    mounts = [f"--volume={one}:{one}:ro" for one in SHARED if Path(one).exists()]
    mounts.append(f"--volume={Path(__file__).with_name('service.py')}:/service.py:ro")
    try:
        with PrivatePodman(folder / "p") as podman:
            for service, port in ports.items():
                metric = (
                    (str(broker_port), f"metrics/{NODE}/app/{service}") if service in (name, PUBLISHES) else ()
                )
                podman.run(
                    service,
                    *("env", PYTHON, "/service.py", str(port), *metric),
                    cpus=CREATED_MILLICORES / 1000,
                    memory_mib=CREATED_MIB,
                    options=("--network=host", *mounts, *(f"--label={label}" for label in DUET.get(service, ()))),
                )
            podman.run(
                job, "sh", "-c", "while :; do :; done", cpus=CREATED_MILLICORES / 1000, memory_mib=CREATED_MIB
            )
            twins = start_twins(podman)
            runtime = f"podman {podman.command('version', '--format', '{{.Client.Version}}')}"
            try:
                memory_mib = CREATED_MIB * len((*ports, job, *twins.names)) + FREE_MIB
                agent = f'podman_url = "{podman.url}"\ncapacity = {{ memory = "{memory_mib}Mi" }}'
                duet = {one: partial(_request, ports[one]) for one in DUET}

                def request(cpu_ms: int, _reported: Limits) -> Response:
                    return _request(ports[name], cpu_ms, time.monotonic())

                yield Application(name, job, total, 1000, runtime, agent, request, twins, duet, publishes=True)
            except CliError as error:
                raise CliError(f"{error}\n{podman.command('logs', name)}".rstrip()) from error
    except PrivatePodmanError as error:
        raise CliError(str(error)) from error


def _request(port: int, cpu_ms: int, due: float) -> Response:
    with socket.create_connection(("127.0.0.1", port), timeout=10) as connection:
        connection.sendall(f"{cpu_ms} {due}".encode())
        words = connection.recv(4096).decode().split()
    if not words:
        raise OSError("it closed the connection")
    quota, period, memory = map(int, words[:3])
    stat = dict(zip(words[3::2], map(int, words[4::2]), strict=True))
    limits = Limits(cpu_limit=quota * 1000 // period, memory_limit=memory // 2**20)
    return Response(limits, stat["nr_periods"], stat["nr_throttled"])


@contextlib.contextmanager
def child(command: Sequence[str], log: Path) -> Iterator["subprocess.Popen[bytes]"]:
    """A process that runs until the block is left. It has a session of its own, so that only we get Ctrl-C."""
    with log.open("wb") as output:
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True
        )
    with process:
        try:
            yield process
        finally:
            process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(END_WITHIN_S)
            process.kill()


def last_lines(log: Path) -> str:
    """The end of a log."""
    return "\n".join(log.read_text(errors="replace").splitlines()[-15:])


def free_port() -> int:
    """A TCP port on loopback that nobody uses now."""
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port: int = probe.getsockname()[1]
        return port
