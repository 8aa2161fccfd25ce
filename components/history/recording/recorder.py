"""The recorder keeps an overview of the bus, and writes its record to the history in few, small transactions."""

import logging
import math
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

from prometheus_client import Metric

from broker.bus import Delivery, Subscription
from components.config.settings import Settings
from components.history import unwritten
from components.history.ends import RecordedEnd
from components.history.entries import RemarkEntry, Scaling, text_of
from components.history.outages import RecordedOutage
from components.history.recording.agent_logs import AgentLogs, Witnessed, of_outage
from components.history.recording.attendance import Attendance
from components.history.recording.missed import catch_up, databases_of
from components.history.recording.recordings import KnownChanges
from components.history.recording.uptime import Uptimes
from components.history.store import NEWS_WITHIN_S, Entry, EntryKind, Filter, HistoryStore
from components.runtime.clock_steps import ClockSteps, corrected
from components.runtime.component import Component, Instant, Output
from components.runtime.database.storage import StorageError
from components.runtime.node_clocks import IN_STEP_MS
from components.runtime.signs_of_life import LastSign
from components.signals.memory_peaks import STEADY_S, MemoryPeak, MemoryPeaks
from components.views.findings.exposition import attention_gauge
from components.views.state.actions import Action
from components.views.state.episode import Episode, EpisodeState
from components.views.state.newest import Key
from components.views.state.overview import SUBSCRIBED, Overview
from components.views.words.decisions import BY_PEOPLE
from components.views.words.instant import only_records
from components.views.words.kills import Kill
from schemas.codec import Decoded, decode_once
from schemas.messages.events import NodeEvents, OutageCause
from schemas.messages.instant import InstantChange
from schemas.messages.metrics import ContainerMetrics
from schemas.messages.operations import ComponentStatus, Notice
from schemas.messages.performance import PerfEffect, PerfOutcome, WorkloadHealth
from schemas.messages.scaling import ScalingAction, proved
from schemas.topics import Role, may_be_retained, topic_of
from schemas.units import BYTES_PER_MIB

_log = logging.getLogger(__name__)

REST_WITHIN_S: Final = 30.0
"""The further samples of an episode or a peak wait up to this long, to spare flash memory."""
PRUNE_S: Final = 600.0
"""The time between two prunings. The first waits as long, so that a vehicle can set its clock before it."""
BATCH: Final = 200
"""When this many entries are pending, they are written at once."""
PENDING_MAX: Final = 5_000
"""At most this many entries wait for a full disk."""
LATELY: Final = 100
"""This many of the newest outages, or of a workload's newest scalings, are enough to continue the record."""


class Recorder(Component):
    """The recorder only listens. A disk that fails is reported as its problem, and stops nothing."""

    role = Role.DASHBOARD
    observes_only = True
    batch_s = 0.2
    raw = True  # it leaves dead letters to the other components

    def __init__(
        self,
        store: HistoryStore,
        keep_s: float,
        *,
        signs: bool = False,
        databases: Mapping[Role, Path] | None = None,
    ) -> None:
        """With `signs`, the broker proves who sent an action. The components' `databases` have what was missed."""
        # With an instance name of its own, the recorder can run beside a dashboard on another machine. But the
        # access rules of a secured broker allow only the dashboard's instance "main".
        self.instance = "main" if signs else "history"
        self.handlers = {Delivery: self._on_delivery}
        self.revision = 0
        """Grows whenever the stored entries change."""
        self.durable = store.path is not None
        self.stored_files = {store.path: "the history of episodes, scalings and kills"} if store.path else {}
        self._store = store
        self._keep_s = keep_s
        self._signs = signs
        self._databases = databases or {}
        self._has_caught_up = False
        self.overview = Overview(self._find)
        self._memory = MemoryPeaks()
        self._logs = AgentLogs()
        self._uptimes = Uptimes()
        self._attendance = Attendance(store.path, None, ())
        with suppress(StorageError):  # the first write reports it
            outages = store.timed(EntryKind.OUTAGE, Filter(limit=LATELY, node=""), RecordedOutage.of_stored)
            self._attendance = Attendance(store.path, store.last_sign(LastSign.model_validate_json), outages)
            self._memory = MemoryPeaks(store.cut_off_peaks(MemoryPeak.model_validate_json))
        self._changed: dict[tuple[EntryKind, str], Episode | MemoryPeak] = {}
        """The episodes and peaks that are newer than the file, by kind and id."""
        self._entries: list[Entry] = []
        self._late: list[Entry] = []
        """The entries that may be known already, or be older than stored ones."""
        self._lost = 0
        self._failure: str | None = None
        self._now = Instant(0.0, 0)
        self._steps = ClockSteps()
        self._prune_at = self._share_at = math.inf
        self._write_at = math.inf if store.is_open else 0.0
        self._share()  # a recorder that was killed has left its copy

    @property
    def problem(self) -> str | None:
        """Return why the history is not complete."""
        if self._failure is not None:
            return f"the history is not written, and has lost {self._lost} entries so far: {self._failure}"
        left_out = self.overview.left_out
        return f"there are too many workloads: the history left out {left_out} messages" if left_out else None

    def subscriptions(self) -> Sequence[Subscription]:
        """Return every topic that the history is made of."""
        topics = [*map(topic_of, SUBSCRIBED), topic_of(NodeEvents)]
        return [Subscription(topic.filter(), topic.qos) for topic in topics]

    def start(self, now: Instant) -> list[Output]:
        """Plan the first pruning."""
        self._now = now
        self._prune_at = now.monotonic + min(PRUNE_S, self._keep_s)
        return []

    def connected(self, now: Instant) -> list[Output]:
        """Add what has happened before the start, or while the connection was lost."""
        self._advance(now)
        self._add_outages(self._attendance.connected(self._now))
        self._write()
        self._catch_up()
        if self.overview.lost_ms is not None:
            self.overview.reconnected(now.epoch_ms)
        return []

    def disconnected(self, now: Instant) -> None:
        """Interrupt the open episodes and peaks, because they may end unseen."""
        self._advance(now)
        self._attendance.leave(self._now, OutageCause.DISCONNECTED)
        self._write_within(0)
        self._interrupt()

    def failed(self, item: Any, error: Exception, now: Instant) -> list[Output] | None:
        """Skip a message that cannot be recorded. It causes no dead letter."""
        return []

    @property
    def due_at(self) -> float:
        """Return when the next write, copy or pruning is due."""
        return min(self._write_at, self._share_at, self._prune_at)

    def tick(self, now: Instant) -> list[Output]:
        """Write and prune when that is due."""
        self._advance(now)
        self._attendance.beat(now)
        if now.monotonic >= self._write_at:
            self._write()
        if now.monotonic >= self._share_at:
            self._share()
        if now.monotonic >= self._prune_at:
            self._prune_at = now.monotonic + min(PRUNE_S, self._keep_s)
            with suppress(StorageError):  # the next write reports it
                self._store.prune(self._oldest_ms)
                self.revision += 1
        return []

    def close(self) -> None:
        """Write the rest, and close the file."""
        self._attendance.leave(self._now, OutageCause.STOPPED)
        self._uptimes.make_due()
        self._interrupt()
        self._write()
        self._store.close()

    def samples(self) -> Iterable[Metric]:
        """Yield what needs attention, for Prometheus."""
        yield attention_gauge(self.overview, self._now.epoch_ms)

    def take(self, delivery: Delivery, now: Instant) -> Decoded | None:
        """Fold a message into the overview, and record what it changes. Returns it, unless it does not count."""
        message: Decoded | None = decode_once(delivery.topic, delivery.payload)
        if self._signs and isinstance(message, ScalingAction):
            message = proved(message)
        if message is None or (delivery.retained and not may_be_retained(delivery.topic)):
            return None
        self._advance(now)
        self.overview.update(message, self._now.epoch_ms, retained=delivery.retained, monotonic=now.monotonic)
        if delivery.retained and isinstance(message, WorkloadHealth) and message.oom_kills:
            self._recall_kill(message)
        self._note_changes(self._time_of(message))
        self._note_usage(message)
        for event in self._logs.update(message, self._now.epoch_ms, self._oldest_ms):
            self._add_event(self._with_checkpointed_memory(event), is_late=True)
        if isinstance(message, ComponentStatus):
            status = self.overview.components.get((message.component, message.instance), message)
            self._add_outages(self._attendance.hear(status, self._now.epoch_ms))
        if isinstance(message, PerfOutcome):
            self._add(EntryKind.DECISION, message.event_id, (message.node, message.workload_id), message)
        elif isinstance(message, PerfEffect):
            self._add(EntryKind.EFFECT, message.action_id, (message.node, message.workload_id), message)
        elif isinstance(message, Notice):
            remark = RemarkEntry(node=message.node, workload_id=message.workload_id, message=message.message)
            about = (message.node or "", message.workload_id or "")
            self._add(EntryKind.NOTICE, remark.id_at(message.at), about, remark)
        return message

    def episodes(self, wanted: Filter) -> list[Episode]:
        """Return the newest stored episodes, the open ones as they are now. Raises StorageError."""
        return [*map(self._restored, self._store.bodies(EntryKind.EPISODE, wanted, Episode.model_validate_json))]

    def peaks(self, wanted: Filter) -> list[MemoryPeak]:
        """Return the newest stored memory peaks, without damaged ones. Raises StorageError."""
        return self._store.bodies(EntryKind.PEAK, wanted, MemoryPeak.model_validate_json)

    def kills(self, wanted: Filter) -> list[Kill]:
        """Return the newest stored reports of OOM kills, without damaged ones. Raises StorageError."""
        return self._store.bodies(EntryKind.KILL, wanted, Kill.of_stored)

    def entries[T](self, kind: EntryKind, wanted: Filter, parse: Callable[[int, str], T]) -> list[T]:
        """Return the newest stored entries. `parse` gets the time and the body of each. Raises StorageError."""
        return self._store.timed(kind, wanted, parse)

    @property
    def _oldest_ms(self) -> int:
        """Return the time of the oldest entries that are kept."""
        return self._now.epoch_ms - round(self._keep_s * 1000)

    def _time_of(self, message: Decoded) -> int:
        """Return when a message's event happened. An agent keeps its changes while it has no broker."""
        if isinstance(message, InstantChange) and message.ts:
            return self._logs.clocks.translate(message.node, message.ts, self._now.epoch_ms)
        return self._now.epoch_ms

    def _recall_kill(self, health: WorkloadHealth) -> None:
        """Take from the history why a kill before the recorder's start was not prevented."""
        wanted = Filter(limit=1, node=health.node, workload=health.workload_id)
        with suppress(StorageError):  # the next write reports it
            for kill in self._store.bodies(EntryKind.KILL, wanted, Kill.of_stored):
                self.overview.record.kills.recall(kill)

    def _with_checkpointed_memory(self, event: Witnessed) -> Witnessed:
        """Add to a failed restore the peak that explains it. The checkpoint may be days old."""
        end = event.body
        if not (isinstance(end, RecordedEnd) and end.checkpointed_at):
            return event
        checkpointed_at = event.at_ms - (end.at - end.checkpointed_at)
        self._write()
        with suppress(StorageError):  # the next write reports it
            wanted = Filter(limit=1, node=end.node, workload=end.workload_id, until_ms=checkpointed_at)
            for peak in self.peaks(wanted):
                if peak.exceeds_restore(checkpointed_at, end.memory_limit):
                    return event._replace(body=end.model_copy(update={"checkpointed_memory": peak.highest}))
        return event

    def _catch_up(self) -> None:
        if not self._databases:
            return
        try:
            problems = catch_up(self._store, self._databases, self._oldest_ms)
            if not self._has_caught_up:  # an earlier boot's clock may have given them their times
                self._store.keep_times()
            self._has_caught_up = True
        except StorageError as error:
            problems = [str(error)]
        self.revision += 1
        for problem in problems:
            _log.warning("the history may lack what happened while it was not recorded: %s", problem)

    def _interrupt(self) -> None:
        self.overview.disconnected(self._now.epoch_ms)
        self._note_changes(self._now.epoch_ms)
        for peak in self._memory.open_peaks:
            peak.interrupted = True
            self._note_peak(peak)
        self._memory = MemoryPeaks(self._memory.unended)

    def _advance(self, now: Instant) -> None:
        """Follow the clock. If it is set forward, it was wrong before, so the times of this run are corrected.

        If it is set back, either time may be the right one, so the stored times stay as they are.
        """
        if step_ms := self._steps.step_ms(now):
            self._uptimes.make_due()
            self._write()
            try:
                if step_ms > 0:
                    self._shift(step_ms, now.epoch_ms)
                else:
                    self._store.keep_times()
            except StorageError as error:
                _log.warning("the clock was set, but stored entries keep their times: %s", error)
        self._now = self._steps.by_present_clock(now)

    def _shift(self, step_ms: int, now_ms: int) -> None:
        self._entries = [entry._replace(at_ms=entry.at_ms + step_ms) for entry in self._entries]
        known = (*self._changed.values(), *self.overview.record.fix_starts(), *self._memory.open_peaks)
        # An episode or a peak may be known in two places, but must be corrected only once.
        distinct = {id(record): record for record in known}
        for record in distinct.values():
            record.since = corrected(record.since, step_ms, now_ms)
        self.revision += 1
        self._store.shift(step_ms, now_ms)

    def _on_delivery(self, delivery: Delivery, now: Instant) -> list[Output]:
        self.take(delivery, now)
        return []

    def _note_changes(self, at_ms: int) -> None:
        """Note what a message has changed. `at_ms` is when its event happened."""
        changes = self.overview.record.changes
        for key, episode in changes.episodes.items():
            self._note(EntryKind.EPISODE, key, episode, NEWS_WITHIN_S if changes.has_news else REST_WITHIN_S)
            step_s = max(NEWS_WITHIN_S, episode.chart.step_ms / 1000)
            self._share_at = min(self._share_at, self._now.monotonic + step_s)
        for kill in changes.kills:
            workload = (kill.report.node, kill.report.workload_id)
            killed_at = min(kill.report.killed_at or at_ms, at_ms)
            event = Witnessed(EntryKind.KILL, kill.entry_id, killed_at, workload, kill.stored())
            if killed_at < at_ms - IN_STEP_MS:  # it needs its place among the others, before it can be explained
                self._add_event(event, is_late=True)
            self._add_event(event)
        for workload, text in changes.silences:
            remark = RemarkEntry(node=workload[0], workload_id=workload[1], message=text)
            self._add(EntryKind.SILENCE, remark.id_at(self._now.epoch_ms), workload, remark)
        if changes.action is not None and (action := self._to_list(changes.action)) is not None:
            final = action.status
            event = Witnessed(
                EntryKind.SCALING, final.action_id, at_ms, (final.node, final.workload_id), Scaling.of(action)
            )
            self._add_event(event, is_late=at_ms < self._now.epoch_ms - IN_STEP_MS)
            if final.cause.type in BY_PEOPLE:  # who has asked for it may look at the history next
                self._write_within(0)

    def _to_list(self, action: Action) -> Action | None:
        """Return a finished action as the history lists it, or None if it only repeats stored changes."""
        if not only_records(action.status):
            return action
        self._write()
        wanted = Filter(limit=LATELY, node=action.status.node, workload=action.status.workload_id)
        try:
            return KnownChanges(self._store, wanted).to_list(action, self._now.epoch_ms)
        except StorageError:  # the next write reports it
            return action

    def _add_outages(self, outages: Iterable[RecordedOutage]) -> None:
        for outage in outages:
            self._add_event(of_outage(outage))

    def _note_usage(self, message: Decoded) -> None:
        for peak in self._memory.update(message, self._now):
            self._note_peak(peak)
        if isinstance(message, ContainerMetrics):
            self._uptimes.count(message, self.overview.measures, self._now)
            self._write_within(self._uptimes.write_within_s(self._now))

    def _note_peak(self, peak: MemoryPeak) -> None:
        creeps = peak.lasted_ms is None and peak.grew_ms > 1000 * STEADY_S  # a leak must not write every second
        self._note(EntryKind.PEAK, peak.peak_id, peak, REST_WITHIN_S if creeps else NEWS_WITHIN_S)

    def _note(self, kind: EntryKind, key: str, record: Episode | MemoryPeak, within_s: float) -> None:
        if len(self._changed) >= PENDING_MAX and (kind, key) not in self._changed:
            if record.lasted_ms is not None:  # one that is still open will be noted again
                self._lost += 1
            return
        self._changed[kind, key] = record
        self._write_within(within_s)

    def _add(self, kind: EntryKind, key: str, workload: Key, body: object) -> None:
        self._add_event(Witnessed(kind, key, self._now.epoch_ms, workload, body))

    def _add_event(self, event: Witnessed, *, is_late: bool = False) -> None:
        pending = self._late if is_late else self._entries
        if len(pending) >= PENDING_MAX:
            self._lost += 1
            return
        entry = self._entry(event.kind, event.id, event.workload, event.body)
        pending.append(entry._replace(at_ms=event.at_ms))
        self._write_within(0 if len(pending) == BATCH else NEWS_WITHIN_S)

    def _entry(self, kind: EntryKind, key: str, workload: Key, body: object) -> Entry:
        stable_name = self.overview.measures.stable_name_of(workload)
        image_id = self.overview.measures.report_of(workload).image_id or self._uptimes.image_of(workload)
        return Entry(kind, key, self._now.epoch_ms, *workload, text_of(body), stable_name, image_id)

    def _write_within(self, seconds: float) -> None:
        self._write_at = min(self._write_at, self._now.monotonic + seconds)

    def _write(self) -> None:
        changed = [
            self._entry(kind, key, (record.node, record.workload_id), record)
            for (kind, key), record in self._changed.items()
        ]
        self._write_at = math.inf
        sign = self._attendance.sign(self._now)
        uptimes = self._uptimes.due(self._now)
        try:
            for kind in {entry.kind for entry in self._late}:
                late = (entry for entry in self._late if entry.kind is kind)
                self._store.insert(sorted(late, key=lambda entry: entry.at_ms))
            self._store.write([*changed, *self._entries, *uptimes], sign.model_dump_json() if sign else None)
        except StorageError as error:
            self._failure = str(error)
            self._write_within(NEWS_WITHIN_S)
            return
        if uptimes:
            self._uptimes.mark_written(self._now)
        if self._lost:
            _log.warning("the history lacks %d entries that could not be written", self._lost)
        if changed or self._entries or self._late:
            self.revision += 1
        self._changed = {}
        self._entries = []
        self._late = []
        self._lost = 0
        self._failure = None
        self._share()

    def _share(self) -> None:
        self._share_at = math.inf
        if self._store.path is not None:
            episodes = {
                key: text_of(record) for (kind, key), record in self._changed.items() if kind is EntryKind.EPISODE
            }
            unwritten.share(self._store.path, episodes)

    def _find(self, episode_id: str) -> Episode | None:
        if isinstance(changed := self._changed.get((EntryKind.EPISODE, episode_id)), Episode):
            return changed
        stored = self._store.episode(episode_id, Episode.model_validate_json) if self._store.is_open else None
        return self._restored(stored) if stored else None

    def _restored(self, episode: Episode) -> Episode:
        """Return a stored episode.

        One that is stored as open, but is not tracked, was cut off by a loss of power.
        """
        tracked = self.overview.record.episode_of((episode.node, episode.workload_id))
        if tracked is not None and tracked.episode_id == episode.episode_id:
            return tracked
        if episode.state is EpisodeState.OPEN:
            episode.state = EpisodeState.INTERRUPTED
        changed = self._changed.get((EntryKind.EPISODE, episode.episode_id))
        return changed if isinstance(changed, Episode) else episode


def build(settings: Settings, post: Callable[[object], None]) -> Recorder:
    """Return the recorder as it is configured. Raises StorageError."""
    store = HistoryStore(settings.history_file, settings.history.max_size * BYTES_PER_MIB)
    signs = settings.broker.names_identities
    return Recorder(store, settings.history.keep, signs=signs, databases=databases_of(settings))


def in_memory(*, signs: bool = False) -> Recorder:
    """Return a recorder for a page that has no data folder."""
    return Recorder(HistoryStore(None, 2 * BYTES_PER_MIB), Settings().history.keep, signs=signs)
