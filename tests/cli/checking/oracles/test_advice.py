"""Each format of `recommend`, applied with the real tool, changes exactly the advised values and containers."""

import re
import shlex
from pathlib import Path

import pytest
import yaml

from components.cli.advice.fit import Nodes
from components.cli.advice.pasting import print_to_paste
from components.cli.advice.spelling import Format
from components.cli.demo.private_podman import IMAGE
from components.cli.readers.quadlet.units import Units
from schemas.limits import Limits
from schemas.messages.sizing import Recommendation
from tests.cli.checking.oracles.compose_files import compose_files
from tests.cli.checking.oracles.kube_files import kube_files, template_of
from tests.cli.checking.oracles.quadlet_files import quadlet_files
from tests.cli.checking.oracles.seeds import Dice, Files, seeds
from tests.cli.checking.oracles.test_reading import read
from tests.cli.checking.oracles.tools import RefusedError

NAV = {"recommended": Limits(cpu_limit=250, memory_limit=200), "memory_max": 800}
MAY_BE_BY_HAND = {"extra", "nav", "child", "far"}
"""The generator's services that are included, extended, or extend another."""


def some_advice(dice):
    limits = dice.pick(
        Limits(cpu_limit=350, memory_limit=200),
        Limits(cpu_limit=3000, memory_limit=72),
        Limits(cpu_limit=1250),
        Limits(memory_limit=333),
    )
    return {
        "recommended": limits,
        "memory_max": dice.pick(None, 2000) if limits.memory_limit else None,
        "cpu_max": dice.pick(None, 4000, 3500) if limits.cpu_limit else None,
    }


def with_advice(created, advice):
    labels = dict(created.labels)
    if advice.get("memory_max"):
        labels["memory-max"] = f"{advice['memory_max']}Mi"
    if advice.get("cpu_max"):
        labels["cpu-max"] = f"{advice['cpu_max']}m"
    limits = advice["recommended"]
    return created._replace(
        cpu=limits.cpu_limit or created.cpu, memory=limits.memory_limit or created.memory, labels=labels
    )


@pytest.fixture
def printed(tools, capsys):
    """What `recommend` prints for advice by the names of containers, which the agent would report as they are."""

    def text(form, advised):
        recommendations = [
            Recommendation(
                node="hpc-1",
                workload_id=name,
                observed_s=60,
                current=Limits(),
                deployment=tools.deployment(name),
                **advice,
            )
            for name, advice in advised.items()
        ]
        capsys.readouterr()
        print_to_paste(form, recommendations, Nodes(recommendations), ())
        output = capsys.readouterr()
        print(output.out, output.err)
        return output

    return text


def advise_compose(tools, printed, before, by_service, file="advice.yaml"):
    """Runs the command at the top of the advice. Returns the containers, its options, and what is left by hand."""
    services = {name: tools.deployment(name).member for name in before}
    advised = {name: by_service[service] for name, service in services.items() if service in by_service}
    output = printed(Format.COMPOSE, advised)
    Path(file).write_text(output.out)
    options = shlex.split(re.search(r"^#   podman-compose (.*) up -d$", output.out, re.MULTILINE)[1])
    options[options.index("THIS-FILE")] = str(Path(file).absolute())
    by_hand = dict(re.findall(r"no override can give (\S+) its advice; .* at (\S+):\d+: ", output.err))

    after = tools.compose(*options)

    changed = {name: advice for name, advice in advised.items() if services[name] not in by_hand}
    assert after == before | {name: with_advice(before[name], advice) for name, advice in changed.items()}
    return after, options, by_hand


@seeds(0, 25, 27)
def test_compose(tools, folder, printed, seed):
    files, dice = compose_files(seed, may_be_wrong=False), Dice(seed)
    files.write()
    options = [f"--file={name}" for name in files.named]
    try:
        containers = tools.compose(*options)
    except RefusedError:
        pytest.skip("podman-compose cannot start the project of this seed")
    is_dockers = docker_takes(tools, options)
    services = sorted({tools.deployment(name).member for name in containers})
    for file in ("first.yaml", "second.yaml"):  # the second advice meets the first among the project's files
        chosen = dice.sample(services, dice.randint(1, len(services)))
        by_service = {service: some_advice(dice) for service in chosen}
        try:
            containers, options, by_hand = advise_compose(tools, printed, containers, by_service, file)
        finally:
            print(files)
        assert by_hand.keys() <= MAY_BE_BY_HAND or has_bare_maximum(files), "most advice is applied"
        assert not is_dockers or docker_takes(tools, options)


def docker_takes(tools, options):
    try:
        tools.docker_compose(*options)
    except RefusedError as refusal:
        print(refusal)
        return False
    return True


def has_bare_maximum(files):
    """A whole number cannot be overridden with a fraction."""
    return any(re.search(r"cpu-max: \d", text) for text in files.texts.values())


def service(keys):
    return f"{{image: '{IMAGE}', command: [/bin/busybox], network_mode: none, {keys}}}"


DEPLOY = "deploy: {resources: {limits: {cpus: 0.5, memory: 64m}}}"
PROJECTS = {
    "another service extends it": {
        "compose.yaml": f"services:\n  nav: {service('mem_limit: 64m')}\n  two: {{extends: nav, mem_limit: 1g}}"
    },
    "it extends a file": {
        "compose.yaml": "services: {nav: {extends: {file: base/b.yaml, service: b}}}",
        "base/b.yaml": f"services: {{b: {service(DEPLOY)}}}",
    },
    "it has two files": {
        "compose.yaml": f"services: {{nav: {service('mem_limit: 64m')}}}",
        "compose.override.yaml": "services: {nav: {labels: [piriscale.class=service]}}",
    },
    "it has a whole number of CPUs": {
        "compose.yaml": f"services: {{nav: {service('cpus: 1, labels: {piriscale.memory-max: 268435456}')}}}"
    },
}


