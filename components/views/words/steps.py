"""Puts each message into words, both as a step of a scaling and as an event for the log."""

from dataclasses import dataclass
from typing import Final, get_args

from components.views.words.decisions import (
    BY_PEOPLE,
    for_how_long,
    for_whom,
    is_observed,
    proposal_of,
    result_of,
    root_reason,
    usual_motive,
    verdict_of,
    why_of,
    would,
)
from components.views.words.events import LEVEL_OF_OUTCOME, LEVEL_OF_PRESENCE, LEVEL_OF_STATE, Event, Level
from components.views.words.instant import as_status, describe_instant, only_records
from components.views.words.quantities import explain_indicators, joined, listed, within
from components.views.words.reasons import explain_reason
from components.wording.limits import describe, describe_actual, describe_amount, for_people
from schemas.codec import Cleared, Decoded
from schemas.enums import (
    ActionOutcome,
    CauseType,
    DesiredOperation,
    EventOutcome,
    OnShortage,
    Phase,
    Reason,
    SyncState,
    UpdateResult,
    Verdict,
)
from schemas.limits import Limits
from schemas.message import Message
from schemas.messages.instant import InstantChange
from schemas.messages.metrics import Strain
from schemas.messages.node import UpdateReply, UpdateRequest
from schemas.messages.operations import ComponentStatus, DeadLetter, Notice
from schemas.messages.performance import (
    Ending,
    PerfDegraded,
    PerfEffect,
    PerfOutcome,
    PerfRecovered,
    RaiseVerdict,
)
from schemas.messages.resources import (
    ActualReply,
    ActualReport,
    DesiredReply,
    DesiredRequest,
    Reconcile,
    ResourceState,
    ValidateReply,
    ValidateRequest,
)
from schemas.messages.scaling import Cause, ScalingAction, ScalingControl, ScalingStatus, VehicleMode
from schemas.topics import Role, topic_of

type _Words = tuple[str, str, Level]
"""The title, text and level of a step."""

_Performance = PerfDegraded | PerfRecovered | PerfOutcome | PerfEffect
_Action = ScalingAction | ScalingStatus | Reconcile
_Admission = ValidateRequest | ValidateReply | DesiredRequest | DesiredReply
_Update = UpdateRequest | UpdateReply | ActualReport | ActualReply | ResourceState
ChainMessage = _Performance | _Action | _Admission | _Update | InstantChange
CHAIN: Final[tuple[type[Message], ...]] = get_args(ChainMessage)
"""The messages that a time line is folded from: subscribe to these."""

TEXT_MAX: Final = 400

LEVEL_OF_VERDICT: Final = {Verdict.SYNCHRONIZED: Level.GOOD, Verdict.RETRY: Level.WARN, Verdict.FAILED: Level.BAD}
_TITLE_OF_VERDICT: Final = {
    Verdict.SYNCHRONIZED: "verified",
    Verdict.RETRY: "to be tried again",
    Verdict.FAILED: "given up",
}
_TITLE_OF_STATE: Final = {
    SyncState.UNKNOWN: "no limits to enforce",
    SyncState.PENDING: "new limits pending",
    SyncState.APPLYING: "applying new limits",
    SyncState.SYNCHRONIZED: "desired limits in force",
    SyncState.DRIFT_DETECTED: "limits drifted",
    SyncState.FAILED: "desired limits not in force",
}


@dataclass(frozen=True, slots=True)
class Step:
    """One message of a scaling, in words."""

    topic: str
    """Its topic as in the registry: "node/{node}/update/reply"."""
    who: str
    """The component that publishes such messages: "node_agent"."""
    title: str
    """This says in two or three words what it is, such as "limits applied"."""
    text: str
    """These are the particulars, such as values and reasons."""
    level: Level
    mark: str
    """The ids of the message. A repeat has the same ones."""
    at_ms: float = 0.0
    """When the step was taken, UTC epoch ms. The time line sets all three times."""
    since_start_ms: float = 0.0
    since_last_ms: float = 0.0


