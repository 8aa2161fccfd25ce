"""Drops QoS 0 messages under overload, so that one sender cannot crowd out the others.

The newest messages of each topic are kept, and each sender gets its share. The first two levels of a topic
identify the sender: `metrics/hpc-1` is one node, with everything that runs on it.
"""

import time
from collections import Counter
from collections.abc import Callable
from typing import Final, TypeVar

T = TypeVar("T")

PER_TOPIC: Final = 8
"""How many messages of one topic are kept per `SHARE_S` under overload. Each read keeps its newest ones."""
PER_SENDER: Final = 128
"""How many messages of one sender are kept per `SHARE_S` while more data waits to be read."""
SHARE_S: Final = 0.1
TOPICS_MAX: Final = 2048
"""Drops are counted for at most this many topics. Above that, only the topics with the most drops are kept."""
TOPICS_KEPT: Final = 256
TOPIC_SHOWN: Final = 512
"""Only the start of a longer topic is kept."""


class Thinned:
    """Counts dropped messages, in total and by topic. With too many topics, it keeps those with the most drops."""

    def __init__(self) -> None:
        self.total = 0
        self.by_topic: Counter[str] = Counter()

    def note(self, topic: str) -> None:
        """Count a dropped message."""
        self.total += 1
        self.by_topic[topic[:TOPIC_SHOWN]] += 1
        if len(self.by_topic) > TOPICS_MAX:
            self.by_topic = Counter(dict(self.by_topic.most_common(TOPICS_KEPT)))


class OverloadFilter:
    """Chooses which messages are kept while more data arrives than we can handle."""

    def __init__(self, thinned: Thinned) -> None:
        self._thinned = thinned
        self._began = -SHARE_S
        self._per_topic = Counter[str]()
        self._per_sender = Counter[str]()

    def keep(self, items: list[T], sheddable: Callable[[T], str | None]) -> list[T]:
        """The items to keep. `sheddable` gives the topic of an item that may be dropped, else None."""
        per_topic, per_sender, now = self._per_topic, self._per_sender, time.monotonic()
        if now - self._began >= SHARE_S:
            self._began = now
            per_topic.clear()
            per_sender.clear()
        kept = []
        for item in reversed(items):
            if (topic := sheddable(item)) is not None:
                if per_topic[topic] >= PER_TOPIC or per_sender[sender := sender_of(topic)] >= PER_SENDER:
                    self._thinned.note(topic)
                    continue
                per_topic[topic] += 1
                per_sender[sender] += 1
            kept.append(item)
        return kept[::-1]


def sender_of(topic: str) -> str:
    """The assumed sender of a message on this topic, such as `metrics/hpc-1`."""
    return "/".join(topic.split("/", 2)[:2])
