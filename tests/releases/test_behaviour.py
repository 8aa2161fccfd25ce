"""The same labels, files and endpoints under each release and under this code: what was read rightly still is."""

from itertools import combinations

import pytest

from tests.pullpiri.garage import NAVIGATION
from tests.releases.release import OURS
from tests.releases.test_configuration import LABELS, LABELS_OF_THIRD, differences

pytestmark = pytest.mark.slow


def histogram(name, took, labels='code="200"'):
    """Ten requests a second, in a bucket so narrow that each release's quantile is `took`."""
    buckets = {took * (1 - 1e-6): 0, took: 10, "+Inf": 10}
    lines = [f'{name}_bucket{{{labels},le="{bound}"}} {count}/s' for bound, count in buckets.items()]
    lines += [f"{name}_sum{{{labels}}} {10 * took}/s", f"{name}_count{{{labels}}} 10/s"]
    return f"# TYPE {name} histogram\n" + "\n".join(lines) + "\n"


def source(*keys, at='prometheus = "http://127.0.0.1:PORT/metrics"'):
    return "\n".join(("[[source]]", 'workload = "nav"', at, *keys, ""))


def case(right_in, labels, offered, file="", **right):
    """`right_in` has the releases before 0.4.0 that gave the values `right`. No values: nothing is published."""
    return right_in, {"labels": labels, "file": file, "offered": offered}, {key: [right[key]] for key in right}


OLD, NEW, BOTH, NEITHER = ["0.2.0"], ["0.3.0"], ["0.2.0", "0.3.0"], []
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
    "a well-known histogram": case(BOTH, SCRAPED, KNOWN + OWN, latency_ms=7),
    "a lone histogram": case(OLD, SCRAPED, histogram("request_latency_seconds", 0.005), latency_ms=5),
    "a prefix": case(OLD, SCRAPED, OWN + histogram("nav_http_request_duration_seconds", 0.007), latency_ms=7),
    "a lone gauge": case(OLD, SCRAPED, "frame_latency_ms 4\n", latency_ms=4),
    "a lone histogram in a file": case(OLD, LATE, OWN, source(), latency_ms=5),
    "own requests": case(OLD, COUNTED, "nav_requests_total 8/s\n", throughput=8),
    "frames": case(OLD, FRAMES, "camera_fps 9\nprocess_fps 2\n", fps=9),
    "a gauge without a unit": case(OLD, f"{SCRAPED} metric=render_latency", "render_latency 4\n", latency_ms=4),
    "a histogram without a unit": case(OLD, f"{SCRAPED} metric=took", histogram("took", 4), latency_ms=4),
    "the same in a file": case(
        OLD, LATE, histogram("a", 4), source('metric = "a"', 'as = "latency_ms"'), latency_ms=4
    ),
    "only streams": case(
        OLD, SCRAPED, histogram("grpc_server_handling_seconds", 0.004, 'grpc_type="server_stream"'), latency_ms=4
    ),
    "a label like our path": case(OLD, FRAMES, 'camera_fps{endpoint="metrics"} 9\n', fps=9),
    "a declared unit": case(NEW, f"{SCRAPED} metric=a", "# UNIT a s\n" + histogram("a", 0.004), latency_ms=4),
    "Envoy's connections": case(NEW, SCRAPED, histogram("envoy_http_downstream_cx_length_ms", 9)),
    "running requests": case(NEW, SCRAPED, histogram("http_server_requests_active_seconds", 0.009)),
    "calls to others": case(NEW, SCRAPED, histogram("http_client_requests_seconds", 0.009)),
    "pauses beside a probe": case(OLD, PROBED, GC, GC_SOURCE, latency_ms="probed", gc_pause_ms=3),
    "beside a probe in the file": case(
        OLD, LATE, GC, GC_SOURCE + PROBE_SOURCE, latency_ms="probed", gc_pause_ms=3
    ),
    "beside an endpoint's label": case(OLD, SCRAPED, GC + KNOWN, GC_SOURCE, latency_ms=7, gc_pause_ms=3),
    "beside seconds": case(OLD, LATE, GC + OWN, GC_SOURCE + RENDER_SOURCE, latency_ms=5, gc_pause_ms=3),
    "a topic beside a probe": case(OLD, PROBED, '{"wait_ms": 3}', TOPIC_SOURCE, latency_ms="probed", wait_ms=3),
    "a declared unit beside a probe": case(
        OLD, PROBED, "# UNIT a ms\na 3\n", source('metric = "a"'), latency_ms="probed", a=3
    ),
    "pauses in seconds": case(
        NEITHER, PROBED, "gc_seconds 0.003\n", source('metric = "gc_seconds"'), latency_ms="probed"
    ),
    "pauses in a label": case(NEITHER, f"{PROBED} prometheus=:PORT metric=gc_pause_ms", GC, latency_ms="probed"),
    "a guess beside a probe": case(NEW, f"{PROBED} prometheus=:PORT", OWN, latency_ms="probed"),
    "a file replaces a probe": case(
        BOTH, PROBED, KNOWN, source('metric = "http_request_duration_seconds"'), latency_ms=7
    ),
    "by an own name too": case(
        BOTH, PROBED, "request_seconds 0.004\n", source('metric = "request_seconds"'), latency_ms=4
    ),
    "with as": case(BOTH, PROBED, GC, GC_SOURCE + 'as = "latency_ms"', latency_ms=3),
    "a file names a label's metric": case(BOTH, SCRAPED, KNOWN + OWN, RENDER_SOURCE, latency_ms=5),
    "a file refines a label": case(
        NEW, f"{SCRAPED} metric=a_ms", "a_ms 2\n", source('metric = "a_ms"', "scale = 2"), latency_ms=4
    ),
    "a lone duration is the latency": case(NEW, LATE, "lag_us 4000\n", source('metric = "lag_us"'), latency_ms=4),
    "and keeps its name": case(OLD, "", "lag_us 4000\n", source('metric = "lag_us"') + PARKING, lag_us=4000),
    "a route with stars": case(
        NEW, LATE, ROUTES, source('metric = "a_seconds"', 'exclude = { uri = "/**" }'), latency_ms=5
    ),
}
OFFERED = [
    KNOWN,
    OWN,
    histogram("nav_request_ms", 2),
    histogram("nav_server_rpc_us", 3000),
    histogram("lock_ns", 1e6),
    histogram("http_server_duration", 8),
    histogram("grpc_server_handling_seconds", 0.006),
    histogram("flask_http_request_duration_seconds", 0.009),
    "frame_latency_ms 4\n",
    "nav_requests_total 8/s\n",
]


