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

from components.metrics_adapter.source import ANSWER_MAX, TOO_LARGE, Answer, NoAnswerError, SourceError

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

_MAKING_CONTEXT: Final = threading.Lock()
_HEADERS: Final = {"User-Agent": "piriscale", "Accept": "*/*", "Connection": "close"}


def get(url: str, timeout_s: float, ca_file: Path | None = None) -> Answer:
    """Ask `url` on a new connection. Raises NoAnswerError after `timeout_s` in all, else SourceError.

    A kept connection would block a server that has one thread, and hide the wait of a new client.
    """
    parts = urlsplit(url)
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    try:
        with closing(_connection(parts.scheme, parts.netloc, timeout_s, ca_file)) as connection:
            began = time.monotonic()
            connection.request("GET", path, headers=_HEADERS)
            timed: Any = _Timed(connection.sock, began + timeout_s)
            with http.client.HTTPResponse(timed, method="GET") as response:
                response.begin()
                encoding = response.getheader("Content-Encoding", "").strip().lower()
                return Answer(response.status, _body(response), time.monotonic() - began, encoding)
    except TimeoutError as error:
        raise NoAnswerError(f"no whole answer within {timeout_s:g} s") from error
    except ConnectionRefusedError as error:
        raise SourceError(f"connection refused; does the application listen on {parts.netloc}?") from error
    except ssl.SSLCertVerificationError as error:
        remedy = "name its CA with ca_file, and a host that the certificate names"
        raise SourceError(f"the certificate is refused: {error.verify_message.rstrip('.')}; {remedy}") from error
    except (OSError, UnicodeError) as error:
        raise SourceError(f"{parts.netloc} cannot be read: {error}") from error
    except http.client.HTTPException as error:
        raise SourceError(f"the answer is no whole HTTP: {repr(error)[:80]}; check the port") from error


def _connection(scheme: str, host: str, timeout_s: float, ca_file: Path | None) -> http.client.HTTPConnection:
    if scheme != "https":
        return http.client.HTTPConnection(host, timeout=timeout_s)
    try:
        with _MAKING_CONTEXT:
            context = _tls_context(ca_file, ca_file.stat().st_ctime_ns if ca_file else 0)
    except (OSError, ValueError) as error:
        raise SourceError(f"ca_file {ca_file} cannot be read: {error}; name a file of PEM certificates") from error
    return http.client.HTTPSConnection(host, timeout=timeout_s, context=context)


@lru_cache(maxsize=256)
def _tls_context(ca_file: Path | None, _changed_ns: int) -> ssl.SSLContext:
    """Loading certificates costs far more than a request. Only a renewed `ca_file` is loaded again."""
    return ssl.create_default_context(cafile=ca_file)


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
