"""Reading ahead changes no byte, and shedding takes only whole QoS 0 messages of backlogged topics."""

from random import Random

import pytest
from paho.mqtt.properties import VariableByteIntegers

from broker.bus import Delivery
from broker.link import Received
from broker.options import BrokerOptions
from broker.paho_client import PahoClient
from components.common.shell.fair import BACKLOG, CROWDED, FairQueue

QOS_0, RETAINED, QOS_1 = 0x30, 0x31, 0x32


def packet(kind, topic, payload):
    body = len(topic).to_bytes(2) + topic + (b"\0\1" if kind == QOS_1 else b"") + b"\0" + payload
    return bytes([kind]) + VariableByteIntegers.encode(len(body)) + body


class Socket:
    """Gives a stream in pieces of any size, and now and then nothing."""

    def __init__(self, data, chance):
        self.data, self.chance = bytearray(data), chance

    def recv(self, count):
        if not self.data or self.chance.random() < 0.05:
            raise BlockingIOError
        piece = bytes(self.data[: min(count, self.chance.choice((1, 700, 16_384, count)))])
        del self.data[: len(piece)]
        return piece

    def close(self):
        pass


def received(messages, chance):
    """The payloads that arrive while the topic `noisy` is backlogged, and how many were dropped."""
    client, dropped = PahoClient(BrokerOptions(), "reader", None), []
    client._sock = stream = Socket(b"".join(packet(*one) for one in messages), chance)
    client.drops = lambda topic: topic == b"noisy" and not dropped.append(topic)
    reader = Received(client)
    while (stream.data or client.has_unread()) and client.socket():
        reader.read(len(messages) + 1)
    return [bytes(one.payload) for one in reader.take()], len(dropped)


@pytest.mark.parametrize("seed", range(5))
def test_all_else_arrives_whole_and_in_order(seed):
    chance, decoy = Random(seed), packet(QOS_0, b"noisy", b"")
    kinds = [(QOS_0, b"noisy")] * 5 + [(QOS_0, b"quiet"), (RETAINED, b"noisy"), (QOS_1, b"noisy")]
    sizes = chance.choices((0, 13, 200, 2000, 9000), (30, 30, 30, 3, 1), k=1000)
    messages = [(*chance.choice(kinds), b"%d " % number + decoy * size) for number, size in enumerate(sizes)]
    payloads, dropped = received(messages, chance)
    arrived = set(payloads)
    assert payloads == [one[2] for one in messages if one[:2] != kinds[0] or one[2] in arrived]
    assert len(messages) - len(payloads) == dropped > 100


def test_nothing_is_dropped_without_a_backlog_in_the_socket():
    assert received([(QOS_0, b"noisy", b"x")] * 100, Random(0)) == ([b"x"] * 100, 0)


def test_a_topic_is_backlogged_only_in_a_crowded_queue():
    queue = FairQueue()
    for _ in range(BACKLOG):
        queue.put(Delivery("metrics/a/node", b""))
    assert not queue.is_backlogged("metrics/a/node")
    for number in range(CROWDED):
        queue.put(Delivery(f"metrics/{number}/node", b""))
    topics = ("metrics/a/node", "metrics/a/containers", "metrics/1/node", "metrics/new/node")
    assert [queue.is_backlogged(topic) for topic in topics] == [True, False, False, False]
