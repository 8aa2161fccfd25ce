"""Puts a decision into words: what was changed, for whom and why, what would be changed, and whether it helped."""

from typing import Final

from components.views.words.diagnoses import name_bottleneck
from components.views.words.quantities import compared, joined, lasting, measure, number
from components.wording.limits import describe, for_people
from schemas.enums import CauseType, Reason
from schemas.limits import KINDS, MEMORY, Limits
from schemas.messages.allocation import WorkloadDemand
from schemas.messages.diagnosis import Detail
from schemas.messages.performance import PerfEffect, PerfOutcome, PerfState
from schemas.messages.scaling import Cause, ScalingAction, ScalingStatus

BY_PEOPLE: Final = (CauseType.CLI, CauseType.EXTERNAL)
_USUAL_MOTIVE: Final = {
    CauseType.PERF: "it was late or near its limit",
    CauseType.RECONCILE: "its desired limits had to be applied again",
    CauseType.RESTORE: "a raise had to go back",
    CauseType.LEND: "unused capacity was handed on",
    CauseType.RETURN: "a loan ended",
    CauseType.MODE: "a vehicle mode began or ended",
    CauseType.STARTUP_BOOST: "its start began or ended",
    CauseType.ANNOUNCEMENT: "an announced peak began or ended",
}


def changed(before: Limits | None, after: Limits | None, target: Limits | None) -> str:
    """Say how the requested limits changed, such as "CPU 0.5 → 1" or "CPU 1 → 1.8 of 2 asked".

    The text is empty if nothing was changed.
    """
    if target is None:
        return ""
    parts = []
    for name, wanted in target.by_name.items():
        old_value = getattr(before, name, None)
        new_value = getattr(after, name, None)
        if new_value is None or old_value == new_value:
            continue
        kind = KINDS[name]
        shortfall = f" of {kind.plain(wanted)} asked" if kind.part and new_value < wanted else ""
        origin = kind.plain(old_value) if old_value else ""
        parts.append(joined(kind.noun, origin, f"→ {kind.plain(new_value)}{shortfall}"))
    return ", ".join(parts)


def for_whom(change: str, cause: Cause | None) -> str:
    """Add to a change what it is for: "CPU 1.6 → 1, for camera", or "CPU 0.1 → 0.4 (preallocation)"."""
    if not change or cause is None:
        return change
    if cause.preallocation:
        change += " (preallocation)"
    return f"{change}, for {cause.for_workload}" if cause.for_workload else change


def for_how_long(action: ScalingAction | ScalingStatus) -> str:
    """Return a text such as "for 10 min". It is empty if the action has no duration."""
    return f"for {lasting(action.for_s * 1000)}" if action.for_s else ""


def name_of_cause(cause: Cause) -> str:
    """Name the type of a cause for people. On the wire, preallocation is a RESTORE and borrowing is a LEND."""
    if cause.instant_from is not None:
        return "INSTANT"
    if cause.type is CauseType.LEND:
        return "LENDING" if cause.for_workload else "BORROWING"
    return "PREALLOCATION" if cause.preallocation else cause.type


def why_of(cause: Cause | None) -> str:
    """Say why an action was asked for. The text is empty if its sender did not say."""
    return for_people(cause.message or "") if cause else ""


def usual_motive(cause: Cause) -> str:
    """Say why an automatic action of this type is asked for. It stands in if the sender gave no reason."""
    if cause.instant_from is not None or cause.preallocation:
        return ""  # the words for the change itself name these two
    return _USUAL_MOTIVE.get(cause.type, "")


def root_reason(end: ScalingStatus | PerfOutcome | PerfState) -> Reason | None:
    """Return the reason to show. It is the node's shortage if a COOLDOWN or an EXPIRED came from that."""
    return end.shortage or end.reason


def _message_of(end: ScalingStatus | PerfOutcome | PerfState) -> str:
    return (end.outcome_message or "") if isinstance(end, PerfState) else end.message


