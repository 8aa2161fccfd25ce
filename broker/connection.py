"""One connection to the broker, from CONNECT to its end. Components publish and receive only through it."""

import asyncio
import logging
import time
from dataclasses import dataclass
from typing import Final, cast

from broker import packets
from broker.bus import BusCounts, Connected, Deliver, Delivery, Identity
from broker.frames import TopicPrefix
from broker.options import BrokerOptions
from broker.packets import REFUSED_FROM, BrokerLimits, reason_text
from broker.takeover import taken_over
from broker.thinning import OverloadFilter
from broker.tls import tls_trouble
from broker.window import SUBSCRIPTION_ID, SendQueue

_log = logging.getLogger(__name__)

READ_BYTES: Final = 64 * 1024
"""The size of one read. A full read means that more data is probably waiting, and that we cannot handle it all."""
GATHER_S: Final = 0.005
GATHER_AFTER: Final = 100
"""After this many QoS 0 messages in a row, each within `GATHER_S` of the last, reading pauses for `GATHER_S`.

The next messages are then read together. Waking up for each one would be a fifth of all the work.
"""
REFUSED_MAX: Final = 100
"""The maximum number of refused topics that are remembered. Each is logged once."""
LEAVE_S: Final = 1.0
"""How long writing the last packets may take."""

_SESSION_TAKEN_OVER: Final = 0x8E
_UNSUPPORTED_PROTOCOL: Final = 0x84
_WITH_WILL: Final = b"\x04"
# A retry cannot help when a CONNACK refuses the protocol, client id, password, permission or will.
_FATAL_CONNACKS: Final = frozenset({_UNSUPPORTED_PROTOCOL, 0x85, 0x86, 0x87, 0x8A, 0x8C, 0x90, 0x99, 0x9A, 0x9B})
_FATAL_DISCONNECTS: Final = frozenset({0x87, _SESSION_TAKEN_OVER})

_buffer: Final = memoryview(bytearray(READ_BYTES))
"""All connections share one buffer, because the data is copied out right after each read."""


@dataclass(frozen=True)
class End:
    """Why a connection ended. If the broker gave no reason, it is `silent` after CONNACK, `unanswered` before."""

    reason: str
    fatal: bool = False
    silent: bool = False
    unanswered: bool = False
    taken_over: bool = False


def refused(options: BrokerOptions, error: BaseException | None) -> End | None:
    """The `End` for a certificate that the broker refuses, or None if the error has another cause."""
    why = tls_trouble(error)
    return End(f"the broker {options} refuses us: {why}") if why else None


