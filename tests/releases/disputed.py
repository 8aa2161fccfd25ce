"""Every setup of sources that some release read wrongly, or that a change nearly broke, with its right result.

Add a row before you change how a source is chosen or read. Never change the result of a row.
"""

from typing import NamedTuple

from tests.releases.reading import PROBED_MS


class Case(NamedTuple):
    given: dict
    right: dict
    faulty: bool | None
    wrong_in: list

    def is_right(self, read):
        if read is None or self.faulty not in (None, read["faulty"]):
            return False
        values = read["values"]
        return all(values.get(name) == [value] for name, value in self.right.items()) if self.right else not values


def histogram(name, took, labels='code="200"'):
    """Ten requests a second, in a bucket so narrow that each release's quantile is `took`."""
    buckets = {took * (1 - 1e-6): 0, took: 10, "+Inf": 10}
    lines = [f'{name}_bucket{{{labels},le="{bound}"}} {count}/s' for bound, count in buckets.items()]
    lines += [f"{name}_sum{{{labels}}} {10 * took}/s", f"{name}_count{{{labels}}} 10/s"]
    return f"# TYPE {name} histogram\n" + "\n".join(lines) + "\n"


def source(*keys, at='prometheus = "http://127.0.0.1:PORT/metrics"'):
    return "\n".join(("[[source]]", 'workload = "nav"', at, *keys, ""))


def case(wrong_in, labels, offered, file="", *, faulty=None, seconds=3, server=None, **right):
    """`right` has the values of the last three seconds. No values: nothing is published.

    `wrong_in` names the releases that gave another result. `faulty` says whether a source reports an error.
    """
    given = {"labels": labels, "file": file, "offered": offered, "seconds": seconds, "server": server}
    return Case(given, right, faulty, wrong_in.split())


def page(status=200, after_s=0.0, head="Content-Length: 0", *more):
    """The parts of an answer, each with the seconds since the one before."""
    return [(after_s, f"HTTP/1.1 {status} X\r\n{head}\r\n\r\n"), *more]


def redirect(wrong_in, latency_ms, *answers, to="/next", seconds=3):
    """The probed path redirects in 10 ms. Its target gives these answers in turn, and the last one for ever."""
    pages = {"/health": [page(302, 0.01, f"Location: {to}\r\nContent-Length: 0")], "/next": answers}
    return case(
        wrong_in, WATCHED, "", server={"pages": pages}, seconds=seconds, faulty=False, latency_ms=latency_ms
    )


def chunks(wrong_in, body):
    pages = {"/metrics": [page(200, 0, CHUNKED, (0, body))]}
    return case(wrong_in, f"{SCRAPED} metric=a_ms", "", server={"pages": pages}, faulty=False, latency_ms=4)


def in_turn(wrong_in, labels, texts, **right):
    """Each scrape finds the next of these texts."""
    answers = [page(200, 0, f"Content-Length: {len(text)}", (0, text)) for text in texts]
    server = {"pages": {"/metrics": answers}}
    return case(wrong_in, labels, "", server=server, seconds=len(answers), faulty=False, **right)


def scraped(wrong_in, *counts, **right):
    """The scrapes of a summary find so many requests of 900 ms."""
    texts = (f"# TYPE a_ms summary\na_ms_sum {900 * count}\na_ms_count {count}\n" for count in counts)
    return in_turn(wrong_in, f"{SCRAPED} metric=a_ms", texts, **right)


def counted(wrong_in, ages_s, fps_each, **right):
    """Each scrape finds a frame counter that has counted for so many seconds."""
    texts = (f"# TYPE frames_total counter\nframes_total {int(fps_each * (age_s + 0.5))}\n" for age_s in ages_s)
    return in_turn(wrong_in, f"{FRAMES} metric=frames_total", texts, **right)


