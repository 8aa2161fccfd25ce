"""What MonitoringServer shows to Prometheus, in base units: cores, bytes, seconds.

Nodes that went away, containers that do not run and workloads that fell silent are not shown any more.
"""

from collections.abc import Iterator
from itertools import islice
from typing import Final

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

from components.common.metrics import counter, from_zero, gauges
from components.monitoring_server.fleet import Fleet
from components.monitoring_server.workload import Workload
from schemas.enums import EventOutcome, PerfStatus
from schemas.units import BYTES_PER_MIB, MILLICORES_PER_CPU

WORKLOADS_SHOWN_MAX: Final = 5_000
"""A scrape must not hold up the samples; the metrics topics show them all."""
_MS_PER_S: Final = 1000

_GAUGES: Final = {
    "piriscale_usage_cpu_cores": "CPU that the container uses, cores",
    "piriscale_usage_memory_bytes": "Memory that the container uses, bytes",
    "piriscale_app_latency_seconds": "Response time that the application tells, seconds",
    "piriscale_app_throughput": "Work done that the application tells, units of its own per second",
    "piriscale_app_fps": "Frames that the application tells, per second",
    "piriscale_workload_degraded": "1 while the workload is in an episode of degradation, 0 while it is well; "
    "absent: it has no thresholds",
}
_COUNTERS: Final = {
    "piriscale_cpu_throttled_seconds": "Seconds in which the CPU limit held it up",
    "piriscale_memory_limit_hits": "Times that the container came to its memory limit",
    "piriscale_oom_kills": "Processes of the container killed for want of memory",
}
_SIGNS: Final = ("cpu_throttled", "cpu_pressure", "memory_pressure")


class EventCounters:
    """Counters of performance events and their outcomes."""

    def __init__(self) -> None:
        text = "Performance events raised, repeats within an episode included"
        self.raised = counter("piriscale_perf_events", text, "status")
        self.outcomes = counter("piriscale_perf_outcomes", "Performance events whose outcome is known", "outcome")
        text = "Times that a performance event waited for outcomes of earlier ones"
        self.deferred = counter("piriscale_perf_events_deferred", text)


def families(fleet: Fleet, events: EventCounters, unread: int, outstanding: int) -> Iterator[Metric]:
    """All metric families."""
    yield from from_zero(events.raised, zip(PerfStatus))
    yield from from_zero(events.outcomes, zip(EventOutcome))
    yield from events.deferred.collect()
    for name, text, count in (
        ("samples_refused", "Samples of workloads for which there was no room", fleet.refused),
        ("samples_unread", "Messages of applications that measure nothing, or of unknown nodes", unread),
    ):
        yield CounterMetricFamily(f"piriscale_{name}", text, count)
    degraded = sum(workload.episode is not None for workload in fleet)
    for name, text, number in (
        ("perf_events_outstanding", "Performance events whose outcome is not known yet", outstanding),
        ("watched_workloads", "Workloads that were measured lately", fleet.workloads),
        ("degraded_workloads", "Workloads in an episode of degradation", degraded),
    ):
        yield GaugeMetricFamily(f"piriscale_{name}", text, number)
    yield from _nodes(fleet)
    yield from _workloads(fleet)


def _nodes(fleet: Fleet) -> Iterator[Metric]:
    measured = [node.metrics for node in fleet.nodes.values() if node.metrics is not None]
    cpu = (([one.node], one.cpu_usage / 100 * one.cpu_count) for one in measured)
    yield gauges("piriscale_node_cpu_usage_cores", "CPU in use on the node, cores", ["node"], cpu)
    memory = (([one.node], one.used_memory) for one in measured)
    yield gauges("piriscale_node_memory_used_bytes", "Memory in use on the node, bytes", ["node"], memory)


def _workloads(fleet: Fleet) -> Iterator[Metric]:
    labels = ("node", "workload")
    families: dict[str, GaugeMetricFamily | CounterMetricFamily] = {}
    for name, text in _GAUGES.items():
        families[name] = GaugeMetricFamily(name, text, labels=labels)
    for name, text in _COUNTERS.items():
        families[name] = CounterMetricFamily(name, text, labels=labels)
    strain = GaugeMetricFamily(
        "piriscale_strain_ratio",
        "Newest share of CPU periods throttled, of time some waited for CPU, for memory; absent: not known",
        labels=(*labels, "sign"),
    )
    for workload in islice(fleet, WORKLOADS_SHOWN_MAX):
        key = [workload.node, workload.name]
        for name, value in _measures(workload).items():
            families[name].add_metric(key, value)
        for sign in _SIGNS:
            share = getattr(workload.shown_use, f"{sign}_percent", None)
            if share is not None:
                strain.add_metric([*key, sign], share / 100)
    yield from (*families.values(), strain)


def _measures(workload: Workload) -> dict[str, float]:
    """The known values of a workload, by metric family name."""
    found = {f"piriscale_app_{name}": value for name, (value, _) in workload.app.items()}
    if "latency_ms" in workload.app:
        found["piriscale_app_latency_seconds"] = found.pop("piriscale_app_latency_ms") / _MS_PER_S
    if workload.windows and workload.measured:
        found["piriscale_workload_degraded"] = int(workload.episode is not None)
    if (use := workload.shown_use) is not None:
        found |= {
            "piriscale_usage_cpu_cores": use.usage.cpu / MILLICORES_PER_CPU,
            "piriscale_usage_memory_bytes": use.usage.memory * BYTES_PER_MIB,
            "piriscale_cpu_throttled_seconds": workload.throttled_ms / _MS_PER_S,
            "piriscale_memory_limit_hits": workload.limit_hits,
            "piriscale_oom_kills": workload.oom_kills,
        }
    return found
