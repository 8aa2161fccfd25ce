"""The supervisor tells a watcher that starts slowly from one that hangs, and lets it have its own priority."""

import json
import os
import queue
from contextlib import suppress
from pathlib import Path

from components.node_agent.permit import supervisor
from components.node_agent.scheduler.plan import CPU, MEMORY, Place
from components.node_agent.watcher.files import SharedFiles
from components.node_agent.watcher.kernel.cgroup import MIB, CgroupFiles
from components.node_agent.watcher.pool import Pool
from components.node_agent.watcher.ports import LockLostError
from schemas.proposals import Purpose
from tests.node_agent.watcher.node import member_of, plan_of, proposal_of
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


def is_withdrawal(news):
    assert isinstance(news, supervisor.WatcherProposed | supervisor.WatcherStated)
    return news == supervisor.WatcherProposed(proposal_of(purpose=None))


def test_the_real_watcher_relays_a_proposal_its_status_and_its_end(tmp_path):
    (box := tmp_path / "box").mkdir()
    texts = {"cpu.max": "20000 100000", "cpu.stat": "usage_usec 0\nthrottled_usec 0", "memory.max": 64 * MIB}
    for name, text in texts.items():
        (box / name).write_text(f"{text}\n")
    place = Place(version=2, cpu=[str(box)], memory=[str(box)], cpu_time=str(box), period_us=100_000)
    app = member_of("app", {CPU: 200, MEMORY: 64}, place=place, ranges={CPU: {"proposes": True, "need": 400}})
    pool = Pool(SharedFiles(str(tmp_path / "run")), lambda _id, member: CgroupFiles(member["place"]))
    pool.install(plan_of({CPU: 1000, MEMORY: 256}, {"app": app}), 0)
    posted = queue.SimpleQueue()
    watcher = supervisor.Supervisor(tmp_path / "run", posted.put)
    try:
        watcher.start()
        assert posted.get(timeout=30) == supervisor.WatcherProposed(proposal_of(purpose=Purpose.NEED))
        stated = {line["limit"]: line for line in posted.get(timeout=30).statuses}
        assert [stated[CPU][key] for key in ("condition", "rule", "slack")] == ["PROPOSED", "NEED", [200] * 3]
        assert (box / "cpu.max").read_text() == "20000 100000\n"
        pool.cgroups["app"].set_limit(CPU, 400)
        while not is_withdrawal(posted.get(timeout=30)):
            pass  # on a slow machine, it was repeated meanwhile
    finally:
        watcher.close()
        pool.close()


def test_the_real_watcher_works_while_the_agent_keeps_the_lock(tmp_path):
    shared = SharedFiles(str(tmp_path))
    # The watcher may be ended in the middle of a takeover.
    with suppress(LockLostError), shared.locked() as state:
        shared.save(state)
        posted = queue.SimpleQueue()
        watcher = supervisor.Supervisor(tmp_path, posted.put)
        try:
            watcher.start()
            assert posted.empty(), posted.get()
        finally:
            watcher.close()
    shared.close()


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
