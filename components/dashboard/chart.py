"""Builds the chart of one workload from its latest samples, and from the history for the time before them."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final

from cachetools import LRUCache

from components.dashboard.episodes import read_crashes
from components.dashboard.items import Document, QueryError
from components.dashboard.picture import timeline_row
from components.dashboard.scalings import read_lines, with_steps
from components.history.ends import RecordedEnd
from components.history.recording.recorder import Recorder
from components.history.store import Filter
from components.runtime.database.storage import StorageError
from components.signals.memory_peaks import MemoryPeak
from components.views.state.history import UNNEEDED_MS, Series
from components.views.state.newest import Key
from components.views.tables.timeline import Timeline, Timelines
from components.views.words.kills import ListedKill, each_kill
from schemas.limits import MEMORY, ROOMS

MARKS_MAX: Final = 20
"""How many scalings, peaks, kills and crashes of each kind one chart shows."""
CHARTS_KEPT: Final = 16
LEAD_IN_MS: Final = 5_000
"""The limit before the first scaling is drawn for this long before that scaling."""

type Point = tuple[float, int | None]
"""A time in UTC epoch ms, and a value. A value of None begins a gap."""


@dataclass(frozen=True)
class _Past:
    """What one revision of the history holds about a workload."""

    revision: int = -1
    lines: list[Timeline] = field(default_factory=list)
    peaks: list[MemoryPeak] = field(default_factory=list)
    kills: list[ListedKill] = field(default_factory=list)
    has_episode: bool = False
    crashes: list[RecordedEnd] = field(default_factory=list)

    @property
    def is_empty(self) -> bool:
        """Whether the history does not know the workload."""
        return not (self.lines or self.peaks or self.kills or self.crashes or self.has_episode)


class Charts:
    """Answers the browsers' polls. The history is read again only when it has changed."""

    def __init__(self, recorder: Recorder, timelines: Timelines) -> None:
        self._recorder = recorder
        self._timelines = timelines
        self._pasts: LRUCache[Key, _Past] = LRUCache(CHARTS_KEPT)

    def series(self, key: Key, after_ms: int, now_ms: int) -> Document:
        """Return the samples after a time, and all other data in full. Raises QueryError for unknown workloads."""
        node, workload = key
        overview = self._recorder.overview
        past = self._past(key)
        is_present = key in overview.workloads
        is_stopped = overview.measures.absence_of(key) == "stopped"
        if not is_present and not is_stopped and past.is_empty:
            raise QueryError(f"{workload} on {node} is not known", 404)
        series = overview.history.follow(node, workload) if is_present else Series()
        lines = with_steps(past.lines, self._timelines.of(node, workload), self._timelines)
        demand = overview.demands.get(key)
        advice = overview.recommendations.get(key)
        curves = {"memory_use": _usage(past.peaks), **{name: _limit(lines, name) for name in ROOMS}}
        oldest_ms = now_ms - UNNEEDED_MS
        recorded = {}
        for name, points in curves.items():
            recorded[name] = [(at_ms, value) for at_ms, value in points if at_ms >= oldest_ms]
        kills = sorted(past.kills, key=lambda kill: kill.at)[-MARKS_MAX:]
        return {
            "measured": series.measured.since(after_ms),
            "used": series.used.since(after_ms),
            "recorded": recorded,
            "named": series.named,
            "thresholds": dict(series.thresholds),
            "own": demand.baseline.numbers if demand else {},
            "recommended": advice.recommended.numbers if advice else {},
            "kills": [_kill_mark(kill) for kill in kills],
            "crashes": [_crash_mark(crash) for crash in reversed(past.crashes)],
            "marks": [mark for mark in map(timeline_row, lines) if mark["scaled"]][:MARKS_MAX],
        }

    def _past(self, key: Key) -> _Past:
        recorder = self._recorder
        node, workload = key
        wanted = Filter(limit=MARKS_MAX, node=node, workload=workload)
        if self._pasts.get(key, _Past()).revision != recorder.revision:
            # The recorder itself reports a failing disk.
            with suppress(StorageError):
                self._pasts[key] = _Past(
                    recorder.revision,
                    read_lines(recorder, replace(wanted, without_dry_runs=True)),
                    recorder.peaks(wanted),
                    each_kill(recorder.kills(wanted)),
                    bool(recorder.episodes(replace(wanted, limit=1))),
                    read_crashes(recorder, wanted),
                )
        return self._pasts.get(key, _Past())


def _usage(peaks: Iterable[MemoryPeak]) -> Iterator[Point]:
    """Yield three points for each memory peak: where it passed the baseline, its top, and its return."""
    last_ms = 0
    for peak in sorted(peaks, key=lambda peak: peak.since):
        points: list[tuple[int, int | None]] = [(0, peak.baseline), (peak.grew_ms, peak.highest)]
        if peak.lasted_ms is not None:
            points.append((peak.lasted_ms, peak.baseline))
        # A gap follows each peak, because the history has no usage between them.
        points.append((0, None))
        for offset_ms, mib in points:
            # Each point is at least 1 ms later than the one before it.
            last_ms = max(peak.since + offset_ms, last_ms + 1)
            yield last_ms, mib


def _limit(lines: Iterable[Timeline], name: str) -> Iterator[Point]:
    """Yield a point for each change of one limit, after one for the value that it had before."""
    done = {line.in_force_ms: line.action for line in lines if line.in_force_ms and line.action}
    moved = [(at_ms, action) for at_ms, action in sorted(done.items()) if action.after.number(name)]
    if not moved:
        return
    first_ms, first_action = moved[0]
    before = first_action.before.number(name)
    if before:
        yield first_ms - LEAD_IN_MS, before
    yield from ((at_ms, action.after.number(name)) for at_ms, action in moved)


def _kill_mark(kill: ListedKill) -> Document:
    text = f"killed at {MEMORY.words(kill.limit)}" if kill.limit else "killed"
    text = f"probably {text}" if kill.likely else text
    return {"at": kill.at, "span_ms": kill.span_ms, "limit": kill.limit, "text": text}


def _crash_mark(crash: RecordedEnd) -> Document:
    text = "failed restore" if crash.failed_restore else f"exit code {crash.exit_code}"
    return {"at": crash.at, "text": text, "cause_text": crash.cause_in_words}
