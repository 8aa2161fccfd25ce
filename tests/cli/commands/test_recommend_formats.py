"""Each format of `recommend` fits the place that it is pasted into, and says if the node is too small."""

import csv
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from components.cli.advice.fit import Nodes
from components.cli.advice.pasting import print_to_paste
from components.cli.advice.spelling import Format, lines
from components.cli.advice.tables import print_csv, print_table
from components.config.pullpiri.models import read_models
from schemas.limits import Amount, Limits
from schemas.messages.node import Deployment
from schemas.messages.resources import NodeCapacity, ResourceState
from schemas.messages.sizing import Recommendation
from tests.fixtures.podman import box, private_podman

__all__ = ["box", "private_podman"]

ADVISED = Limits(cpu_limit=350, memory_limit=96)
CURRENT = Limits(cpu_limit=1000, memory_limit=64)


def advice(name, limits=ADVISED, tool="podman", **deployment):
    return Recommendation(
        node="hpc-1",
        workload_id=name,
        observed_s=60,
        current=CURRENT,
        recommended=limits,
        message=f"the reason of {name}; too little data",
        deployment=Deployment(tool=tool, **{"name": "car", "member": name} | deployment),
    )


def nodes(advised, cpu=64_000, stopped=()):
    total, none = Amount(cpu=cpu, memory=4096), Amount()
    running = [one.workload_id for one in advised if one.workload_id not in stopped]
    states = [
        ResourceState(node="hpc-1", workload_id=name, actual=CURRENT, sync_state="UNKNOWN") for name in running
    ]
    capacity = NodeCapacity(node="hpc-1", total=total, allocated=none, reserved=none, available=total)
    return Nodes([*advised, *states, capacity])


@pytest.fixture
def printed(capsys):
    def text(form, advised, models=(), **node):
        print_to_paste(form, advised, nodes(advised, **node), models)
        return capsys.readouterr().out

    return text


@pytest.mark.parametrize(
    ("options", "deployment", "quota_and_period"),
    [
        ("--cpu-period=20000 --cpu-quota=20000", {"cpu_period_us": 20_000}, (7000, 20_000)),
        ("--cpu-period=2000", {"cpu_period_us": 2000}, (1000, 2000)),
        ("--cpus=1 --memory=64m --memory-swap=64m", {"swap": 0}, (35_000, 100_000)),
    ],
)
def test_podman_takes_the_flags_after_those_that_the_container_had(box, options, deployment, quota_and_period):
    flags = lines(Format.PODMAN, ADVISED, Deployment(tool="podman", **deployment))
    created = box(options=f"{options} {flags}".split())
    assert (created.quota_and_period, created.memory) == (quota_and_period, 96 * 2**20)


SPELLINGS = {
    "bare": "",
    "short": "cpus: 0.5, mem_limit: 64m",
    "short-text": "cpus: '0.5', mem_limit: 67108864",
    "short-whole": "cpus: 1",
    "deploy": "deploy: {resources: {limits: {cpus: '1', memory: 64M}}}",
    "deploy-number": "deploy: {resources: {limits: {cpus: 0.5, memory: 67108864}}}",
    "deploy-whole": "deploy: {resources: {limits: {cpus: 1, pids: 77}}}",
    "no": "<<: *shared",
}


def test_podman_compose_applies_the_override_file_whatever_spelling_the_project_has(
    printed, tmp_path, real_processes
):
    services = "".join(f"  '{name}': {{image: localhost/app, {keys}}}\n" for name, keys in SPELLINGS.items())
    (tmp_path / "a.yaml").write_text(f"x-shared: &shared {{cpus: 2.0}}\nservices:\n{services}")
    advised = [advice(name, tool="compose", file=str(tmp_path / "a.yaml")) for name in (*SPELLINGS, "removed")]
    (tmp_path / "b.yaml").write_text(printed(Format.COMPOSE, [*advised, advice("other")], stopped=["removed"]))
    (podman := tmp_path / "podman").write_text('#!/bin/sh\n[ "$1" != ps ] || echo []\n')
    podman.chmod(0o755)
    program = [
        Path(sys.executable).with_name("podman-compose"),
        "--verbose",
        "--dry-run",
        f"--podman-path={podman}",
    ]
    words = [*program, "-f", "a.yaml", "-f", "b.yaml", "up", "--detach", "--no-build"]
    done = subprocess.run(words, cwd=tmp_path, capture_output=True, text=True, timeout=60, check=False)
    created = [line for line in done.stderr.splitlines() if "localhost/app" in line and "--name=" in line]
    assert len(created) == len(SPELLINGS), done.stderr
    assert all(re.search(rf"--cpus 0.35 -m (96m|{96 * 2**20}) ", line) for line in created), created
    assert "--pids-limit 77" in done.stderr


@pytest.mark.parametrize("content", [None, "", "[1", "services: 3", "services: {web: 3}", "a: !reset", "\0"])
def test_an_unusable_compose_file_still_gives_an_override(printed, tmp_path, content):
    if content is not None:
        (tmp_path / "a.yaml").write_text(content)
    text = printed(Format.COMPOSE, [advice("web", tool="compose", file=str(tmp_path / "a.yaml"))])
    limits = {"cpus": "0.35", "memory": "96m"}
    assert yaml.safe_load(text) == {"services": {"web": {"deploy": {"resources": {"limits": limits}}}}}


