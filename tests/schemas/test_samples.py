"""What ECUs really send is read. What cannot be read costs only itself, and is told."""

import json

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from schemas.codec import Malformed, decode
from schemas.samples import SAMPLES_MAX

TOPIC = "metrics/hpc-1/app/nav"
SLOW = b'{"latency_ms":450}'


def read(body):
    return decode(TOPIC, json.dumps(body).encode())


@pytest.mark.parametrize(
    "payload",
    [
        SLOW + b"\0",
        SLOW.ljust(64, b"\0"),
        SLOW.ljust(64, b"\xff"),
        SLOW + b'\0,"fps":3}',
        SLOW + b"\r\n",
        b"\xef\xbb\xbf" + SLOW,
        SLOW.decode().encode("utf-16"),
        b"[" + SLOW + b"]\0",
        b'{"latency_ms":"450","fps":null,"unit":"\xb5s"}',
        msgpack.packb({"latency_ms": 450, "raw": b"\1", "fps": None}) + b"\0\0\0",
        msgpack.packb([{"latency_ms": 450}]),
    ],
)
def test_a_sample_is_read_however_it_is_wrapped(payload):
    sample = decode(TOPIC, payload)
    assert (sample.measures, sample.dropped) == ({"latency_ms": 450}, ())


@pytest.mark.parametrize(
    ("field", "told"),
    [
        ('"fps":NaN', "fps is NaN or infinite"),
        ('"fps":-nan', "fps is NaN or infinite"),
        ('"fps":1e999', "fps is NaN or infinite"),
        ('"fps":' + "9" * 400, "fps is NaN or infinite"),
        ('"fps":-1', "fps is negative"),
        ('"fps":true', "fps is true or false"),
        ('"fps":"30 fps"', "fps is text"),
        ('"values":{"gear":"D"}', "values.gear is text"),
        ('"values":{"\\ud800\\n":[]}', "values.\\ud800\\n is an array"),
        ('"values":[1]', "values is an array"),
        ('"ts":"yesterday"', "ts is no time"),
        ('"id":{}', "id is a map"),
        ('"FPS":30', "FPS is not read: name it fps"),
        ('"queue":3', 'queue is not read: put it into "values"'),
    ],
)
def test_a_field_that_cannot_be_used_costs_only_that_field(field, told):
    sample = decode(TOPIC, b'{"latency_ms":450,%s}' % field.encode())
    assert sample.measures == {"latency_ms": 450}
    (dropped,) = sample.dropped
    assert dropped.startswith(told)


@pytest.mark.parametrize("name", ["ts", "timestamp"])
@pytest.mark.parametrize(
    "stamp",
    [
        *(1798268879.249, 1798268879249, 1798268879249000, 1798268879249000000, "1798268879249"),
        *("2026-12-26T07:07:59.249Z", "2026-12-26 16:07:59.249+09:00", "2026-12-26T07:07:59.249000123"),
    ],
)
def test_a_stamp_is_read_in_any_unit(name, stamp):
    sample = read({"latency_ms": 450, name: stamp, "id": 17})
    assert (sample.sent_s, sample.id, sample.dropped) == (pytest.approx(1798268879.249, abs=0.001), "17", ())


def test_an_array_is_read_in_the_order_of_its_stamps_and_a_bad_entry_costs_only_itself():
    newest = read([{"fps": 3, "ts": 3}, 7, {"fps": 1, "ts": 1}, {"fps": 9, "node": "other"}, {"fps": 2, "ts": 2}])
    assert [sample.fps for sample in newest.samples] == [1, 2, 3]
    assert len(newest.dropped) == 2


def test_of_a_huge_array_the_newest_are_read_and_the_rest_is_told():
    newest = read([{"fps": number} for number in range(SAMPLES_MAX + 5)])
    assert (len(newest.samples), newest.fps, len(newest.dropped)) == (SAMPLES_MAX, SAMPLES_MAX + 4, 1)


@pytest.mark.parametrize(
    "payload",
    [
        *(b"450", b"450.0\0", b" +450\r\n", b"\xef\xbb\xbf450", b"4.5e2", b"0450", b'"450"', b'{"value":450}'),
        *("450\r\n".encode(wide) for wide in ("utf-16", "utf-16-le", "utf-16-be", "utf-32")),
        *(msgpack.packb(450), msgpack.packb(450.0)),
    ],
)
@pytest.mark.parametrize("metric", ["latency_ms", "queue"])
def test_a_bare_number_is_a_sample_of_the_metric_that_its_topic_names(metric, payload):
    assert decode(f"{TOPIC}/{metric}", payload).metrics.measures == {metric: 450}


@pytest.mark.parametrize("padding", [b"\0" * size for size in range(8)] + [b"\0\xff\xff\xff"])
def test_one_digit_is_text_and_not_a_byte_of_messagepack(padding):
    assert decode(f"{TOPIC}/fps", b"5" + padding).value == 5


@pytest.mark.parametrize(
    "payload", [b"D", b"\0", b"4,5", b"450 ms", b"nan", b"-1", b"null", b"{}", b"4\x0050", b"1_0"]
)
def test_what_is_no_number_is_refused_with_a_remedy(payload):
    refused = decode(f"{TOPIC}/fps", payload)
    assert isinstance(refused, Malformed)
    assert ": send " in refused.text


VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**64 - 1) | st.floats() | st.text(st.characters()),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(st.characters()), inner, max_size=3),
    max_leaves=6,
)
FIELDS = st.sampled_from(["fps", "values", "ts", "time", "id", "source", "wire", "process_name", "cpu_loads", "x"])


@given(st.dictionaries(FIELDS, VALUES))
def test_no_other_field_costs_a_good_latency(others):
    body = {**others, "latency_ms": 450}
    for payload in (json.dumps(body).encode(), msgpack.packb(body, unicode_errors="surrogatepass")):
        sample = decode(TOPIC, payload)
        assert sample.latency_ms == 450
        assert all(text.isprintable() for text in sample.dropped)
