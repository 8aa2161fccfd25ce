"""The agent may get no processor while it has the lock. The watcher raises all the same, and nothing is lost."""

import os

import pytest

from components.node_agent.errors import QueryFailedError
from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.watcher import files, pool, takeover
from components.node_agent.watcher.files import SharedFiles
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.ports import LockLostError
from tests.node_agent.watcher.node import Node, running


class NodeOnFiles(Node):
    """Its agent and its watcher share real files."""

    def __init__(self, folder, **size):
        self.agent_files = SharedFiles(str(folder))
        self.watcher_files = SharedFiles(str(folder), takes_over=True)
        self._unused = [self.agent_files, self.watcher_files]
        super().__init__(**size)

    def _pool(self):
        return Pool(self._unused.pop(0), lambda key, _: self.cgroups[key])

    def stall_agent(self, method, meanwhile, *, after=False, times=1):
        """Let the agent stand still before or after its next calls of a method of its files."""
        real = getattr(self.agent_files, method)
        left = [meanwhile] * times

        def stalled(*arguments):
            result = real(*arguments) if after else None
            if left:
                left.pop()()
            return result if after else real(*arguments)

        setattr(self.agent_files, method, stalled)

    def peak(self):
        assert self.grow("app", 120, 400)


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "LOCK_WITHIN_S", 0)  # Any wait for the lock is an error.
    node = NodeOnFiles(tmp_path, memory=400)
    node.add("app")
    node.add("other", permitted=False)
    node.run(0.1)
    yield node
    node.agent_files.close()
    node.watcher_files.close()


@pytest.mark.parametrize("after", [False, True])
@pytest.mark.parametrize("method", ["save", "save_plan"])
def test_a_peak_is_raised_while_the_agent_stalls_in_storing_a_plan(node, method, after):
    node.stall_agent(method, node.peak, after=after)
    node.members["app"]["priority"] = 70
    node.install()
    assert node.pool.permit.members["app"].priority == 70
    assert node.unrecorded("app") == {MEMORY: 256}


def test_a_claim_that_was_not_saved_yet_is_decided_again(node):
    node.stall_agent("save", node.peak)
    assert "needs 56Mi" in node.claim("other", memory_limit=200).refusal.message
    assert node.unrecorded("app") == {MEMORY: 256}


def test_a_claim_that_was_saved_keeps_its_capacity(node):
    node.stall_agent("save", node.peak, after=True)
    assert not node.claim("other", memory_limit=200).refusal
    assert node.limits(MEMORY)["app"] == 200


@pytest.mark.parametrize("after", [False, True])
def test_a_release_loses_no_note(node, after):
    node.claim("other", cpu_limit=300)
    node.stall_agent("save", node.peak, after=after)
    node.release("other")
    assert node.pool.latest()["claims"] == {}
    assert node.unrecorded("app") == {MEMORY: 256}


@pytest.mark.parametrize("after", [False, True])
def test_a_call_to_systemd_gets_the_newest_limit(node, after):
    assert node.grow("app", 60, 100)
    node.stall_agent("save", node.peak, after=after)
    with node.agent.rewriting(running("app")) as limits:
        assert limits.numbers == {MEMORY: 256}


def test_a_watcher_that_changes_nothing_leaves_the_agent_its_turn(node, tmp_path, monkeypatch):
    monkeypatch.setattr(pool, "ATTEMPTS", 1)
    node.stall_agent("save", node.watcher.refresh)
    assert not node.claim("other", cpu_limit=300).refusal
    assert node.pool.latest()["claims"]["other"]["limits"] == {CPU: 300}
    assert sorted(path.name for path in tmp_path.iterdir()) == ["instant-plan.json", "instant.json"]


def test_what_the_agent_saves_during_the_takeover_is_not_lost(node, monkeypatch):
    def link_after_a_save(*paths):
        monkeypatch.undo()
        node.agent_files.save(state | {"changed_at": 7.0})
        os.link(*paths)

    monkeypatch.setattr(files, "LOCK_WITHIN_S", 5)  # The watcher needs a second attempt.
    with node.agent_files.locked() as state:
        monkeypatch.setattr(takeover.os, "link", link_after_a_save)
        with node.watcher_files.locked() as seen:
            assert seen["changed_at"] == 7.0


def test_an_agent_that_never_ends_its_turn_in_time_leaves_the_earlier_plan_in_force(node, monkeypatch):
    def save_something():
        with node.pool.locked() as state:
            node.watcher_files.save(state)

    monkeypatch.setattr(pool, "ATTEMPTS", 3)
    node.stall_agent("save_plan", save_something, times=3)
    node.members["app"]["priority"] = 70
    with pytest.raises(QueryFailedError, match="taken over"):
        node.install()
    node.peak()


def test_the_agent_does_not_go_on_reading_the_file_that_a_killed_watcher_has_replaced(node, tmp_path):
    path = tmp_path / "instant.json"
    with path.open("rb") as original:
        os.close(takeover.Takeover(str(path), original.fileno(), original.read()).copy)
    node.peak()
    assert node.unrecorded("app") == {MEMORY: 256}


@pytest.mark.parametrize("dies", [False, True], ids=["stalls", "dies"])
def test_the_state_stays_readable_while_the_agent_enlarges_its_file(node, monkeypatch, dies):
    def stand_still(*arguments):
        monkeypatch.setattr(files.os, "posix_fallocate", enlarge)
        enlarge(*arguments)
        if dies:
            raise SystemExit
        node.peak()

    enlarge = os.posix_fallocate
    assert node.grow("app", 60, 100)
    monkeypatch.setattr(files.os, "posix_fallocate", stand_still)
    with pytest.raises(SystemExit if dies else LockLostError), node.agent_files.locked() as state:
        node.agent_files.save(state | {"growth": {"x" * files.STATE_BYTES: None}})
    assert node.unrecorded("app") == {MEMORY: 128 if dies else 256}
