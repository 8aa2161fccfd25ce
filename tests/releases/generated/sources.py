"""The ways in which piriscale can learn a workload's latency. Each function adds one to a `Workload`."""

from dataclasses import dataclass, field

IDLE = 20
"""The millicores that an idle container needs."""
KNOWN = "http_request_duration_seconds"


@dataclass
class Workload:
    """A container of a setup, with its entries in the configuration file."""

    name: str
    cpu: int
    server: dict
    needs: list = field(default_factory=list)
    """The millicores that it needs in each phase."""
    memory: int = 256
    uses: list = field(default_factory=lambda: [64] * 5)
    """The MiB that it uses in each phase. They grow by `mib_s`, and drop at once."""
    mib_s: float = 0
    heap_percent: int = 0
    """If set, it is a JVM whose heap is this share of the limit at its start. It fails if that is too little."""
    streams_mib_s: float = 0
    """If set, it reads a file in a loop at this pace, and never waits. The file fits into none of its limits."""
    events: dict = field(default_factory=dict)
    """By phase, what is done to it at the beginning: "restart", "re-creation", "stop" or "remove"."""
    pod: dict = field(default_factory=dict)
    """The limits of its pod. A setup has at most one pod."""
    labels: dict = field(default_factory=dict)
    publishes: str = ""
    """What it publishes itself: "samples", or the name of a JSON key on a topic of its own."""
    sources: list = field(default_factory=list)
    policies: list = field(default_factory=list)
    thresholds: list = field(default_factory=list)
    traits: list = field(default_factory=list)
    """What was drawn for it, in words. The allowed differences refer to these."""

    def url(self, path, host="127.0.0.1", scheme="http"):
        return f"{scheme}://{host}:{self.server['port']}{path}"

    def page(self, path, **page):
        self.server.setdefault("pages", {})[path] = page

    def offer(self, name, kind="histogram", *, follows=True, **more):
        self.page("/metrics", body="metrics")
        self.server.setdefault("metrics", []).append({"name": name, "type": kind, "follows": follows, **more})

    def read(self, rng, kind, path, *, in_file=False, **keys):
        """Name a source by labels or in the file, as chance has it."""
        if in_file or rng.random() < 0.4:
            self.sources.append({kind: self.url(path), **keys})
        else:
            self.labels |= {kind: f":{self.server['port']}{path}", **keys}


def own_samples(_rng, one):
    one.publishes = "samples"


def probe(rng, one, *, follows=True, status=200):
    one.page("/health", follows=follows, status=status)
    one.read(rng, "probe", "/health")


def redirect(rng, one, location="/next", **target):
    """The redirect waits behind the real work, as a page does."""
    one.page("/health", status=rng.choice((301, 302, 307)), location=location, follows=True)
    one.page("/next", **target)
    one.read(rng, "probe", "/health")


def quick_redirect(rng, one):
    redirect(rng, one, follows=True)
    one.server["pages"]["/health"]["follows"] = False


def https_probe(_rng, one):
    one.server["tls"] = True
    one.page("/health")
    one.sources.append({"probe": one.url("/health", scheme="https")})


def https_probe_under_load(rng, one):
    """The container is throttled from its start and may not be raised, so the very first handshake stalls."""
    https_probe(rng, one)
    one.labels["cpu-max"] = f"{one.cpu}m"
    one.needs = [round(one.cpu * 1.8)] * 2 + [IDLE]


def endpoint(rng, one, name=KNOWN, *, follows=True):
    one.offer(name, follows=follows)
    one.read(rng, "prometheus", "/metrics")


def named_metric(rng, one):
    name, kind = rng.choice(
        (("frame_time_ms", "gauge"), ("render_seconds", "histogram"), ("lag_seconds", "gauge"))
    )
    one.offer(name, kind)
    one.read(rng, "prometheus", "/metrics", metric=name)


def named_beside_probe(rng, one, status=200):
    """The file names the metric, and a label names the probe."""
    one.offer("frame_time_ms", "gauge")
    one.read(rng, "prometheus", "/metrics", in_file=True, metric="frame_time_ms")
    one.page("/health", status=status)
    one.labels["probe"] = f":{one.server['port']}/health"


