"""The supervisor tells a watcher that starts slowly from one that hangs."""

import queue

from components.node_agent.permit import supervisor

SLOW_START = """import time; time.sleep(0.5); print('{"problem": "first words"}', flush=True); time.sleep(60)"""


def test_a_watcher_may_take_longer_for_its_start_than_for_a_heartbeat(monkeypatch, tmp_path):
    monkeypatch.setattr(supervisor, "SILENT_S", 0.1)
    monkeypatch.setattr(supervisor, "_PROGRAM", SLOW_START)
    posted = queue.SimpleQueue()
    watcher = supervisor.Supervisor(tmp_path, posted.put)
    try:
        watcher.start()
        assert "first words" in posted.get(timeout=30).problem
        assert "did not answer for 0.1 s" in posted.get(timeout=30).problem
    finally:
        watcher.close()
