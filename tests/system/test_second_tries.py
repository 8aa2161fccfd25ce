"""Real programs that fail for lack of memory, and are started again. They have one label, and default settings."""

import re
from pathlib import Path

import pytest

from tests.fixtures import programs
from tests.fixtures.vehicle_programs import installed
from tests.fixtures.waiting import eventually
from tests.node_agent.pods import Pod
from tests.system.bench import NODE, running
from tests.system.test_next_start import await_permit

pytestmark = [pytest.mark.alone, pytest.mark.extended, pytest.mark.timeout(240)]

SERVICE = {"piriscale.class": "service"}
HOLDS = "import time; time.sleep(2); held = [b'x' * 2**20 for _ in range({mib}) if not time.sleep(0.01)]"
FILLS_ITS_HEAP = """
public class Main {
    public static void main(String[] words) throws Exception {
        System.out.println("heap " + (Runtime.getRuntime().maxMemory() >> 20));
        var held = new java.util.ArrayList<byte[]>();
        while (held.size() < 340 * 16) {
            held.add(new byte[64 << 10]);
            if (held.size() % 16 == 0) Thread.sleep(5);
        }
        Thread.sleep(1000);
    }
}
"""
FAILS_ANYWAY = """
public class Main {
    public static void main(String[] words) throws Exception {
        long heap = Runtime.getRuntime().maxMemory(), end = System.currentTimeMillis() + 8000;
        System.out.println("heap " + (heap >> 20));
        var cache = new java.util.ArrayList<byte[]>();
        while (cache.size() < heap * 0.93 / (64 << 10)) {
            cache.add(new byte[64 << 10]);
            if (cache.size() % 16 == 0) Thread.sleep(2);
        }
        Thread.sleep(Math.max(0, end - System.currentTimeMillis()));
        System.exit(cache.isEmpty() ? 0 : 1);
    }
}
"""


@pytest.fixture
def system(own_podman):
    with running({"podman_url": own_podman.url, "metrics_interval_s": 1}) as up:
        await_permit(up)
        yield up
        assert "Traceback" not in up.log


@pytest.fixture
def pod(own_podman):
    with Pod(own_podman) as made:
        yield made


def exit_codes(podman, name):
    died = podman.command(
        "events", "--stream=false", "--filter=event=died", "--format={{.Name}} {{.ContainerExitCode}}"
    )
    return [int(code) for code in re.findall(rf"(?m)^{name} (\d+)", died)]


@pytest.fixture
def join_pod(own_podman, system, pod):
    """Starts a member of a pod of 400 MiB, whose first member has 300 MiB and uses 230."""

    def member(name, limit, *command):
        how = {"memory_mib": limit, "labels": SERVICE, "options": ["--pod=pod", f"--memory-swap={limit}m"]}
        return programs.program(own_podman, name, *command, **how)

    first = member("first", 300, "python3", "-c", f"{HOLDS.format(mib=225)}; time.sleep(999)")
    first.write_memory(400 << 20, above=1)
    eventually(lambda: first.memory_in_use > 228 << 20, "the first holds its memory")
    return member


def test_the_second_try_of_a_child_process_gets_what_the_first_member_does_not_use(own_podman, join_pod):
    join_pod(
        "second", 128, "sh", "-c", f'for _ in 1 2; do python3 -c "{HOLDS.format(mib=145)}"; echo $?; sleep 3; done'
    )
    own_podman.command("wait", "second")
    assert (own_podman.command("logs", "second").split(), exit_codes(own_podman, "first")) == (["137", "0"], [])


def test_the_second_try_of_a_pods_member_gets_what_the_first_member_does_not_use(own_podman, system, join_pod):
    join_pod("second", 128, "python3", "-c", f"{HOLDS.format(mib=145)}; time.sleep(1)")
    own_podman.command("wait", "second")
    system.client.await_message("perf/degraded", lambda one: one["workload_id"] == "second")
    own_podman.command("start", "second")
    own_podman.command("wait", "second")
    assert (exit_codes(own_podman, "second"), exit_codes(own_podman, "first")) == ([137, 0], [])


def start_jvm(podman, source, policy):
    java = (installed("java", "default-jdk-headless"), "-XX:MaxRAMPercentage=95", "/srv/Main.java")
    options = [f"--restart={policy}", *(f"--volume={one}:{one}:ro" for one in Path("/etc").glob("java-*"))]
    how = {"files": {"Main.java": source}, "options": options, "memory_mib": 320, "labels": SERVICE}
    programs.program(podman, "jvm", *java, **how)


@pytest.mark.parametrize("policy", ["no", "on-failure:3"])
def test_a_jvm_whose_heap_was_full_starts_with_more_from_then_on(own_podman, system, policy):
    start_jvm(own_podman, FILLS_ITS_HEAP, policy)
    for runs in (1, 2, 3):
        eventually(lambda runs=runs: len(exit_codes(own_podman, "jvm")) >= runs, "the run has ended")
        if runs == 2 or (runs, policy) == (1, "no"):
            own_podman.command("start", "jvm")
    assert exit_codes(own_podman, "jvm") == [1, 0, 0], own_podman.command("logs", "jvm")
    assert system.client.heard(f"node/{NODE}/instant")[-1]["after"]["memory_limit"] == 640


def test_a_jvm_that_fails_for_another_reason_gets_a_larger_heap_up_to_its_maximum(own_podman, system):
    """From outside, it looks like a JVM that needs a larger heap, and that one must not fail for ever."""
    start_jvm(own_podman, FAILS_ANYWAY, "on-failure:3")
    for runs in (1, 2, 3, 4):
        eventually(lambda runs=runs: len(exit_codes(own_podman, "jvm")) >= runs, "the run has ended")
    heaps = [int(mib) for mib in re.findall(r"heap (\d+)", own_podman.command("logs", "jvm"))]
    assert [round(heap / heaps[0]) for heap in heaps] == [1, 2, 4, 4], heaps
