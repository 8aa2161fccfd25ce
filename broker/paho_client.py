"""paho's client, set up from our options. paho writes and reads every packet.

`PahoClient` is the only place that touches paho's private names. Each use mends a gap or a cost in paho 2.1 or
2.2, and has a test that runs with both. `tests/broker/test_paho.py` lists the names.
"""

import contextlib
import socket
import ssl
from collections.abc import Callable
from typing import Any, Final, cast

from paho.mqtt.client import Client, MQTTMessage
from paho.mqtt.enums import CallbackAPIVersion, MQTTErrorCode, MQTTProtocolVersion
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties
from paho.mqtt.reasoncodes import ReasonCode

from broker.options import BrokerOptions
from broker.read_buffer import ReadBuffer
from broker.window import SUBSCRIPTION_ID
from schemas.codec import Frame

REFUSED_FROM: Final = 0x80
"""Reason codes from this value upwards are refusals."""
_NO_SUCH_CODE: Final = (
    "its reason code is not one of MQTT 5; Mosquitto answers so to a message above its message_size_limit"
)
_SHORTEST_READ_DISCONNECT: Final = 3
_REASON_LENGTH_MAX: Final = 300
_ID_BYTES: Final = 2
_SUCCESS: Final = ReasonCode(PacketTypes.PUBACK)