@pytest.mark.parametrize("name", PROJECTS)
def test_a_compose_service_gets_its_advice_if(tools, folder, printed, name):
    Files(PROJECTS[name]).write()
    _, _, by_hand = advise_compose(tools, printed, tools.compose(), {"nav": NAV})
    assert by_hand == {}


def test_the_command_keeps_the_name_and_the_profiles_of_a_project_in_another_folder(tools, folder, printed):
    Files({"sub/a.yaml": f"services: {{nav: {service('profiles: [debug]')}}}"}).write()
    before = tools.compose("-p", "other", "--profile=debug", "--file=sub/a.yaml")
    assert advise_compose(tools, printed, before, {"nav": NAV})[2] == {}


def test_an_advice_may_replace_the_file_of_the_last_one(tools, folder, printed):
    Files(PROJECTS["it has two files"]).write()
    before, first_options, _ = advise_compose(tools, printed, tools.compose(), {"nav": NAV})
    Path("advice.yaml").write_text("")  # as the shell does for `>advice.yaml`
    later = NAV | {"recommended": Limits(cpu_limit=500, memory_limit=100)}
    assert advise_compose(tools, printed, before, {"nav": later})[1] == first_options


def test_the_limits_of_an_included_file_are_left_to_its_owner(tools, folder, printed):
    Files({"compose.yaml": "include: [sub.yaml]", "sub.yaml": f"services: {{nav: {service(DEPLOY)}}}"}).write()
    _, _, by_hand = advise_compose(tools, printed, tools.compose(), {"nav": NAV})
    assert by_hand == {"nav": str(folder / "sub.yaml")}


@seeds(18, 24, 28)
def test_quadlets(tools, folder, printed, seed):
    files, dice = quadlet_files(seed, may_be_wrong=False), Dice(seed)
    paths = files.write()
    before = tools.quadlets(folder)
    units = {declared.workload: Path(declared.service) for declared in read(paths).containers}
    name = dice.choice(
        sorted(name for name, unit in units.items() if unit.suffix == ".container" and not unit.stem.endswith("@"))
    )
    advice, target = some_advice(dice), units[name]
    has_drop_ins = any(".conf:" in line.place for line in Units().read(target).lines)
    if has_drop_ins or target.is_symlink():
        target = Path(f"{target}.d/zz-advice.conf")
        target.parent.mkdir(exist_ok=True)

    with target.open("a") as file:
        file.write(printed(Format.QUADLET, {name: advice}).out)

    print(files)
    assert tools.quadlets(folder) == before | {name: with_advice(before[name], advice)}
    assert list(read(paths).mistakes) == []


def test_quadlet_advice_can_be_appended_to_a_file_without_a_last_newline(tools, folder, printed):
    (folder / "nav.container").write_text(unit := f"[Container]\nNetwork=none\nExec=/bin/busybox\nImage={IMAGE}")
    before = tools.quadlets(folder)
    (folder / "nav.container").write_text(unit + printed(Format.QUADLET, {"systemd-nav": NAV}).out)
    assert tools.quadlets(folder) == {"systemd-nav": with_advice(before["systemd-nav"], NAV)}


@seeds(0, 1, 2)
def test_podman(tools, printed, seed):
    dice = Dice(seed)
    cpu = dice.pick("", "--cpus=2", "--cpu-quota=50000", "--cpu-period=20000 --cpu-quota=10000")
    memory = dice.pick("", "-m 1g", "-m 64m --memory-swap=64m", "-m 64m --memory-swap=-1")
    labels = [f"--label={key}={text}" for key, text in dice.labels().items()]
    create = ("create", "--replace", "--name=nav", "--network=none", *cpu.split(), *memory.split(), *labels)
    tools.command(*create, IMAGE, "/bin/busybox")
    before, advice = tools.containers(), some_advice(dice)

    tools.command(*create, *printed(Format.PODMAN, {"nav": advice}).out.split(), IMAGE, "/bin/busybox")

    assert tools.containers() == {"nav": with_advice(before["nav"], advice)}


@seeds(4, 13, 34)
def test_kube(tools, folder, printed, seed):
    files, dice = kube_files(seed, may_be_wrong=False), Dice(seed)
    [path] = files.write()
    before = tools.kube_play(path)
    name, advice = dice.choice(sorted(before)), some_advice(dice)
    patch = yaml.safe_load(printed(Format.KUBE, {name: advice}).out)

    documents = list(yaml.safe_load_all(path.read_text()))
    workloads = [item for document in documents for item in document.get("items", [document])]
    [workload] = [item for item in workloads if name.startswith(item["metadata"]["name"])]
    merge(template_of(workload), patch)
    path.write_text(yaml.safe_dump_all(documents))

    # The labels of a pod are those of all its members.
    shared = advice | {"recommended": Limits()}
    members = {other: with_advice(before[other], shared) for other in before if other[:3] == name[:3]}
    assert tools.kube_play(path) == before | members | {name: with_advice(before[name], advice)}


def merge(target, patch):
    """As a person does, or Kustomize: maps by their keys, and containers by their names."""
    for key, value in patch.items():
        if key == "containers":
            for container in value:
                merge(next(own for own in target[key] if own["name"] == container["name"]), container)
        elif isinstance(value, dict):
            target[key] = dict(target.get(key, {}))
            merge(target[key], value)
        else:
            target[key] = value
