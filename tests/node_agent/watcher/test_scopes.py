"""The calls that tell systemd of instant changes, where only a scope carries the limits."""

from unittest.mock import Mock

import pytest

from components.node_agent.errors import QueryFailedError
from components.node_agent.permit.scopes import RETRY_S, Scopes
from components.node_agent.scheduler.meters.memory_meter import STEADY_S
from components.node_agent.scheduler.plan import CPU, MEMORY
from components.runtime.component import Instant
from tests.node_agent.watcher.node import STEP_S, Node, running


class Systemd:
    """Runs the calls of `Scopes` at once, and lists what systemd is given."""

    def __init__(self, node):
        self.node = node
        self.given = []
        runtime = Mock(resolve=running, widen_scope=lambda *_: False)
        runtime.set_scope = lambda _container, limits: self.given.append(limits.numbers)
        self.scopes = Scopes(runtime, node.agent)

    def raised(self, name):
        self._run(self.scopes.changed(name, self._now(), is_raise=True))

    def wait(self, seconds):
        self.node.run(seconds, lambda: self._run(self.scopes.tick(self._now())))

    def _now(self):
        return Instant(self.node.now, 0)

    def _run(self, calls):
        for call in calls:
            self._run(call.run().then(self._now()))


def grow(node, app, to, mib_s):
    """Unlike `Node.grow`, this ends in the middle of the growth."""
    node.run(0.3)
    while app.used < to:
        app.used += mib_s * STEP_S
        node.run(STEP_S)


@pytest.mark.parametrize(("mib_s", "waits"), [(900, True), (100, False)])
def test_a_call_waits_while_its_container_could_outgrow_the_limit_and_follows_afterwards(mib_s, waits):
    node = Node(memory=600)
    app = node.add("app", memory=512)
    app.used = 400
    systemd = Systemd(node)
    grow(node, app, 580, mib_s)
    assert app.limits[MEMORY] == 600

    systemd.raised("app")
    assert systemd.given == ([] if waits else [{MEMORY: 600}])
    systemd.wait(STEADY_S + 2 * RETRY_S)
    assert systemd.given == [{MEMORY: 600}]


def test_a_call_for_the_cpu_waits_too_because_systemd_writes_all_limits():
    node = Node(memory=512)
    app = node.add("app", memory=512, runs={"load": 900})
    app.used = 300
    node.run(1)
    systemd = Systemd(node)
    grow(node, app, 490, 900)

    systemd.raised("app")
    assert systemd.given == []
    systemd.wait(STEADY_S + 2 * RETRY_S)
    assert systemd.given == [{CPU: app.limits[CPU]}]


def test_a_scope_gets_the_maximum_also_while_a_plan_is_stored(monkeypatch):
    """With no maximum, the scope would get the present limit, and the watcher's next raise would be undone."""
    node = Node(memory=600)
    node.add("app")
    maximum = node.agent.highest("app")
    during = []
    pool = node.agent._pool
    monkeypatch.setattr(pool, "install", lambda *_: during.append(node.agent.highest("app")))
    node.agent.install(pool.plan)
    assert during == [maximum]
    assert maximum.memory_limit > 64


def test_no_limit_counts_as_watched_if_the_plan_cannot_be_stored(monkeypatch):
    node = Node(memory=600)
    node.add("app")
    pool = node.agent._pool
    monkeypatch.setattr(pool, "install", Mock(side_effect=OSError("no space left")))
    with pytest.raises(QueryFailedError):
        node.agent.install(pool.plan)
    assert not node.agent.is_watched(running("app"), MEMORY)
