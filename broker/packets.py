"""MQTT 5 packets as bytes, as far as components and the doctor need them. The reason codes are paho's."""

from dataclasses import dataclass
from typing import Final

from paho.mqtt import MQTTException
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode

from broker.options import BrokerOptions
from schemas.codec import Frame

CONNECT, CONNACK, PUBLISH, PUBACK, PUBREC = 0x10, 0x20, 0x30, 0x40, 0x50
SUBSCRIBE, SUBACK, PINGREQ, PINGRESP, DISCONNECT = 0x82, 0x90, 0xC0, 0xD0, 0xE0

REFUSED_FROM: Final = 0x80
"""Reason codes from this value upwards are refusals."""
_CLEAN_START, _HAS_WILL, _HAS_PASSWORD, _HAS_USERNAME = 0x02, 0x04, 0x40, 0x80
_QOS_1, _QOS_2 = 0x02, 0x04
_SESSION_EXPIRY_INTERVAL, _RECEIVE_MAXIMUM = b"\x11", b"\x21"

Packet = tuple[int, bytes]
"""The first byte of a packet, which holds its type and flags, and its body."""


def packet(head: int, *parts: bytes) -> bytes:
    """A packet with this first byte, and these parts as its body."""
    body = b"".join(parts)
    return bytes((head,)) + _length(len(body)) + body


def publish(frame: Frame, packet_id: int) -> bytes:
    """The packet of a frame; QoS 0 has no packet id."""
    known_by = short(packet_id) if frame.qos else b""
    return packet(PUBLISH | frame.qos << 1 | frame.retain, text(frame.topic), known_by, b"\0", frame.payload)


def publish_size(frame: Frame) -> int:
    """The size of the frame's packet in bytes. The broker's Maximum Packet Size limits this size."""
    body = 2 + len(frame.topic.encode()) + (2 if frame.qos else 0) + 1 + len(frame.payload)
    return 1 + len(_length(body)) + body


def connect(
    client_id: str,
    options: BrokerOptions,
    *,
    session_expiry_s: int = 0,
    clean: bool = True,
    will: Frame | None = None,
) -> bytes:
    """The CONNECT packet. With `clean`, the broker discards the client's stored session."""
    flags = _CLEAN_START if clean else 0
    body = text(client_id)
    if will is not None:
        flags |= _HAS_WILL | will.qos << 3 | will.retain << 5
        body += b"\0" + text(will.topic) + short(len(will.payload)) + will.payload
    for flag, secret in ((_HAS_USERNAME, options.username), (_HAS_PASSWORD, options.password)):
        if secret is not None:
            flags |= flag
            body += text(secret)
    properties = _SESSION_EXPIRY_INTERVAL + session_expiry_s.to_bytes(4, "big")
    properties += _RECEIVE_MAXIMUM + short(options.receive_maximum)
    how = bytes((5, flags)) + short(options.keepalive_s) + _length(len(properties))
    return packet(CONNECT, text("MQTT"), how, properties, body)


def subscribe(packet_id: int, filters: list[tuple[str, int]]) -> bytes:
    """The SUBSCRIBE packet for these filters, each with its QoS."""
    return packet(SUBSCRIBE, short(packet_id), b"\0", *(text(each) + bytes((qos,)) for each, qos in filters))


@dataclass(frozen=True)
class BrokerLimits:
    """The broker's limits from CONNACK. In MQTT 5 an absent property means the maximum, like the defaults here."""

    receive_maximum: int = 65_535
    """How many unacknowledged QoS 1 and 2 messages the broker accepts."""
    packet_max: int | None = None
    """Bytes; None: unbounded."""
    qos_max: int = 2
    retains: bool = True
    wildcards: bool = True
    session_expiry_s: int | None = None
    """How long the broker keeps a session, or None if it accepted the requested time."""

    @classmethod
    def read(cls, properties: bytes) -> "BrokerLimits":
        """Read the limits from the properties of a CONNACK. Raises ValueError."""
        found = Properties(PacketTypes.CONNACK)  # type: ignore[no-untyped-call] # paho has no types here
        try:
            found.unpack(properties)  # type: ignore[no-untyped-call] # likewise
        except (MQTTException, LookupError) as error:
            raise ValueError(f"a CONNACK that cannot be read: {error}") from error
        return cls(
            receive_maximum=getattr(found, "ReceiveMaximum", cls.receive_maximum),
            packet_max=getattr(found, "MaximumPacketSize", None),
            qos_max=getattr(found, "MaximumQoS", cls.qos_max),
            retains=bool(getattr(found, "RetainAvailable", 1)),
            wildcards=bool(getattr(found, "WildcardSubscriptionAvailable", 1)),
            session_expiry_s=getattr(found, "SessionExpiryInterval", None),
        )


class Splitter:
    """Splits the bytes of a connection into packets."""

    def __init__(self) -> None:
        self._rest = b""

    def split(self, read: bytes) -> list[Packet]:
        """The packets that are complete now. Raises ValueError. Keep it fast: it sees every packet of a flood."""
        data, found = self._rest + read, []
        begin, end = 0, len(data)
        while begin + 2 <= end:
            length, at = _read_length(data, begin + 1)
            if not at or at + length > end:
                break
            found.append((data[begin], data[at : at + length]))
            begin = at + length
        self._rest = data[begin:]
        return found


def topic_in(body: bytes) -> bytes:
    """The topic in the body of a PUBLISH."""
    return body[2 : 2 + (body[0] << 8 | body[1])]


def read_publish(head: int, body: bytes) -> tuple[str, int, bytes]:
    """Topic, packet id (0 for QoS 0) and payload of a PUBLISH. Raises ValueError or LookupError."""
    topic = topic_in(body)
    at, packet_id = 2 + len(topic), 0
    if head & _QOS_1:
        at, packet_id = at + 2, body[at] << 8 | body[at + 1]
    properties, at = _read_length(body, at)
    if head & _QOS_2 or not at or at + properties > len(body):
        raise ValueError(f"packet {head:#x}")
    return topic.decode(), packet_id, body[at + properties :]


def granted(suback: bytes) -> bytes:
    """The reason codes in the body of a SUBACK, one for each filter."""
    properties, at = _read_length(suback, 2)
    return suback[at + properties :]


def reason_text(kind: int, code: int) -> str:
    """A reason code of a packet, such as `CONNACK`, in words."""
    try:
        return str(ReasonCode(kind >> 4, identifier=code))
    except KeyError:
        return f"reason code {code}"


def text(value: str) -> bytes:
    """A string on the wire."""
    encoded = value.encode()
    return short(len(encoded)) + encoded


def short(number: int) -> bytes:
    """Two bytes on the wire."""
    return number.to_bytes(2, "big")


def _length(number: int) -> bytes:
    packed = bytearray()
    while number > 0x7F:
        packed.append(number & 0x7F | 0x80)
        number >>= 7
    packed.append(number)
    return bytes(packed)


def _read_length(data: bytes, at: int) -> tuple[int, int]:
    """Read a length of 1 to 4 bytes. Returns it and the next offset, or (0, 0) if cut off. Raises ValueError."""
    length, shift = data[at] & 0x7F, 7
    while data[at] > 0x7F:
        at += 1
        if at >= len(data):
            return 0, 0
        if shift > 21:
            raise ValueError("a length of more than four bytes")
        length |= (data[at] & 0x7F) << shift
        shift += 7
    return length, at + 1
