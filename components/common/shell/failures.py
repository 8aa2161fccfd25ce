"""The components of a process that have failed, and when each is started again."""

import logging
import math
import threading
from typing import Final

from schemas.topics import Role

_log = logging.getLogger(__name__)

FIRST_PAUSE_S: Final = 2.0
LONGEST_PAUSE_S: Final = 30.0
"""The pause doubles up to this length. It is short again after a component has run for as long."""


class Failures:
    """Thread-safe. Times are monotonic seconds."""

    def __init__(self) -> None:
        self._causes: dict[Role, str] = {}
        self._pause_s: dict[Role, float] = {}
        self._retry_at: dict[Role, float] = {}
        self._lock = threading.Lock()

    def note(self, role: Role, cause: str, now: float) -> None:
        """A component has ended, or could not be built."""
        with self._lock:
            ran_s = now - self._retry_at.get(role, -math.inf)
            pause_s = FIRST_PAUSE_S if ran_s >= LONGEST_PAUSE_S else min(2 * self._pause_s[role], LONGEST_PAUSE_S)
            self._causes[role], self._pause_s[role], self._retry_at[role] = cause, pause_s, now + pause_s
        _log.error("%s is started again in %g s, and the others go on: %s", role, pause_s, cause)

    def clear(self, role: Role) -> None:
        """A component has been built again."""
        with self._lock:
            self._causes.pop(role, None)

    def due(self, now: float) -> list[Role]:
        """The components whose pause is over."""
        with self._lock:
            return [role for role in self._causes if now >= self._retry_at[role]]

    def roles(self) -> list[Role]:
        """The components that do not run."""
        return self.due(math.inf)

    def problems(self) -> list[str]:
        """One text for each component that does not run."""
        with self._lock:
            return [f"{role}: {cause}" for role, cause in self._causes.items()]
