"""The messages that PolicyManager publishes: actions, and outcomes of events."""

from typing import TypedDict

from components.common.component import Instant
from components.common.repeater import request_id
from components.policy_manager.decision import Scale
from components.policy_manager.episode import Effect, Step
from schemas.codec import TEXT_LENGTH_MAX, BadRequest
from schemas.enums import CauseType, EventOutcome, Reason
from schemas.performance import PerfEffect, PerfEvent, PerfOutcome
from schemas.resources import ResourceState
from schemas.scaling import PRIORITY_DEFAULT, Cause, ScalingAction, ScalingStatus

Key = tuple[str, str]
"""Node and workload."""


class Stamp(TypedDict):
    """The id and timestamp of a message. They stay the same when it is repeated."""

    id: str
    ts: int


def key_of(message: PerfEvent | ScalingAction | ScalingStatus | ResourceState) -> Key:
    """The workload that a message is about."""
    return message.node, message.workload_id


def action_id_of(event_id: str) -> str:
    """The id of the action that an event leads to: the same event, the same action."""
    return request_id(f"act-{event_id}")


def with_derived_id(action: ScalingAction, *parts: object) -> ScalingAction:
    """A copy of the action with a new id, derived from the old one."""
    action_id = request_id(action.action_id, *parts)
    return action.model_copy(update={"id": action_id, "action_id": action_id})


def scaling_action(
    key: Key, event_id: str, cause: CauseType, scale: Scale, now: Instant, priority: int = PRIORITY_DEFAULT
) -> ScalingAction:
    """The action for an event."""
    action_id = action_id_of(event_id)
    return ScalingAction(
        id=action_id,
        ts=now.epoch_ms,
        action_id=action_id,
        node=key[0],
        workload_id=key[1],
        current=scale.current,
        target=scale.target,
        base_generation=scale.base_generation,
        priority=priority if priority != PRIORITY_DEFAULT else None,
        cause=Cause(type=cause, event_id=event_id),
    )


def outcome_of(
    event: PerfEvent | BadRequest, outcome: EventOutcome, reason: Reason | None, text: str, stamp: Stamp
) -> PerfOutcome:
    """The outcome of an event that needs no action, or could not be read or decided."""
    result = {"outcome": outcome, "reason": reason, "message": text[:TEXT_LENGTH_MAX], "wire": event.wire}
    return PerfOutcome.model_validate({**identity_of(event), **stamp, **result})


def identity_of(event: PerfEvent | BadRequest) -> dict[str, str]:
    """The fields that identify an event and its workload, even if the event cannot be read."""
    fields = event.identity if isinstance(event, BadRequest) else vars(event)
    return {name: fields[name] for name in PerfEvent.identity}


def effect(event: PerfEvent, step: Step, stamp: Stamp) -> PerfEffect:
    """Whether a scaling helped, as shown by a later event of its episode."""
    undecided = "; it uses all of it, and its queue still grows: not counted" * (step.verdict is Effect.GROWS)
    return PerfEffect(
        event_id=step.event_id,
        episode_id=event.episode_id,
        action_id=step.action_id,
        node=event.node,
        workload_id=event.workload_id,
        metric=step.metric,
        before=step.before,
        after=step.after or 0.0,
        helped=step.verdict is Effect.HELPED,
        message=f"{step}{undecided}",
        **stamp,
    )
