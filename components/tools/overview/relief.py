"""What was done for a degraded workload, and whether it helped."""

from dataclasses import dataclass, replace

from components.tools.overview.codes import refusal_in
from components.tools.overview.decisions import changed, for_whom, result_of
from components.tools.overview.instant import is_instant
from schemas.enums import ActionOutcome, CauseType, Reason
from schemas.limits import Limits
from schemas.performance import PerfDegraded, PerfEffect
from schemas.scaling import Cause, ScalingAction, ScalingStatus


@dataclass(frozen=True)
class Relief:
    """All scalings of one degradation taken together, or the last one that had another cause."""

    episode_id: str | None = None
    action_id: str | None = None
    """The last of them."""
    before: Limits | None = None
    """What was in force before the first."""
    target: Limits | None = None
    after: Limits | None = None
    """The limits after the last completed one; None: none was completed."""
    outcome: ActionOutcome | None = None
    """How the last one ended; None: it has not, or there was none."""
    reason: Reason | None = None
    """Why the last one that ended was not completed."""
    effect: PerfEffect | None = None
    cause: Cause | None = None

    @property
    def change(self) -> str:
        """What was changed; empty: nothing."""
        return for_whom(changed(self.before, self.after, self.target), self.cause)

    @property
    def result(self) -> str:
        """Whether it helped; empty: not known (yet)."""
        return result_of(self.effect)


def relieved(
    known: Relief, message: PerfDegraded | PerfEffect | ScalingAction | ScalingStatus, in_force: Limits | None
) -> Relief:
    """What is known after one more message; `in_force` are the workload's limits at this moment."""
    match message:
        case ScalingAction() | ScalingStatus() if message.cause.preallocation:
            return known  # it answers no degradation, and must not hide the scaling that did
        case ScalingStatus() if is_instant(message):
            limits = (message.cause.instant_from, message.target, message.actual)
            return Relief(known.episode_id, message.action_id, *limits, message.outcome, cause=message.cause)
        case PerfDegraded() if message.episode_id != known.episode_id:
            return Relief(message.episode_id)
        case ScalingAction(dry_run=False) if message.action_id != known.action_id:
            if not all(one is None or one.type is CauseType.PERF for one in (known.cause, message.cause)):
                known = Relief(known.episode_id)
            target = _most(known.target, message.target)
            before = known.before or message.current or in_force
            known = replace(known, action_id=message.action_id, cause=message.cause)
            return replace(known, before=before, target=target, outcome=None)
        case ScalingStatus(dry_run=False) if message.final and message.cause.type is not CauseType.RECONCILE:
            if message.action_id != known.action_id:  # it began before we listened
                known = Relief(known.episode_id, message.action_id, target=message.desired, cause=message.cause)
            after = message.actual if message.outcome is ActionOutcome.COMPLETED else known.after
            return replace(known, after=after, outcome=message.outcome, reason=refusal_in(message).root_reason)
        case PerfEffect() if message.episode_id == known.episode_id:
            return replace(known, effect=message)
    return known


def _most(earlier: Limits | None, target: Limits) -> Limits:
    """The highest target of each limit. After a refusal, PolicyManager asks for a part of the first one."""
    return target if earlier is None else earlier.merged(target.at_least(earlier))
