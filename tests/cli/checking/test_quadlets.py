"""Quadlets are read as Podman's generator and systemd read them."""

import pytest

from components.cli.readers.quadlet.syntax import words_of

HEAD = "[Container]\nImage=localhost/a\n"
NODE = 'capacity = { cpu = "4", memory = "2Gi" }'
CAMERA = {"cam@.container": HEAD + "PodmanArgs=--memory=800m\n"}
INSTANCES = {f"cam@{name}.container": "cam@.container" for name in "abc"}


def memory_of(found):
    return {declared["workload_id"]: declared["limits"].get("memory_limit") for declared in found.declared}


@pytest.mark.parametrize(
    "lines",
    [
        "Label=description=Bob's\nMemory=64m",
        "PodmanArgs=--cpus=0.5 \\ \n  --memory=64m",
        "PodmanArgs=--memory=6\\\n# why\n\n  4m",
        "PodmanArgs=--memory\nPodmanArgs=64MiB",
        "PodmanArgs=--memory=${GATE_SIZE}\n[Service]\nEnvironment=GATE_SIZE=64m",
        "PodmanArgs=$GATE_ALL\n[Service]\nEnvironment='GATE_ALL=--rm -m 64m'",
        "Memory=64m\n[Service]\nMemoryMax=1G\nCPUQuota=",
        "[Service]\nMemoryMax=3.13%",
        "PodmanArgs=--memory=64m --hostname #1 --env 'A=b # c'",
        "Memory=64m\n[Service]\nType=simple\nType=oneshot\nKillMode=control-group",
    ],
)
def test_what_quadlet_takes_passes(check, lines):
    found = check({"nav.container": HEAD + lines}, toml=NODE)
    assert (found.code, memory_of(found)) == (0, {"systemd-nav": 64})


@pytest.mark.parametrize(
    ("lines", "cause"),
    [
        ("PodmanArgs=--memory=256Mi", "Podman 5 and Docker Compose refuse the size '256Mi'; write 256m"),
        ("PodmanArgs=--memory=${GATE_NO:-64m}", "systemd fills in only ${NAME}"),
        ("PodmanArgs=--memory=$GATE_NO", "systemd fills in only ${NAME}"),
        ("PodmanArgs=--memory=${GATE_NO}", "set it with Environment="),
        ("PodmanArgs=--cpu=1", "Podman has no option '--cpu'"),
        ("PodmanArgs=--cpus=1 --cpu-quota=5000", "refuses --cpus beside --cpu-quota"),
        ("PodmanArgs=--cpus=1e99", "too many"),
        ("PodmanArgs=-m 1g --memory-swap=512m", "--memory-swap includes the memory"),
        ("Memory=99999p", "too large"),
        ("Label=piriscale.probe=:80/a%20b", "no specifier %2"),
        ("Label=a=\0", "NUL"),
    ],
)
def test_what_cannot_start_is_an_error_with_its_line(check, lines, cause):
    found = check({"nav.container": HEAD + lines})
    [error] = found.errors
    assert error.startswith("nav.container:3: ") and cause in error


@pytest.mark.parametrize(
    ("name", "text", "cause"),
    [
        ("a.container", HEAD + "[Service]\nMemoryMax=9000P", "a.container:4: MemoryMax is too large"),
        ("a.container", HEAD + "[Service]\nMemoryMax=512", "a.container:4: MemoryMax is too small"),
        ("a.container", "\ufeff" + HEAD, "a.container:1: Quadlet refuses a byte order mark"),
        ("a.kube", "[Kube]\nYaml=a\0.yaml", "a.kube:2: this line has a NUL"),
    ],
)
def test_an_unusable_file_gets_its_cause(check, name, text, cause):
    assert check({name: text}).errors[0].startswith(cause)


