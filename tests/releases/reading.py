"""What the metrics_adapter on the path publishes for labels, a file and an endpoint. `probe.py` calls it.

The clock and the network are simulated, but the adapter's own HTTP client reads the bytes. A value such as `10/s`
in what the endpoint offers grows at that rate.
"""

import re
import tomllib

from tests.releases.generated.network import Clock, Network

PORT = 8000
LAST_SECONDS = 3
PROBED_MS = 10
"""What /health takes."""


class Endpoint:
    """`pages` has the answers of a path in turn, and the last one repeats. Any other path gives `text`."""

    def __init__(self, pages=None, tls=False, starved=False):
        self.pages, self.tls, self.starved, self.text = pages or {}, tls, starved, ""

    def answer(self, path):
        plain = [(PROBED_MS / 1000, f"HTTP/1.0 200 OK\r\n\r\n{self.text}")]
        answers = self.pages.get(path, [plain])
        parts = answers.pop(0) if answers[1:] else answers[0]
        return ((after_s, text.encode()) for after_s, text in parts)


def readings(cases):
    network = Network(Clock())
    return {name: _reading(network, **case) for name, case in cases.items()}


def _reading(network, labels, file, offered, seconds=LAST_SECONDS, server=None):
    """The distinct last values of each published metric, and whether a source has an error; None: a bad file."""
    from components.node_agent.labels import own_policy

    from broker.bus import Delivery
    from components.common.component import Call, Instant
    from components.common.settings import Settings
    from components.metrics_adapter import build
    from schemas.metrics import AppMetrics
    from schemas.node import ContainerReport, NodeSnapshot
    from schemas.sources import NodeSources

    server = network.servers[PORT] = Endpoint(**server or {})
    labels, file = (text.replace("PORT", str(PORT)) for text in (labels, file))
    try:
        settings = Settings.model_validate(tomllib.loads(file) | {"node_agent": {"node": "n"}})
    except ValueError:
        return None
    policy = own_policy(dict(f"piriscale.{label}".split("=") for label in labels.split()))
    nav = ContainerReport(workload_id="nav", address="127.0.0.1", running=True, started_at=1, policy=policy)
    adapter, found = build(settings, print), {}
    adapter.connected(Instant(0, 0))
    adapter.handle(NodeSnapshot(node="n", boot_id=1, seq=1, trigger="PERIODIC", containers=[nav]), Instant(0, 0))
    for second in range(1, seconds + 1):
        now = Instant(second, 1000 * second)
        server.text = re.sub(
            r"(\S+)/s$", lambda rate, s=second: str(float(rate[1]) * s), offered, flags=re.MULTILINE
        )
        message = Delivery("nav/stats", offered.encode(), retained=False, qos=0, foreign=True)
        outputs = [*adapter.tick(now), *adapter.handle(message, now)]
        while outputs:
            if isinstance(output := outputs.pop(), Call):
                outputs += adapter.handle(output.run(), now)
            elif isinstance(output, AppMetrics) and second > seconds - LAST_SECONDS:
                for metric, value in output.measures.items():
                    found.setdefault(metric, set()).add(round(value, 3))
    (status,) = (one for one in adapter.connected(now) if isinstance(one, NodeSources))
    values = {metric: sorted(values) for metric, values in found.items()}
    return {"values": values, "faulty": any(one.error for one in status.sources)}
