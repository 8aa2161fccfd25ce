"""Reads one number out of each message on any MQTT topic."""

import math
from collections import Counter
from collections.abc import Hashable
from typing import Final

from cachetools import LRUCache

from broker.bus import Delivery
from components.metrics_adapter.payloads import Number, PayloadRecord, plain_paths, records_in
from components.metrics_adapter.source import Source, SourceError, SourceReading, Spec, some, unit_in
from components.metrics_adapter.topic_selection import Selection
from components.metrics_adapter.worst import SILENCE_S, WorstSeries
from components.runtime.component import Instant

METRICS_MAX: Final = 64
"""Without `as`, each last level under a wildcard is a metric. The series of this many metrics are remembered."""
MATCH_WITHIN_S: Final = 30.0
"""A source waits this long among the messages of others, before it reports that its labels match nothing."""

type Series = dict[Hashable, tuple[float, int | None]]
"""The value and the time stamp of each series."""


class TopicSource(Source):
    """Reads what somebody else publishes."""

    def __init__(self, spec: Spec) -> None:
        super().__init__(spec)
        name = _last_key(self.settings.path or self.settings.address.rpartition("/")[2])
        self.name_after(name, unit_in(name))
        self.statistic = "value"
        self._worst: LRUCache[str, WorstSeries] = LRUCache(METRICS_MAX)
        self._selection = Selection(self.settings)
        self.note = "no message yet"
        self._found_at = -math.inf
        self._heard_from = math.inf
        self._silent_from: float | None = None

    def take(self, delivery: Delivery, now: Instant) -> SourceReading | None:
        """Return the worst series, if its value is new. Raises SourceError, unless other messages have a value."""
        if delivery.retained:
            self.note = "a retained message is of unknown age; waiting for the next one"
        if delivery.retained or not delivery.payload:
            return None
        try:
            records = self._selection.select(records_in(delivery.payload, delivery.topic))
            name, series = self._series(records, delivery.topic)
        except SourceError:
            if now.monotonic - self._found_at > SILENCE_S:
                raise
            return None
        if not self._selection.has_matched:
            self._note_mismatch(now)
            return None
        if not series:
            if not self.has_value:
                self.note = "exclude has left out every number so far"
            return None
        self._found_at = now.monotonic
        self._silent_from = now.monotonic
        self.error = None
        self.note = self._selection.exclusion.note
        self.name_after(name, unit_in(name))
        worst = self._worst.get(self.metric) or WorstSeries(lower_is_worse=self.lower_is_worse)
        self._worst[self.metric] = worst
        value = worst.sample({key: value * self.factor() for key, (value, _) in series.items()}, now.monotonic)
        self.note_series(worst.compared)
        if not worst.compared:
            self.note = "its last message measured nothing"
        stamp_ms = max((stamp for _, stamp in series.values() if stamp), default=None)
        return None if value is None else self.reading(value, now, stamp_ms)

    def check_silence(self, now: Instant) -> None:
        """Report a topic on which nothing arrives."""
        if self._silent_from is None:
            self._silent_from = now.monotonic
        if self.error is None and now.monotonic - self._silent_from > SILENCE_S:
            self.error = f"no value for over {SILENCE_S:g} s; check the topic, the publisher and the access rules"

    def _note_mismatch(self, now: Instant) -> None:
        """Most messages on a shared topic are for other sources. Raises SourceError if none comes for this one."""
        if now.monotonic - self._found_at <= SILENCE_S:
            return
        self._heard_from = min(self._heard_from, now.monotonic)
        if now.monotonic - self._heard_from >= MATCH_WITHIN_S:
            raise SourceError(self._selection.mismatch)
        self.note = f"so far {self._selection.mismatch}"

    def _series(self, records: list[PayloadRecord], topic: str) -> tuple[str, Series]:
        """Return the name of the wanted number, and its newest value and time stamp in each series."""
        if not records:
            return "", {}
        path = self.settings.path or _only_path(records)
        newest: Series = {}
        for record in sorted(records, key=lambda record: record.stamp_ms or 0):
            origin = (topic, record.name, repr(sorted(record.tags.items())))
            # A position would not identify an entry of a list, since the next message may have other entries.
            alike = Counter[Hashable]()
            for number in record.find(path):
                labels = (self._entry_name(record, number), self._selection.labels_of(record, number))
                alike[labels] += 1
                newest[hash((origin, labels, alike[labels]))] = (number.value, record.stamp_ms)
        if not newest:
            raise SourceError(
                f"there is no number at {path}; set path to one of: {some(_paths(records)) or 'none'}"
            )
        return _last_key(path), newest

    def _entry_name(self, record: PayloadRecord, number: Number) -> str | None:
        """Return the name of a number's entry, if the source's path means all entries of a list.

        Any other inner `name` may be that of a single file or request, and would make each message a new series.
        """
        means_all_entries = number.short_path != number.path and number.short_path == self.settings.path
        return record.label(number, "name") if means_all_entries else None


def _paths(records: list[PayloadRecord]) -> list[str]:
    """Return the paths that a person can choose from."""
    return list(dict.fromkeys(*plain_paths(record) for record in records))


def _only_path(records: list[PayloadRecord]) -> str:
    paths = _paths(records)
    if len(paths) != 1:
        raise SourceError(f"set path to one of: {some(paths)}" if paths else "a message has no number")
    return paths[0]


def _last_key(path: str) -> str:
    return path.rpartition(".")[2]
