"""The in-process twin of the client and (from `memory_broker`) of the broker. Same guarantees, but no waiting.

All effects of a call happen before it returns, in a deterministic order. So a simulator can run components on
it, and can delay, drop or reorder the events for their `deliver`.
"""

from broker.bus import BusCounts, Connected, Deliver, Delivery, Disconnected, Identity, Subscription
from broker.frames import TopicPrefix, check_frame
from broker.memory_broker import MemoryBroker
from broker.options import BrokerOptions
from broker.window import WINDOW, SendQueue
from schemas.codec import Frame

__all__ = ["MemoryBroker", "MemoryBus"]


class MemoryBus:
    """A `Bus` on a `MemoryBroker`. `Bus` documents the methods."""

    def __init__(
        self,
        broker: MemoryBroker,
        identity: Identity,
        deliver: Deliver,
        topic_prefix: str = "",
        queue_frames: int = BrokerOptions.queue_frames,
    ) -> None:
        prefix = TopicPrefix(topic_prefix)
        self.counts = BusCounts()
        self.identity = identity
        self.birth = prefix.add_to(identity.birth) if identity.birth else None
        self.will = prefix.add_to(identity.will) if identity.will else None
        self.subscriptions = tuple(Subscription(prefix.add(one.filter), one.qos) for one in identity.subscriptions)
        self.kept_away = False
        self.acks_held = False
        self._prefix = prefix
        self._broker = broker
        self._sending = SendQueue(queue_frames)
        self._deliver = deliver
        self.connection = 0
        self._connected = False
        self._granted = False
        self._ended = False
        self._announced: str | None = None
        self._held: list[int] = []

    @property
    def in_flight(self) -> int:
        """QoS 1 frames that the broker did not acknowledge yet."""
        return self._sending.in_flight

    def start(self) -> None:
        """Connect, or wait for the broker to run."""
        with self._broker.turn():
            self._broker.attach(self)

    def publish(self, frame: Frame) -> bool:
        """Give the frame to the broker, or queue it; see `Bus.publish`."""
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
            if delivery.qos and self._connected and delivery.connection == self.connection:
                self._broker.acknowledge(self.identity.client_id, delivery.packet_id)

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

    def accepted(self) -> None:
        """The broker accepted the connection. `MemoryBroker` calls this method and the public ones below."""
        self._connected = True
        self.connection += 1

    def granted(self, connection: int, *, session_present: bool) -> None:
        """The broker granted all subscriptions of this connection."""
        if not self._connected or connection != self.connection:
            return
        self._granted = True
        self.counts.dropped_out += self._sending.connected(WINDOW, self._broker.packet_max)
        self.counts.connections += 1
        self._announced = None
        self._deliver(Connected(self.connection, session_present))
        self._write()

    def receive(self, frame: Frame, packet_id: int = 0) -> None:
        """Receive a message. A QoS 0 message has no packet id."""
        topic = self._prefix.strip(frame.topic)
        if topic is None:
            self._broker.acknowledge(self.identity.client_id, packet_id)
            return
        delivery = Delivery(topic, frame.payload, frame.retain, frame.qos, self.connection, packet_id)
        self.counts.received += 1
        self._deliver(delivery)

    def release_acks(self) -> None:
        """The broker acknowledges what it held back."""
        self.acks_held = False
        for packet_id in self._held:
            self._acknowledged(packet_id)
        self._held.clear()
        self._write()

    def disconnected(self, reason: str, *, taken_over: bool = False) -> None:
        """The connection is gone, or could not be made."""
        self._connected = self._granted = self.acks_held = False
        self._held.clear()
        self.counts.dropped_out += self._sending.connection_lost()
        if taken_over:
            self._end()
        if taken_over or reason != self._announced:
            self._announced = reason
            self._deliver(Disconnected(reason, taken_over, taken_over))

    def _write(self) -> None:
        while self._granted and (taken := self._sending.take()):
            frame, packet_id = taken
            self._broker.accept(frame)
            if frame.qos == 0:
                self.counts.published += 1
            elif self.acks_held:
                self._held.append(packet_id)
            else:
                self._acknowledged(packet_id)

    def _acknowledged(self, packet_id: int) -> None:
        if self._sending.acknowledged(packet_id) is not None:
            self.counts.published += 1

    def _end(self) -> None:
        self._ended = True
        self.counts.dropped_out += self._sending.clear()
