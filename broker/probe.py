"""Asks the broker for its limits and permissions, and leaves no trace. For `piriscale doctor`.

The probe publishes with QoS 2 and never releases the message. The broker answers, and discards the message on
disconnect. So no subscriber receives it. (The standard lets a broker forward it at once; Mosquitto does not.)
"""

import contextlib
import math
import select
import time
from collections import deque
from collections.abc import Sequence
from dataclasses import replace
from typing import Final, TypeVar

from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.subscribeoptions import SubscribeOptions

from broker.frames import TopicPrefix
from broker.limits import BrokerLimits
from broker.link import READ_MAX, Broken, Connack, Disconnect, Packet, Puback, Received, Suback
from broker.options import BrokerOptions
from broker.paho_client import PahoClient, explained, properties
from broker.window import WINDOW
from schemas.codec import Frame

P = TypeVar("P", Connack, Suback, Puback)

_UNSUPPORTED_PROTOCOL: Final = 0x84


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
        # paho 2.1 waits for the handshake of a WebSocket as long as the keep-alive is.
        brief = replace(options, connect_timeout_s=self._left_s(), keepalive_s=math.ceil(within_s))
        self._client = PahoClient(brief, client_id, options.tls.context() if options.tls else None)
        self._received = Received(self._client)
        self._read: deque[Packet] = deque()
        try:
            self._client.dial(session_expiry_s=session_expiry_s)
            self.limits = self._await_connack()
        except BaseException:
            self._client.close()
            raise

    def __exit__(self, *_: object) -> None:
        """Disconnect. The session ends, and the broker discards all unreleased messages."""
        self._client.disconnect(properties=properties(PacketTypes.DISCONNECT, SessionExpiryInterval=0))
        self._client.close()

    def may_publish(self, topics: Sequence[str], payload: bytes) -> dict[str, int]:
        """The reason code for an unreleased QoS 2 message on each topic. 0 means that the broker accepts it.

        One connection can test at most `capacity` topics.
        """
        for number, topic in enumerate(topics, start=1):
            self._client.send(Frame(self._prefix.add(topic), payload, qos=2), number)
        answers = {answer.packet_id: answer.reason.value for answer in (self._await(Puback) for _ in topics)}
        return {topic: answers[number] for number, topic in enumerate(topics, start=1)}

    @property
    def capacity(self) -> int:
        """How many topics one connection can test. 0 if the broker has no QoS 2."""
        return min(self.limits.receive_maximum, WINDOW) if self.limits.qos_max == 2 else 0

    def may_subscribe(self, filters: Sequence[str]) -> dict[str, int]:
        """The reason code for a subscription to each filter. A code below 3 is the granted QoS."""
        if not filters:
            return {}
        self._client.subscribe([(self._prefix.add(each), SubscribeOptions(qos=1)) for each in filters])
        return {each: reason.value for each, reason in zip(filters, self._await(Suback).reasons, strict=True)}

    def _await_connack(self) -> BrokerLimits:
        connack = self._await(Connack)
        if connack.reason.value == _UNSUPPORTED_PROTOCOL:
            raise self._error("does not speak MQTT 5")
        if connack.reason.is_failure:
            raise self._error(f"refuses: {explained(connack.reason, connack.properties)}")
        return BrokerLimits.of(connack.properties)

    def _await(self, kind: type[P]) -> P:
        """The next packet of a kind; other packets are skipped."""
        while True:
            while not self._read:
                self._receive()
            packet = self._read.popleft()
            if isinstance(packet, kind):
                return packet
            if isinstance(packet, Disconnect):
                raise self._error(f"ends the connection: {explained(packet.reason, packet.properties)}")
            if isinstance(packet, Broken):
                raise self._error(
                    "sent a packet that cannot be read" if packet.invalid else "closed the connection"
                )

    def _receive(self) -> None:
        if (opened := self._client.socket()) is None:
            raise self._error("closed the connection")
        if not self._client.has_unread():
            ready = select.poll()
            ready.register(opened.fileno(), select.POLLIN | (select.POLLOUT if self._client.want_write() else 0))
            ready.poll(self._left_s() * 1000)
        self._client.loop_write()
        self._received.read(READ_MAX)
        self._read += self._received.take()

    def _left_s(self) -> float:
        left_s = self._until - time.monotonic()
        if left_s <= 0:
            raise TimeoutError(f"the broker {self._options} does not answer in time")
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
