"""The in-process twin of the broker and its clients. It gives the same guarantees, but never waits.

All effects of a call happen before it returns, in a deterministic order. The broker keeps retained messages,
sessions and wills, and simulates faults.
"""

import threading
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Final

from broker.bus import BusCounts, Connected, Deliver, Delivery, Disconnected, Identity, Subscription
from broker.frames import TopicPrefix, check_frame, matches
from broker.options import BrokerOptions
from broker.takeover import taken_over
from broker.window import WINDOW, SendQueue
from schemas.codec import Frame

SESSION_MAX: Final = 100_000
"""The maximum number of queued messages per client. Further ones are lost, as at a real broker."""


@dataclass
class _Session:
    """What the broker keeps for one client id."""

    bus: "MemoryBus | None" = None
    """The client, while it is connected."""
    subscriptions: tuple[Subscription, ...] = ()
    waiting: deque[Frame] = field(default_factory=deque)
    unacknowledged: dict[int, Frame] = field(default_factory=dict)
    last_packet_id: int = 0

    def offer(self, frame: Frame, subscription: Subscription, *, retained: bool = False) -> None:
        """Deliver or queue the frame, if the subscription matches it."""
        if not matches(subscription.filter, frame.topic):
            return
        frame = Frame(frame.topic, frame.payload, min(frame.qos, subscription.qos), retained)
        if frame.qos == 0:
            if self.bus is not None:
                self.bus.receive(frame, 0)
        elif len(self.waiting) < SESSION_MAX:
            self.waiting.append(frame)
            self.flow()

    def flow(self) -> None:
        """Deliver queued frames, as far as the client takes them."""
        while self.bus is not None and self.waiting and len(self.unacknowledged) < BrokerOptions.receive_maximum:
            self.last_packet_id = self.last_packet_id % 65_535 + 1
            frame = self.unacknowledged[self.last_packet_id] = self.waiting.popleft()
            self.bus.receive(frame, self.last_packet_id)

    def interrupt(self) -> None:
        """The client is gone. Its unacknowledged messages will be delivered again, first."""
        self.bus = None
        self.waiting.extendleft(reversed(self.unacknowledged.values()))
        self.unacknowledged.clear()


