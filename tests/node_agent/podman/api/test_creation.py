"""The command of a container tells its created limits, also after Podman has stored a raise."""

import pytest

from components.node_agent.podman.api.creation import created_by_command
from schemas.limits import Limits

RAISED = Limits(cpu_limit=800, memory_limit=256, cpu_shares=4096, cpuset_cpus="0")


def created(command, arguments=""):
    config = {"CreateCommand": f"{command} {arguments}".split(), "Cmd": arguments.split() or ["serve"]}
    return created_by_command(RAISED, config)


@pytest.mark.parametrize(
    "options",
    [
        "--cpus 0.2 --memory 64m --cpu-shares 512",
        "--cpus=.2 --memory=64M --cpu-shares=512 --memory-swap=1g",
        "--cpu-quota 10000 --cpu-period 50000 -m 67108864 -c 512",
        "--cpu-quota=20000 -dm 65536k -c512",
        "--cpus 1 --cpus 0.2 -m=64MiB -itc 512",
    ],
)
def test_each_spelling_of_the_limits_is_read(options):
    expected = Limits(cpu_limit=200, memory_limit=64, cpu_shares=512, cpuset_cpus="0")
    assert created(f"/usr/bin/podman -c 9 container run {options} image") == expected


@pytest.mark.parametrize("arguments", ["python -m http.server", "sh -c 7", "app --memory 32m run --cpus 4"])
def test_the_arguments_of_the_container_are_no_options(arguments):
    expected = Limits(cpu_limit=200, memory_limit=64, cpuset_cpus="0")
    assert created("podman create --cpus 0.2 -m 64m image", arguments) == expected


@pytest.mark.parametrize(
    ("command", "stored"),
    [
        ("podman pod create --cpus 1 --memory 1g --cpu-shares 512", Limits()),
        ("podman run --cpus 0.2 --memory 64m image", Limits(cpu_limit=200, memory_limit=64, cpu_shares=1024)),
    ],
    ids=["infra container", "default weight"],
)
def test_a_container_that_was_never_updated_has_its_stored_limits(command, stored):
    assert created_by_command(stored, {"CreateCommand": command.split()}) == stored


@pytest.mark.parametrize("command", ["", "podman kube play a.yaml", "podman system service", "podman run -m x i"])
def test_without_a_readable_command_the_creation_is_not_known(command):
    assert created(command) is None


def test_the_command_that_podman_has_stored_is_read(own_podman):
    own_podman.run("created", "sh", "-c", "sleep 1000", cpus=0.2, memory_mib=64)
    found = created_by_command(RAISED, own_podman.inspect("created")["Config"])
    assert found == Limits(cpu_limit=200, memory_limit=64, cpuset_cpus="0")
