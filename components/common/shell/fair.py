"""Waiting QoS 0 messages. In a flood the senders take turns, and the noisiest topics are reported."""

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
CHECK_S: Final = 10.0
"""How often the losses are checked and reported."""
LOSSES_MIN: Final = 100
"""Losses are reported if at least this many messages were left out between two checks."""
TOPICS_NAMED: Final = 3


class FairQueue:
    """Waiting QoS 0 deliveries. Senders take turns, and so do each sender's topics. Old ones are dropped first."""

    def __init__(self) -> None:
        self.thinned = Thinned()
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
        elif self._length >= WAITING_MAX or (self._waiting[sender] >= PER_SENDER and not delivery.retained):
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


class Noise:
    """Reports the topics that bring more messages than can be handled."""

    def __init__(self, *sources: Thinned) -> None:
        self._sources = sources
        self._check_at = 0.0
        self._last = (0, Counter[str]())
        self._text: str | None = None

    def report(self, now: float) -> str | None:
        """The current report of losses (`now` in monotonic seconds); None: too few were lost to report."""
        if now >= self._check_at:
            self._check_at = now + CHECK_S
            (total, by_topic), (last_total, last_by_topic) = self._losses(), self._last
            self._text = _report(total - last_total, by_topic - last_by_topic)
            self._last = total, by_topic
        return self._text

    @property
    def named(self) -> Mapping[str, int]:
        """The losses of the noisiest topics, and the rest under an empty name. Any thread may ask."""
        total, by_topic = self._losses()
        found = dict(by_topic.most_common(TOPICS_NAMED))
        return {**found, "": total - sum(found.values())}

    def _losses(self) -> tuple[int, Counter[str]]:
        by_topic = sum((Counter(dict(each.by_topic)) for each in self._sources), Counter[str]())
        return sum(each.total for each in self._sources), by_topic


def _report(count: int, by_topic: Counter[str]) -> str | None:
    if count < LOSSES_MIN:
        return None
    most = ", ".join(f"{topic} ({lost})" for topic, lost in by_topic.most_common(TOPICS_NAMED))
    return f"{count} messages left out in {CHECK_S:.0f} s, since more came than can be handled; most: {most}"
