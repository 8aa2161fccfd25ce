"""The exit code of a crashed run is reported with the next run, whatever the snapshots in between could see."""

import time
from contextlib import closing
from datetime import UTC, datetime
from itertools import permutations

import pytest

from components.node_agent.errors import RuntimeTimeoutError
from components.node_agent.observing.endings import SHOWN_S, Endings
from components.node_agent.observing.observe import ContainerSample, Observation, Observer
from components.node_agent.podman.adapter import PodmanRuntime
from components.node_agent.runtime import Container, ContainerState, Enforced
from schemas.limits import Amount, Limits

RUNNING = Container("app", "a1", ContainerState.RUNNING, has_restart_policy=True)
CRASHED = Container("app", "a1", ContainerState.STOPPED, exit_code=134)


def reported(endings, at, *listed, **more):
    seen = endings.added_to(Observation(1, at, tuple(map(ContainerSample, listed)), Amount(), **more))
    return [(one.container.alive, endings.explained(one, at).container.exit_code) for one in seen.samples]


def test_an_ending_outlasts_the_snapshots_for_which_the_runtime_did_not_answer():
    endings = Endings()
    reported(endings, 0, ended=[CRASHED], complete=False)
    assert reported(endings, SHOWN_S + 1, complete=False) == []
    assert reported(endings, SHOWN_S + 3, RUNNING) == [(True, 134)]


class Restarting:
    """Stands for Podman's API. Its container aborts, and runs again within the same second."""

    numbers = (4, 3, 1)

    def __init__(self, policy, answers_about_run):
        self.policy, self.answers_about_run, self.run = policy, answers_about_run, 0
        self.second = int(time.time()) - 5

    def containers(self, _patience):
        return [{"Names": ["app"], "Id": "a1", "State": "running", "Pid": 10 + self.run, "StartedAt": self.second}]

    def inspect(self, _name):
        if self.run not in self.answers_about_run:
            raise RuntimeTimeoutError("no answer")
        began = datetime.fromtimestamp(self.second + (0.1, 0.7)[self.run], UTC).isoformat()
        state = {"Status": "running", "Pid": 10 + self.run, "StartedAt": began}
        host = {"RestartPolicy": self.policy}
        return {"Name": "app", "Id": "a1", "State": state, "RestartCount": self.run, "HostConfig": host}


@pytest.mark.parametrize("answers_about_run", [(0, 1), (0,), (1,)])
@pytest.mark.parametrize(
    ("policy", "code"),
    [({"Name": "always"}, 134), ({"Name": "on-failure", "MaximumRetryCount": 1}, 134), ({"Name": "no"}, None)],
    ids=["always", "the last try", "started by hand"],
)
def test_the_order_of_snapshots_and_events_does_not_matter(monkeypatch, policy, code, answers_about_run):
    def last_report(steps):
        runtime, endings = PodmanRuntime("unix:///nowhere", 1.0), Endings()
        runtime._catalog._rest = podman = Restarting(policy, answers_about_run)
        monkeypatch.setattr(runtime._kernel, "read", lambda *_, **__: Enforced(Limits()))
        monkeypatch.setattr(runtime._deaths, "_witness", lambda _container: None)
        observer = Observer(runtime, lambda: 1, lambda: 0.0)
        with closing(runtime._kernel.watches):
            for step in steps:
                if step == "restart":
                    podman.run = 1
                elif step == "died":
                    runtime._deaths.died(CRASHED, podman.second + 0.4)
                else:
                    seen = endings.added_to(observer.for_snapshot(fresh=True))
        (sample,) = seen.samples
        return endings.explained(sample, 0).container.exit_code, sample.reading is not None

    orders = {(*order, "snapshot") for order in permutations(("restart", "died", "snapshot", "snapshot"))}
    inspected = [
        order for order in orders if 1 in answers_about_run or "snapshot" in order[: order.index("restart")]
    ]
    assert {last_report(order) for order in inspected} == {(code, True)}
