"""/metrics for Prometheus and /healthz for supervisors, on loopback by default."""

import contextlib
import logging
import socket
import threading
import time
from collections.abc import Callable
from functools import partial
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

_log = logging.getLogger(__name__)

LOOPBACK: Final = "127.0.0.1"
REQUEST_WITHIN_S: Final = 5.0
"""From the connection to the end of the answer."""
STOP_POLL_S: Final = 0.1
CONNECTIONS_MAX: Final = 32
"""Each connection takes a thread and a file, which the component needs for other things."""


class PortTakenError(Exception):
    """The port for metrics cannot be opened; the text says which and what to do."""


class _Server(ThreadingTCPServer):
    """Slow clients make room: with too many connections, the oldest one without a request is closed."""

    allow_reuse_address = True
    daemon_threads = True
    block_on_close = False
    request_queue_size = 4 * CONNECTIONS_MAX

    def __init__(self, address: tuple[str, int], handler: type[BaseHTTPRequestHandler]) -> None:
        self._lock = threading.Lock()
        self._asking: dict[Any, float] = {}
        """Connections whose request is not complete, oldest first, and when they began."""
        self._answered: dict[Any, float] = {}
        super().__init__(address, handler)

    def process_request(self, request: Any, client_address: Any) -> None:
        """Answer in a thread of its own."""
        with self._lock:
            if len(self._asking) + len(self._answered) >= CONNECTIONS_MAX:
                held = self._asking or self._answered
                oldest = next(iter(held))
                del held[oldest]  # its thread ends in a moment; it must not be chosen again meanwhile
                _end(oldest)
            self._asking[request] = time.monotonic()
        super().process_request(request, client_address)

    def asked(self, request: Any) -> None:
        """Note that a connection's request is complete."""
        with self._lock:
            if request in self._asking:
                self._answered[request] = self._asking.pop(request)

    def service_actions(self) -> None:
        """End what takes too long, reading and answering together."""
        since = time.monotonic() - REQUEST_WITHIN_S
        with self._lock:
            late = [
                each for held in (self._asking, self._answered) for each, began in held.items() if began < since
            ]
        for each in late:
            _end(each)

    def shutdown_request(self, request: Any) -> None:
        """Close a connection, and make room."""
        with self._lock:
            self._asking.pop(request, None)
            self._answered.pop(request, None)
        super().shutdown_request(request)

    def handle_error(self, request: Any, client_address: Any) -> None:
        """A client that went away is no event of ours."""
        _log.debug("request for metrics or health failed", exc_info=True)


class HealthServer:
    """A small HTTP server in a thread of its own.

    `problems` gives what is wrong, one text each; none: /healthz answers 200.
    """

    def __init__(
        self,
        port: int,
        registry: "CollectorRegistry",
        problems: Callable[[], list[str]],
        *,
        host: str = LOOPBACK,
    ) -> None:
        """Listen on `port` (0: a free one) of an IPv4 address. Raises PortTakenError."""
        try:
            self._server = _Server((host, port), _handler(registry, problems))
        except OSError as error:
            raise PortTakenError(
                f"port {port} for metrics cannot be opened on {host} ({error.strerror}); choose another one with "
                "[metrics] port in the configuration or --metrics-port, or 0 for none"
            ) from error
        serve = partial(self._server.serve_forever, poll_interval=STOP_POLL_S)
        self._thread = threading.Thread(target=serve, name="http", daemon=True)

    @property
    def address(self) -> tuple[str, int]:
        """Host and port it listens on."""
        host, port = self._server.server_address[:2]
        return str(host), int(port)

    @property
    def port(self) -> int:
        """The port it listens on."""
        return self.address[1]

    def start(self) -> None:
        """Answer requests from now on."""
        self._thread.start()

    def stop(self) -> None:
        """Close the port."""
        if self._thread.is_alive():
            self._server.shutdown()
            self._thread.join()
        self._server.server_close()


def _end(connection: Any) -> None:
    """Shut a connection down, so that its thread sees the end and closes it."""
    with contextlib.suppress(OSError):  # it is closed already
        connection.shutdown(socket.SHUT_RDWR)


def _handler(registry: "CollectorRegistry", problems: Callable[[], list[str]]) -> type[BaseHTTPRequestHandler]:
    scraping = threading.Lock()

    class Handler(BaseHTTPRequestHandler):
        timeout = REQUEST_WITHIN_S
        server: _Server
        server_version = "piriscale"
        sys_version = ""

        def do_GET(self) -> None:
            self.server.asked(self.request)
            match self.path.partition("?")[0]:
                case "/metrics":
                    with scraping:  # one scrape at a time: scrapes are costly, and must not delay /healthz
                        answer = _exposition(registry, self.headers.get("Accept", ""))
                    self._answer(HTTPStatus.OK, *answer)
                case "/healthz":
                    wrong = problems()
                    status = HTTPStatus.SERVICE_UNAVAILABLE if wrong else HTTPStatus.OK
                    self._answer(status, "".join(f"{text}\n" for text in wrong or ["ok"]).encode())
                case _:
                    self._answer(HTTPStatus.NOT_FOUND, b"there are /metrics and /healthz\n")

        def _answer(
            self, status: HTTPStatus, body: bytes, content_type: str = "text/plain; charset=utf-8"
        ) -> None:
            self.send_response(status)
            self.send_header("Content-Type", content_type)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            """Silent: a scrape a second is no event."""

    return Handler


def _exposition(registry: "CollectorRegistry", accept: str) -> tuple[bytes, str]:
    from prometheus_client.exposition import choose_encoder

    encode, content_type = choose_encoder(accept)
    return encode(registry), content_type
