"""What to request when a node lacks room: the free part now, and the rest when room appears. Pure."""

from collections.abc import Mapping
from typing import Any, Final

from components.common.repeater import request_id
from components.policy_manager.messages import action_id_of
from schemas.enums import ActionOutcome, CauseType, OnShortage, Reason
from schemas.limits import SHORTAGES, Amount, Limits, rooms
from schemas.resources import NodeCapacity
from schemas.scaling import ScalingAction, ScalingStatus
from schemas.wording import compared

NO_ROOM: Final = frozenset({*SHORTAGES, Reason.INFEASIBLE})
WORTHWHILE: Final = 1.1
"""Less than a tenth more is not worth a scaling."""
WAIT_S: Final = 60.0
"""How long the rest waits for room; while the degradation lasts, the next event asks again."""
MAKES_ROOM: Final = {"on_shortage": OnShortage.WAIT, "wait_s": 3.0, "keeps_room": True}
"""The fields of an action for which others make room. After `wait_s`, only the free room is requested."""


def is_first(action: ScalingAction) -> bool:
    """Whether an action is the one that was decided, and follows no refused one."""
    return action.action_id == action_id_of(action.cause.event_id or "")


def is_rest(action: ScalingAction) -> bool:
    """Whether an action waits for what was left over; its event has its outcome already."""
    return action.on_shortage is OnShortage.WAIT and not action.keeps_room


def part_of(action: ScalingAction, status: ScalingStatus, capacity: NodeCapacity | None) -> ScalingAction | None:
    """A replacement action that requests only the available room; None: not worth it, or the room is unknown."""
    if not _lacked(action, status) or capacity is None or action.current is None:
        return None
    free, before = rooms(capacity.available), action.current.numbers
    wanted = {
        name: min(value, before[name] + free.get(name, value))  # weight takes no room
        for name, value in action.target.numbers.items()
        if name in before
    }
    return _following(action, "part", wanted)


def as_far_as_free(target: Limits, current: Limits, capacity: NodeCapacity | None) -> Limits:
    """The target, with each raise cut to the room that is free. It stays whole if that room is not worth it."""
    free, before = rooms(capacity.available) if capacity else {}, current.numbers
    reach = {name: before[name] + more for name, more in free.items() if name in before}
    return target.at_most(
        Limits(**{name: most for name, most in reach.items() if most >= before[name] * WORTHWHILE})
    )


def lent_for(action: ScalingAction, still: Amount) -> ScalingAction | None:
    """The action that takes the room as soon as lenders have freed it. `still` is missing even then.

    None: that would not be worth it.
    """
    lacks = rooms(still)
    wanted = {name: value - lacks.get(name, 0) for name, value in action.target.numbers.items()}
    return _following(action, "lent", wanted, **MAKES_ROOM)


def rest_of(
    action: ScalingAction, status: ScalingStatus, wanted: Limits, capacity: NodeCapacity | None
) -> ScalingAction | None:
    """The action that waits for the rest of `wanted`; None: nothing is missing, or the rest can never fit."""
    partly = not is_first(action) and status.outcome is ActionOutcome.COMPLETED
    short = partly or _lacked(action, status)
    if capacity is None or action.cause.type is not CauseType.PERF or is_rest(action) or not short:
        return None
    most = rooms(capacity.total.less(capacity.reserved))
    possible = {name: min(value, most.get(name, value)) for name, value in wanted.numbers.items()}
    waiting: dict[str, Any] = {"on_shortage": OnShortage.WAIT, "wait_s": WAIT_S}
    if partly:
        got = (action.current or Limits()).merged(action.target)
        waiting |= {"current": got, "base_generation": status.generation}
    return _following(action, "rest", possible, **waiting)


def how_much(action: ScalingAction, wanted: Limits, why: str) -> str:
    """A text that compares a replacement action's target with the limits first wanted."""
    whose = "with room that others lend" if action.keeps_room else "what there is"
    return f"{whose}: {compared(action.target, 'of', wanted)}{f' ({why})' if why else ''}"


def _lacked(action: ScalingAction, status: ScalingStatus) -> bool:
    """Whether the action found no room, or the room that others should free did not come."""
    in_vain = action.keeps_room and status.reason is Reason.EXPIRED
    return in_vain or (is_first(action) and status.reason in NO_ROOM)


def _following(
    action: ScalingAction, suffix: str, wanted: Mapping[str, int], **changes: Any
) -> ScalingAction | None:
    """The action after a refused one, with those limits that are worth it; None: none is."""
    current: Limits = changes.get("current") or action.current or Limits()
    target = {name: value for name, value in wanted.items() if value >= (getattr(current, name) or 0) * WORTHWHILE}
    if not target:
        return None
    action_id = request_id(action_id_of(action.cause.event_id or ""), suffix)
    anew = {"id": action_id, "action_id": action_id, "target": Limits.model_validate(target)}
    return action.model_copy(update=anew | {"on_shortage": OnShortage.REJECT, "keeps_room": False} | changes)
