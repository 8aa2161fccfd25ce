"""`recommend` as a person, a script and a spreadsheet read it."""

import csv
import json
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from components.cli.advice.spelling import Format, lines
from components.config.pullpiri.models import read_models
from schemas.codec import encode
from schemas.limits import Amount, Limits
from schemas.messages.node import Deployment, Heap
from schemas.messages.resources import NodeCapacity, ResourceState
from schemas.messages.sizing import Recommendation
from tests.cli.system import NODE, configuration, until
from tests.compose.quadlet import quadlet, units_of
from tests.fixtures.broker import running_broker
from tests.fixtures.plain import PlainClient
from tests.sizing.test_safety import deploy
from tests.sizing.test_sizing import Observed

ADVISED = Limits(cpu_limit=1250, memory_limit=96)
CURRENT = Limits(cpu_limit=500, memory_limit=512)
NAMES = ("-2-3", "1e5", "MAR1", "gone", "nav")


@pytest.fixture(scope="module")
def advised(tmp_path_factory, real_processes):
    """A broker with recommendations for five workloads, four of which run on a node of 4 CPUs."""
    about = {"observed_s": 7200, "current": CURRENT, "recommended": ADVISED, "message": "=why\nnot"}
    none, total = Amount(), Amount(cpu=4000, memory=4096)
    state = {"actual": CURRENT, "sync_state": "UNKNOWN", "generation": 0, "since": 1, "revision": 1}
    messages = [
        *(Recommendation(node=NODE, workload_id=name, **about) for name in NAMES),
        *(ResourceState(node=NODE, workload_id=name, **state) for name in NAMES if name != "gone"),
        NodeCapacity(node=NODE, total=total, allocated=none, reserved=none, available=total),
    ]
    with (
        running_broker() as broker,
        PlainClient(broker.host, broker.port, "advisor", lambda *_: None, ()) as client,
    ):
        for frame in map(encode, messages):
            client.publish(frame.topic, frame.payload, 1, retain=True)
        settings = configuration(tmp_path_factory.mktemp("advised"), url=f"mqtt://127.0.0.1:{broker.port}")
        until(lambda: "lacks" in settings.cli("recommend").stdout, "all is retained")
        yield settings


def test_the_table_has_a_row_for_each_and_what_the_node_would_gain_or_lack(advised):
    table = advised.cli("recommend").stdout.partition("\n\n")[0]
    *_, gone, nav, last = (" ".join(line.split()) for line in table.splitlines())
    assert nav == r"hpc-1 nav 0.5 CPU, 512 MiB 1.25 CPU, 96 MiB 2 h =why\nnot"
    assert gone.endswith("not running")
    assert last.endswith("that is 3 CPU more and 1.6 GiB less than now; the node lacks 1 CPU for it")


def test_json_and_csv_say_that_the_advice_does_not_fit(advised):
    verdict = {"node": NODE, "fits": False, "lacks": {"cpu_limit": 1000}}
    assert json.loads(advised.cli("recommend", "--json", "--fixed").stdout)["nodes"] == [verdict]
    [node] = json.loads(advised.cli("recommend", "--json").stdout)["nodes"]
    assert {key: node[key] for key in verdict} == verdict
    rows = csv.DictReader(advised.cli("recommend", "--format", "csv").stdout.splitlines())
    assert {row["node_lacks"] for row in rows} == {"'1 CPU"}


def test_json_has_the_promised_keys(advised):
    [one] = json.loads(advised.cli("recommend", "--workload", "nav", "--json").stdout)["workloads"]
    assert one == {
        "node": NODE,
        "workload_id": "nav",
        "observed_s": 7200,
        "current": {"cpu_limit": 500, "memory_limit": 512},
        "recommended": {"cpu_limit": 1250, "memory_limit": 96},
        "message": "=why\nnot",
    }


def test_names_and_reasons_stay_text_in_a_spreadsheet(advised):
    rows = list(csv.DictReader(advised.cli("recommend", "--format", "csv").stdout.splitlines()))
    assert [row["workload"] for row in rows] == ["'-2-3", "'1e5", "'MAR1", "gone", "nav"]
    assert (rows[0]["recommended_millicores"], rows[0]["message"]) == ("1250", r"'=why\nnot")


def test_the_flags_of_one_workload_stand_alone_and_those_of_several_under_comments(advised):
    flags = "--cpus=1.25 --memory=96m"
    assert advised.cli("recommend", "--workload", "nav", "--format", "podman").stdout == f"{flags}\n"
    printed = advised.cli("recommend", "--format", "podman").stdout.splitlines()
    assert [line for line in printed if not line.startswith("# ")] == [flags] * len(NAMES)


def test_a_bare_name_selects_a_workload(advised):
    assert advised.cli("recommend", "nav", "--format", "podman").stdout == "--cpus=1.25 --memory=96m\n"
    assert advised.cli("recommend", "nav", "--workload", "gone").exit_code == 2


