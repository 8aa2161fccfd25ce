"""Any MQTT topic: one number out of each message."""

import math
from typing import Final

from broker.bus import Delivery
from components.common.component import Instant
from components.metrics_adapter.payloads import Record, plain_paths, records_in
from components.metrics_adapter.source import Reading, Source, SourceError, Spec, some

SILENCE_S: Final = 150.0
"""A topic without a value for this long has an error. Frigate publishes once a minute."""


class Topic(Source):
    """Reads what somebody else publishes."""

    def __init__(self, spec: Spec) -> None:
        super().__init__(spec)
        self.name_after(_last(self.settings.path or self.settings.address.rpartition("/")[2]))
        self.note = "no message yet"
        self._found_at = -math.inf
        self._silent_from: float | None = None

    def take(self, delivery: Delivery, now: Instant) -> Reading | None:
        """The newest value in a message. Raises SourceError, unless other messages have the value."""
        if delivery.retained:
            self.note = "a retained message is of unknown age; waiting for the next one"
        if delivery.retained or not delivery.payload:
            return None
        try:
            name, series = self._series(records_in(delivery.payload, delivery.topic))
        except SourceError:
            if now.monotonic - self._found_at > SILENCE_S:
                raise
            return None
        self._found_at = self._silent_from = now.monotonic
        self.error = self.note = None
        self.name_after(name)
        if not (known := [value for value, _ in series if not math.isnan(value)]):
            self.note = "its last message measured nothing"
            return None
        stamp_ms = max((stamp for _, stamp in series if stamp), default=None)
        return self.reading(self.worst(known) * self.factor(name), now, stamp_ms)

    def check_silence(self, now: Instant) -> None:
        """Report a topic on which nothing arrives."""
        if self._silent_from is None:
            self._silent_from = now.monotonic
        if self.error is None and now.monotonic - self._silent_from > SILENCE_S:
            self.error = f"no value for over {SILENCE_S:g} s; check the topic, the publisher and the access rules"

    def _series(self, records: list[Record]) -> tuple[str, list[tuple[float, int | None]]]:
        """The name of the wanted number, and its newest value and stamp in each series."""
        wanted = self.settings.labels
        chosen = [one for one in records if all(str(one.tags.get(key)) == wanted[key] for key in wanted)]
        if not chosen:
            there = some(sorted({f"{key}={value}" for one in records for key, value in one.tags.items()}))
            raise SourceError(f"no line has these labels; there are {there or 'no tags'}")
        path = self.settings.path or _only_path(chosen)
        newest = {}
        for one in sorted(chosen, key=lambda one: one.stamp_ms or 0):
            if (value := one.find(path)) is not None:
                newest[one.name, repr(one.tags)] = (value, one.stamp_ms)
        if not newest:
            raise SourceError(
                f"there is no number at {path}; set path to one of: {some(_paths(chosen)) or 'none'}"
            )
        return _last(path), list(newest.values())


def _paths(records: list[Record]) -> list[str]:
    """The paths to choose from. Those of a batch's members come first: they do not depend on the order."""
    return list(dict.fromkeys(path for one in reversed(records) for path in plain_paths(one)))


def _only_path(records: list[Record]) -> str:
    paths = _paths(records)
    if len(paths) != 1:
        raise SourceError(f"set path to one of: {some(paths)}" if paths else "a message has no number")
    return paths[0]


def _last(path: str) -> str:
    return path.rpartition(".")[2]
