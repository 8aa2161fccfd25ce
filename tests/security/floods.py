"""A MonitoringServer beside an ECU that floods the broker with valid metrics."""

import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

from tests.fixtures.broker import running_broker
from tests.fixtures.up import toml
from tests.system.foreign import ForeignClient

PROGRAM = str(Path(sys.executable).with_name("piriscale"))
FLOOD = """
import socket, sys, time
port, rate, topics = map(int, sys.argv[1:4])
def packet(number):
    topic = b"metrics/noisy/app/x%d" % (number % topics)
    body = len(topic).to_bytes(2, "big") + topic + b'{"latency_ms": 5, "values": {"a": 1, "b": 2}}'
    return b"\\x30" + bytes([len(body)]) + body
sock = socket.create_connection(("127.0.0.1", port))
sock.sendall(bytes.fromhex("100c00044d5154540402003c0000"))
burst = max(1, rate // 200)
data = [b"".join(packet(number) for number in range(at, at + burst)) for at in range(0, topics + burst, burst)]
begin, sent = time.monotonic(), 0
while True:
    sock.sendall(data[sent // burst % len(data)])
    sent += burst
    late = begin + sent / rate - time.monotonic()
    if late > 0:
        time.sleep(late)
    elif late < -1:
        begin, sent = time.monotonic(), 0
"""


@contextmanager
def flood(port, rate, topics):
    """So many messages a second, from another process."""
    with subprocess.Popen([sys.executable, "-c", FLOOD, *map(str, (port, rate, topics))]) as process:
        try:
            time.sleep(3)
            yield
        finally:
            process.kill()


@contextmanager
def watched(folder):
    """Gives a client, the broker's port, MonitoringServer's process and its configuration."""
    with running_broker() as broker:
        sections = {
            "broker": {"url": f"mqtt://127.0.0.1:{broker.port}"},
            "metrics": {"port": 0},
            "monitoring": {"window": 1, "needed": 1, "thresholds": [{"workload": "nav*", "latency_ms": 300}]},
        }
        (file := folder / "piriscale.toml").write_text(toml(sections))
        with (
            subprocess.Popen([PROGRAM, "run", "monitoring_server", "-c", file]) as server,
            ForeignClient(broker.port, subscribe=("perf/degraded", "component/#")) as client,
        ):
            try:
                ready = "component/monitoring_server/main", lambda body: body["state"] == "ready"
                client.await_message(*ready, timeout_s=60)
                yield client, broker.port, server, file
            finally:
                server.kill()
