"""The events that the agent has witnessed: OOM kills, failed ends, and its own outages.

Each gets its id and its time here, once. They are stored for the next agent, and retained at the broker, so the
history gets each one however long it has been away.
"""

import itertools
import logging
import math
from collections.abc import Callable, Iterable
from functools import partial
from typing import Final

from components.node_agent.observing.failed_ends import FailedEnds
from components.node_agent.observing.kill_reports import KillReports
from components.node_agent.observing.observe import Observation
from components.node_agent.oom.store import KillStore, Witnessed
from components.node_agent.runtime import Container, ContainerRuntime, CountedKills, OomKills, RestoreFailed
from components.node_agent.work import call, explain
from components.runtime.component import Instant, Output
from components.runtime.signs_of_life import LastSign, Pulse, kernel_boot
from schemas.messages.events import EVENTS_MAX, FailedEnd, NodeEvents, Outage, OutageCause, WitnessedKill
from schemas.messages.metrics import ContainerUse, Span
from schemas.messages.performance import OomKill

_log = logging.getLogger(__name__)

SPACING_S: Final = 1.0
"""During a crash loop, the log is published at most once in this time."""
ENDS_SAVED_WITHIN_S: Final = 30.0
"""A failed end may wait this long for the disk, because the next agent would find it in Podman's events."""
LOOK_BACK_S: Final = 2 * ENDS_SAVED_WITHIN_S
"""An agent asks for the ends from this long before the outage that it ends."""


