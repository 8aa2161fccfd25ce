"""A queue of bus events, for a caller that waits for them in its own thread."""

import queue
from typing import Any, Final

from broker.bus import BusEvent, Delivery

WAITING_MAX: Final = 10_000


class Inbox:
    """Thread-safe. While 10,000 items or more are waiting, new QoS 0 messages are dropped and counted."""

    def __init__(self) -> None:
        self.dropped = 0
        self._queue: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self.put = self._queue.put

    def deliver(self, event: BusEvent) -> None:
        """Queue an event from the bus."""
        if isinstance(event, Delivery) and event.qos == 0 and self._queue.qsize() >= WAITING_MAX:
            self.dropped += 1
        else:
            self._queue.put(event)

    def take(self, timeout_s: float) -> Any:
        """Wait up to `timeout_s` for the next item. Returns None if none arrived."""
        try:
            return self._queue.get(timeout=max(0.0, timeout_s))
        except queue.Empty:
            return None
