"""What the broker's access rules keep from a component, as far as it can notice."""

import time
from collections.abc import Mapping
from typing import Final

ECHO_WITHIN_S: Final = 10.0
"""A component's own status must come back within this time. If not, the broker's rules withhold it."""


class Denials:
    """Tracks refused publications, and whether the component's own status comes back to it."""

    def __init__(self, own_topic: str, refused: Mapping[str, str]) -> None:
        """`refused`: a live map of the topics on which the broker refuses publications, with the reasons."""
        self._own_topic = own_topic
        self._refused = refused
        self._echo_by: float | None = None
        self._heard_own = False
        """Whether the own status arrived on this connection. It may arrive before the `Connected` event."""

    @property
    def problem(self) -> str | None:
        """What is denied, in words; None: nothing that is known of. From any thread."""
        refused = dict(self._refused)
        if refused:
            topic, reason = next(iter(refused.items()))
            more = f" and {len(refused) - 1} more topics" if len(refused) > 1 else ""
            return f"the broker does not let it publish on {topic}{more}: {reason}"
        if self._echo_by is not None and time.monotonic() > self._echo_by:
            return f"the broker withholds {self._own_topic} from it, and perhaps more: it may not read"
        return None

    def connected(self) -> None:
        """A new connection has to show again what is allowed."""
        self._echo_by = None if self._heard_own else time.monotonic() + ECHO_WITHIN_S

    def disconnected(self) -> None:
        """Nothing is known without a connection."""
        self._heard_own, self._echo_by = False, None

    def heard(self, topic: str) -> None:
        """A message came."""
        if topic == self._own_topic:
            self._heard_own, self._echo_by = True, None
