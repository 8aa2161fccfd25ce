"""Whether a raise helped, judged by the degraded metric before and after it. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final, Self

from schemas.limits import ROOMS, SCALED, Amount, Limits
from schemas.performance import USE_METRICS, PerfEvent
from schemas.wording import compared

BETTER: Final = 0.1
"""The smallest change that counts, as a share of the previous value."""
QUEUES: Final = 0.2
"""Latency grows by this share of the elapsed time if work queues up under a CPU limit at 80 % of the need."""
DRAINS_S: Final = 5.0
"""A workload that got enough has this long to work off its queue before its raise counts as useless."""


class Verdict(StrEnum):
    """Whether a raise helped."""

    HELPED = "HELPED"
    DID_NOT = "DID_NOT"
    GROWS = "GROWS"
    """Undecided: the workload uses what it was given, and its queue still grows."""


@dataclass(frozen=True, kw_only=True)
class Reading:
    """The metric that an event is about, and what the workload used."""

    metric: str
    value: float
    lower_is_worse: bool = False
    used: Amount
    at: float


def used_by(event: PerfEvent) -> Amount:
    """What a workload uses. One that was killed had used all its memory, whatever is left."""
    used, killed = event.usage or Amount(), event.strain is not None and event.strain.oom_kills
    return used.larger(Amount(memory=event.limits.memory_limit or 0)) if killed and event.limits else used


def reading_of(event: PerfEvent, now: float) -> Reading | None:
    """The metric to judge by: the application's own if that is bad. None: the event names no metric."""
    worst = min(event.indicators, key=lambda one: (not one.over, not one.own), default=None)
    if worst is None:
        return None
    return Reading(
        metric=worst.metric, value=worst.value, lower_is_worse=worst.lower_is_worse, used=used_by(event), at=now
    )


@dataclass(frozen=True, kw_only=True)
class Step:
    """One raise of an episode that came into force."""

    action_id: str
    event_id: str
    before: Reading
    came_from: Mapping[str, int]
    target: Mapping[str, int]
    after: Reading | None = None
    verdict: Verdict | None = None

    def __str__(self) -> str:
        changes = compared(Limits.model_validate(self.came_from), "→", Limits.model_validate(self.target))
        after = self.after or self.before
        if self.before.metric not in USE_METRICS:
            return f"{self.before.metric} {self.before.value:g} before, {after.value:g} after {changes}"
        kinds = [kind for name, kind in ROOMS.items() if name in self.target] or list(ROOMS.values())
        return f"now uses {', '.join(f'{k.show(k.room(after.used))} {k.noun}' for k in kinds)} after {changes}"

    def judged(self, event: PerfEvent, now: float, *, still_short: bool) -> Self:
        """A copy with its verdict, from an event that was measured after it; unchanged if it is too early."""
        value = next((one.value for one in event.indicators if one.metric == self.before.metric), None)
        if value is None:
            return self
        before, after = self.before, replace(self.before, value=value, used=used_by(event), at=now)
        better = (before.value - value) / max(abs(before.value), 1e-9) * (-1 if before.lower_is_worse else 1)
        uses_more = any(
            getattr(after.used, part) >= (1 + BETTER) * max(getattr(before.used, part), 1)
            for part in {SCALED[name].relieves for name in self.target}
        )
        queues = before.metric == "latency_ms" and value - before.value >= QUEUES * 1000 * (now - before.at)
        if better >= BETTER or (uses_more and before.metric in USE_METRICS):
            verdict = Verdict.HELPED
        elif uses_more and not still_short and now - before.at < DRAINS_S:
            return self
        else:
            verdict = Verdict.GROWS if uses_more and queues and better <= -BETTER else Verdict.DID_NOT
        return replace(self, after=after, verdict=verdict)
