"""Two lasting states that no episode tells: starving unwatched, and taking all the CPU that there is. Pure."""

from typing import Final

from components.common.signs import spends_quota
from components.monitoring_server.pace import NEVER
from schemas.metrics import ContainerUse

STARVING_PERCENT: Final = 25.0
"""Throttling in fewer periods is what a short burst now and then looks like."""
STARVING_S: Final = 10.0
GREEDY_S: Final = 120.0
BREAK_S: Final = 5.0
"""A state ends when no sample has shown it for so long."""
PROCESSOR: Final = 1000
FULL_THREAD: Final = 1020
"""The most millicores that one busy thread is measured with."""


class Stretch:
    """A stretch of time in which a container is mostly in one state."""

    __slots__ = ("_balance_s", "_long_s", "_shown_at", "lasts")

    def __init__(self, long_s: float) -> None:
        self._long_s = long_s
        self._balance_s, self._shown_at = 0.0, NEVER
        self.lasts = False
        """Whether its time in the state is `long_s` above its time outside."""

    def add(self, now: float, span_s: float, *, shown: bool) -> None:
        """Add a sample that shows the state, or does not. No single sample makes it last."""
        if shown:
            self._balance_s, self._shown_at = min(self._long_s, self._balance_s + min(span_s, BREAK_S)), now
        elif self._balance_s:
            self._balance_s = max(0.0, self._balance_s - span_s) if now - self._shown_at < BREAK_S else 0.0
        self.lasts = self._balance_s > 0 if self.lasts else self._balance_s >= self._long_s


def starves(use: ContainerUse) -> bool:
    """Whether its limit throttles a container often."""
    return (use.cpu_throttled_percent or 0) >= STARVING_PERCENT


def takes_all(use: ContainerUse) -> bool:
    """Whether a container spends its quota, or has threads that never sleep, and so fill whole processors."""
    used, threads = use.usage.cpu, max(1, round(use.usage.cpu / PROCESSOR))
    wanted = used + min(10 * (use.cpu_pressure_percent or 0), used / 4)  # more may be its own threads' waiting
    never_sleeps = spends_quota(wanted, threads * PROCESSOR) and used <= threads * FULL_THREAD
    return never_sleeps or (starves(use) and spends_quota(used, use.limits.cpu_limit))
