"""A Prometheus endpoint, written by the real prometheus_client, becomes samples."""

import gzip

import pytest
from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, Summary, generate_latest
from prometheus_client.openmetrics.exposition import generate_latest as open_metrics
from pytest import approx  # noqa: PT013

from components.metrics_adapter.source import Answer, SourceError
from tests.metrics_adapter.driver import URL, AdapterDriver, container


@pytest.fixture
def registry():
    return CollectorRegistry()


def text(registry, write=generate_latest):
    return write(registry).decode()


def observe(histogram, seconds, times):
    for _ in range(times):
        histogram.observe(seconds)


@pytest.mark.parametrize("write", [generate_latest, open_metrics])
@pytest.mark.parametrize("metric", ["request_seconds", "request_seconds_bucket"])
def test_a_histogram_gives_the_quantile_of_the_last_interval_in_ms(registry, write, metric):
    histogram = Histogram("request_seconds", "", ["route"], buckets=(0.01, 0.1, 0.5), registry=registry)
    observe(histogram.labels("/a"), 0.001, 10_000)
    histogram.labels("/b")
    adapter = AdapterDriver(prometheus=URL, metric=metric)
    assert adapter.poll(text(registry, write)) == []
    observe(histogram.labels("/a"), 0.05, 90)
    observe(histogram.labels("/b"), 0.3, 10)
    assert adapter.poll(text(registry, write)) == [{"latency_ms": approx(300, rel=1e-4)}]
    assert adapter.poll(text(registry, write)) == [], "no requests is no sample"
    assert adapter.status.error is None


def sample_of(seconds, buckets=(0.1, 0.3, 1.5, 10), **keys):
    registry = CollectorRegistry()
    histogram = Histogram("request_seconds", "", buckets=buckets, registry=registry)
    adapter = AdapterDriver(prometheus=URL, metric="request_seconds", **keys)
    adapter.poll(text(registry))
    for one in seconds:
        histogram.observe(one)
    (sample,) = adapter.poll(text(registry))
    return sample["latency_ms"]


@pytest.mark.parametrize("buckets", [(0.1, 0.3, 1.5, 10), (0, 5, 10)])
@pytest.mark.parametrize("ms", [0, 2, 100, 318, 700, 1400, 70_000])
def test_the_sum_places_a_latency_inside_its_bucket(ms, buckets):
    assert sample_of([ms / 1000] * 10, buckets) == approx(ms)


@pytest.mark.parametrize("ms", [80, 150, 270, 300, 330, 600, 1400, 1600, 3000])
def test_a_latency_that_scatters_across_bounds_is_met_and_its_halving_shows(ms):
    seconds = [ms / 1000 * (0.7 + step * 0.006) for step in range(100)]
    assert sample_of(seconds) == approx(1000 * seconds[94], rel=1 / 3)
    assert sample_of([one / 2 for one in seconds]) < 0.75 * sample_of(seconds)


def test_fast_requests_hide_no_slow_tail_and_one_outlier_is_none():
    assert 300 < sample_of([0.01] * 90 + [0.5] * 10) < sample_of([0.01] * 90 + [1.4] * 10)
    assert sample_of([0.01] * 95 + [60] * 5) <= 100
    assert sample_of([0.01] * 99 + [60], quantile=1) > 10_000


@pytest.mark.parametrize(
    ("total", "expected"), [("m_ms_sum 0", 10), ("m_ms_sum 1e300", 30), ("m_ms_sum 200", 30), ("", 20)]
)
def test_a_wrong_or_missing_sum_leaves_the_sample_in_its_bucket(total, expected):
    adapter = AdapterDriver(prometheus=URL, metric="m_ms", as_="latency_ms")
    adapter.poll("# TYPE m_ms histogram")
    body = f'm_ms_bucket{{le="10"}} 0\nm_ms_bucket{{le="30"}} 4\nm_ms_bucket{{le="+Inf"}} 4\n{total}'
    assert adapter.poll(body) == [{"latency_ms": approx(expected)}]


