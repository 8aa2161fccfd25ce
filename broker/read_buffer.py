"""Received bytes that paho has not parsed yet. paho alone would make four system calls for each packet."""

from collections.abc import Callable
from typing import Final

FILL_BYTES: Final = 64 * 1024
SKIP_MAX: Final = 200
"""Packets that are skipped in a row, so that an endless flood does not hold the event loop."""
_PLAIN_PUBLISH: Final = 0x30
"""The first byte of a PUBLISH with QoS 0 that is not retained. Nothing else may be dropped."""


class ReadBuffer:
    """Reads ahead from a non-blocking socket, whose `recv` is `receive`."""

    def __init__(self, receive: Callable[[int], bytes]) -> None:
        self._receive = receive
        self._data = b""
        self._position = 0
        self._socket_has_more = False

    @property
    def has_unread(self) -> bool:
        """Whether bytes wait here, or the socket had more than fitted."""
        return self._position < len(self._data) or self._socket_has_more

    def take(self, count: int) -> bytes:
        """Up to `count` bytes; none at the end of the stream. Raises what `receive` raises."""
        if self._position == len(self._data):
            self._fill()
        taken = self._data[self._position : self._position + count]
        self._position += len(taken)
        return taken

    def shed(self, drops: Callable[[bytes], bool]) -> None:
        """Skip the next QoS 0 messages while `drops` says so of their topics. Call this only between two packets.

        Skipping costs far less than parsing. Nothing is skipped unless the socket has a backlog, so
        the newest messages of a burst arrive.
        """
        for _ in range(SKIP_MAX if self._socket_has_more else 0):
            found = _plain_publish_at(self._data, self._position)
            if found is None or not drops(found[0]):
                return
            self._position = found[1]

    def _fill(self) -> None:
        self._socket_has_more = False
        chunks = [self._receive(FILL_BYTES)]
        room = FILL_BYTES - len(chunks[0])
        try:
            while room and chunks[-1]:  # TLS and WebSocket give one record at a time
                chunks.append(self._receive(room))
                room -= len(chunks[-1])
        except OSError:
            pass  # nothing more has come, or the next fill meets the end of the connection
        self._data, self._position, self._socket_has_more = b"".join(chunks), 0, not room


def _plain_publish_at(data: bytes, start: int) -> tuple[bytes, int] | None:
    """The topic and the end of a droppable message. None for any other packet, and for an incomplete one."""
    if start + 4 >= len(data) or data[start] != _PLAIN_PUBLISH:
        return None
    length, body = 0, start + 1
    for shift in (0, 7, 14):  # a length of four bytes is beyond FILL_BYTES
        length |= (data[body] & 0x7F) << shift
        body += 1
        if data[body - 1] < 0x80:
            topic_end = body + 2 + int.from_bytes(data[body : body + 2])
            return (data[body + 2 : topic_end], body + length) if topic_end < body + length <= len(data) else None
    return None
