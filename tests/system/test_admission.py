"""Capacity is never given twice, whoever asks at the same moment."""

import time
from functools import partial

import pytest

from tests.fixtures.podman import Box, MakeBox
from tests.system.bench import NODE, Bench, running
from tests.system.foreign import Body

RACES = (pytest.param(20), pytest.param(200, marks=[pytest.mark.extended, pytest.mark.timeout(400)]))
STEP = 200
"""What each of the two asks for more, millicores."""


@pytest.mark.parametrize("races", RACES)
def test_two_requests_at_once_for_the_last_room_exactly_one_is_granted(
    races: int, bench: Bench, box: MakeBox
) -> None:
    first, second = (box(cpus=0.2, memory_mib=32) for _ in range(2))
    for container in (first, second):
        bench.client.state(NODE, container.name, lambda b: "actual" in b)
    free = bench.free_cpu()
    since = bench.client.mark()
    filler = box(cpus=(free - STEP) / 1000, memory_mib=32)
    bench.client.await_message(f"resources/capacity/{NODE}", lambda b: b["available"]["cpu"] == STEP, since=since)
    for race in range(races):
        asked = [bench.client.scale(NODE, c.name, target={"cpu_limit": 200 + STEP}) for c in (first, second)]
        outcomes = [bench.client.final(action) for action in asked]
        granted = [final for final in outcomes if final["outcome"] == "COMPLETED"]
        refused = [final for final in outcomes if final["outcome"] == "REJECTED"]
        assert (len(granted), len(refused)) == (1, 1), (race, outcomes)
        assert refused[0]["reason"] == "INSUFFICIENT_CPU"
        assert sum(c.quota_and_period[0] for c in (first, second)) == (400 + STEP) * 100
        back = bench.client.scale(NODE, granted[0]["workload_id"], target={"cpu_limit": 200})
        assert bench.client.final(back)["outcome"] == "COMPLETED"
    assert filler.quota_and_period[0] == (free - STEP) * 100


def test_a_shortage_is_told_with_its_numbers(bench: Bench, box: MakeBox) -> None:
    container = box(cpus=0.2, memory_mib=32)
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    bench.free_cpu()  # waits until nothing is held for the containers of earlier tests
    since = bench.client.mark()
    holder = box(cpus=0.3, memory_mib=32)
    bench.client.await_message(f"resources/capacity/{NODE}", lambda b: b["allocated"]["cpu"] >= 500, since=since)
    capacity = bench.client.heard(f"resources/capacity/{NODE}")[-1]
    most = capacity["total"]["cpu"] - capacity["reserved"]["cpu"]
    final = bench.client.final(bench.client.scale(NODE, container.name, target={"cpu_limit": most}))
    assert (final["outcome"], final["reason"]) == ("REJECTED", "INSUFFICIENT_CPU")
    now = bench.client.heard(f"resources/capacity/{NODE}")[-1]
    numbers, _, holders = final["message"].partition(". Held by ")
    assert numbers == (
        f"needs {most - 200}m more CPU, node {NODE} has {now['available']['cpu']}m available: "
        f"total {now['total']['cpu']}m − allocated {now['allocated']['cpu']}m − reserved {now['reserved']['cpu']}m"
    )
    assert f"{holder.name} 300m" in holders.split(", ")


def test_an_action_that_waits_is_served_when_room_comes(bench: Bench, box: MakeBox) -> None:
    container = box(cpus=0.2, memory_mib=32)
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    free = bench.free_cpu()
    since = bench.client.mark()
    filler = box(cpus=(free - 100) / 1000, memory_mib=32)
    bench.client.await_message(f"resources/capacity/{NODE}", lambda b: b["available"]["cpu"] == 100, since=since)
    action = bench.client.scale(NODE, container.name, target={"cpu_limit": 400}, on_shortage="wait", wait_s=30)
    waiting = bench.client.await_message(
        "scaling/status", lambda b: b["action_id"] == action and b["phase"] == "waiting"
    )
    assert (waiting["state"], waiting["reason"]) == ("PENDING", "INSUFFICIENT_CPU")
    bench.client.final(bench.client.scale(NODE, filler.name, target={"cpu_limit": 100}))
    assert bench.client.final(action)["outcome"] == "COMPLETED"
    assert container.quota_and_period[0] == 40_000


def waits_for_room(action: str, body: Body) -> bool:
    return (body["action_id"], body["phase"]) == (action, "waiting")


