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
work(0.7)
signal.alarm(0)
while True:
    publish(10)
    time.sleep(0.5)
"""
ALWAYS = ["--restart=always"]


def test_a_loop_needs_attention_and_gets_a_raise_and_its_twins_do_not(own_podman):
    def cli(*words):
        return Configuration(system.configuration, system.port).cli(*words)

    def report(name):
        (found,) = (one for one in system.client.heard(actual)[-1]["containers"] if one["workload_id"] == name)
        return found

    actual = f"node/{NODE}/actual"
    with running({"podman_url": own_podman.url}) as system:
        script = COMMON.format(port=system.port, topic=f"metrics/{NODE}/app/worker/fps") + WORKER
        programs.python(own_podman, "worker", script, cpus=0.1, labels={"piriscale.fps-min": 7}, options=ALWAYS)
        own_podman.run("job", "sleep", "3", options=ALWAYS)
        own_podman.run("owned", "sleep", "1000", options=ALWAYS)
        own_podman.run("once", "sh", "-c", "trap 'exit 143' USR1; sleep 1000 & wait", options=ALWAYS)
        own_podman.command("kill", "--signal", "USR1", "once")
        eventually(lambda: report("worker").get("restarts"), "the loop is seen", within_s=120)
        status = cli("status", "worker")
        assert (status.exit_code, "keeps restarting" in status.stdout) == (1, True), status.stdout
        assert "keeps restarting" in cli("why", "worker").stdout
        assert system.metric("piriscale_attention", workload="worker", kind="restarts") == 1

        for _ in range(4):
            own_podman.command("restart", "--time", "0", "owned")
        assert report("job")["restarts"]["exit_code"] == 0
        assert [cli("status", name).exit_code for name in ("job", "owned", "once")] == [0, 0, 0]

        system.client.await_message(f"metrics/{NODE}/app/worker/fps", lambda _: True, timeout_s=120)
        eventually(lambda: cli("status").exit_code == 0, "the loop is over", within_s=120)
