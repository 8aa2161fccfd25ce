"""The recorder when the page is switched off. It also takes over the page's series of what needs attention."""

from collections.abc import Callable, Iterable

from prometheus_client import Metric

from broker.bus import Delivery
from components.common.component import Instant, Output
from components.common.settings import Settings
from components.tools.episodes.recorder import RECORDED, Recorder, store_of
from components.tools.episodes.store import Store
from components.tools.overview.exposition import attention_gauge
from components.tools.overview.overview import RETAINED, Overview
from schemas.codec import decode_once
from schemas.metrics import AppMetrics, AppValue, ContainerMetrics
from schemas.operations import DeadLetter


class StandaloneRecorder(Recorder):
    """Keeps an overview without samples, because nothing that needs attention is computed from them."""

    heard = tuple(dict.fromkeys((*RECORDED, *RETAINED, DeadLetter)))

    def __init__(self, store: Store, keep_s: float, *, signs: bool = False) -> None:
        super().__init__(store, keep_s, signs=signs)
        self._overview = Overview()

    def connected(self, now: Instant) -> list[Output]:
        """After a lost connection, messages may have been missed."""
        self._overview.reconnected(now.epoch_ms)
        return []

    def disconnected(self, now: Instant) -> None:
        """The overview is out of date from now on."""
        super().disconnected(now)
        self._overview.disconnected(now.epoch_ms)

    def samples(self) -> Iterable[Metric]:
        """What needs attention."""
        return [attention_gauge(self._overview, self._now.epoch_ms)]

    def _on_delivery(self, delivery: Delivery, now: Instant) -> list[Output]:
        message = decode_once(delivery.topic, delivery.payload)
        if message is not None and not isinstance(message, AppMetrics | AppValue | ContainerMetrics):
            self._overview.update(message, now.epoch_ms, retained=delivery.retained)
        return super()._on_delivery(delivery, now)


def build(settings: Settings, post: Callable[[object], None]) -> StandaloneRecorder:
    """The recorder as it is configured. Raises StorageError."""
    return StandaloneRecorder(store_of(settings), settings.history.keep, signs=settings.broker.names_identities)
