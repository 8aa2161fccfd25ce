"""Limits and ports in the spelling of `podman run`, which compose files and quadlets pass on."""

import math
from collections.abc import Iterable, Mapping
from contextlib import suppress

from components.common.labels import PORT_MAX
from components.node_agent.podman.api.creation import limits_in
from components.tools.cli.gate.declared import whole_number
from schemas.limits import ROOMS, Limits


def limits_of(options: Mapping[str, str]) -> Limits:
    """The CPU and memory limits of these options. Raises ValueError."""
    cpus = options.get("--cpus", "0")
    try:
        number = float(cpus)
    except ValueError:
        number = math.nan
    if not 0 <= number < math.inf:
        raise ValueError(f"{cpus!r} is not a number of CPUs; write 0.5 or 2")
    return limits_in({**options, "--cpus": f"{number:.3f}"}).only(ROOMS)


def published(ports: Iterable[str]) -> dict[int, int]:
    """The container's port for each of the host, from texts such as 127.0.0.1:8080:80/tcp. Ranges are left out."""
    found = {}
    for text in ports:
        with suppress(ValueError):
            *_, host, own = text.partition("/")[0].split(":")
            found[whole_number(host, PORT_MAX)] = whole_number(own, PORT_MAX)
    return found
