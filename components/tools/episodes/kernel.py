"""What the kernel shows of a container now, and the label that fits one without a metric."""

from typing import Final

from components.common.signs import DEFAULT_SIGNS
from components.tools.episodes.remedies import Remedy
from components.tools.overview.words import listed, within
from schemas.labels import OwnPolicy
from schemas.limits import ROOMS
from schemas.metrics import ContainerUse

_SERVICE: Final = "--label piriscale.class=service"


def evidence_of(use: ContainerUse) -> str:
    """One sample in words. What the kernel does not report is left out."""
    parts = []
    for name, kind in ROOMS.items():
        used, limit = kind.room(within(use.usage, use.limits)), use.limits.number(name)
        parts.append(
            f"{kind.noun} {kind.portion(used, limit) if limit else f'{kind.plain(used)} without a limit'}"
        )
    signs = {
        "throttled in {:.0f} % of its periods": use.cpu_throttled_percent if use.limits.cpu_limit else None,
        "waits for a processor {:.0f} % of the time": use.cpu_pressure_percent,
        "waits for memory {:.0f} % of the time": use.memory_pressure_percent or None,
        "hit its memory limit {} times": use.memory_limit_hits or None,
    }
    return listed(", ".join(parts), *(text.format(value) for text, value in signs.items() if value is not None))


def hindrance_of(use: ContainerUse) -> str:
    """What holds the container back; empty: nothing."""
    cpu = DEFAULT_SIGNS.cpu_in(use)
    if cpu.throttled:
        return "its CPU limit throttles it"
    if DEFAULT_SIGNS.memory(use):
        return "it is short of memory"
    return "it waits for a processor" if cpu.waits else ""


def fitting_label(own: OwnPolicy | None) -> Remedy:
    """What gets a container with these labels helped when it is late."""
    if own is not None and own.untouchable:
        return Remedy("if it may be scaled, create it without piriscale.enabled, and with", _SERVICE)
    if own is not None and (own.probe or own.prometheus):
        return Remedy("its source lacks a threshold; create it with yours", "--label piriscale.latency-ms=300")
    if own is not None and own.workload_class:
        return Remedy("it yields to everybody; if somebody waits for it, create it with", _SERVICE)
    return Remedy(
        "if it can wait, use piriscale.class=background; if somebody waits for it, create it with", _SERVICE
    )
