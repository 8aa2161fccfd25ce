"""Asks the broker for its limits and permissions, and leaves no trace. For `piriscale doctor`.

The probe publishes with QoS 2 and never releases the message. The broker answers, and discards the message on
disconnect. So no subscriber receives it. (The standard lets a broker forward it at once; Mosquitto does not.)
"""

import contextlib
import socket
import time
from collections import deque
from collections.abc import Sequence
from typing import Final

from broker import packets
from broker.frames import TopicPrefix
from broker.options import BrokerOptions
from broker.packets import REFUSED_FROM, BrokerLimits, reason_text
from broker.window import WINDOW
from schemas.codec import Frame

_LEAVE: Final = b"\0\5\x11" + bytes(4)
"""The body of DISCONNECT: a normal disconnect that ends the session now."""
_READ_BYTES: Final = 64 * 1024


class Probe(contextlib.AbstractContextManager["Probe"]):
    """One MQTT 5 connection under a client id of its own; used as a context manager.

    The constructor and all methods raise OSError when the broker cannot be reached, refuses, or stays silent.
    """

    def __init__(
        self, options: BrokerOptions, client_id: str, within_s: float, *, session_expiry_s: int = 0
    ) -> None:
        """Connect. It asks for `session_expiry_s` only to learn whether that is granted."""
        self._options = options
        self._until = time.monotonic() + within_s
        self._prefix = TopicPrefix(options.topic_prefix)
        self._splitter = packets.Splitter()
        self._read: deque[packets.Packet] = deque()
        self._socket = socket.create_connection((options.host, options.port), timeout=self._left_s())
        try:
            if options.tls is not None:
                self._socket = options.tls.context().wrap_socket(self._socket, server_hostname=options.host)
            self._send(packets.connect(client_id, options, session_expiry_s=session_expiry_s))
            self.limits = self._await_connack()
        except BaseException:
            self._socket.close()
            raise

    def __exit__(self, *_: object) -> None:
        """Disconnect. The session ends, and the broker discards all unreleased messages."""
        with self._socket, contextlib.suppress(OSError):  # gone already
            self._send(packets.packet(packets.DISCONNECT, _LEAVE))

    def may_publish(self, topics: Sequence[str], payload: bytes) -> dict[str, int]:
        """The reason code for an unreleased QoS 2 message on each topic. 0 means that the broker accepts it.

        One connection can test at most `capacity` topics.
        """
        for number, topic in enumerate(topics, start=1):
            self._send(packets.publish(Frame(self._prefix.add(topic), payload, qos=2), number))
        bodies = (self._await(packets.PUBREC) for _ in topics)
        answers = {int.from_bytes(body[:2]): int.from_bytes(body[2:3]) for body in bodies}
        return {topic: answers[number] for number, topic in enumerate(topics, start=1)}

    @property
    def capacity(self) -> int:
        """How many topics one connection can test. 0 if the broker has no QoS 2."""
        return min(self.limits.receive_maximum, WINDOW) if self.limits.qos_max == 2 else 0

    def may_subscribe(self, filters: Sequence[str]) -> dict[str, int]:
        """The reason code for a subscription to each filter. A code below 3 is the granted QoS."""
        if not filters:
            return {}
        self._send(packets.subscribe(1, [(self._prefix.add(each), 1) for each in filters]))
        return dict(zip(filters, packets.granted(self._await(packets.SUBACK)), strict=True))

    def _await_connack(self) -> BrokerLimits:
        body = self._await(packets.CONNACK)
        if len(body) < 3:
            raise self._error("does not speak MQTT 5")
        if body[1] >= REFUSED_FROM:
            raise self._error(f"refuses: {reason_text(packets.CONNACK, body[1])}")
        try:
            return BrokerLimits.read(body[2:])
        except ValueError as error:
            raise self._error(f"sent {error}") from error

    def _await(self, kind: int) -> bytes:
        """The body of the next packet of a kind; other packets are skipped."""
        while True:
            while not self._read:
                self._receive()
            head, body = self._read.popleft()
            if head & 0xF0 == kind:
                return body
            if head == packets.DISCONNECT:
                raise self._error(f"ends the connection: {reason_text(head, body[0] if body else 0)}")

    def _receive(self) -> None:
        self._socket.settimeout(self._left_s())
        if not (data := self._socket.recv(_READ_BYTES)):
            raise self._error("closed the connection")
        try:
            self._read += self._splitter.split(data)
        except ValueError as error:
            raise self._error("does not speak MQTT 5") from error

    def _send(self, packet: bytes) -> None:
        self._socket.settimeout(self._left_s())
        self._socket.sendall(packet)

    def _left_s(self) -> float:
        left_s = self._until - time.monotonic()
        if left_s <= 0:
            raise self._error("does not answer in time")
        return left_s

    def _error(self, what: str) -> ConnectionError:
        return ConnectionError(f"the broker {self._options} {what}")


def ask_to_publish(
    options: BrokerOptions, client_id: str, topics: Sequence[str], payload: bytes, within_s: float
) -> dict[str, int]:
    """The reason code for each topic, using as many connections as needed. Empty if the broker has no QoS 2."""
    until, found = time.monotonic() + within_s, dict[str, int]()
    while len(found) < len(topics):
        with Probe(options, client_id, until - time.monotonic()) as probe:
            if not probe.capacity:
                break
            found |= probe.may_publish(topics[len(found) :][: probe.capacity], payload)
    return found
