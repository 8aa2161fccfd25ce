"""The recorder: hears the bus, and writes the history in few, small transactions."""

import logging
import math
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, Final

from pydantic import ValidationError
from pydantic_core import to_json

from broker.bus import Delivery, Subscription
from components.common.clock_steps import ClockSteps, corrected
from components.common.component import Component, Instant, Output
from components.common.database.storage import StorageError
from components.common.measurement._memory_peaks import STEADY_S, MemoryPeak, MemoryPeaks
from components.common.settings import Settings
from components.tools.episodes.episode import Episode, EpisodeState
from components.tools.episodes.kills import MissedRaise
from components.tools.episodes.missed_raises import MissedRaises
from components.tools.episodes.store import Entry, Filter, Kind, Store
from components.tools.episodes.tracker import Tracker
from components.tools.overview.instant import OF_INSTANT, as_status, is_instant, only_records, writes_of
from components.tools.overview.newest import Key, RecentIds
from schemas.allocation import WorkloadDemand
from schemas.codec import Decoded, decode_once
from schemas.instant import InstantChange, Permit, PermitStatus
from schemas.limits import Limits
from schemas.message import Message
from schemas.metrics import AppMetrics, AppValue, ContainerMetrics
from schemas.node import NodeSnapshot
from schemas.performance import PerfDegraded, PerfEffect, PerfOutcome, PerfRecovered, PerfState, WorkloadHealth
from schemas.resources import ResourceState
from schemas.scaling import ScalingAction, ScalingStatus, SignedAction, proved
from schemas.topics import Role, may_be_retained, topic_of
from schemas.units import BYTES_PER_MIB

_log = logging.getLogger(__name__)

NEWS_WITHIN_S: Final = 1.0
"""An episode's start, cause, raise, verdict or end is on disk after this time."""
REST_WITHIN_S: Final = 30.0
"""Other changes wait this long, to spare flash memory. The components' journals have the newest scalings."""
PRUNE_S: Final = 600.0
"""The time between two prunings. The first waits as long, so that a vehicle can set its clock before it."""
BATCH: Final = 200
"""When this many entries are pending, they are written at once."""
PENDING_MAX: Final = 5_000
"""The bound on entries that wait for a full disk, and on actions that wait for their end."""
RECORDED: Final[tuple[type[Message], ...]] = (
    *(PerfDegraded, PerfRecovered, PerfState, PerfOutcome, PerfEffect, WorkloadHealth, WorkloadDemand),
    *(ScalingAction, SignedAction, ScalingStatus, AppMetrics, AppValue, NodeSnapshot),
    *(InstantChange, Permit, PermitStatus, ContainerMetrics, ResourceState),
)