def test_of_two_that_wait_the_more_important_one_gets_the_room(bench: Bench, box: MakeBox) -> None:
    first, important = (box(cpus=0.2, memory_mib=32) for _ in range(2))
    for container in (first, important):
        bench.client.state(NODE, container.name, lambda b: "actual" in b)
    free = bench.free_cpu()
    since = bench.client.mark()
    filler = box(cpus=(free - 100) / 1000, memory_mib=32)
    bench.client.await_message(f"resources/capacity/{NODE}", lambda b: b["available"]["cpu"] == 100, since=since)
    waits = {"on_shortage": "wait", "wait_s": 30}
    asked = [
        bench.client.scale(NODE, container.name, target={"cpu_limit": 400}, priority=priority, **waits)
        for container, priority in ((first, 50), (important, 60))
    ]
    for action in asked:
        bench.client.await_message("scaling/status", partial(waits_for_room, action))
    bench.client.final(bench.client.scale(NODE, filler.name, target={"cpu_limit": free - 200}))
    assert bench.client.final(asked[1])["outcome"] == "COMPLETED"
    instead = bench.client.scale(NODE, first.name, target={"cpu_limit": 200})
    assert bench.client.final(asked[0])["reason"] == "SUPERSEDED", "it waited all the time"
    assert bench.client.final(instead)["outcome"] == "COMPLETED"
    assert (first.quota_and_period[0], important.quota_and_period[0]) == (20_000, 40_000)


@pytest.mark.slow
def test_limits_above_the_node_bind_nothing_so_they_count_by_use(bench: Bench, box: MakeBox) -> None:
    """4 CPUs and 100 GiB blocked a node of 2 CPUs for everybody."""
    since = bench.client.mark()
    millicores = bench.client.heard(f"resources/capacity/{NODE}")[-1]["total"]["cpu"] + 2000
    large = box(options=["--cpu-period", "100000", "--cpu-quota", str(millicores * 100), "--memory", "900g"])
    told = bench.client.await_message(
        f"resources/capacity/{NODE}", lambda b: large.name in b["unlimited"], since=since
    )
    assert told["available"]["cpu"] > 0
    assert told["available"]["memory"] > 0
    container = box(cpus=0.2, memory_mib=64)
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    final = bench.client.final(bench.client.scale(NODE, container.name, target={"cpu_limit": 300}))
    assert final["outcome"] == "COMPLETED"


@pytest.mark.alone
def test_a_container_in_a_crash_loop_for_want_of_memory_gets_it_and_lives(bench: Bench, box: MakeBox) -> None:
    """It is killed some milliseconds after each start, so it never runs when somebody looks."""
    script = "dd if=/dev/zero of=/dev/shm/x bs=60M count=2 && sleep 1000000"
    options = ("--restart", "always", "--memory-swap", "24m", "--shm-size", "200m")
    container = box(None, "sh", "-c", script, memory_mib=24, options=options)
    bench.client.state(NODE, container.name, lambda b: "actual" in b)
    final = bench.client.final(bench.client.scale(NODE, container.name, target={"memory_limit": 256}))
    assert final["outcome"] == "COMPLETED", final["message"]
    bench.client.state(NODE, container.name, lambda b: b["sync_state"] == "SYNCHRONIZED")
    pid = container.pid
    time.sleep(1.0)
    assert (container.pid, container.memory) == (pid, 256 * 1024 * 1024), "it lives"
    assert pid > 0


@pytest.mark.alone
def test_a_job_that_was_killed_and_removed_is_granted_more_for_its_next_run(own_podman):
    with running({"podman_url": own_podman.url}) as system:
        client, how = system.client, {"cpus": 0.2, "memory_mib": 16, "options": ["--rm"]}
        own_podman.run("job", "tail", "/dev/zero", **how)
        killed = client.state(NODE, "job", lambda state: state.get("oom_killed"))
        assert "exit code 137 (SIGKILL), killed by the kernel for lack of memory" in killed["message"]
        client.state(NODE, "job", lambda state: state.get("reason") == "UNKNOWN_WORKLOAD")

        final = client.final(client.scale(NODE, "job", target={"memory_limit": 96}))
        assert (final["outcome"], final.get("actual")) == ("COMPLETED", None)

        again = Box(own_podman, "job", own_podman.run("job", **how))
        client.state(NODE, "job", lambda state: state["sync_state"] == "SYNCHRONIZED")
        assert again.memory == 96 * 2**20
