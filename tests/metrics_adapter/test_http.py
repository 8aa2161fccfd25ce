"""A request is one GET, bounded in time and size, whatever the server does."""

import itertools
import re
import socket
import subprocess
import sys
import time

import pytest

from components.metrics_adapter.http import get
from components.metrics_adapter.source import ANSWER_MAX, NoAnswerError, SourceError
from tests.metrics_adapter.endpoint import ok, serving

CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"


@pytest.mark.parametrize("answer", [ok(b"hi"), b"HTTP/1.0 200 OK\r\n\r\nhi", CHUNKED + b"2\r\nhi\r\n0\r\n\r\n"])
def test_an_answer_is_read_whole_and_past_any_proxy(answer, monkeypatch):
    with serving(answer) as (url, requests), serving(ok(b"proxy")) as (proxy, _):
        monkeypatch.setenv("http_proxy", proxy)
        assert get(f"{url}/a?b=c", 30)[:2] == (200, b"hi")
    assert requests == ["GET /a?b=c HTTP/1.1"]


@pytest.mark.parametrize(
    ("answer", "body"),
    [
        (b"HTTP/1.1 200 OK\n\nhi", b"hi"),
        (b"HTTP/1.1 200 OK\n", b""),
        (b"HTTP/1.1  200\r\nMy Header : 1\r\nno header\r\nContent-Length: 2\r\n\r\nhi!", b"hi"),
        (b"HTTP/1.1 200 OK\r\nContent-Length: many\r\nTransfer-Encoding: identity\r\n\r\nhi", b"hi"),
        (b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nno header\r\n\r\nhi", b"hi"),
        (CHUNKED + b"2\r\nhi\r\n0\r\n", b"hi"),
        (CHUNKED + b"1\nh\n  1 ;a=b\r\ni\r\n 0\nTrailer: x\n\n", b"hi"),
        (b"HTTP/1.1 200 OK\nno header\nTransfer-Encoding: chunked\n\n2\nhi\r\n0\n\n", b"hi"),
    ],
)
def test_the_sloppy_answer_of_a_hand_written_server_is_read(answer, body):
    with serving(answer) as (url, _):
        assert get(url, 30)[:2] == (200, body)


def test_chunks_are_read_wherever_the_bytes_are_split():
    answer = CHUNKED + b" 3\n1\r\n\r\nA;x\r\n0\r\n\r\n56789\r\n0\r\nTrailer: x\r\n\r\n"

    def byte_by_byte():
        for byte in answer:
            yield bytes([byte])
            time.sleep(0.001)

    with serving(byte_by_byte) as (url, _):
        assert get(url, 30).body == b"1\r\n0\r\n\r\n56789"


def test_the_limit_of_chunks_counts_chunks_and_not_reads():
    def answer(chunks):
        return CHUNKED + (b"1e\r\n" + b"x" * 30 + b"\r\n") * chunks + b"0\r\n\r\n"

    with serving(answer(65_536)) as (url, _):
        assert len(get(url, 60).body) == 30 * 65_536
    with serving(answer(65_537)) as (url, _), pytest.raises(SourceError, match="more than 65536 chunks"):
        get(url, 60)


def test_a_sloppy_head_is_not_logged_because_the_url_may_hold_a_token(caplog):
    head = b"HTTP/1.1 200 OK\r\nno header\r\nContent-Length: 9\r\n" + b"X: y\r\n" * 200
    with serving(head + b"Transfer-Encoding: Chunked \r\n\r\n2\r\nhi\r\n0\r\n\r\n") as (url, _):
        assert get(f"{url}/?token=secret", 30).body == b"hi"
    assert caplog.text == ""


@pytest.mark.parametrize(
    "body", [b"1\r\nhi\r\n0\r\n\r\n", b"1 1\r\nh\r\n0\r\n\r\n", b"\r\n0\r\n\r\n", b"5\r\n\r\n0\r\n"]
)
def test_a_chunk_that_does_not_fit_its_size_is_an_error(body):
    with serving(CHUNKED + body) as (url, _), pytest.raises(SourceError, match="damaged"):
        get(url, 30)


def test_interim_answers_are_skipped_and_the_wait_for_the_final_one_counts():
    def hinting():
        yield b"HTTP/1.1 103 Early Hints\r\nLink: </a.css>\r\n\r\nHTTP/1.1 102 Processing\r\n\r\n"
        time.sleep(0.1)
        yield ok(b"hi")

    with serving(hinting) as (url, _):
        answer = get(url, 30)
    assert answer[:2] == (200, b"hi") and answer.took_s >= 0.1


CAPPED = """
import resource, sys
from components.metrics_adapter.http import SourceError, get
mapped = int(open("/proc/self/statm").read().split()[0]) * resource.getpagesize()
resource.setrlimit(resource.RLIMIT_AS, (mapped + 24 * 2**20,) * 2)
resource.setrlimit(resource.RLIMIT_CPU, (10, 10))
for url in sys.argv[1:]:
    try:
        get(url, 60)
    except SourceError as error:
        print(error)
"""
BY_VERSION = "damaged|limit of 2 MiB"
"""Newer versions of Python refuse some floods before our limit does."""
FLOODS = [
    (CHUNKED + b"-1\r\n", b"x", BY_VERSION),
    (CHUNKED, b"2\r\nxx\r\n", "more than 65536 chunks"),
    (CHUNKED, b"1;" + b"e" * 9000 + b"\r\nx\r\n", "limit of 2 MiB"),
    (CHUNKED, b"1", BY_VERSION),
    (CHUNKED + b"0\r\n", b"Trailer: x\r\n", BY_VERSION),
    (b"HTTP/1.1 200 OK\r\n", b"Header: x\r\n", "damaged"),
    (b"HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n", b"x", "limit of 2 MiB"),
    (b"", b"HTTP/1.1 103 Early Hints\r\n\r\n", "only interim answers"),
]


@pytest.mark.thorough
def test_an_endless_answer_is_refused_within_a_cap_on_memory_and_cpu_time():
    def flood():
        head, piece, _ = FLOODS[len(requests) - 1]
        return itertools.chain([head], itertools.repeat(piece * (65_536 // len(piece))))

    with serving(flood) as (url, requests):
        command = [sys.executable, "-c", CAPPED, *[url] * len(FLOODS)]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    for (*_, cause), said in zip(FLOODS, done.stdout.splitlines(), strict=True):
        assert re.search(cause, said)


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


@pytest.mark.parametrize("answer", [b"SSH-2.0\r\n", ok(b"depth 1234")[:-2], CHUNKED + b"2\r\nhi\r\n", b"HTT", b""])
def test_a_cut_or_foreign_answer_is_an_error(answer):
    with serving(answer) as (url, _), pytest.raises(SourceError):
        get(url, 30)


def test_a_refused_connection_is_no_time_out():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(SourceError, match="refused") as error:
            get(f"http://127.0.0.1:{closed.getsockname()[1]}/", 30)
    assert not isinstance(error.value, NoAnswerError)
