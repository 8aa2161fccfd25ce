"""Says in one sentence how a scaling ended, or what was decided. `history` and the page both show it."""

from components.history.outcomes import Outcome
from components.views.state.actions import Action
from components.views.words.decisions import BY_PEOPLE, for_whom, refusal_of, result_of, usual_motive
from components.views.words.quantities import joined, listed
from components.views.words.reasons import explain_reason, explain_stored_reason
from components.wording.limits import describe
from schemas.enums import ActionOutcome, EventOutcome, Reason
from schemas.messages.performance import PerfOutcome
from schemas.messages.scaling import ScalingStatus


def sentence_of(outcome: Outcome) -> str:
    """Return a sentence such as "raised CPU 0.2 → 0.4: it was throttled; helped: 450 → 20 ms"."""
    if outcome.observed:
        opening = "only observed"
        particulars = _of_observed(outcome)
    elif outcome.action is None:
        opening = "gave up" if outcome.end.reason is Reason.NO_EFFECT else "not scaled"
        particulars = listed(_obstacle(outcome.end), result_of(outcome.effect))
    else:
        opening = joined(_deed(outcome.action), _requester(outcome.action.status))
        particulars = _of_scaling(outcome, outcome.action)
    if outcome.times > 1:
        opening += f" ({outcome.times} ×)"
    return f"{opening}: {particulars}" if particulars else opening


def _of_observed(outcome: Outcome) -> str:
    if outcome.end.outcome == EventOutcome.REJECTED:
        return listed(outcome.why, f"but {_obstacle(outcome.end)}")
    return outcome.why


def _of_scaling(outcome: Outcome, action: Action) -> str:
    """Return why a scaling was asked for, what stood in its way, and whether it helped."""
    motive = outcome.why or usual_motive(action.status.cause)
    obstacle = _obstacle(action.status)
    if action.completed:
        return listed(motive, obstacle, result_of(outcome.effect), outcome.warning)
    if action.status.outcome is ActionOutcome.INCONSISTENT:
        obstacle = listed(obstacle, "it may have other limits than desired")
    partial_change = f"it changed {action.change}" if action.change else ""
    asked_because = f"asked because {motive}" if motive else ""
    return listed(obstacle, partial_change, asked_because, result_of(outcome.effect), outcome.warning)


def _deed(action: Action) -> str:
    """Return what an action did, or did not do: "raised CPU 0.2 → 0.4", "refused 64 CPU"."""
    status = action.status
    if action.completed and not action.change:
        return for_whom(f"kept {describe(action.after)}", status.cause)
    if action.completed:
        manner = "" if status.cause.instant_from is None else "instantly"
        return joined(manner, _direction(action), action.change)
    target = "its limits" if action.target.empty else describe(action.target)
    target = for_whom(target, status.cause)
    if status.dry_run:
        verb = "set" if status.outcome is ActionOutcome.COMPLETED else "not set"
        return f"a dry run would {verb} {target}"
    if status.reason is Reason.SUPERSEDED:
        return f"did not set {target}"
    if status.outcome is ActionOutcome.REJECTED:
        return f"refused to set {target}"
    return f"failed to set {target}"


def _direction(action: Action) -> str:
    """Return "raised" or "lowered" if all changed limits are known to have moved that way, and else "set"."""
    before = action.before.numbers
    after = action.after.numbers
    changed = [name for name in after if after[name] != before.get(name)]
    if not changed or any(name not in before for name in changed):
        return "set"
    if all(after[name] > before[name] for name in changed):
        return "raised"
    if all(after[name] < before[name] for name in changed):
        return "lowered"
    return "set"


def _requester(status: ScalingStatus) -> str:
    if status.cause.type not in BY_PEOPLE:
        return ""
    return f"at the request of {status.asked_by}" if status.asked_by else "on request"


def _obstacle(end: ScalingStatus | PerfOutcome) -> str:
    if end.shortage is not None:
        # A cooldown or a wait that ran out only follows from the node's shortage.
        return explain_reason(end.shortage, end.message)
    return explain_stored_reason(refusal_of(end))
