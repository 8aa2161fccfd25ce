"""The metrics of all components of a process, for Prometheus.

prometheus_client is imported only when it is needed, so an agent that serves no metrics saves its memory.
"""

import contextlib
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from components.common.shell.shell import Shell
from schemas.operations import RejectReason

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry, Metric
    from prometheus_client.registry import Collector

_REJECTED: Final = (*RejectReason, "bad_request", "unsendable")

_TOTALS: Final[dict[str, tuple[str, str, Callable[[Shell], Mapping[str, int]]]]] = {
    "piriscale_messages": (
        "Messages taken from and given to the bus",
        "direction",
        lambda shell: {"in": shell.counters.received, "out": shell.counters.sent},
    ),
    "piriscale_messages_rejected": (
        "Messages that could not be used or sent",
        "reason",
        lambda shell: {reason: shell.counters.rejected[reason] for reason in _REJECTED},
    ),
    "piriscale_messages_dropped": (
        "Messages lost because a bounded queue was full",
        "direction",
        lambda shell: {
            "in": shell.counters.posts_dropped,
            "out": shell.bus.counts.dropped_out + shell.counters.dead_letters_withheld,
        },
    ),
    "piriscale_messages_thinned": (
        "Metrics left out so that other senders get their turn, by the noisiest topics",
        "topic",
        lambda shell: shell.noise.named,
    ),
    "piriscale_broker_reconnects": (
        "Connections to the broker after the first",
        "",
        lambda shell: {"": shell.bus.counts.reconnects},
    ),
    "piriscale_publishes_refused": (
        "Publications that the broker acknowledged with an error",
        "",
        lambda shell: {"": shell.bus.counts.negative_acks},
    ),
}
"""Each counter's text, its label besides the component (if it has one), and its values by that label."""


class ShellCollector:
    """A Prometheus collector over all components of this process."""

    def __init__(self, shells: Iterable[Shell]) -> None:
        self._shells = shells

    def collect(self) -> "Iterator[Metric]":
        """All families, each name once: two components of a process may offer the same family."""
        from components.common.metrics import gauges, totals

        shells = tuple(self._shells)
        for name, (text, label, read) in _TOTALS.items():
            sums: Counter[tuple[str, ...]] = Counter()
            for shell in shells:
                for value, count in read(shell).items():
                    sums[(shell.role, value) if label else (shell.role,)] += count
            yield totals(name, text, ("component", label) if label else ("component",), sums.items())
        roles = {(one.role,): [shell for shell in shells if shell.role == one.role] for one in shells}
        up = ((role, all(shell.up for shell in members)) for role, members in roles.items())
        yield gauges("piriscale_component_up", "1 while the component runs and is connected", ["component"], up)
        healthy = ((role, all(shell.problem is None for shell in members)) for role, members in roles.items())
        text = "1 while nothing is wrong; /healthz describes the problem"
        yield gauges("piriscale_component_healthy", text, ["component"], healthy)
        own: dict[str, Metric] = {}
        for family in (family for shell in shells for family in shell.samples()):
            own.setdefault(family.name, family)
            if own[family.name] is not family:
                own[family.name].samples += family.samples
        yield from own.values()


class CertificateCollector:
    """A Prometheus collector over the certificates with which the components of this process connect."""

    def __init__(self, certificates: Mapping[str, Path]) -> None:
        """`certificates` has the file of each component. The map and the files may change later."""
        self._certificates = certificates

    def collect(self) -> "Iterator[Metric]":
        """One family. A component whose certificate cannot be read has no sample."""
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


def new_registry(shells: Iterable[Shell], *others: "Collector") -> "CollectorRegistry":
    """A separate registry with the metrics of the components, the process, and the `others`."""
    from prometheus_client import CollectorRegistry, ProcessCollector

    registry = CollectorRegistry(auto_describe=False)
    for each in (ShellCollector(shells), *others):
        registry.register(each)
    ProcessCollector(registry=registry)
    return registry