@pytest.mark.parametrize("bounded", ["", 'rpc_seconds_bucket{{le="0.1"}} {quick}\n'])
def test_a_native_histogram_gives_a_mean_and_says_so(bounded):
    page = bounded + 'rpc_seconds_bucket{{le="+Inf"}} {all}\nrpc_seconds_sum {sum}\nrpc_seconds_count {all}\n'
    adapter = AdapterDriver(prometheus=URL, metric="rpc_seconds")
    adapter.poll(page.format(quick=0, all=0, sum=0))
    (sample,) = adapter.poll(page.format(quick=90, all=100, sum=5.9))
    if bounded:
        assert sample["latency_ms"] > 100 and (adapter.status.statistic, adapter.status.note) == ("p95", None)
    else:
        assert sample["latency_ms"] == approx(59) and adapter.status.statistic == "mean"
        assert "give it classic buckets" in adapter.status.note


@pytest.mark.parametrize(("purpose", "expected"), [("throughput", []), ("fps", [{"fps": 0}])])
def test_a_throughput_of_zero_is_idleness_but_a_frame_rate_of_zero_is_a_stall(purpose, expected):
    adapter = AdapterDriver(prometheus=URL, metric="tokens", as_=purpose)
    assert adapter.poll("tokens 0") == expected and adapter.status.error is None
    assert adapter.poll("tokens 12") == [{purpose: 12}]


def test_the_throughput_of_a_histogram_of_durations_is_the_rate_of_its_requests(registry):
    histogram = Histogram("request_seconds", "", registry=registry)
    adapter = AdapterDriver(prometheus=URL, metric="request_seconds", as_="throughput")
    adapter.poll(text(registry))
    observe(histogram, 0.02, 40)
    assert adapter.poll(text(registry)) == [{"throughput": 40}] and adapter.status.statistic == "rate"


@pytest.mark.parametrize(("others_s", "is_named"), [(0.02, True), (0.5, False)])
def test_long_polls_among_quick_requests_are_named_with_the_way_to_leave_them_out(registry, others_s, is_named):
    histogram = Histogram("http_request_duration_seconds", "", ["code", "route"], registry=registry)
    adapter = AdapterDriver(container(latency_ms=100, prometheus=":9100"))
    adapter.poll(text(registry))
    observe(histogram.labels("204", "/poll"), 30, 10)
    for _ in range(2):  # no poll ends in the second interval
        observe(histogram.labels("200", "/route"), others_s, 50)
        assert adapter.poll(text(registry))
        assert ('[[source]] with exclude = { route = ["/poll"] }' in (adapter.status.note or "")) is is_named


def test_a_gzipped_answer_is_read():
    adapter = AdapterDriver(prometheus=URL, metric="depth")
    assert adapter.poll(Answer(200, gzip.compress(b"depth 7"), 0)) == [{"depth": 7}]


def test_a_summary_gives_its_mean(registry):
    summary = Summary("work_seconds", "", registry=registry)
    adapter = AdapterDriver(prometheus=URL, metric="work_seconds")
    adapter.poll(text(registry))
    observe(summary, 0.25, 4)
    assert adapter.poll(text(registry)) == [{"latency_ms": 250}]


@pytest.mark.parametrize("write", [generate_latest, open_metrics])
@pytest.mark.parametrize("metric", ["frames", "frames_total"])
def test_a_counter_gives_its_rate_and_a_stalled_pipeline_zero(registry, metric, write):
    counter = Counter("frames", "", registry=registry)
    counter.inc(1e6)
    adapter = AdapterDriver(prometheus=URL, metric=metric, as_="fps")
    adapter.poll(text(registry, write))
    counter.inc(25)
    assert adapter.poll(text(registry, write)) == [{"fps": 25}]
    assert adapter.poll(text(registry, write)) == [{"fps": 0}]


