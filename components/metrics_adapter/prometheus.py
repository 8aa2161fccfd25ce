"""A Prometheus endpoint: a gauge, a counter's rate, a ratio of two counters, or a histogram's quantile.

All but the gauge are computed from the increase since the last scrape, summed over the matching series.
"""

import difflib
import math
import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Final, NamedTuple, NoReturn

from components.common.component import Instant
from components.metrics_adapter.scrape import Scrape, Series, lines_about
from components.metrics_adapter.source import (
    FPS,
    LATENCY,
    THROUGHPUT,
    Polled,
    Reading,
    SourceError,
    Spec,
    ms_per_unit,
    some,
)

GAP_INTERVALS: Final = 10
"""After a gap of this many intervals the last scrape is too old to compare with."""
_OF_THE_RUNTIME: Final = re.compile(r"(go|jvm|nodejs|process|promhttp|python|scrape)_")
_PREFERRED: Final = ("request|http|rpc", "server|^http_request")
"""Each pattern narrows the choice among several metrics, if any name has it."""


class Scraped(NamedTuple):
    """What one answer says of the wanted metric."""

    name: str
    kind: str
    values: Series
    """A histogram's or summary's sum; else the metric itself."""
    counts: Series | None = None
    """What `values` are divided by."""
    buckets: Series | None = None


def candidates(metrics: Mapping[str, str], purpose: str) -> list[str]:
    """The metrics that could serve as `purpose`, such as `latency_ms`. If there is only one, it is taken."""
    own = {name: kind for name, kind in metrics.items() if not _OF_THE_RUNTIME.match(name)}
    durations = [name for name, kind in own.items() if kind in ("histogram", "summary") and ms_per_unit(name)]
    if purpose == FPS:
        found = [name for name in own if re.search(r"(^|_)fps($|_)|frames_(\w+_)?total$", name)]
        found = [name for name in found if not re.search("drop|skip|lost|err|fail", name)]
    elif purpose == THROUGHPUT:
        found = [name for name in own if name.endswith("requests_total")] or [
            f"{name}_count" for name in durations
        ]
    elif purpose == LATENCY:
        found = durations or [
            name for name in own if own[name] == "gauge" and "latency" in name and ms_per_unit(name)
        ]
    else:
        found = []
    for pattern in _PREFERRED:
        found = [name for name in found if re.search(pattern, name)] or found
    return found