@pytest.fixture(scope="module")
def releases(third, fourth, fifth, sixth):
    """Those that have sources."""
    return {"0.2.0": third, "0.3.0": fourth, "0.4.0": fifth, "0.5.0": sixth, "ours": OURS}


def test_what_a_release_read_rightly_is_still_read(releases):
    given = {name: inputs for name, (_, inputs, _) in CASES.items()}
    read = {version: release.probe("readings", given) for version, release in releases.items()}
    faults = []
    for name, (right_in, _, right) in CASES.items():
        for version in releases:
            got = read[version][name]
            is_right = right.items() <= (got or {}).items() if right else got == {}
            if is_right != (version in (*right_in, "0.4.0", "0.5.0", "ours")):
                faults.append(f"{name}: {version} gives {got}; right is {right}")
    assert not faults, "\n".join(faults)


def test_files_labels_and_models_add_up_to_the_same_rules(releases, tmp_path):
    (tmp_path / "model.yaml").write_text(NAVIGATION)
    policy = '[[policy]]\nworkload = "nav*"\nobserve = false\npriority = 50\nmax = { cpu = "3" }\n'
    threshold = '[[monitoring.thresholds]]\nworkload = "*"\nlatency_ms = 90\n'
    models = f'[pullpiri]\nmodels = ["{tmp_path}"]\nmax_factor = 4\n'
    for number, text in enumerate(("", policy, threshold, models, policy + threshold + models)):
        (tmp_path / f"{number}.toml").write_text(text)
    every = {f"piriscale.{name}": value for name, value in (LABELS | LABELS_OF_THIRD).items()}
    given = [list(map(str, tmp_path.glob("*.toml"))), [every, *({name: every[name]} for name in every)]]
    *released, ours = (release.probe("rules", given) for release in releases.values())
    assert {one.get("priority") for one in ours if one} == {None, 50, 80}
    assert [differences(theirs, ours) for theirs in released] == [[]] * len(released)


def test_among_any_two_metrics_a_label_reads_what_the_newest_release_that_chose_one_read(releases):
    given = {
        f"{labels}\n{one}{other}": {"labels": labels, "file": "", "offered": one + other}
        for labels in (SCRAPED, COUNTED)
        for one, other in combinations(OFFERED, 2)
    }
    old, new, newest, ours = (
        releases[one].probe("readings", given) for one in ("0.2.0", "0.3.0", "0.5.0", "ours")
    )
    assert sum(bool(old[name]) and not new[name] for name in given) > 20
    assert ours == {name: newest[name] or new[name] or old[name] for name in given}
