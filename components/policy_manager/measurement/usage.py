"""What a container has lately used, from its agent's samples."""

import math
from typing import Final, NamedTuple, Self

from components.common.peaks import Peaks
from components.common.signs import Signs
from components.policy_manager.measurement.cpu_estimate import CpuEstimator
from schemas.metrics import ContainerUse

GROWS_BY: Final = 1.02
"""Memory that stays below this multiple of an earlier value is steady."""
CACHE_HEADROOM: Final = 1.2
"""A limit of this multiple of the working set does not count as full."""


class MovingMean(NamedTuple):
    """A mean in which old values fade."""

    since: float
    at: float
    value: float

    def with_value(self, value: float, now: float, over_s: float) -> Self:
        """The mean after `value` has held until now. While it is younger than `over_s`, nothing fades."""
        weight = min(1.0, (now - self.at) / min(over_s, now - self.since)) if now > self.at else 0.0
        return self._replace(at=max(now, self.at), value=self.value + weight * (value - self.value))


class Usage:
    """The CPU estimate and the memory peaks of one container."""

    def __init__(self) -> None:
        self.cpu, self.memory = CpuEstimator(), Peaks()
        self.grew_at = -math.inf
        """When the workload's memory last grew."""
        self._level_mib = self._highest_cache_mib = 0
        self.working_set = 0
        """The MiB in use, with the page cache that it reads again; 0: it rereads no files."""
        self.cache_grew_at = -math.inf
        """When the cache that it rereads last reached a new height."""

    @property
    def cache_need(self) -> int:
        """The memory limit that holds its working set; 0: it rereads no files."""
        return math.ceil(self.working_set * CACHE_HEADROOM)

    def add(
        self,
        sample: ContainerUse,
        now: float,
        signs: Signs,
        latency_ms: float | None = None,
        *,
        late: bool = False,
    ) -> None:
        """Add what the container used since the last sample."""
        if not sample.oom_kills:  # the report of a kill only repeats the last use
            self.cpu.add(sample, now, signs, latency_ms, late=late)
            self._add_cache(sample, now)
        used_mib = sample.usage.memory
        self.memory.add(used_mib, now)
        if used_mib > self._level_mib * GROWS_BY:
            self.grew_at, self._level_mib = now, used_mib
        self._level_mib = min(self._level_mib, used_mib)

    def _add_cache(self, sample: ContainerUse, now: float) -> None:
        self.working_set = sample.memory_working_set or 0
        cache_mib = self.working_set - sample.usage.memory
        if cache_mib > self._highest_cache_mib * GROWS_BY:
            self.cache_grew_at, self._highest_cache_mib = now, cache_mib
