"""Remembers what a service has given to a late equal, so that the two do not take that CPU in turns.

A service that is in time may only poll, or it may be in time because of its raise. Only giving tells them apart:

1. If it stays in time, it has not needed that CPU. It takes nothing that its equals use, until it is late itself.
2. If it is no longer in time soon afterwards, it has needed it. For an hour it then shares evenly with its equals.

A service that has only its usual bursts does not poll, and its next burst would be late. It shares evenly too.
"""

import math
from typing import Final

from schemas.proposals import Standing

SHOWS_WITHIN_S: Final = 300.0
"""A lack of CPU shows within this time, even in a long mean. Later lateness has another cause."""
SHARES_EVENLY_S: Final = 3600.0
"""Each try can make the service late for a moment, so the next one waits this long."""


class GivenToEquals:
    """What one run has given to late equals, and what has come of that."""

    def __init__(self) -> None:
        self._given_at: float | None = None
        self._shares_evenly_until = -math.inf

    @property
    def has_given(self) -> bool:
        """Whether it has given CPU that it used, and has been in time at each shortage since."""
        return self._given_at is not None

    def gave(self, now: float) -> None:
        """Note that it was lowered below its usage for a late equal."""
        self._given_at = now

    def is_short(self, permitted: Standing | None, now: float) -> None:
        """Note that its limit holds it back while it has this standing in the permit."""
        if self._given_at is None or permitted is Standing.IN_TIME:
            return
        if now - self._given_at < SHOWS_WITHIN_S:
            self._shares_evenly_until = now + SHARES_EVENLY_S
        self._given_at = None

    def standing(self, permitted: Standing | None, now: float, *, has_only_bursts: bool) -> Standing | None:
        """Return the standing that counts among its equals. Being in time does not, if that takes its raise."""
        needs_raise = has_only_bursts or now < self._shares_evenly_until
        return None if permitted is Standing.IN_TIME and needs_raise else permitted
