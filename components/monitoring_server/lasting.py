"""Detects two long-lasting conditions that do not cause episodes. Pure.

A container that nobody watches may be throttled all the time. And a service may use all the CPU that it can get,
which suggests an endless loop or a mislabelled background job.
"""

from typing import Final

from components.common.measurement.signs import spends_quota
from components.monitoring_server.pace import NEVER
from schemas.metrics import ContainerUse

STARVING_PERCENT: Final = 25.0
"""A container starves if it is throttled in this percentage of its periods. Occasional bursts cause less."""
STARVING_S: Final = 10.0
GREEDY_S: Final = 120.0
BREAK_S: Final = 5.0
"""A condition ends when no sample has shown it for this long."""
ONE_CPU: Final = 1000
FULL_THREAD: Final = 1020
"""The highest usage that is measured for a single busy thread, in millicores, including measuring error."""


class Stretch:
    """Detects that a container is in some condition most of the time.

    Samples that show the condition add their duration to a balance, and other samples subtract theirs. With
    `long_s` = 10, a container that is throttled three seconds out of four qualifies after about 20 s.
    """

    __slots__ = ("_balance_s", "_long_s", "_shown_at", "lasts")

    def __init__(self, long_s: float) -> None:
        self._long_s = long_s
        self._balance_s, self._shown_at = 0.0, NEVER
        self.lasts = False
        """True from when the balance reaches `long_s` until it is back at zero."""

    def add(self, now: float, span_s: float, *, shown: bool) -> None:
        """Add a sample that does or does not show the condition. A single sample is never enough."""
        if shown:
            self._balance_s, self._shown_at = min(self._long_s, self._balance_s + min(span_s, BREAK_S)), now
        elif self._balance_s:
            self._balance_s = max(0.0, self._balance_s - span_s) if now - self._shown_at < BREAK_S else 0.0
        self.lasts = self._balance_s > 0 if self.lasts else self._balance_s >= self._long_s


def starves(use: ContainerUse) -> bool:
    """Whether a container is often throttled by its CPU limit."""
    return (use.cpu_throttled_percent or 0) >= STARVING_PERCENT


def takes_all(use: ContainerUse) -> bool:
    """Whether a container uses all the CPU that it can get.

    Either it uses its whole quota, or its threads never sleep. The sign of the latter is a usage close to a whole
    number of CPUs, such as 995m or 1990m.
    """
    used, threads = use.usage.cpu, max(1, round(use.usage.cpu / ONE_CPU))
    # Time spent waiting for a CPU counts as demand, but only up to a quarter of the usage. Beyond that, the
    # container's threads may be waiting for each other.
    wanted = used + min(10 * (use.cpu_pressure_percent or 0), used / 4)
    never_sleeps = spends_quota(wanted, threads * ONE_CPU) and used <= threads * FULL_THREAD
    return never_sleeps or (starves(use) and spends_quota(used, use.limits.cpu_limit))
