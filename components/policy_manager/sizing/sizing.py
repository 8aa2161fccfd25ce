"""Keeps the record of every workload, stores it now and then, and publishes its recommendation."""

import logging
import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from prometheus_client import Metric
from pydantic import TypeAdapter, ValidationError

from components.common.component import Instant, Output
from components.common.metrics import gauges, totals
from components.common.storage import Database, StorageError
from components.policy_manager.sizing.advice import advise
from components.policy_manager.sizing.need import SPAN_S, Span
from components.policy_manager.sizing.record import Record
from schemas.codec import Cleared
from schemas.limits import ROOMS, Limits
from schemas.metrics import ContainerMetrics, ContainerUse
from schemas.sizing import Recommendation

_log = logging.getLogger(__name__)

WORKLOADS_MAX: Final = 20_000
GAP_S: Final = 30.0
"""A workload without a sample for this long has stopped. Its next sample begins a start."""
START_S: Final = 30.0
FIRST_WRITE_S: Final = 60.0
WRITE_S: Final = 1800.0
"""The time between two writes doubles up to this. So a short drive that ends in a power cut counts, too."""
REFRESH_S: Final = (10.0, 600.0)
"""A recommendation is published again when its observed time has grown by a tenth, within these bounds."""
FORGET_S: Final = (3600.0, 7 * 86_400.0)
"""A workload is forgotten when its node ran without it for 100 times its observed time, within these bounds."""

_MIGRATIONS: Final = ("CREATE TABLE records (node TEXT, workload TEXT, body TEXT, PRIMARY KEY (node, workload))",)
_RECORD: Final = TypeAdapter(Record)
Key = tuple[str, str]


@dataclass(slots=True)
class _Run:
    """A container's run, as far as its samples show it. Times are monotonic."""

    runtime_id: str
    began: float
    sampled: float
    span: Span = field(default_factory=Span)


