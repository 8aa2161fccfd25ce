"""An action as a person writes it: on the command line, in `watch`, or on the page."""

from collections.abc import Mapping
from typing import Any, Final

from pydantic import ValidationError

from schemas.enums import CauseType, OnShortage
from schemas.limits import KINDS, read_limits
from schemas.scaling import PRIORITY_MAX, Cause, ScalingAction

_NAME: Final = "letters, digits, '.', '_' and '-', at most 128"
_FIELDS: Final = {
    "node": ("node", _NAME),
    "workload": ("workload_id", _NAME),
    "dry_run": ("dry_run", "true or false"),
    "on_shortage": ("on_shortage", " or ".join(OnShortage)),
    "wait_s": ("wait_s", "seconds, at most a day"),
    "priority": ("priority", f"0 to {PRIORITY_MAX}"),
}
"""For each key that people write: the action's field, and a description of its allowed values."""
_LIMITS: Final = {kind.option: (name, kind.write) for name, kind in KINDS.items()}
_WRITE: Final = {field: f"{key}: write {how}" for key, (field, how) in {**_FIELDS, **_LIMITS}.items()}


def action_of(written: Mapping[str, Any], action_id: str, cause: CauseType) -> ScalingAction:
    """The action that somebody wrote: "node", "workload", and "cpu": "500m" or another limit.

    Values that are None or empty are ignored. Raises ValueError that says what to write.
    """
    asked = {key: value for key, value in written.items() if value is not None and str(value).strip()}
    if unknown := asked.keys() - _FIELDS.keys() - _LIMITS.keys():
        raise ValueError(f"nothing is called {', '.join(sorted(unknown))}")
    texts = {name: str(asked[key]).strip() for key, (name, _) in _LIMITS.items() if key in asked}
    if not texts:
        raise ValueError(f"say what to change: {', '.join(_LIMITS)}")
    fields = {"node": "", "workload_id": "", **{_FIELDS[key][0]: asked[key] for key in _FIELDS if key in asked}}
    try:
        return ScalingAction(action_id=action_id, target=read_limits(texts), cause=Cause(type=cause), **fields)
    except ValidationError as error:
        mistakes = ((_WRITE.get(str(one["loc"][-1]), one["msg"]), one["input"]) for one in error.errors())
        raise ValueError("; ".join(f"{write}, not {said!r}" for write, said in mistakes)) from error
