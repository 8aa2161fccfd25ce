"""What `status` and Prometheus show of real containers that preallocation has given all of their node's CPU."""

import pytest

from tests.cli.system import Configuration, until
from tests.system.bench import NODE, running

PREALLOCATE = {"piriscale.preallocate": "true"}


@pytest.mark.slow
def test_a_node_that_is_full_of_preallocation_is_well(own_podman):
    with running({"podman_url": own_podman.url}) as system:
        cli = Configuration(system.configuration, system.port).cli
        cpus = system.client.heard(f"resources/capacity/{NODE}")[-1]["available"]["cpu"] // 3 / 1000
        own_podman.run("web", cpus=cpus, memory_mib=64, labels=PREALLOCATE | {"piriscale.priority": "90"})
        own_podman.run("db", cpus=cpus, memory_mib=64, labels=PREALLOCATE)

        def gauge(name, workload):
            return system.metric(f"piriscale_{name}", workload=workload)

        for name in ("web", "db"):
            until(lambda n=name: gauge("preallocated_memory_bytes", n) == 192 * 2**20, f"memory for {name}")
        until(lambda: gauge("preallocated_cpu_cores", "web") > 0.9 * cpus, "the free CPU for web")
        assert gauge("preallocated_cpu_cores", "db") == gauge("extra_cpu_cores", "web") == 0
        assert gauge("preallocation_missing_cpu_cores", "db") > 0
        status = cli("status")
        assert (status.exit_code, status.stdout.splitlines()[0]) == (0, "✓ all is well"), status.stdout
        assert "CPU, 384 MiB · no CPU is preallocated for db" in status.stdout
        assert "(preallocation)" in system.log and "a raise had to go back" not in system.log

        own_podman.command("stop", "--time", "0", "web")
        until(lambda: "stopped" in cli("status", "web").stdout, "web is shown as stopped")
        assert (status := cli("status")).exit_code == 0, status.stdout