def refusal_of(end: ScalingStatus | PerfOutcome | PerfState) -> str:
    """Return the reason of an action or an event, with its numbers."""
    is_at_maximum = isinstance(end, PerfOutcome) and end.reason is Reason.AT_MAXIMUM
    diagnoses = end.diagnoses if isinstance(end, PerfOutcome) else None
    if is_at_maximum and diagnoses and diagnoses[0].detail == Detail.BORROWING_STOPPED:
        # The wire has no better reason for a job that is held at its baseline.
        return name_bottleneck(diagnoses[0])
    return for_people(joined(end.reason, _message_of(end)))


def is_observed(action: ScalingAction | ScalingStatus) -> bool:
    """Return whether it is an automatic decision that is only shown. A person's dry run is a question instead."""
    return action.dry_run and action.cause.type not in BY_PEOPLE


def would(before: Limits | None, target: Limits, cause: Cause) -> str:
    """Describe a decision that is only observed: "would raise CPU 0.2 → 0.4, because …"."""
    change = for_whom(changed(before, target, target) or describe(target), cause)
    because = f", because {why_of(cause)}" if cause.message else ""
    return f"would {_verb_of(before, target, cause)} {change}{because}"


def _verb_of(before: Limits | None, target: Limits, cause: Cause) -> str:
    """Return "raise" or "lower" if all limits whose earlier value is known move that way, and else "set"."""
    known = before.numbers if before else {}
    differences = [value - known[name] for name, value in target.numbers.items() if name in known]
    rises = any(difference > 0 for difference in differences)
    falls = any(difference < 0 for difference in differences)
    if falls:
        return "set" if rises else "lower"
    # The answer to a performance event is a raise, even if the earlier limits are not known.
    return "raise" if rises or cause.type is CauseType.PERF else "set"


def proposal_of(answer: PerfOutcome | PerfState) -> str:
    """Say what an observed workload's event was answered with.

    The text is empty if the workload is not observed.
    """
    return for_people(_message_of(answer)) if answer.observed else ""


def would_meet(demand: WorkloadDemand | None) -> str:
    """Say what would be done about an observed workload's demand.

    The text is empty if the demand is met, or if the workload is not observed.
    """
    if demand is None or not demand.observe:
        return ""
    present_limits = demand.baseline.merged(demand.given)
    target = demand.demand.unlike(present_limits)
    return (
        "" if target.empty else would(present_limits, target, Cause(type=CauseType.PERF, message=demand.message))
    )


def verdict_of(effect: PerfEffect) -> str:
    """Say whether a scaling helped. Only the application's own metric can tell, because more usage is no proof."""
    if not (effect.is_app_metric or effect.oom_limit):
        return "use afterwards"
    return effect.judged.words


def result_of(effect: PerfEffect | None) -> str:
    """Say what a scaling did, such as "helped: 900 → 95 ms (threshold 300)", or what the workload uses now.

    The text is empty while there is no verdict.
    """
    if effect is None:
        return ""
    if effect.oom_limit and effect.helped:
        return f"helped: it has since used more than the {MEMORY.words(effect.oom_limit)} at which it was killed"
    if effect.oom_limit:
        return f"cannot tell after the kill at {MEMORY.words(effect.oom_limit)}"
    if not effect.is_app_metric:
        return for_people(effect.message) or f"now {measure(effect.metric, effect.after)}"
    threshold = None if effect.threshold is None else f"(threshold {number(effect.threshold)})"
    result = joined(f"{verdict_of(effect)}:", compared(effect.metric, effect.before, "→", effect.after), threshold)
    doubt = effect.doubt
    if not doubt and effect.helped and _is_worse(effect):
        doubt = "so far only its course has improved"
    return f"{result}, but {doubt}" if doubt else result


def _is_worse(effect: PerfEffect) -> bool:
    """Return whether the metric is no nearer to its threshold, as while a long queue begins to drain."""
    threshold = effect.before if effect.threshold is None else effect.threshold
    stays_above = threshold < effect.before <= effect.after
    stays_below = threshold > effect.before >= effect.after
    return stays_above or stays_below
