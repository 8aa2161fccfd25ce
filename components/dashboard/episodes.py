"""Makes the page's rows for episodes, memory peaks, OOM kills and crashes, each with the text of `why`."""

from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from components.dashboard.items import Document
from components.history.ends import RecordedEnd
from components.history.explaining.answers import answer_for_end
from components.history.explaining.causes import coincides
from components.history.explaining.checkpoints import answer_for_restore
from components.history.explaining.explanation import Line, describe_cause, how_long, lines_of
from components.history.explaining.peaks import beside_peaks, describe_peak, lines_of_peak
from components.history.recording.recorder import Recorder
from components.history.store import EntryKind, Filter
from components.runtime.database.storage import StorageError
from components.signals.memory_peaks import MemoryPeak
from components.views.findings.cause import cause_of
from components.views.findings.verdicts import is_judged
from components.views.state.episode import Episode, EpisodeState
from components.views.words.events import Level
from components.views.words.kills import Kill
from components.views.words.moments import EventTime

EPISODES_SHOWN: Final = 100
_LEVELS: Final = {EpisodeState.OPEN: Level.WARN, EpisodeState.RECOVERED: Level.GOOD}

type Entry = Episode | MemoryPeak | RecordedEnd


class EpisodeRows:
    """The rows of the latest episodes. They are read again only when the history has changed."""

    def __init__(self, recorder: Recorder) -> None:
        self._recorder = recorder
        self._revision = -1
        self._rows: dict[str, Document] = {}
        self._open: list[Episode] = []

    def sections(self) -> dict[str, Document]:
        """Return the picture's sections `episodes` and `history`."""
        if self._revision != self._recorder.revision:
            # The recorder itself reports a failing disk.
            with suppress(StorageError):
                episodes, self._rows = self._read(Filter(limit=EPISODES_SHOWN))
                self._open = [episode for episode in episodes if episode.state is EpisodeState.OPEN]
                self._revision = self._recorder.revision
        about = {"durable": self._recorder.durable, "most": EPISODES_SHOWN}
        return {
            "episodes": self._rows | {episode.episode_id: self._present_row(episode) for episode in self._open},
            "history": {"about": about},
        }

    def of_workload(self, node: str | None, workload: str | None) -> Document:
        """Return the latest episodes of one workload. A node or workload of None matches any."""
        _, rows = self._read(Filter(limit=EPISODES_SHOWN, node=node, workload=workload))
        return {"episodes": list(rows.values())}

    def _read(self, wanted: Filter) -> tuple[list[Episode], dict[str, Document]]:
        """Return the episodes that get a row, and all rows by their keys."""
        peaks = self._recorder.peaks(wanted)
        episodes = beside_peaks(self._recorder.episodes(wanted), peaks)
        killed = [episode for episode in episodes if episode.killed]
        # The episode of a kill says more than its peak does, so such a peak gets no row.
        peaks = [
            peak for peak in peaks if not (peak.oom_kills and any(coincides(episode, peak) for episode in killed))
        ]
        dated = (kill for kill in self._recorder.kills(wanted) if kill.report.killed_at)
        kills = [kill for kill in dated if not _is_reported(kill, killed, peaks)]
        rows = [*map(self._present_row, episodes), *map(_peak_row, peaks), *map(_kill_row, kills)]
        rows += map(_crash_row, self._crashes(wanted))
        return episodes, {row["key"]: row for row in rows}

    def _crashes(self, wanted: Filter) -> list[RecordedEnd]:
        """Return the crashes. Among all workloads, each has only its latest, lest a restart loop hide the rest."""
        crashes = read_crashes(self._recorder, wanted)
        if wanted.workload is not None:
            return crashes
        latest = {(crash.node, crash.workload_id): crash for crash in reversed(crashes)}
        return list(latest.values())

    def _present_row(self, episode: Episode) -> Document:
        """Return an episode's row. While MonitoringServer is away, an open one may have ended, and is cut off."""
        if episode.state is EpisodeState.OPEN and not is_judged(self._recorder.overview, episode.node):
            episode = episode.model_copy(update={"state": EpisodeState.INTERRUPTED})
        return _row(episode)


def read_crashes(recorder: Recorder, wanted: Filter) -> list[RecordedEnd]:
    """Return the newest failed ends, without those that are shown as an OOM kill. Raises StorageError."""
    return [end for end in recorder.entries(EntryKind.END, wanted, RecordedEnd.of_stored) if not end.oom_killed]


def _crash_row(crash: RecordedEnd) -> Document:
    text = f"{crash.failure} · {crash.cause_in_words}"
    answer = answer_for_restore(crash) if crash.failed_restore else answer_for_end(crash, None)
    return _document(f"{crash.node}/{crash.id}", crash, Level.BAD, text, answer.lines)


def _is_reported(kill: Kill, killed: Iterable[Episode], peaks: Iterable[MemoryPeak]) -> bool:
    """Return whether the row of an episode or of a peak already reports a kill."""
    alone = Episode.of_kill(kill)
    if any(peak.oom_kills and coincides(alone, peak) for peak in peaks):
        return True
    own = (episode for episode in killed if (episode.node, episode.workload_id) == (alone.node, alone.workload_id))
    return any(episode.has_kill(kill.report) for episode in own)


def _kill_row(kill: Kill) -> Document:
    alone = Episode.of_kill(kill)
    key = f"{alone.node}/{alone.workload_id}/{alone.episode_id}"
    text = "probably OOM-killed" if alone.oom_likely else "OOM-killed"
    return _document(key, alone, Level.BAD, text, lines_of(alone, cause_of(alone)))


def level_of_peak(peak: MemoryPeak) -> Level:
    """Return the level of a peak's row. A peak without a kill is good news, because the workload was rescued."""
    return Level.BAD if peak.oom_kills else Level.GOOD


def _peak_row(peak: MemoryPeak) -> Document:
    return _document(peak.peak_id, peak, level_of_peak(peak), describe_peak(peak), lines_of_peak(peak))


def _row(episode: Episode) -> Document:
    cause = cause_of(episode)
    level = Level.BAD if episode.killed else _LEVELS.get(episode.state, Level.QUIET)
    text = f"{how_long(episode)} · {describe_cause(episode, cause)}"
    return _document(episode.episode_id, episode, level, text, lines_of(episode, cause))


def _document(key: str, entry: Entry, level: Level, text: str, lines: Iterable[Line]) -> Document:
    began = _beginning_of(entry)
    about = {"key": key, "node": entry.node, "workload": entry.workload_id}
    return about | {
        "since": began.at_ms,
        "span_ms": began.span_ms,
        "level": level,
        "text": text,
        "lines": [*lines],
    }


def _beginning_of(entry: Entry) -> EventTime:
    match entry:
        case Episode():
            return entry.began
        case MemoryPeak():
            return EventTime(entry.since)
        case RecordedEnd():
            return EventTime(entry.at)
