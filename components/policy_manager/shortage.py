"""What to request when a node lacks room: the free part now, and the rest when room appears. Pure."""

from collections.abc import Mapping
from typing import Final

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
"""How long the rest waits for room. If the degradation lasts, the next event requests it again."""
FREED_WITHIN_S: Final = 3.0
"""How long an action waits for the room that others free. After that, only the free room is requested."""


def is_first(action: ScalingAction) -> bool:
    """Whether an action is the first one for its event."""
    return action.action_id == action_id_of(action.cause.event_id or "")


def is_rest(action: ScalingAction) -> bool:
    """Whether an action waits for the rest of a target. Its event already has its outcome."""
    return action.on_shortage is OnShortage.WAIT and not action.keeps_room


def waiting(action: ScalingAction, wait_s: float, *, keeps_room: bool = False) -> ScalingAction:
    """A copy that waits for room. `keeps_room`: other actions free room for this one."""
    return action.model_copy(update={"on_shortage": OnShortage.WAIT, "wait_s": wait_s, "keeps_room": keeps_room})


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


def within_free_room(target: Limits, current: Limits, capacity: NodeCapacity | None) -> Limits:
    """The target, with each raise cut to the room that is free. A raise is not cut if too little is free."""
    free, before = rooms(capacity.available) if capacity else {}, current.numbers
    reach = {name: before[name] + more for name, more in free.items() if name in before}
    return target.at_most(_worthwhile(reach, current))


def after_lending(action: ScalingAction, missing: Amount) -> ScalingAction | None:
    """The action that takes the room that lenders free: the target minus `missing`. None: it gains too little."""
    lacks = rooms(missing)
    wanted = {name: value - lacks.get(name, 0) for name, value in action.target.numbers.items()}
    raised = _following(action, "lent", wanted)
    return raised and waiting(raised, FREED_WITHIN_S, keeps_room=True)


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
    if partly:
        got = (action.current or Limits()).merged(action.target)
        action = action.model_copy(update={"current": got, "base_generation": status.generation})
    rest = _following(action, "rest", possible)
    return rest and waiting(rest, WAIT_S)


def describe_part(action: ScalingAction, wanted: Limits, why: str) -> str:
    """A text that compares a replacement action's target with the limits first wanted."""
    whose = "with room that others lend" if action.keeps_room else "what there is"
    return f"{whose}: {compared(action.target, 'of', wanted)}{f' ({why})' if why else ''}"


def _lacked(action: ScalingAction, status: ScalingStatus) -> bool:
    """Whether the action found no room, or the room that others should free did not come."""
    expired = action.keeps_room and status.reason is Reason.EXPIRED
    return expired or (is_first(action) and status.reason in NO_ROOM)


def _worthwhile(wanted: Mapping[str, int], current: Limits) -> Limits:
    """The wanted limits that are at least a tenth above the current ones."""
    return Limits(**{name: new for name, new in wanted.items() if new >= (current.number(name) or 0) * WORTHWHILE})


def _following(action: ScalingAction, suffix: str, wanted: Mapping[str, int]) -> ScalingAction | None:
    """The action after a refused one. It does not wait for room. None: no limit would gain enough."""
    target = _worthwhile(wanted, action.current or Limits())
    action_id = request_id(action_id_of(action.cause.event_id or ""), suffix)
    fields = {"id": action_id, "action_id": action_id, "on_shortage": OnShortage.REJECT, "keeps_room": False}
    return None if target.empty else action.model_copy(update={**fields, "target": target})