def test_a_counter_that_restarts_is_no_spike_and_an_idle_service_no_sample():
    adapter = AdapterDriver(prometheus=URL, metric="requests_total", as_="throughput")
    polls = [adapter.poll(f"requests_total {count}\n") for count in (9000, 9010, 3, 13, 13)]
    assert polls == [[], [{"throughput": 10}], [], [{"throughput": 10}], []]


def test_a_restart_is_seen_even_if_the_sum_of_the_series_grew():
    adapter = AdapterDriver(prometheus=URL, metric="jobs_total")
    adapter.poll('jobs_total{a="1"} 10\njobs_total{a="2"} 5\n')
    assert adapter.poll('jobs_total{a="1"} 1\njobs_total{a="2"} 50\n') == []
    assert (adapter.status.error, adapter.status.note) == (None, "its counters restarted")


def test_a_series_that_comes_or_goes_is_no_spike():
    adapter = AdapterDriver(prometheus=URL, metric="jobs_total")
    adapter.poll('jobs_total{a="1"} 10\njobs_total{a="2"} 500\n')
    assert adapter.poll('jobs_total{a="1"} 12\njobs_total{a="3"} 9000\n') == [{"jobs_total": 2}]


def test_two_counters_give_their_ratio():
    def triton(us, done):
        return (
            f'# TYPE took_us counter\ntook_us{{model="a"}} {us}\ntook_us{{model="b"}} {us * 7}\n'
            f'# TYPE done counter\ndone{{model="a"}} {done}\ndone{{model="b"}} {done * 2}\n'
        )

    keys = {"metric": "took_us", "per": "done", "scale": 0.001, "labels": {"model": "a"}}
    adapter = AdapterDriver(prometheus=URL, as_="latency_ms", **keys)
    adapter.poll(triton(1000, 1))
    assert adapter.poll(triton(81_000, 3)) == [{"latency_ms": 40}]
    assert adapter.poll(triton(81_000, 3)) == []


@pytest.mark.parametrize(("labels", "expected"), [({"camera": 'fr"on}t'}, 30), ({}, 12)])
def test_labels_choose_a_gauge_and_without_them_the_worst_counts(registry, labels, expected):
    gauge = Gauge("process_fps", "", ["camera"], registry=registry)
    for camera, value in (('fr"on}t', 30), ("rear", 12), ("off", float("nan"))):
        gauge.labels(camera).set(value)
    adapter = AdapterDriver(prometheus=URL, metric="process_fps", labels=labels, as_="fps")
    assert adapter.poll(text(registry)) == [{"fps": expected}]


@pytest.mark.parametrize(
    "body", ["\ufeffdepth 7", "depth 7 1798268879000\r\n", 'depth{a="b",} 7.0e0\n', "depth_max 9\n  depth\t7\n"]
)
def test_the_text_format_is_read_as_programs_write_it(body):
    assert AdapterDriver(prometheus=URL, metric="depth").poll(body) == [{"depth": 7}]


@pytest.mark.parametrize(
    "declared", ["# TYPE frames counter", "#\tTYPE\tframes\tcounter", " #  TYPE  frames  counter"]
)
def test_a_counter_is_no_gauge_however_its_type_is_spaced(declared):
    adapter = AdapterDriver(prometheus=URL, metric="frames", as_="fps")
    assert [adapter.poll(f"{declared}\nframes {count}\n") for count in (900, 925)] == [[], [{"fps": 25}]]


@pytest.mark.parametrize(
    "series", ['{"queue.depth",a="x,",b=",y"}', '{a="x,", "queue.depth" ,b=",y"}', '{b=",y",a="x,","queue.depth"}']
)
def test_a_quoted_name_is_found_anywhere_among_the_labels(series):
    adapter = AdapterDriver(prometheus=URL, metric="queue.depth", labels={"a": "x,", "b": ",y"})
    assert adapter.poll(f'{series} 7\n{{"other",a="queue.depth"}} 9\n') == [{"queue.depth": 7}]


