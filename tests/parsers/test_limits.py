"""Input at and past the limits of the reference: it is read or refused under a cap on memory and CPU time."""

import json
import re
import time
import tracemalloc
from contextlib import contextmanager
from pathlib import Path

import msgpack
import pytest

from broker import senders, thinning
from broker.server import gateway
from components.cli.bundles import layout, state
from components.cli.bundles.reading import unpacked
from components.cli.readers import declared
from components.cli.readers.compose import variables
from components.cli.readers.quadlet import syntax, systemd, units
from components.cli.readers.reading import read_manifests
from components.config import labels
from components.config.manifests import places
from components.config.pullpiri import models
from components.config.settings import Settings, SettingsError, load_settings
from components.config.settings import file as toml
from components.metrics_adapter import payloads, scrape
from components.metrics_adapter.source import ANSWER_MAX, SourceError
from components.monitoring_server import fleet
from components.views.state.measures import Measures
from schemas import codec, samples
from schemas.codec import Malformed, decode, decode_once
from schemas.topics import lookup
from tests.fleet.vehicles import repacked
from tests.parsers.cpu_cap import cpu_cap

SAMPLE = "metrics/n/app/nav"
QUARTER_MIB = 17
"""A quarter of what `up` takes at rest."""
REFERENCE = Path(__file__).parents[2] / "components/docs/reference.md"


@contextmanager
def capped(seconds=20, mib=QUARTER_MIB):
    """The time is that of a busy machine, with tracing."""
    tracemalloc.start()
    try:
        with cpu_cap(seconds, "reading"):
            yield
        assert tracemalloc.get_traced_memory()[1] < mib * 2**20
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


@pytest.mark.thorough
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


@pytest.mark.thorough
@pytest.mark.parametrize(
    "text",
    [('{"' + "k" * 128 + '":') * 11 + json.dumps([0] * 80_000) + "}" * 11, "[" + "{}," * 80_000 + "{}]"],
    ids=["long nested keys", "empty records"],
)
def test_a_source_message_that_would_swell_is_refused(text):
    with capped(), pytest.raises(SourceError, match="limit of 8 MiB"):
        payloads.records_in(text.encode(), "t")


@pytest.mark.thorough
def test_a_full_batch_of_telegraf_is_read():
    fields = {f"usage_field_{number}": 1.5 for number in range(12)}
    batch = [{"name": "cpu", "tags": {"cpu": f"cpu{number}"}, "fields": fields} for number in range(800)]
    with capped():
        assert len(payloads.records_in(json.dumps({"metrics": batch}).encode(), "t")) == 801


def test_ever_new_series_with_many_labels_are_forgotten():
    for number in range(550):
        pairs = ",".join(f'l{each}="{number}"' for each in range(150))
        assert len(scrape.Scrape(f"m{{{pairs}}} 1".encode()).series("m", {})) == 1
    assert len(scrape._labels.cache) * 150 * 170 <= scrape.LABELS_BYTES_MAX


def repeated(piece, count, between=""):
    """A § in the piece is numbered."""
    return between.join(piece.replace("§", str(number)) for number in range(count))


def written(file, text):
    file.write_text(text)
    return file


def huge(file):
    """A GiB that takes no room on the disk."""
    with file.open("wb") as content:
        content.truncate(2**30)
    return file


def test_a_configuration_past_its_size_is_not_read_whole(tmp_path):
    with capped(), pytest.raises(SettingsError, match=f"more than {toml.FILE_BYTES_MAX} bytes"):
        load_settings(huge(tmp_path / "piriscale.toml"))


def test_a_key_with_too_many_parts_is_refused(tmp_path):
    with capped(), pytest.raises(SettingsError, match="16 dotted parts"):
        load_settings(written(tmp_path / "piriscale.toml", "a." * 100_000 + "a = 1"))


def test_a_long_label_is_unreadable_and_a_long_key_is_not_ours():
    long = "1" * 2**22
    with capped():
        own = labels.own_policy({"piriscale.latency-ms": long, f"piriscale.{long}": "1"})
    assert own.unreadable == {"piriscale.latency-ms": "it is longer than 256 characters"}


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (repeated('m{a="§"} 1\n', scrape.SERIES_MAX + 1), "more than 10000 series"),
        ("m{" + repeated('a§=""', 100_000, ",") + "} 1", "more than 2048 characters of labels"),
    ],
    ids=["series", "labels"],
)
def test_a_scrape_past_a_limit_is_refused_with_its_cause(text, said):
    with capped(), pytest.raises(SourceError, match=said):
        scrape.Scrape(text.encode()).series("m", {})


@pytest.mark.parametrize("read", [models.read_models, models.read_cpu_thresholds], ids=["models", "policies"])
def test_a_large_file_of_pullpiri_is_refused_unread(tmp_path, read):
    with capped(), pytest.raises(places.ManifestError, match=f"more than {models.FILE_BYTES_MAX} bytes"):
        read([huge(tmp_path / "m.yaml")])