def event_of(message: Decoded, now_ms: int) -> Event | None:
    """Return the event that a message reports, or None if it reports none."""
    match message:
        case ScalingStatus(outcome=None) | PerfOutcome(outcome=EventOutcome.NOT_REQUIRED, reason=None):
            return None
        case ScalingStatus() if only_records(message):
            return None  # the instant change has its own event
        case PerfOutcome() if message.action_id or proposal_of(message):
            return None  # the action has its own event
        case ScalingAction() | ScalingStatus() if is_observed(message) and (text := _proposed(message)):
            return Event(now_ms, Level.BUSY, "action", text[:TEXT_MAX], message.node, message.workload_id)
        case PerfEffect():
            text = result_of(message)[:TEXT_MAX]
            return Event(now_ms, level_of_effect(message), "perf", text, message.node, message.workload_id)
        case PerfDegraded() | PerfRecovered() | PerfOutcome():
            kind = "perf"
        case ScalingAction() | ScalingStatus() | InstantChange():
            kind = "action"
        case ResourceState():
            kind = "state"
        case _:
            return _event_of_system(message, now_ms)
    title, text, level = _words(message)
    line = for_people(f"{title}: {text}" if text else title)[:TEXT_MAX]
    code = getattr(message, "outcome", None) or getattr(message, "sync_state", None)
    reason = getattr(message, "reason", None)
    return Event(now_ms, level, kind, line, message.node, message.workload_id, code, reason)


def _proposed(action: ScalingAction | ScalingStatus) -> str:
    """Say what an observed action would do. The text is empty if it would be refused, or has no known target."""
    if isinstance(action, ScalingAction):
        return would(action.current, action.target, action.cause)
    if action.target and action.outcome is ActionOutcome.COMPLETED:
        return would(action.actual, action.target, action.cause)
    return ""


def _event_of_system(message: Decoded, now_ms: int) -> Event | None:
    """Return the events that belong to no scaling."""
    match message:
        case ComponentStatus():
            text = listed(f"{message.component} {message.instance} is {message.state}", message.problem)
            level = Level.BAD if message.problem else LEVEL_OF_PRESENCE[message.state]
            return Event(now_ms, level, "component", text[:TEXT_MAX])
        case ScalingControl():
            level = Level.WARN if message.paused else Level.GOOD
            text = f"automatic scaling {'paused' if message.paused else 'resumed'}"
            return Event(now_ms, level, "control", text, message.node, message.workload)
        case VehicleMode():
            return Event(now_ms, Level.BUSY, "control", f"the mode is {message.mode}")
        case Cleared(message=kind) if kind in (ScalingControl, VehicleMode):
            ends = "the mode" if kind is VehicleMode else "every pause"
            return Event(now_ms, Level.WARN, "control", f"{message.address} was deleted, which ends {ends}")
        case Notice() if message.node is not None:  # the others end a mode or a pause, which has its event above
            text = for_people(message.message)[:TEXT_MAX]
            return Event(now_ms, Level.WARN, "state", text, message.node, message.workload_id)
        case DeadLetter():
            text = f"{message.component} could not use {message.topic}: {joined(message.reason, message.message)}"
            return Event(now_ms, Level.WARN, "deadletter", text[:TEXT_MAX])
    return None


def ids_of(message: ChainMessage) -> list[tuple[str, str]]:
    """Return the ids that lead from the message to its time line, the surest first."""
    candidates: list[tuple[str, str | None]]
    match message:
        case PerfDegraded() | PerfRecovered():
            candidates = [("event", message.event_id)]
        case PerfOutcome():
            candidates = [("event", message.event_id), ("action", message.action_id)]
        case PerfEffect():
            candidates = [("action", message.action_id), ("event", message.event_id)]
        case ScalingAction() | ScalingStatus():
            # Other causes may name an event of long ago, and a dependency's raise names its caller's event.
            answers = message.cause.type is CauseType.PERF and message.cause.for_workload is None
            candidates = [("action", message.action_id), ("event", message.cause.event_id if answers else None)]
        case ValidateReply() | DesiredReply() | ActualReply():
            candidates = [("request", message.in_reply_to)]
        case UpdateReply():
            candidates = [("request", message.in_reply_to), ("action", message.action_id)]
        case ValidateRequest() | DesiredRequest() | ActualReport() | UpdateRequest():
            candidates = [("action", message.action_id), ("request", message.id)]
        case Reconcile():
            candidates = [("action", message.action_id)]
        case InstantChange() | ResourceState():
            # A state has no id. It belongs to the action that is running on its workload.
            candidates = [("instant", message.id)] if isinstance(message, InstantChange) else []
    return [(kind, value) for kind, value in candidates if value]