@pytest.mark.parametrize(
    ("lines", "remedy"),
    [
        ("CPUQuota=50%", "Quadlet makes no unit; move it to [Service]"),
        ("MemoryMax=64M", "Quadlet makes no unit; move it to [Service]"),
        ("memory=64m", "Quadlet makes no unit; write Memory"),
        ("Image=", "either Image= or Rootfs="),
        ("[Service]\nType=simple", "is not notify or oneshot, so Quadlet makes no unit"),
        ("[Service]\nKillMode=none", "is not mixed or control-group, so Quadlet makes no unit"),
        ("PodmanArgs=--memory=64m # enough", "give it a line of its own"),
        ("PodmanArgs=--memory 64m #enough", "give it a line of its own"),
        ("Pod=car", "write Pod=car.pod"),
        ("[Install]\nMemoryMax=64M", "no effect in [Install]; move it to [Service]"),
        ("[Service]\nMemory=64m", "no effect in [Service]; move it to [Container]"),
        ("[Service]\nMemoryMax=64m", "systemd cannot read this MemoryMax"),
        ("Label=team=maps\\\n  piriscale.enabled=false", "put a space before a backslash"),
        ("Label=description=Bob's piriscale.enabled=false", "close each quote"),
        ("PodmanArgs=--memory=64m --env=A=\\d", "Quadlet drops this whole PodmanArgs"),
        ("PodmanArgs=--memory=64m \\\n# the end\n", "ends in a backslash"),
        ("Exec=run[Container]\nPodmanArgs=--memory=64m", "begin a new line before it"),
        ("Label=piriscale.lend=true\nLabel=piriscale.lend=false", "gives it another value"),
        ("PodmanArgs=-l piriscale.lend=true\n[Container]\nLabel=piriscale.lend=false", "gives it another value"),
    ],
)
def test_what_is_dropped_is_a_warning(check, lines, remedy):
    found = check({"nav.container": HEAD + lines})
    [warning] = found.warnings
    assert found.code == 1 and remedy in warning


POD = "kind: Pod\nmetadata: {name: p}\nspec: {containers: [{name: a}]}"


@pytest.mark.parametrize("value", ['"p.yaml', "'p.yaml", 'p.yaml"'])
def test_quadlet_drops_a_yaml_key_with_an_open_quote(check, value):
    found = check({"a.kube": f"[Kube]\nYaml={value}", "p.yaml": POD}, only=["a.kube"])
    assert (found.code, found.declared) == (1, [])
    assert "is not closed" in str(found.warnings) and "Quadlet makes no unit" in str(found.warnings)


@pytest.mark.parametrize(("value", "file"), [('"my p.yaml"', "my p.yaml"), (r"p\x2d1.yaml", r"p\x2d1.yaml")])
def test_a_yaml_key_may_have_quotes_but_no_escapes(check, value, file):
    found = check({"a.kube": f"[Kube]\nYaml={value}", file: POD}, only=["a.kube"])
    assert (found.code, list(found.services)) == (0, ["p/a"])


def test_a_later_section_may_override_a_label(check):
    files = {"a.container": HEAD + "Label=piriscale.lend=true\n[Container]\nLabel=piriscale.lend=false"}
    found = check(files)
    assert (found.code, found.declared[0]["labels"]) == (0, {"lend": "false"})


def test_a_share_of_the_memory_is_one_of_the_node(check):
    labels = "Label=piriscale.class=service piriscale.scale-unit=true\n"
    files = {"nav.container": HEAD + labels + "[Service]\nMemoryMax=25%"}
    assert memory_of(check(files, toml=NODE)) == {"systemd-nav": 512}
    unknown = check(files)
    assert (unknown.code, memory_of(unknown)) == (0, {"systemd-nav": None})
    assert "MemoryMax=25% is a share of the node, so it is not counted" in str(unknown.notes)


def test_specifiers_are_filled_in_unless_only_the_node_knows_them(check):
    known = check({"nav.container": HEAD + "Label=piriscale.name=%N"})
    assert (known.code, known.declared[0]["labels"]) == (0, {"name": "nav"})
    unknown = check({"nav.container": HEAD + "Label=piriscale.name=%H-nav"})
    assert (unknown.code, unknown.declared[0]["labels"]) == (0, {})
    assert "piriscale.name is not checked" in str(unknown.notes)


