"""Receives Podman's events in a thread of its own, and notifies the agent when something changed.

Events can come twice or get lost, so they only trigger an observation.

Podman selects events by their wall time, and its journal outlives a boot. With the clock behind, it replays the
last boot. After the clock was set back, an open stream drops all new events.
"""

import logging
import math
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any, Final

from broker.backoff import pause_after
from components.node_agent.errors import ContainerRuntimeError, RuntimeUnavailableError
from components.node_agent.oom.kills import KILLED, SIGNAL_S, OomDeaths
from components.node_agent.podman.api.catalog import Catalog
from components.node_agent.podman.api.containers import after_restore, exit_code_in
from components.node_agent.podman.api.rest import EVENTS_OVERLAP_S, PodmanRest
from components.node_agent.runtime import (
    Container,
    ContainersChanged,
    ContainerState,
    Notice,
    RestoreFailed,
    RuntimeFound,
    RuntimeLost,
    workload_name,
)

_log = logging.getLogger(__name__)

BACKOFF_FIRST_S: Final = 0.2
BACKOFF_SLOWEST_S: Final = 15.0
STEADY_S: Final = 10.0
"""A stream that stayed open this long resets the back-off."""
EVENTS_REMEMBERED: Final = 1024
"""Each new stream repeats the last events. A death must count once, or it is blamed on a later OOM kill."""
AHEAD_S: Final = 1.0
"""An event that is dated further ahead was recorded before the clock went back."""
OUTDATED_MAX: Final = 20_000
"""At most this many of those events are remembered, so that they do not count when the clock reaches them."""
RECALLED_MAX: Final = 64
"""At most this many deaths from before the agent's start are looked at. Each costs a call to Podman."""
LIMITS_CHANGED: Final = "update"
"""The action of an event that reports changed limits, ours or others' (since Podman 5.1)."""
STOP: Final = "stop"
SIGNALS: Final = ("kill", STOP)
"""These change nothing by themselves, but explain a death that follows. Podman 4.3 omits half of the stops."""
NETWORK_CHANGES: Final = ("connect", "disconnect")
"""These events of a network are about a container. Its others are not."""
RESTORE: Final = "restore"
STARTS: Final = ("start", RESTORE)
CHECKPOINT: Final = "checkpoint"
"""A checkpoint ends a run without a death. A restore is reported instead of a start, even if it fails."""
_CHANGES_OF_STATE: Final = ("create", *STARTS, "died", CHECKPOINT, "remove", "rename", "pause", "unpause")
RELEVANT: Final = (*_CHANGES_OF_STATE, LIMITS_CHANGED, *SIGNALS)
NO_EVENTS: Final = 'Podman keeps no events (events_logger = "none"): starts are seen late, short jobs not at all'
NO_EVENTS_REMEDY: Final = 'set events_logger = "file" under [engine] of containers.conf, and restart its service'


def keeps_events(host: Mapping[str, Any]) -> bool:
    """Whether Podman records events, according to its report of its host."""
    return host.get("eventLogger") != "none"


def from_event(event: Mapping[str, Any]) -> Container:
    """Read a container from an event. Podman 6 deprecates `id`, and is the first to report `oomKilled`.

    The container's labels are all attributes of the event, which include the image's name and labels. Its
    `started_at` is the time of the event.
    """
    actor = event.get("Actor") or {}
    container_id = str(actor.get("ID") or event.get("id") or "")
    attributes = actor.get("Attributes") or {}
    at_ms = int(event["timeNano"]) // 1_000_000
    return Container(
        name=workload_name(str(attributes.get("name") or ""), container_id),
        id=container_id,
        state=ContainerState.STOPPED,
        started_at=at_ms,
        ended_at=at_ms if event.get("Action") == "died" else None,
        exit_code=exit_code_in(attributes),
        oom_killed=attributes.get("oomKilled") == "true" or None,
        labels=attributes,
    )


def _caused(signal: Container, death: Container) -> bool:
    """Whether two events belong together. Podman may record a stop just after the death that it has caused."""
    return signal.id == death.id and abs(death.started_at - signal.started_at) < 1000 * SIGNAL_S


