"""The scalings of one episode, and whether each helped, judged by the degraded metric before and after. Pure."""

from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Final, Self

from components.policy_manager.lending import lowered
from schemas.limits import SCALED, Amount, Limits
from schemas.performance import LOWER_IS_WORSE, PerfEvent
from schemas.scaling import AGEING_S, PRIORITY_MAX, ScalingAction
from schemas.wording import compared

BETTER: Final = 0.1
"""The smallest change that counts, as a share of the previous value."""
QUEUES: Final = 0.2
"""Latency grows by this share of the elapsed time if work queues up under a CPU limit at 80 % of the need."""
ALL: Final = 0.8
"""At this share of a limit, the limit counts as fully used."""
STEPS_MAX: Final = 64
UNDO_TRIES_MAX: Final = 3

_OF_USE: Final = frozenset({"cpu_percent", "throttled_percent", "memory_percent"})
"""Metrics that show how near the usage is to its limit, not how well the workload does."""


class Effect(StrEnum):
    """Whether a scaling helped."""

    HELPED = "HELPED"
    DID_NOT = "DID_NOT"
    GROWS = "GROWS"
    """Undecided: the workload uses all that it was given, and its queue still grows."""


@dataclass(frozen=True, kw_only=True)
class Step:
    """One scaling of an episode."""

    action_id: str
    event_id: str
    metric: str
    before: float
    used: Amount
    asked_ms: int = 0
    came_from: Limits
    target: Limits
    in_force: bool = False
    after: float | None = None
    verdict: Effect | None = None

    def __str__(self) -> str:
        changes = compared(self.came_from, "→", self.target.only(self.came_from.by_name))
        return f"{self.metric} {self.before:g} before, {self.after:g} after {changes}"

    def added(self, name: str) -> int:
        """The amount by which this step raised a limit."""
        target, before = self.target.number(name), self.came_from.number(name)
        return 0 if target is None or before is None else max(0, target - before)

    def done_by(self, action: ScalingAction) -> Self:
        """A copy that another action carries out."""
        return replace(self, action_id=action.action_id, target=action.target, came_from=action.replaced)

    def judged(self, value: float, used: Amount, now_ms: int) -> Self:
        """A copy with its effect, based on the metric and the usage over a full window after the scaling."""
        better = (self.before - value) / max(abs(self.before), 1e-9)
        if self.metric in LOWER_IS_WORSE:
            better = -better
        uses_more = any(
            getattr(used, kind.relieves) >= (1 + BETTER) * max(getattr(self.used, kind.relieves), 1)
            for name, kind in SCALED.items()
            if name in self.target.by_name
        )
        verdict = Effect.DID_NOT
        if better >= BETTER or (uses_more and self.metric in _OF_USE):
            verdict = Effect.HELPED
        elif uses_more and better <= -BETTER and self._queue_grows(value, used, now_ms):
            verdict = Effect.GROWS
        return replace(self, after=value, verdict=verdict)

    def _queue_grows(self, value: float, used: Amount, now_ms: int) -> bool:
        """Whether work arrives faster than the new CPU limit can serve it. If not, something else slowed down."""
        all_used = used.cpu >= ALL * (self.target.cpu_limit or 0)
        later_ms = value - self.before if self.metric == "latency_ms" else 0.0
        return all_used and later_ms >= QUEUES * (now_ms - self.asked_ms)


