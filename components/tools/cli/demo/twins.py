"""The second part of the demo: two equal services have the same memory peak, and only one has preallocation."""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from rich.console import Console

from components.node_agent.simulated import AT_FIRST
from components.tools.cli.demo.private_podman import PrivatePodman
from components.tools.cli.errors import CliError

CREATED_MIB: Final = 64
PEAK_FACTOR: Final = 3
"""The peak needs the created limit times this. Preallocation gives four times that limit."""
ENDS_WITHIN_S: Final = 60.0
LOOK_S: Final = 0.05
KILLED_CODE: Final = 137
SURVIVED: Final = "survived"

SCRIPT: Final = f"""
peak() {{ /bin/busybox dd if=/dev/zero of=/dev/null bs={PEAK_FACTOR * CREATED_MIB}M count=1 || exit $?; }}
trap 'peak; echo {SURVIVED}' USR1
while :; do /bin/busybox sleep 1000000 & wait; done
"""
"""At each SIGUSR1 it fills a large buffer with one system call. The container ends if the kernel kills that."""


@dataclass(frozen=True)
class Twins:
    """Two services that differ only in the switch `preallocate`."""

    preallocated: str
    plain: str
    created_mib: int
    survives: Callable[[str, int], bool]
    """Gives one of them the peak. It gets the name, and the memory limit that piriscale reports, in MiB."""
    simulated: bool = False

    @property
    def names(self) -> tuple[str, str]:
        """Both workloads."""
        return self.preallocated, self.plain


SIMULATED_TWINS: Final = Twins(
    "sim-3", "sim-4", AT_FIRST.memory, lambda _, mib: mib > PEAK_FACTOR * AT_FIRST.memory, simulated=True
)
"""A simulated container cannot be killed, so the peak is only compared with its limit."""


def start_twins(podman: PrivatePodman) -> Twins:
    """Start both in real containers, without a CPU limit. Raises PrivatePodmanError."""
    twins = Twins("camera", "camera-twin", CREATED_MIB, lambda name, _: survives_its_peak(podman, name))
    for name in twins.names:
        podman.run(name, "sh", "-c", SCRIPT, memory_mib=CREATED_MIB)
    return twins


def survives_its_peak(podman: PrivatePodman, name: str) -> bool:
    """Give a container that runs `SCRIPT` its first peak. Raises CliError and PrivatePodmanError."""
    inspect = partial(podman.command, "inspect", "--format", "{{.State.Running}} {{.State.ExitCode}}", name)
    podman.command("kill", "--signal", "USR1", name)
    give_up = time.monotonic() + ENDS_WITHIN_S
    while SURVIVED not in podman.command("logs", name):
        running, code = inspect().split()
        if running == "false":
            if int(code) != KILLED_CODE:
                raise CliError(f"{name} ended with exit code {code}")
            return False
        if time.monotonic() > give_up:
            raise CliError(f"the memory peak of {name} did not end within {ENDS_WITHIN_S:g} s")
        time.sleep(LOOK_S)
    return True


def memory_peak(screen: Console, twins: Twins, limits_mib: Mapping[str, int]) -> tuple[dict[str, Any], list[str]]:
    """Give both the peak, and print what happens. Returns the result for `--json`, and the problems."""
    peak_mib = PEAK_FACTOR * twins.created_mib
    screen.print(
        f"• {twins.preallocated} and {twins.plain} are two services, created with {twins.created_mib} MiB"
    )
    screen.print(
        f"• only {twins.preallocated} has preallocate set, so piriscale has raised it to "
        f"{limits_mib[twins.preallocated]} MiB from the node's free memory"
    )
    screen.print(f"• memory peak: each needs {peak_mib} MiB at once")
    result: dict[str, Any] = {"created_mib": twins.created_mib, "peak_mib": peak_mib}
    for key, name in zip(("preallocated", "plain"), twins.names, strict=True):
        survived = twins.survives(name, limits_mib[name])
        result[key] = {"workload": name, "memory_limit": limits_mib[name], "survived": survived}
        screen.print(f"• {name} {_fate(twins, name, survived)}", style="bold green" if survived else "bold yellow")
    problem = f"{twins.preallocated} did not survive with {limits_mib[twins.preallocated]} MiB"
    return result, [] if result["preallocated"]["survived"] else [problem]


def _fate(twins: Twins, name: str, survived: bool) -> str:
    if twins.simulated:
        return f"would {'survive' if survived else 'be OOM-killed'} (SIMULATED: judged by its limit alone)"
    if not survived:
        return "was OOM-killed before a raise could arrive"
    return "survived" if name == twins.preallocated else "survived too: this time a raise arrived early enough"