def failed_between(rest: PodmanRest, catalog: Catalog, since: float, until: float) -> list[Container]:
    """Return the newest runs that failed between two past times. Raises ContainerRuntimeError."""
    events = rest.past_events(("died", STOP, RESTORE), since)[-EVENTS_REMEMBERED:]
    stops = [from_event(event) for event in events if event["Action"] == STOP]
    deaths = [from_event(event) for event in events if event["Action"] == "died"]
    failed = [dead for dead in deaths if dead.exit_code and since <= dead.started_at / 1000 <= until]
    runs = [
        replace(_described(catalog, dead), was_stopped=any(_caused(stop, dead) for stop in stops))
        for dead in failed[-RECALLED_MAX:]
    ]
    restores = [from_event(event) for event in events if event["Action"] == RESTORE]
    missed = [restore for restore in restores if since <= restore.started_at / 1000 <= until]
    failed_restores = (_failed_restore(rest, catalog, restore) for restore in missed[-RECALLED_MAX:])
    return [*runs, *filter(None, failed_restores)]


def _failed_restore(rest: PodmanRest, catalog: Catalog, restore: Container) -> Container | None:
    """Return the container of a restore's event, if the restore of a checkpoint is known to have failed.

    Podman also writes the event if there is no checkpoint, as for a script that tries a restore before each start.
    """
    known = catalog.last_known(restore.id)
    with suppress(ContainerRuntimeError):
        container = known if known and known.is_checkpointed else catalog.inspect(restore.id)
        if container.is_checkpointed:
            return after_restore(container, rest.inspect(restore.id), restore.started_at)
    return None


def _described(catalog: Catalog, dead: Container) -> Container:
    """Add all that Podman knows of its container to a run that has died. A removed one has only its event."""
    try:
        known = catalog.inspect(dead.id)
    except ContainerRuntimeError:
        return catalog.with_owners_labels(dead)
    # Podman's flag `OOMKilled` stays from any earlier run, and the container may have been started again.
    is_flagged = known.oom_killed and dead.exit_code == KILLED and known.started_at <= dead.started_at
    oom_killed = dead.oom_killed or is_flagged or None
    return replace(known, exit_code=dead.exit_code, ended_at=dead.ended_at, oom_killed=oom_killed)