class Prometheus(Polled):
    """Reads one metric of a Prometheus endpoint."""

    def __init__(self, spec: Spec) -> None:
        super().__init__(spec)
        self._name = self.settings.metric
        self._before: tuple[float, Scraped] | None = None
        if self._name:
            self.name_after(self._name)

    def parse(self, body: bytes) -> Scraped:
        """Pick the wanted series out of an answer."""
        name, per, labels = self._name or self._choose(Scrape(body)), self.settings.per, self.settings.labels
        scrape = Scrape(lines_about(body, filter(None, (name, per))))
        name, kind = scrape.find(name) or self._missing(name, body)
        spread = kind in ("histogram", "summary")
        if spread and "quantile" in labels:  # the application's own quantile of a summary
            spread, kind = False, "gauge"
        counted = f"{name}_sum" if spread else name
        if per:
            per, per_kind = scrape.find(per) or self._missing(per, body)
            per += "_count" if per_kind in ("histogram", "summary") else ""
            found = Scraped(name, "ratio", scrape.series(counted, labels), self._divisor(scrape, per))
        elif spread:
            parts = (scrape.series(f"{name}_{part}", labels) for part in ("sum", "count", "bucket"))
            found = Scraped(name, kind, *parts)
        else:
            found = Scraped(name, kind, scrape.series(name, labels))
        if labels and not (found.values or found.buckets) and (others := scrape.series(counted, {})):
            there = some(sorted({f"{key}={value}" for series in others for key, value in series}))
            raise SourceError(f"no series of {name} has these labels; there are {there or 'no labels'}")
        return found

    def read(self, parsed: Scraped, now: Instant) -> Reading | None:
        """The value of a gauge, or of the time since the last scrape. No requests is no sample."""
        self._name = self._name or parsed.name
        self.name_after(parsed.name, duration=parsed.kind != "counter")
        before, self._before = self._before, (now.monotonic, parsed)
        value = None
        if parsed.kind == "gauge":
            known = [value for value in parsed.values.values() if not math.isnan(value)]
            value = self.worst(known) if known else None
        elif before and 0 < (span_s := now.monotonic - before[0]) <= GAP_INTERVALS * self.settings.interval_s:
            value = self._since(before[1], parsed, span_s)
        if value is None:
            self.note = self.note or ("nothing new since the last scrape" if parsed.values else "no series yet")
            return None
        return self.reading(value * self.factor(parsed.name), now)

    def _since(self, before: Scraped, after: Scraped, span_s: float) -> float | None:
        values, counts, buckets = (_increase(*pair) for pair in zip(before[2:], after[2:], strict=True))
        if values is None or counts is None or buckets is None:
            self.note = "its counters restarted"
            return None
        total, count = sum(values.values()), sum(counts.values())
        if after.kind == "counter":
            # A pipeline without frames has stalled. A service without requests is only idle.
            return total / span_s if values and (total or self.metric != THROUGHPUT) else None
        mean = total / count if values and count > 0 else None
        if buckets:
            return self._quantile(_by_bound(buckets), mean, self.factor(after.name))
        if after.kind != "ratio" and mean is not None:
            self.note = f"the mean, because {after.name} has no buckets"
        return mean

    def _quantile(self, buckets: list[tuple[float, float]], mean: float | None, factor: float) -> float | None:
        """The quantile, or the mean where the buckets cannot tell on which side of the threshold it is."""
        bounds = [bound for bound, _ in buckets if bound < math.inf]
        if buckets[-1][1] <= 0 or not bounds:
            return mean
        found, limit = quantile(buckets, self.settings.quantile), self.threshold
        too_fine = limit is not None and found <= bounds[0] and limit.value < bounds[0] * factor
        too_high = found == math.inf and (limit is None or limit.value >= bounds[-1] * factor)
        if mean is not None and (too_fine or too_high):
            span = f"{bounds[0] * factor:g} to {bounds[-1] * factor:g}"
            self.note = f"the mean, because the buckets reach only from {span}; add buckets around the threshold"
            return mean if too_fine else max(mean, bounds[-1])
        return max(bounds[-1], mean or 0) if found == math.inf else found

    def _divisor(self, scrape: Scrape, name: str) -> Series:
        """The series of `per`. A label that it does not have does not narrow it: errors per all requests."""
        every = scrape.series(name, {})
        wanted = self.settings.labels
        return {key: value for key, value in every.items() if all(wanted.get(k, v) == v for k, v in key)}

    def _choose(self, scrape: Scrape) -> str:
        metrics = scrape.metrics()
        found = candidates(metrics, self.metric)
        if len(found) == 1:
            return found[0]
        if not metrics:
            raise SourceError("the answer has no Prometheus metrics; check the path")
        key = "the label piriscale.metric" if self.spec.labelled else "metric"
        choice = f"several metrics could be {self.metric}" if found else f"no metric looks like {self.metric}"
        raise SourceError(f"{choice}; name one with {key}: {some(found or own_first(metrics))}")

    def _missing(self, name: str, body: bytes) -> NoReturn:
        if not (metrics := Scrape(body).metrics()):
            raise SourceError("the answer has no Prometheus metrics; check the path")
        near = difflib.get_close_matches(name, list(metrics)[:1000]) or own_first(metrics)
        raise SourceError(f"there is no metric {name}, but {some(near)}; `piriscale sources {self.url}` lists all")


def quantile(buckets: list[tuple[float, float]], share: float) -> float:
    """The quantile of cumulative counts by upper bound. Within a bucket it is interpolated, as in Prometheus."""
    rank = share * buckets[-1][1]
    lower, below = min(0.0, buckets[0][0]), 0.0
    for bound, count in buckets:
        if count >= rank:
            return lower + (bound - lower) * (rank - below) / (count - below)
        lower, below = bound, count
    return math.inf


def _increase(before: Series | None, after: Series | None) -> Series | None:
    """The increase of each series that both have. None: a counter has restarted."""
    if not before or not after:
        return {}
    grown = {labels: value - before[labels] for labels, value in after.items() if labels in before}
    return grown if all(0 <= value < math.inf for value in grown.values()) else None


def _by_bound(buckets: Series) -> list[tuple[float, float]]:
    summed: defaultdict[float, float] = defaultdict(float)
    for labels, count in buckets.items():
        try:
            summed[float(dict(labels)["le"])] += count
        except (KeyError, ValueError):
            raise SourceError("a bucket of the histogram has no number in its label le") from None
    return sorted(summed.items())


def own_first(metrics: Mapping[str, str]) -> list[str]:
    """The names of the metrics; those of the language's runtime come last."""
    return sorted(metrics, key=lambda name: bool(_OF_THE_RUNTIME.match(name)))