def test_each_project_has_its_own_file_and_replicas_get_the_highest_advice(printed):
    replica = advice("web_2", Limits(cpu_limit=100, memory_limit=200), "compose", member="web")
    advised = [
        advice("web", tool="compose"),
        replica,
        advice("db", tool="compose").model_copy(update={"node": "b"}),
    ]
    other, first = yaml.safe_load_all(text := printed(Format.COMPOSE, advised))
    assert first["services"]["web"]["deploy"]["resources"]["limits"] == {"cpus": "0.35", "memory": "200m"}
    assert list(other["services"]) == ["db"]
    assert "choose one with --node and --project" in text


def test_a_one_off_container_counts_only_for_a_service_that_has_no_other(printed):
    one_offs = [
        advice(f"car_{name}_tmp7", Limits(memory_limit=196), "compose", member=name, generated_name=True)
        for name in ("web", "backup")
    ]
    services = yaml.safe_load(printed(Format.COMPOSE, [advice("web", tool="compose"), *one_offs]))["services"]
    limits = {name: one["deploy"]["resources"]["limits"]["memory"] for name, one in services.items()}
    assert limits == {"web": "96m", "backup": "196m"}


def test_pullpiri_gets_only_its_models_each_with_its_place(printed, tmp_path):
    model = "kind: Model\nmetadata: {name: car}\nspec:\n  containers:\n  - name: map\n"
    (tmp_path / "car.yaml").write_text(model + '    resources: {requests: {cpu: "0.5", memory: 32Mi}}')
    advised = [advice("car_map", tool="pullpiri", member="map"), advice("apiserver")]
    text = printed(Format.PULLPIRI, advised, [tmp_path])
    assert re.search(rf"model car, container map, in[\s#]+{tmp_path}/car.yaml:5", text)
    assert "`terminate` it and then `launch` it" in text and "apiserver" not in text
    (tmp_path / "car.yaml").write_text(model + "".join(f"    {line}\n" for line in text.splitlines()))
    pasted = read_models([tmp_path])["car_map"]
    assert (pasted.limits, pasted.requests) == (ADVISED, Limits(cpu_limit=350, memory_limit=32))


@pytest.mark.parametrize("form", [form for form in Format if form is not Format.CSV])
def test_the_lack_of_the_node_and_a_remark_for_all_are_each_said_once(printed, form):
    advised = [advice(name, tool="podman" if form is Format.KUBE else form.value) for name in ("a", "b")]
    text = printed(form, advised, cpu=600)
    assert (text.count("do not fit hpc-1: it lacks 0.1 CPU"), text.count("too little data")) == (1, 1)
    assert "fit" not in printed(form, advised, cpu=700)


def test_the_advice_for_one_workload_must_fit_beside_the_baselines_of_the_others(capsys):
    one, other = advice("a"), advice("b")
    print_to_paste(Format.PODMAN, [one], nodes([one, other], cpu=1000), ())
    out, err = capsys.readouterr()
    assert (out, "it lacks 0.35 CPU" in err) == ("--cpus=0.35 --memory=96m\n", True)


def falling(name, current, memory_max, **deployment):
    update = {"current": Limits(memory_limit=current), "memory_max": memory_max}
    return advice(name, **deployment).model_copy(update=update)


@pytest.mark.parametrize(("second", "labels"), [(1024, {"piriscale.memory-max": "1024Mi"}), (None, None)])
def test_replicas_keep_their_maximum_only_if_their_shared_limit_falls(printed, second, labels):
    advised = [
        falling(f"web_{n}", 256, most, tool="compose", member="web") for n, most in enumerate((1024, second))
    ]
    assert yaml.safe_load(printed(Format.COMPOSE, advised))["services"]["web"].get("labels") == labels


@pytest.mark.parametrize(("form", "tool"), [(Format.KUBE, "systemd"), (Format.PULLPIRI, "pullpiri")])
def test_the_label_of_a_pod_lowers_the_maximum_of_no_other_member(capsys, form, tool):
    sizes = {"car-map": (128, 512), "car-db": (1000, None), "bus-db": (9000, None)}
    advised = [falling(name, *sizes[name], tool=tool, member=name[4:]) for name in sizes]
    print_to_paste(form, advised[:1], nodes(advised), ())
    assert yaml.safe_load(capsys.readouterr().out)["metadata"] == {"labels": {"piriscale.memory-max": "4000Mi"}}
    print_to_paste(form, advised[1:], nodes(advised), ())
    assert "memory-max" not in capsys.readouterr().out


def test_csv_has_the_maximum_to_keep(capsys):
    advised = [falling("a", 256, 1024), advice("b")]
    print_csv(advised, nodes(advised))
    assert [row["memory_max_mib"] for row in csv.DictReader(capsys.readouterr().out.splitlines())] == ["1024", ""]


def test_the_table_has_a_remark_for_all_once(capsys):
    advised = [advice("a"), advice("b")]
    print_table(advised, nodes(advised))
    assert capsys.readouterr().out.count("too little data") == 1


def test_a_pod_whose_labels_mean_another_member_gets_a_policy_and_no_label(printed):
    passed_over = falling("car-map", 128, 512, member="map").model_copy(update={"labels_are_anothers": True})
    text = printed(Format.KUBE, [passed_over, advice("car-db", member="db")])
    assert "metadata" not in yaml.safe_load(text)
    assert 'write this in its [[policy]]:\n#   max = { memory = "512Mi" }' in text
