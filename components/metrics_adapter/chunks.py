"""The body of an answer in chunked transfer coding. Pure.

Small servers end a chunk's size with a bare LF, pad it with spaces, or hang up right after the last chunk. h11
refuses these, because a proxy must. A client that never reuses its connection can read them safely.
"""

import re
from typing import Final

from components.metrics_adapter.source import DAMAGED, SourceError, TooLargeError

CHUNKS_MAX: Final = 65_536
"""Each chunk costs CPU time, however small it is. A server may still send each line as a chunk."""
FRAMING_MAX: Final = 128 * 2**10
"""The most bytes of the line before a chunk, and of all trailer lines together."""
_SIZE: Final = re.compile(rb"\s*+(?:0[xX])?([0-9a-fA-F]{1,20}+)\s*+(?:;.*+)?")


class Chunks:
    """Decodes one body, piece by piece."""

    def __init__(self) -> None:
        self.is_whole = False
        self._unread = bytearray()
        self._count = 0
        self._left: int | None = None
        """The bytes that the present chunk still lacks. 0: only its line end. None: a size comes next."""
        self._trailer_bytes: int | None = None
        """None: the last chunk has not come yet."""

    def decode(self, data: bytes) -> bytes:
        """The part of the body that these bytes add. Raises SourceError."""
        unread, body = self._unread, bytearray()
        unread += data
        while unread and not self.is_whole:
            if self._left:
                body += (piece := unread[: self._left])
                del unread[: len(piece)]
                self._left -= len(piece)
            elif (end := unread.find(b"\n", 0, FRAMING_MAX)) >= 0:
                self._read_line(bytes(unread[:end]))
                del unread[: end + 1]
            elif len(unread) >= FRAMING_MAX:
                raise SourceError(DAMAGED)
            else:
                break
        return bytes(body)

    def end(self) -> None:
        """Note that the server has hung up. Raises SourceError if that was before the last chunk."""
        if self._trailer_bytes is None:
            raise SourceError(DAMAGED)
        self.is_whole = True

    def _read_line(self, line: bytes) -> None:
        if self._trailer_bytes is not None:
            self._trailer_bytes += len(line) + 1
            self.is_whole = not line.strip()
            if self._trailer_bytes > FRAMING_MAX:
                raise SourceError(DAMAGED)
        elif self._left == 0 and not line.strip():
            self._left = None
        elif self._left is None and (size := _SIZE.fullmatch(line)):
            self._begin_chunk(int(size[1], 16))
        else:
            raise SourceError(DAMAGED)

    def _begin_chunk(self, size: int) -> None:
        if not size:
            self._trailer_bytes = 0
            return
        self._left, self._count = size, self._count + 1
        if self._count > CHUNKS_MAX:
            raise TooLargeError(f"the answer has more than {CHUNKS_MAX} chunks; name a smaller one")
