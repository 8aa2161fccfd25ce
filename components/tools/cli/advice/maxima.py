"""The labels that keep a container's maxima. Without them, those fall together with the limits."""

import math
from collections.abc import Sequence
from typing import Final

from components.common.labels import LABEL_OF
from schemas.sizing import Recommendation
from schemas.units import format_cpu, format_memory

LABEL: Final = LABEL_OF["memory_max"]
CPU_LABEL: Final = LABEL_OF["cpu_max"]


def of_container(one: Recommendation) -> str:
    """The label's value; empty: it needs none."""
    return format_memory(one.memory_max) if one.memory_max else ""


def of_replicas(replicas: Sequence[Recommendation]) -> str:
    """Replicas get the highest of their advised limits. So their maximum falls only if each of those is lower."""
    maxima = [one.memory_max or 0 for one in replicas if one.recommended.memory_limit]
    return format_memory(max(maxima)) if maxima and all(maxima) else ""


def of_pod(changed: Sequence[Recommendation], members: Sequence[Recommendation]) -> str:
    """A pod's label counts for all its `members`, so it has the highest of their maxima, and lowers none."""
    factors = [one.memory_max / own for one in changed if one.memory_max and (own := one.current.memory_limit)]
    if not factors:
        return ""
    limits = (each.memory_limit or 0 for one in members for each in (one.current, one.recommended))
    kept = (one.memory_max or 0 for one in members)
    return format_memory(max(*kept, math.floor(max(limits) * max(factors))))


def cpu_of_model(members: Sequence[Recommendation]) -> str:
    """Only if all need it, because this label would let a background job among them borrow beside a Policy."""
    kept = [one.cpu_max or 0 for one in members]
    return format_cpu(max(kept)) if kept and all(kept) else ""
