"""The bus on MQTT 5: keeps one client connected, and its frames and deliveries in order and in bounds."""

import asyncio
import contextlib
import logging
import socket
import time
import uuid
from functools import partial
from typing import Final

from broker.backoff import Backoff
from broker.bus import BusCounts, BusEvent, Deliver, Delivery, Disconnected, Identity
from broker.connection import Connection, End, refused
from broker.frames import TopicPrefix, check_frame
from broker.loop import apart, loop, on_loop
from broker.options import BrokerOptions
from broker.takeover import TakeoverWatch, taken_over
from broker.tls import ask_why
from broker.window import SendQueue
from schemas.codec import Frame

_log = logging.getLogger(__name__)

LOOK_S: Final = 0.5
"""How long to look for a second instance, which may be slow to speak."""
DRAINED_S: Final = 0.005
"""How often an ending client looks whether all was acknowledged."""


class MqttBus:
    """A `Bus` on a real broker. See there for what its methods promise.

    The loop of the process serves it, and calls `deliver`. Raises ValueError for TLS files that cannot be used.
    """

    def __init__(self, options: BrokerOptions, identity: Identity, deliver: Deliver) -> None:
        self.counts = BusCounts()
        self._options = options
        self._identity = identity
        self._deliver = deliver
        self._prefix = TopicPrefix(options.topic_prefix)
        self._tls = options.tls.context() if options.tls else None
        self._sending = SendQueue(options.queue_frames, options.queue_bytes)
        self._backoff = Backoff()
        self._takeover = TakeoverWatch(identity)
        self._connection: Connection | None = None
        self._announced: str | None = None
        self._connections = 0
        self._ended = False
        self._life: asyncio.Task[None] | None = None

    def start(self) -> None:
        """Begin to connect in the background; once."""

        def begin() -> None:
            self._life = loop().create_task(self._live())

        on_loop(begin)

    def publish(self, frame: Frame) -> bool:
        """Send the frame, or queue it; see `Bus.publish`."""
        return on_loop(partial(self._publish, frame))

    def ack(self, delivery: Delivery) -> None:
        """Acknowledge a delivery of the present connection."""

        def acknowledge() -> None:
            if self._connection is not None and self._connection.number == delivery.connection:
                self._connection.ack(delivery.packet_id)

        if delivery.qos:
            on_loop(acknowledge)

    def flush(self) -> None:
        """Write now what was published and acknowledged."""
        if (connection := self._connection) is not None:
            on_loop(connection.flush)

    def stop(self, last: Frame | None = None, drain_s: float = 2.0) -> None:
        """Drain, say `last`, and leave; if the broker did not acknowledge all in time, it says the will.

        Not to be called on the loop.
        """
        asyncio.run_coroutine_threadsafe(self._leave(last, drain_s), loop()).result()

    def _publish(self, frame: Frame) -> bool:
        self._takeover.said(frame)
        frame = self._prefix.add_to(frame)
        check_frame(frame, self._sending.packet_max)
        dropped = 1 if self._ended else self._sending.put(frame)
        self.counts.dropped_out += dropped
        if self._connection is not None:
            self._connection.write()
        return not dropped

    async def _leave(self, last: Frame | None, drain_s: float) -> None:
        if self._ended:
            return
        if last is not None:
            self._publish(last)
        self._ended = True
        until = time.monotonic() + drain_s
        while self._life is not None and not self._sending.idle and time.monotonic() < until:
            await asyncio.sleep(DRAINED_S)
        if self._connection is not None:
            self._connection.leave(with_will=not self._sending.idle)
        self.counts.dropped_out += self._sending.clear()
        if self._life is not None:
            self._life.cancel()

    async def _live(self) -> None:
        """Stay connected, until the broker refuses us for good."""
        while True:
            end, granted_at = await self.connect_once()
            now = time.monotonic()
            if granted_at is not None:
                self._announced = None
                self._takeover.granted(granted_at)
            if not end.silent:
                self._takeover.explained()
            elif self._takeover.ended_silently(now) and await self._another_speaks_for_us():
                end = End(taken_over(self._identity.client_id), fatal=True, taken_over=True)
            if end.fatal:
                self._ended = True
                self.counts.dropped_out += self._sending.clear()
            if end.fatal or end.reason != self._announced:
                self._announced = end.reason
                self._deliver(Disconnected(end.reason, end.fatal, end.taken_over))
            if end.fatal:
                return
            await asyncio.sleep(self._backoff.pause(now - granted_at if granted_at is not None else 0.0))

    async def connect_once(self) -> tuple[End, float | None]:
        """Connect once, and serve the connection to its end. Returns why, and when it was granted, if it was.

        The members of a cluster are tried in turn, until one grants the connection.
        """
        for member in self._options.members:
            end, granted_at = await self._serve(member)
            if granted_at is not None or end.fatal:
                break
        return end, granted_at

    async def _serve(self, options: BrokerOptions) -> tuple[End, float | None]:
        self._connections += 1
        self._connection = connection = Connection(
            self._connections, options, self._identity, self._sending, self.counts, self._deliver
        )
        try:
            await self._open(options, connection)
            end = await connection.ended
        except Exception as error:  # noqa: BLE001 - of whatever kind, the next try may do
            _log.debug("no connection to %s", options, exc_info=True)
            end = refused(options, error) or End(
                f"cannot reach the broker {options}: {error}", unanswered=isinstance(error, ConnectionError)
            )
        finally:
            self._connection = None
            connection.finish(End("stopped"))
            self.counts.dropped_out += self._sending.connection_lost()
        if self._tls is not None and end.unanswered:  # perhaps for our certificate
            why = await apart(partial(ask_why, options.host, options.port, self._tls, LOOK_S))
            end = refused(options, why) or end
        return end, connection.granted_at

    async def _open(self, options: BrokerOptions, connection: Connection) -> None:
        """Raises OSError. For each connection the files are read anew: a renewed certificate needs no restart."""
        with contextlib.suppress(ValueError):  # half copied: what was read before may still do
            self._tls = options.tls.context() if options.tls else None
        dialled = asyncio.ensure_future(
            apart(partial(socket.create_connection, (options.host, options.port), options.connect_timeout_s))
        )
        try:
            opened = await asyncio.shield(dialled)
        except asyncio.CancelledError:  # nobody will use what is opened yet
            dialled.add_done_callback(_close)
            raise
        await loop().create_connection(
            lambda: connection,
            sock=opened,
            ssl=self._tls,
            server_hostname=options.host if self._tls else None,
            ssl_handshake_timeout=options.connect_timeout_s if self._tls else None,
        )

    async def _another_speaks_for_us(self) -> bool:
        """Look under another client id at what we said last; see `broker.takeover`."""
        wanted = self._takeover.subscription
        if wanted is None:
            return False
        heard: list[BusEvent] = []
        onlooker = Identity(f"{self._identity.client_id}-{uuid.uuid4().hex[:8]}", (wanted,))
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(MqttBus(self._options, onlooker, heard.append).connect_once(), LOOK_S)
        return any(isinstance(event, Delivery) and self._takeover.is_foreign(event) for event in heard)


def _close(dialled: asyncio.Future[socket.socket]) -> None:
    if dialled.exception() is None:
        dialled.result().close()
