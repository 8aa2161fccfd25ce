"""Blocking work of the agent: it runs in the pool, and what it finds goes to whoever asked for it."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Any, Generic, TypeVar

from components.common.component import Call, Instant, Output
from schemas.node import UpdateRequest

Found = TypeVar("Found")
Take = Callable[[Found, Instant], list[Output]]
"""A function that receives a result, in the agent's turn."""


@dataclass(frozen=True)
class Work(Generic[Found]):
    """What a call runs."""

    name: str
    run: Callable[[], Found]
    """Blocks, outside of the agent's turn."""
    take: Take[Found]
    failed: Take[Exception]
    """Called after a bug in `run`."""
    request: UpdateRequest | None = None
    """The request that this work carries out, for the log."""

    def __call__(self) -> "Done[Found]":
        """Blocks."""
        return Done(self, self.run())


@dataclass(frozen=True)
class Done(Generic[Found]):
    """Work that has ended."""

    work: Work[Found]
    found: Found

    @property
    def action_id(self) -> str | None:
        """For the log."""
        return None if self.work.request is None else self.work.request.action_id


def call(
    name: str,
    run: Callable[[], Found],
    take: Take[Found],
    failed: Take[Exception],
    request: UpdateRequest | None = None,
) -> Call:
    """Work to be done in the pool."""
    return Call(name, Work(name, run, take, failed, request), request.action_id if request else None)


class Poller:
    """Runs a read repeatedly. `busy` shows callers that the previous read has not ended."""

    def __init__(self, name: str) -> None:
        self.busy = False
        self._name = name

    def poll(
        self, read: Callable[[], Found], take: Take[Found], failed: Take[Exception] = lambda _error, _now: []
    ) -> list[Output]:
        """Begin a read. After a bug in `read`, the next poll tries again."""
        self.busy = True
        return [call(self._name, read, partial(self._ended, take), partial(self._ended, failed))]

    def _ended(self, then: Take[Any], found: Any, now: Instant) -> list[Output]:
        self.busy = False
        return then(found, now)
