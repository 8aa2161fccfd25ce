"""The label that keeps a container's maximum of memory. Without it, that falls together with the limit."""

import math
from collections.abc import Sequence
from typing import Final

from components.common.labels import LABEL_OF
from schemas.sizing import Recommendation
from schemas.units import format_memory

LABEL: Final = LABEL_OF["memory_max"]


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
