"""A moved clock, and the containers' HTTP servers on it. Nothing here opens a socket or waits.

The adapter's own HTTP client reads real bytes from these connections. Each read moves the clock to the time at
which the bytes arrive. So an answer takes exactly its stated time, and a time-out of 5 s costs nothing.
"""

import io
import itertools
import socket
import ssl
import time

EPOCH_S = 1_780_000_000
FAST_S, SLOW_S, STALLED_S = 0.02, 0.9, 60.0
LARGE_BYTES = 3 * 2**20
BUCKETS_S = (0.01, 0.025, 0.1, 0.3, 0.85, 1.0, "+Inf")


class Clock:
    """Takes the place of this process's clocks. It must be made before the components are imported."""

    def __init__(self):
        self.seconds = 1000.0
        time.monotonic = lambda: self.seconds
        time.time = lambda: EPOCH_S + self.seconds
        time.time_ns = lambda: round((EPOCH_S + self.seconds) * 1e9)


class Network:
    """Takes the place of this process's outgoing connections. `servers` has the server of each port."""

    def __init__(self, clock):
        self.servers = {}

        def connect(address, timeout=None, *_, **__):
            if address[1] not in self.servers:
                raise ConnectionRefusedError
            return Connection(self.servers[address[1]], clock, timeout)

        socket.create_connection = connect
        ssl.SSLContext.wrap_socket = lambda _context, connection, **_: connection.shake_hands()


class Server:
    """The server of one container. What `follows` the load is slow while the container has too little CPU."""

    def __init__(self, port, tls=False, pages=None, metrics=()):
        self.port, self.tls, self.pages, self.metrics = port, tls, pages or {}, metrics
        self.starved = False
        self._requests = {FAST_S: 0.0, SLOW_S: 0.0}

    def took_s(self, follows=True):
        return SLOW_S if follows and self.starved else FAST_S

    def work(self, seconds):
        """Count 20 requests a second for the histograms."""
        self._requests[self.took_s()] += 20 * seconds

    def answer(self, path):
        """The parts of the answer, each with the seconds since the one before."""
        page = self.pages.get(path, {"status": 404})
        head = f"HTTP/1.1 {page.get('status', 200)} X\r\n"
        head += f"Location: {page['location']}\r\n" if "location" in page else ""
        took_s = self.took_s(page.get("follows", False))
        if page.get("body") == "stream":
            first = (took_s, f"{head}Transfer-Encoding: chunked\r\n\r\n".encode())
            return itertools.chain([first], itertools.repeat((0.5, b"5\r\ntick\n\r\n")))
        body = {"large": lambda: bytes(LARGE_BYTES), "metrics": self._exposition}.get(page.get("body"), bytes)()
        return iter([(took_s, f"{head}Content-Length: {len(body)}\r\n\r\n".encode() + body)])

    def _exposition(self):
        lines = {}
        for metric in self.metrics:
            name, kind = metric["name"], metric["type"]
            lines.setdefault(name, [f"# TYPE {name} {kind}"]).extend(self._series(**metric))
        return "".join(f"{line}\n" for family in lines.values() for line in family).encode()

    def _series(self, name, follows, route="/", **metric):
        if metric["type"] == "gauge":
            return [f"{name} {self.took_s(follows) * (1000 if name.endswith('_ms') else 1)}"]
        counts = {took if follows else FAST_S: 0 for took in self._requests}
        for took, count in self._requests.items():
            counts[took if follows else FAST_S] += round(count)
        within = {bound: sum(n for took, n in counts.items() if took <= float(bound)) for bound in BUCKETS_S}
        return [
            *(f'{name}_bucket{{route="{route}",le="{bound}"}} {count}' for bound, count in within.items()),
            f'{name}_sum{{route="{route}"}} {sum(took * count for took, count in counts.items())}',
            f'{name}_count{{route="{route}"}} {within["+Inf"]}',
        ]


class Connection:
    """What the HTTP clients of all releases use of a socket."""

    def __init__(self, server, clock, timeout_s):
        self._server, self._clock, self._timeout_s = server, clock, timeout_s
        self._parts, self._unread, self._secure = iter(()), io.BytesIO(), False

    def shake_hands(self):
        """A handshake takes CPU, so it stalls in a container that has too little."""
        if not self._server.tls:
            error = ssl.SSLError(1, "[SSL: WRONG_VERSION_NUMBER] wrong version number")
            error.reason = "WRONG_VERSION_NUMBER"
            raise error
        self._wait(STALLED_S if self._server.starved else FAST_S, "The handshake operation timed out")
        self._secure = True
        return self

    def sendall(self, request):
        if self._server.tls == self._secure:
            self._parts = self._server.answer(request.split()[1].decode())

    def recv(self, size):
        if not (data := self._unread.read(size)) and (part := next(self._parts, None)):
            self._wait(part[0], "timed out")
            self._unread = io.BytesIO(part[1])
            return self._unread.read(size)
        return data

    def recv_into(self, buffer):
        data = self.recv(len(buffer))
        buffer[: len(data)] = data
        return len(data)

    def _wait(self, seconds, text):
        self._clock.seconds += min(seconds, self._timeout_s)
        if seconds > self._timeout_s:
            raise TimeoutError(text)

    def settimeout(self, seconds):
        self._timeout_s = seconds

    def setsockopt(self, *_):
        pass

    def close(self):
        pass

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass
