"""Reads the history's file for `why` and `history`."""

import heapq
import json
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Final, NamedTuple, TypeVar

import typer
from pydantic import BaseModel

from components.action_controller.journal import Ending
from components.common.clock_steps import STEP_MIN_MS
from components.common.database.storage import StorageError
from components.common.measurement.memory_peaks import MemoryPeak
from components.tools.cli.errors import CliError
from components.tools.cli.moments import read_moment
from components.tools.episodes import unwritten
from components.tools.episodes.store import Filter, Kind, missing_log, read_bodies, read_entries
from components.tools.overview.episode import Episode, EpisodeState
from components.tools.overview.instant import is_instant
from components.tools.overview.kills import Kill
from schemas.limits import Limits
from schemas.performance import OomKill, PerfEffect, PerfOutcome
from schemas.scaling import ScalingAction, ScalingStatus

T = TypeVar("T")
LATEST_SCALINGS: Final = 20
"""`why` looks for an instant change among this many of a workload's scalings."""


class Decision(NamedTuple):
    """The outcome of a performance event, and its time."""

    at_ms: int
    outcome: PerfOutcome

    @classmethod
    def of_stored(cls, at_ms: int, body: str) -> "Decision":
        """A row of the history or of PolicyManager's journal. Raises ValueError."""
        return cls(at_ms, PerfOutcome.model_validate_json(body))


class _Scaling(BaseModel):
    current: Limits | None = None
    target: Limits
    final: ScalingStatus

    @classmethod
    def ending(cls, at_ms: int, body: str) -> Ending:
        one = cls.model_validate_json(body)
        about = one.final.model_dump(include={"action_id", "node", "workload_id", "dry_run", "cause"})
        return Ending(at_ms, one.final, ScalingAction(**about, current=one.current, target=one.target))


class Notice(BaseModel):
    """A change that was no scaling, such as a silence, or a pause that ended because its topic was deleted."""

    at_ms: int
    node: str | None
    workload_id: str | None
    message: str


class ListedKill(OomKill):
    """One report of OOM kills, with its workload."""

    node: str
    workload_id: str


Dated = TypeVar("Dated", Ending, Decision)


def parse_moment(text: str) -> int:
    """UTC epoch ms of "3d" (ago), or of a date and time. Without a zone that is UTC, as all tables show it."""
    try:
        seconds = read_moment(text, datetime.fromtimestamp(time.time(), UTC)).timestamp()
    except (ValueError, OverflowError):
        raise typer.BadParameter(f"{text!r}: write how long ago, such as 3d, or '2026-05-08 14:30'") from None
    return round(max(0, seconds) * 1000)


_WRITE = "3d for three days ago, yesterday, '2026-05-08 14:30' in UTC, or a time that journalctl prints."
Since = Annotated[int | None, typer.Option(parser=parse_moment, metavar="WHEN", help=f"Nothing earlier: {_WRITE}")]
Until = Annotated[int | None, typer.Option(parser=parse_moment, metavar="WHEN", help=f"Nothing later: {_WRITE}")]


def read_file(path: Path | None, read: Callable[[Path], T]) -> T | None:
    """What `read` gives; None when there is no such file here. Raises CliError when it cannot be read."""
    try:
        with CliError.instead_of(StorageError, PermissionError):
            return read(path) if path and path.exists() else None
    except ValueError as error:
        why = " ".join(str(error).split())
        raise CliError(f"{path}: a row is damaged, or was written by a newer version: {why}") from error