class Recorder(Component):
    """Only listens. A disk that fails is reported as its problem, and stops nothing."""

    role = Role.DASHBOARD
    observes_only = True
    batch_s = 0.2
    raw = True  # it leaves dead letters to the other components
    heard = RECORDED

    def __init__(self, store: Store, keep_s: float, *, signs: bool = False) -> None:
        """`signs`: the broker proves who sent an action."""
        # With an instance name of its own, the recorder can run beside a dashboard on another machine. But the
        # access rules of a secured broker allow only the dashboard's instance "main".
        self.instance = "main" if signs else "history"
        self.handlers = {Delivery: self._on_delivery}
        self.revision = 0
        """Grows whenever stored episodes or peaks change."""
        self.durable = store.path is not None
        self._store = store
        self._keep_s = keep_s
        self._signs = signs
        self._tracker = Tracker(self._find, self._note_change)
        self._actions: dict[str, ScalingAction] = {}
        self._ended: RecentIds[str] = RecentIds(PENDING_MAX)
        self._instant: RecentIds[tuple[str, str, str, int]] = RecentIds(PENDING_MAX)
        """The instant changes that are in the history, so that the reconciles which record them stay out."""
        self.missed = MissedRaises()
        self._memory = MemoryPeaks()
        self._peaks: dict[str, MemoryPeak] = {}
        self._episodes: dict[str, Episode] = {}
        self._entries: list[Entry] = []
        self._lost = 0
        self._failure: str | None = None
        self._now = Instant(0.0, 0)
        self._steps = ClockSteps()
        self._prune_at = math.inf
        self._write_at = math.inf if store.is_open else 0.0

    @property
    def problem(self) -> str | None:
        """Why the history is not complete."""
        if self._failure is not None:
            return f"the history is not written, and has lost {self._lost} entries so far: {self._failure}"
        left_out = self._tracker.left_out
        return f"there are too many workloads: the history left out {left_out} messages" if left_out else None

    def subscriptions(self) -> Sequence[Subscription]:
        """Every topic that the history is made of."""
        topics = map(topic_of, self.heard)
        return [Subscription(one.filter(), one.qos, optional=one.message in OF_INSTANT) for one in topics]

    def start(self, now: Instant) -> list[Output]:
        """Plan the first pruning."""
        self._now, self._prune_at = now, now.monotonic + min(PRUNE_S, self._keep_s)
        return []

    def disconnected(self, now: Instant) -> None:
        """The open episodes and peaks may end unseen."""
        self._advance(now)
        self._interrupt()

    def failed(self, item: Any, error: Exception, now: Instant) -> list[Output] | None:
        """A message that cannot be recorded causes no dead letter."""
        return []

    @property
    def due_at(self) -> float:
        """When the next write or pruning is due."""
        return min(self._write_at, self._prune_at)

    def tick(self, now: Instant) -> list[Output]:
        """Write and prune when that is due."""
        self._advance(now)
        if now.monotonic >= self._write_at:
            self._write()
        if now.monotonic >= self._prune_at:
            self._prune_at = now.monotonic + min(PRUNE_S, self._keep_s)
            with suppress(StorageError):  # the next write reports it
                self._store.prune(now.epoch_ms - round(self._keep_s * 1000))
                self.revision += 1
        return []

    def close(self) -> None:
        """Write the rest, and close the file."""
        self._interrupt()
        self._write()
        self._store.close()

    def episodes(self, wanted: Filter) -> list[Episode]:
        """The newest stored episodes, the open ones as they are now. Raises StorageError."""
        return [episode for episode in map(self._restored, self._store.bodies(Kind.EPISODE, wanted)) if episode]

    def peaks(self, wanted: Filter) -> list[MemoryPeak]:
        """The newest stored memory peaks, without damaged ones. Raises StorageError."""
        found = []
        for body in self._store.bodies(Kind.PEAK, wanted):
            with suppress(ValidationError):
                found.append(MemoryPeak.model_validate_json(body))
        return found

    def _interrupt(self) -> None:
        self._tracker.interrupt()
        for peak in self._memory.open_peaks:
            peak.interrupted = True
            self._note_peak(peak)
        self._memory = MemoryPeaks()
        self.missed.interrupt()

    def _advance(self, now: Instant) -> None:
        """Follow the clock. If it is set forward, it was wrong before, so the times of this run are corrected.

        If it is set back, either time may be the right one, so the stored times stay as they are.
        """
        if step_ms := self._steps.step_ms(now):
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
        self._entries = [one._replace(at_ms=one.at_ms + step_ms) for one in self._entries]
        for episode in (self._episodes | self._tracker.fix_starts()).values():
            episode.since = corrected(episode.since, step_ms, now_ms)
        for peak in (self._peaks | {one.peak_id: one for one in self._memory.open_peaks}).values():
            peak.since = corrected(peak.since, step_ms, now_ms)
        self.revision += 1
        self._store.shift(step_ms, now_ms)

    def _on_delivery(self, delivery: Delivery, now: Instant) -> list[Output]:
        if delivery.retained and not may_be_retained(delivery.topic):
            return []
        self._advance(now)
        message: Decoded = decode_once(delivery.topic, delivery.payload)
        self._tracker.update(message, self._now)
        self._follow_memory(message, retained=delivery.retained)
        match message:
            case ScalingAction() if action := proved(message) if self._signs else message:
                self._actions.setdefault(action.action_id, action)
                if len(self._actions) > PENDING_MAX:
                    del self._actions[next(iter(self._actions))]
            case ScalingStatus(final=True):
                self._on_final(message)
            case InstantChange():
                self._on_final(as_status(message, now.epoch_ms))
                self._write_within(NEWS_WITHIN_S)  # no journal has its reason
            case PerfOutcome():
                self._add(Kind.DECISION, message.event_id, message, message)
            case PerfEffect():
                self._add(Kind.EFFECT, message.action_id, message, message)
        return []

    def _follow_memory(self, message: Decoded, *, retained: bool) -> None:
        """Record memory peaks, OOM kills, and what kept an instant raise from preventing those."""
        for peak in self._memory.update(message, self._now):
            self._note_peak(peak)
        if isinstance(message, WorkloadHealth) and message.oom_kills:
            self._add_kill(message, None)
        if isinstance(message, WorkloadDemand) and message.leak:
            key = (message.node, message.workload_id)
            if kill := self._tracker.explain_by_leak(key):
                self._add_kill(kill, self.missed.newest.get(key))
        for kill, missed in self.missed.update(message, self._now.monotonic, retained=retained):
            self._add_kill(kill, missed)
            self._tracker.explain_kill(kill, missed)

    def _add_kill(self, kill: WorkloadHealth, missed: MissedRaise | None) -> None:
        notes = {"missed_raise": missed, "leak": self._tracker.leak_of((kill.node, kill.workload_id))}
        body = kill.model_dump(mode="json", exclude_none=True) | {key: one for key, one in notes.items() if one}
        self._add(Kind.KILL, f"{kill.node}/{kill.workload_id}/{kill.killed_at}", kill, body)
        self._write_within(NEWS_WITHIN_S)

    def _note_peak(self, peak: MemoryPeak) -> None:
        if len(self._peaks) >= PENDING_MAX and peak.peak_id not in self._peaks:
            self._lost += peak.lasted_ms is not None
            return
        self._peaks[peak.peak_id] = peak
        creeps = peak.lasted_ms is None and peak.grew_ms > 1000 * STEADY_S  # a leak must not write every second
        self._write_within(REST_WITHIN_S if creeps else NEWS_WITHIN_S)

    def _on_final(self, final: ScalingStatus) -> None:
        action = self._actions.pop(final.action_id, None) or ScalingAction(
            action_id=final.action_id,
            node=final.node,
            workload_id=final.workload_id,
            current=final.cause.instant_from,
            target=final.target or final.desired or Limits(),
        )
        if is_instant(final):
            for write in writes_of(final):
                self._instant.add(write)
        elif only_records(final) and all(write in self._instant for write in writes_of(final)):
            return
        if self._ended.add(final.action_id):
            self._tracker.add_scaling(action, final)
            asked = action.model_dump(include={"current", "target"}, exclude_none=True)
            self._add(Kind.SCALING, final.action_id, final, {**asked, "final": final})

    def _add(
        self, kind: Kind, key: str, about: ScalingStatus | PerfOutcome | PerfEffect | WorkloadHealth, body: object
    ) -> None:
        if len(self._entries) >= PENDING_MAX:
            self._lost += 1
            return
        text = to_json(body, exclude_none=True).decode()
        self._entries.append(self._entry(kind, key, (about.node, about.workload_id), text))
        self._write_within(0 if len(self._entries) == BATCH else REST_WITHIN_S)

    def _entry(self, kind: Kind, key: str, workload: Key, body: str) -> Entry:
        return Entry(kind, key, self._now.epoch_ms, *workload, body, self._tracker.names.stable_name_of(workload))

    def _note_change(self, episode: Episode, is_news: bool) -> None:
        if len(self._episodes) >= PENDING_MAX and episode.episode_id not in self._episodes:
            self._lost += is_news
            return
        self._episodes[episode.episode_id] = episode
        self._write_within(NEWS_WITHIN_S if is_news else REST_WITHIN_S)

    def _write_within(self, seconds: float) -> None:
        self._write_at = min(self._write_at, self._now.monotonic + seconds)

    def _write(self) -> None:
        episodes = [
            self._entry(Kind.EPISODE, key, (one.node, one.workload_id), _body_of(one))
            for key, one in self._episodes.items()
        ]
        peaks = [
            self._entry(Kind.PEAK, key, (one.node, one.workload_id), _body_of(one))
            for key, one in self._peaks.items()
        ]
        self._write_at = math.inf
        try:
            self._store.write([*episodes, *peaks, *self._entries])
        except StorageError as error:
            self._failure = str(error)
            self._write_within(NEWS_WITHIN_S)
            return
        if self._lost:
            _log.warning("the history lacks %d entries that could not be written", self._lost)
        self.revision += bool(episodes or peaks)
        self._episodes, self._peaks, self._entries, self._lost, self._failure = {}, {}, [], 0, None

    def _find(self, episode_id: str) -> Episode | None:
        if episode_id in self._episodes:
            return self._episodes[episode_id]
        body = self._store.episode(episode_id) if self._store.is_open else None
        return self._restored(body) if body else None

    def _restored(self, body: str) -> Episode | None:
        """A stored episode. One that is stored as open, but is not tracked, was cut off by a loss of power."""
        try:
            episode = Episode.model_validate_json(body)
        except ValidationError:
            _log.warning("an episode of the history is damaged, and left out")
            return None
        tracked = self._tracker.open_episode((episode.node, episode.workload_id))
        if tracked is not None and tracked.episode_id == episode.episode_id:
            return tracked
        if episode.state is EpisodeState.OPEN:
            episode.state = EpisodeState.INTERRUPTED
        return self._episodes.get(episode.episode_id, episode)


def _body_of(entry: Episode | MemoryPeak) -> str:
    return entry.model_dump_json(exclude_none=True)


def store_of(settings: Settings) -> Store:
    """The history's file as it is configured. Raises StorageError."""
    return Store(settings.history_file, settings.history.max_size * BYTES_PER_MIB)


def build(settings: Settings, post: Callable[[object], None]) -> Recorder:
    """The recorder as it is configured. Raises StorageError."""
    return Recorder(store_of(settings), settings.history.keep, signs=settings.broker.names_identities)


def in_memory(*, signs: bool = False) -> Recorder:
    """A recorder for a page that has no data folder."""
    return Recorder(Store(None, 2 * BYTES_PER_MIB), Settings().history.keep, signs=signs)