def step_of(message: ChainMessage) -> Step:
    """Return the message as a step."""
    title, text, level = _words(message)
    topic = topic_of(ScalingAction if isinstance(message, ScalingAction) else type(message))
    # Of the roles that may write the topic, a component is the likeliest sender.
    who: str = min(topic.writers, key=lambda role: (role in (Role.CLI, Role.ANYONE), role))
    if isinstance(message, ScalingAction) and message.source:
        who = message.source.partition("/")[0]
    again = (message.generation, message.attempt) if isinstance(message, Reconcile) else ()
    mark = " ".join(map(str, (*dict(ids_of(message)).values(), *again)))
    return Step(topic.template, who, title, for_people(text)[:TEXT_MAX], level, mark)


def _words(message: ChainMessage) -> _Words:
    reason = root_reason(message) if isinstance(message, ScalingStatus) else getattr(message, "reason", None)
    why = explain_reason(reason, getattr(message, "message", None))
    if isinstance(message, InstantChange):
        return *describe_instant(as_status(message, 0)), Level.GOOD
    if isinstance(message, _Performance):
        return _of_performance(message)
    if isinstance(message, _Action):
        return _of_action(message, why)
    if isinstance(message, _Admission):
        return _of_admission(message, why)
    return _of_update(message, why)


def _of_performance(message: _Performance) -> _Words:
    match message:
        case PerfDegraded() | PerfRecovered():
            return _of_perf_event(message)
        case PerfOutcome():
            text = explain_reason(message.reason, message.message) or _in_lower_case(message.outcome)
            return (
                "outcome reported" if message.action_id else "no scaling",
                text,
                level_of_outcome(message.outcome, message.reason),
            )
        case PerfEffect():
            text = listed(message.message, message.doubt) if message.message else result_of(message)
            return verdict_of(message), text, level_of_effect(message)


def _of_perf_event(event: PerfDegraded | PerfRecovered) -> _Words:
    strain = Strain()
    if isinstance(event, PerfDegraded) and event.strain:
        strain = event.strain
    usage = ""
    if event.usage:
        usage = f"it uses {describe_amount(within(event.usage, event.limits, strain.real_time_cpu))}"
    limits = f"its limits are {describe_actual(event.limits)}" if event.limits else ""
    kills = ""
    if strain.oom_kills:
        kills = f"{strain.oom_kills} OOM {'kills' if strain.oom_kills > 1 else 'kill'}"
    missed = [indicator for indicator in event.indicators if indicator.over]
    text = listed(kills, explain_indicators(missed or event.indicators), usage, limits)
    if isinstance(event, PerfDegraded):
        return "degraded", text, Level.WARN
    ending = event.ending or Ending.RECOVERED
    return ending.words, text, Level.GOOD if ending.in_time else Level.QUIET


def _of_action(message: _Action, why: str) -> _Words:
    match message:
        case ScalingAction():
            return "dry run requested" if message.dry_run else "action requested", _request(message), Level.BUSY
        case Reconcile() if message.instant_from is not None:
            return "instant change recorded", describe(message.desired), Level.BUSY
        case Reconcile():
            text = f"{describe(message.desired)} again ({_in_lower_case(message.cause)})"
            return "reconcile requested", text, Level.WARN
        case ScalingStatus() if message.outcome is not None:
            now = (
                f"now {describe_actual(message.actual, message.desired)}"
                if message.actual and not message.dry_run
                else ""
            )
            title = _in_lower_case(name_of_outcome(message.outcome, message.reason)) + _qualifier(message)
            return title, listed(why, now), level_of_outcome(message.outcome, message.reason, message.cause)
        case ScalingStatus():
            by = f"for {message.asked_by}" if message.asked_by and message.phase is Phase.ACCEPTED else ""
            only_repeats_limits = message.phase is Phase.CONFIRMING and message.reason is None
            return (
                str(message.phase),
                "" if only_repeats_limits else joined(why, by),
                Level.WARN if message.phase is Phase.WAITING else Level.BUSY,
            )


def _request(action: ScalingAction) -> str:
    """Say which limits an action asks for, and why."""
    cause = action.cause
    before = f"{describe(action.current.only(set(action.target.by_name)))} →" if action.current else ""
    manual = "by hand" if cause.type is CauseType.CLI else "by another program"
    change = joined(before, describe(action.target), for_how_long(action))
    if cause.type in BY_PEOPLE:
        change += f", {manual}"
    waits = f"it waits up to {action.wait_s:g} s for capacity" if action.on_shortage is OnShortage.WAIT else ""
    return listed(for_whom(change, cause), why_of(cause) or usual_motive(cause), waits)