class EventLog:
    """The newest events of one node, and the repetition of its reports of OOM kills."""

    def __init__(
        self,
        node: str,
        boot_id: int,
        runtime: ContainerRuntime,
        store: KillStore | None,
        is_watched: Callable[[Container], bool],
    ) -> None:
        """Without a `store`, the events end with this agent."""
        self._runtime = runtime
        self._store = store
        self._is_watched = is_watched
        self._pulse = Pulse(store.path if store else None)
        self._kernel_boot = kernel_boot()
        self._earlier = store.witnessed if store else Witnessed()
        self._kill_ids = (f"{boot_id}-{number}" for number in itertools.count(1))
        self._reports = KillReports(node)
        self._ends = FailedEnds(is_watched, runtime.ended_with_full_shm)
        # The history has the events of a former name under that name.
        stored = self._earlier.events
        self._events = stored if stored is not None and stored.node == node else NodeEvents(node=node)
        self._now = Instant(0.0, 0)
        self._began_ms = 0
        self._outage: Outage | None = None
        """The outage that this agent has ended. None if it is the first one."""
        self._has_looked_back = False
        self._is_connected = False
        self._publish_at = math.inf
        self._published_at = -math.inf
        self._save_at = math.inf
        self._is_saving = False
        self._saved_count: CountedKills | None = None
        self._has_new_kills = False
        """Whether there are kills that the store's draft lacks."""
        self._is_draft_newer = False
        """Whether the draft was written after the last save began."""

    def start(self, now: Instant) -> None:
        """Note the outage that ends now, and go on with the reports of the last agent."""
        self._now = now
        self._began_ms = now.epoch_ms
        self._reports.resume(self._earlier.reports, self._earlier.repeated_until, now)
        if self._earlier.last_sign is not None:
            self._outage = self._earlier.last_sign.outage_until(now.epoch_ms, self._pulse.last_ms())
            self._replace("outages", (*self._events.outages, self._outage)[-EVENTS_MAX:])
        self._pulse.beat(now)
        self._save_within(0)

    def connected(self, now: Instant) -> list[Output]:
        """Publish the log again, because the broker may have lost it."""
        self._is_connected = True
        has_events = self._events.kills or self._events.ends or self._events.outages
        return self._publish(now) if has_events else []

    def disconnected(self) -> None:
        """Publish nothing until the broker is back."""
        self._is_connected = False

    def add_kill(self, report: ContainerUse, kills: OomKills) -> ContainerUse:
        """Keep the report of new kills. Returns it with its id, and with a span if their time is not known."""
        witnessed = {
            "oom_id": next(self._kill_ids),
            "oom_between": self._span_of(kills),
            # Nobody would have raised the limit of any other container, so no outage explains its kill.
            "oom_in_outage": (kills.missed and self._is_watched(kills.container)) or None,
        }
        report = report.model_copy(update=witnessed)
        self._reports.add(report)
        kill = OomKill.of_report(report, report.oom_latest or self._now.epoch_ms)
        event = WitnessedKill(workload_id=report.workload_id, **dict(kill))
        self._replace("kills", _with_room_for_all((*self._events.kills, event)))
        self._save_within(0)
        self._has_new_kills = True
        return report

    def keep_new_kills(self, now: Instant) -> None:
        """Call this before reports are published. Otherwise the next agent may report a kill under a new id."""
        if self._store is None or not self._has_new_kills:
            return
        if self._is_connected:
            self._reports.mark_as_sent(now)
        self._store.write_draft(self._runtime.counted_kills(), self._witnessed(None))
        self._has_new_kills = False
        self._is_draft_newer = True

    def seen(self, seen: Observation) -> list[Output]:
        """Take the failed ends from a snapshot's observation. After the first one, ask for the missed ends."""
        self._add_ends(self._ends.seen(seen))
        if self._outage is None or self._has_looked_back or not seen.complete:
            return []
        self._has_looked_back = True
        ask = partial(self._runtime.ended_between, self._outage.since / 1000 - LOOK_BACK_S, self._began_ms / 1000)
        return [call("missed ends", ask, self._take_missed_ends, self._cannot_look_back)]

    def add_failed_restore(self, notice: RestoreFailed, _now: Instant) -> list[Output]:
        """Keep a failed restore as a failed end."""
        self._add_ends(self._ends.among([notice.container]))
        return []

    @property
    def due_at(self) -> float:
        """When there is something to publish or to store, in monotonic seconds."""
        save_at = math.inf if self._is_saving else self._save_at
        return min(save_at, self._publish_at, self._reports.due_at) if self._is_connected else save_at

    def tick(self, now: Instant) -> list[Output]:
        """Publish, repeat and store what is due."""
        self._now = now
        self._pulse.beat(now)
        outputs: list[Output] = []
        if self._is_connected:
            stored_times = self._reports.repeated_until
            outputs += self._reports.tick(now)
            if self._reports.repeated_until != stored_times:
                self._save_within(0)
        if self._is_connected and now.monotonic >= self._publish_at:
            outputs += self._publish(now)
        return [*outputs, *self._save(now)]

    def close(self) -> None:
        """Store the events, and the time at which the next outage begins. Blocks."""
        if self._store is not None and self._began_ms:
            if self._store.save(self._runtime.counted_kills(), self._witnessed(OutageCause.STOPPED)):
                self._store.remove_draft()
            self._pulse.stop()

    def _span_of(self, kills: OomKills) -> Span | None:
        """Return the span in which missed kills happened. A counter shows only that they came in the outage."""
        if kills.at is not None or not kills.missed:
            return None
        since = max(kills.container.started_at, self._outage.since if self._outage else 0)
        return Span(since=min(since, self._began_ms), until=self._began_ms)

    def _take_missed_ends(self, ended: Iterable[Container], _now: Instant) -> list[Output]:
        self._add_ends(self._ends.among(ended))
        return []

    def _cannot_look_back(self, error: Exception, _now: Instant) -> list[Output]:
        _log.warning("the history lacks the containers that failed before this start: %s", explain(error))
        return []

    def _add_ends(self, ends: Iterable[FailedEnd]) -> None:
        known = {end.id for end in self._events.ends}
        if new := [end for end in ends if end.id not in known]:
            in_order = sorted((*self._events.ends, *new), key=lambda end: end.at)
            self._replace("ends", _with_room_for_all(in_order))
            self._save_within(ENDS_SAVED_WITHIN_S)

    def _replace(self, kind: str, events: tuple[object, ...]) -> None:
        self._events = self._events.model_copy(update={kind: events})
        self._publish_at = self._published_at + SPACING_S

    def _publish(self, now: Instant) -> list[Output]:
        self._publish_at = math.inf
        self._published_at = now.monotonic
        return [self._events]

    def _save_within(self, seconds: float) -> None:
        if self._store is not None:
            self._save_at = min(self._save_at, self._now.monotonic + seconds)

    def _save(self, now: Instant) -> list[Output]:
        """Begin a save if one is due."""
        # What the runtime has counted is stored together with the reports, so that the two always agree.
        counted = self._runtime.counted_kills()
        is_due = now.monotonic >= self._save_at or counted != self._saved_count
        if self._store is None or self._is_saving or not is_due:
            return []
        self._is_saving = True
        self._is_draft_newer = False
        self._saved_count = counted
        self._save_at = math.inf
        save = partial(self._store.save, counted, self._witnessed(None))
        return [call("kills", save, self._after_saving, self._after_saving)]

    def _after_saving(self, result: object, now: Instant) -> list[Output]:
        self._is_saving = False
        if self._store is not None and result is True and not self._is_draft_newer:
            self._store.remove_draft()
        return self._save(now)

    def _witnessed(self, ended_by: OutageCause | None) -> Witnessed:
        return Witnessed(
            reports=self._reports.reports,
            repeated_until=self._reports.repeated_until,
            events=self._events,
            last_sign=LastSign(at_ms=self._now.epoch_ms, kernel_boot=self._kernel_boot, ended_by=ended_by),
        )


def _with_room_for_all[Event: (WitnessedKill, FailedEnd)](events: Iterable[Event]) -> tuple[Event, ...]:
    """Keep `EVENTS_MAX` events. The workload with the most loses its oldest, so a crash loop hides no other."""
    kept = list(events)
    while len(kept) > EVENTS_MAX:
        names = [event.workload_id for event in kept]
        del kept[names.index(max(names, key=names.count))]
    return tuple(kept)