class PahoClient(Client):
    """One MQTT 5 connection. It never reconnects, acknowledges nothing by itself, and has no window."""

    def __init__(self, options: BrokerOptions, client_id: str, tls: ssl.SSLContext | None) -> None:
        self.drops: Callable[[bytes], bool] | None = None
        """Under a backlog: whether the next QoS 0 message, which has this topic, is dropped unparsed."""
        self._buffer = ReadBuffer(super()._sock_recv)
        self._packet_id: int | None = None
        self._duplicate = False
        self._tcp: socket.socket | None = None
        super().__init__(
            CallbackAPIVersion.VERSION2,
            client_id,
            protocol=MQTTProtocolVersion.MQTTv5,
            transport=options.transport,
            reconnect_on_failure=False,
            manual_ack=True,
        )
        self._options, self._tls = options, tls
        self._half_open = contextlib.ExitStack()
        self.max_inflight_messages = 0
        self.connect_timeout = options.connect_timeout_s
        self.ws_set_options(options.path)
        if tls is not None:
            self.tls_set_context(tls)
        if options.username is not None or options.password is not None:
            self.username_pw_set(options.username or "", options.password)

    def dial(self, *, session_expiry_s: int = 0, clean: bool = True, will: Frame | None = None) -> None:
        """Open the socket and send CONNECT. Blocks. Raises OSError."""
        options = self._options
        if will is not None:
            self.will_set(will.topic, will.payload, will.qos, will.retain)
        wishes = properties(
            PacketTypes.CONNECT,
            SessionExpiryInterval=session_expiry_s,
            ReceiveMaximum=options.receive_maximum,
            MaximumPacketSize=options.packet_max,
        )
        port = options.port or BrokerOptions.port  # paho wants one for a Unix socket, too
        try:
            self.connect(options.host, port, options.keepalive_s, clean_start=clean, properties=wishes)
        except BaseException:
            self._half_open.close()  # paho would leave it to the garbage collector, for each failed attempt
            raise
        if self.socket() is None:
            raise ConnectionResetError("closed")

    def send(self, frame: Frame, packet_id: int, *, duplicate: bool = False) -> None:
        """Publish under this packet id. A session that goes on needs its unacknowledged frames' earlier ids."""
        self._packet_id, self._duplicate = packet_id, duplicate
        try:
            self.publish(frame.topic, frame.payload, frame.qos, frame.retain)
        finally:
            self._packet_id, self._duplicate = None, False

    def read(self) -> None:
        """Read about one packet. Raises ValueError for one that is not MQTT 5."""
        if self.drops is not None and not self._in_packet["command"]:
            self._buffer.shed(self.drops)
        try:
            result = self.loop_read()
        except Exception as error:  # paho 2.1 lets every kind of error out of its parser
            raise ValueError(repr(error)) from error
        if result == MQTTErrorCode.MQTT_ERR_PROTOCOL:
            raise ValueError("a packet that cannot be read")

    def write(self) -> None:
        """Write the queued packets. They leave together, or each one would wake the broker."""
        if self._tcp is None or len(self._out_packet) < 2:
            self.loop_write()
            return
        self._tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
        self.loop_write()
        if self.socket() is not None:
            self._tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 0)

    def has_unread(self) -> bool:
        """Whether the buffer or TLS holds bytes. The socket does not show them as readable."""
        pending = getattr(self.socket(), "pending", None)
        return self._buffer.has_unread or bool(pending and pending())

    def keep_alive_every(self, seconds: int) -> None:
        """Follow the broker's Server Keep Alive. paho 2.1 does not."""
        self._keepalive = seconds

    def close(self) -> None:
        """Close the socket, without DISCONNECT."""
        self._sock_close()

    def _sock_recv(self, bufsize: int) -> bytes:
        return self._buffer.take(bufsize)

    def _create_socket_connection(self) -> socket.socket:
        self._tcp = self._half_open.enter_context(super()._create_socket_connection())
        self._tcp.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return self._tcp

    def _create_unix_socket_connection(self) -> socket.socket:
        """With a time-out: a broker that accepts no connections would block for ever."""
        opened = self._half_open.enter_context(socket.socket(socket.AF_UNIX))
        opened.settimeout(self._options.connect_timeout_s)
        opened.connect(self._options.host)
        return opened

    def _ssl_wrap_socket(self, tcp_sock: socket.socket) -> ssl.SSLSocket:
        """Within the socket's time-out. paho 2.1 waits as long as the keep-alive is."""
        tls = cast("ssl.SSLContext", self._tls)
        self._tcp = self._half_open.enter_context(tls.wrap_socket(tcp_sock, server_hostname=self._options.host))
        return self._tcp

    def _mid_generate(self) -> int:
        """Frames bring their ids. All else gets the one id that no frame has."""
        return self._packet_id or SUBSCRIPTION_ID

    def _send_publish(
        self,
        mid: int,
        topic: bytes,
        payload: Any = b"",
        qos: int = 0,
        retain: bool = False,
        dup: bool = False,
        *more: Any,
        **named: Any,
    ) -> MQTTErrorCode:
        return super()._send_publish(mid, topic, payload, qos, retain, dup or self._duplicate, *more, **named)

    def _handle_publish(self) -> MQTTErrorCode:
        """Take the usual message, which has no properties. paho's tables for them cost half of its reading."""
        flags, packet = self._in_packet["command"], self._in_packet["packet"]
        qos, topic_end = flags >> 1 & 3, 2 + int.from_bytes(packet[:2])
        id_end = topic_end + qos * _ID_BYTES
        if qos > 1 or packet[id_end : id_end + 1] != b"\0":
            return super()._handle_publish()
        message = MQTTMessage(int.from_bytes(packet[topic_end:id_end]), bytes(packet[2:topic_end]))
        message.qos, message.retain, message.dup = qos, bool(flags & 1), bool(flags & 8)
        message.payload = bytes(packet[id_end + 1 :])
        self._handle_on_message(message)
        return MQTTErrorCode.MQTT_ERR_SUCCESS

    def _handle_on_message(self, message: MQTTMessage) -> None:
        """Skip paho's callbacks by topic. Its search for them leaves a reference cycle behind for each message."""
        if self.on_message is not None:
            self.on_message(self, None, message)

    def _handle_pubackcomp(self, cmd: Any) -> MQTTErrorCode:
        """Take a reason code that paho does not know as a refusal of the oldest frame: answers come in order."""
        packet = self._in_packet["packet"]
        if len(packet) == _ID_BYTES and (packet_id := int.from_bytes(packet)) in self._out_messages:
            return self._do_on_publish(packet_id, _SUCCESS, _NO_PROPERTIES)  # the usual answer needs no parsing
        try:
            return super()._handle_pubackcomp(cmd)
        except Exception as error:  # paho 2.1 raises ValueError; 2.2 wraps it
            if not self._out_messages or not isinstance(error.__cause__ or error, ValueError):
                raise
        refusal = ReasonCode(PacketTypes.PUBACK, identifier=REFUSED_FROM)
        why = properties(PacketTypes.PUBACK, ReasonString=_NO_SUCH_CODE)
        return self._do_on_publish(next(iter(self._out_messages)), refusal, why)

    def _handle_pubrec(self) -> MQTTErrorCode:
        """Tell the answer to a QoS 2 message, and never release it. Only `broker.probe` sends such a message."""
        return self._handle_pubackcomp("PUBACK")  # both packets have the same fields

    def _handle_disconnect(self) -> None:
        """Let paho 2.1 read the reason of a DISCONNECT without properties, such as a take-over."""
        if length := self._in_packet["remaining_length"]:
            self._in_packet["remaining_length"] = max(length, _SHORTEST_READ_DISCONNECT)
        super()._handle_disconnect()


def properties(packet_type: int, **values: object) -> Properties:
    """The properties of a packet, by paho's names."""
    made = Properties(packet_type)  # type: ignore[no-untyped-call, unused-ignore] # paho has no types here
    for name, value in values.items():
        setattr(made, name, value)
    return made


_NO_PROPERTIES: Final = properties(PacketTypes.PUBACK)


def explained(reason: ReasonCode, told: Properties | None) -> str:
    """A reason code in words, with the broker's own words, and the other broker that it points to."""
    text = str(reason)
    if words := getattr(told, "ReasonString", None):
        text += f" ({_printable(words)})"
    if other := getattr(told, "ServerReference", None):
        text += f"; it points to {_printable(other)}: set broker.url"
    return text


def _printable(text: str) -> str:
    return "".join(each if each.isprintable() else " " for each in text[:_REASON_LENGTH_MAX])
