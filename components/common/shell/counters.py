"""What a shell counts, and how Prometheus reads it."""

import contextlib
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

from schemas.operations import RejectReason

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry, Metric
    from prometheus_client.registry import Collector

REJECTED: Final = (*RejectReason, "bad_request", "unsendable")

_TOTALS: Final = {
    "piriscale_messages": ("Messages taken from and given to the bus", "direction"),
    "piriscale_messages_rejected": ("Messages that could not be used or sent", "reason"),
    "piriscale_messages_dropped": ("Messages lost because a bounded queue was full", "direction"),
    "piriscale_messages_thinned": (
        "Metrics left out so that other senders get their turn, by the noisiest topics",
        "topic",
    ),
    "piriscale_broker_reconnects": ("Connections to the broker after the first", ""),
    "piriscale_publishes_refused": ("Publications that the broker acknowledged with an error", ""),
}
"""Text of each counter, and the name of its label beside the component, if it has one."""


@dataclass
class Counters:
    """Numbers of one component; all only ever grow."""

    received: int = 0
    sent: int = 0
    rejected: Counter[str] = field(default_factory=Counter)
    """By reason: those of dead letters, and `bad_request`, `unsendable`."""
    dead_letters_withheld: int = 0
    """Not published, because there were too many."""


class Counted(Protocol):
    """A component in its shell, as far as its numbers go."""

    @property
    def role(self) -> str:
        """Role of the component."""

    @property
    def up(self) -> bool:
        """Whether the component runs and is connected."""

    @property
    def problem(self) -> str | None:
        """What is wrong, in words; None when all is well."""

    @property
    def totals(self) -> Mapping[str, Mapping[str, int]]:
        """Each counter of `_TOTALS`, by the value of its label."""

    def samples(self) -> "Iterable[Metric]":
        """Its own metric families."""


class ShellCollector:
    """A Prometheus collector over all components of this process."""

    def __init__(self, shells: Iterable[Counted]) -> None:
        self._shells = shells

    def collect(self) -> "Iterator[Metric]":
        """All families, each name once: two components of a process may offer the same family."""
        from components.common import metrics

        shells = tuple(self._shells)
        totals = [(shell.role, shell.totals) for shell in shells]
        for name, (text, label) in _TOTALS.items():
            sums: Counter[tuple[str, ...]] = Counter()
            for role, told in totals:
                for value, count in told[name].items():
                    sums[(role, value) if label else (role,)] += count
            yield metrics.totals(name, text, ("component", label) if label else ("component",), sums.items())
        roles = {(one.role,): [shell for shell in shells if shell.role == one.role] for one in shells}
        up = ((role, all(shell.up for shell in members)) for role, members in roles.items())
        yield metrics.gauges(
            "piriscale_component_up", "1 while the component runs and is connected", ["component"], up
        )
        healthy = ((role, all(shell.problem is None for shell in members)) for role, members in roles.items())
        text = "1 while nothing is wrong; /healthz has the words"
        yield metrics.gauges("piriscale_component_healthy", text, ["component"], healthy)
        own: dict[str, Metric] = {}
        for family in (family for shell in shells for family in shell.samples()):
            own.setdefault(family.name, family)
            if own[family.name] is not family:
                own[family.name].samples += family.samples
        yield from own.values()


class CertificateCollector:
    """A Prometheus collector over the certificates with which the components of this process connect."""

    def __init__(self, certificates: Mapping[str, Path]) -> None:
        """`certificates`: the files by component; it may change, and so may the files."""
        self._certificates = certificates

    def collect(self) -> "Iterator[Metric]":
        """One family; without a sample where there is no certificate that can be read."""
        from prometheus_client.core import GaugeMetricFamily

        from broker.certificates import CertificateError, read_certificate

        family = GaugeMetricFamily(
            "piriscale_certificate_expires_timestamp_seconds",
            "When the certificate with which the component connects expires, in seconds of Unix time",
            labels=("component",),
        )
        for component, file in tuple(self._certificates.items()):
            with contextlib.suppress(CertificateError):
                family.add_metric([component], read_certificate(file).until.timestamp())
        yield family


def new_registry(shells: Iterable[Counted], *others: "Collector") -> "CollectorRegistry":
    """A separate registry with the metrics of the components, the process, and the `others`."""
    from prometheus_client import CollectorRegistry, ProcessCollector

    registry = CollectorRegistry(auto_describe=False)
    for each in (ShellCollector(shells), *others):
        registry.register(each)
    ProcessCollector(registry=registry)
    return registry
