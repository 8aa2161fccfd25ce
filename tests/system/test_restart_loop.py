"""A worker that its watchdog keeps ending, beside its twins, on real containers."""

import pytest

from tests.cli.system import Configuration
from tests.fixtures import programs
from tests.fixtures.waiting import eventually
from tests.system.bench import NODE, running
from tests.system.test_own_metric import COMMON

pytestmark = [pytest.mark.extended, pytest.mark.timeout(600)]

WORKER = """
import signal
signal.signal(signal.SIGALRM, lambda *_: os._exit(143))
signal.alarm(5)
work({work_s})
signal.alarm(0)
while True:
    publish(10)
    time.sleep(0.5)
"""
ALWAYS = ["--restart=always"]
FRAMES = f"metrics/{NODE}/app/worker/fps"


def cli(system, *words):
    return Configuration(system.configuration, system.port).cli(*words)


def restarts(system, name):
    containers = system.client.heard(f"node/{NODE}/actual")[-1]["containers"]
    return next((one.get("restarts") for one in containers if one["workload_id"] == name), None)


def start_worker(podman, system, work_s):
    """Its watchdog ends it unless it gets `work_s` of CPU time within five seconds."""
    script = COMMON.format(port=system.port, topic=FRAMES) + WORKER.format(work_s=work_s)
    programs.python(podman, "worker", script, cpus=0.1, labels={"piriscale.fps-min": 7}, options=ALWAYS)


def test_a_starved_loop_recovers_and_only_a_failing_loop_needs_attention_at_once(own_podman):
    with running({"podman_url": own_podman.url}) as system:
        start_worker(own_podman, system, work_s=0.7)
        own_podman.run("fails", "sh", "-c", "sleep 3; exit 1", options=ALWAYS)
        own_podman.run("job", "sleep", "3", options=ALWAYS)
        own_podman.run("owned", "sleep", "1000", options=ALWAYS)
        own_podman.run("once", "sh", "-c", "trap 'exit 143' USR1; sleep 1000 & wait", options=ALWAYS)
        own_podman.command("kill", "--signal", "USR1", "once")
        for name, exit_code in (("worker", 0), ("fails", 1)):
            eventually(lambda name=name: restarts(system, name), "the loop is seen", within_s=120)
            status = cli(system, "status", name)
            assert (status.exit_code, "keeps restarting" in status.stdout) == (exit_code, True), status.stdout
            assert "keeps restarting" in cli(system, "why", name).stdout
            assert system.metric("piriscale_attention", workload=name, kind="restarts") == exit_code
        own_podman.command("rm", "--force", "--time", "0", "fails")

        for _ in range(4):
            own_podman.command("restart", "--time", "0", "owned")
        assert restarts(system, "job")["exit_code"] == 0
        assert [cli(system, "status", name).exit_code for name in ("job", "owned", "once")] == [0, 0, 0]

        system.client.await_message(FRAMES, lambda _: True, timeout_s=120)
        eventually(lambda: not restarts(system, "worker"), "the loop is over", within_s=120)
        eventually(lambda: cli(system, "status").exit_code == 0, "nothing needs attention", within_s=120)


def test_a_loop_that_is_never_in_time_needs_attention_although_its_runs_do_not_fail(own_podman):
    with running({"podman_url": own_podman.url}) as system:
        start_worker(own_podman, system, work_s=99)
        eventually(lambda: restarts(system, "worker"), "the loop is seen", within_s=120)
        eventually(lambda: "gets no samples" in cli(system, "status").stdout, "frames are missed", within_s=120)
        status = cli(system, "status", "worker")
        assert (status.exit_code, "keeps restarting" in status.stdout) == (1, True), status.stdout
