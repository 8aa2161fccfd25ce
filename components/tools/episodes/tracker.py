"""Folds the messages of the bus into episodes. No I/O."""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

from components.common.component import Instant
from components.common.measurement.stated_latency import StatedLatency
from components.tools.episodes.episode import Change, Chart, Episode, EpisodeState
from components.tools.episodes.kills import MissedRaise
from components.tools.overview.decisions import BY_PEOPLE, refusal_of
from components.tools.overview.instant import is_instant
from components.tools.overview.measures import Measures
from components.tools.overview.newest import NODES_MAX, WORKLOADS_MAX, Key
from schemas.allocation import Leak, WorkloadDemand
from schemas.codec import Cleared, Decoded
from schemas.diagnosis import Diagnosis
from schemas.enums import ActionOutcome, CauseType
from schemas.limits import Amount, Limits
from schemas.metrics import AppMetrics, AppValue
from schemas.node import NodeSnapshot
from schemas.performance import (
    Ending,
    PerfDegraded,
    PerfEffect,
    PerfOutcome,
    PerfRecovered,
    PerfState,
    WorkloadHealth,
)
from schemas.scaling import ScalingAction, ScalingStatus

LEAD_IN_SAMPLES: Final = 6
LEAD_IN_CHANGES: Final = 16
LEAD_IN_S: Final = 30.0
"""A chart begins with the samples that led to the first event, if they are no older than this."""
CHANGED_MAX: Final = 64
"""The most workloads that one episode lists as raised, and as lowered."""
LEAK_WITHIN_MS: Final = 10_000
"""PolicyManager reports within this time that a kill has ended a leak."""
EVENTS_MAX: Final = 5_000
"""So many events are remembered with their episode, for raises that end after it."""


@dataclass
class _Workload:
    demand: WorkloadDemand | None = None
    samples: deque[tuple[float, dict[str, float]]] = field(default_factory=lambda: deque(maxlen=LEAD_IN_SAMPLES))
    """The newest measures, each with its monotonic time."""
    episode: Episode | None = None
    """The open episode."""
    ended: Episode | None = None
    """The episode that ended last. An OOM kill can be reported just after the end that it caused."""
    instant: deque[tuple[int, str, Limits, Limits]] = field(default_factory=lambda: deque(maxlen=LEAD_IN_CHANGES))
    """The newest instant changes that were made for it: the time, whose limits, and those before and after."""
    kills: tuple[int, int] = (0, 0)
    """The time and the number of the OOM kills in its last health message."""
    last_kill: WorkloadHealth | None = None
    chart_at: float = 0.0
    """When the open episode's chart starts, monotonic s."""
    sampled: bool = False
    """Whether samples of the open episode's metric arrive. If not, its events give the values."""
    watched: bool = False

    def offset_ms(self, monotonic: float) -> int:
        return round((monotonic - self.chart_at) * 1000)