def test_a_broken_line_of_another_metric_and_an_exemplar_cost_nothing():
    body = '# HELP depth x\nother{a=b} 1,5\ndepth{a="b"} 7 # {trace_id="c"} 0.5\n'
    assert AdapterDriver(prometheus=URL, metric="depth").poll(body) == [{"depth": 7}]


@pytest.mark.parametrize(
    ("answer", "keys", "said"),
    [
        ("queue_depth 1\n", {"metric": "queue_dept"}, "but queue_depth"),
        ('depth{a="b"} 1\n', {"labels": {"a": "c"}}, "there are a=b"),
        ("<html>\nHello</html>", {}, "no Prometheus metrics"),
        ("depth 1,5\n", {}, "depth 1,5"),
        ("depth{a=b} 1\n", {}, "text format"),
        ("depth -1\n", {"as": "fps"}, "-1 cannot be"),
        (Answer(200, gzip.compress(b"depth 7")[:-9], 0), {}, "damaged gzip"),
        (Answer(200, gzip.compress(bytes(2**22)), 0), {}, "limit of 2 MiB"),
        (Answer(302, b"", 0), {}, "redirects are not followed"),
        (Answer(401, b"depth 1", 0), {}, "HTTP 401"),
        (SourceError("connection refused"), {}, "refused"),
    ],
)
def test_what_gives_no_value_is_shown_with_its_cause(answer, keys, said):
    adapter = AdapterDriver(prometheus=URL, **{"metric": "depth", **keys})
    assert adapter.poll(answer) == []
    assert said in adapter.status.error


def test_two_labels_find_the_duration_of_requests_by_themselves(registry):
    served = Histogram("http_request_duration_seconds", "", buckets=(0.01, 0.1), registry=registry)
    Histogram("db_query_seconds", "", registry=registry)
    Summary("go_gc_duration_seconds", "", registry=registry)
    adapter = AdapterDriver(container(latency_ms=60, prometheus=":9100"))
    adapter.poll(text(registry))
    observe(served, 0.05, 5)
    assert adapter.poll(text(registry)) == [{"latency_ms": approx(50)}]
    assert set(adapter.asked) == {URL}


@pytest.mark.parametrize("name", ["tokens_per_seconds", "llamacpp:predicted_tokens_seconds"])
def test_the_only_threshold_outranks_a_name_that_ends_like_a_duration(name):
    adapter = AdapterDriver(container(prometheus=":9100", throughput_min=10, metric=name))
    assert adapter.poll(f"{name} 12") == [{"throughput": 12}]


def test_a_duration_is_the_latency_if_that_has_a_threshold_too():
    adapter = AdapterDriver(container(prometheus=":9100", throughput_min=10, latency_ms=5, metric="lag_seconds"))
    assert adapter.poll("lag_seconds 12") == [{"latency_ms": 12_000}]


def test_a_choice_between_equals_is_left_to_a_person(registry):
    Histogram("decode_seconds", "", registry=registry)
    Histogram("render_seconds", "", registry=registry)
    adapter = AdapterDriver(container(latency_ms=60, prometheus=":9100/metrics"))
    adapter.poll(text(registry))
    assert "piriscale.metric: decode_seconds, render_seconds" in adapter.status.error


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        ({"fps_min": 20}, {"fps": 24}),
        ({"latency_ms": 5, "metric": "lag_us"}, {"latency_ms": 3}),
        ({"latency_ms": 5, "fps_min": 20, "metric": "camera_fps"}, {"fps": 24}),
    ],
)
def test_the_labels_threshold_says_what_their_metric_is(labels, expected):
    adapter = AdapterDriver(container(prometheus=":9100/metrics", **labels))
    assert adapter.poll("camera_fps 24\nskipped_fps 1\nlag_us 3000\n") == [expected]
