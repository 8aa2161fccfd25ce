"""The private names of paho that we rely on. A new version is allowed once `tests/broker` passes with it."""

import inspect
import re
from pathlib import Path

import pytest
from paho.mqtt.client import Client
from paho.mqtt.enums import CallbackAPIVersion, MQTTProtocolVersion

import broker
from broker.options import BrokerOptions
from broker.paho_client import PahoClient

OVERRIDDEN = {
    "_create_socket_connection": [],
    "_create_unix_socket_connection": [],
    "_ssl_wrap_socket": ["tcp_sock"],
    "_sock_recv": ["bufsize"],
    "_mid_generate": [],
    "_send_publish": ["mid", "topic", "payload", "qos", "retain", "dup", "info", "properties"],
    "_handle_publish": [],
    "_handle_on_message": ["message"],
    "_handle_pubackcomp": ["cmd"],
    "_handle_pubrec": [],
    "_handle_disconnect": [],
}
USED = {"_do_on_publish", "_in_packet", "_keepalive", "_out_messages", "_out_packet", "_sock_close"}


def test_these_are_all_private_names_that_we_share_with_paho():
    paho = Client(CallbackAPIVersion.VERSION2)
    written = set(re.findall(r"\b_[a-z]\w*", inspect.getsource(PahoClient)))
    assert written & set(dir(paho)) == OVERRIDDEN.keys() | USED
    assert paho._in_packet["command"] == paho._in_packet["remaining_length"] == 0
    assert not [file for file in Path(broker.__file__).parent.glob("*.py") if "client._" in file.read_text()]


@pytest.mark.parametrize("name", OVERRIDDEN)
def test_paho_still_calls_what_we_override(name):
    assert list(inspect.signature(getattr(Client, name)).parameters) == ["self", *OVERRIDDEN[name]]
    assert f"self.{name}(" in Path(inspect.getfile(Client)).read_text()


def read_by(client, packet):
    """What a client makes of one PUBLISH."""
    heard = []
    client.on_message = lambda _client, _data, message: heard.append(message)
    client._in_packet.update(command=packet[0], packet=bytearray(packet[1:]))
    client._handle_publish()
    return [(one.mid, one.topic, one.qos, one.retain, one.dup, one.payload) for one in heard]


@pytest.mark.parametrize("payload", [b"", b"\0", b"{}"])
@pytest.mark.parametrize("properties", [b"\0", b"\2\1\1"])
@pytest.mark.parametrize(("flags", "packet_id"), [(0x30, b""), (0x31, b""), (0x32, b"\1\0"), (0x3B, b"\0\7")])
def test_a_message_is_read_as_paho_alone_would_read_it(flags, packet_id, properties, payload):
    packet = bytes([flags]) + b"\0\3a/b" + packet_id + properties + payload
    paho = Client(CallbackAPIVersion.VERSION2, protocol=MQTTProtocolVersion.MQTTv5, manual_ack=True)
    assert read_by(PahoClient(BrokerOptions(), "reader", None), packet) == read_by(paho, packet) != []
