"""Compose files are read as podman-compose reads them, with a note where Docker Compose differs."""

import pytest


def service(keys, name="nav"):
    return f"services:\n  {name}: {{{keys}}}\n"


def image(keys, name="nav"):
    return service(f"image: localhost/a, {keys}", name)


def memory_of(found, name="nav"):
    declared = found.services[name]
    return declared["limits"].get("memory_limit", 0) * declared["replicas"]


def on_tools(found):
    return [note for note in found.notes if "compose" in note.partition(": ")[2].lower()]


def test_the_last_file_wins_whatever_keys_it_has(check):
    files = {"c.yaml": image("mem_limit: 64m"), "small.yaml": service("mem_limit: 128m")}
    files["prod.yaml"] = image("mem_limit: 3g")
    assert memory_of(check(files)) == 3072
    assert memory_of(check(files, only=["c.yaml", "prod.yaml", "small.yaml"])) == 128


def test_a_file_without_a_name_belongs_to_the_project_of_its_folder(check):
    found = check({"c.yaml": "name: shop\n" + image("mem_limit: 64m"), "prod.yaml": image("mem_limit: 3g")})
    assert ([declared["workload_id"] for declared in found.declared], memory_of(found)) == (["shop_nav_1"], 3072)


def test_two_named_projects_in_one_folder_stay_apart(check):
    found = check({f"{name}.yaml": f"name: {name}\n" + image("cpus: 1") for name in "ab"})
    assert [declared["workload_id"] for declared in found.declared] == ["a_nav_1", "b_nav_1"]


def test_an_included_file_wins_over_an_override(check):
    files = {"c.yaml": "include: [sub.yaml]", "c.override.yaml": service("mem_limit: 64m")}
    found = check(files | {"sub.yaml": image("mem_limit: 3g")}, only=files)
    [note] = on_tools(found)
    assert memory_of(found) == 3072
    assert note.startswith("sub.yaml:2: nav: Docker Compose gets another result for its memory limit")
    assert on_tools(check(files | {"sub.yaml": image("cpus: 1")}, only=files)) == []


def test_blanks_around_the_names_of_profiles_do_not_count(check):
    files = {"c.yaml": image("mem_limit: 3g, profiles: [b]"), ".env": "COMPOSE_PROFILES=a, b"}
    assert memory_of(check(files, only=["c.yaml"])) == 3072


def test_the_name_of_the_project_is_a_variable(check):
    found = check({"c.yaml": "name: shop\n" + image("labels: ['piriscale.name=${COMPOSE_PROJECT_NAME}-nav']")})
    assert (found.code, found.declared[0]["labels"]) == (0, {"name": "shop-nav"})


@pytest.mark.parametrize(
    ("keys", "cause"),
    [
        ("mem_limit: 512Mi", "Podman 5 and Docker Compose refuse the size '512Mi'; write 512m"),
        ("mem_limit: 512", "a bare number counts bytes"),
        ("mem_limit: [1]", "a text or number is needed"),
        ("cpus: 0.001", "too few"),
        ("mem_limit: 64m, mem_reservation: 1g", "below the reservation"),
    ],
)
def test_a_limit_that_podman_refuses_is_an_error(check, keys, cause):
    assert cause in check({"c.yaml": image(keys)}).errors[0]


DEPLOY = "deploy: {resources: {limits: {memory: 64m}}}"


@pytest.mark.parametrize(
    ("text", "override", "memory", "note"),
    [
        (
            image("mem_limit: 64m, deploy: {replicas: 3}"),
            "",
            64,
            "podman-compose starts one, and Docker Compose 3",
        ),
        (image("mem_limit: 64m, deploy: {mode: replicated, replicas: 3}"), "", 192, None),
        (image(f"mem_limit: 1g, {DEPLOY}"), "", 64, "podman-compose takes the latter"),
        (image(f"mem_limit: 64M, {DEPLOY}"), "", 64, None),
        (image("mem_limit: '${SIZE:-1g}', environment: [SIZE=64m]"), "", 64, "takes SIZE from the service's"),
        (image("mem_limit: 67108864"), service("mem_limit: 1g"), 1024, "has another type"),
        (image("labels: {piriscale.priority: 3}"), service("labels: [piriscale.priority=4]"), 0, "another type"),
        (image("mem_limit: 64m"), service("mem_limit: !override 1g"), 1024, "refuses this !override"),
        (image("mem_limit: 64m"), service("mem_limit: !reset null"), 0, None),
        (image("mem_limit: !reset null"), service("mem_limit: 1g"), 1024, "this needless !reset"),
        (image(DEPLOY) + f"  two: {{extends: nav, {DEPLOY}}}", "", 64, "gives these resources to nav too"),
    ],
)
def test_a_difference_between_the_tools_is_a_note(check, text, override, memory, note):
    found = check({"c.yaml": text} | ({"more.yaml": override} if override else {}))
    assert (found.code, memory_of(found)) == (0, memory)
    assert [note in found_note for found_note in on_tools(found)] == ([True] if note else [])


@pytest.mark.parametrize(
    ("override", "note"),
    [
        ("cpus: !reset null", "has a fault here: this !reset does not remove the value that it inherits"),
        ("deploy: {resources: {limits: !override {memory: 67108864}}}", "inherits from base.yaml:2, which has"),
        ("deploy: {resources: {limits: !override {memory: 32m}}}", None),
    ],
)
def test_a_tag_that_does_not_reach_an_inherited_value_is_a_note(check, override, note):
    files = {
        "base.yaml": image(f"cpus: 2, {DEPLOY}"),
        "c.yaml": service(f"extends: {{file: base.yaml, service: nav}}, cpus: 1, {DEPLOY}"),
        "more.yaml": service(override),
    }
    notes = [text for text in check(files, only=["c.yaml", "more.yaml"]).notes if "inherits" in text]
    assert [note in text for text in notes] == ([True] if note else [])


def test_a_cpu_quota_is_no_limit(check):
    found = check({"c.yaml": image("cpu_quota: 50000, labels: [piriscale.class=service]")})
    assert found.declared[0]["limits"] == {}
    assert "no limit to raise" in found.warnings[0] and "ignores cpu_quota" in on_tools(found)[0]
    assert "cpus: in place of cpu_quota: and cpu_period:, which only Docker Compose" in found.warnings[0]


def test_an_override_file_that_is_not_named_is_noted(check):
    files = {"compose.yaml": image("cpus: 1"), "compose.override.yaml": service("cpus: 2")}
    assert "also reads compose.override.yaml" in str(check(files, only=["compose.yaml"]).notes)
    assert "also reads" not in str(check(files).notes)


def test_variables_that_differ_for_each_service_cannot_take_long(check):
    shared = f"x-ports: &ports [{', '.join(f'"$A-{"x" * 3000}{number}"' for number in range(100))}]\nservices:\n"
    services = "".join(f"  s{n}: {{image: a, environment: [A={n}], ports: *ports}}\n" for n in range(1000))
    assert "the values with variables add up to more than" in check({"c.yaml": shared + services}).errors[0]


@pytest.mark.parametrize(
    "keys", ["mem_reservation: '${GATE_NO}'", "deploy: {resources: {reservations: {memory: '${GATE_NO}'}}}"]
)
def test_the_variable_of_a_reservation_need_not_be_set(check, monkeypatch, keys):
    files = {"c.yaml": image(f"mem_limit: 64m, {keys}")}
    unset = check(files)
    assert (unset.code, unset.errors) == (0, [])
    assert memory_of(unset) == 64

    monkeypatch.setenv("GATE_NO", "1g")
    assert "below the reservation" in check(files).errors[0]
