"""When one bad sample of an application counts as a full window: if its container stays at its CPU limit.

Every slow burst is at the limit while it lasts. So what counts is the time before the burst, or after it.
"""

from typing import Final

from components.common.signs import Signs
from components.monitoring_server.pace import NEVER
from components.monitoring_server.window import Window
from schemas.metrics import ContainerUse

BEFORE_S: Final = 1.0
"""The use before a sample is a moving mean over about this time. A burst is shorter."""
AFTER_S: Final = 0.15
"""By then a CPU period of 0.1 s has passed."""


class Confirmation:
    """The CPU use of one container under its present limit, and the bad samples that wait for it."""

    __slots__ = ("_at", "_limit", "_signs", "_stale_s", "_used", "_waiting")

    def __init__(self, signs: Signs, stale_s: float) -> None:
        self._signs, self._stale_s = signs, stale_s
        self._limit: int | None = None
        self._waiting: dict[Window, float] = {}
        """From when a container sample decides about each."""
        self.reset()

    def reset(self) -> None:
        """Forget what was measured under another limit."""
        self._used, self._at = 0.0, NEVER
        self._waiting.clear()

    def add_app(self, window: Window, now: float, *, suspect: bool, in_episode: bool) -> None:
        """A window has got a sample. In an episode, a bad one is known to be no single burst."""
        if not suspect:
            self._waiting.pop(window, None)
        elif self._signs.near_limit(self._used, self._limit) and now - self._at <= self._stale_s:
            window.fill()
        else:
            self._waiting.setdefault(window, now + (0 if in_episode else AFTER_S))

    def add_use(self, use: ContainerUse, now: float, span_s: float) -> None:
        """Add a container sample. `span_s` is the time since the previous one."""
        self._used += (use.usage.cpu - self._used) * min(1.0, span_s / BEFORE_S)
        self._at, self._limit = now, use.limits.cpu_limit
        for window in [one for one, due_at in self._waiting.items() if now >= due_at]:
            del self._waiting[window]
            if self._signs.near_limit(use.usage.cpu, self._limit):
                window.fill()
