"""The raises of an episode, and the degraded metric before and after them. Pure."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Self

from components.common.signs import Signs
from components.policy_manager import tuning
from schemas.limits import ROOMS, Amount, Limits
from schemas.performance import USE_METRICS, PerfEvent
from schemas.wording import compared


@dataclass(frozen=True, kw_only=True)
class Reading:
    """The metric that an event is about, and what the workload used."""

    metric: str
    value: float
    threshold: float | None = None
    lower_is_worse: bool = False
    used: Amount
    throttled: bool = False
    at: float

    def gain(self, before: Self) -> float:
        """By what share the metric is better than before; negative: worse."""
        return (before.value - self.value) / max(abs(before.value), 1e-9) * (-1 if self.lower_is_worse else 1)

    def same(self, before: Self) -> bool:
        """Whether the metric stands still."""
        return self.metric == before.metric and abs(self.gain(before)) < tuning.DEADBAND


def rounded(value: float) -> str:
    """A measurement with the digits that count."""
    return f"{value:.3g}" if abs(value) < 100 else f"{value:.0f}"


def used_by(event: PerfEvent) -> Amount:
    """What a workload uses. One that was killed had used all its memory, whatever is left."""
    used, killed = event.usage or Amount(), event.strain is not None and event.strain.oom_kills
    return used.larger(Amount(memory=event.limits.memory_limit or 0)) if killed and event.limits else used


def reading_of(event: PerfEvent, now: float, signs: Signs) -> Reading | None:
    """The metric to judge by: the application's own if that is bad. None: the event names no metric."""
    worst = min(event.indicators, key=lambda one: (not one.over, not one.is_app_metric), default=None)
    if worst is None:
        return None
    return Reading(
        metric=worst.metric,
        value=worst.value,
        threshold=worst.threshold,
        lower_is_worse=worst.lower_is_worse,
        used=used_by(event),
        throttled=event.strain is not None and signs.cpu(0, None, event.strain).throttled,
        at=now,
    )


def symptom_of(event: PerfEvent, workload: str) -> str:
    """How the application misses its threshold, in words; empty: only its use is known."""
    bad = next((one for one in event.indicators if one.is_app_metric and one.over), None)
    if bad is None:
        return ""
    metric = bad.metric if event.workload_id == workload else f"{bad.metric} of {event.workload_id}"
    return f"{metric} is {rounded(bad.value)}, {'below' if bad.lower_is_worse else 'above'} {bad.threshold:g}"


@dataclass(frozen=True, kw_only=True)
class Step:
    """One raise of an episode that came into force."""

    action_id: str
    event_id: str
    before: Reading
    came_from: Mapping[str, int]
    target: Mapping[str, int]
    at: float = 0.0


def worst_before(steps: Sequence[Step]) -> Reading:
    """The worst reading that led to a raise. The first is often only just over the threshold."""
    first = steps[0].before
    return min((one.before for one in steps if one.before.metric == first.metric), key=lambda one: one.gain(first))


@dataclass(frozen=True, kw_only=True)
class Result:
    """How the metric ended after the raises of an episode."""

    episode_id: str
    steps: tuple[Step, ...]
    after: Reading
    better: bool

    @property
    def came_from(self) -> dict[str, int]:
        """The raised limits as they were before."""
        return {name: limit for step in reversed(self.steps) for name, limit in step.came_from.items()}

    def __str__(self) -> str:
        before, after = worst_before(self.steps), self.after
        target = {name: limit for step in self.steps for name, limit in step.target.items()}
        if before.metric in USE_METRICS:
            kinds = [kind for name, kind in ROOMS.items() if name in target] or list(ROOMS.values())
            return f"now uses {', '.join(f'{kind.show(kind.room(after.used))} {kind.noun}' for kind in kinds)}"
        changes = compared(Limits.model_validate(self.came_from), "→", Limits.model_validate(target))
        return f"{before.metric} {rounded(before.value)} before, {rounded(after.value)} after {changes}"