@pytest.mark.parametrize("name", ["c.yaml", "a.container", ".env"])
def test_check_refuses_a_large_file_unread(tmp_path, name):
    named = [written(tmp_path / "c.yaml", SERVICE), huge(tmp_path / name)]
    with capped():
        (error,) = read_manifests([one for one in named if one.name != ".env"], Settings()).errors
    assert re.search(rf"{name}: more than \d+ bytes", error)


SERVICE = "services:\n  web:\n    image: a\n"
MISSPELT = "{" + repeated("piriscale.x§: v", 5000, ",") + "}"
REFUSED = {
    "nesting": (SERVICE + "    x: " + "[" * 100_000, "at most 128 levels"),
    "variables": (SERVICE + "    cpus: " + "$$" * 100_000, "more than 4096 characters"),
    "labels": (SERVICE + "    labels: {" + repeated("piriscale.x§: v", 101, ",") + "}", "more than 100 of"),
    "misspelt labels": (f"{SERVICE}    labels: {MISSPELT}", "more than 1,000 different keys"),
    "misplaced labels": (f"{SERVICE}    environment: {MISSPELT}", "more than 1,000 different keys"),
    "nearly our prefix": (
        f"{SERVICE}    x: {MISSPELT.replace('scale', 'scal')}",
        "more than 1,000 different keys",
    ),
    "misplaced in kube": (f"kind: ConfigMap\ndata: {MISSPELT}", "more than 1,000 different keys"),
}


@pytest.mark.thorough
@pytest.mark.parametrize("name", REFUSED)
def test_a_checked_file_past_a_limit_is_refused_with_its_cause(tmp_path, name):
    text, said = REFUSED[name]
    with capped():
        (error,) = read_manifests([written(tmp_path / "c.yaml", text)], Settings()).errors
    assert said in error


@pytest.mark.thorough
def test_check_refuses_too_many_containers(tmp_path):
    file = written(
        tmp_path / "c.yaml", "services:\n" + repeated("  s§: {image: a}\n", declared.CONTAINERS_MAX + 1)
    )
    with capped(mib=50):
        (error,) = read_manifests([file], Settings()).errors
    assert "more than 5000 containers" in error


@pytest.mark.thorough
@pytest.mark.parametrize("key", ["labels", "ports"])
def test_a_value_with_variables_is_filled_in_once_for_all_its_aliases(tmp_path, key):
    """Filling in each would take a minute."""
    shared = f"x-v: &v '{'$$ ' * 1300}'\nx-a: &a [{repeated('*v', 100, ',')}]\n"
    services = "services:\n" + repeated(f"  s§: {{image: a, {key}: *a}}\n", 300)
    with capped():
        found = read_manifests([written(tmp_path / "c.yaml", shared + services)], Settings())
    assert (len(found.containers), found.errors) == (300, [])


def bundle(folder, members):
    manifest = layout.Manifest(vehicle="car", made_ms=1, versions={}, members=tuple(members))
    return repacked(folder / "car.zip", {layout.MANIFEST: manifest.model_dump_json(), **members})


def test_a_large_bundle_is_refused_unread(tmp_path):
    with (
        capped(),
        pytest.raises(layout.BundleError, match="larger than 128 MiB"),
        unpacked(huge(tmp_path / "a.zip")),
    ):
        pass


@pytest.mark.parametrize("name", [layout.SIZING, layout.STATE, layout.CONFIGURATION, layout.DOCTOR])
def test_a_member_of_a_bundle_that_would_swell_is_not_unpacked(tmp_path, name):
    file = bundle(tmp_path, {name: bytes(layout.MEMBER_BYTES_MAX[name] + 1)})
    with capped(), pytest.raises(layout.BundleError, match=f"{name} is larger than"), unpacked(file):
        pass


def messages_in(file):
    with unpacked(file) as folder:
        return state.read_state(folder)


def with_messages(folder, count):
    return bundle(folder, {layout.STATE: state.pack_state([state.Heard(1, SAMPLE, b"1", retained=False)]) * count})


@pytest.mark.thorough
def test_a_bundle_with_too_many_messages_is_refused(tmp_path):
    file = with_messages(tmp_path, 5 * state.MESSAGES_MAX)
    with capped(mib=50), pytest.raises(layout.BundleError, match="more than 200000 messages"):
        messages_in(file)


def in_file(name, start, piece):
    return lambda folder, count: written(folder / name, start + repeated(piece, count))


def checked(file):
    return read_manifests([file], Settings()).containers


