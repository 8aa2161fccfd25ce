"""Reads limits and ports in the spelling of `podman run`, which compose files and quadlets pass on."""

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Final

from components.cli.readers.declared import whole_number
from components.config.labels import PORT_MAX
from schemas.limits import Limits
from schemas.units import BYTES_PER_MIB, CPU_LIMIT_MIN, LARGEST_QUANTITY, MILLICORES_PER_CPU

CPU_OPTIONS: Final = ("--cpus", "--cpu-quota", "--cpu-period")
COMPARED_OPTIONS: Final = ("--memory-swap", "--memory-reservation")
"""These are no limits, and are only compared with `--memory`. One whose variable is not set is left out."""
MEMORY_OPTIONS: Final = ("--memory", *COMPARED_OPTIONS)

_NUMBER: Final = r"\+?(?:[0-9]{1,30}(?:\.[0-9]{0,30})?|\.[0-9]{1,30})(?:e[-+]?[0-9]{1,2})?"
_CPUS: Final = re.compile(_NUMBER, re.IGNORECASE)
_SIZE: Final = re.compile(rf"(?P<number>{_NUMBER}) ?(?:(?P<prefix>[kmgtp])(?:i?b)?|b?)", re.IGNORECASE | re.ASCII)
"""Podman takes 256m, 256MB and 256MiB."""
_SIZE_OF_KUBERNETES: Final = re.compile(rf"{_NUMBER} ?[kmgtp]i", re.IGNORECASE | re.ASCII)
"""Only Podman 4 takes 256Mi, so such a file stops working when the node is upgraded."""
_PREFIXES: Final = ("", "k", "m", "g", "t", "p")
_DEFAULT_PERIOD_US: Final = 100_000
_MICROSECONDS_MIN: Final = 1000
_PERIOD_MAX_US: Final = 1_000_000
_QUOTA_MAX_US: Final = 10**12
_UNLIMITED: Final = "-1"
_QUOTED_MAX: Final = 40


def value_of(option: str, text: str) -> int:
    """Return the millicores, microseconds or bytes that an option states, where 0 means no limit.

    Raises ValueError for a text that Podman would refuse.
    """
    if text == _UNLIMITED and option in ("--cpu-quota", "--memory-swap"):
        return 0
    if option == "--cpus":
        return _millicores(text)
    if option in MEMORY_OPTIONS:
        return _bytes(text)
    microseconds = whole_number(text, _PERIOD_MAX_US if option == "--cpu-period" else _QUOTA_MAX_US)
    if 0 < microseconds < _MICROSECONDS_MIN:
        raise ValueError(f"{text} microseconds are too few for Podman; write at least {_MICROSECONDS_MIN}")
    return microseconds


def limits_of(values: Mapping[str, int]) -> Limits:
    """Return the limits that options set, given the `value_of` each. Raises ValueError if Podman refuses them."""
    if "--cpus" in values and ("--cpu-quota" in values or "--cpu-period" in values):
        raise ValueError("Podman refuses --cpus beside --cpu-quota or --cpu-period; remove one of them")
    memory = values.get("--memory", 0)
    if 0 < memory < values.get("--memory-reservation", 0):
        raise ValueError("Podman refuses a memory limit below the reservation; lower the reservation")
    if (with_swap := values.get("--memory-swap")) and not 0 < memory <= with_swap:
        raise ValueError("--memory-swap includes the memory, so Podman needs a --memory that is not above it")
    period_us = values.get("--cpu-period") or _DEFAULT_PERIOD_US
    of_quota = round(values.get("--cpu-quota", 0) * MILLICORES_PER_CPU / period_us)
    return Limits(cpu_limit=values.get("--cpus") or of_quota or None, memory_limit=memory // BYTES_PER_MIB or None)


def _millicores(text: str) -> int:
    if not _CPUS.fullmatch(text):
        raise ValueError(f"{text[:_QUOTED_MAX]!r} is not a number of CPUs; write 0.5 or 2")
    millicores = float(text) * MILLICORES_PER_CPU
    if 0 < millicores < CPU_LIMIT_MIN:
        raise ValueError(f"{text} CPUs are too few for Podman; write at least 0.01")
    if millicores > LARGEST_QUANTITY:
        raise ValueError(f"{text} CPUs are too many; write 0.5 or 2")
    return round(millicores)


def _bytes(text: str) -> int:
    if _SIZE_OF_KUBERNETES.fullmatch(text):
        raise ValueError(f"Podman 5 and Docker Compose refuse the size {text!r}; write {text[:-1].lower()}")
    match = _SIZE.fullmatch(text)
    if match is None:
        raise ValueError(f"{text[:_QUOTED_MAX]!r} is not a size that Podman reads; write 512m or 2g")
    power = _PREFIXES.index((match["prefix"] or "").lower())
    size = int(float(match["number"]) * 1024**power)
    if 0 < size < BYTES_PER_MIB:
        raise ValueError(f"{text} is less than 1 MiB, and a bare number counts bytes; write 512m or 2g")
    if size > LARGEST_QUANTITY * BYTES_PER_MIB:
        raise ValueError(f"{text} is too large; write 512m or 2g")
    return size


def published(ports: Iterable[str]) -> dict[int, int]:
    """Map the host's ports to the container's, from texts such as 127.0.0.1:8080:80/tcp. Ranges are left out."""
    by_host_port = {}
    for text in ports:
        with suppress(ValueError):
            *_, host, own = text.partition("/")[0].split(":")
            by_host_port[whole_number(host, PORT_MAX)] = whole_number(own, PORT_MAX)
    return by_host_port