@dataclass(frozen=True)
class HistoryFile:
    """Reads the newest entries of a history. Raises CliError if the file is there, but cannot be read."""

    path: Path | None
    """None: this machine has no history of the system."""
    is_copy: bool = False
    """In a copy, no episode is open and no peak goes on."""

    def episodes(self, wanted: Filter) -> list[Episode] | None:
        """The newest episodes; None: no history is kept here."""
        stored = self._read(Kind.EPISODE, wanted, lambda _, body: Episode.model_validate_json(body))
        newer = unwritten.shared(self.path) if self.path else {}

        def newest(one: Episode) -> Episode:
            if one.state is EpisodeState.OPEN and one.episode_id in newer:
                with suppress(ValueError):
                    one = Episode.model_validate_json(newer[one.episode_id])
            if self.is_copy and one.state is EpisodeState.OPEN:
                one.state = EpisodeState.INTERRUPTED
            return one

        return stored and [newest(one) for one in stored]

    def peaks(self, wanted: Filter) -> list[MemoryPeak]:
        """The newest memory peaks."""
        found = self._read(Kind.PEAK, wanted, lambda _, body: MemoryPeak.model_validate_json(body)) or []
        for one in found:
            one.interrupted |= self.is_copy and one.lasted_ms is None
        return found

    def kills(self, wanted: Filter) -> list[Kill]:
        """The newest reports of OOM kills."""
        return self._read(Kind.KILL, wanted, lambda _, body: Kill.of_stored(body)) or []

    def each_kill(self, wanted: Filter) -> list[ListedKill]:
        """The newest OOM kills, each once. A report repeats the kills of the last minutes."""
        found: dict[tuple[str, str, int], ListedKill] = {}
        for report in (kill.report for kill in self.kills(wanted)):
            # If the clock was set, only `killed_at` was corrected in the file.
            step_ms = (report.killed_at or 0) - report.each_kill[-1].at if report.each_kill else 0
            for one in reversed(report.each_kill):
                about = {"node": report.node, "workload_id": report.workload_id, "at": max(0, one.at + step_ms)}
                kill = ListedKill(**one.model_dump() | about)
                found.setdefault((kill.node, kill.workload_id, one.at), kill)
        return [one for one in found.values() if wanted.has(one.at)][: wanted.limit]

    def silences(self, wanted: Filter) -> list[Notice]:
        """The newest notices that samples have stopped, or have come again."""
        return self._read(Kind.SILENCE, wanted, lambda at_ms, body: Notice(at_ms=at_ms, **json.loads(body))) or []

    def scalings(self, wanted: Filter) -> list[Ending] | None:
        """The newest scalings; None: no history is kept here."""
        return self._read(Kind.SCALING, wanted, _Scaling.ending)

    def last_instant(self, wanted: Filter) -> Ending | None:
        """The newest instant change, unless many scalings have followed it."""
        endings = self.scalings(replace(wanted, limit=LATEST_SCALINGS))
        return next((one for one in endings or () if is_instant(one.final)), None)

    def decisions(self, wanted: Filter) -> list[Decision]:
        """The newest decisions about performance events."""
        return self._read(Kind.DECISION, wanted, Decision.of_stored) or []

    def effects(self, action_ids: Iterable[str]) -> dict[str, PerfEffect]:
        """The effects of these actions, by action."""
        return read_file(self.path, lambda path: by_action(read_bodies(path, Kind.EFFECT, action_ids))) or {}

    def incomplete(self) -> str:
        """What a copy of the history lacks; empty: nothing. An unreadable file is reported by the others."""
        with suppress(CliError):
            if log := read_file(self.path, missing_log):
                return f"{log} is missing, which holds the newest entries: copy the whole folder"
        return ""

    def _read(self, kind: Kind, wanted: Filter, parse: Callable[[int, str], T]) -> list[T] | None:
        return read_file(self.path, lambda path: [parse(*row) for row in read_entries(path, kind, wanted)])


def by_action(bodies: Iterable[str]) -> dict[str, PerfEffect]:
    """Stored effects, by their actions. Raises ValueError."""
    return {one.action_id: one for one in map(PerfEffect.model_validate_json, bodies)}


def merged(journal: list[Dated], kept: list[Dated], id_of: Callable[[Dated], str]) -> list[Dated]:
    """A journal's entries, and those that only the history has. Each list keeps its order, if clocks jumped."""
    recorded = {id_of(one): one.at_ms for one in kept}  # only the history corrects times when the clock is set
    journal = [one for one in journal if recorded.get(id_of(one), 0) - one.at_ms < STEP_MIN_MS]
    known = set(map(id_of, journal))
    return list(heapq.merge(journal, (one for one in kept if id_of(one) not in known), key=lambda one: -one.at_ms))


def no_history(path: Path) -> str:
    """Where the history was looked for, and where to find it."""
    return (
        f"no episodes are kept here ({path}); run this where `up` or the dashboard runs, as its user (sudo), "
        "or name a copy of its folder with --data"
    )
