"""What all sources have in common: what they are asked for, what they give, and their status."""

import math
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from components.common.component import Instant
from components.common.source_settings import SourceSettings
from schemas.message import NAME_LENGTH_MAX
from schemas.sources import SourceStatus

LATENCY: Final = "latency_ms"
THROUGHPUT: Final = "throughput"
FPS: Final = "fps"
MEASURES: Final = (LATENCY, THROUGHPUT, FPS)
"""The metrics that have a field of their own in a sample. All others stand in `values`."""
TIMEOUT_S: Final = 5.0
"""The longest that a request may take, from the connect to the last byte."""
TEXT_MAX: Final = 600
_MS_PER_UNIT: Final = {"seconds": 1e3, "milliseconds": 1.0, "ms": 1.0, "microseconds": 1e-3, "us": 1e-3}
_UNIT: Final = re.compile(rf"_({'|'.join(_MS_PER_UNIT)})(_total|_sum|_bucket)?$")


class SourceError(ValueError):
    """A source gives no value. The text has the cause and the remedy."""


class NoAnswerError(SourceError):
    """An endpoint did not answer in time."""


class Answer(NamedTuple):
    """What an endpoint answered, and how long that took."""

    status: int
    body: bytes
    took_s: float

    def content(self) -> bytes:
        """The body. Raises SourceError if the answer is not what was asked for."""
        if 300 <= self.status < 400:
            raise SourceError(f"HTTP {self.status}: redirects are not followed; name the path that it leads to")
        if self.status != 200:
            raise SourceError(f"HTTP {self.status}; check the path, and that it needs no login")
        return self.body


Get = Callable[[str, float], Answer]
"""Makes one GET request to a URL, and blocks for at most so many seconds. Raises SourceError."""


class Threshold(NamedTuple):
    """The value beyond which a metric counts as degraded."""

    value: float
    below: bool = False


@dataclass(frozen=True)
class Spec:
    """A source that is wanted on this node. A source whose spec changes starts afresh."""

    settings: SourceSettings
    """Its `workload` is the container's name."""
    thresholds: Mapping[str, Threshold] = field(default_factory=dict)
    """The workload's thresholds, by metric."""
    started_at: int = 0
    """When its container started."""
    labelled: bool = False
    """Whether labels made it. They cannot say a `scale`."""


class Reading(NamedTuple):
    """One sample, in the units of its metrics."""

    values: Mapping[str, float]
    stamp_ms: int | None = None
    """The sender's own time stamp."""


def ms_per_unit(name: str) -> float | None:
    """The milliseconds in the unit that ends a metric's name; None: it is no duration."""
    unit = _UNIT.search(name)
    return _MS_PER_UNIT[unit[1]] if unit else None


def some(names: list[str], most: int = 6) -> str:
    """The first few names, for an error's text."""
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")


class Source:
    """One source, with its last value or its error."""

    def __init__(self, spec: Spec) -> None:
        self.spec = spec
        self.settings = spec.settings
        self.metric = self.settings.as_ or LATENCY
        """The name under which its value is published."""
        self.schedule = Schedule(self.settings.interval_s)
        self.error: str | None = None
        self.note: str | None = None
        self.logged: str | None = None
        """The last error that was logged."""
        self._last: tuple[float, int] | tuple[None, None] = (None, None)

    @property
    def threshold(self) -> Threshold | None:
        """The threshold that judges its value."""
        return self.spec.thresholds.get(self.metric)

    @property
    def has_value(self) -> bool:
        """Whether it has given a value yet."""
        return self._last[0] is not None

    def status(self) -> SourceStatus:
        """What people see of it."""
        return SourceStatus(
            workload_id=self.settings.workload,
            kind=self.settings.kind,
            address=self.settings.address,
            metric=self.metric,
            value=self._last[0],
            at=self._last[1],
            error=self.error and self.error[:TEXT_MAX],
            note=self.note and self.note[:TEXT_MAX],
        )

    def name_after(self, name: str, *, duration: bool = True) -> None:
        """Without `as`, publish under the value's own `name`; a `duration` in seconds is the latency."""
        latency = duration and ms_per_unit(name) == _MS_PER_UNIT["seconds"]
        own = re.sub(r"[^A-Za-z0-9._-]", "_", name)[:NAME_LENGTH_MAX] or "value"
        self.metric = self.settings.as_ or (LATENCY if latency else own)

    def factor(self, name: str = "") -> float:
        """What a value of this name is multiplied by."""
        if self.settings.scale is not None:
            return self.settings.scale
        unit = ms_per_unit(name) if self.metric == LATENCY else None
        return unit if unit and (self.spec.labelled or unit == _MS_PER_UNIT["seconds"]) else 1.0

    def worst(self, values: list[float]) -> float:
        """The worst of several series. One slow route or camera must not hide behind the others."""
        below = self.threshold.below if self.threshold else self.metric in (THROUGHPUT, FPS)
        if len(values) > 1:
            self.note = f"the {'lowest' if below else 'highest'} of {len(values)} series; choose one with labels"
        return min(values) if below else max(values)

    def reading(self, value: float, now: Instant, stamp_ms: int | None = None) -> Reading:
        """Note a value, and make its sample. Raises SourceError."""
        if not math.isfinite(value) or (value < 0 and self.metric in MEASURES):
            raise SourceError(f"{value:g} cannot be a value of {self.metric}; choose another number")
        self._last = (value, now.epoch_ms)
        return Reading({self.metric: value}, stamp_ms)


class Schedule:
    """When a source is asked: at once, then at a fixed pace. Missed requests are not made up for."""

    def __init__(self, interval_s: float) -> None:
        self.shift = 0.0
        """Delays the pace by this share of a second, or of a shorter interval."""
        self._interval_s = interval_s
        self._due_at: float | None = None

    def due(self, now: float) -> bool:
        """Whether a request is due. If so, it counts as made."""
        interval_s = self._interval_s
        if self._due_at is None:
            self._due_at = now + interval_s + self.shift * min(interval_s, 1)
        elif now >= self._due_at:
            self._due_at += interval_s * (1 + round((now - self._due_at) / interval_s))
        else:
            return False
        return True


class Polled(Source):
    """A source that is asked over HTTP. It has one open request at most."""

    def __init__(self, spec: Spec) -> None:
        super().__init__(spec)
        self.url = self.settings.address
        self._open = False

    def request(self, get: Get, now: Instant) -> Callable[[], Any] | None:
        """The blocking work that is due now. Its result, or its SourceError, goes to `take`."""
        if self._open or not self.schedule.due(now.monotonic):
            return None
        self._open = True
        return lambda: self.parse(get(self.url, TIMEOUT_S).content())

    def take(self, began: float, result: Any, now: Instant) -> Reading | None:
        """The sample in the result of a request; None: there is none. Raises SourceError."""
        del began
        self._open = False
        if isinstance(result, SourceError):
            raise result
        self.error = self.note = None
        return self.read(result, now)

    def parse(self, body: bytes) -> Any:
        """Parse an answer. It runs outside the loop, so it changes nothing. Raises SourceError."""
        raise NotImplementedError

    def read(self, parsed: Any, now: Instant) -> Reading | None:
        """The sample in a parsed answer. Raises SourceError."""
        raise NotImplementedError
