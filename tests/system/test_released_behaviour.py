"""Behaviours that a later release once lost, on real containers of 64 MiB.

`tests/integration/test_released_behaviour.py` has their variants, and runs at every change.
"""

import json
import time

import pytest

from tests.cli.system import Configuration
from tests.fixtures.podman import Box
from tests.fixtures.waiting import eventually
from tests.system.bench import NODE, running

pytestmark = [pytest.mark.alone, pytest.mark.extended]

SERVICE = {"piriscale.class": "service"}
PEAK = "/bin/busybox dd if=/dev/zero bs={mib}M count=1 | /bin/busybox sleep 2"
WAITS = "trap '{peak}' USR1; while :; do /bin/busybox sleep 1000000 & wait; done"


@pytest.fixture(scope="module")
def system(module_podman):
    with running(
        {"podman_url": module_podman.url, "capacity": {"cpu": "2", "memory": 320}},
        resource_manager={"reserved": {"cpu": "0m", "memory": 0}, "absent_hold_s": 0},
        policy=[{"workload": name, "restore_after_s": "never"} for name in ("keeps", "takes")],
        monitoring={"thresholds": [{"workload": "job"}]},
    ) as bench:
        yield bench
        assert "Traceback" not in bench.log


@pytest.fixture
def start(module_podman, system):
    def start(name, mib, labels=SERVICE, then=""):
        """At SIGUSR1, the container holds `mib` for two seconds."""
        script = WAITS.format(peak=PEAK.format(mib=mib) + then)
        made = module_podman.run(name, "sh", "-c", script, cpus=None, memory_mib=64, labels=labels)
        system.client.await_message(
            f"node/{NODE}/permit/status", lambda one: made in [it["runtime_id"] for it in one["workloads"]]
        )
        return Box(module_podman, name, made)

    yield start
    module_podman.remove_containers()


def peak(system, box):
    """Returns when the agent has raised the limit."""
    mark = system.client.mark()
    box.podman.command("kill", "--signal", "USR1", box.name)
    system.client.await_message(f"node/{NODE}/instant", lambda one: one["workload_id"] == box.name, since=mark)


def finals(system, name):
    return [
        one for one in system.client.heard("scaling/status") if one["workload_id"] == name and "outcome" in one
    ]


def test_a_raise_that_never_returns_outlasts_a_restart(system, start):
    box = start("keeps", 58)
    peak(system, box)
    eventually(lambda: finals(system, box.name), "Podman knows of the raise")
    raised = box.memory
    box.podman.command("restart", "--time", "0", box.name)
    time.sleep(3)  # the raise would have ended by now
    eventually(lambda: Box(box.podman, box.name, box.id).memory == raised > 64 << 20, "it has its raise")


def test_a_job_that_ends_soon_after_its_raise_has_one_counted_final_status(system, start):
    box = start("job", 100, {}, then="; exit 0")
    before = system.metric("piriscale_scaling_actions_total", outcome="COMPLETED")
    peak(system, box)
    eventually(lambda: finals(system, box.name), "its final status")
    (final,) = finals(system, box.name)
    assert (final["outcome"], final["actual"]["memory_limit"] > 100) == ("COMPLETED", True)
    assert system.metric("piriscale_scaling_actions_total", outcome="COMPLETED") == before + 1
    assert not [one for one in system.client.heard(f"node/{NODE}/update") if one["workload_id"] == box.name]


def test_a_preallocation_is_back_soon_after_a_neighbours_peak(system, start):
    neighbour, ready = start("neighbour", 170), start("ready", 1, {"piriscale.preallocate": "memory"})
    eventually(lambda: ready.memory == 256 << 20, "it has its preallocation")
    eventually(lambda: finals(system, ready.name), "the call to Podman has ended, so it can give")
    began = time.monotonic()
    peak(system, neighbour)
    eventually(lambda: ready.memory < 200 << 20, "the neighbour has taken it")
    eventually(lambda: ready.memory == 256 << 20, "it is back")
    print(f"back {time.monotonic() - began:.1f} s after the start of a peak of 2 s")
    assert time.monotonic() - began < 45, "the usual return takes a minute"


def test_why_has_the_last_episode_after_a_harmless_peak(system, start):
    def why():
        return json.loads(Configuration(system.configuration, system.port).cli("why", "web", "--json").stdout)

    def reports(latency_ms, topic):
        system.client.say(f"metrics/{NODE}/app/web", {"latency_ms": latency_ms})
        time.sleep(0.2)
        return [one for one in system.client.heard(topic) if one["workload_id"] == "web"]

    box = start("web", 100, {"piriscale.latency-ms": "100"})
    eventually(lambda: reports(900, "perf/degraded"), "it is late")
    eventually(lambda: reports(10, "perf/recovered"), "it has recovered")
    time.sleep(3)  # so that the peak is no part of the episode
    peak(system, box)
    eventually(lambda: why()["peak"] and why()["cause"] == "MEMORY_LIMIT", "the peak is explained")
    assert why()["episode"]["episode_id"] == reports(10, "perf/recovered")[0]["episode_id"]


def test_a_raise_that_never_returns_stays_beside_a_preallocation_that_lacks_it(system, start):
    """The name "keeps" would bring the raise of an earlier test with it."""
    keeps, ready = start("takes", 170), start("lacks", 1, {"piriscale.preallocate": "memory"})
    eventually(lambda: ready.memory == 256 << 20, "it has its preallocation")
    eventually(lambda: finals(system, ready.name), "the call to Podman has ended, so it can give")
    peak(system, keeps)
    eventually(lambda: keeps.memory > 170 << 20, "it has taken a part of the preallocation")
    time.sleep(25)  # release 0.8.0 had taken the raise back by now
    assert keeps.memory > 170 << 20
