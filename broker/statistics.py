"""What Mosquitto tells of itself below `$SYS`, for metrics.

A connection of its own: a component's would end where a broker refuses the subscription. That other brokers tell
nothing is no trouble.
"""

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, Self

from broker.access import BROKER_DROPPED, BROKER_FIGURES, BROKER_MEMORY, BROKER_STORED
from broker.bus import BusEvent, Delivery, Disconnected, Identity, Subscription
from broker.client import MqttBus
from broker.options import BrokerOptions

if TYPE_CHECKING:
    from prometheus_client import Metric


class BrokerStatistics:
    """A Prometheus collector that listens to the broker while used as a context manager. It never fails."""

    def __init__(self, options: BrokerOptions, client_id: str) -> None:
        self.figures: dict[str, int] = {}
        """What the broker told on this connection, by topic."""
        wanted = tuple(Subscription(figure, qos=0) for figure in BROKER_FIGURES)
        self._bus = MqttBus(options, Identity(client_id, wanted), self._heed)

    def __enter__(self) -> Self:
        """Connect, and stay connected, in the background."""
        self._bus.start()
        return self

    def __exit__(self, *_: object) -> None:
        """Disconnect."""
        self._bus.stop(drain_s=0)

    def collect(self) -> "Iterator[Metric]":
        """Its families; without a sample where the broker does not tell."""
        from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily

        yield CounterMetricFamily(
            "piriscale_broker_dropped_messages",
            "Messages that the broker took and then dropped, since it was started; Mosquitto alone tells",
            self.figures.get(BROKER_DROPPED),
        )
        yield GaugeMetricFamily(
            "piriscale_broker_memory_bytes",
            "Heap of the broker, bytes; Mosquitto alone tells",
            self.figures.get(BROKER_MEMORY),
        )
        yield GaugeMetricFamily(
            "piriscale_broker_stored_bytes",
            "Bytes of the messages that the broker keeps, retained or waiting; Mosquitto alone tells",
            self.figures.get(BROKER_STORED),
        )

    def _heed(self, event: BusEvent) -> None:
        if isinstance(event, Delivery):
            with contextlib.suppress(ValueError):  # no number
                self.figures[event.topic] = int(event.payload)
        elif isinstance(event, Disconnected):
            self.figures.clear()
