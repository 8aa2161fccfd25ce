"""/metrics for Prometheus and /healthz for supervisors, on loopback by default."""

import contextlib
import logging
import socket
import threading
import time
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import Any, Final

from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder

_log = logging.getLogger(__name__)

LOOPBACK: Final = "127.0.0.1"
REQUEST_WITHIN_S: Final = 5.0
"""From the connection to the end of the answer."""
STOP_POLL_S: Final = 1.0
"""How often the server looks for connections that take too long."""
CONNECTIONS_MAX: Final = 32
"""Each connection takes a thread and a file, which the component needs for other things."""
_TEXT: Final = "text/plain; charset=utf-8"


class PortTakenError(Exception):
    """The port for metrics cannot be opened; the text says which and what to do."""


class HealthServer(ThreadingTCPServer):
    """A small HTTP server in its own thread. When it is full, the oldest connection without a request is closed.

    `problems` returns one text for each thing that is wrong. If there are none, /healthz answers 200.
    """

    allow_reuse_address = True
    daemon_threads = True
    block_on_close = False
    request_queue_size = 4 * CONNECTIONS_MAX

    def __init__(
        self, port: int, registry: CollectorRegistry, problems: Callable[[], list[str]], *, host: str = LOOPBACK
    ) -> None:
        """Listen on `port` (0: a free one) of an IPv4 address. Raises PortTakenError."""
        try:
            super().__init__((host, port), _Handler)
        except OSError as error:
            raise PortTakenError(
                f"port {port} for metrics cannot be opened on {host} ({error.strerror}); choose another one with "
                "[metrics] port in the configuration or --metrics-port, or 0 for none"
            ) from error
        self.port: int = self.socket.getsockname()[1]
        self._registry = registry
        self._problems = problems
        self._scraping, self._lock = threading.Lock(), threading.Lock()
        self._open: dict[Any, tuple[bool, float]] = {}
        """For each connection: whether its request is complete, and when it began."""
        self._thread = threading.Thread(target=self.serve_forever, args=(STOP_POLL_S,), name="http", daemon=True)

    def start(self) -> None:
        """Answer requests from now on."""
        self._thread.start()

    def stop(self) -> None:
        """Close the port."""
        if self._thread.is_alive():
            self.socket.shutdown(socket.SHUT_RDWR)  # wakes its thread
            self.shutdown()
            self._thread.join()
        self.server_close()

    def answer(self, request: Any, path: str, accept: str) -> tuple[HTTPStatus, bytes, str]:
        """Status, body and content type for a complete request."""
        with self._lock:
            if request in self._open:
                self._open[request] = (True, self._open[request][1])
        if path == "/metrics":
            encode, content_type = choose_encoder(accept)
            with self._scraping:  # one scrape at a time: scrapes are costly, and must not delay /healthz
                return HTTPStatus.OK, encode(self._registry), content_type
        if path != "/healthz":
            return HTTPStatus.NOT_FOUND, b"there are /metrics and /healthz\n", _TEXT
        wrong = self._problems()
        status = HTTPStatus.SERVICE_UNAVAILABLE if wrong else HTTPStatus.OK
        return status, "".join(f"{text}\n" for text in wrong or ["ok"]).encode(), _TEXT

    def process_request(self, request: Any, client_address: Any) -> None:
        """Answer a new connection in its own thread."""
        with self._lock:
            if len(self._open) >= CONNECTIONS_MAX:
                self._end(min(self._open, key=self._open.__getitem__))
            self._open[request] = (False, time.monotonic())
        super().process_request(request, client_address)

    def service_actions(self) -> None:
        """End the connections that take too long."""
        since = time.monotonic() - REQUEST_WITHIN_S
        with self._lock:
            for request in [request for request, (_, began) in self._open.items() if began < since]:
                self._end(request)

    def shutdown_request(self, request: Any) -> None:
        """Close a connection, and make room."""
        with self._lock:
            self._open.pop(request, None)
        super().shutdown_request(request)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Log only for debugging: usually a client just went away."""
        _log.debug("request for metrics or health failed", exc_info=True)

    def _end(self, request: Any) -> None:
        """Shut a connection down, so that its thread sees the end and closes it."""
        del self._open[request]
        with contextlib.suppress(OSError):  # it is closed already
            request.shutdown(socket.SHUT_RDWR)


class _Handler(BaseHTTPRequestHandler):
    timeout = REQUEST_WITHIN_S
    server: HealthServer
    server_version = "piriscale"
    sys_version = ""

    def do_GET(self) -> None:
        self.wfile.write(self._begin_answer())

    def do_HEAD(self) -> None:
        self._begin_answer()

    def _begin_answer(self) -> bytes:
        """Send status and headers. Returns the body."""
        path, accept = self.path.partition("?")[0], self.headers.get("Accept", "")
        status, body, content_type = self.server.answer(self.request, path, accept)
        self.send_response(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        return body

    def log_message(self, *_: Any) -> None:
        """Log nothing: there may be a scrape every second."""
