"""Input at and past the limits of the reference: it is read or refused under a cap on memory and CPU time."""

import json
import re
import tracemalloc
from contextlib import contextmanager
from pathlib import Path

import msgpack
import pytest

from broker import gateway, senders, thinning
from components.metrics_adapter import payloads, scrape
from components.metrics_adapter.source import SourceError
from components.monitoring_server import fleet
from components.tools.overview.measures import Measures
from schemas import codec, samples
from schemas.codec import Malformed, decode, decode_once
from schemas.topics import lookup
from tests.parsers.cpu_cap import cpu_cap

SAMPLE = "metrics/n/app/nav"
QUARTER_MIB = 17
"""A quarter of what `up` takes at rest."""
REFERENCE = Path(__file__).parents[2] / "components/docs/reference.md"


@contextmanager
def capped(seconds=20):
    """The time is that of a busy machine, with tracing."""
    tracemalloc.start()
    try:
        with cpu_cap(seconds, "reading"):
            yield
        assert tracemalloc.get_traced_memory()[1] < QUARTER_MIB * 2**20
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize(
    ("topic", "payload", "said"),
    [
        (SAMPLE, b" " * (codec.MESSAGE_BYTES_MAX + 1), "at most 131072"),
        (SAMPLE, b"[" * 100_000, "nested too deeply"),
        (SAMPLE, b"\xdd\x7f\xff\xff\xff", "neither JSON nor MessagePack"),
        (SAMPLE, json.dumps({"values": {"x" * 129: 1}}).encode(), "more than 128 characters"),
        (SAMPLE + "x" * 60_000, b"1", "at most 128"),
        ("scaling/action", b'{"a":' * 17 + b"1" + b"}" * 17, "nested deeper than 16"),
    ],
    ids=["size", "depth", "a claimed length", "a name", "a topic", "an action's depth"],
)
def test_a_message_past_a_limit_is_refused_with_its_cause(topic, payload, said):
    with capped():
        refused = decode(topic, payload)
    assert isinstance(refused, Malformed) and said in refused.text


@pytest.mark.parametrize("pack", [msgpack.packb, lambda body: json.dumps(body).encode()])
def test_arrays_are_not_kept_whole_by_the_cache_or_a_viewer(pack):
    measures = Measures()
    with capped():
        for number in range(30):
            array = pack([{"latency_ms": number + each / 1000} for each in range(samples.SAMPLES_MAX)])
            measures.update(message := decode_once(f"{SAMPLE}{number}", array), 0)
    assert len(message.samples) == samples.SAMPLES_MAX
    assert measures.app_values(("n", "nav29"), (), 0) == {"latency_ms": 29.999}
    assert decode_once(f"{SAMPLE}29", array) is message


def test_long_topics_are_not_remembered():
    with capped():
        assert not any(lookup(f"{SAMPLE}{number}" + "x" * 60_000) for number in range(1000))


@pytest.mark.parametrize(
    "text",
    [('{"' + "k" * 128 + '":') * 11 + json.dumps([0] * 80_000) + "}" * 11, "[" + "{}," * 80_000 + "{}]"],
    ids=["long nested keys", "empty records"],
)
def test_a_source_message_that_would_swell_is_refused(text):
    with capped(), pytest.raises(SourceError, match="limit of 8 MiB"):
        payloads.records_in(text.encode(), "t")


def test_a_full_batch_of_telegraf_is_read():
    fields = {f"usage_field_{number}": 1.5 for number in range(12)}
    batch = [{"name": "cpu", "tags": {"cpu": f"cpu{number}"}, "fields": fields} for number in range(800)]
    with capped():
        assert len(payloads.records_in(json.dumps({"metrics": batch}).encode(), "t")) == 801


def test_ever_new_series_with_many_labels_are_forgotten():
    for number in range(550):
        labels = ",".join(f'l{each}="{number}"' for each in range(150))
        assert len(scrape.Scrape(f"m{{{labels}}} 1".encode()).series("m", {})) == 1
    assert len(scrape._labels.cache) * 150 * 170 <= scrape.LABELS_BYTES_MAX


@pytest.mark.parametrize(
    ("row", "limit"),
    [
        ("a message", f"{codec.MESSAGE_BYTES_MAX >> 10} KiB"),
        ("a message", f"{codec.NESTING_MAX} levels"),
        ("an array of samples", f"{samples.SAMPLES_MAX:,}"),
        ("what guests publish", f"{gateway.BYTES_PER_S >> 20} MiB"),
        ("metrics that wait", f"{thinning.WEIGHT_MAX >> 20} MiB"),
        ("senders with", f"{senders.KNOWN_MAX:,}"),
        ("what one MonitoringServer", f"{fleet.NODES_MAX:,} nodes and {fleet.WORKLOADS_MAX:,} workloads"),
        ("a source's MQTT message", f"{payloads.PAYLOAD_MAX >> 10} KiB"),
        ("the series of one metric", f"{scrape.SERIES_MAX:,}"),
    ],
)
def test_the_reference_states_the_limit_of_the_code(row, limit):
    table = REFERENCE.read_text().partition("## Limits")[2]
    (stated,) = re.findall(rf"^\| {row}[^|]*\|([^|]*)\|", table, re.MULTILINE)
    assert limit in stated
