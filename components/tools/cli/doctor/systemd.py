"""Whether an agent that runs here reaches the systemd of the quadlets."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from components.common.settings import Settings
from components.node_agent.identity import scales_unit
from components.node_agent.podman.cgroups import Cgroups
from components.node_agent.podman.kinds import CONTROLLERS
from components.node_agent.podman.units import Unit, unit_of
from components.node_agent.runtime import Container, ContainerRuntimeError
from components.tools.cli.doctor.checks import Finding, note, ok, wrong

ANSWER_WITHIN_S: Final = 4.0


def check_systemd(containers: Iterable[Container], settings: Settings) -> Iterator[Finding]:
    """Ask for one unit, since all of a Podman's are in one systemd. Without a unit, nothing is said."""
    scaled = dict(_units(containers, settings))
    if not scaled:
        return
    from components.node_agent.podman import systemd

    unit = max(scaled, key=scaled.__getitem__)
    try:
        systemd.check_access(unit, ANSWER_WITHIN_S)
    except ContainerRuntimeError as error:
        text = f"a quadlet's weight and its unit's limits cannot be changed: an agent here {error}"
        yield (wrong if scaled[unit] else note)(text, systemd.remedy(unit))
    else:
        yield ok(f"an agent here reaches systemd, for units such as {unit.name}")


def _units(containers: Iterable[Container], settings: Settings) -> Iterator[tuple[Unit, bool]]:
    """Each unit that holds one container, and whether its policy asks to scale it."""
    with suppress(ContainerRuntimeError):  # other checks tell of cgroups that cannot be seen
        cgroups = Cgroups(Path("/"), CONTROLLERS)
        for container in containers:
            with suppress(ContainerRuntimeError):
                if unit := unit_of(cgroups.of(container)):
                    yield unit, scales_unit(settings, container)
