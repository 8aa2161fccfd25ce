"""Drops QoS 0 messages under overload, so that one sender cannot crowd out the others.

The newest messages of each topic are kept, and each sender gets its share. The first two levels of a topic
identify the sender: `metrics/hpc-1` is one node, with everything that runs on it.
"""

import time
from collections import Counter
from collections.abc import Callable
from typing import Final, NamedTuple

from broker.packets import PUBLISH, read_length

PER_TOPIC: Final = 8
"""How many messages of one topic are kept per `SHARE_S` under overload. Each read keeps its newest ones."""
PER_SENDER: Final = 128
"""How many messages of one sender are kept per `SHARE_S` while more data waits to be read."""
SHARE_S: Final = 0.1
TOPICS_MAX: Final = 2048
"""Drops are counted for at most this many topics. Above that, only the topics with the most drops are kept."""
TOPICS_KEPT: Final = 256


class Thinned:
    """Counts dropped messages, in total and by topic. With too many topics, it keeps those with the most drops."""

    def __init__(self) -> None:
        self.total = 0
        self.by_topic: Counter[str] = Counter()

    def note(self, topic: str, count: int = 1) -> None:
        """Count dropped messages."""
        self.total += count
        self.by_topic[topic] += count
        if len(self.by_topic) > TOPICS_MAX:
            self.by_topic = Counter(dict(self.by_topic.most_common(TOPICS_KEPT)))


class Packet(NamedTuple):
    """A packet that is not a message."""

    head: int
    body: bytes


class Message(NamedTuple):
    """A received message, still inside the buffer that it shares with other packets."""

    head: int
    """First byte of its packet: QoS and retain flag."""
    topic: bytes
    packet_id: int
    read: bytes
    """The buffer that holds the message."""
    begin: int
    """The offset of the payload in `read`."""
    end: int
    """The offset just after the payload."""

    @property
    def payload(self) -> bytes:
        """The payload. It is copied only on demand, because most messages of a flood are dropped."""
        return self.read[self.begin : self.end]


class Sieve:
    """Splits received bytes into packets, and drops some messages under overload."""

    def __init__(self, thinned: Thinned, clock: Callable[[], float] = time.monotonic) -> None:
        self._thinned = thinned
        self._clock = clock
        self._rest = b""
        self._began = -SHARE_S
        self._per_topic = Counter[bytes]()
        self._per_sender = Counter[bytes]()

    def sift(self, data: bytes, *, more_waits: bool) -> list[Message | Packet]:
        """The complete packets; a partial one waits. If `more_waits`, drops some non-retained QoS 0 messages."""
        data = self._rest + data if self._rest else data
        packets, end = _packets(data)
        self._rest = data[end:]
        return self._thin(packets) if more_waits else packets

    def _thin(self, packets: list[Message | Packet]) -> list[Message | Packet]:
        if self._clock() - self._began >= SHARE_S:
            self._began = self._clock()
            self._per_topic.clear()
            self._per_sender.clear()
        per_topic, per_sender = self._per_topic, self._per_sender
        kept = []
        for packet in reversed(packets):
            if isinstance(packet, Message) and packet.head == PUBLISH:
                topic = packet.topic
                sender = topic[: topic.find(b"/", topic.find(b"/") + 1)]
                if per_topic[topic] >= PER_TOPIC or per_sender[sender] >= PER_SENDER:
                    self._thinned.note(topic.decode(errors="replace"))
                    continue
                per_topic[topic] += 1
                per_sender[sender] += 1
            kept.append(packet)
        return kept[::-1]


def _packets(data: bytes) -> tuple[list[Message | Packet], int]:
    """The complete packets, and where the last one ends. Keep this simple: it sees every packet of a flood."""
    found: list[Message | Packet] = []
    begin, end = 0, len(data)
    while begin + 2 <= end:
        length, at = read_length(data, begin + 1)
        stop = at + length
        if not at or stop > end:
            break
        found.append(_message(data, at, stop, data[begin]) or Packet(data[begin], data[at:stop]))
        begin = stop
    return found, begin


def _message(data: bytes, at: int, stop: int, head: int) -> Message | None:
    """The QoS 0 or 1 message in the packet whose body is `data[at:stop]`, or None if it has none."""
    if head & 0xF4 != PUBLISH or at + 2 > stop:
        return None
    after, packet_id = at + 2 + (data[at] << 8 | data[at + 1]), 0
    topic = data[at + 2 : after]
    if head & 0x02 and after + 2 < stop:
        packet_id = data[after] << 8 | data[after + 1]
        after += 2
    if after >= stop:
        return None
    properties, payload = read_length(data, after)
    if not payload or payload + properties > stop:
        return None
    return Message(head, topic, packet_id, data, payload + properties, stop)


def sender_of(topic: str) -> str:
    """The assumed sender of a message on this topic, such as `metrics/hpc-1`."""
    return "/".join(topic.split("/", 2)[:2])