def quadlet_pods(folder, count):
    (own := folder / str(count)).mkdir()
    for number in range(count):
        written(own / f"p{number}.pod", "[Pod]\nLabel=piriscale.class=service\n")
        written(own / f"c{number}.container", f"[Container]\nImage=a\nMemory=64m\nPod=p{number}.pod\n")
    return sorted(own.iterdir())


def templates(folder, count):
    (own := folder / str(count)).mkdir()
    for number in range(count):
        written(own / f"t{number}@.container", "[Container]\nImage=a\n")
        (own / f"t{number}@a.container").symlink_to(f"t{number}@.container")
    return sorted(own.iterdir())


def all_checked(files):
    return read_manifests(files, Settings()).containers


CONTAINERS = "metadata: {name: m}\nspec:\n  containers:\n"
CONTAINER = "  - {name: c§, resources: {limits: {cpu: '1'}}}\n"
GROWING = {
    "samples": (
        100,
        lambda _, count: json.dumps([{"fps": number} for number in range(count)]).encode(),
        lambda text: decode(SAMPLE, text).samples,
    ),
    "records": (
        200,
        lambda _, count: repeated("m§ a=1\n", count).encode(),
        lambda text: payloads.records_in(text, "t"),
    ),
    "series": (
        1000,
        lambda _, count: repeated('m{a="§"} 1\n', count).encode(),
        lambda text: scrape.Scrape(text).series("m", {}),
    ),
    "policies": (
        100,
        in_file("p.toml", "", '[[policy]]\nworkload = "w§"\n'),
        lambda file: load_settings(file).policy,
    ),
    "a model": (
        50,
        in_file("m.yaml", f"kind: Model\n{CONTAINERS}", CONTAINER),
        lambda file: models.read_models([file]),
    ),
    "a pod": (100, in_file("p.yaml", f"kind: Pod\n{CONTAINERS}", CONTAINER), checked),
    "compose": (
        100,
        in_file("c.yaml", "services:\n", "  s§: {image: a, cpus: 1, labels: [piriscale.class=service]}\n"),
        checked,
    ),
    "quadlet pods": (40, quadlet_pods, all_checked),
    "quadlet templates": (40, templates, all_checked),
    "a bundle": (5000, with_messages, messages_in),
}
"""For each reader: a number of things, how to write so many, and how to read them."""
MARGIN = 4
"""Work that grows with the square costs ten times too much."""


@pytest.mark.thorough
@pytest.mark.parametrize("name", GROWING)
def test_ten_times_the_input_costs_about_ten_times_as_much(tmp_path, name):
    count, write, read = GROWING[name]

    def cost_of_each(things, rounds):
        """The CPU time of this thread, in the best of three runs."""
        given, costs = write(tmp_path, things), []
        for _ in range(3):
            began = time.thread_time()
            assert all(len(read(given)) == things for _ in range(rounds))
            costs.append((time.thread_time() - began) / things / rounds)
        return min(costs)

    assert cost_of_each(10 * count, rounds=1) < MARGIN * cost_of_each(count, rounds=10)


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
        ("the series of one metric", f"{scrape.LABELS_LENGTH_MAX:,} characters"),
        ("the answer to it", f"{ANSWER_MAX >> 20} MiB"),
        ("a label of", f"{labels.LENGTH_MAX} characters"),
        ("a compose file", f"{declared.FILE_BYTES_MAX >> 20} MiB"),
        ("a quadlet", f"{syntax.FILE_BYTES_MAX >> 10} KiB"),
        ("the command of a quadlet", f"{units.DROP_INS_MAX} drop-ins"),
        ("the command of a quadlet", f"{systemd.WORDS_MAX:,} words"),
        ("the command of a quadlet", f"{systemd.LENGTH_MAX:,} characters"),
        ("a compose project", f"{variables.TOTAL_LENGTH_MAX >> 20} MiB"),
        ("a quadlet", f"{models.FILE_BYTES_MAX >> 10} KiB"),
        ("any YAML file", f"{places.NESTING_MAX} levels"),
        ("a compose project", f"{variables.LENGTH_MAX:,} characters"),
        ("one call of", f"{declared.CONTAINERS_MAX:,} containers"),
        ("one call of", f"{declared.OUR_LABELS_MAX} of piriscale's labels"),
        ("one call of", f"{declared.OUR_KEYS_MAX:,} different keys"),
        ("the configuration", f"{toml.FILE_BYTES_MAX >> 20} MiB, and {toml.KEY_PARTS_MAX} parts"),
        ("a bundle", f"{layout.FILE_BYTES_MAX >> 20} MiB"),
        ("a bundle", f"{state.MESSAGES_MAX:,} messages"),
    ],
)
def test_the_reference_states_the_limit_of_the_code(row, limit):
    table = REFERENCE.read_text().partition("## Limits")[2]
    (stated,) = re.findall(rf"^\| {row}[^|]*\|([^|]*)\|", table, re.MULTILINE)
    assert limit in stated
