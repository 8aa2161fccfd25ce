"""Tells memory that runs out from memory that is just well used, such as a heap sized by the limit."""

from typing import Final

from components.common.memory_forecast import reaches_limit_soon
from components.monitoring_server.pace import NEVER
from schemas.metrics import ContainerUse

SHORTEST_SPAN_S: Final = 0.1
"""Samples that arrive closer together were not measured that close."""
HEADROOM_USED: Final = 1 / 3
STEADY_S: Final = 30.0
"""Memory that grew is steady again after this long without a new peak."""


def fills(before: ContainerUse | None, after: ContainerUse, span_s: float, limit: int) -> bool:
    """Whether the container's memory will reach the limit within a second at its current growth rate."""
    grown = after.usage.memory - before.usage.memory if before is not None else 0
    return reaches_limit_soon(after.usage.memory, grown, max(span_s, SHORTEST_SPAN_S), limit)


class Growth:
    """The memory of one container while it is above its threshold, under one limit.

    Only new peaks count, so a garbage collector's sawtooth is steady. A leak of any speed is found when it has
    used a third of the headroom that was left when it passed the threshold.
    """

    def __init__(self) -> None:
        self._mark = self._peak = 0
        self._high_at = self._grew_at = NEVER

    def grows(self, used: int, limit: int, now: float, *, fast: bool) -> bool:
        """Add a sample above the threshold, in MiB. `fast`: at this rate the limit is a second away."""
        if now - self._high_at > STEADY_S:
            self._mark, self._peak = used, 0
        self._high_at = now
        if used > self._peak:
            self._peak = used
            far = used - self._mark >= max(1, HEADROOM_USED * (limit - self._mark))
            if fast or far:
                self._mark = used
            if fast or far or now - self._grew_at <= STEADY_S:
                self._grew_at = now
        return now - self._grew_at <= STEADY_S
