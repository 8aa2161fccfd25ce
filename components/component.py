"""Forwards to `components.common.component`, for programs written against the first release.

There a component showed its optional features by the protocols below. Today `Component` has defaults for them all.
"""

from collections.abc import Iterable
from typing import Protocol, runtime_checkable

from prometheus_client import Metric

from components.common.component import Instant
from schemas.moved import forwarded

__getattr__ = forwarded(__name__)


@runtime_checkable
class Observable(Protocol):
    """A component with metrics of its own."""

    def samples(self) -> Iterable[Metric]:
        """See `Component.samples`."""


@runtime_checkable
class Booted(Protocol):
    """A component that counts its starts."""

    boot_id: int


@runtime_checkable
class Tethered(Protocol):
    """A component that must know when its connection is lost."""

    def disconnected(self, now: Instant) -> None:
        """See `Component.disconnected`."""


@runtime_checkable
class Renewable(Protocol):
    """A component that may ask to be restarted."""

    renewal: str | None


@runtime_checkable
class Parallel(Protocol):
    """A component that says how many calls it needs at a time."""

    calls_at_once: int


@runtime_checkable
class Raw(Protocol):
    """A component that may take deliveries undecoded."""

    raw: bool


@runtime_checkable
class Selective(Protocol):
    """A component that picks its deliveries before they are decoded."""

    def concerns(self, topic: str) -> bool:
        """See `Component.concerns`."""
