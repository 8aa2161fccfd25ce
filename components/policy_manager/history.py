"""What is remembered of one workload: when its last action ended, and which limits it had before. Pure."""

from dataclasses import dataclass, replace
from typing import Final, Self

from components.common.component import Instant
from components.common.settings import PolicySettings
from components.policy_manager.decision import WEIGHTS
from components.policy_manager.episode import Episode
from components.policy_manager.restoring import Restoring
from schemas.enums import ActionOutcome, CauseType
from schemas.limits import ROOMS, Limits, mismatches
from schemas.performance import PerfEvent, PerfRecovered
from schemas.scaling import ScalingAction

WEIGHT_AFTER_S: Final = 60.0
"""The default of `restore_after_s` for a raised weight."""

RETRY_MS: Final = 10_000
"""The delay before a failed return from temporary limits is tried again."""

IN_FORCE: Final = frozenset({ActionOutcome.COMPLETED, ActionOutcome.INCONSISTENT})
"""Outcomes that leave new limits, or some of them, in force."""
_NONE: Final = Limits()
_NO_STEPS: Final = Restoring()


@dataclass(frozen=True, kw_only=True)
class Override:
    """Limits that a start-up boost or a mode changed for a while. They never become the baseline."""

    before: Limits = _NONE
    """The values that the limits return to."""
    given: Limits = _NONE
    """The values of the boost or the mode, once they are in force."""

    def intact(self, present: Limits) -> Limits:
        """The part of `before` whose limits still have the given value. The others were scaled since."""
        given = self.given.by_name
        return self.before.only({name for name, value in given.items() if value == getattr(present, name)})


@dataclass(frozen=True, kw_only=True)
class Boost(Override):
    """More CPU for one start of a container."""

    run: str
    """The id of the start."""
    created_with: Limits | None = None
    """The limits that the container was created with. `before` is void if it is re-created with others."""
    since: int
    for_ms: int
    """`since` and `for_ms` use the wall clock. A clock set back to before `since` ends the period."""

    def over(self, now: Instant) -> bool:
        """Whether the period is over."""
        return not 0 <= now.epoch_ms - self.since < self.for_ms

    def ended(self, now: Instant, again_ms: int = 0) -> Self:
        """A copy that ends now, or after `again_ms`."""
        return replace(self, since=now.epoch_ms, for_ms=again_ms)