class Tracker:
    """The open episodes.

    `find` returns an earlier episode by its id. `changed` is called with each episode that changed. Its second
    argument is true for news such as a start, a cause or a raise, and false if only a sample was added.
    """

    def __init__(self, find: Callable[[str], Episode | None], changed: Callable[[Episode, bool], None]) -> None:
        self._find = find
        self._changed = changed
        self._workloads: dict[Key, _Workload] = {}
        self._episode_ids: dict[str, str] = {}
        self._lenders: dict[str, set[str]] = {}
        """The workloads whose label lets them lend, by node."""
        self._stated = StatedLatency()
        self._fixed: set[str] = set()
        """The ids of the episodes whose start was corrected after a step of the clock."""
        self._now_ms = 0
        self.names = Measures()
        self.left_out = 0
        """How many messages were ignored because there are more than WORKLOADS_MAX workloads."""

    def open_episode(self, key: Key) -> Episode | None:
        """The open episode of a workload."""
        return self._workloads[key].episode if key in self._workloads else None

    def fix_starts(self) -> dict[str, Episode]:
        """Return the open episodes by id, and freeze their starts: a later message may still have the old time."""
        found = {one.episode.episode_id: one.episode for one in self._workloads.values() if one.episode}
        self._fixed = set(found)
        return found

    def update(self, message: Decoded, now: Instant) -> None:
        """Take one message in. Other types are ignored."""
        self._now_ms = now.epoch_ms
        match message:
            case AppMetrics() | AppValue():
                self._on_sample(message, now)
            case NodeSnapshot():
                self._on_snapshot(message, now)
            case PerfRecovered() | PerfState(ending=Ending()):
                self._on_ending(message)
            case PerfDegraded() | PerfState() | WorkloadDemand() | WorkloadHealth():
                self._on_workload(message, now)
            case PerfOutcome() if episode := self.open_episode((message.node, message.workload_id)):
                episode.refusal = refusal_of(message) if message.reason else ""
                self._diagnose(episode, message.diagnoses)
            case PerfEffect() if episode := self._episode_of(message):
                episode.add_effect(message)
                self._changed(episode, True)
            case Cleared() if message.message in (PerfState, WorkloadDemand, WorkloadHealth):
                self._on_cleared(message.message, (message.values["node"], message.values["workload_id"]))

    def leak_of(self, key: Key) -> Leak | None:
        """The leak that PolicyManager reports for a workload."""
        demand = self._workloads[key].demand if key in self._workloads else None
        return demand.leak if demand else None

    def explain_by_leak(self, key: Key) -> WorkloadHealth | None:
        """Add to the episode of a kill a leak that was found only by that kill. Returns the kill, if it is new."""
        workload, leak = self._workloads.get(key, _Workload()), self.leak_of(key)
        kill = workload.last_kill
        if not (kill and leak and leak.killed and self._now_ms - (kill.killed_at or 0) <= LEAK_WITHIN_MS):
            return None
        for episode in (workload.episode, workload.ended):
            if episode and episode.killed and episode.has_kill(kill):
                episode.leak = leak
                self._changed(episode, True)
        return kill

    def explain_kill(self, kill: WorkloadHealth, missed: MissedRaise) -> None:
        """Add to the episode of a kill why no instant raise prevented it."""
        workload = self._workloads.get((kill.node, kill.workload_id), _Workload())
        for episode in (workload.episode, workload.ended):
            if episode and episode.killed and episode.has_kill(kill):
                episode.missed_raise = missed
                self._changed(episode, True)

    def add_scaling(self, action: ScalingAction, final: ScalingStatus) -> None:
        """Add an action that has ended to the episodes that it served or changed."""
        if final.dry_run or final.outcome is not ActionOutcome.COMPLETED:
            return
        name, cause, after = final.workload_id, final.cause, action.target
        own = self.open_episode((final.node, name))
        before = (action.current or (own.limits if own else Limits())).only(after.by_name)
        if own is not None:
            own.limits = own.limits.merged(after)
            if cause.type in BY_PEOPLE:
                known = own.by_hand or Change()
                own.by_hand = Change(before=before.merged(known.before), after=known.after.merged(after))
            self._changed(own, cause.type in BY_PEOPLE)
        served = self._served_by(final)
        # Preallocation answers no episode, and taking it back costs its holder nothing.
        answers = cause.type not in (*BY_PEOPLE, CauseType.RECONCILE) and not cause.preallocation
        if served is not None and (answers or is_instant(final)):
            self._add_change(served, name, before, after)
        if is_instant(final) and (workload := self._workloads.get((final.node, cause.for_workload or name))):
            workload.instant.append((self._now_ms, name, before, after))

    def _add_change(self, served: Episode, name: str, before: Limits, after: Limits) -> None:
        """Add a change of the limits of the workload `name` to the episode for which it was made."""
        rises, falls = after.at_least(before).unlike(before), after.at_most(before).unlike(before)
        if not rises.empty:
            served.note_raise()
        for changes, moved, furthest in (
            (served.raised, rises, Limits.at_least),
            (
                served.lowered,
                Limits() if served.workload_id == name else falls.only(before.by_name),
                Limits.at_most,
            ),
        ):
            if not moved.empty and (name in changes or len(changes) < CHANGED_MAX):
                known = changes.get(name, Change())
                changes[name] = Change(
                    before=before.only(moved.by_name).merged(known.before),
                    after=known.after.merged(furthest(moved, known.after)),
                )
                self._changed(served, changes[name] != known)

    def _served_by(self, final: ScalingStatus) -> Episode | None:
        """The episode of the event that an action names, even if it has ended. Otherwise the open episode."""
        key = (final.node, final.cause.for_workload or final.workload_id)
        episode, named_id = self.open_episode(key), self._episode_ids.get(final.cause.event_id or "")
        if named_id is None or (episode is not None and episode.episode_id == named_id):
            return episode
        named = self._find(named_id)
        return named if named is not None and (named.node, named.workload_id) == key else episode

    def _on_snapshot(self, snapshot: NodeSnapshot, now: Instant) -> None:
        self.names.update(snapshot, now.epoch_ms)
        self._lenders.pop(snapshot.node, None)
        lenders = {one.workload_id for one in snapshot.containers if one.policy and one.policy.lend}
        if lenders and len(self._lenders) < NODES_MAX:
            self._lenders[snapshot.node] = lenders

    def _on_ending(self, message: PerfRecovered | PerfState) -> None:
        episode = self._episode_of(message)
        if episode is None or episode.ending is not None:
            return
        seen_whole = not (episode.resumed or episode.state is EpisodeState.INTERRUPTED)
        if seen_whole and isinstance(message, PerfRecovered):
            episode.add_trends(message)
            episode.late_ms = message.relief_ms or episode.late_ms
        episode.ending = message.ending
        self._end(episode, EpisodeState.after(message.ending or Ending.RECOVERED))

    def interrupt(self) -> None:
        """End all episodes, because messages will be missed. Retained states reopen those that still go on."""
        for workload in self._workloads.values():
            if workload.episode is not None:
                self._end(workload.episode, EpisodeState.INTERRUPTED)
        self._workloads.clear()

    def _on_workload(
        self, message: PerfDegraded | PerfState | WorkloadDemand | WorkloadHealth, now: Instant
    ) -> None:
        key = (message.node, message.workload_id)
        if key not in self._workloads and len(self._workloads) >= WORKLOADS_MAX:
            self.left_out += 1
            return
        workload = self._workloads.setdefault(key, _Workload())
        if isinstance(message, WorkloadHealth):
            workload.watched = True
            self._on_kills(workload, message)
        elif isinstance(message, WorkloadDemand):
            workload.demand = message
            self._take_demand(workload)
        else:
            self._on_degraded(workload, message, now)

    def _on_kills(self, workload: _Workload, health: WorkloadHealth) -> None:
        """Add new OOM kills to their episode. The health counts all kills of the last minutes together."""
        (known_at, known), killed_at = workload.kills, health.killed_at or 0
        workload.kills, workload.last_kill = (killed_at, health.oom_kills), health if health.oom_kills else None
        episode = workload.episode or workload.ended
        if not health.oom_kills or killed_at == known_at or episode is None or not episode.has_kill(health):
            return
        if known or not episode.oom_kills:  # otherwise a retained message repeats what a resumed episode has
            episode.add_kills(health, max(1, health.oom_kills - known))
            episode.leak = self.leak_of((health.node, health.workload_id)) or episode.leak
            self._changed(episode, True)

    def _on_degraded(self, workload: _Workload, message: PerfDegraded | PerfState, now: Instant) -> None:
        episode = self._episode_of(message) or Episode(
            episode_id=message.episode_id, node=message.node, workload_id=message.workload_id, since=now.epoch_ms
        )
        if episode.ending or episode.state in (EpisodeState.RECOVERED, EpisodeState.ENDED):
            return  # a repeat
        if begins := episode is not workload.episode:
            if workload.episode is not None:
                self._end(workload.episode, EpisodeState.ENDED)
            episode.resumed |= episode.state is EpisodeState.INTERRUPTED
            episode.state, workload.episode, workload.sampled = EpisodeState.OPEN, episode, False
            workload.chart_at = now.monotonic - episode.recorded_ms / 1000
        self._measure(workload, episode, message, now)
        if isinstance(message, PerfDegraded):
            self._add_event(episode, message)
        elif message.since != episode.since and episode.episode_id not in self._fixed:
            episode.since = message.since
            episode.late_ms = max(episode.late_ms, (message.ts or 0) - message.since)
        if begins:
            episode.switched_off |= self.names.is_switched_off((episode.node, episode.workload_id))
            episode.add_deployments(self.names)
            self._take_demand(workload)
            self._take_instant(workload, episode)
        self._changed(episode, begins)

    def _take_instant(self, workload: _Workload, episode: Episode) -> None:
        """The watcher is faster than an event, so the changes for an episode may have come just before it."""
        while workload.instant:
            at_ms, name, before, after = workload.instant.popleft()
            if episode.covers(at_ms):
                self._add_change(episode, name, before, after)

    def _add_event(self, episode: Episode, event: PerfDegraded) -> None:
        limits = event.limits or Limits()
        episode.limits, episode.began_with = limits.merged(episode.limits), limits.merged(episode.began_with)
        if event.strain and event.strain.oom_kills and limits.memory_limit:
            episode.killed_under_mib = limits.memory_limit
            self._changed(episode, True)
        episode.add_trends(event)
        episode.memory_used = event.usage.memory if event.usage else episode.memory_used
        episode.heap = self.names.heap_of((episode.node, episode.workload_id)) or episode.heap
        self._episode_ids[event.event_id] = episode.episode_id
        if len(self._episode_ids) > EVENTS_MAX:
            del self._episode_ids[next(iter(self._episode_ids))]

    def _measure(
        self, workload: _Workload, episode: Episode, message: PerfDegraded | PerfState, now: Instant
    ) -> None:
        """Choose the episode's metric: the application's own, as soon as that misses its threshold."""
        first = min(message.indicators, key=lambda one: (not one.over, not one.is_app_metric), default=None)
        if first and (
            episode.worst is None or (first.is_app_metric and first.over and not episode.worst.is_app_metric)
        ):
            lead_in = [
                (at, measures[first.metric])
                for at, measures in workload.samples
                if first.metric in measures and now.monotonic - at <= LEAD_IN_S
            ]
            workload.chart_at, workload.sampled = lead_in[0][0] if lead_in else now.monotonic, bool(lead_in)
            episode.worst, episode.chart = first, Chart()
            episode.recorded_ms = workload.offset_ms(now.monotonic)
            for at, value in lead_in:
                episode.add_sample(value, workload.offset_ms(at))
        for one in () if workload.sampled else message.indicators:
            if episode.worst and one.metric == episode.worst.metric:
                episode.add_sample(one.value, workload.offset_ms(now.monotonic))

    def _on_sample(self, message: AppMetrics | AppValue, now: Instant) -> None:
        name = self.names.name_of(message.node, message.workload_id)
        workload = self._workloads.get((message.node, name))
        if workload is None:
            return
        episode = workload.episode
        for sample in (message.metrics if isinstance(message, AppValue) else message).samples:
            measures = self._stated.first(sample, name, now.monotonic).measures
            if episode and episode.worst and episode.worst.metric in measures:
                episode.add_sample(measures[episode.worst.metric], workload.offset_ms(now.monotonic))
                workload.sampled = True
                self._changed(episode, False)
            else:
                workload.samples.append((now.monotonic, measures))

    def _take_demand(self, workload: _Workload) -> None:
        episode, demand = workload.episode, workload.demand
        if episode is not None and demand is not None:
            episode.add_demand(demand)
            self._diagnose(episode, demand.diagnoses)

    def _diagnose(self, episode: Episode, diagnoses: tuple[Diagnosis, ...] | None) -> None:
        is_news = episode.add_diagnoses(diagnoses) if diagnoses else False
        if diagnoses and diagnoses[0].workloads:
            named = (self._workloads.get((episode.node, name)) for name in diagnoses[0].workloads)
            rivals = [one.demand.priority for one in named if one and one.demand and one.demand.extra != Amount()]
            episode.add_deployments(self.names)
            episode.rival_priority = max(rivals, default=None)
            episode.lenders = [name for name in diagnoses[0].workloads if self._lends((episode.node, name))]
        self._changed(episode, is_news)

    def _lends(self, key: Key) -> bool:
        demand = self._workloads[key].demand if key in self._workloads else None
        has_lent = demand is not None and demand.given.at_least(demand.baseline) != demand.given
        return has_lent or key[1] in self._lenders.get(key[0], ())

    def _on_cleared(self, kind: type, key: Key) -> None:
        if (workload := self._workloads.get(key)) is None:
            return
        if kind is WorkloadDemand:
            workload.demand = None
        elif kind is WorkloadHealth:
            workload.watched = False
        elif workload.episode is not None:
            self._end(workload.episode, EpisodeState.ENDED)
        if not (workload.demand or workload.watched or workload.episode):
            del self._workloads[key]

    def _episode_of(self, message: PerfDegraded | PerfState | PerfRecovered | PerfEffect) -> Episode | None:
        episode = self.open_episode((message.node, message.workload_id))
        return episode if episode and episode.episode_id == message.episode_id else self._find(message.episode_id)

    def _end(self, episode: Episode, state: EpisodeState) -> None:
        episode.state = state
        workload = self._workloads.get((episode.node, episode.workload_id))
        if workload is not None and workload.episode is episode:
            workload.episode, workload.ended = None, episode
            episode.lasted_ms = max(0, self._now_ms - episode.since)
            workload.samples.clear()
        self._changed(episode, True)
