"""What a real Podman does with careless calls, and what it tells: why the agent asks and reads as it does."""

import json
from pathlib import Path

from components.node_agent.podman.api.rest import full_set
from schemas.limits import Limits
from tests.fixtures.podman import FaultyPodman, MakeBox
from tests.node_agent.updater import Updater

RATES = {"read-bps": "100mb", "write-bps": "90mb", "read-iops": 9000, "write-iops": 8000}

MIB = 1024 * 1024


def test_podman_says_done_to_a_body_in_a_wrapper_and_does_nothing(box: MakeBox, update: Updater) -> None:
    container = box(cpus=0.5, memory_mib=64)
    before = container.everything
    update.runtime._rest.update(container.id, {"resources": {"cpu": {"quota": 30_000, "period": 100_000}}})
    assert container.everything == before


def test_podman_gives_more_cpu_than_the_machine_has(box: MakeBox, update: Updater) -> None:
    """So nobody but the agent refuses it."""
    container = box(cpus=0.5)
    more = update.runtime.host().total.cpu + 14_000
    update.runtime.update(update.runtime.resolve(container.name), Limits(cpu_limit=more))
    assert container.quota_and_period[0] == more * 100


def test_what_podman_tells_of_limits_is_not_what_is_in_force(
    box: MakeBox, update: Updater, private_podman: FaultyPodman
) -> None:
    container = box(cpus=0.5, memory_mib=64)
    container.write_cpu(30_000)
    container.write_memory(48 * MIB)
    host_config = private_podman.inspect(container.name)["HostConfig"]
    assert isinstance(host_config, dict)
    assert host_config["Memory"] == 64 * MIB
    limits = update.runtime.read(update.runtime.resolve(container.name)).limits
    assert (limits.cpu_limit, limits.memory_limit) == (300, 48)


def test_the_kernel_rounds_memory_down_to_the_page_and_the_agent_to_the_mib(box: MakeBox, update: Updater) -> None:
    container = box(memory_mib=64)
    container.write_memory(60 * MIB - 1)
    assert container.memory == 60 * MIB - 4096
    assert update.runtime.read(update.runtime.resolve(container.name)).limits.memory_limit == 59


def test_a_weight_that_the_kernel_would_bend_is_never_asked_for(box: MakeBox, update: Updater) -> None:
    """Podman fails at 1 and at 300000, though the kernel then shows 2 and 262144: the schema refuses both."""
    container = box()
    for shares in (2, 262_144):
        result = update(container, cpu_shares=shares)
        assert result.success, result.message
        assert result.actual is not None
        assert result.actual.cpu_shares == shares


def test_what_is_repeated_for_podman_5_1_is_what_a_real_podman_stored(box, update):
    """The OCI specification of the container is the reference. Its rules for device access cannot be repeated."""
    disks = (path for path in Path("/dev").glob("*d[a-z]") if path.is_block_device())
    rates = [f"--device-{what}={disk}:{rate}" for disk in [*disks][:1] for what, rate in RATES.items()]
    container = box(cpus=0.5, memory_mib=64, options=["--cpu-shares=512", "--memory-reservation=32m", *rates])
    inspected = update.runtime._rest.inspect(container.name)
    stored = json.loads(Path(inspected["OCIConfigPath"]).read_text())["linux"]["resources"]
    own = update.runtime._kernel.own_values(update.runtime.resolve(container.name))
    assert full_set({}, own, inspected["HostConfig"]) == {key: stored[key] for key in stored.keys() - {"devices"}}