class Connection(asyncio.BufferedProtocol):
    """Does the MQTT handshake, delivers received messages, and sends queued frames. Runs on the event loop."""

    def __init__(
        self,
        number: int,
        options: BrokerOptions,
        identity: Identity,
        sending: SendQueue,
        counts: BusCounts,
        deliver: Deliver,
    ) -> None:
        self._loop = asyncio.get_running_loop()
        self.number = number
        self.ended: asyncio.Future[End] = self._loop.create_future()
        """Done when either side ends the connection. The connection is unusable after that."""
        self.granted_at: float | None = None
        """When the broker granted all subscriptions, on the monotonic clock. None until then."""
        self._options = options
        self._identity = identity
        self._sending = sending
        self._counts = counts
        self._deliver = deliver
        self._prefix = TopicPrefix(options.topic_prefix)
        self._splitter = packets.Splitter()
        self._filter = OverloadFilter(counts.thinned)
        self._limits = BrokerLimits()
        self._answered = False
        self._session_present = False
        self._unacknowledged: set[int] = set()
        self._unwritten: list[bytes] = []
        self._in_a_row = 0
        self._read_at = 0.0
        self._congested = False
        self._received = True
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Send CONNECT."""
        self._transport = cast("asyncio.Transport", transport)
        options, identity = self._options, self._identity
        self._send(
            packets.connect(
                identity.client_id,
                options,
                session_expiry_s=options.session_expiry_s if identity.persistent else 0,
                clean=not identity.persistent,
                will=self._prefix.add_to(identity.will) if identity.will else None,
            )
        )
        self._timer = self._loop.call_later(options.connect_timeout_s, self._keep_alive)

    def get_buffer(self, sizehint: int) -> memoryview:
        """The buffer to read into."""
        return _buffer

    def buffer_updated(self, nbytes: int) -> None:
        """Handle the bytes that were read. Invalid data ends this connection and has no other effect."""
        self._received = True
        try:
            read = self._splitter.split(bytes(_buffer[:nbytes]))
            for head, body in self._filter.keep(read) if nbytes == READ_BYTES else read:
                self._on_packet(head, body)
        except (ValueError, LookupError) as error:
            self.finish(End(f"the broker {self._options} sent invalid MQTT 5: {error!r}"))
        self.write()
        self._gather(full=nbytes > READ_BYTES // 2)

    def _gather(self, *, full: bool) -> None:
        """Pause reading for a moment while metrics come in a steady stream."""
        now = time.monotonic()
        if full or now > self._read_at + GATHER_S:
            self._in_a_row = 0
        self._read_at = now
        if self._in_a_row >= GATHER_AFTER and self._transport is not None and not self.ended.done():
            self._read_at += GATHER_S
            self._transport.pause_reading()
            self._loop.call_at(self._read_at, self._resume_reading)

    def _resume_reading(self) -> None:
        if self._transport is not None and not self.ended.done():
            self._transport.resume_reading()

    def pause_writing(self) -> None:
        """The broker reads too slowly."""
        self._congested = True

    def resume_writing(self) -> None:
        """The broker has caught up."""
        self._congested = False
        self.write()

    def connection_lost(self, exc: Exception | None) -> None:
        """The connection broke, or was closed without a DISCONNECT."""
        text = f"the connection to the broker {self._options} broke: {exc or 'closed'}"
        self.finish(refused(self._options, exc) or End(text, silent=self._answered, unanswered=not self._answered))

    def write(self) -> None:
        """Send queued frames while the window and the socket have room."""
        while (
            self.granted_at and not self._congested and not self.ended.done() and (taken := self._sending.take())
        ):
            frame, packet_id = taken
            self._send(packets.publish(frame, packet_id))
            self._counts.published += not frame.qos

    def ack(self, packet_id: int) -> None:
        """Acknowledge a delivery of this connection, once."""
        if packet_id in self._unacknowledged:
            self._unacknowledged.remove(packet_id)
            self._send(packets.packet(packets.PUBACK, packets.short(packet_id)))

    def leave(self, *, with_will: bool) -> None:
        """Send DISCONNECT. The broker then discards the will, or publishes it at once if `with_will`."""
        self._send(packets.packet(packets.DISCONNECT, _WITH_WILL if with_will else b""))
        self.flush()
        self.finish(End("left"), LEAVE_S)

    def finish(self, end: End, within_s: float = 0.0) -> None:
        """Close if open, with `within_s` to finish writing. Without DISCONNECT the broker publishes the will."""
        if self.ended.done():
            return
        self.ended.set_result(end)
        if self._transport is not None:
            self._timer.cancel()
            self._transport.close()
            self._loop.call_later(within_s, self._transport.abort)

    def _send(self, packet: bytes) -> None:
        """Buffer a packet. All packets of one loop iteration are written together."""
        if not self._unwritten:
            self._loop.call_soon(self.flush)
        self._unwritten.append(packet)

    def flush(self) -> None:
        """Write all buffered packets together."""
        unwritten, self._unwritten = self._unwritten, []
        if unwritten and self._transport is not None and not self.ended.done():
            self._transport.write(b"".join(unwritten))

    def _keep_alive(self) -> None:
        """Disconnect if the handshake is unfinished or nothing arrived since the last check. Otherwise ping."""
        if self.granted_at is None or not self._received:
            self.finish(End(f"no answer from the broker {self._options}"))
            return
        self._received = False
        self._send(packets.packet(packets.PINGREQ))
        self._timer = self._loop.call_later(self._options.keepalive_s, self._keep_alive)

    def _on_packet(self, head: int, body: bytes) -> None:
        """Handle a packet. Raises ValueError or LookupError for an invalid one."""
        match head & 0xF0:
            case packets.PUBLISH:
                self._on_publish(*packets.read_publish(head, body), retained=bool(head & 1))
            case packets.CONNACK:
                self._on_connack(body)
            case packets.SUBACK:
                self._on_suback(packets.granted(body))
            case packets.PUBACK:
                self._on_puback(body[0] << 8 | body[1], body[2] if len(body) > 2 else 0)
            case packets.DISCONNECT:
                self._on_disconnect(body[0] if body else 0)
            case packets.PINGRESP:
                pass
            case _:
                raise ValueError(f"packet {head:#x}")

    def _on_publish(self, whole_topic: str, packet_id: int, payload: bytes, *, retained: bool) -> None:
        self._in_a_row = 0 if packet_id else self._in_a_row + 1
        if packet_id:
            self._unacknowledged.add(packet_id)
        topic = self._prefix.strip(whole_topic)
        if topic is None:  # the session still has subscriptions with an older prefix
            self.ack(packet_id)
        else:
            self._deliver(Delivery(topic, payload, retained, int(packet_id > 0), self.number, packet_id))

    def _on_connack(self, body: bytes) -> None:
        code = body[1] if len(body) > 2 else _UNSUPPORTED_PROTOCOL  # older brokers send a shorter CONNACK
        if code >= REFUSED_FROM:
            why = reason_text(packets.CONNACK, code)
            text = f"the broker {self._options} refuses client {self._identity.client_id}: {why}"
            self.finish(End(text, fatal=code in _FATAL_CONNACKS))
            return
        self._answered, self._session_present = True, bool(body[0] & 1)
        self._limits = BrokerLimits.read(body[2:])
        if not self._limits.qos_max:
            self.finish(End(f"the broker {self._options} has no QoS 1", fatal=True))
        elif self._identity.subscribes_first:
            self._subscribe()
            self._send_birth()
        else:
            self._send_birth()
            self._subscribe()

    def _send_birth(self) -> None:
        if self._identity.birth is not None:
            birth = self._prefix.add_to(self._identity.birth)
            self._send(packets.publish(birth, self._sending.sent_besides() if birth.qos else 0))

    def _subscribe(self) -> None:
        wanted = [(self._prefix.add(each.filter), each.qos) for each in self._identity.subscriptions]
        if wanted:
            self._send(packets.subscribe(SUBSCRIPTION_ID, wanted))
        else:
            self._begin()

    def _on_suback(self, codes: bytes) -> None:
        for wanted, code in zip(self._identity.subscriptions, codes, strict=True):
            if not wanted.qos <= code < REFUSED_FROM:
                which = f"{wanted.filter} (QoS {wanted.qos}) of {self._identity.client_id}"
                why = reason_text(packets.SUBACK, code)
                text = f"the broker {self._options} refuses the subscription {which}: {why}"
                self.finish(End(text, fatal=True))
                return
        self._begin()

    def _begin(self) -> None:
        """Start normal operation: the broker has accepted the client and granted all subscriptions."""
        counts, limits = self._counts, self._limits
        self.granted_at = time.monotonic()
        counts.connections += 1
        counts.refused.clear()
        if dropped := self._sending.connected(limits.receive_maximum, limits.packet_max):
            counts.dropped_out += dropped
            _log.error("dropped %d messages above the broker's limit of %s bytes", dropped, limits.packet_max)
        self._deliver(Connected(self.number, self._session_present))

    def _on_puback(self, packet_id: int, code: int) -> None:
        topic = self._sending.acknowledged(packet_id)
        if topic is None:
            return
        counts = self._counts
        if code < REFUSED_FROM:
            counts.published += 1
            counts.refused.pop(topic, None)
            return
        counts.negative_acks += 1
        why = reason_text(packets.PUBACK, code)
        if not topic:
            self._refuse_birth(why)
        elif topic not in counts.refused and len(counts.refused) < REFUSED_MAX:
            counts.refused[topic] = why
            _log.error("the broker does not let %s publish on %s: %s", self._identity.client_id, topic, why)

    def _refuse_birth(self, why: str) -> None:
        """The broker refused our birth message. End for good: its access rules do not match our identity."""
        who = self._identity.principal or self._identity.client_id
        topic = self._identity.birth.topic if self._identity.birth else ""
        text = (
            f"the broker {self._options} does not let {who} publish on {topic}: {why}; its access rules "
            "lack this identity, or the certificate or user belongs to another one"
        )
        self.finish(End(text, fatal=True))

    def _on_disconnect(self, code: int) -> None:
        if code == _SESSION_TAKEN_OVER:
            self.finish(End(taken_over(self._identity.client_id), fatal=True, taken_over=True))
            return
        why = reason_text(packets.DISCONNECT, code)
        text = f"the broker {self._options} ends the connection: {why}"
        self.finish(End(text, fatal=code in _FATAL_DISCONNECTS, silent=not code))
