"""The web server in a thread of its own, with a port that is opened before anything else starts."""

import asyncio
import logging
import socket
import threading
from concurrent.futures import Future
from pathlib import Path
from typing import Final

import uvicorn
from uvicorn.protocols.http.h11_impl import H11Protocol

from components.tools.dashboard.web import Application

CONNECTIONS_MAX: Final = 128
SPARE: Final = 16
"""This many connections stay free for new clients."""
REQUEST_WITHIN_S: Final = 5.0
"""From the first byte, or the connection, to the end of a request's headers."""
HEADER_BYTES_MAX: Final = 16 * 1024
KEEP_ALIVE_S: Final = 15
END_WITHIN_S: Final = 2.0
BACKLOG: Final = 64
SOCKET_MODE: Final = 0o660


class _Connection(H11Protocol):
    """A connection with a deadline for each request. If there are too many, one makes room."""

    _deadline: asyncio.TimerHandle | None = None
    since = 0.0

    def connection_made(self, transport: asyncio.Transport) -> None:  # type: ignore[override]
        """Accept it. Idle connections make room first, and event streams last."""
        others = [
            each for each in self.connections if isinstance(each, _Connection) and not each.transport.is_closing()
        ]
        super().connection_made(transport)
        self.since = self.loop.time()
        if len(others) >= CONNECTIONS_MAX - SPARE:
            min(others, key=lambda each: (not each.idle, each.watches, each.since)).transport.abort()
        self._await_request()

    def data_received(self, data: bytes) -> None:
        """Take what came of a request."""
        super().data_received(data)
        self._await_request()

    def connection_lost(self, exc: Exception | None) -> None:
        """Forget it."""
        self._settle()
        super().connection_lost(exc)

    @property
    def watches(self) -> bool:
        """Whether it is an event stream."""
        return self.scope is not None and self.scope["path"] == "/api/events"

    @property
    def idle(self) -> bool:
        """Whether no complete request is being answered."""
        return self.cycle is None or self.cycle.response_complete

    def _await_request(self) -> None:
        if not self.idle:
            self._settle()
        elif self._deadline is None:
            self._deadline = self.loop.call_later(REQUEST_WITHIN_S, self.transport.abort)

    def _settle(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()
            self._deadline = None


class PortTakenError(OSError):
    """The port cannot be opened; the text says which and what to do."""


class _Server(uvicorn.Server):
    """Sleeps until it is ended. Uvicorn itself would wake up ten times a second."""

    def __init__(self, config: uvicorn.Config, app: Application) -> None:
        super().__init__(config)
        self.ended: Future[None] = Future()
        self._app = app

    async def main_loop(self) -> None:
        await asyncio.wrap_future(self.ended)
        self._app.end_streams()


class PageServer:
    """Serves one application until it is stopped."""

    def __init__(self, place: Path | tuple[str, int], app: Application) -> None:
        """Open a Unix socket, or a host's port (0: a free one). Raises PortTakenError."""
        self._file = place if isinstance(place, Path) else None
        self._socket = _unix_socket(place) if isinstance(place, Path) else _port(*place)
        config = uvicorn.Config(
            app,
            loop="none",
            http=_Connection,
            ws="none",
            lifespan="off",
            interface="asgi3",
            log_config=None,
            access_log=False,
            proxy_headers=False,
            server_header=False,
            limit_concurrency=CONNECTIONS_MAX,
            h11_max_incomplete_event_size=HEADER_BYTES_MAX,
            timeout_keep_alive=KEEP_ALIVE_S,
            timeout_graceful_shutdown=1,
        )
        self._server = _Server(config, app)
        self._thread = threading.Thread(
            target=self._server.run, args=([self._socket],), name="dashboard-http", daemon=True
        )

    @property
    def problem(self) -> str | None:
        """What is wrong, in words; None when all is well."""
        ended = self._thread.ident is not None and not self._thread.is_alive()
        return "the web server has ended, see the log" if ended and not self._server.ended.done() else None

    def start(self) -> None:
        """Answer requests from now on."""
        logging.getLogger("uvicorn").setLevel(logging.WARNING)  # do not log its start and end
        self._thread.start()

    def stop(self) -> None:
        """Disconnect all browsers, and close the port."""
        if not self._server.ended.done():
            self._server.ended.set_result(None)
        if self._thread.is_alive():
            self._thread.join(END_WITHIN_S)
        self._socket.close()
        if self._file is not None:
            self._file.unlink(missing_ok=True)


def _port(host: str, port: int) -> socket.socket:
    try:
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        return socket.create_server((host, port), family=family, backlog=BACKLOG)
    except OSError as error:
        raise PortTakenError(
            f"port {port} on {host} for the web page cannot be opened ({error.strerror or error}); choose "
            "another one with [dashboard] port in the configuration, or 0 for no page"
        ) from error


def _unix_socket(path: Path) -> socket.socket:
    """Listen on a file that its owner and its group may open."""
    opened = socket.socket(socket.AF_UNIX)
    try:
        if path.is_socket() and not _listens(path):
            path.unlink()  # a killed process left it
        opened.bind(str(path))
        path.chmod(SOCKET_MODE)
        opened.listen(BACKLOG)  # from here on it can be opened
    except OSError as error:
        opened.close()
        raise PortTakenError(
            f"the socket {path} for the web page cannot be opened ({error.strerror or error}); choose another one "
            "with [dashboard] socket in the configuration"
        ) from error
    return opened


def _listens(path: Path) -> bool:
    with socket.socket(socket.AF_UNIX) as caller:
        return caller.connect_ex(str(path)) == 0
