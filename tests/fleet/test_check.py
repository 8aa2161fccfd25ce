"""`check FILE... --data`: a maximum below what the fleet has needed fails the gate."""

import json

import pytest
import yaml

from schemas.node import Deployment
from tests.fleet.test_advice import leaking
from tests.fleet.vehicles import bundle_of, cli, steady

SERVICE = {"piriscale.class": "service"}
WEB = Deployment(tool="compose", name="shop", member="web")


@pytest.fixture(scope="module")
def bundles(tmp_path_factory):
    """Of `web`, one vehicle has needed 200 MiB, and another 0.6 CPU in its second replica."""
    folder = tmp_path_factory.mktemp("bundles")
    bundle_of(folder / "large.zip", steady(100, 200, name="shop_web_1", deployment=WEB))
    bundle_of(folder / "busy.zip", steady(600, 40, name="shop_web_2", deployment=WEB), steady(stable="nav"))
    bundle_of(folder / "leaky.zip", steady(memory=500, stable="nav"), leaking)
    return folder


def check(folder, bundles, *more, project="shop", **services):
    (file := folder / "compose.yaml").write_text(yaml.safe_dump({"name": project, "services": services}))
    done = cli("check", file, "--data", bundles, "--json", *more)
    found = json.loads(done.stdout)
    assert done.exit_code == bool(found["warnings"])
    return found


@pytest.mark.parametrize(
    ("keys", "labels", "told"),
    [
        ({"mem_limit": "50m"}, SERVICE, None),
        ({"mem_limit": "49m"}, SERVICE, "only 196 MiB, but large has needed 200 MiB; create it with 260Mi, or"),
        ({"mem_limit": "49m"}, SERVICE | {"piriscale.memory-max": "200Mi"}, None),
        ({"mem_limit": "99m"}, SERVICE | {"piriscale.memory-max": "199Mi"}, "label piriscale.memory-max=260Mi"),
        ({"mem_limit": "200m"}, {}, None),
        ({"mem_limit": "199m"}, {}, "piriscale does not raise it, so create it with 260Mi"),
        ({"mem_limit": "199m"}, SERVICE | {"piriscale.observe": "true"}, "piriscale does not raise it"),
        ({"cpus": "0.1"}, SERVICE, None),
        ({"cpus": "0.1"}, SERVICE | {"piriscale.cpu-max": "0.5"}, "only 0.5 CPU, but busy has needed 0.6"),
        ({}, {}, None),
    ],
)
def test_the_maximum_counts_and_not_the_created_limit(tmp_path, bundles, keys, labels, told):
    warnings = check(tmp_path, bundles, web={"image": "web", "labels": labels, **keys})["warnings"]
    assert len(warnings) == (told is not None)
    assert all(told in one and "compose.yaml:" in one and " web: " in one for one in warnings)


@pytest.mark.parametrize(("driving", "warned"), [("150Mi", True), ("200Mi", False)])
def test_the_mode_with_the_highest_maximum_counts(tmp_path, bundles, driving, warned):
    rules = f'[[policy]]\nmode = "driving"\nmax.memory = "{driving}"\n[[policy]]\nmax.memory = "100Mi"\n'
    (configuration := tmp_path / "piriscale.toml").write_text(rules)
    found = check(tmp_path, bundles, configuration, web={"image": "web", "labels": SERVICE, "mem_limit": "64m"})
    assert ["set max.memory of its policy to 260Mi" in one for one in found["warnings"]] == [True] * warned


def test_a_project_that_is_checked_out_under_another_name_is_found(tmp_path, bundles):
    [warning] = check(tmp_path, bundles, project="work", web={"image": "web", "mem_limit": "64m"})["warnings"]
    assert "has needed 200 MiB" in warning


def test_a_stable_name_is_found_and_a_leak_is_named_without_failing_the_gate(tmp_path, bundles):
    found = check(tmp_path, bundles, maps={"image": "x", "mem_limit": "64m", "labels": {"piriscale.name": "nav"}})
    assert found["warnings"] == []
    assert any("maps: likely a memory leak in leaky" in one for one in found["notes"])


def test_a_new_service_is_noted_but_data_of_none_of_the_services_fails(tmp_path, bundles):
    found = check(tmp_path, bundles, web={"image": "web"}, new={"image": "new"})
    assert found["warnings"] == []
    assert any("the fleet has no data of new" in one for one in found["notes"])
    assert "the fleet has no data of new" in check(tmp_path, bundles, new={"image": "new"})["warnings"][0]


def test_a_bad_bundle_is_named(tmp_path, bundles):
    (bad := tmp_path / "bad.zip").touch()
    notes = check(tmp_path, bundles, "--data", bad, web={"image": "web"})["notes"]
    assert any(one.startswith(f"{bad}: left out: it is empty") for one in notes)


def test_data_needs_files_to_compare_with(bundles):
    assert cli("check", "--data", bundles).exit_code == 2
