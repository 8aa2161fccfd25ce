"""One GET request, bounded in time and size. No redirect is followed, and no proxy is used."""

import http.client
import io
import socket
import time
from contextlib import closing
from typing import TYPE_CHECKING, Any, Final
from urllib.parse import urlsplit

from components.metrics_adapter.source import Answer, NoAnswerError, SourceError

if TYPE_CHECKING:
    from _typeshed import WriteableBuffer

ANSWER_MAX: Final = 2 * 2**20
"""The largest answer, bytes."""
_HEADERS: Final = {"User-Agent": "piriscale", "Accept": "*/*", "Connection": "close"}


def get(url: str, timeout_s: float) -> Answer:
    """Ask `url` on a new connection. Raises NoAnswerError after `timeout_s` in all, else SourceError.

    A kept connection would block a server that has one thread, and hide the wait of a new client.
    """
    parts = urlsplit(url)
    connect = http.client.HTTPSConnection if parts.scheme == "https" else http.client.HTTPConnection
    path = (parts.path or "/") + (f"?{parts.query}" if parts.query else "")
    try:
        with closing(connect(parts.netloc, timeout=timeout_s)) as connection:
            began = time.monotonic()
            connection.request("GET", path, headers=_HEADERS)
            timed: Any = _Timed(connection.sock, began + timeout_s)
            with http.client.HTTPResponse(timed, method="GET") as response:
                response.begin()
                return Answer(response.status, _body(response), time.monotonic() - began)
    except TimeoutError as error:
        raise NoAnswerError(f"no whole answer within {timeout_s:g} s") from error
    except ConnectionRefusedError as error:
        raise SourceError(f"connection refused; does the application listen on {parts.netloc}?") from error
    except (OSError, UnicodeError) as error:
        raise SourceError(f"{parts.netloc} cannot be read: {error}") from error
    except http.client.HTTPException as error:
        raise SourceError(f"the answer is no whole HTTP: {repr(error)[:80]}; check the port") from error


def _body(response: http.client.HTTPResponse) -> bytes:
    too_large = (response.length or 0) > ANSWER_MAX
    body = b"" if too_large else response.read(None if response.length is not None else ANSWER_MAX + 1)
    if too_large or len(body) > ANSWER_MAX:
        raise SourceError(f"the answer is larger than the limit of {ANSWER_MAX // 2**20} MiB; name a smaller one")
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