class MemoryBroker:
    """Serves `MemoryBus`es, and fails on demand. `packet_max` is in bytes, as in `check_frame`."""

    def __init__(self, packet_max: int | None = None) -> None:
        self.packet_max = packet_max
        self.running = True
        self.retained: dict[str, Frame] = {}
        """By topic, prefixes included. Other threads should read a copy."""
        self.sessions: dict[str, _Session] = {}
        self.clients: list[MemoryBus] = []
        """All that were started and have not ended, whether they are connected or not."""
        self.todo: deque[Callable[[], None]] = deque()
        """The effects of the present turn."""
        self._lock = threading.RLock()
        self._working = False

    def drop(self, client_id: str) -> None:
        """Break a client's connection. It stays away until `reconnect`, and the broker publishes its will."""
        with self.turn():
            bus = self._connected(client_id)
            bus.kept_away = True
            bus.lose("connection lost")

    def reconnect(self, client_id: str) -> None:
        """Let a dropped client connect again."""
        with self.turn():
            for bus in [bus for bus in self.clients if bus.kept_away and bus.identity.client_id == client_id]:
                bus.kept_away = False
                bus.connect()

    def stop(self) -> None:
        """Stop the broker. It keeps sessions and retained messages for the next start."""
        with self.turn():
            self.running = False
            for bus in [session.bus for session in self.sessions.values() if session.bus]:
                bus.lose("the broker went away", with_will=False)

    def start(self) -> None:
        """Start the broker again. All clients reconnect, except the dropped ones."""
        with self.turn():
            self.running = True
            for bus in [bus for bus in self.clients if not bus.kept_away]:
                bus.connect()

    def forget_everything(self) -> None:
        """Lose all sessions and retained messages, as in a restart without the database."""
        with self.turn():
            was_running = self.running
            self.stop()
            self.sessions.clear()
            self.retained.clear()
            if was_running:
                self.start()

    def hold_acks(self, client_id: str) -> None:
        """Take what this client publishes, but acknowledge nothing until `release_acks`, or a new connection."""
        with self.turn():
            self._connected(client_id).held_acks = []

    def release_acks(self, client_id: str) -> None:
        """Acknowledge what was held back, and go on as usual."""
        with self.turn():
            self._connected(client_id).release_acks()

    def attach(self, bus: "MemoryBus") -> None:
        """Connect a client, now or when the broker runs. Like the next three methods, it needs the turn."""
        if bus not in self.clients:
            self.clients.append(bus)
        bus.connect()

    def detach(self, bus: "MemoryBus", *, with_will: bool) -> None:
        """Let a client leave for good."""
        bus.close(with_will=with_will)
        self.clients = [other for other in self.clients if other is not bus]

    def acknowledge(self, client_id: str, packet_id: int) -> None:
        """Note that a client has handled a delivery."""
        session = self.sessions[client_id]
        if session.unacknowledged.pop(packet_id, None) is not None:
            self.todo.append(session.flow)

    def accept(self, frame: Frame) -> None:
        """Take a published frame: retain it if asked, and route it to all subscribers."""
        self.todo.append(lambda: self._route(frame))

    @contextmanager
    def turn(self) -> Iterator[None]:
        """Do one thing at a time: the effects of a delivery run after the delivery, not during it."""
        with self._lock:
            yield
            if self._working:
                return
            self._working = True
            try:
                while self.todo:
                    self.todo.popleft()()
            finally:
                self._working = False

    def _connected(self, client_id: str) -> "MemoryBus":
        if (bus := self.sessions[client_id].bus) is None:
            raise KeyError(client_id)
        return bus

    def _route(self, frame: Frame) -> None:
        if frame.retain:
            self.retained.pop(frame.topic, None)
            if frame.payload:
                self.retained[frame.topic] = frame
        for session in list(self.sessions.values()):
            for subscription in session.subscriptions:
                session.offer(frame, subscription)


