"""The stepwise return to the baseline, as far as usage allows. A step that did not last delays the next. Pure."""

import math
from dataclasses import dataclass
from typing import Final

from components.common.settings import PolicySettings
from schemas.limits import SCALED, Amount, Limits
from schemas.metrics import Strain
from schemas.performance import PerfEvent

DOUBLINGS_MAX: Final = 10
STALE_S: Final = 60.0
SECOND_S: Final = 0.9
"""Agents sample about once a second."""
WORTHWHILE: Final = 0.9
"""A step that keeps more than this share of the limit is skipped, unless it reaches the baseline."""
ROOM: Final = 1.1
"""After a step, this multiple of the usage must stay below the threshold. Else any growth would undo the step."""


@dataclass(frozen=True, kw_only=True)
class Restoring:
    """The progress of a workload's return to its baseline. It survives restarts."""

    held_up: float = 0.0
    """The ratio of CPU limit to CPU usage when the workload's bursts were last throttled; 0: they were not."""
    took: Limits | None = None
    """The earlier values of the limits that the last step lowered; None: that step can no longer be blamed."""
    steps: int = 0
    """The number of steps that came into force since the recovery."""
    doublings: int = 0
    """How often the workload degraded again after a step. Each time doubles the wait for the next step."""

    def wait_s(self, restore_after_s: float) -> float:
        """How long the workload must be healthy before the next step."""
        return float(restore_after_s * 2**self.doublings)

    def degraded(self, event: PerfEvent, policy: PolicySettings, *, blamed: bool) -> "Restoring":
        """A copy after the workload degraded. `blamed`: the last step counts as the cause."""
        held_up, doublings = self.held_up, self.doublings
        strain, limit = event.strain or Strain(), event.limits.cpu_limit if event.limits else None
        if event.usage and limit and (strain.cpu_throttled_percent or 0) >= policy.throttled_percent:
            in_bursts = 100 * event.usage.cpu < policy.cpu_percent * limit
            held_up = limit / max(event.usage.cpu, 1) if in_bursts else 0.0
        if self.steps:
            doublings = min(doublings + 1, DOUBLINGS_MAX) if blamed else 0
        return Restoring(held_up=held_up, doublings=doublings)


class PeakUse:
    """A container's peak usage. Memory counts in every sample. CPU counts as the mean of about a second."""

    def __init__(self) -> None:
        self.amount: Amount | None = None
        """None: the container was not observed for long enough."""
        self._since = self._at = float("-inf")
        self._worked = 0.0
        self._memory = 0

    def add(self, used: Amount, now: float) -> None:
        """Add the container's usage since the last sample."""
        if now - self._at > STALE_S:
            self._since, self._worked = now, 0.0
        else:
            self._worked += used.cpu * (now - self._at)
        self._at, self._memory = now, max(self._memory, used.memory)
        cpu = self.amount.cpu if self.amount else None
        if now - self._since >= SECOND_S:
            cpu = max(cpu or 0, math.ceil(self._worked / (now - self._since)))
            self._since, self._worked = now, 0.0
        if cpu is not None:
            self.amount = Amount(cpu=cpu, memory=self._memory)


def step_back(
    baseline: Limits,
    current: Limits,
    used: Amount,
    policy: PolicySettings,
    *,
    held_up: float = 0.0,
    margin_mib: int = 0,
) -> Limits:
    """The next limits on the way to the baseline. They fall by at most the factor, and stay above the usage.

    A bursty workload is throttled even at low usage.
    Its next step lies between the limit that throttled it and the limit that cured it.
    Agents refuse a memory limit that leaves less than `margin_mib` free.
    """
    target, for_bursts = {}, used.cpu * held_up * math.sqrt(policy.factor)
    floors = {"cpu_limit": for_bursts, "memory_limit": used.memory * ROOM + margin_mib}
    for name, kind in SCALED.items():
        need = max(kind.room(used) * ROOM * 100 / policy.short_percent(kind), floors.get(name, 0))
        least, present = baseline.number(name), current.number(name)
        if least is None or present is None or least >= present:
            continue
        lower = max(least, math.ceil(present / policy.factor), math.floor(need) + 1)
        if lower == least or lower <= present * WORTHWHILE:
            target[name] = lower
    return Limits.model_validate(target)
