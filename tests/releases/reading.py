"""What the metrics_adapter on the path publishes for labels, a file and a real endpoint. `probe.py` calls it.

The clock is simulated. A value such as `10/s` in what the endpoint offers grows at that rate.
"""

import re
import threading
import time
import tomllib
from http.server import BaseHTTPRequestHandler, HTTPServer

SECONDS = 3
PROBED_MS = 10
"""The least that /health takes. All other values of the cases are smaller, so a sample shows its source."""


class Endpoint(BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/health":
            time.sleep(PROBED_MS / 1000)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(self.server.text.encode())

    def log_message(self, *_):
        pass


def readings(cases):
    with HTTPServer(("127.0.0.1", 0), Endpoint) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            return {name: _reading(server, **case) for name, case in cases.items()}
        finally:
            server.shutdown()


def _reading(server, labels, file, offered):
    """The distinct values of each published metric; None: the file is refused."""
    from broker.bus import Delivery
    from components.common.component import Call, Instant
    from components.common.settings import Settings
    from components.metrics_adapter import build
    from components.node_agent.labels import own_policy
    from schemas.metrics import AppMetrics
    from schemas.node import ContainerReport, NodeSnapshot

    labels, file = (text.replace("PORT", str(server.server_port)) for text in (labels, file))
    try:
        settings = Settings.model_validate(tomllib.loads(file) | {"node_agent": {"node": "n"}})
    except ValueError:
        return None
    policy = own_policy(dict(f"piriscale.{label}".split("=") for label in labels.split()))
    nav = ContainerReport(workload_id="nav", address="127.0.0.1", running=True, started_at=1, policy=policy)
    adapter, found = build(settings, print), {}
    adapter.connected(Instant(0, 0))
    adapter.handle(NodeSnapshot(node="n", boot_id=1, seq=1, trigger="PERIODIC", containers=[nav]), Instant(0, 0))
    for second in range(1, SECONDS + 1):
        now = Instant(second, 1000 * second)
        server.text = re.sub(
            r"(\S+)/s$", lambda rate, s=second: str(float(rate[1]) * s), offered, flags=re.MULTILINE
        )
        message = Delivery("nav/stats", offered.encode(), retained=False, qos=0, foreign=True)
        outputs = [*adapter.tick(now), *adapter.handle(message, now)]
        while outputs:
            if isinstance(output := outputs.pop(), Call):
                outputs += adapter.handle(output.run(), now)
            elif isinstance(output, AppMetrics):
                for metric, value in output.measures.items():
                    probed = metric == "latency_ms" and value >= PROBED_MS
                    found.setdefault(metric, set()).add("probed" if probed else round(value, 3))
    return {metric: sorted(values, key=str) for metric, values in found.items()}
