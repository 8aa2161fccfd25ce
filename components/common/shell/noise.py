"""Which topics bring more than can be handled, in words, for whoever looks after the system."""

from collections import Counter
from collections.abc import Mapping
from typing import Final

from broker.thinning import Thinned

LOOK_S: Final = 10.0
"""How often the losses are checked and reported."""
WORTH_A_WORD: Final = 100
"""Losses are reported if at least this many messages were left out between two checks."""
NAMED: Final = 3


class Noise:
    """The messages left out since the last check. All methods belong to the component's worker."""

    def __init__(self, *sources: Thinned) -> None:
        self._sources = sources
        self._look_at = 0.0
        self._before: Counter[str] = Counter()
        self._total = 0
        self._text: str | None = None

    def heed(self, now: float) -> str | None:
        """The current report of losses (`now` in monotonic seconds); None: too few were lost to report."""
        if now >= self._look_at:
            self._look_at = now + LOOK_S
            total, by_topic = sum(each.total for each in self._sources), noisiest(*self._sources)
            self._text = self._words(total - self._total, by_topic - self._before)
            self._total, self._before = total, by_topic
        return self._text

    @property
    def named(self) -> Mapping[str, int]:
        """Messages left out, of the noisiest topics; the rest under an empty name. From any thread."""
        found = dict(noisiest(*self._sources).most_common(NAMED))
        return {**found, "": sum(each.total for each in self._sources) - sum(found.values())}

    def _words(self, count: int, by_topic: Counter[str]) -> str | None:
        if count < WORTH_A_WORD:
            return None
        most = ", ".join(f"{topic} ({lost})" for topic, lost in by_topic.most_common(NAMED))
        return f"{count} messages left out in {LOOK_S:.0f} s, since more came than can be handled; most: {most}"


def noisiest(*sources: Thinned) -> Counter[str]:
    """Messages left out by topic, of all sources."""
    return sum((Counter(dict(each.by_topic)) for each in sources), Counter[str]())