class EventWatcher:
    """Keeps a stream of events open, with back-off, until it is stopped."""

    def __init__(
        self, rest: PodmanRest, catalog: Catalog, deaths: OomDeaths, notify: Callable[[Notice], None]
    ) -> None:
        """`notify` is called from the thread that reads the events, and must not block."""
        self._rest = rest
        self._catalog = catalog
        self._deaths = deaths
        self._notify = notify
        self._stop = threading.Event()
        self._break_stream: Callable[[], None] = lambda: None
        self._heard_until = time.monotonic()
        self._asked_since = -math.inf
        """The wall time from which the open stream reports."""
        self._clock_went_back = False
        self._outdated: set[int] = set()
        self._heard: deque[tuple[str, str, int]] = deque(maxlen=EVENTS_REMEMBERED)
        self._thread = threading.Thread(target=self._run, name="container-events", daemon=True)
        self._thread.start()

    def stop(self, wait_s: float = 1.0) -> None:
        """Stop reading events, and wait a little for the thread to end."""
        self._stop.set()
        self._break_stream()
        self._thread.join(wait_s)

    def follow_clock(self) -> None:
        """Open the stream again if the clock is now behind the time from which it reports."""
        if time.time() < self._asked_since - AHEAD_S:
            self._asked_since = -math.inf
            self._clock_went_back = True
            self._break_stream()

    def _run(self) -> None:
        failures = 0
        logged = ""
        while not self._stop.is_set():
            opened = math.inf
            try:
                self._require_events()
                self._recall_deaths()
                opened = time.monotonic()
                self._watch()
            except ContainerRuntimeError as error:
                if self._stop.is_set():
                    return
                self._rest.forget_info()
                if logged != str(error):
                    _log.warning("cannot watch container events: %s", error)
                logged = str(error)
                self._notify(RuntimeLost(str(error)))
            except Exception:  # noqa: BLE001 - a bug must not blind the agent for good; it is logged, and tried again
                _log.exception("watching container events failed")
            if time.monotonic() - opened > STEADY_S:
                failures = 0
                logged = ""
            failures += 1
            self._stop.wait(pause_after(failures, BACKOFF_FIRST_S, BACKOFF_SLOWEST_S))

    def _require_events(self) -> None:
        if not keeps_events(self._rest.info()[1]):
            raise RuntimeUnavailableError(f"{NO_EVENTS}; {NO_EVENTS_REMEDY}")

    def _recall_deaths(self) -> None:
        """Ask once which runs died before the agent began, if the machine has had OOM kills that nobody saw."""
        if (since := self._deaths.missed_since) is None:
            return
        try:
            events = self._rest.past_events(("died", *SIGNALS), since)
        except ContainerRuntimeError as error:
            _log.warning("cannot tell which containers were OOM-killed before this start: %s", error)
            events = []
        events = [event for event in events if int(event["timeNano"]) / 1e9 < time.time() + AHEAD_S]
        runs = [(event["Action"], from_event(event)) for event in events[-EVENTS_REMEMBERED:]]
        signals = [run for action, run in runs if action in SIGNALS]
        killed = [run for action, run in runs if action == "died" and run.exit_code == KILLED]
        unexplained = [run for run in killed if not any(_caused(signal, run) for signal in signals)]
        self._deaths.recall([(self._completed(run), run.started_at / 1000) for run in unexplained[-RECALLED_MAX:]])

    def _completed(self, dead: Container) -> Container:
        """Add the limits that its runs start with, and Podman's `OOMKilled`, unless the container was removed."""
        with suppress(ContainerRuntimeError):
            last = self._catalog.inspect(dead.id)
            # If the container was started again, the flag belongs to that later run.
            flagged = last.oom_killed if last.started_at <= dead.started_at else None
            dead = replace(dead, starts_with=last.starts_with, oom_killed=dead.oom_killed or flagged)
        return self._catalog.with_owners_labels(dead)

    def _watch(self) -> None:
        """Follow the events until stopped. Raises ContainerRuntimeError when Podman is lost."""
        self._catalog.watched(begins=True)
        try:
            self._notify(RuntimeFound())
            while not self._stop.is_set():  # A silent stream may be broken, so it is opened again.
                self._read_stream()
        finally:
            self._catalog.watched(begins=False)

    def _read_stream(self) -> None:
        opened = time.monotonic()
        self._clock_went_back = False
        since = time.time() - (opened - self._heard_until)
        self._asked_since = since
        self._outdated = {nanos for nanos in self._outdated if nanos / 1e9 > since - 2 * EVENTS_OVERLAP_S}
        try:
            for event in self._rest.events(RELEVANT + NETWORK_CHANGES, since, self._opened):
                if event.get("Type") != "network" or event["Action"] in NETWORK_CHANGES:
                    self._take(event)
        except RuntimeUnavailableError:
            if not self._clock_went_back:
                raise
        else:
            self._heard_until = max(self._heard_until, opened)

    def _opened(self, break_stream: Callable[[], None]) -> None:
        self._break_stream = break_stream
        if self._stop.is_set() or self._clock_went_back:
            break_stream()

    def _take(self, event: Mapping[str, Any]) -> None:
        container = from_event(event)
        action = str(event["Action"])
        nanos = int(event["timeNano"])
        age_s = time.time() - nanos / 1e9
        is_from_future = age_s < -AHEAD_S
        if is_from_future and len(self._outdated) < OUTDATED_MAX:
            self._outdated.add(nanos)
        if is_from_future or nanos in self._outdated or (container.id, action, nanos) in self._heard:
            return
        self._heard.append((container.id, action, nanos))
        self._heard_until = max(self._heard_until, time.monotonic() - age_s)
        if action in SIGNALS:
            self._deaths.signalled(container, nanos / 1e9, is_stop=action == STOP)
            return
        if action == RESTORE and (failed := _failed_restore(self._rest, self._catalog, container)):
            self._notify(RestoreFailed(failed))
        if action in NETWORK_CHANGES:
            with suppress(ContainerRuntimeError):
                self._catalog.renew_addresses(container.id)
        if action != LIMITS_CHANGED:
            self._catalog.changed(container.id)
        # A short job may be gone before any observation, and Podman's list does not show a checkpoint.
        if action in ("create", *STARTS, CHECKPOINT):
            with suppress(ContainerRuntimeError):
                self._deaths.inspected(self._catalog.inspect(container.id))
        if action == "died":
            self._deaths.died(self._catalog.with_owners_labels(container), nanos / 1e9)
        if action != "create":
            is_urgent = action in (*STARTS, *NETWORK_CHANGES)
            self._notify(ContainersChanged(limits_only=action == LIMITS_CHANGED, urgent=is_urgent))
