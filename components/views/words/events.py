"""Defines the events of the live views, and how grave each state and outcome is."""

from dataclasses import dataclass
from enum import StrEnum
from typing import Final

from schemas.enums import ActionOutcome, ConnectionState, EventOutcome, Reason, SyncState


class Level(StrEnum):
    """How grave something is. Each level has a colour and a sign."""

    GOOD = "good"
    BUSY = "busy"
    WARN = "warn"
    BAD = "bad"
    QUIET = "quiet"


GRAVEST_FIRST: Final = (Level.BAD, Level.WARN, Level.BUSY, Level.GOOD, Level.QUIET)


@dataclass(frozen=True)
class Event:
    """An event is one line of a live view. Its time is when its message arrived, in UTC epoch ms of our clock."""

    at_ms: int
    level: Level
    kind: str
    """This is the family of its topic: perf, action, state, component, control or deadletter."""
    text: str
    node: str | None = None
    workload: str | None = None
    code: str | None = None
    """This is the outcome of an action or of a performance event, or the state of a workload's limits."""
    reason: Reason | None = None


LEVEL_OF_STATE: Final = {
    SyncState.UNKNOWN: Level.QUIET,
    SyncState.PENDING: Level.BUSY,
    SyncState.APPLYING: Level.BUSY,
    SyncState.SYNCHRONIZED: Level.GOOD,
    SyncState.DRIFT_DETECTED: Level.WARN,
    SyncState.FAILED: Level.BAD,
}
LEVEL_OF_OUTCOME: Final = {
    ActionOutcome.COMPLETED: Level.GOOD,
    ActionOutcome.REJECTED: Level.WARN,
    ActionOutcome.FAILED: Level.BAD,
    ActionOutcome.INCONSISTENT: Level.BAD,
    EventOutcome.NOT_REQUIRED: Level.QUIET,
}
LEVEL_OF_PRESENCE: Final = {
    ConnectionState.READY: Level.GOOD,
    ConnectionState.INIT: Level.BUSY,
    ConnectionState.DISCONNECTED: Level.WARN,
    ConnectionState.LOST: Level.BAD,
}
