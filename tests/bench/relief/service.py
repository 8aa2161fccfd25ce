"""The service: answers what a trace asks of it, and tells how long that took. Runs inside a container.

`python3 -m tests.bench.relief.service TRACE SECONDS PORT TOPIC`; when it begins is retained at the broker.
"""

import json
import sys
import time
from typing import Final

from paho.mqtt.client import Client
from paho.mqtt.enums import CallbackAPIVersion
from paho.mqtt.subscribe import simple

from tests.bench.relief.traces import ANSWER_S, TRACES

BEGIN: Final = "relief/begin"
"""Topic: when the trace begins, by the monotonic clock; all containers share that."""
GIVEN_UP_S: Final = 1.0
"""Nobody waits longer for an answer; such a request costs nothing any more."""
TELL_S: Final = 0.2
GROWS_S: Final = 0.1
MIB: Final = 2**20


def main(name: str, seconds: str, port: str, topic: str) -> None:
    """Answer until the trace is over. Started again in the middle, it goes on with what waits then."""
    trace, lasts = TRACES[name], float(seconds)
    began = float(simple(f"{BEGIN}/{name}", port=int(port)).payload)  # type: ignore[no-untyped-call]
    client = Client(CallbackAPIVersion.VERSION2)
    client.connect("127.0.0.1", int(port))  # no thread of its own: it would wait behind the work
    held: list[bytes] = []
    slowest, told, grown = 0.0, began, max(began, time.monotonic())
    for at in trace.arrivals(lasts):
        arrived = began + at
        time.sleep(max(0.0, arrived - time.monotonic()))
        if time.monotonic() - arrived > GIVEN_UP_S:
            continue
        _work()
        now = time.monotonic()
        slowest = max(slowest, now - arrived + trace.waits_s(at / lasts))
        if now - told >= TELL_S:
            client.publish(topic, json.dumps({"latency_ms": round(slowest * 1000, 1)}))
            slowest, told = 0.0, now
        while now - grown >= GROWS_S:
            grown += GROWS_S
            if len(held) < trace.memory_mib(at / lasts):
                held.append(b"x" * MIB)


def _work() -> None:
    end = time.thread_time() + ANSWER_S
    while time.thread_time() < end:
        pass


if __name__ == "__main__":
    main(*sys.argv[1:])
