"""The shortcuts save calls of `decide`, and change nothing else."""

from components.node_agent.watcher import watcher
from tests.node_agent.watcher.node import Node


def play(monkeypatch):
    """Return the changes, the times of all looks, and the number of calls of `decide`."""
    calls = []
    decide = watcher.decide
    monkeypatch.setattr(watcher, "decide", lambda *arguments: calls.append(1) or decide(*arguments))
    node = Node()
    node.add("steady").load = 50
    app = node.add("app", restore_after_s=0.6)
    app.load = 50
    looks = []
    for used, load in ((10, 50), (35, 50), (60, 50), (10, 400), (10, 0)):
        app.used = used
        app.load = load
        node.run(1, lambda: looks.append(node.watcher.due_at))
    monkeypatch.setattr(watcher, "decide", decide)
    return node.reports, looks, len(calls)


def test_the_same_changes_and_looks_take_less_than_half_of_the_calls(monkeypatch):
    reports, looks, calls = play(monkeypatch)
    monkeypatch.setattr(watcher, "first_readings", lambda *_: [])
    monkeypatch.setattr(watcher, "skip_idle_look", lambda *_: False)
    monkeypatch.setattr(watcher, "skip_calm_look", lambda *_: False)
    all_reports, all_looks, all_calls = play(monkeypatch)
    assert len(reports) >= 3
    assert (reports, looks) == (all_reports, all_looks)
    assert calls < all_calls / 2