def test_a_variable_from_outside_the_unit_is_noted(check, monkeypatch):
    monkeypatch.setenv("GATE_SIZE", "96m")
    unit = HEAD + "Memory=${GATE_SIZE}\n[Service]\nEnvironment=GATE_SIZE=64m\n"
    own = check({"a.container": unit})
    assert (memory_of(own), "GATE_SIZE" in str(own.notes)) == ({"systemd-a": 64}, False)
    of_file = check({"a.container": unit + "EnvironmentFile=/etc/default/a"})
    assert (memory_of(of_file), "GATE_SIZE" in str(of_file.notes)) == ({"systemd-a": 96}, True)


@pytest.mark.parametrize(
    "named", [[*CAMERA, *INSTANCES], [*CAMERA], [*INSTANCES]], ids=["all", "template", "links"]
)
def test_each_instance_of_a_template_counts_and_the_template_does_not(check, named):
    found = check(CAMERA, links=INSTANCES, only=named, toml=NODE)
    assert memory_of(found) == {"systemd-cam_a": 800, "systemd-cam_b": 800, "systemd-cam_c": 800}
    assert "add up to 2.3 GiB" in found.warnings[0]


def test_the_name_of_an_instance_is_shown_and_a_password_is_not(check):
    found = check(
        {"cam@a.container": HEAD + "Label=piriscale.probe=ftp://me:secret@host.pod\nLabel=piriscale.probe=:1"}
    )
    assert "because cam@a.container:4 gives" in found.warnings[0]
    assert "secret" not in str(check({"cam@a.container": HEAD + "Memory=ftp://me:secret@host.pod"}))


def test_a_template_without_instances_counts_once(check):
    found = check(CAMERA | {"cam@a.container.d/1.conf": "[Container]\nMemory=1g"}, only=CAMERA)
    assert (found.code, list(memory_of(found).values())) == (0, [800])
    assert "it counts once" in str(found.notes) and "only if cam@a.container exists" in str(found.notes)


def test_the_drop_in_of_an_instance_counts_for_that_instance(check):
    drop_in = {"cam@a.container.d/l.conf": "[Container]\nLabel=piriscale.clas=service"}
    [warning] = check(CAMERA | drop_in, links=INSTANCES, only=CAMERA).warnings
    assert warning.startswith("cam@a.container.d/l.conf:2: cam@a.container: ") and "piriscale.class?" in warning


def test_a_container_that_cannot_be_read_is_named_once_beside_pods(check):
    pods = {"a.pod": "[Pod]", "b.pod": "[Pod]"}
    found = check(pods | {"x.container": "nonsense", "y.container": HEAD + "Pod=b.pod"}, only=pods)
    assert (len(found.errors), list(found.services)) == (1, ["y.container"])


def test_a_key_that_older_quadlets_lack_is_noted_once(check):
    found = check({"a.container": HEAD + "Memory=64m", "b.container": HEAD + "Memory=64m"})
    assert sum("needs Podman 5.5" in note for note in found.notes) == 1


@pytest.mark.parametrize(
    ("value", "words"),
    [
        ("a  'b c'\t\"d\"e", ["a", "b c", "de"]),
        (r"a\sb \x41\101\u0041 \\ \"", ["a b", "AAA", "\\", '"']),
        ("a 'b c", ["a", "b c"]),
        ('a "" b', ["a"]),
    ],
)
def test_words_are_split_as_quadlet_does(value, words):
    assert words_of(value) == words


@pytest.mark.parametrize(("labels", "code"), [("", 0), ("Label=piriscale.class=service", 1)])
def test_a_name_that_is_too_long_for_piriscale_is_reported(check, labels, code):
    found = check({"a.container": f"{HEAD}Memory=64m\nContainerName={'a' * 129}\n{labels}"})
    assert found.code == code and "1 to 128 characters" in str(found.warnings + found.notes)


@pytest.mark.parametrize(("option", "refused"), [("--memory-reservation", "1g"), ("--memory-swap", "32m")])
def test_the_variable_of_a_reservation_or_of_swap_need_not_be_set(check, monkeypatch, option, refused):
    files = {"nav.container": HEAD + f"PodmanArgs=--memory=64m {option}=${{GATE_NO}}"}
    unset = check(files)
    assert (unset.code, memory_of(unset)) == (0, {"systemd-nav": 64})

    monkeypatch.setenv("GATE_NO", refused)
    assert check(files).code == 2
