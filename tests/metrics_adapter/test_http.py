"""A request is one GET, bounded in time and size, whatever the server does."""

import itertools
import socket
import time

import pytest

from components.metrics_adapter.http import ANSWER_MAX, get
from components.metrics_adapter.source import NoAnswerError, SourceError
from tests.metrics_adapter.endpoint import ok, serving

CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"


@pytest.mark.parametrize("answer", [ok(b"hi"), b"HTTP/1.0 200 OK\r\n\r\nhi", CHUNKED + b"2\r\nhi\r\n0\r\n\r\n"])
def test_an_answer_is_read_whole_and_past_any_proxy(answer, monkeypatch):
    with serving(answer) as (url, requests), serving(ok(b"proxy")) as (proxy, _):
        monkeypatch.setenv("http_proxy", proxy)
        assert get(f"{url}/a?b=c", 30)[:2] == (200, b"hi")
    assert requests == ["GET /a?b=c HTTP/1.1"]


def test_the_time_includes_the_body():
    def late():
        yield ok(b"hi")[:-1]
        time.sleep(0.1)
        yield b"i"

    with serving(late) as (url, _):
        assert get(url, 30).took_s >= 0.1


def test_an_unknown_compression_is_named():
    with (
        serving(b"HTTP/1.0 200 OK\r\nContent-Encoding: zstd\r\n\r\nx") as (url, _),
        pytest.raises(SourceError, match="compressed with zstd"),
    ):
        get(url, 30).content()


def test_a_redirect_is_not_followed():
    with serving(b"HTTP/1.1 302 Found\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n") as (url, requests):
        assert get(url, 30).status == 302
    assert len(requests) == 1


@pytest.mark.parametrize("head", [b"HTTP/1.1 200 OK\r\nX: ", b"HTTP/1.1 200 OK\r\n\r\n"])
def test_an_answer_that_trickles_ends_at_the_deadline(head):
    def trickle():
        for piece in itertools.chain([head], itertools.repeat(b"x")):
            yield piece
            time.sleep(0.02)

    with serving(trickle) as (url, _), pytest.raises(NoAnswerError):
        get(url, 0.2)


@pytest.mark.parametrize(
    "head", [b"HTTP/1.1 200 OK\r\n\r\n", CHUNKED + b"ffffffff\r\n", ok(b"x" * (ANSWER_MAX + 1))[:100]]
)
def test_a_larger_answer_than_the_limit_is_refused(head):
    def endless():
        return itertools.chain([head], itertools.repeat(b"x" * 65_536))

    with serving(endless) as (url, _), pytest.raises(SourceError, match="limit of 2 MiB"):
        get(url, 30)


@pytest.mark.parametrize("answer", [b"SSH-2.0\r\n", ok(b"depth 1234")[:-2], b""])
def test_a_cut_or_foreign_answer_is_an_error(answer):
    with serving(answer) as (url, _), pytest.raises(SourceError):
        get(url, 30)


def test_a_refused_connection_is_no_time_out():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(SourceError, match="refused") as error:
            get(f"http://127.0.0.1:{closed.getsockname()[1]}/", 30)
    assert not isinstance(error.value, NoAnswerError)
