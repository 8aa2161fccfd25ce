"""The kernel's word on whether a service is late, for the time in which it has no metric of its own. Pure."""

import math
from collections.abc import Callable, Iterable
from typing import Final

from components.monitoring_server.confirmation import AFTER_S
from components.monitoring_server.rules import Rules
from components.monitoring_server.window import Window
from schemas.limits import CPU_SHARES
from schemas.metrics import ContainerUse, NodeMetrics

STARVED_PERCENT: Final = 50.0
"""Some waiting remains at any weight. So a service with more than the default is late only from here on."""
OUTWEIGHED: Final = 10
"""A container with so many times less weight yields its processor almost at once."""
SLOW_START_S: Final = 1.0
"""Nearly every start fills a small quota for a moment."""

Rivals = Callable[[ContainerUse], float]
"""The millicores of those who can keep a container waiting."""


def rivals_of(use: ContainerUse, containers: Iterable[ContainerUse], node: NodeMetrics | None) -> float:
    """The millicores of the host's processes, and of the other containers that `use` does not outweigh."""
    if node is None:
        return math.inf
    outside, inside = 10 * node.cpu_usage * node.cpu_count, 0
    for one in containers:
        outside -= one.usage.cpu
        if one is not use and _weight(one) * OUTWEIGHED > _weight(use):
            inside += one.usage.cpu
    return inside + max(0, outside)


def _weight(use: ContainerUse) -> int:
    return use.limits.cpu_shares or use.default_shares


class HeldBack:
    """Feeds the window of `HELD_BACK` from a container's samples."""

    def __init__(self, window: Window, rules: Rules, rivals: Rivals) -> None:
        self.window, self._rules, self._rivals = window, rules, rivals
        self.reset()

    def reset(self) -> None:
        """Forget the samples: another metric decides."""
        self._saturated_s = 0.0
        """Other samples take their time off it, but no throttled fast one: its use may read low by chance."""
        self._counts = self._rules.service
        """Without the class nothing counts until the start has proved slow."""
        self.window.reset()

    def add(self, use: ContainerUse, now: float, span_s: float) -> None:
        """Add a sample. `span_s` is the time since the previous one."""
        rules, enough_s = self._rules, AFTER_S if self._counts else SLOW_START_S
        throttled = 100.0 if use.cpu_throttled_percent is None else use.cpu_throttled_percent
        saturated = rules.signs.saturated(use.usage.cpu, use.limits.cpu_limit, throttled)
        if saturated and span_s <= rules.settings.stale_s:
            self._saturated_s = min(enough_s, self._saturated_s + span_s)
        elif not use.cpu_throttled_percent or span_s > AFTER_S:
            self._saturated_s = max(0.0, self._saturated_s - span_s)
        proved = saturated and self._saturated_s >= enough_s
        self._counts |= proved
        self.window.add(throttled if proved else self._share(use) if self._counts else 0.0, now)
        if proved and rules.confirms:
            self.window.fill()

    def _share(self, use: ContainerUse) -> float:
        """Its throttled periods, or else its time behind others, in percent; 0: neither is a sign."""
        signs = self._rules.signs.cpu_in(use)
        if signs.throttled:
            return use.cpu_throttled_percent or 0.0
        if not (signs.waits and self._rules.service):
            return 0.0
        # Its own threads also wait for each other, but it cannot wait for others longer than those run.
        waits = min(use.cpu_pressure_percent or 0.0, self._rivals(use) / 10)
        raised = CPU_SHARES.exceeds(_weight(use), use.default_shares)
        return (
            round(waits, 2) if waits >= max(self._rules.signs.pressure_percent, raised * STARVED_PERCENT) else 0.0
        )
