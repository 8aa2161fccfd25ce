"""What the scheduler has last decided about each limit, and how far that limit could be lowered."""

import math
from typing import Final, NamedTuple

from schemas.limit_status import Condition, Rule


class Slack(NamedTuple):
    """A limit, and the two values to which the scheduler would lower it for others."""

    in_force: int
    lowest_safe: int
    """The lowest limit that is safe now. What lies above it is an unused raise, and goes to anybody."""
    lowest_for_manual: int
    """A manual action that waits also gets CPU that is in use, and what the container lends."""


class Status(NamedTuple):
    """The condition of one limit, with the rule that has caused it and the time of that decision."""

    condition: Condition
    rule: Rule | None = None
    at: float = -math.inf
    slack: Slack | None = None
    """This is None if the limit is at rest: no rule has touched it lately, and it has nothing to give."""
    unused_s: int | None = None
    """For how long the limit could have stepped back, as `rules/unused.py` states it."""


IGNORED: Final = Status(Condition.IGNORED)
STEADY: Final = Status(Condition.STEADY)

type LimitId = tuple[str, str]
"""The id of a container, and `CPU` or `MEMORY`."""


class StatusBook:
    """Keeps the status of both limits of every container. Its dictionaries of None are sets with an order."""

    def __init__(self) -> None:
        self.current: dict[LimitId, Status] = {}
        self.decided: dict[LimitId, Status] = {}
        """What a rule has last decided about a limit. It becomes `current` at the end of that look."""
        self.written: dict[LimitId, int] = {}
        """The value that the watcher has last given to each limit."""
        self.outdated: dict[LimitId, None] = {}
        self.active: dict[LimitId, None] = {}
        """The limits that are not at rest."""
        self.measured_at = -math.inf
        self.too_high_since: dict[LimitId, float] = {}
        """Since when the lowest limits in a status are higher than they need to be."""
        self._changed: dict[LimitId, Status] = {}

    def decide(self, limit_id: LimitId, status: Status) -> None:
        """Note what a rule has decided. A decision that is only repeated needs no update."""
        self.decided[limit_id] = status
        known = self.current.get(limit_id, STEADY)
        is_write = status.condition in (Condition.RAISED, Condition.LOWERED)
        if is_write or (known.condition, known.rule) != (status.condition, status.rule):
            self.outdated[limit_id] = None

    def put(self, limit_id: LimitId, status: Status) -> None:
        """Make a status the current one. A new time alone does not count as a change."""
        known = self.current.get(limit_id)
        self.current[limit_id] = status
        if known is not status and (known is None or known._replace(at=status.at) != status):
            self._changed[limit_id] = status
        if status.rule or status.slack:
            self.active[limit_id] = None
        else:
            self.active.pop(limit_id, None)

    def remove(self, limit_id: LimitId) -> None:
        """Forget the limit of a container that has left the permit."""
        self.put(limit_id, IGNORED)
        del self.current[limit_id]
        self.decided.pop(limit_id, None)
        self.written.pop(limit_id, None)
        self.too_high_since.pop(limit_id, None)

    def take_changed(self) -> dict[LimitId, Status]:
        """Return the statuses that are new or have changed since the last call."""
        changed = self._changed
        self._changed = {}
        return changed