def _in_lower_case(code: str) -> str:
    return code.lower().replace("_", " ")


def _qualifier(status: ScalingStatus) -> str:
    """Return what follows the outcome of an action that is no ordinary scaling."""
    if status.cause.instant_from is not None:
        return " (recording an instant change)"
    if status.dry_run:
        return " (dry run)"
    return " (preallocation)" if status.cause.preallocation else ""


def _of_admission(message: _Admission, why: str) -> _Words:
    match message:
        case ValidateRequest():
            wanted = "no CPU or memory" if message.wanted.empty else describe(message.wanted)
            return "capacity requested", joined(wanted, _again(message.attempt)), Level.BUSY
        case ValidateReply():
            room = f"available {describe_amount(message.available)}" if message.available else ""
            if message.allowed:
                return "capacity granted", listed(message.message, room), Level.BUSY
            return "capacity refused", explain_reason(message.reason, message.message or room), Level.WARN
        case DesiredRequest() if message.operation is DesiredOperation.ABANDON:
            return "abandon requested", _again(message.attempt), Level.BUSY
        case DesiredRequest():
            return "record requested", joined(describe(message.target), _again(message.attempt)), Level.BUSY
        case DesiredReply() if message.success:
            return "recorded", listed(describe(message.desired), _verdict(message)), Level.BUSY
        case DesiredReply():
            return "not recorded", listed(why, _verdict(message)), Level.WARN


def _verdict(reply: DesiredReply) -> str:
    """Return how the action has ended, if the reply says so."""
    return _TITLE_OF_VERDICT[reply.verdict] if reply.verdict else ""


def _of_update(message: _Update, why: str) -> _Words:
    match message:
        case UpdateRequest():
            title = "check requested" if message.dry_run else "update sent"
            return title, joined(describe(message.limits), _again(message.attempt)), Level.BUSY
        case UpdateReply() if message.dry_run:
            title = "would be applied" if message.success else "would not be applied"
            return title, listed(why, _in_force(message.actual)), Level.GOOD if message.success else Level.WARN
        case UpdateReply():
            if message.success:
                return "applied and read back", listed(why, _in_force(message.actual)), Level.GOOD
            title = "partly applied" if message.partial else "not applied"
            return title, listed(why, _in_force(message.actual)), Level.WARN
        case ActualReport() if message.result is UpdateResult.SUCCESS:
            return "reported", _in_force(message.actual), Level.BUSY
        case ActualReport():
            return "reported", listed(_in_lower_case(message.result), why, _in_force(message.actual)), Level.WARN
        case ActualReply() if message.reason is Reason.SUPERSEDED:
            return "judged", why, Level.QUIET
        case ActualReply():
            return _TITLE_OF_VERDICT[message.verdict], why, LEVEL_OF_VERDICT[message.verdict]
        case ResourceState():
            return _TITLE_OF_STATE[message.sync_state], why, LEVEL_OF_STATE[message.sync_state]


def name_of_outcome(outcome: str, reason: Reason | None) -> str:
    """Name an outcome for people. On the wire, an action that a newer one replaced is FAILED or REJECTED."""
    return "superseded" if reason is Reason.SUPERSEDED else outcome


def level_of_outcome(
    outcome: ActionOutcome | EventOutcome, reason: Reason | None, cause: Cause | None = None
) -> Level:
    """Return how grave an outcome is."""
    if reason is Reason.SUPERSEDED:  # such an action has not failed
        return Level.QUIET
    # A refused preallocation is no warning, because nobody needed that capacity.
    if cause is not None and cause.preallocation and outcome == ActionOutcome.REJECTED:
        return Level.QUIET
    return LEVEL_OF_OUTCOME[outcome]


def level_of_effect(effect: PerfEffect) -> Level:
    """Return how grave the verdict on a scaling is. A change of usage alone is neither good nor bad news."""
    if not effect.is_app_metric or effect.judged is RaiseVerdict.CANNOT_TELL:
        return Level.QUIET
    return Level.GOOD if effect.helped else Level.WARN


def _in_force(actual: Limits | None) -> str:
    return f"in force: {describe_actual(actual)}" if actual else ""


def _again(attempt: int) -> str:
    return f"(attempt {attempt})" if attempt > 1 else ""