class MemoryBus:
    """A `Bus` on a `MemoryBroker`: both ends of a connection. `Bus` documents the methods."""

    def __init__(
        self,
        broker: MemoryBroker,
        identity: Identity,
        deliver: Deliver,
        topic_prefix: str = "",
        queue_frames: int = BrokerOptions.queue_frames,
    ) -> None:
        self.counts = BusCounts()
        self.identity = identity
        self.kept_away = False
        self.held_acks: list[int] | None = None
        """The packet ids whose acknowledgements the broker holds back; None: it acknowledges at once."""
        self._prefix = TopicPrefix(topic_prefix)
        self._broker = broker
        self._sending = SendQueue(queue_frames)
        self._deliver = deliver
        self._session: _Session | None = None
        self._connection = 0
        self._granted = self._ended = False
        self._announced: str | None = None

    @property
    def in_flight(self) -> int:
        """QoS 1 frames that the broker did not acknowledge yet."""
        return self._sending.in_flight

    def start(self) -> None:
        """Connect, or wait for the broker to run."""
        with self._broker.turn():
            self._broker.attach(self)

    def publish(self, frame: Frame) -> bool:
        """Give the frame to the broker, or queue it."""
        frame = self._prefix.add_to(frame)
        check_frame(frame, self._sending.packet_max)
        with self._broker.turn():
            dropped = 1 if self._ended else self._sending.put(frame)
            self.counts.dropped_out += dropped
            self._write()
        return not dropped

    def ack(self, delivery: Delivery) -> None:
        """Acknowledge a delivery of the present connection."""
        with self._broker.turn():
            if delivery.qos and delivery.connection == self._connection:
                self._ack(delivery.packet_id)

    def flush(self) -> None:
        """Nothing waits to be written here."""

    def stop(self, last: Frame | None = None, drain_s: float = 2.0) -> None:
        """Publish `last` and disconnect at once. If frames are unacknowledged, the broker publishes the will."""
        with self._broker.turn():
            if self._ended:
                return
            if last is not None:
                self._sending.put(self._prefix.add_to(last))
                self._write()
            self._broker.detach(self, with_will=not self._sending.idle)
            self._end()

    def connect(self) -> None:
        """Connect, and take over from an older client with this id. This and all below need the broker's turn."""
        broker, client_id = self._broker, self.identity.client_id
        if not broker.running:
            self.lose("the broker cannot be reached")
            return
        if client_id in broker.sessions and (older := broker.sessions[client_id].bus):
            older.lose(taken_over(client_id), for_good=True)
        present = client_id in broker.sessions
        self._session = session = broker.sessions.setdefault(client_id, _Session())
        session.bus = self
        self._connection = number = self._connection + 1
        session.flow()
        if not self.identity.subscribes_first:
            self._send(self.identity.birth)
        broker.todo.append(lambda: self._subscribe(number))
        if self.identity.subscribes_first:
            self._send(self.identity.birth)
        broker.todo.append(lambda: self._begin(number, session_present=present))

    def receive(self, frame: Frame, packet_id: int) -> None:
        """Receive a message. The packet id of a QoS 0 message is 0."""
        topic, foreign = self.identity.received_as(frame.topic, self._prefix)
        if topic is None:
            self._ack(packet_id)
        else:
            self._deliver(
                Delivery(topic, frame.payload, frame.retain, frame.qos, self._connection, packet_id, foreign)
            )

    def release_acks(self) -> None:
        """Receive the acknowledgements that the broker held back."""
        held, self.held_acks = self.held_acks or [], None
        self.counts.published += sum(self._sending.acknowledged(packet_id) is not None for packet_id in held)
        self._write()

    def lose(self, reason: str, *, with_will: bool = True, for_good: bool = False) -> None:
        """The connection breaks, or cannot be made. `for_good`: a second instance took over."""
        self.close(with_will=with_will)
        self.counts.dropped_out += self._sending.connection_lost()
        if for_good:
            self._broker.detach(self, with_will=False)
            self._end()
        if for_good or reason != self._announced:
            self._announced = reason
            self._deliver(Disconnected(reason, fatal=for_good, taken_over=for_good))

    def _subscribe(self, connection: int) -> None:
        if (session := self._session) is None or connection != self._connection:
            return
        wanted = [Subscription(one.below(self._prefix), one.qos) for one in self.identity.subscriptions]
        session.subscriptions = (*(old for old in session.subscriptions if old not in wanted), *wanted)
        for subscription in wanted:
            for frame in self._broker.retained.values():
                session.offer(frame, subscription, retained=True)

    def _begin(self, connection: int, *, session_present: bool) -> None:
        if self._session is None or connection != self._connection:
            return
        self._granted, self._announced = True, None
        self.counts.dropped_out += len(self._sending.connected(WINDOW, self._broker.packet_max))
        self.counts.connections += 1
        self._deliver(Connected(connection, session_present))
        self._write()

    def _write(self) -> None:
        while self._granted and (taken := self._sending.take()):
            frame, packet_id = taken
            self._broker.accept(frame)
            if frame.qos and self.held_acks is not None:
                self.held_acks.append(packet_id)
            else:
                self._sending.acknowledged(packet_id)
                self.counts.published += 1
        for packet_id in self._sending.take_acks():
            if self._session is not None:
                self._broker.acknowledge(self.identity.client_id, packet_id)

    def _send(self, frame: Frame | None) -> None:
        if frame is not None:
            self._broker.accept(self._prefix.add_to(frame))

    def _ack(self, packet_id: int) -> None:
        if self._session is not None:
            self._sending.put_ack(packet_id)
            self._write()

    def close(self, *, with_will: bool) -> None:
        """End the present connection, if there is one."""
        if self._session is None:
            return
        self._session.interrupt()
        self._session, self._granted, self.held_acks = None, False, None
        if not self.identity.persistent:
            del self._broker.sessions[self.identity.client_id]
        if with_will:
            self._send(self.identity.will)

    def _end(self) -> None:
        self._ended = True
        self.counts.dropped_out += self._sending.clear()
