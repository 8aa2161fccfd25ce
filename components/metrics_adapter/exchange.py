"""The bytes of one HTTP request and its answer. h11 parses all but chunks, and this module bounds them. Pure."""

import re
from typing import Final
from urllib.parse import SplitResult

import h11

from components.common.settings.sources import DEFAULT_PORTS
from components.metrics_adapter.chunks import Chunks
from components.metrics_adapter.source import (
    ANSWER_MAX,
    DAMAGED,
    TOO_LARGE,
    Answer,
    OtherProtocolError,
    SourceError,
    TooLargeError,
)

HEAD_MAX: Final = 128 * 2**10
"""The most bytes of all heads together, including those of interim answers such as 103 Early Hints."""
RECEIVED_MAX: Final = 2 * ANSWER_MAX
"""The most bytes that are read from the connection, including the framing of chunks."""
_HEADERS: Final = (
    ("User-Agent", "piriscale"),
    ("Accept", "*/*"),
    ("Accept-Encoding", "identity"),
    ("Connection", "close"),
)
_FIRST_BYTES: Final = b"HTTP/"
_OTHER_PROTOCOLS: Final = {b"\x00\x00": "/1, but perhaps gRPC (grpc://)", b"\x15\x03": ", but TLS (https://)"}
"""By their first bytes: a short frame of HTTP/2, and an alert of TLS."""
_WITHOUT_BODY: Final = (204, 304)
_STATUS: Final = re.compile(rb"\s*HTTP/[01]\.\d[ \t]+([2-9]\d\d)\b")
_USED_HEADER: Final = re.compile(
    rb"^(content-length(?=: *\d+\s*$)|transfer-encoding(?=: *chunked\s*$)|content-encoding|location):([^\0\r\n]*)",
    re.IGNORECASE | re.MULTILINE,
)


class Exchange:
    """One GET. Send `request`, and pass what arrives to `receive` until that returns true."""

    def __init__(self, url: SplitResult) -> None:
        host = url.netloc.removesuffix(f":{DEFAULT_PORTS[url.scheme]}")
        target = (url.path or "/") + (f"?{url.query}" if url.query else "")
        self._get = h11.Request(method="GET", target=target, headers=[("Host", host), *_HEADERS])
        self._parser, self.request = self._begin()
        self._head = b""
        """What has arrived since the last interim answer, until the final head is parsed."""
        self._status = 0
        self._headers: dict[bytes, bytes] = {}
        self._body = bytearray()
        self._received = 0
        self._chunks: Chunks | None = None
        self._tidied = False

    def _begin(self) -> tuple[h11.Connection, bytes]:
        parser = h11.Connection(h11.CLIENT, max_incomplete_event_size=HEAD_MAX)
        return parser, b"".join(parser.send(event) or b"" for event in (self._get, h11.EndOfMessage()))

    @property
    def is_open_ended(self) -> bool:
        """Whether a body has begun whose length the server has not stated, as that of a stream."""
        return bool(self._status) and b"content-length" not in self._headers

    def answer(self, took_s: float) -> Answer:
        """The whole answer."""
        encoding, location = (self._headers.get(name, b"") for name in (b"content-encoding", b"location"))
        return Answer(
            self._status, bytes(self._body), took_s, encoding.decode("latin-1").lower(), location.decode("latin-1")
        )

    def receive(self, data: bytes) -> bool:
        """Take the next bytes; none mean the end. Returns whether the answer is whole.

        Raises SourceError, or ConnectionResetError if the end comes first.
        """
        self._received += len(data)
        if self._received > RECEIVED_MAX:
            raise TooLargeError(TOO_LARGE)
        if not self._status:
            self._head += data
            self._check_protocol()
        elif self._chunks and not data:
            self._chunks.end()
        if self._chunks:
            return self._decode(self._chunks, data)
        self._parser.receive_data(data)
        try:
            return self._parse()
        except h11.RemoteProtocolError as error:
            if self._status or self._tidied:
                raise SourceError(DAMAGED) from error
        self._tidied, (self._parser, _) = True, self._begin()
        tidied, self._head = _tidy(self._head, ended=not data), b""
        return self.receive(tidied) or (not data and self.receive(b""))

    @property
    def _is_chunked(self) -> bool:
        return b"transfer-encoding" in self._headers

    def _check_protocol(self) -> None:
        """Another protocol is recognised by its first bytes, because it may never send a line end."""
        if not self._received:
            raise ConnectionResetError("closed before the first byte")
        if not _FIRST_BYTES.startswith(first := self._head.lstrip()[: len(_FIRST_BYTES)]):
            raise OtherProtocolError(f"the port does not speak HTTP{_OTHER_PROTOCOLS.get(first[:2], '')}")

    def _parse(self) -> bool:
        while True:
            match event := self._parser.next_event():
                case h11.InformationalResponse():
                    self._head = self._parser.trailing_data[0]
                    if self._received - len(self._head) > HEAD_MAX:
                        raise SourceError("the server sends only interim answers (1xx); see the server's log")
                case h11.Response():
                    self._status, self._headers, self._head = event.status_code, dict(reversed(event.headers)), b""
                    if int(self._headers.get(b"content-length", 0)) > ANSWER_MAX and not self._is_chunked:
                        raise TooLargeError(TOO_LARGE)
                    if self._is_chunked and self._status not in _WITHOUT_BODY:
                        self._chunks = Chunks()
                        return self._decode(self._chunks, self._parser.trailing_data[0])
                case h11.Data():
                    self._add(event.data)
                case _:
                    return event is not h11.NEED_DATA

    def _decode(self, chunks: Chunks, data: bytes) -> bool:
        self._add(chunks.decode(data))
        return chunks.is_whole

    def _add(self, piece: bytes) -> None:
        self._body += piece
        if len(self._body) > ANSWER_MAX:
            raise TooLargeError(TOO_LARGE)


def _tidy(received: bytes, *, ended: bool) -> bytes:
    """The answer with a head that h11 accepts: only its status, and the first valid value of each header we use.

    Hand-written servers send heads that curl accepts and h11 does not, such as one without the final empty line.
    """
    head, *body = re.split(rb"\n\r?\n", received, maxsplit=1)
    if not (status := _STATUS.match(head)) or not (body or ended):
        raise SourceError(DAMAGED)
    headers = {name.lower(): value.strip() for name, value in reversed(_USED_HEADER.findall(head))}
    return b"\r\n".join([b"HTTP/1.1 " + status[1], *map(b": ".join, headers.items()), b"", b"".join(body)])
