"""Receives Podman's events in a thread of its own, and tells the agent that something changed.

Events can come twice or get lost, so they only trigger an observation.
"""

import logging
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import Final

from components.node_agent.podman.catalog import Catalog
from components.node_agent.podman.deaths import OomDeaths
from components.node_agent.podman.rest import PodmanEvent, PodmanEvents, PodmanRest
from components.node_agent.runtime import (
    ContainerRuntimeError,
    ContainersChanged,
    Notice,
    RuntimeFound,
    RuntimeLost,
)

_log = logging.getLogger(__name__)

BACKOFF_FIRST_S: Final = 0.2
BACKOFF_SLOWEST_S: Final = 15.0
STEADY_S: Final = 10.0
"""A stream that stayed open this long resets the back-off."""
DEATHS_REMEMBERED: Final = 256
"""Each new stream repeats the last events. A death must count once, or it is blamed on a later OOM kill."""
LIMITS_CHANGED: Final = "update"
"""The action of an event that reports changed limits, ours or others' (since Podman 5.1)."""
RELEVANT: Final = ("start", "died", "remove", "rename", "pause", "unpause", LIMITS_CHANGED)


class EventWatcher:
    """Keeps a stream of events open, with back-off, until it is stopped."""

    def __init__(
        self, rest: PodmanRest, catalog: Catalog, deaths: OomDeaths, tell: Callable[[Notice], None]
    ) -> None:
        """`tell` is called from the watcher's thread; it must not block."""
        self._rest = rest
        self._catalog = catalog
        self._deaths = deaths
        self._tell = tell
        self._stop = threading.Event()
        self._stream: PodmanEvents | None = None
        self._since: float | None = None
        self._died: deque[PodmanEvent] = deque(maxlen=DEATHS_REMEMBERED)
        self._thread = threading.Thread(target=self._run, name="container-events", daemon=True)
        self._thread.start()

    def stop(self, wait_s: float = 1.0) -> None:
        """End; waits a little for the thread."""
        self._stop.set()
        if self._stream is not None:
            self._stream.close()
        self._thread.join(wait_s)

    def _run(self) -> None:
        pause_s = BACKOFF_FIRST_S
        while not self._stop.is_set():
            opened = time.monotonic()
            try:
                self._watch()
            except ContainerRuntimeError as error:
                if self._stop.is_set():
                    return
                _log.warning("cannot watch container events: %s", error)
                self._tell(RuntimeLost(str(error)))
            except Exception:  # noqa: BLE001 - a bug must not blind the agent for good; it is logged, and tried again
                _log.exception("watching container events failed")
            if time.monotonic() - opened > STEADY_S:
                pause_s = BACKOFF_FIRST_S
            self._stop.wait(pause_s)
            pause_s = min(pause_s * 2, BACKOFF_SLOWEST_S)

    def _watch(self) -> None:
        """Read one stream to its end. Raises ContainerRuntimeError when it breaks."""
        stream = self._stream = self._rest.open_events(RELEVANT, self._since)
        self._since = self._since or time.time()
        if self._stop.is_set():
            stream.close()
        self._catalog.watched(begins=True)
        try:
            self._tell(RuntimeFound())
            for event in stream:
                self._since = max(self._since, event.time_nano / 1e9)
                if event.action != LIMITS_CHANGED:
                    self._catalog.changed(event.container_id)
                if event.action == "died" and event not in self._died:
                    self._died.append(event)
                    self._deaths.died(event.container_id, event.exit_code)
                self._tell(ContainersChanged(limits_only=event.action == LIMITS_CHANGED))
        finally:
            self._catalog.watched(begins=False)