def test_without_a_recommendation_it_says_so(advised, alone):
    for result in (advised.cli("recommend", "--workload", "radio"), alone.cli("recommend", "--format", "podman")):
        assert (result.exit_code, result.stdout) == (1, "")
        assert "no recommendation" in result.stderr


def test_the_lines_for_pullpiri_are_in_spellings_that_it_understands(tmp_path):
    pasted = "\n".join(f"    {line}" for line in lines(Format.PULLPIRI, ADVISED).splitlines())
    model = f"kind: Model\nmetadata: {{name: nav}}\nspec:\n  containers:\n  - name: map\n{pasted}"
    (tmp_path / "model.yaml").write_text(model)
    warnings = []
    assert read_models([tmp_path], warnings.append)["nav_map"].limits == ADVISED
    assert warnings == []
    assert 'cpu: "1.25"' in pasted, "it takes only texts"


@pytest.mark.slow
def test_podman_compose_makes_podmans_flags_of_its_lines(advised, tmp_path):
    printed = advised.cli("recommend", "--workload", "nav", "--format", "compose").stdout
    assert printed == "cpus: 1.25\nmem_limit: 96m\n"
    pasted = "".join(f"    {line}\n" for line in printed.splitlines())
    (tmp_path / "compose.yaml").write_text(f"services:\n  nav:\n    image: localhost/nav\n{pasted}")
    program = Path(sys.executable).with_name("podman-compose")
    words = [program, "--verbose", "--dry-run", "--podman-path", "/bin/true", "run", "nav"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
    assert "--cpus 1.25" in done.stderr and "-m 96m" in done.stderr, done.stderr


@pytest.mark.slow
def test_quadlet_makes_podmans_flags_of_its_lines(tmp_path, tmp_path_factory):
    (tmp_path / "nav.container").write_text(f"{lines(Format.QUADLET, ADVISED)}\nImage=localhost/nav\n")
    unit = units_of(quadlet(tmp_path_factory.mktemp("quadlet")), tmp_path)["nav.service"]
    assert "--cpus=1.25 --memory=96m" in unit.partition("ExecStart=")[2]


def test_a_one_off_that_the_broker_no_longer_retains_is_read_from_the_file(advised, tmp_path):
    app = Observed(tmp_path / "policy_manager-sizing.sqlite3")
    app.run(10, name="job")
    app.run(10, name="nav")
    app.sizing.close()
    url = tomllib.loads(advised.path.read_text())["broker"]["url"]
    told = json.loads(configuration(tmp_path, url=url).cli("recommend", "--json").stdout)["workloads"]
    memory = {one["workload_id"]: one["recommended"]["memory_limit"] for one in told}
    assert memory == dict.fromkeys(NAMES, 96) | {"job": 68}


def test_a_data_folder_alone_gives_the_advice_and_stays_as_it_is(tmp_path):
    data, settings = tmp_path / "copy", configuration(tmp_path)
    app = Observed(data / "policy_manager-sizing.sqlite3")
    app.run(10)
    app.sizing.close()
    before = {file: file.read_bytes() for file in data.iterdir()}
    assert (
        settings.cli("recommend", "--data", str(data), "--format", "podman").stdout == "--cpus=0.11 --memory=68m\n"
    )
    assert {file: file.read_bytes() for file in data.iterdir()} == before
    (data / "policy_manager-sizing.sqlite3").write_text("no database")
    broken = settings.cli("recommend", "--data", str(data))
    assert (broken.exit_code, "cannot read" in broken.stderr) == (1, True)


@pytest.mark.parametrize("flags", [[], ["--json"], *([f"--format={one}"] for one in Format)])
def test_every_format_names_a_falling_maximum_and_why_a_container_is_left_out(tmp_path, flags):
    app, settings = Observed(tmp_path / "copy/policy_manager-sizing.sqlite3"), configuration(tmp_path)
    deploy(app, "app", deployment=Deployment(tool="compose", name="car", member="app"))
    app.sizing.classify(NODE, "app", background=False, max_memory_factor=4)
    app.run(10)
    deploy(app, "ui", heap=Heap(runtime="node"))
    app.sizing.baseline(NODE, "ui", Limits())
    app.run(10, name="ui", limits=Limits(), cpu_pressure_percent=50)
    app.sizing.close()
    words = ("recommend", "--fixed", f"--data={tmp_path}/copy", *flags)
    of_all, of_ui = settings.cli(*words), settings.cli(*words, "ui")
    assert "piriscale.memory-max=2048Mi" in of_all.output
    assert "Node sizes its heap" in of_all.output and "Node sizes its heap" in of_ui.output
    assert (of_all.exit_code, of_ui.exit_code) == (0, 0 if "--json" in flags else 1)
