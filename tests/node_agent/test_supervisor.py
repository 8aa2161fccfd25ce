"""The supervisor tells a watcher that starts slowly from one that hangs, and lets it have its own priority."""

import json
import os
import queue
from pathlib import Path

from components.node_agent.permit import supervisor
from tests.requirements import require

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


def test_each_kind_of_measurement_is_passed_on(monkeypatch, tmp_path):
    lines = [{"highest": {"app": 70}}, {"cpu_peaks": {"id": 300}}, {"braked": {"app": 0.25}}]
    output = "\n".join(map(json.dumps, [{"problem": None}, *lines]))
    monkeypatch.setattr(supervisor, "_PROGRAM", f"import time; print({output!r}, flush=True); time.sleep(60)")
    posted = queue.SimpleQueue()
    watcher = supervisor.Supervisor(tmp_path, posted.put)
    try:
        watcher.start()
        assert [posted.get(timeout=30) for _ in lines] == [supervisor.WatcherMeasured(**one) for one in lines]
    finally:
        watcher.close()


def test_the_watcher_raises_the_priority_of_its_own_scheduling_group_and_of_no_other(tmp_path):
    require(os.geteuid() == 0 and Path("/proc/self/autogroup").exists(), "root, and a kernel with autogroups")
    ours = Path("/proc/self/autogroup").read_text()
    watcher = supervisor.Supervisor(tmp_path, lambda _news: None)
    try:
        watcher.start()
        pid = watcher._process.pid
        group, _, niceness = Path(f"/proc/{pid}/autogroup").read_text().split()
        assert (niceness, os.getpriority(os.PRIO_PROCESS, pid)) == ("-10", -10)
    finally:
        watcher.close()
    assert group not in ours.split()
    assert Path("/proc/self/autogroup").read_text() == ours
