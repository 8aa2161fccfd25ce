"""Receives Podman's events in a thread of its own, and notifies the agent when something changed.

Events can come twice or get lost, so they only trigger an observation.
"""

import json
import logging
import socket
import threading
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any, Final, NamedTuple

from components.node_agent.podman.catalog import Catalog
from components.node_agent.podman.deaths import OomDeaths
from components.node_agent.podman.rest import PodmanRest, timed_out
from components.node_agent.runtime import (
    ContainerRuntimeError,
    ContainersChanged,
    Notice,
    RuntimeFound,
    RuntimeLost,
    RuntimeUnavailableError,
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


class PodmanEvent(NamedTuple):
    """Something happened to a container. Events can be missed, and come twice."""

    container_id: str
    action: str
    time_nano: int
    exit_code: int | None
    """Set for a container that died."""


class PodmanEvents:
    """A stream of container events, one JSON object a line."""

    def __init__(self, response: Any, url: str) -> None:
        self._response = response
        self._url = url
        self._closed = False

    def __iter__(self) -> Iterator[PodmanEvent]:
        """Wait for events; ends when closed or idle. Raises RuntimeUnavailableError when the connection breaks."""
        try:
            for line in self._response.iter_lines():
                if line:
                    event = json.loads(line)
                    attributes = (event.get("Actor") or {}).get("Attributes") or {}
                    code = str(attributes.get("containerExitCode", ""))
                    yield PodmanEvent(
                        str(event.get("id", "")),
                        str(event["Action"]),
                        int(event["timeNano"]),
                        int(code) if code.isdigit() else None,
                    )
        except (OSError, ValueError, KeyError, AttributeError) as error:
            if self._closed or timed_out(error):
                return
            raise RuntimeUnavailableError(f"the event stream of Podman at {self._url} broke: {error}") from error
        if not self._closed:
            raise RuntimeUnavailableError(f"Podman at {self._url} ended its event stream")

    def close(self) -> None:
        """End the iteration, from any thread."""
        self._closed = True
        connection = self._response.raw.connection
        with suppress(OSError, AttributeError):  # it may just be ending by itself
            connection.sock.shutdown(socket.SHUT_RDWR)


class EventWatcher:
    """Keeps a stream of events open, with back-off, until it is stopped."""

    def __init__(
        self, rest: PodmanRest, catalog: Catalog, deaths: OomDeaths, notify: Callable[[Notice], None]
    ) -> None:
        """`notify` is called from the watcher's thread; it must not block."""
        self._rest = rest
        self._catalog = catalog
        self._deaths = deaths
        self._notify = notify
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
                self._notify(RuntimeLost(str(error)))
            except Exception:  # noqa: BLE001 - a bug must not blind the agent for good; it is logged, and tried again
                _log.exception("watching container events failed")
            if time.monotonic() - opened > STEADY_S:
                pause_s = BACKOFF_FIRST_S
            self._stop.wait(pause_s)
            pause_s = min(pause_s * 2, BACKOFF_SLOWEST_S)

    def _watch(self) -> None:
        """Read one stream to its end. Raises ContainerRuntimeError when it breaks."""
        stream = self._stream = PodmanEvents(self._rest.open_events(RELEVANT, self._since), self._rest.url)
        self._since = self._since or time.time()
        if self._stop.is_set():
            stream.close()
        self._catalog.watched(begins=True)
        try:
            self._notify(RuntimeFound())
            for event in stream:
                self._since = max(self._since, event.time_nano / 1e9)
                if event.action != LIMITS_CHANGED:
                    self._catalog.changed(event.container_id)
                if event.action == "died" and event not in self._died:
                    self._died.append(event)
                    self._deaths.died(event.container_id, event.exit_code)
                self._notify(ContainersChanged(limits_only=event.action == LIMITS_CHANGED))
        finally:
            self._catalog.watched(begins=False)