def beside_probe(wrong_in, name, value, latency_ms):
    """A duration that is far above the threshold, beside a probe of 10 ms."""
    return case(
        wrong_in, WATCHED, f"{name} {value}\n", source(f'metric = "{name}"'), seconds=8, latency_ms=latency_ms
    )


def excluding(wrong_in, value, routes, **right):
    offered = "".join(histogram("a_seconds", took, f'route="{route}"') for route, took in routes.items())
    return case(
        wrong_in, LATE, offered, source('metric = "a_seconds"', f"exclude = {{ route = {value} }}"), **right
    )


CHUNKED = "Transfer-Encoding: chunked"
WATCHED = "latency-ms=300 probe=:PORT/health"
LATE = "latency-ms=60000"
SCRAPED, PROBED = f"{LATE} prometheus=:PORT", f"{LATE} probe=:PORT/health"
COUNTED, FRAMES = "throughput-min=1 prometheus=:PORT", "fps-min=1 prometheus=:PORT"
KNOWN, OWN = histogram("http_request_duration_seconds", 0.007), histogram("render_seconds", 0.005)
GC, GC_SOURCE, RENDER_SOURCE = (
    "gc_pause_ms 3\n",
    source('metric = "gc_pause_ms"'),
    source('metric = "render_seconds"'),
)
PROBE_SOURCE = source(at='probe = "http://127.0.0.1:PORT/health"')
TOPIC_SOURCE = source('path = "wait_ms"', at='topic = "nav/stats"')
ROUTES = histogram("a_seconds", 0.005, 'uri="/a"') + histogram("a_seconds", 0.009, 'uri="/**"')
PARKING = '[[monitoring.thresholds]]\nworkload = "nav"\nmode = "parking"\nabove = { lag_us = 5 }\n'