@dataclass(frozen=True, kw_only=True)
class Episode:
    """The scalings of one episode so far. It survives restarts."""

    episode_id: str
    steps: tuple[Step, ...] = ()
    given_up: bool = False
    """Whether scaling has stopped for this episode."""
    undo: str | None = None
    """The action that undoes the scalings that did not help."""
    undone: bool = False
    tries: int = 0
    waits_since: int | None = None
    """When the workload began to wait for room, UTC epoch ms. Only a scaling that comes into force clears it."""

    def priority(self, own: int, now_ms: int) -> int:
        """The priority of the next action: the workload's own, raised by the time it has waited."""
        waited_s = 0 if self.waits_since is None else (now_ms - self.waits_since) / 1000
        return min(PRIORITY_MAX, own + max(0, int(waited_s / AGEING_S)))

    @property
    def ineffective(self) -> tuple[Step, ...]:
        """The scalings that did not help."""
        return tuple(step for step in self.steps if step.verdict is Effect.DID_NOT)

    @property
    def to_undo(self) -> bool:
        """Whether an undo is due."""
        left = self.given_up and bool(self.ineffective) and not self.undone
        return left and self.undo is None and self.tries < UNDO_TRIES_MAX

    @property
    def empty(self) -> bool:
        """Whether nothing was done yet."""
        return not self.steps and not self.given_up and self.waits_since is None

    def judged(self, event: PerfEvent, now_ms: int) -> tuple[Self, Step | None]:
        """Judge the newest step in force, if the event has its metric. Returns the new episode and that step."""
        measured = {one.metric: one.value for one in event.indicators}
        at = max((number for number, one in enumerate(self.steps) if one.in_force), default=None)
        if at is None or self.steps[at].verdict is not None or self.steps[at].metric not in measured:
            return self, None
        before = self.steps[at]
        step = before.judged(measured[before.metric], event.usage or before.used, now_ms)
        return replace(self, steps=(*self.steps[:at], step, *self.steps[at + 1 :])), step

    def begun(self, event: PerfEvent, action: ScalingAction) -> Self:
        """A copy with a step for a requested scaling. Unchanged if the event names no degraded metric."""
        if not event.indicators:
            return self
        worst = event.indicators[0]
        step = Step(
            action_id=action.action_id,
            event_id=event.event_id,
            metric=worst.metric,
            before=worst.value,
            used=event.usage or Amount(),
            asked_ms=action.ts or 0,
            came_from=action.replaced,
            target=action.target,
        )
        return self._with(step)

    def _with(self, step: Step) -> Self:
        """A copy with this step added. Steps that never came into force are dropped."""
        kept = tuple(one for one in self.steps if one.in_force)
        return replace(self, steps=(*kept, step)[-STEPS_MAX:])

    def instead(self, action_id: str, part: ScalingAction) -> Self:
        """A copy in which another action replaces a refused one."""
        steps = tuple(one.done_by(part) if one.action_id == action_id else one for one in self.steps)
        return replace(self, steps=steps)

    def waits(self, rest: ScalingAction, now_ms: int) -> Self:
        """A copy with an action that waits for room to complete the last step."""
        if self.waits_since is None:
            return replace(self, waits_since=now_ms).waits(rest, now_ms)
        if not self.steps:
            return self
        last = self.steps[-1]
        before = last.before if last.after is None else last.after
        return self._with(replace(last.done_by(rest), in_force=False, before=before, after=None, verdict=None))

    def ended(self, action_id: str, *, target: Limits | None) -> Self:
        """A copy after an action has ended. `target` holds the limits that came into force; None: none did."""
        if action_id == self.undo:
            return replace(self, undo=None, undone=target is not None, tries=self.tries + 1)
        if target is None:
            return replace(self, steps=tuple(one for one in self.steps if one.action_id != action_id))
        steps = (
            replace(one, in_force=True, target=target) if one.action_id == action_id else one for one in self.steps
        )
        return replace(self, steps=tuple(steps), waits_since=None)

    def given_back(self, current: Limits, least: Limits) -> Limits:
        """The current limits minus the raises that did not help. Only lowered limits, never below `least`."""
        helped = max((at for at, step in enumerate(self.steps) if step.verdict is Effect.HELPED), default=-1)
        useless = (*self.ineffective, *(step for step in self.steps[helped + 1 :] if step.verdict is Effect.GROWS))
        return lowered(current, {name: sum(step.added(name) for step in useless) for name in SCALED}, least)
