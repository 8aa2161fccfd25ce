"""What is slow in the demo: a service in a real container, or one that is simulated."""

import contextlib
import http.client
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from components.node_agent.podman.kernel import Kernel
from components.node_agent.podman.private import PrivatePodman, PrivatePodmanError, missing
from components.node_agent.runtime import Container, ContainerState
from components.tools.cli.errors import CliError
from schemas.limits import Limits

ANSWERS_WITHIN_S: Final = 30.0
END_WITHIN_S: Final = 15.0
PYTHON: Final = "/usr/bin/python3"
SHARED: Final = ("/usr", "/lib", "/lib64")
"""The host's Python and libraries, read-only in the container, so that no image must be fetched."""


@dataclass(frozen=True)
class Application:
    """An application with too little CPU."""

    workload: str
    runtime: str
    """For people: "podman 4.3.1"."""
    agent: str
    """Lines of [node_agent] by which its agent finds it."""
    cpu_percent: int
    """From which use on its policy calls CPU short."""
    ask: Callable[[Limits], None]
    """One request, at the limits that piriscale says are in force. Raises OSError when there is no answer."""
    limits: Callable[[Limits], Limits]
    """What is in force, given what piriscale says."""


SIMULATED: Final = Application(
    workload="sim-1",
    runtime="simulated: no container, no kernel",
    agent='runtime = "simulated"\nsimulated_containers = 1',
    cpu_percent=40,  # it uses half of its first limit, whatever it may
    ask=lambda actual: time.sleep(125 / (actual.cpu_limit or 1000)),
    limits=lambda actual: actual,
)


@contextlib.contextmanager
def contained(folder: Path) -> Iterator[Application]:
    """A service that does real work, in a container of a Podman of its own. Raises CliError."""
    lack = missing() or (None if Path(PYTHON).exists() else f"{PYTHON} (apt-get install python3)")
    if lack is not None:
        raise CliError(f"the demo needs {lack}; without it: compose/demo --simulated")
    port, name = free_port(), "navigation"
    mounts = [f"--volume={one}:{one}:ro" for one in SHARED if Path(one).exists()]
    mounts.append(f"--volume={Path(__file__).with_name('service.py')}:/service.py:ro")
    try:
        with PrivatePodman(folder / "p") as podman:
            command = ("env", PYTHON, "/service.py", str(port))
            options = ("--network=host", *mounts)
            container_id = podman.run(name, *command, cpus=0.2, memory_mib=64, options=options)
            pid = int(podman.command("inspect", "--format", "{{.State.Pid}}", name))
            container = Container(name, container_id, ContainerState.RUNNING, pid=pid)
            _await_answer(port, lambda: podman.command("logs", name))
            yield Application(
                workload=name,
                runtime=f"podman {podman.command('version', '--format', '{{.Client.Version}}')}",
                agent=f'podman_url = "{podman.url}"',
                cpu_percent=80,
                ask=lambda _: _get(port),
                limits=lambda _: Kernel().read(container).limits,
            )
    except PrivatePodmanError as error:
        raise CliError(str(error)) from error


def _get(port: int) -> None:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=10)) as connection:
        connection.request("GET", "/")
        connection.getresponse().read()


def _await_answer(port: int, log: Callable[[], str]) -> None:
    give_up = time.monotonic() + ANSWERS_WITHIN_S
    while True:
        try:
            return _get(port)
        except (OSError, http.client.HTTPException) as error:
            if time.monotonic() > give_up:
                raise CliError(f"the application does not answer: {error}\n{log()}") from error
            time.sleep(0.1)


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
