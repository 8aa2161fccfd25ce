"""The bodies of those entries of the history that are no message and no episode."""

from typing import Self

from pydantic import BaseModel
from pydantic_core import to_json

from components.tools.overview.actions import Action
from schemas.limits import Limits
from schemas.scaling import ScalingStatus


class Scaling(BaseModel):
    """An action or an instant change that has ended."""

    current: Limits | None = None
    """The limits that it found; None: they are not known."""
    target: Limits
    final: ScalingStatus

    @classmethod
    def of(cls, action: Action) -> Self:
        """What is stored of an action."""
        current = None if action.before.empty else action.before
        return cls(current=current, target=action.target, final=action.status)

    @classmethod
    def action(cls, at_ms: int, body: str) -> Action:
        """The action in an entry. Raises ValueError."""
        one = cls.model_validate_json(body)
        return Action(one.final, one.target, one.current or Limits(), at_ms, at_ms)


class Remark(BaseModel):
    """A silence, or a notice. One without a workload is about its node, and one without a node about all."""

    node: str | None = None
    workload_id: str | None = None
    message: str

    def id_at(self, at_ms: int) -> str:
        """Its id, from the time at which its author made it."""
        return f"{self.node or ''}/{self.workload_id or ''}/{at_ms}/{self.message}"


def text_of(body: object) -> str:
    """A body as it is stored."""
    return to_json(body, exclude_none=True).decode()
