"""One connection to the broker, from CONNECT to its end. All that components say and hear goes through here."""

import asyncio
import logging
import time
from dataclasses import dataclass
from typing import Final, cast

from paho.mqtt.packettypes import PacketTypes

from broker import packets
from broker.bus import BusCounts, Connected, Deliver, Delivery, Identity
from broker.frames import TopicPrefix
from broker.options import BrokerOptions
from broker.packets import REFUSED_FROM, Promises, reason_text
from broker.takeover import taken_over
from broker.thinning import Message, Sieve
from broker.tls import tls_trouble
from broker.window import SUBSCRIPTION_ID, SendQueue

_log = logging.getLogger(__name__)

READ_BYTES: Final = 64 * 1024
"""Read at once. If so much waited, more is likely to wait, and not all of it can be handled."""
GATHER_S: Final = 0.005
GATHER_AFTER: Final = 100
"""After so many messages of QoS 0 in a row, each within `GATHER_S`, more gather in the socket for that long.

To wake up for each of them would be a fifth of all the work.
"""
REFUSED_MAX: Final = 100
"""Topics that are remembered as refused, and told once in the log."""
LEAVE_S: Final = 1.0
"""How long the last words may take to be written."""

_SESSION_TAKEN_OVER: Final = 0x8E
_UNSUPPORTED_PROTOCOL: Final = 0x84
_WITH_WILL: Final = b"\x04"
# What trying again does not mend: a CONNACK that refuses protocol, client id, password, permission or will.
_FATAL_CONNACKS: Final = frozenset({_UNSUPPORTED_PROTOCOL, 0x85, 0x86, 0x87, 0x8A, 0x8C, 0x90, 0x99, 0x9A, 0x9B})
_FATAL_DISCONNECTS: Final = frozenset({0x87, _SESSION_TAKEN_OVER})

_buffer: Final = memoryview(bytearray(READ_BYTES))
"""What is read is taken out at once, so one will do for all connections."""


@dataclass(frozen=True)
class End:
    """Why a connection ended; `silent`: the broker closed it without a word, `unanswered`: even before CONNACK."""

    reason: str
    fatal: bool = False
    silent: bool = False
    unanswered: bool = False
    taken_over: bool = False


def refused(options: BrokerOptions, error: BaseException | None) -> End | None:
    """The end for a certificate that the broker does not accept; None when this error is about something else."""
    why = tls_trouble(error)
    return End(f"the broker {options} refuses us: {why}") if why else None


