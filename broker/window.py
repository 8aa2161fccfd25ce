"""Outgoing frames: a bounded queue, and a window of at most ten QoS 1 frames in flight.

Pure: no clock, no thread, no I/O.
"""

from collections import deque
from typing import Final

from broker.options import BrokerOptions
from broker.packets import publish_size
from schemas.codec import Frame

WINDOW: Final = 10
"""QoS 1 frames in flight; small, so that every broker keeps up with it."""
SUBSCRIPTION_ID: Final = 65_535
"""A packet id that no frame gets."""


class SendQueue:
    """The frames to send, in order. QoS 0 frames are dropped when there is no connection."""

    def __init__(
        self, frames_max: int = BrokerOptions.queue_frames, bytes_max: int = BrokerOptions.queue_bytes
    ) -> None:
        self.packet_max: int | None = None
        """The maximum packet size in bytes that the broker announced last, or None if it announced none."""
        self._frames_max = frames_max
        self._bytes_max = bytes_max
        self._queue: deque[Frame] = deque()
        self._queued_bytes = 0
        self._queued_qos0 = 0
        self._in_flight: dict[int, Frame | None] = {}
        self._last_id = 0
        self._window = WINDOW
        self._connected = False

    def __len__(self) -> int:
        return len(self._queue)

    @property
    def in_flight(self) -> int:
        """QoS 1 frames sent and not acknowledged."""
        return len(self._in_flight)

    @property
    def idle(self) -> bool:
        """Nothing queued, nothing in flight."""
        return not self._queue and not self._in_flight

    def put(self, frame: Frame) -> int:
        """Queue a frame. Returns how many frames were dropped, which may include this one.

        A full queue drops its oldest QoS 0 frame, or else its oldest frame. That is safe: newer state replaces
        older state, and the sender repeats an old request.
        """
        if frame.qos == 0 and not self._connected:
            return 1
        self._append(frame)
        dropped = 0
        while len(self._queue) > self._frames_max or self._queued_bytes > self._bytes_max:
            of_qos0 = (position for position, each in enumerate(self._queue) if not each.qos)
            self._remove(next(of_qos0) if self._queued_qos0 else 0)
            dropped += 1
        return dropped

    def take(self) -> tuple[Frame, int] | None:
        """The next frame and its packet id (0 for QoS 0). None if the queue is empty or the window is full."""
        if not self._queue or (self._queue[0].qos and len(self._in_flight) >= self._window):
            return None
        frame = self._remove()
        return frame, self._sent(frame) if frame.qos else 0

    def sent_besides(self) -> int:
        """A packet id for a QoS 1 frame that bypasses the queue. It counts in the window, but is not resent."""
        return self._sent(None)

    def acknowledged(self, packet_id: int) -> str | None:
        """Free a window slot. Returns the topic, "" if the frame bypassed the queue, or None if not in flight."""
        if packet_id not in self._in_flight:
            return None
        frame = self._in_flight.pop(packet_id)
        return frame.topic if frame is not None else ""

    def connected(self, server_window: int, packet_max: int | None = None) -> int:
        """Record a new connection, with the broker's Receive Maximum and Maximum Packet Size.

        Returns how many oversized frames were dropped. They were queued before the limit was known, and would end
        this connection and every later one.
        """
        self._connected = True
        self._window = min(WINDOW, server_window)
        self.packet_max = packet_max
        return self._keep([each for each in self._queue if packet_max is None or publish_size(each) <= packet_max])

    def connection_lost(self) -> int:
        """Put the frames in flight back at the front of the queue. Returns how many QoS 0 frames were dropped."""
        self._connected = False
        again = [frame for frame in self._in_flight.values() if frame is not None]
        self._in_flight.clear()
        return len(again) + self._keep(again + [frame for frame in self._queue if frame.qos])

    def clear(self) -> int:
        """Empty the queue. Returns how many frames were dropped."""
        return self._keep([])

    def _keep(self, frames: list[Frame]) -> int:
        """Replace the queue's content with these frames. Returns how much shorter the queue became."""
        before = len(self._queue)
        self._queue.clear()
        self._queued_bytes = self._queued_qos0 = 0
        for frame in frames:
            self._append(frame)
        return before - len(frames)

    def _sent(self, frame: Frame | None) -> int:
        """Record a frame as in flight. Returns its packet id, which no other frame in flight has."""
        while True:
            self._last_id = self._last_id % (SUBSCRIPTION_ID - 1) + 1
            if self._last_id not in self._in_flight:
                self._in_flight[self._last_id] = frame
                return self._last_id

    def _append(self, frame: Frame) -> None:
        self._queue.append(frame)
        self._queued_bytes += len(frame.payload)
        self._queued_qos0 += not frame.qos

    def _remove(self, position: int = 0) -> Frame:
        frame = self._queue[position]
        del self._queue[position]
        self._queued_bytes -= len(frame.payload)
        self._queued_qos0 -= not frame.qos
        return frame
