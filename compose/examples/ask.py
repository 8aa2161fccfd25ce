"""A program that asks for more memory before a peak, and waits for the result. It uses no code of piriscale.

    python3 ask.py SOCKET NODE WORKLOAD MIB SECONDS

SOCKET is the private broker's, such as /run/piriscale-broker/1883/mqtt.sock. The container WORKLOAD gets at least
MIB for SECONDS. The request then ends by itself, even if this program has crashed. The exit code is 0 if the limit
is in force. Needs paho-mqtt 2.1 (Debian 13: python3-paho-mqtt, else from PyPI).
"""

import json
import queue
import sys
import time
import uuid
from contextlib import suppress
from typing import Any

import paho.mqtt.client as mqtt

PATIENCE_S = 30
REPEAT_S = 2


def ask(socket: str, action: dict[str, Any]) -> dict[str, Any]:
    """Send an action until its final status comes, and return that. Raises OSError, such as TimeoutError."""
    finals: queue.Queue[dict[str, Any]] = queue.Queue()

    def on_message(_client: mqtt.Client, _userdata: object, message: mqtt.MQTTMessage) -> None:
        with suppress(ValueError):  # an action in JSON is answered in JSON, but others may be MessagePack
            status = json.loads(message.payload)
            if status.get("action_id") == action["action_id"] and "outcome" in status:
                finals.put(status)

    client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, transport="unix")
    client.on_connect = lambda *_: client.subscribe("scaling/status", qos=1)
    client.on_subscribe = lambda *_: client.publish("scaling/action", json.dumps(action), qos=1)
    client.on_message = on_message
    client.connect(socket)
    client.loop_start()
    try:
        deadline = time.monotonic() + PATIENCE_S
        while time.monotonic() < deadline:
            with suppress(queue.Empty):
                return finals.get(timeout=REPEAT_S)
            client.publish("scaling/action", json.dumps(action), qos=1)  # the same id scales only once
        raise TimeoutError(f"no result within {PATIENCE_S} s; does piriscale run?")
    finally:
        client.disconnect()
        client.loop_stop()


def main() -> None:
    """Ask once. To keep the memory for longer, ask again with a new `action_id` before the time is up."""
    if len(sys.argv) != 6 or not all(map(str.isdecimal, sys.argv[4:])):
        sys.exit("usage: python3 ask.py SOCKET NODE WORKLOAD MIB SECONDS, such as mqtt.sock hpc-1 routing 512 600")
    socket, node, workload, mib, seconds = sys.argv[1:]
    action = {
        "action_id": f"ask-{uuid.uuid4().hex}",
        "node": node,
        "workload_id": workload,
        "target": {"memory_limit": int(mib)},
        "for_s": int(seconds),
    }
    try:
        status = ask(socket, action)
    except OSError as error:
        sys.exit(f"{socket}: {error}")
    if status["outcome"] != "COMPLETED":
        sys.exit(f"{status['outcome']} {status.get('reason')}: {status['message']}")
    print(f"{workload} has at least {mib} MiB for {seconds} s; the peak may begin")


if __name__ == "__main__":
    main()