class Connection(asyncio.BufferedProtocol):
    """Greets the broker, hands over what comes, and sends what is queued. All happens on the loop."""

    def __init__(
        self,
        number: int,
        options: BrokerOptions,
        identity: Identity,
        sending: SendQueue,
        counts: BusCounts,
        deliver: Deliver,
    ) -> None:
        self.number = number
        self.ended: asyncio.Future[End] = asyncio.get_running_loop().create_future()
        """Done when it is over, by whichever side; nothing works after that."""
        self.granted_at: float | None = None
        """When the broker had granted all subscriptions, on the monotonic clock; None: it has not."""
        self._options = options
        self._identity = identity
        self._sending = sending
        self._counts = counts
        self._deliver = deliver
        self._prefix = TopicPrefix(options.topic_prefix)
        self._sieve = Sieve(counts.thinned)
        self._promises = Promises()
        self._answered = False
        self._session_present = False
        self._unacknowledged: set[int] = set()
        self._said: list[bytes] = []
        self._in_a_row = 0
        self._read_at = 0.0
        self._congested = False
        self._lives = True
        self._loop = asyncio.get_running_loop()
        self._transport: asyncio.Transport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        """Say CONNECT."""
        self._transport = cast("asyncio.Transport", transport)
        options, identity = self._options, self._identity
        self._say(
            packets.connect(
                identity.client_id,
                options,
                session_expiry_s=options.session_expiry_s if identity.persistent else 0,
                clean=not identity.persistent,
                will=self._prefix.add_to(identity.will) if identity.will else None,
            )
        )
        self._timer = self._loop.call_later(options.connect_timeout_s, self._look_after)

    def get_buffer(self, sizehint: int) -> memoryview:
        """Where to read to."""
        del sizehint
        return _buffer

    def buffer_updated(self, nbytes: int) -> None:
        """Take what was read. Nonsense costs the connection, and no more."""
        self._lives = True
        try:
            for each in self._sieve.sift(bytes(_buffer[:nbytes]), more_waits=nbytes == READ_BYTES):
                if isinstance(each, Message):
                    self._hear(each)
                else:
                    self._heed(each.head & 0xF0, each.body)
        except (ValueError, LookupError) as error:
            self.finish(End(f"the broker {self._options} says what is no MQTT 5: {error!r}"))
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
            self._loop.call_at(self._read_at, self._read_on)

    def _read_on(self) -> None:
        if self._transport is not None and not self.ended.done():
            self._transport.resume_reading()

    def pause_writing(self) -> None:
        """The broker reads too slowly."""
        self._congested = True

    def resume_writing(self) -> None:
        """It caught up."""
        self._congested = False
        self.write()

    def connection_lost(self, exc: Exception | None) -> None:
        """It broke, or was closed without a word."""
        text = f"the connection to the broker {self._options} broke: {exc or 'closed'}"
        self.finish(refused(self._options, exc) or End(text, silent=self._answered, unanswered=not self._answered))

    def write(self) -> None:
        """Send from the queue what the window and the socket have room for."""
        while (
            self.granted_at and not self._congested and not self.ended.done() and (taken := self._sending.take())
        ):
            frame, packet_id = taken
            self._say(packets.publish(frame, packet_id))
            self._counts.published += not frame.qos

    def ack(self, packet_id: int) -> None:
        """Acknowledge a delivery of this connection, once."""
        if packet_id in self._unacknowledged:
            self._unacknowledged.remove(packet_id)
            self._say(packets.packet(packets.PUBACK, packets.short(packet_id)))

    def leave(self, *, with_will: bool) -> None:
        """Say DISCONNECT, after which the broker keeps back the will or, if asked, publishes it at once."""
        self._say(packets.packet(packets.DISCONNECT, _WITH_WILL if with_will else b""))
        self.flush()
        self.finish(End("left"), LEAVE_S)

    def finish(self, end: End, within_s: float = 0.0) -> None:
        """Close it, if it is open; what was said has so long to go out. Without DISCONNECT the will is said."""
        if self.ended.done():
            return
        self.ended.set_result(end)
        if self._transport is not None:
            self._timer.cancel()
            self._transport.close()
            self._loop.call_later(within_s, self._transport.abort)

    def _say(self, packet: bytes) -> None:
        """Send this, in one piece with what else is said before the loop comes round."""
        if not self._said:
            self._loop.call_soon(self.flush)
        self._said.append(packet)

    def flush(self) -> None:
        """Write what was said so far, in one piece."""
        said, self._said = self._said, []
        if said and self._transport is not None and not self.ended.done():
            self._transport.write(b"".join(said))

    def _look_after(self) -> None:
        """Leave a broker that has been silent since the last time, and ask it for a sign of life."""
        if self.granted_at is None or not self._lives:
            self.finish(End(f"no answer from the broker {self._options}"))
            return
        self._lives = False
        self._say(packets.packet(packets.PINGREQ))
        self._timer = self._loop.call_later(self._options.keepalive_s, self._look_after)

    def _hear(self, message: Message) -> None:
        self._in_a_row = 0 if message.packet_id else self._in_a_row + 1
        if message.packet_id:
            self._unacknowledged.add(message.packet_id)
        topic = self._prefix.strip(message.topic.decode())
        if topic is None:  # an older prefix, whose subscriptions the session still has
            self.ack(message.packet_id)
            return
        self._counts.received += 1
        qos, retained = int(message.packet_id > 0), bool(message.head & 1)
        self._deliver(Delivery(topic, message.payload, retained, qos, self.number, message.packet_id))

    def _heed(self, kind: int, body: bytes) -> None:
        """Take a packet that is no message. Raises ValueError and LookupError for nonsense."""
        match kind:
            case packets.CONNACK:
                self._welcomed(body)
            case packets.SUBACK:
                self._subscribed(packets.granted(body))
            case packets.PUBACK:
                self._acknowledged(body[0] << 8 | body[1], body[2] if len(body) > 2 else 0)
            case packets.DISCONNECT:
                self._dismissed(body[0] if body else 0)
            case packets.PINGRESP:
                pass
            case _:
                raise ValueError(f"packet {kind:#x}")

    def _welcomed(self, body: bytes) -> None:
        code = body[1] if len(body) > 2 else _UNSUPPORTED_PROTOCOL  # older ones answer in their own way
        if code >= REFUSED_FROM:
            why = reason_text(PacketTypes.CONNACK, code)
            text = f"the broker {self._options} refuses client {self._identity.client_id}: {why}"
            self.finish(End(text, fatal=code in _FATAL_CONNACKS))
            return
        self._answered, self._session_present = True, bool(body[0] & 1)
        self._promises = Promises.read(body[2:])
        if not self._promises.qos_max:
            self.finish(End(f"the broker {self._options} has no QoS 1", fatal=True))
        elif self._identity.looks_first:
            self._subscribe()
            self._say_birth()
        else:
            self._say_birth()
            self._subscribe()

    def _say_birth(self) -> None:
        if self._identity.birth is not None:
            birth = self._prefix.add_to(self._identity.birth)
            self._say(packets.publish(birth, self._sending.sent_besides() if birth.qos else 0))

    def _subscribe(self) -> None:
        wanted = [(self._prefix.add(each.filter), each.qos) for each in self._identity.subscriptions]
        if wanted:
            self._say(packets.subscribe(SUBSCRIPTION_ID, wanted))
        else:
            self._begin()

    def _subscribed(self, codes: bytes) -> None:
        for wanted, code in zip(self._identity.subscriptions, codes, strict=True):
            if not wanted.qos <= code < REFUSED_FROM:
                asked = f"{wanted.filter} (QoS {wanted.qos}) of {self._identity.client_id}"
                why = reason_text(PacketTypes.SUBACK, code)
                text = f"the broker {self._options} refuses the subscription {asked}: {why}"
                self.finish(End(text, fatal=True))
                return
        self._begin()

    def _begin(self) -> None:
        """The broker knows us, and has granted all that we asked for."""
        counts, promises = self._counts, self._promises
        self.granted_at = time.monotonic()
        counts.connections += 1
        counts.refused.clear()
        if dropped := self._sending.connected(promises.receive_maximum, promises.packet_max):
            counts.dropped_out += dropped
            _log.error(
                "dropped %d messages of more than %s bytes, which the broker never takes",
                dropped,
                promises.packet_max,
            )
        self._deliver(Connected(self.number, self._session_present))

    def _acknowledged(self, packet_id: int, code: int) -> None:
        topic = self._sending.acknowledged(packet_id)
        if topic is None:
            return
        counts = self._counts
        if code < REFUSED_FROM:
            counts.published += 1
            counts.refused.pop(topic, None)
            return
        counts.negative_acks += 1
        why = reason_text(PacketTypes.PUBACK, code)
        if not topic:
            self._refuse_birth(why)
        elif topic not in counts.refused and len(counts.refused) < REFUSED_MAX:
            counts.refused[topic] = why
            _log.error("the broker does not let %s publish on %s: %s", self._identity.client_id, topic, why)

    def _refuse_birth(self, why: str) -> None:
        """The broker does not let us say who we are, so we are not who it knows."""
        who = self._identity.principal or self._identity.client_id
        topic = self._identity.birth.topic if self._identity.birth else ""
        text = (
            f"the broker {self._options} does not let {who} publish on {topic}: {why}; its access rules "
            "lack this identity, or the certificate or user is another's"
        )
        self.finish(End(text, fatal=True))

    def _dismissed(self, code: int) -> None:
        if code == _SESSION_TAKEN_OVER:
            self.finish(End(taken_over(self._identity.client_id), fatal=True, taken_over=True))
            return
        why = reason_text(PacketTypes.DISCONNECT, code)
        text = f"the broker {self._options} ends the connection: {why}"
        self.finish(End(text, fatal=code in _FATAL_DISCONNECTS, silent=not code))