class Sizing:
    """The recommendations of all workloads. It goes on in memory when its file cannot be used."""

    def __init__(self, path: Path | None, latency_ms: Callable[[str, str], float | None] | None = None) -> None:
        """`path` None: nothing is stored. `latency_ms(node, workload)` gives a workload's latency threshold."""
        self._latency_ms = latency_ms or (lambda _node, _workload: None)
        self._records: dict[Key, Record] = {}
        self._runs: dict[Key, _Run] = {}
        self._published: dict[Key, Recommendation] = {}
        self._outdated: set[Key] = set()
        self._unsaved: set[Key] = set()
        self._clocks: dict[str, tuple[float, float]] = {}
        """For each node: the seconds for which it was observed, and when that was last counted."""
        self._mode: str | None = None
        self._dropped = 0
        self._write_at: float | None = None
        self._write_s = FIRST_WRITE_S
        try:
            self._database = Database(path, _MIGRATIONS)
            self._load()
        except StorageError as error:
            _log.warning("recommendations will not survive a restart: %s", error)
            self._database = Database(None, _MIGRATIONS)

    def _load(self) -> None:
        for node, workload, body in self._database.query("SELECT node, workload, body FROM records"):
            key = (str(node), str(workload))
            try:
                record = self._records[key] = _RECORD.validate_json(str(body))
            except ValidationError:
                _log.warning("the stored use of %s on %s is unreadable; it is observed anew", workload, node)
                self._unsaved.add(key)
            else:
                self._clocks[key[0]] = max(self._clocks.get(key[0], (0, -math.inf)), (record.seen_s, -math.inf))

    def sample(self, metrics: ContainerMetrics, mode: str | None, now: Instant) -> None:
        """Learn from the samples of a node, taken in this mode of the vehicle."""
        if (mode or "") != self._mode:
            self._enter(mode or "")
        clock_s, counted = self._clocks.get(metrics.node, (0, -math.inf))
        clock_s += min(now.monotonic - counted, GAP_S)
        self._clocks[metrics.node] = (clock_s, now.monotonic)
        for use in metrics.containers:
            key = (metrics.node, use.workload_id)
            if record := self._record(key, use.limits):
                record.seen_s = clock_s
                self._learn(key, record, use, now.monotonic)

    def _enter(self, mode: str) -> None:
        self._mode = mode
        for key, record in self._records.items():
            if record.mode != mode:
                record.mode = mode
                self._changed(key)
        for run in self._runs.values():
            run.span = Span()

    def _record(self, key: Key, own: Limits) -> Record | None:
        """The record of a workload, which is made if there is space for it."""
        if key not in self._records:
            if len(self._records) >= WORKLOADS_MAX:
                self._dropped += 1
                return None
            self._records[key] = Record(own, self._mode or "", seen_s=self._clocks.get(key[0], (0, 0))[0])
        return self._records[key]

    def _changed(self, key: Key) -> None:
        self._outdated.add(key)
        self._unsaved.add(key)

    def _learn(self, key: Key, record: Record, use: ContainerUse, at: float) -> None:
        run = self._runs.get(key)
        if run is None or run.runtime_id != use.runtime_id or at - run.sampled > GAP_S:
            run = self._runs[key] = _Run(use.runtime_id, at, at)
            record.started()
        usage, memory = record.usage, max(use.usage.memory, use.memory_peak or 0)
        window = usage.windows[-1]
        if at - run.began <= START_S and memory > record.starts[-1]:
            record.starts[-1] = memory
            self._changed(key)
        if memory > window.memory:
            window.memory = memory
            self._changed(key)
        if use.oom_kills or use.memory_limit_hits:
            window.kills += use.oom_kills or 0
            window.memory_exhausted = max(window.memory_exhausted, use.limits.memory_limit or 0)
            self._changed(key)
        if run.span.limit != use.limits.cpu_limit:  # throttling tells a need only together with its limit
            self._close_span(key, record, run)
            run.span = Span(use.limits.cpu_limit)
        run.span.add(use, at - run.sampled)
        run.sampled = at
        if run.span.seconds >= SPAN_S:
            self._close_span(key, record, run)

    def _close_span(self, key: Key, record: Record, run: _Run) -> None:
        span, run.span = run.span, Span(run.span.limit, run.span.unfinished)
        if span.seconds < SPAN_S / 3:
            return
        need, usage = span.need(self._latency_ms(*key) if span.work else None), record.usage
        usage.add(need, span, starting=run.sampled - span.seconds - run.began < SPAN_S / 3)
        self._unsaved.add(key)
        last = self._published.get(key)
        if last is None or need > (last.recommended.cpu_limit or -1) or _aged(last, usage.observed_s):
            self._outdated.add(key)

    def baseline(self, node: str, workload: str, own: Limits) -> None:
        """Note a workload's own limits. Until then they are those of its first sample."""
        record = self._record((node, workload), own)
        if record is not None and record.own != own:
            record.own = own
            self._changed((node, workload))

    def cured(self, node: str, workload: str, limits: Limits) -> None:
        """Note the raised limits that ended a degradation."""
        if record := self._records.get((node, workload)):
            window = record.usage.windows[-1]
            raised = limits.unlike(record.own)
            window.cpu_cured = raised.cpu_limit or window.cpu_cured
            window.memory_cured = raised.memory_limit or window.memory_cured
            self._changed((node, workload))

    def memory_peak(self, node: str, workload: str) -> int | None:
        """The most MiB that a workload took in the present mode, or at a start; None: it was never sampled.

        A limit that it exhausted counts as taken: no sample shows the spike that a kill ends.
        """
        record = self._records.get((node, workload))
        if record is None or not record.starts:
            return None
        return max(record.memory_peak, record.usage.highest("memory_exhausted"))

    def tick(self, now: Instant) -> list[Output]:
        """The recommendations that changed. Writes to the disk when that is due."""
        out: list[Output] = []
        if self._write_at is None:
            self._write_at = now.monotonic + self._write_s
        elif now.monotonic >= self._write_at:
            self._write_s = min(2 * self._write_s, WRITE_S)
            self._write_at = now.monotonic + self._write_s
            out += self._forget([key for key, record in self._records.items() if self._gone(key[0], record)])
            self._save()
        for key in sorted(self._outdated):
            record, last = self._records[key], self._published.get(key)
            if record.starts and _news(new := advise(*key, record), last):
                self._published[key] = new
                out.append(new)
        self._outdated.clear()
        return out

    def connected(self, _now: Instant) -> list[Output]:
        """All recommendations: the broker may have lost them."""
        self._published = {key: advise(*key, record) for key, record in self._records.items() if record.starts}
        return list(self._published.values())

    def forget_node(self, node: str) -> list[Output]:
        """Forget the workloads of a node, and delete their recommendations."""
        self._clocks.pop(node, None)
        out = self._forget([key for key in self._records if key[0] == node])
        self._save()
        return out

    def _gone(self, node: str, record: Record) -> bool:
        observed_s = sum(usage.observed_s for usage in record.modes.values())
        return self._clocks.get(node, (0, 0))[0] - record.seen_s > _within(100 * observed_s, FORGET_S)

    def _forget(self, keys: list[Key]) -> list[Output]:
        recommended = [key for key in keys if self._records[key].starts]
        for key in keys:
            for table in (self._records, self._runs, self._published):
                table.pop(key, None)
        self._outdated.difference_update(keys)
        self._unsaved.update(keys)
        return [Cleared(Recommendation, {"node": node, "workload_id": name}) for node, name in recommended]

    def _save(self) -> None:
        if not self._unsaved:
            return
        try:
            with self._database.transaction() as tables:
                for key in sorted(self._unsaved):
                    if key in self._records:
                        body = _RECORD.dump_json(self._records[key], exclude_none=True).decode()
                        tables.execute("INSERT OR REPLACE INTO records VALUES (?, ?, ?)", (*key, body))
                    else:
                        tables.execute("DELETE FROM records WHERE node = ? AND workload = ?", key)
            self._database.sync()
        except StorageError as error:
            _log.warning("the use of workloads is not stored yet: %s", error)
        else:
            self._unsaved.clear()

    def samples(self) -> Iterator[Metric]:
        """The recommendations for Prometheus."""
        labels, published = ("node", "workload"), self._published.items()
        for name, kind in ROOMS.items():
            if gauge := kind.gauge:
                limits = ((key, one.recommended.number(name)) for key, one in published)
                values = ((key, limit / gauge.per_unit) for key, limit in limits if limit)
                yield gauges(
                    f"piriscale_recommended_{gauge.name}",
                    f"Recommended {kind.noun} limit, {gauge.unit}",
                    labels,
                    values,
                )
        observed = ((key, one.observed_s) for key, one in published)
        text = "Time behind a recommendation, seconds"
        yield gauges("piriscale_recommendation_observed_seconds", text, labels, observed)
        text = f"Samples that no recommendation rests on, since {WORKLOADS_MAX} workloads have one"
        yield totals("piriscale_recommendation_samples_dropped", text, (), [((), self._dropped)])

    def close(self) -> None:
        """Store what was learnt, and release the file."""
        self._save()
        self._database.close()


def _within(value: float, bounds: tuple[float, float]) -> float:
    return min(max(value, bounds[0]), bounds[1])


def _aged(last: Recommendation, observed_s: float) -> bool:
    return not 0 <= round(observed_s) - last.observed_s < _within(last.observed_s / 10, REFRESH_S)


def _news(new: Recommendation, last: Recommendation | None) -> bool:
    """Whether a recommendation is worth a message. Figures within its reasons change all the time."""
    if last is None or (new.recommended, new.current) != (last.recommended, last.current):
        return True
    return _aged(last, new.observed_s) or _without_figures(new.message) != _without_figures(last.message)


def _without_figures(text: str) -> str:
    return "".join(filter(str.isalpha, text))
