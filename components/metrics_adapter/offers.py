"""What an endpoint offers, and the `[[source]]` that reads it. For `piriscale sources URL`. Pure."""

import contextlib
from typing import Final, NamedTuple

from components.metrics_adapter.prometheus import candidates, own_first
from components.metrics_adapter.pullpiri import entries_in
from components.metrics_adapter.scrape import Scrape
from components.metrics_adapter.source import FPS, LATENCY, THROUGHPUT, SourceError, ms_per_unit

_READ_AS: Final = {"histogram": "quantile", "summary": "mean", "counter": "rate", "gauge": "value"}

Entry = dict[str, str | float]
"""The keys of a `[[source]]`, without its workload."""


class Offer(NamedTuple):
    """One metric of an endpoint."""

    name: str
    type: str
    read_as: str
    labels: tuple[str, ...] = ()


def offers_of(url: str, body: bytes) -> tuple[list[Offer], Entry]:
    """The metrics in an answer, and the most promising source. An answer without metrics can still be probed."""
    with contextlib.suppress(SourceError):
        if processes := sorted({entry["process_name"] for entry in entries_in(body)}):
            offers = [Offer(name, "process", "latency_ms, fps") for name in processes]
            return offers, {"pullpiri": url, "process": processes[0]}
    scrape = Scrape(body)
    if not (metrics := scrape.metrics()):
        return [], {"probe": url}
    offers = [_offer(scrape, name, metrics[name]) for name in own_first(metrics)]
    for purpose in (LATENCY, FPS, THROUGHPUT):
        if found := candidates(metrics, purpose):
            entry: Entry = {"prometheus": url, "metric": found[0], "as": purpose}
            unit = ms_per_unit(found[0]) if purpose == LATENCY else None
            return offers, entry | ({"scale": unit} if unit not in (None, 1, 1000) else {})
    return offers, {"prometheus": url, "metric": offers[0].name}


def _offer(scrape: Scrape, name: str, kind: str) -> Offer:
    labels: set[str] = set()
    with contextlib.suppress(SourceError):  # the source that reads this metric says what is wrong with it
        every = scrape.series(f"{name}_count" if kind in ("histogram", "summary") else name, {})
        labels = {key for series in every for key, _ in series}
    return Offer(name, kind, _READ_AS.get(kind, "value"), tuple(sorted(labels)))
