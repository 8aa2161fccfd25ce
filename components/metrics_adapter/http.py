"""One GET request, bounded in time and size. No redirect is followed, and no proxy is used."""

import http.client
import io
import socket
import ssl
import threading
import time
from contextlib import closing
from functools import lru_cache
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from components.metrics_adapter.source import (
    ANSWER_MAX,
    TOO_LARGE,
    Answer,
    NoAnswerError,
    NoHandshakeError,
    OtherProtocolError,
    SourceError,
    refused,
)

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

_MAKING_CONTEXT: Final = threading.Lock()
_HEADERS: Final = {"User-Agent": "piriscale", "Accept": "*/*", "Connection": "close"}
_FIRST_BYTES: Final = b"HTTP/"
_OTHER_PROTOCOLS: Final = {"\x00\x00": "/1, but perhaps gRPC (grpc://)", "\x15\x03": ", but TLS (https://)"}
"""By their first bytes: a short frame of HTTP/2, and an alert of TLS."""


def get(url: str, timeout_s: float, ca_file: Path | None = None, *, verify: bool = True) -> Answer:
    """Ask `url` on a new connection. Raises NoAnswerError after `timeout_s` in all, else SourceError.

    A kept connection would block a server that has one thread, and hide the wait of a new client.
    """
    parts = urlsplit(url)
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    try:
        with closing(_connection(parts.scheme, parts.netloc, timeout_s, ca_file, verify)) as connection:
            began = time.monotonic()
            connection.request("GET", path, headers=_HEADERS)
            timed: Any = _Timed(connection.sock, began + timeout_s)
            with http.client.HTTPResponse(timed, method="GET") as response:
                first = response.fp.peek().lstrip()[: len(_FIRST_BYTES)]
                if not _FIRST_BYTES.startswith(first):  # a binary protocol may never end its "line"
                    raise http.client.BadStatusLine(first.decode("latin-1"))
                response.begin()
                encoding = response.getheader("Content-Encoding", "").strip().lower()
                location = response.getheader("Location", "").strip()
                return Answer(response.status, _body(response), time.monotonic() - began, encoding, location)
    except (OSError, UnicodeError, http.client.HTTPException) as error:
        raise _in_words(error, parts.netloc, timeout_s) from error


def _in_words(error: Exception, address: str, timeout_s: float) -> SourceError:
    match error:
        case TimeoutError():
            kind = NoHandshakeError if "handshake" in str(error) else NoAnswerError
            return kind(f"no whole answer within {timeout_s:g} s")
        case ConnectionRefusedError():
            return refused(address)
        case ssl.SSLCertVerificationError():
            remedy = "name its CA with ca_file, and a host that the certificate names; or set verify = false"
            return SourceError(f"the certificate is refused: {error.verify_message.rstrip('.')}; {remedy}")
        case ssl.SSLError() if "ALERT" not in str(error):
            return OtherProtocolError("the port does not speak HTTPS")
        case ConnectionResetError() | BrokenPipeError():
            return OtherProtocolError("the port hangs up without an answer, as one that does not speak HTTP does")
        case http.client.BadStatusLine() | http.client.UnknownProtocol():
            known = (hint for start, hint in _OTHER_PROTOCOLS.items() if error.args[0].startswith(start))
            return OtherProtocolError(f"the port does not speak HTTP{next(known, '')}")
        case http.client.HTTPException():
            return SourceError("the answer is no whole HTTP: it is cut short or damaged; see the server's log")
    return SourceError(f"{address} cannot be read: {error}")


def _connection(
    scheme: str, host: str, timeout_s: float, ca_file: Path | None, verify: bool
) -> http.client.HTTPConnection:
    if scheme != "https":
        return http.client.HTTPConnection(host, timeout=timeout_s)
    try:
        with _MAKING_CONTEXT:
            context = _tls_context(ca_file, ca_file.stat().st_ctime_ns if ca_file else 0, verify)
    except (OSError, ValueError) as error:
        raise SourceError(f"ca_file {ca_file} cannot be read: {error}; name a file of PEM certificates") from error
    return http.client.HTTPSConnection(host, timeout=timeout_s, context=context)


@lru_cache(maxsize=256)
def _tls_context(ca_file: Path | None, _changed_ns: int, verify: bool) -> ssl.SSLContext:
    """Loading certificates costs far more than a request. Only a renewed `ca_file` is loaded again."""
    if verify:
        return ssl.create_default_context(cafile=ca_file)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context


def _body(response: http.client.HTTPResponse) -> bytes:
    too_large = (response.length or 0) > ANSWER_MAX
    body = b"" if too_large else response.read(None if response.length is not None else ANSWER_MAX + 1)
    if too_large or len(body) > ANSWER_MAX:
        raise SourceError(TOO_LARGE)
    return body


class _Timed(io.RawIOBase):
    """A socket with one deadline for all reads. A time-out for each read never ends an answer that trickles."""

    def __init__(self, connected: socket.socket, deadline: float) -> None:
        self._socket = connected
        self._deadline = deadline

    def makefile(self, _mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: "WriteableBuffer", /) -> int:
        left_s = self._deadline - time.monotonic()
        if left_s <= 0:
            raise TimeoutError
        self._socket.settimeout(left_s)
        return self._socket.recv_into(buffer)
