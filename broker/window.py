"""Frames on their way out: a bounded queue, and behind it at most ten of QoS 1 in flight.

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
    """What is to be sent, in order. A QoS 0 frame is for now or never: it does not outlive a lost connection."""

    def __init__(
        self, frames_max: int = BrokerOptions.queue_frames, bytes_max: int = BrokerOptions.queue_bytes
    ) -> None:
        self.packet_max: int | None = None
        """Bytes that the broker takes at once, as it said last; None: it said nothing."""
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
        """Queue a frame; returns how many were dropped for it, the frame itself perhaps among them.

        Without room the oldest QoS 0 frame goes first, then the oldest at all: newer state replaces older, and an
        old request is said again by its sender.
        """
        if frame.qos == 0 and not self._connected:
            return 1
        self._append(frame)
        dropped = 0
        while len(self._queue) > self._frames_max or self._queued_bytes > self._bytes_max:
            self._drop_oldest()
            dropped += 1
        return dropped

    def take(self) -> tuple[Frame, int] | None:
        """The frame to be sent now, and its packet id, which is 0 for QoS 0; None: there is none, or no room."""
        if not self._queue or (self._queue[0].qos and len(self._in_flight) >= self._window):
            return None
        frame = self._pop()
        return frame, self._sent(frame) if frame.qos else 0

    def sent_besides(self) -> int:
        """The packet id of a QoS 1 frame beside the queue. It takes a place in the window, but is not repeated."""
        return self._sent(None)

    def acknowledged(self, packet_id: int) -> str | None:
        """Make room in the window. Returns the topic, "" for what was not queued; None: it is not in flight."""
        if packet_id not in self._in_flight:
            return None
        frame = self._in_flight.pop(packet_id)
        return frame.topic if frame is not None else ""

    def connected(self, server_window: int, packet_max: int | None = None) -> int:
        """A connection stands, with the broker's Receive Maximum and Maximum Packet Size.

        Returns how many frames were dropped: queued while the limit was not known, they would end this connection
        and each one after it.
        """
        self._connected = True
        self._window = min(WINDOW, server_window)
        self.packet_max = packet_max
        return self._keep([each for each in self._queue if packet_max is None or publish_size(each) <= packet_max])

    def connection_lost(self) -> int:
        """Queue again, first, what was in flight. Returns how many QoS 0 frames were dropped."""
        self._connected = False
        again = [frame for frame in self._in_flight.values() if frame is not None]
        self._in_flight.clear()
        return len(again) + self._keep(again + [frame for frame in self._queue if frame.qos])

    def clear(self) -> int:
        """Forget what is queued; returns how many frames that were."""
        return self._keep([])

    def _keep(self, frames: list[Frame]) -> int:
        """Let these take the place of what is queued; returns how many there are less."""
        before = len(self._queue)
        self._queue.clear()
        self._queued_bytes = self._queued_qos0 = 0
        for frame in frames:
            self._append(frame)
        return before - len(frames)

    def _sent(self, frame: Frame | None) -> int:
        """Under a packet id that is not in flight."""
        while True:
            self._last_id = self._last_id % (SUBSCRIPTION_ID - 1) + 1
            if self._last_id not in self._in_flight:
                self._in_flight[self._last_id] = frame
                return self._last_id

    def _append(self, frame: Frame) -> None:
        self._queue.append(frame)
        self._queued_bytes += len(frame.payload)
        self._queued_qos0 += not frame.qos

    def _pop(self) -> Frame:
        frame = self._queue.popleft()
        self._forget(frame)
        return frame

    def _drop_oldest(self) -> None:
        if not self._queued_qos0:
            self._pop()
            return
        position = next(index for index, frame in enumerate(self._queue) if not frame.qos)
        self._forget(self._queue[position])
        del self._queue[position]

    def _forget(self, frame: Frame) -> None:
        self._queued_bytes -= len(frame.payload)
        self._queued_qos0 -= not frame.qos
