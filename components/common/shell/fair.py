"""QoS 0 messages before they are decoded: a flood of one sender costs the others nothing but their turn."""

from collections import Counter, OrderedDict, deque
from collections.abc import Mapping
from typing import Final

from broker.bus import Delivery
from broker.thinning import PER_TOPIC, Thinned, sender_of

WAITING_MAX: Final = 10_000
CROWDED: Final = 512
"""With this many messages waiting, each topic keeps only its newest ones."""
PER_SENDER: Final = 1000
"""The most waiting messages of one sender. Retained messages are exempt, because they come only once."""


class FairQueue:
    """Waiting QoS 0 deliveries. Senders take turns, and so do each sender's topics. Old ones are dropped first."""

    def __init__(self, most: int = WAITING_MAX) -> None:
        self.thinned = Thinned()
        self._most = most
        self._senders: OrderedDict[str, OrderedDict[str, deque[Delivery]]] = OrderedDict()
        self._waiting: Counter[str] = Counter()
        self._length = 0

    def __len__(self) -> int:
        return self._length

    def put(self, delivery: Delivery) -> None:
        """Add a delivery. If there is no room, it replaces an older one of its sender. Losses are counted."""
        topic = delivery.topic
        sender = sender_of(topic)
        topics: Mapping[str, deque[Delivery]] = self._senders.get(sender, {})
        victim = None
        if len(topics.get(topic, ())) >= PER_TOPIC and self._length >= CROWDED:
            victim = topics[topic]
        elif self._length >= self._most or (self._waiting[sender] >= PER_SENDER and not delivery.retained):
            victim = next(iter(topics.values()), None)
            if victim is None:
                self.thinned.note(topic)
                return
        if victim is not None:
            self._drop(sender, victim)
        self._senders.setdefault(sender, OrderedDict()).setdefault(topic, deque()).append(delivery)
        self._waiting[sender] += 1
        self._length += 1

    def take(self) -> Delivery:
        """The next one. Raises KeyError when there is none."""
        sender, topics = self._senders.popitem(last=False)
        topic, waiting = topics.popitem(last=False)
        delivery = waiting.popleft()
        if waiting:
            topics[topic] = waiting
        if topics:
            self._senders[sender] = topics
        self._forget_one(sender)
        return delivery

    def _drop(self, sender: str, waiting: deque[Delivery]) -> None:
        gone = waiting.popleft()
        self.thinned.note(gone.topic)
        if not waiting:
            del self._senders[sender][gone.topic]
        self._forget_one(sender)

    def _forget_one(self, sender: str) -> None:
        self._length -= 1
        self._waiting[sender] -= 1
        if not self._waiting[sender]:
            del self._waiting[sender]
