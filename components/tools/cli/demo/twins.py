"""The containers of the demo's second part. All have the same limit and the same memory peak."""

import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

from components.node_agent.simulated import AT_FIRST
from components.tools.cli.demo.private_podman import PrivatePodman
from components.tools.cli.errors import CliError

LABEL: Final = "piriscale.class=service"
CREATED_MIB: Final = 64
PEAK_FACTOR: Final = 2
"""The peak needs the created limit times this. By default a service may get four times that limit."""
FREE_MIB: Final = 3 * CREATED_MIB
"""The node's memory beyond all created limits. The raise for the first peak takes all of it."""
ENDS_WITHIN_S: Final = 60.0
LOOK_S: Final = 0.05
KILLED_CODE: Final = 137
SURVIVED: Final = "survived"

SCRIPT: Final = f"""
fill() {{ /bin/busybox dd if=/dev/zero bs={PEAK_FACTOR * CREATED_MIB}M count=1; }}
hold() {{ [ "$(/bin/busybox head -c 1 | /bin/busybox wc -c)" = 1 ] && echo {SURVIVED} &&
    /bin/busybox sleep 1000000; }}
trap 'fill >/dev/null || exit $?; echo {SURVIVED}' USR1
trap '{{ fill || kill -HUP $$; }} | hold &' USR2
trap 'exit {KILLED_CODE}' HUP
while :; do /bin/busybox sleep 1000000 & wait; done
"""
"""At SIGUSR1 it fills a large buffer with one system call, and at SIGUSR2 it also keeps that buffer.

The container ends if the kernel kills that process.
"""


@dataclass(frozen=True)
class Twins:
    """Services that piriscale scales, and an equal container whose limits are fixed."""

    services: tuple[str, ...]
    fixed: str
    created_mib: int
    survives: Callable[[str], bool] | None
    """Gives one of them the peak. None: they are simulated, so they have no peak and cannot be killed."""
    runs: Callable[[str], bool] = lambda _name: True

    @property
    def names(self) -> tuple[str, ...]:
        """All workloads."""
        return *self.services, self.fixed

    @property
    def peak_mib(self) -> int:
        """What each of them needs in its peak."""
        return PEAK_FACTOR * self.created_mib


SIMULATED_TWINS: Final = Twins(("sim-3",), "sim-4", AT_FIRST.memory, None)


def start_twins(podman: PrivatePodman) -> Twins:
    """Start all in real containers, without a CPU limit. Raises PrivatePodmanError."""

    def runs(name: str) -> bool:
        return podman.command("inspect", "--format", "{{.State.Running}}", name) == "true"

    twins = Twins(
        ("camera", "lidar"), "camera-twin", CREATED_MIB, partial(survives_its_peak, podman, lasting=True), runs
    )
    for name in twins.names:
        options = ("--label", LABEL) if name in twins.services else ()
        podman.run(name, "sh", "-c", SCRIPT, memory_mib=CREATED_MIB, options=options)
    return twins


def survives_its_peak(podman: PrivatePodman, name: str, *, lasting: bool = False) -> bool:
    """Give a container that runs `SCRIPT` one peak. Raises CliError and PrivatePodmanError."""
    inspect = partial(podman.command, "inspect", "--format", "{{.State.Running}} {{.State.ExitCode}}", name)
    earlier = podman.command("logs", name).count(SURVIVED)
    podman.command("kill", "--signal", "USR2" if lasting else "USR1", name)
    give_up = time.monotonic() + ENDS_WITHIN_S
    while podman.command("logs", name).count(SURVIVED) == earlier:
        running, code = inspect().split()
        if running == "false":
            if int(code) != KILLED_CODE:
                raise CliError(f"{name} ended with exit code {code}")
            return False
        if time.monotonic() > give_up:
            raise CliError(f"the memory peak of {name} did not end within {ENDS_WITHIN_S:g} s")
        time.sleep(LOOK_S)
    return True
