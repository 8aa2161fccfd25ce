"""Probes against real servers: redirects, certificates, gRPC, and ports that speak something else."""

import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import grpc
import pytest
from grpc_health.v1 import health, health_pb2, health_pb2_grpc

from components.common.labels import own_policy
from components.metrics_adapter import _ask
from components.metrics_adapter.redirects import REDIRECTS_MAX
from components.metrics_adapter.source import Answer, NoAnswerError, NoHandshakeError, OtherProtocolError
from tests.metrics_adapter.driver import AdapterDriver, container, values
from tests.metrics_adapter.endpoint import ok, serving
from tests.metrics_adapter.test_https import self_signed


class Real(AdapterDriver):
    _get = staticmethod(_ask)


def labelled(probe):
    read = own_policy({"piriscale.probe": probe}).probe
    return Real(container(address="127.0.0.1", latency_ms=20_000, probe=read))


def status(code, location=""):
    return f"HTTP/1.1 {code} X\r\nLocation: {location}\r\nContent-Length: 0\r\n\r\n".encode()


@pytest.mark.parametrize("location", ["/b ü?c", "b%20ü?c#d", "{url}/b ü?c"])
def test_a_redirect_to_the_same_place_is_followed_and_both_times_count(location):
    def answer():
        time.sleep(0.03)
        yield ok(b"") if requests[1:] else status(302, location.format(url=url))

    with serving(answer) as (url, requests):
        adapter = Real(probe=f"{url}/a")
        assert adapter.poll("")[0]["latency_ms"] >= 60
    assert requests == ["GET /a HTTP/1.1", "GET /b%20%C3%BC?c HTTP/1.1"] and adapter.status.error is None


@pytest.mark.parametrize(
    "location", ["http://app:81/", "//other/", "https://app/", "grpc://app:80", "http://app@other/", "http://[/"]
)
def test_any_other_redirect_is_told_and_timed_but_not_followed(location):
    adapter = AdapterDriver(probe="http://app/")
    assert adapter.poll(Answer(302, b"", 0.002, location=f"{location}?token=secret")) == [{"latency_ms": 2}]
    assert adapter.asked == ["http://app/"]
    assert "never asked" in adapter.status.error and "secret" not in adapter.status.error


def test_a_loop_of_redirects_ends():
    with serving(status(307, "/")) as (url, requests):
        (adapter := Real(probe=url)).poll("")
    assert len(requests) == 1 + REDIRECTS_MAX and "more than 5 redirects" in adapter.status.error


def test_redirects_share_one_time_out():
    adapter = AdapterDriver(probe="http://app/")
    assert adapter.poll(Answer(302, b"", 3, location="/")) == [{"latency_ms": 5000}]
    assert len(adapter.asked) == 2


def test_a_redirect_to_a_login_still_gives_its_time():
    with serving(lambda: [status(401) if requests[1:] else status(302, "/login")]) as (url, requests):
        assert (adapter := Real(probe=url)).poll("")
    assert "/login, which answers 401" in adapter.status.error


@pytest.mark.parametrize("code", [302, 401])
def test_an_accepted_status_is_the_answer(code):
    with serving(status(code, "/b")) as (url, requests):
        assert (adapter := Real(probe=url, accept=[code])).poll("")
    assert len(requests) == 1 and adapter.status.error is None


def test_a_login_names_the_key_that_accepts_it():
    with serving(status(401)) as (url, _):
        assert not (adapter := Real(probe=url)).poll("")
    assert "accept = [401]" in adapter.status.error


def test_a_label_takes_any_certificate_and_a_source_only_when_told(tmp_path):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*self_signed(tmp_path / "own.crt"))
    with serving(ok(b""), context) as (url, _):
        assert labelled(f"https://:{urlsplit(url).port}/health").poll("")
        assert Real(probe=url, verify=False).poll("")
        assert not (strict := Real(probe=url)).poll("")
    assert "verify = false" in strict.status.error


@pytest.fixture(scope="module")
def grpc_port():
    server, servicer = grpc.server(ThreadPoolExecutor(1)), health.HealthServicer()
    servicer.set("nav.Routes", health_pb2.HealthCheckResponse.SERVING)
    servicer.set("nav.Tiles", health_pb2.HealthCheckResponse.NOT_SERVING)
    health_pb2_grpc.add_HealthServicer_to_server(servicer, server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    yield port
    server.stop(0).wait()


@pytest.mark.parametrize(
    ("label", "error"),
    [
        ("grpc://:{}", None),
        ("GRPC://localhost:{}/nav.Routes", None),
        ("grpc://:{}/nav.Tiles", "does not say SERVING"),
        ("grpc://:{}/nav.Nothing", "does not know this service"),
        ("grpc://:{}/grpc.health.v1.Health/Check", "at most a service's name"),
        (":{}/", "does not speak HTTP/1, but perhaps gRPC (grpc://)"),
        ("https://:{}/", "does not speak HTTPS"),
    ],
)
def test_a_grpc_server(grpc_port, label, error):
    adapter = labelled(label.format(grpc_port))
    assert bool(adapter.poll("")) == (error is None)
    assert error in adapter.status.error if error else adapter.status.error is None


def test_a_grpc_probe_tells_a_port_of_http_from_a_closed_one():
    with serving(ok(b"hello")) as (url, _):
        (adapter := labelled(label := f"grpc://:{urlsplit(url).port}")).poll("")
    assert "does not speak gRPC" in adapter.status.error
    (adapter := labelled(label)).poll("")
    assert "connection refused" in adapter.status.error


def test_without_grpcio_the_error_names_the_extra(grpc_port, monkeypatch):
    monkeypatch.setitem(sys.modules, "grpc", None)
    (adapter := labelled(f"grpc://:{grpc_port}")).poll("")
    assert "piriscale[grpc]" in adapter.status.error


@pytest.mark.parametrize("answer", [b"", b"-ERR unknown command\r\n", b"\x20\x02\x00\x01"])
def test_a_port_of_another_protocol_is_asked_seldom(answer):
    with serving(answer) as (url, requests):
        adapter = Real(probe=url)
        assert values(adapter.advance(130, run=True)) == []
    assert len(requests) == 6 and "does not speak HTTP" in adapter.status.error


@pytest.mark.parametrize("first", [OtherProtocolError("no HTTP"), NoHandshakeError("no answer")])
def test_a_slow_port_of_another_protocol_gives_no_sample_until_it_answers(first):
    adapter = AdapterDriver(container(latency_ms=60, probe=":6379"))
    for adapter.answer in (first, NoAnswerError("no answer")):
        assert values(adapter.advance(5) + adapter.run()) == []
    adapter.answer = Answer(200, b"", 0.001)
    assert len(values(adapter.advance(20, run=True))) >= 10


def test_a_server_that_has_answered_is_asked_on_after_it_hung_up():
    adapter = AdapterDriver(probe="http://app/")
    assert adapter.poll("") and not adapter.poll(OtherProtocolError("it hangs up")) and adapter.poll("")
