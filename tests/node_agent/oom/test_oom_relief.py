"""From a real OOM kill to more memory, through the whole system. Instant raises would prevent the kill."""

import pytest

from tests.fixtures.broker import running_broker
from tests.node_agent.updater import wait_for
from tests.system.fleet import NODE, Fleet
from tests.system.foreign import ForeignClient

pytestmark = [pytest.mark.alone, pytest.mark.timeout(240)]

NEEDS_40_MIB = "/bin/busybox dd if=/dev/zero of=/dev/null bs=40M count=1"


@pytest.fixture(scope="module")
def client(private_podman, tmp_path_factory):
    sections = {"monitoring": {"thresholds": [{"workload": "oom-*"}]}, "policy_manager": {"instant": False}}
    agent, folder = {"podman_url": private_podman.url}, tmp_path_factory.mktemp("oom")
    with (
        running_broker() as broker,
        Fleet(folder, f"mqtt://127.0.0.1:{broker.port}", agent, sections) as fleet,
        ForeignClient(broker.port) as client,
    ):
        fleet.await_ready(client)
        yield client


def told(client, name):
    return client.await_message(f"perf/health/{NODE}/{name}", lambda body: body["oom_kills"], timeout_s=60)


def test_the_next_run_of_a_killed_job_gets_more(client, box):
    how = {"memory_mib": 32, "options": ["--rm"]}
    job = box("oom-job", "sh", "-c", f"/bin/busybox sleep 0.2; exec {NEEDS_40_MIB}", **how)
    assert told(client, job.name)["attention"]
    client.state(NODE, job.name, lambda body: body.get("desired", {}).get("memory_limit") == 64)
    wait_for(lambda: job.name not in job.podman.command("ps", "--all"), "it is removed")
    again = box(
        "oom-job", "sh", "-c", f"/bin/busybox sleep 2; {NEEDS_40_MIB} && exec /bin/busybox sleep 99", **how
    )
    wait_for(lambda: "1+0 records" in logs(again), "it has done its work", 60)
    assert again.memory >= 64 * 2**20
    assert raised_for_kills(client, job.name) <= {64}


def raised_for_kills(client, name):
    """Return the memory limits that were asked for, without those of the forecast.

    One large allocation looks like a steep peak, if the watcher happens to see it. So the forecast may ask for a
    raise before the kill is reported, or add one in the run that survives, and then as a part of the kill's event.
    """
    actions = [body for body in client.heard("scaling/action") if body["workload_id"] == name]
    assert actions
    for_kills = [body for body in actions if "grew so fast" not in body["cause"]["message"]]
    return {body["target"]["memory_limit"] for body in for_kills if "memory_limit" in body["target"]}


def logs(box):
    return "".join(file.read_text() for file in box.podman.directory.glob(f"root/*/{box.id}/userdata/ctr.log"))


def test_a_quick_crash_loop_is_reported_and_is_raised_only_once(client, box):
    """There is no event if the forecast's raise is in force by the time that the kill is reported."""
    script = f"/bin/busybox sleep 0.3; {NEEDS_40_MIB} && exec /bin/busybox sleep 99"
    loop = box("oom-loop", "sh", "-c", script, memory_mib=32, options=["--restart", "on-failure:5"])
    wait_for(lambda: "1+0 records" in logs(loop), "a run survives", 60)
    for _ in range(3):
        client.await_message(f"metrics/{NODE}/node", since=client.mark())
    assert told(client, loop.name)["oom_kills"] >= 1
    assert loop.memory >= 64 * 2**20
    assert raised_for_kills(client, loop.name) <= {64}


def test_a_crash_loop_that_needs_two_raises_gets_them_before_its_restarts_run_out(client, box):
    script = f"/bin/busybox sleep 0.3; {NEEDS_40_MIB} && exec /bin/busybox sleep 99"
    loop = box("oom-twice", "sh", "-c", script, memory_mib=16, options=["--restart", "on-failure:5"])
    wait_for(lambda: "1+0 records" in logs(loop), "a run survives", 60)
    assert loop.memory == 64 * 2**20, "that is its maximum"