CASES = {
    "a well-known histogram": case("", SCRAPED, KNOWN + OWN, latency_ms=7),
    "a lone histogram": case("0.3.0", SCRAPED, histogram("request_latency_seconds", 0.005), latency_ms=5),
    "a prefix": case("0.3.0", SCRAPED, OWN + histogram("nav_http_request_duration_seconds", 0.007), latency_ms=7),
    "a lone gauge": case("0.3.0", SCRAPED, "frame_latency_ms 4\n", latency_ms=4),
    "a lone histogram in a file": case("0.3.0", LATE, OWN, source(), latency_ms=5),
    "own requests": case("0.3.0", COUNTED, "nav_requests_total 8/s\n", throughput=8),
    "frames": case("0.3.0", FRAMES, "camera_fps 9\nprocess_fps 2\n", fps=9),
    "a gauge without a unit": case(
        "0.3.0", f"{SCRAPED} metric=render_latency", "render_latency 4\n", latency_ms=4
    ),
    "a histogram without a unit": case("0.3.0", f"{SCRAPED} metric=took", histogram("took", 4), latency_ms=4),
    "the same in a file": case(
        "0.3.0", LATE, histogram("a", 4), source('metric = "a"', 'as = "latency_ms"'), latency_ms=4
    ),
    "only streams": case(
        "0.3.0",
        SCRAPED,
        histogram("grpc_server_handling_seconds", 0.004, 'grpc_type="server_stream"'),
        latency_ms=4,
    ),
    "a label like our path": case("0.3.0", FRAMES, 'camera_fps{endpoint="metrics"} 9\n', fps=9),
    "a declared unit": case("0.2.0", f"{SCRAPED} metric=a", "# UNIT a s\n" + histogram("a", 0.004), latency_ms=4),
    "Envoy's connections": case("0.2.0", SCRAPED, histogram("envoy_http_downstream_cx_length_ms", 9)),
    "running requests": case("0.2.0", SCRAPED, histogram("http_server_requests_active_seconds", 0.009)),
    "calls to others": case("0.2.0", SCRAPED, histogram("http_client_requests_seconds", 0.009)),
    "pauses beside a probe": case("0.3.0", PROBED, GC, GC_SOURCE, latency_ms=PROBED_MS, gc_pause_ms=3),
    "beside a probe in the file": case(
        "0.3.0", LATE, GC, GC_SOURCE + PROBE_SOURCE, latency_ms=PROBED_MS, gc_pause_ms=3
    ),
    "beside an endpoint's label": case("0.3.0", SCRAPED, GC + KNOWN, GC_SOURCE, latency_ms=7, gc_pause_ms=3),
    "beside seconds": case("0.3.0", LATE, GC + OWN, GC_SOURCE + RENDER_SOURCE, latency_ms=5, gc_pause_ms=3),
    "a topic beside a probe": case(
        "0.3.0", PROBED, '{"wait_ms": 3}', TOPIC_SOURCE, latency_ms=PROBED_MS, wait_ms=3
    ),
    "a declared unit beside a probe": case(
        "0.3.0", PROBED, "# UNIT a ms\na 3\n", source('metric = "a"'), latency_ms=PROBED_MS, a=3
    ),
    "pauses in seconds": case(
        "0.2.0 0.3.0", PROBED, "gc_seconds 0.003\n", source('metric = "gc_seconds"'), latency_ms=PROBED_MS
    ),
    "pauses in a label": case(
        "0.2.0 0.3.0", f"{PROBED} prometheus=:PORT metric=gc_pause_ms", GC, latency_ms=PROBED_MS
    ),
    "a guess beside a probe": case("0.2.0", f"{PROBED} prometheus=:PORT", OWN, latency_ms=PROBED_MS),
    "a file replaces a probe": case(
        "", PROBED, KNOWN, source('metric = "http_request_duration_seconds"'), latency_ms=7
    ),
    "by an own name too": case(
        "", PROBED, "request_seconds 0.004\n", source('metric = "request_seconds"'), latency_ms=4
    ),
    "with as": case("", PROBED, GC, GC_SOURCE + 'as = "latency_ms"', latency_ms=3),
    "a file names a label's metric": case("", SCRAPED, KNOWN + OWN, RENDER_SOURCE, latency_ms=5),
    "a file refines a label": case(
        "0.2.0", f"{SCRAPED} metric=a_ms", "a_ms 2\n", source('metric = "a_ms"', "scale = 2"), latency_ms=4
    ),
    "a lone duration is the latency": case(
        "0.2.0", LATE, "lag_us 4000\n", source('metric = "lag_us"'), latency_ms=4
    ),
    "and keeps its name": case("0.3.0", "", "lag_us 4000\n", source('metric = "lag_us"') + PARKING, lag_us=4000),
    "a route with stars": case(
        "0.2.0", LATE, ROUTES, source('metric = "a_seconds"', 'exclude = { uri = "/**" }'), latency_ms=5
    ),
    "a route with a star and no series yet": excluding(
        "0.2.0 0.4.0", '"/api/*"', {"/api/users": 0.005}, latency_ms=5
    ),
    "a pattern": excluding("0.2.0 0.3.0", '"/poll*"', {"/a": 0.005, "/poll/updates": 25}, latency_ms=5),
    "a pattern for the only series": excluding("0.2.0 0.3.0 0.5.0", '"/poll*"', {"/poll/updates": 25}),
    "patterns for all series": excluding("0.2.0 0.3.0 0.5.0", '["*poll", "/v?"]', {"/a/poll": 25, "/v1": 25}),
    "an uptime beside a probe": beside_probe("0.2.0 0.3.0 0.5.0", "process_uptime_seconds", 900, PROBED_MS),
    "long pauses beside a probe": beside_probe("0.3.0 0.5.0", "gc_pause_ms", 900, PROBED_MS),
    "an unclear duration beside a probe": beside_probe("0.3.0 0.5.0", "backup_duration_ms", 900, PROBED_MS),
    "a frame's age beside a probe": beside_probe("0.3.0 0.5.0", "key_frame_age_ms", 900, PROBED_MS),
    "a time-out beside a probe": beside_probe("0.3.0 0.5.0", "request_timeout_ms", 900, PROBED_MS),
    "calls to others beside a probe": beside_probe("0.3.0 0.5.0", "http_client_request_ms", 900, PROBED_MS),
    "a frame time beside a probe": beside_probe("0.2.0 0.4.0", "frame_time_ms", 900, 900),
    "a render time beside a probe": beside_probe("0.4.0", "render_seconds", 0.9, 900),
    "a percentile beside a probe": beside_probe("0.2.0 0.4.0", "latency_p99_ms", 900, 900),
    "a latency with a suffix beside a probe": beside_probe("0.2.0 0.4.0 0.6.0", "latency_e2e_ms", 900, 900),
    "an unclear duration in a label": case(
        "0.2.0 0.3.0 0.4.0 0.6.0",
        f"{WATCHED} prometheus=:PORT metric=detect_duration_seconds",
        "detect_duration_seconds 5\n",
        seconds=8,
        latency_ms=5000,
    ),
    "an uptime in a label": case(
        "0.2.0 0.3.0 0.4.0 0.5.0",
        f"{WATCHED} prometheus=:PORT metric=process_uptime_seconds",
        "process_uptime_seconds 900\n",
        latency_ms=PROBED_MS,
        process_uptime_seconds=900,
    ),
    "an uptime on a topic": case(
        "0.3.0 0.5.0", WATCHED, '{"uptime_ms": 900}', TOPIC_SOURCE.replace("wait", "uptime"), latency_ms=PROBED_MS
    ),
    "a redirect to a slow page": redirect("0.2.0 0.3.0", 3010, page(200, 3)),
    "a redirect to a stream": redirect("0.4.0", 10, page(200, 0, CHUNKED, (60, "")), seconds=40),
    "a redirect to a large page": redirect("0.4.0", 10, page(200, 0, "Content-Length: 3000000"), seconds=40),
    "a redirect to a login": redirect("0.4.0", 10, page(401, 0.5), seconds=40),
    "a redirect to HTTPS": redirect("0.4.0", 10, to="https://127.0.0.1/"),
    "a redirect to itself": redirect("0.4.0", 10, to="/health"),
    "a target that refuses once": redirect("0.2.0 0.3.0 0.5.0", 3010, page(403), page(200, 3), seconds=20),
    "a target that stalls once": redirect(
        "0.2.0 0.3.0 0.5.0", 3010, page(200, 0, CHUNKED, (6, "0\r\n\r\n")), page(200, 3), seconds=20
    ),
    "early hints": case(
        "0.2.0 0.3.0 0.4.0",
        WATCHED,
        "",
        server={"pages": {"/health": [page(103, 0, "Link: </a>", *page(200, 3))]}},
        latency_ms=3000,
    ),
    "a stalled handshake": case(
        "0.4.0",
        "latency-ms=300",
        "",
        source(at='probe = "https://127.0.0.1:PORT/health"'),
        server={"tls": True, "starved": True},
        latency_ms=5000,
    ),
    "workers with their own counters": scraped("0.2.0 0.3.0 0.4.0 0.5.0 0.6.0 0.7.0 0.8.0", 0, 1, 0, 1, 0, 1),
    "a restart": scraped("", 7, 7, 0, 1, latency_ms=900),
    "two workers that are replaced after 20 s": counted(
        "0.2.0 0.3.0 0.4.0 0.5.0 0.6.0 0.7.0 0.8.0 0.10.0",
        [(second + 10 * int(worker)) % 20 for second, worker in enumerate("0011001100111000100001")],
        15,
    ),
    "a counter that is reset with each clip": counted("0.9.0", [second % 8 for second in range(38)], 30, fps=30),
    "chunk sizes with a bare LF": chunks("0.5.0", "7\na_ms 4\n\r\n0\n\n"),
    "chunk sizes with spaces": chunks("0.5.0", "   7  \r\na_ms 4\n\r\n   0\r\n\r\n"),
}
