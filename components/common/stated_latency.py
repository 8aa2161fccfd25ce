"""Keeps a duration that a source only inferred from hiding the latency that an application publishes. Pure."""

import math
from typing import Final

from schemas.metrics import AppMetrics
from schemas.topics import Role

STATED_FOR_S: Final = 150.0
"""How long after its last sample a stated latency keeps inferred ones out."""
WORKLOADS_MAX: Final = 10_000


class StatedLatency:
    """Filters samples. metrics_adapter cannot: it may not read an application's topic."""

    def __init__(self) -> None:
        self._stated_at: dict[tuple[str, str], float] = {}
        """Only of workloads that have an inferred latency."""

    def first(self, sample: AppMetrics, workload: str, now_s: float) -> AppMetrics:
        """The sample, without its latency if that is inferred and the workload has a stated one."""
        key = (sample.node, workload)
        if sample.latency_ms is None:
            return sample
        if not _is_inferred(sample):
            if key in self._stated_at:
                self._stated_at[key] = now_s
            return sample
        self._stated_at[key] = stated_at = self._stated_at.pop(key, -math.inf)
        if len(self._stated_at) > WORKLOADS_MAX:
            del self._stated_at[next(iter(self._stated_at))]
        return sample.model_copy(update={"latency_ms": None}) if now_s - stated_at <= STATED_FOR_S else sample


def _is_inferred(sample: AppMetrics) -> bool:
    """Only then does metrics_adapter publish a latency together with its own name."""
    return bool(sample.values) and (sample.source or "").startswith(Role.METRICS_ADAPTER)