@dataclass(frozen=True)
class History:
    """What is remembered of one workload. It survives restarts."""

    ended: Instant | None = None
    """When its last action ended; the cooldown begins there."""
    baseline: Limits | None = None
    """Its limits before the first scaling."""
    recovered: Instant | None = None
    """When the wait for the next step back to the baseline began; None: no step is pending."""
    recovered_event: str = ""
    """The id of the event that reported the recovery. Cleared when the workload degrades again."""
    last_target: Limits | None = None
    """The limits that the last policy action brought into force; None: the action failed."""
    episode: Episode | None = None
    """The scalings of the current episode, if there were any."""
    restoring: Restoring = _NO_STEPS
    """The progress of the return to the baseline."""
    before_mode: Limits | None = None
    by_mode: Limits | None = None
    """The property `mode` reads both fields. None: no mode changed a limit."""
    temporary: Boost | None = None
    """The workload's start-up boost, if it has one."""

    @property
    def mode(self) -> Override:
        """The limits that modes of the vehicle changed."""
        return Override(before=self.before_mode or _NONE, given=self.by_mode or _NONE)

    def with_mode(self, before: Limits = _NONE, given: Limits = _NONE) -> "History":
        """A copy with another `mode`."""
        changed = not before.empty
        return replace(self, before_mode=before if changed else None, by_mode=given if changed else None)

    def cooldown_left(self, cooldown_s: float, sampled: Limits | None, now: Instant) -> float:
        """The seconds of cooldown left; 0 once samples show the limits that the last action set."""
        target = self.last_target
        if self.ended is None or (target and sampled and not mismatches(target.only(sampled.by_name), sampled)):
            return 0.0
        return max(0.0, cooldown_s - (now.monotonic - self.ended.monotonic))

    def episode_of(self, event: PerfEvent) -> Episode:
        """What was done so far in the episode of an event."""
        if self.episode is not None and self.episode.episode_id == event.episode_id:
            return self.episode
        return Episode(episode_id=event.episode_id)

    def before_last_step(self, policy: PolicySettings, now: Instant) -> Limits | None:
        """The limits before the last step back to the baseline; None: no step is recent enough to blame."""
        wait_s = max(self.restoring.wait_s(self.returns_after(policy) or 0.0), policy.cooldown_s)
        soon = self.ended is not None and now.monotonic - self.ended.monotonic < wait_s
        return self.restoring.took if soon else None

    def after_event(self, event: PerfEvent, episode: Episode, now: Instant, policy: PolicySettings) -> "History":
        """A copy after an event. A recovery begins the wait for a step back; a degradation ends it."""
        if isinstance(event, PerfRecovered):
            over = replace(self, episode=None, temporary=self.temporary and self.temporary.ended(now))
            if self.returns_after(policy) is None or self.baseline is None:
                return over.settled()
            return over.after_recovery(event.event_id, now)
        blamed = self.before_last_step(policy, now) is not None
        restoring = self.restoring.degraded(event, policy, blamed=blamed)
        return replace(self.settled(), episode=None if episode.empty else episode, restoring=restoring)

    def after_action(self, action: ScalingAction, outcome: ActionOutcome, now: Instant) -> "History":
        """A copy after an action has ended. The cooldown begins. The first scaling sets the baseline.

        Lending does neither. The return of a loan clears the episode, because its steps no longer count.
        """
        if action.cause.type in (CauseType.LEND, CauseType.RETURN):
            return replace(self, last_target=None, episode=None) if action.cause.type is CauseType.RETURN else self
        if action.cause.type is CauseType.MODE:
            changed = self._after_mode(action) if outcome in IN_FORCE else self
            return replace(changed, ended=now, last_target=action.target, episode=None)
        if action.cause.type is CauseType.STARTUP_BOOST and self.temporary is not None:
            done, back = outcome in IN_FORCE, action.target == self.temporary.before
            given = replace(self.temporary, given=action.target)
            later = self.temporary.ended(now, RETRY_MS) if back else given
            return replace(self, temporary=None if done is back else later)
        in_force = action.target if outcome in IN_FORCE else None
        ended = replace(
            self,
            ended=now,
            last_target=action.target if outcome is ActionOutcome.COMPLETED else None,
            episode=None if self.episode is None else self.episode.ended(action.action_id, target=in_force),
        )
        if self.episode is not None and self.episode.undo == action.action_id:
            return ended
        if action.cause.type is CauseType.RESTORE:
            if outcome is ActionOutcome.COMPLETED:
                return ended.after_step_back(action, now)
            return ended if in_force else self  # nothing was lowered, so no cooldown delays a raise
        if outcome in IN_FORCE and action.current is not None:
            names = {*ROOMS, *action.target.only(WEIGHTS).by_name}
            own = self._unboosted(action.current).merged(self.mode.before)
            return replace(ended, baseline=own.only(names).merged(self.baseline or Limits()))
        return ended

    def after_step_back(self, action: ScalingAction, now: Instant) -> "History":
        """A copy that waits for the next step, unless the baseline is reached or the workload degraded again."""
        arrived = self.baseline is None or within((action.current or _NONE).merged(action.target), self.baseline)
        continues = not arrived and self.recovered_event == action.cause.event_id
        then = replace(self, recovered=now) if continues else self.settled()
        restoring = replace(self.restoring, steps=self.restoring.steps + 1, took=action.replaced)
        return replace(then, baseline=None if arrived else self.baseline, restoring=restoring)

    def _after_mode(self, action: ScalingAction) -> "History":
        """A copy after a mode's action came into force. A boost of the same limit ends.

        The last step back can no longer be undone. A limit that is back at its earlier value is forgotten.
        """
        before = self._unboosted(action.replaced).merged(self.mode.before).unlike(action.target)
        lasts = self.temporary is not None and self.temporary.before.only(action.target.by_name).empty
        return replace(
            self.with_mode(before, self.mode.given.merged(action.target)),
            temporary=self.temporary if lasts else None,
            restoring=replace(self.restoring, took=None),
        )

    def _unboosted(self, limits: Limits) -> Limits:
        """These limits as they would be without a boost."""
        return limits.merged(self.temporary.before.only(limits.by_name)) if self.temporary else limits

    def in_mode(self, current: Limits, policy: PolicySettings) -> Limits:
        """The limits that the vehicle's mode calls for. Without a mode: those from before the first one.

        A limit that an earlier mode lowered rises again, within this mode's maximum. A scaled limit stays.
        """
        if policy.mode is None:
            return self.mode.before.at_most(policy.max)
        own = current if current.at_most(policy.max) == current else self._unboosted(current)
        return own.merged(self.mode.intact(own).at_least(own)).at_least(policy.min).at_most(policy.max)

    def by_hand(self, desired: Limits) -> "History":
        """A copy after a person set limits. Unchanged limits still return when a boost or a mode ends."""
        boost = self.temporary if self.temporary and not self.temporary.intact(desired).empty else None
        return History(ended=self.ended, temporary=boost).with_mode(self.mode.intact(desired), self.mode.given)

    def returns_after(self, policy: PolicySettings) -> float | None:
        """How long the workload must be healthy to return to its baseline; None: never. Weight always returns."""
        weight = self.baseline is not None and not self.baseline.only(WEIGHTS).empty
        return WEIGHT_AFTER_S if policy.restore_after_s is None and weight else policy.restore_after_s

    def step_due(self, restore_after_s: float | None, now: Instant) -> bool:
        """Whether the workload has been healthy long enough for the next step. False if the delay is None."""
        if restore_after_s is None or self.recovered is None:
            return False
        return now.monotonic - self.recovered.monotonic >= self.restoring.wait_s(restore_after_s)

    def after_recovery(self, event_id: str, now: Instant) -> "History":
        """A copy that waits from now on for its first step back to the baseline."""
        return replace(self, recovered=now, recovered_event=event_id, restoring=replace(self.restoring, steps=0))

    def settled(self) -> "History":
        """A copy without a pending return to the baseline."""
        return replace(self, recovered=None, recovered_event="")

    def forgettable(self, now: Instant, keep_s: float, *, known: bool) -> bool:
        """Whether nothing happened for `keep_s`. A known workload is kept while it has limits to return to."""
        moments = [moment for moment in (self.ended, self.recovered) if moment is not None]
        silent = all(now.monotonic - moment.monotonic >= keep_s for moment in moments)
        boosted = self.temporary is not None and (known or now.epoch_ms - self.temporary.since < keep_s * 1000)
        return silent and not boosted and not (known and (self.baseline or self.before_mode))


def within(limits: Limits, baseline: Limits) -> bool:
    """Whether no limit is above the baseline."""
    return limits.at_most(baseline) == limits


def moment(then: Instant | None, now: Instant) -> Instant | None:
    """A moment of an earlier process, on the monotonic clock of this one.

    If the wall clock was set back since, the result is at most now, never in the future.
    """
    if then is None:
        return None
    return Instant(now.monotonic - max(0, now.epoch_ms - then.epoch_ms) / 1000, then.epoch_ms)
