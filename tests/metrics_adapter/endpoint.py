"""A real TCP server on loopback that answers as a test tells it to, well or badly."""

import contextlib
import socketserver
import threading


class _Server(socketserver.ThreadingTCPServer):
    request_queue_size = 256


def ok(body):
    return b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)


@contextlib.contextmanager
def serving(answer, tls=None):
    """Yields its URL and the request lines so far. `answer` is bytes, or makes the pieces to send."""
    requests = []

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError):
                requests.append(self.rfile.readline().decode().strip())
                while self.rfile.readline().strip():
                    pass
                for piece in [answer] if isinstance(answer, bytes) else answer():
                    self.wfile.write(piece)

    with _Server(("127.0.0.1", 0), Handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield f"http{'s' if tls else ''}://127.0.0.1:{server.server_address[1]}", requests
        finally:
            server.shutdown()
