"""Each release prints the same advice in each format. Apart from comments, ours prints the same lines."""

import csv
from itertools import product

import pytest

from schemas.codec import encode
from schemas.limits import Limits
from tests.cli.commands.test_recommend_formats import advice
from tests.cli.system import configuration, until
from tests.fixtures.broker import running_broker
from tests.fixtures.plain import PlainClient
from tests.releases.release import NAMES, OURS, VERSIONS

pytestmark = pytest.mark.slow

ADVICE = [
    advice("web", tool="compose").model_copy(update={"memory_max": 256}),
    advice("db", Limits(memory_limit=64), "compose"),
    advice("car_map", tool="pullpiri"),
    advice("nav", Limits(cpu_limit=2000), "quadlet"),
    advice("plain"),
    advice("unlimited", Limits()),
]
FORMATS = ("podman", "quadlet", "compose", "pullpiri", "csv")
CALLS = [*product(FORMATS, ("", "web")), ("pullpiri", "car_map"), ("podman", "unlimited"), ("csv", "absent")]
NEEDS_BARE = {("0.5.0", "compose"), ("0.5.0", "pullpiri")}
"""0.6.0 gave these two formats another shape. Both shapes are released, so `--bare` gives the earlier one."""
NEW_COLUMNS = {"0.5.0": {"node_lacks"}}
"""Columns that were appended since."""


@pytest.fixture(scope="module")
def printed(tmp_path_factory):
    """Gives a release's exit code and lines for each call. Comments count only where they break `$(...)`."""

    def of(release, *flags):
        words = [["recommend", "-c", str(settings.path), "--format", form, *flags] for form, _ in CALLS]
        commands = [one + ["--workload", name] * bool(name) for one, (_, name) in zip(words, CALLS, strict=True)]
        return {
            (form, name): (code, [line for line in text.splitlines() if name or not line.strip().startswith("#")])
            for (form, name), (code, text) in zip(CALLS, release.probe("printed", commands, 600), strict=True)
        }

    with (
        running_broker() as broker,
        PlainClient(broker.host, broker.port, "advisor", lambda *_: None, ()) as client,
    ):
        for frame in map(encode, ADVICE):
            client.publish(frame.topic, frame.payload, 1, retain=True)
        settings = configuration(tmp_path_factory.mktemp("formats"), url=f"mqtt://127.0.0.1:{broker.port}")
        until(lambda: "unlimited" in settings.cli("recommend").stdout, "all is retained")
        yield of


def columns(lines, without=()):
    return [column for column in zip(*csv.reader(lines), strict=True) if column[0] not in without]


def test_each_format_has_the_exit_code_and_the_lines_of_each_release_since_0_5_0(printed, request):
    plain, bare = printed(OURS), printed(OURS, "--bare")
    assert bare["compose", "web"] == (0, ["cpus: 0.35", "mem_limit: 96m"]) != plain["compose", "web"]
    for release in map(request.getfixturevalue, NAMES[5:]):
        version = VERSIONS[release.name]
        for (form, name), theirs in printed(release).items():
            code, lines = (bare if (version, form) in NEEDS_BARE else plain)[form, name]
            assert code == theirs[0], (version, form, name)
            if form == "csv":
                assert columns(lines, NEW_COLUMNS.get(version, ())) == columns(theirs[1]), (version, name)
                assert all(map(str.startswith, lines, theirs[1])), "new columns come last"
            else:
                assert lines == theirs[1], (version, form, name)
