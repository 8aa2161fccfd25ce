"""What is read at once is thinned packet by packet, and never cut in two."""

import random

import pytest

from broker.packets import PUBLISH, Packet, Splitter, read_publish
from broker.thinning import PER_SENDER, PER_TOPIC, OverloadFilter, Thinned


def packet(topic: str, payload: bytes, head: int = 0x30) -> bytes:
    name = topic.encode()
    body = len(name).to_bytes(2, "big") + name + (b"\0\1" if head & 6 else b"") + b"\0" + payload
    length, rest = bytearray(), len(body)
    while True:
        rest, low = rest >> 7, rest & 0x7F
        length.append(low | (0x80 if rest else 0))
        if not rest:
            return bytes([head]) + length + body


PONG = (0xD0, b"")


class Reader:
    """Gives a sieve what was read, and keeps what comes of it."""

    def __init__(self) -> None:
        self.thinned = Thinned()
        self.messages: list[tuple[str, bytes]] = []
        self.others: list[Packet] = []
        self._splitter = Splitter()
        self._filter = OverloadFilter(self.thinned)

    def read(self, data: bytes, *, more_waits: bool = False) -> None:
        read = self._splitter.split(data)
        for head, body in self._filter.keep(read) if more_waits else read:
            if head & 0xF0 == PUBLISH:
                topic, _, payload = read_publish(head, body)
                self.messages.append((topic, payload))
            else:
                self.others.append((head, body))


def test_the_newest_of_each_topic_come_through_and_what_is_no_live_qos_0_all_of_it() -> None:
    reader = Reader()
    noisy = [packet("metrics/n/app/x", b"%d" % number) for number in range(1000)]
    quiet = [packet("metrics/q/app/y", b"%d" % number * 200) for number in range(3)]
    others = [packet("perf/outcome", b"", 0x32), packet("metrics/n/app/x", b"kept", 0x31), b"\xd0\0"] * 100
    data = b"".join([*noisy[:500], *quiet, *others, *noisy[500:]])
    reader.read(data, more_waits=True)
    assert reader.others == [PONG] * 100
    assert reader.messages == [
        *(("metrics/q/app/y", b"%d" % number * 200) for number in range(3)),
        *[("perf/outcome", b""), ("metrics/n/app/x", b"kept")] * 100,
        *(("metrics/n/app/x", b"%d" % number) for number in range(1000 - PER_TOPIC, 1000)),
    ]
    assert reader.thinned.by_topic == {"metrics/n/app/x": 1000 - PER_TOPIC}


def test_a_sender_of_many_topics_gets_its_share() -> None:
    reader = Reader()
    noisy = [f"metrics/n/app/x{number}" for number in range(1000)]
    quiet = [f"metrics/q/app/y{number}" for number in range(100)]
    data = b"".join(packet(topic, b"") for topic in [*quiet, *noisy])
    reader.read(data, more_waits=True)
    assert [topic for topic, _ in reader.messages] == [*quiet, *noisy[-PER_SENDER:]]
    assert reader.thinned.total == 1000 - PER_SENDER


def test_nothing_is_left_out_when_nothing_more_waits() -> None:
    reader = Reader()
    reader.read(packet("metrics/n/app/x", b"1") * 5000)
    assert reader.messages == [("metrics/n/app/x", b"1")] * 5000


def test_properties_are_no_payload_and_what_is_no_message_is_none() -> None:
    reader = Reader()
    topic = b"\0\3t/x"
    expiry, many = b"\5\2\0\0\0\1", b"\x80\1" + b"\x26\0\1a\0\x7a" + b"b" * 122
    for properties in (b"\0", expiry, many):
        body = topic + properties + b"said"
        length = bytes([len(body)]) if len(body) < 128 else bytes([len(body) & 0x7F | 0x80, len(body) >> 7])
        reader.read(b"\x30" + length + body)
    assert reader.messages == [("t/x", b"said")] * 3
    for broken in (b"\x30\3\0\x09A", b"\x30\0", b"\x30\6" + topic + b"\7"):
        with pytest.raises((ValueError, LookupError)):
            reader.read(broken)
    with pytest.raises(ValueError, match="packet 0x34"):
        reader.read(packet("t/x", b"of QoS 2", 0x34))
    with pytest.raises(ValueError, match="more than four bytes"):
        reader.read(b"\x30" + b"\xff" * 5)


def test_wherever_reads_are_cut_only_whole_packets_come_and_none_is_lost() -> None:
    random.seed(7)
    reader = Reader()
    said = [(f"t/{number % 50}", bytes(random.choice((0, 1, 100, 127, 128, 20_000)))) for number in range(300)]
    data = b"".join(packet(*each, head) + b"\xd0\0" for each in said for head in (0x30, 0x32))
    while data:
        size = random.choice((1, 2, 3, 50, 5000, 40_000))
        reader.read(data[:size], more_waits=random.random() < 0.1 and size < 5000)
        data = data[size:]
    assert reader.messages == [each for each in said for _ in range(2)]
    assert reader.others == [PONG] * 600


def test_topics_of_two_levels_that_differ_in_the_last_letter_are_different_senders() -> None:
    reader = Reader()
    topics = [f"perf/x{letter}" for letter in "abcdefghijklmnopqrstuvwxyz"]
    reader.read(b"".join(packet(topic, b"") * PER_TOPIC for topic in topics), more_waits=True)
    assert len(reader.messages) == len(topics) * PER_TOPIC > PER_SENDER
