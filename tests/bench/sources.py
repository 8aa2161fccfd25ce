"""What 100 Prometheus endpoints cost metrics_adapter: 50 kB each, once a second, a histogram's quantile of each.

The baseline fetches the same answer with urllib, and parses all of it with prometheus_client.
"""

import itertools
import time
import urllib.request

from prometheus_client import CollectorRegistry, Gauge, Histogram, generate_latest
from prometheus_client.parser import text_string_to_metric_families

from tests.bench.baselines import cpu_seconds, resident_mib
from tests.bench.plant import plant
from tests.bench.report import Report
from tests.bench.scale import Progress, Scale
from tests.metrics_adapter.endpoint import ok, serving
from tests.system.foreign import ForeignClient

NODE = "hpc-1"
METRIC = "http_request_duration_seconds"
ANSWER_BYTES = 50_000
ROUTES = 4
BASELINE_SCRAPES = 20


def page() -> bytes:
    """A page of prometheus_client, with a placeholder for each count of the histogram."""
    registry = CollectorRegistry()
    gauge = Gauge("pool_connections", "Open connections", ["pool", "state"], registry=registry)
    histogram = Histogram(METRIC, "Time to answer", ["method", "route"], registry=registry)
    for route in range(ROUTES):
        histogram.labels("GET", f"/api/v1/route-{route}").observe(0.02)
    pools = itertools.count()
    while len(text := generate_latest(registry)) < ANSWER_BYTES:
        for pool in itertools.islice(pools, 20):
            gauge.labels(f"pool-{pool}", "idle").set(pool + 2)
    return text.replace(b" 1.0\n", b" COUNT\n")


def run(scale: Scale, progress: Progress) -> Report:
    endpoints, seconds = scale.of(100, short=10), scale.of(15, short=2)
    template, counts = page(), itertools.count(1)
    with serving(lambda: [ok(template.replace(b"COUNT", b"%d" % next(counts)))]) as (url, _):
        sources = [
            {"workload": f"app-{number}", "node": NODE, "prometheus": f"{url}/{number}", "metric": METRIC}
            for number in range(endpoints)
        ]
        topics = [f"metrics/{NODE}/app/{source['workload']}" for source in sources]
        with (
            plant(["metrics_adapter"], {"node_agent": {"node": NODE}, "source": sources}) as running,
            ForeignClient(running.broker.port) as client,
        ):
            for topic in topics:
                client.await_message(topic, timeout_s=60)
            pid = running.processes["metrics_adapter"].pid
            since, began, used = client.mark(), time.monotonic(), cpu_seconds(pid)
            for _ in progress.each(range(seconds), "scraping"):
                time.sleep(1)
            used, took_s = cpu_seconds(pid) - used, time.monotonic() - began
            samples = sum(len(client.payloads(topic, since)) for topic in topics)
            memory = resident_mib(pid)
        baseline_s = _plain_scrape_s(url)
    report = Report("sources")
    report.add(f"CPU for {endpoints} endpoints", 100 * used / took_s, "% of a core", most=15, absolute=True)
    report.add("CPU for a sample", 1000 * used / max(samples, 1), "ms", baseline=1000 * baseline_s)
    report.add("samples", samples / took_s, "/s", baseline=endpoints, least=0.9)
    report.add("memory", memory, "MiB")
    return report


def _plain_scrape_s(url: str) -> float:
    began = time.thread_time()
    for _ in range(BASELINE_SCRAPES):
        with urllib.request.urlopen(url, timeout=30) as answer:  # noqa: S310
            list(text_string_to_metric_families(answer.read().decode()))
    return (time.thread_time() - began) / BASELINE_SCRAPES
