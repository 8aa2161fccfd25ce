"""Instant raises on real containers, with default settings, on a node that has memory for one peak at a time."""

import shutil
import signal
import time
from functools import partial
from pathlib import Path

import psutil
import pytest

from components.cli.demo.twins import CREATED_MIB, SCRIPT, survives_its_peak
from tests.cli.system import Configuration
from tests.fixtures.podman import Box
from tests.fixtures.waiting import eventually
from tests.system.bench import NODE, running

pytestmark = pytest.mark.alone

SERVICE = {"piriscale.class": "service"}
NODE_MIB = 5 * CREATED_MIB
STATUS = f"node/{NODE}/permit/status"


@pytest.fixture(scope="module")
def system(module_podman):
    with running(
        {"podman_url": module_podman.url, "capacity": {"cpu": "2", "memory": NODE_MIB}},
        resource_manager={"reserved": {"cpu": "0m", "memory": 0}, "absent_hold_s": 0},
    ) as bench:
        yield bench
        assert "Traceback" not in bench.log


@pytest.fixture
def start(module_podman, system):
    def start(name, *command, cpus=None, labels=SERVICE):
        command = command or ("sh", "-c", SCRIPT)
        made = module_podman.run(name, *command, cpus=cpus, memory_mib=CREATED_MIB, labels=labels)
        if labels == SERVICE:
            system.client.await_message(
                STATUS, lambda status: made in [one["runtime_id"] for one in status["workloads"]]
            )
        return Box(module_podman, name, made)

    yield start
    module_podman.remove_containers()


def watcher_of(system):
    children = psutil.Process(system.system._child.pid).children(recursive=True)
    (found,) = [one for one in children if "components.node_agent.watcher.process" in " ".join(one.cmdline())]
    return found


def shows_instantly(limit, state):
    return state["sync_state"] == "SYNCHRONIZED" and state.get("instant") == {"memory_limit": limit}


def test_two_services_take_turns_with_memory_that_is_enough_for_one(system, start):
    boxes = [start("first"), start("second")]
    twin = start("twin", labels=SERVICE | {"piriscale.instant": "false"})
    begin = system.client.mark()
    for box in boxes * 2:
        mark = system.client.mark()
        assert survives_its_peak(box.podman, box.name)
        state = system.client.state(NODE, box.name, partial(shows_instantly, box.memory >> 20), since=mark)
        assert state["instant"]["memory_limit"] > state["baselines"]["memory_limit"]["value"] == CREATED_MIB
        assert sum(one.memory >> 20 for one in (*boxes, twin)) <= NODE_MIB
    raised = {one["workload_id"] for one in system.client.heard(f"node/{NODE}/instant", begin)}
    assert raised == {"first", "second"}
    assert not [one for one in system.client.heard("scaling/action", begin) if "memory_limit" in one["target"]]
    assert not survives_its_peak(twin.podman, "twin")


def test_a_throttled_service_is_raised_and_keeps_its_baseline(system, start):
    box = start("busy", "sh", "-c", "trap 'while :; do :; done' USR1; /bin/busybox sleep 1000 & wait", cpus=0.1)
    eventually(lambda: psutil.Process(box.pid).create_time() + 3.5 < time.time(), "its start is over")
    mark = system.client.mark()
    box.podman.command("kill", "--signal", "USR1", box.name)
    change = system.client.await_message(f"node/{NODE}/instant", lambda _: True, since=mark)
    # A throttled start may already have caused an ordinary raise.
    assert change["after"] == {"cpu_limit": 2 * change["before"]["cpu_limit"]}
    state = system.client.state(
        NODE,
        "busy",
        lambda one: one["sync_state"] == "SYNCHRONIZED" and one["desired"]["cpu_limit"] > 400,
        since=mark,
    )
    assert state["baselines"]["cpu_limit"]["value"] == 100


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_a_watcher_that_dies_or_hangs_is_reported_and_replaced(system, start, fault):
    box = start(f"after-{fault.name}")
    mark, watcher = system.client.mark(), watcher_of(system)
    watcher.send_signal(fault)
    system.client.await_message(STATUS, lambda one: "it is started again" in one.get("problem", ""), since=mark)
    eventually(lambda: "problem" not in system.client.heard(STATUS, mark)[-1], "a watcher works again")
    assert not watcher.is_running()
    assert survives_its_peak(box.podman, box.name)


def test_a_peak_survives_after_the_watchers_folder_was_removed(system, start):
    before = start("before-removal")
    assert survives_its_peak(before.podman, before.name)
    folder = Path(watcher_of(system).cmdline()[-2])
    folder.rename(gone := folder.with_suffix(".gone"))  # the agent would refill it during a slow removal
    shutil.rmtree(gone)
    after = start("after-removal")
    assert survives_its_peak(after.podman, after.name)
    assert (folder / "instant.json").exists()
    assert (
        system.client.state(NODE, before.name, lambda _: True)["baselines"]["memory_limit"]["value"] == CREATED_MIB
    )


def test_the_views_show_a_raise_and_a_pause_ends_the_permit(system, start):
    box = start("shown", "sh", "-c", "trap 'while :; do :; done' USR1; /bin/busybox sleep 1000 & wait", cpus=0.1)
    cli = Configuration(system.configuration, system.port).cli
    eventually(lambda: psutil.Process(box.pid).create_time() + 3.5 < time.time(), "its start is over")
    box.podman.command("kill", "--signal", "USR1", box.name)
    eventually(lambda: "it was throttled for" in cli("history", "shown").stdout, "the history has the raise")
    paused = cli("pause", "shown")
    try:
        assert (paused.exit_code, paused.stderr) == (0, "")
        assert system.metric("piriscale_permitted_workloads") == 0
        assert system.metric("piriscale_instant_changes_total", resource="cpu", direction="raise") >= 1
        assert "RECONCILE" not in cli("history", "shown", "--wide").stdout
        assert "last raised instantly" in cli("why", "shown").stdout
    finally:
        cli("resume")