def named_and_probe(rng, one):
    """Either may stand in the file or in a label, and either may be the one that shows the load."""
    slow = rng.choice(("probe", "metric"))
    one.traits.append(f"only the {slow} shows the load")
    one.offer("frame_time_ms", "gauge", follows=slow == "metric")
    one.read(rng, "prometheus", "/metrics", metric="frame_time_ms")
    probe(rng, one, follows=slow == "probe")


def named_beside_chosen(rng, one):
    one.offer("frame_time_ms", "gauge")
    one.offer(KNOWN, follows=False)
    one.labels["prometheus"] = f":{one.server['port']}/metrics"
    one.read(rng, "prometheus", "/metrics", in_file=True, metric="frame_time_ms")


def pauses_beside_probe(rng, one):
    one.offer("gc_pause_ms", "gauge", follows=False)
    one.read(rng, "prometheus", "/metrics", metric="gc_pause_ms")
    probe(rng, one)


def probe_and_endpoint(rng, one):
    slow = rng.choice(("probe", "endpoint"))
    one.traits.append(f"only the {slow} shows the load")
    probe(rng, one, follows=slow == "probe")
    endpoint(rng, one, follows=slow == "endpoint")


def exclusion(rng, one, excluded, *, route=None):
    """The route `/api/users` shows the load, and `route` is always fast."""
    one.offer(KNOWN, route="/api/users")
    if route:
        one.offer(KNOWN, route=route, follows=False)
    one.read(rng, "prometheus", "/metrics", in_file=True, metric=KNOWN, exclude={"route": excluded})


def topic(rng, one):
    one.publishes = rng.choice(("latency_ms", "wait_ms"))
    stated = rng.choice(({}, {"as": "latency_ms"}))
    one.sources.append({"topic": f"{one.name}/stats", "path": one.publishes, **stated})


def topic_beside_probe(rng, one):
    topic(rng, one)
    probe(rng, one, follows=False)


def closed_port(_rng, one):
    one.labels["probe"] = f":{one.server['port'] + 1000}/health"


SOURCES = {
    "its own samples": own_samples,
    "a probe": probe,
    "a probe of a missing page": lambda rng, one: probe(rng, one, status=404),
    "a probe of a closed port": closed_port,
    "an HTTPS probe": https_probe,
    "an HTTPS probe whose first handshake stalls": https_probe_under_load,
    "a redirect to a page": redirect,
    "a quick redirect to a slow page": quick_redirect,
    "a redirect to a stream": lambda rng, one: redirect(rng, one, body="stream"),
    "a redirect to a large page": lambda rng, one: redirect(rng, one, body="large"),
    "a redirect to a login": lambda rng, one: redirect(rng, one, status=401),
    "a redirect to HTTPS": lambda rng, one: redirect(rng, one, one.url("/next", scheme="https")),
    "a redirect to localhost": lambda rng, one: redirect(rng, one, one.url("/next", host="localhost")),
    "a redirect to itself": lambda rng, one: redirect(rng, one, "/health"),
    "a well-known histogram": endpoint,
    "a lone histogram": lambda rng, one: endpoint(rng, one, "render_seconds"),
    "a named metric": named_metric,
    "a named metric beside a fast probe": named_beside_probe,
    "a named metric beside a broken probe": lambda rng, one: named_beside_probe(rng, one, status=404),
    "a named metric beside a chosen one": named_beside_chosen,
    "a named metric and a probe": named_and_probe,
    "pauses beside a probe": pauses_beside_probe,
    "a probe and an endpoint": probe_and_endpoint,
    "an excluded route": lambda rng, one: exclusion(rng, one, "/health", route="/health"),
    "an excluded route with a star": lambda rng, one: exclusion(rng, one, "/api/*", route="/api/*"),
    "an excluded route with a star and no series yet": lambda rng, one: exclusion(rng, one, "/api/*"),
    "a topic": topic,
    "a topic beside a fast probe": topic_beside_probe,
}
