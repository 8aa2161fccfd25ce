"""The watcher's files: the kernel's in both cgroup versions, and the two that it shares with the agent."""

import contextlib
import errno
import gc
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from components.node_agent import permit
from components.node_agent.permit.directory import migrate, shared_directory
from components.node_agent.scheduler.plan import CPU, MEMORY, Place, empty_state
from components.node_agent.watcher import files
from components.node_agent.watcher.files import SharedFiles
from components.node_agent.watcher.kernel.cgroup import MIB, CgroupFiles
from components.node_agent.watcher.pool import Pool
from tests.node_agent.watcher.node import plan_of

ROOT = Path(__file__).parents[3]


def cgroup(root, version, levels, period_us=100_000):
    for directory, texts in levels.items():
        (root / directory).mkdir(parents=True, exist_ok=True)
        for name, text in texts.items():
            (root / directory / name).write_text(f"{text}\n")
    own = [str(root / directory) for directory in levels]
    return CgroupFiles(Place(version=version, cpu=own, memory=own, cpu_time=own[-1], period_us=period_us))


def test_version_1_keeps_its_swap_allowance_and_its_period(tmp_path):
    texts = {
        "memory.limit_in_bytes": 64 * MIB,
        "memory.memsw.limit_in_bytes": 96 * MIB,
        "memory.usage_in_bytes": 60 * MIB,
        "memory.stat": f"rss 1\ntotal_rss {10 * MIB}\ntotal_rss_huge 7\ntotal_shmem {2 * MIB}",
        "cpu.cfs_quota_us": 10_000,
        "cpu.stat": "nr_periods 9\nthrottled_time 7000000",
        "cpuacct.usage": 5_000_000,
    }
    box = cgroup(tmp_path, 1, {"box": texts}, period_us=50_000)
    assert (box.limit(CPU), box.limit(MEMORY), box.memory_total(), box.memory().resident) == (200, 64, 60, 12)
    assert (box.cpu(), box.cpu_time_us()) == ((5000, 7000), 5000)
    box.set_limit(MEMORY, 200)
    box.set_limit(MEMORY, 128)
    box.set_limit(CPU, 1000)
    box.close()
    written = [int((tmp_path / "box" / name).read_text()) for name in (*list(texts)[:2], "cpu.cfs_quota_us")]
    assert written == [128 * MIB, 160 * MIB, 50_000]


def test_version_2_writes_each_level_that_has_the_limit(tmp_path):
    inner = {
        "memory.max": 64 * MIB,
        "cpu.max": "20000 100000",
        "memory.stat": f"anon {8 * MIB}\nfile {40 * MIB}\nshmem {MIB}\nfile_dirty {3 * MIB}"
        f"\nslab_unreclaimable {MIB}",
        "cpu.stat": "usage_usec 90\nthrottled_usec 0",
    }
    scope = {"memory.max": "max", "cpu.max": "20000 100000", "cpu.stat": "usage_usec 90\nthrottled_usec 40"}
    box = cgroup(tmp_path, 2, {"scope/container": inner, "scope": scope})
    assert (box.memory(), box.cpu(), box.cpu_time_us()) == ((10, 0, 3), (90, 40), 90)
    box.set_limit(MEMORY, 128)
    box.set_limit(CPU, 1000)
    box.close()
    read = [
        (tmp_path / level / name).read_text().strip()
        for level in ("scope/container", "scope")
        for name in ("memory.max", "cpu.max")
    ]
    assert read == [str(128 * MIB), "100000 100000", "max", "100000 100000"]


def test_the_level_that_is_behind_shows_its_new_throttling(tmp_path):
    levels = {"scope/container": 2_900_000, "scope": 0}
    box = cgroup(tmp_path, 2, {level: {"cpu.stat": f"throttled_usec {us}"} for level, us in levels.items()})
    totals = [box.cpu().throttled_us]
    for level in ("scope", "scope/container"):
        (tmp_path / level / "cpu.stat").write_text(f"throttled_usec {levels[level] + 70_000}\n")
        totals.append(box.cpu().throttled_us)
    box.close()
    assert totals == [2_900_000, 2_970_000, 3_040_000]


def stored(directory):
    shared = SharedFiles(str(directory))
    with shared.locked() as state:
        pass
    shared.close()
    return state


def test_the_state_outlives_a_process_but_not_the_machines_boot(tmp_path, monkeypatch):
    shared = SharedFiles(str(tmp_path))
    with shared.locked() as state:
        shared.save(state | {"unrecorded": {"x" * 9000: {}}})
        shared.save(state | {"plan": 3})
    shared.close()
    assert stored(tmp_path) == empty_state() | {"plan": 3}
    (tmp_path / "boot").write_text("another boot")
    monkeypatch.setattr(files, "_MACHINE_BOOT", str(tmp_path / "boot"))
    assert stored(tmp_path) == empty_state()


@pytest.mark.parametrize("damage", [b"", b"\0" * 4096, b'{"origin": "1', b"[]"])
def test_a_damaged_state_counts_as_empty(tmp_path, damage):
    (tmp_path / "instant.json").write_bytes(damage)
    assert stored(tmp_path) == empty_state()


@pytest.mark.parametrize(("version", "changed_at"), [(2, 7.0), (files.VERSION, 7.0), (files.VERSION + 1, None)])
def test_the_state_of_an_earlier_version_is_read_and_that_of_a_later_one_is_not(tmp_path, version, changed_at):
    text = json.dumps(
        {"origin": f"{version} {files.machine_boot()}", "state": empty_state() | {"changed_at": 7.0}}
    )
    (tmp_path / "instant.json").write_text(text)
    assert stored(tmp_path)["changed_at"] == changed_at


def test_the_unrecorded_changes_of_release_0_6_are_taken_over(tmp_path):
    state = {"plan": 4, "changed_at": 7.0, "grew_at": {}, "claims": {}, "unrecorded": {"id": {MEMORY: [128, 256]}}}
    (tmp_path / "instant.json").write_text(json.dumps({"origin": f"1 {files.machine_boot()}", "state": state}))
    migrate(tmp_path, shared := SharedFiles(str(tmp_path / "run")))
    shared.close()
    note = stored(tmp_path / "run")["notes"]["id"][MEMORY]
    assert (note["values"], note["recorded"]) == ([128, 256], False)


def test_a_starting_agent_removes_only_the_folders_of_ended_agents_whose_state_is_gone(tmp_path, monkeypatch):
    monkeypatch.setenv("RUNTIME_DIRECTORY", str(tmp_path))
    (tmp_path / "stopped").mkdir()
    living = permit.build(tmp_path / "unseen", print)
    names = ("stopped", "gone", "new")
    for name in names:
        permit.build(tmp_path / name, print).close()
    living.close()
    assert [shared_directory(tmp_path / name).exists() for name in names] == [True, False, True]
    assert shared_directory(tmp_path / "unseen").exists()


@pytest.fixture
def both(tmp_path):
    """The files of an agent and of its watcher, with a plan."""
    pair = SharedFiles(str(tmp_path / "run")), SharedFiles(str(tmp_path / "run"))
    for shared in pair:
        with shared.locked() as state:
            shared.save(state | {"plan": 1})
            shared.save_plan({"number": 1})
    yield pair
    for shared in pair:
        shared.close()


def count_up(shared):
    with shared.locked() as state:
        assert shared.load_plan() == {"number": state["plan"]}
        shared.save(state | {"plan": state["plan"] + 1})
        shared.save_plan({"number": state["plan"] + 1})
    return state["plan"] + 1


@pytest.mark.parametrize("removed", ["", "instant.json", "instant-plan.json"])
def test_removed_files_come_back_with_their_text_and_stay_shared(tmp_path, both, removed):
    (os.unlink if removed else shutil.rmtree)(tmp_path / "run" / removed)
    assert [count_up(shared) for shared in both * 2] == [2, 3, 4, 5]
    assert stored(tmp_path / "run")["plan"] == 5


def test_a_process_that_has_missed_a_removal_brings_no_old_state_back(tmp_path, both):
    shutil.rmtree(tmp_path / "run")
    count_up(both[0])
    shutil.rmtree(tmp_path / "run")
    with both[1].locked() as state:
        assert state == empty_state()
    assert [count_up(shared) for shared in both] == [3, 4]


def test_both_go_on_while_the_folder_cannot_be_made_again(tmp_path, both, monkeypatch):
    def read_only(*_, **__):
        raise OSError(errno.EROFS, "read-only")

    shutil.rmtree(tmp_path / "run")
    with monkeypatch.context() as patch:
        patch.setattr(os, "makedirs", read_only)
        assert [count_up(shared) for shared in both] == [2, 3]
    assert count_up(both[0]) == stored(tmp_path / "run")["plan"] == 4


BLOCKED_WRITE = """
import os, sys, time
from components.node_agent.watcher.kernel import reclaiming
reclaiming.allow_interrupts()
os.mkfifo(path := sys.argv[1])
pipe = os.open(path, os.O_RDWR | os.O_NONBLOCK)
os.write(pipe, bytes(1 << 20))
{writes}
while reclaiming._writing:
    time.sleep(0.01)
print(os.read(pipe, 1 << 20).strip(bytes(1)))
"""
TOO_LONG = 'reclaiming.write(path, "late")'
IN_FORCE = """
reclaiming.WITHIN_S = float("inf")
for _ in range(3):
    reclaiming.write(path, "late", lambda: True)
"""


@pytest.mark.parametrize("writes", [TOO_LONG, IN_FORCE], ids=["too long", "in force"])
def test_a_write_that_blocks_is_given_up_and_never_lands(tmp_path, writes):
    command = [sys.executable, "-c", BLOCKED_WRITE.format(writes=writes), tmp_path / "memory.max"]
    assert subprocess.check_output(command, cwd=ROOT, text=True, timeout=120) == "b''\n"


def test_only_one_process_has_the_lock(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "LOCK_WITHIN_S", 0.01)
    first, second = SharedFiles(str(tmp_path)), SharedFiles(str(tmp_path))
    with first.locked(), pytest.raises(TimeoutError, match="stays locked"), second.locked():
        pass
    with second.locked() as state:
        assert state == empty_state()
    first.close()
    second.close()


def test_other_threads_get_short_turns_only_while_the_lock_is_held(tmp_path):
    usual_s, first, second = sys.getswitchinterval(), SharedFiles(f"{tmp_path}/a"), SharedFiles(f"{tmp_path}/b")
    with contextlib.ExitStack() as later, first.locked():
        assert sys.getswitchinterval() < usual_s / 10
        later.enter_context(second.locked())  # as by another thread, which ends after this one
    assert sys.getswitchinterval() == pytest.approx(usual_s, rel=0.01)
    first.close()
    second.close()


def test_no_garbage_is_collected_while_the_lock_is_held(tmp_path):
    with contextlib.closing(SharedFiles(str(tmp_path))) as shared, shared.locked():
        assert not gc.isenabled()
    assert gc.isenabled()


@pytest.fixture
def pools(tmp_path, monkeypatch):
    """The pools of an agent and of its watcher, with a plan in force. Neither waits for the other's lock."""
    monkeypatch.setattr(files, "LOCK_WITHIN_S", 0)
    agent = Pool(SharedFiles(f"{tmp_path}/run"), None)
    watcher = Pool(SharedFiles(f"{tmp_path}/run"), None)
    agent.install(plan_of({MEMORY: 100}, {}), 0)
    yield agent, watcher
    agent.close()
    watcher.close()


def test_the_agent_needs_no_lock_to_read_the_state_or_to_keep_its_plan(pools):
    agent, watcher = pools
    with watcher.locked() as state:
        watcher.store.save(state | {"changed_at": 7.0})
        assert agent.latest()["changed_at"] == 7.0
        agent.install(plan_of({MEMORY: 100}, {}), 0)


def test_a_reading_that_meets_a_write_is_not_believed(pools, monkeypatch):
    agent, watcher = pools
    pread = os.pread

    def read_before_a_write(*arguments):
        monkeypatch.setattr(os, "pread", pread)
        text = pread(*arguments)
        with watcher.locked() as state:
            watcher.store.save(state | {"changed_at": 7.0})
        return text

    monkeypatch.setattr(os, "pread", read_before_a_write)
    assert agent.latest()["changed_at"] == 7.0


def test_a_reading_restores_files_that_were_removed(pools, tmp_path):
    agent, _watcher = pools
    shutil.rmtree(tmp_path / "run")
    assert agent.latest()["plan"] == 1
    assert (tmp_path / "run" / "instant.json").exists()


def test_a_plan_is_encoded_before_the_lock_is_taken(tmp_path, monkeypatch):
    shared, plan, steps = SharedFiles(str(tmp_path)), plan_of({MEMORY: 100}, {}), []
    locked, dumps = shared.locked, json.dumps
    monkeypatch.setattr(shared, "locked", lambda: steps.append("lock") or locked())
    monkeypatch.setattr(json, "dumps", lambda one: steps.extend(["plan"] * (one is plan)) or dumps(one))
    Pool(shared, None).install(plan, 0)
    assert steps == ["plan", "lock"]
    shared.prepare_plan(plan_of({MEMORY: 1}, {}))
    with locked():
        assert shared.load_plan() == plan
        shared.save_plan(plan)
        assert shared.load_plan() == plan
    shared.close()


def test_the_watcher_imports_only_the_standard_library():
    program = "import sys; sys.path.append('.'); import components.node_agent.watcher.process; print(*sys.modules)"
    loaded = subprocess.check_output([sys.executable, "-I", "-S", "-c", program], cwd=ROOT, text=True).split()
    assert {name.partition(".")[0] for name in loaded} - sys.stdlib_module_names <= {
        "components",
        "schemas",
        "__main__",
    }


def test_a_write_below_the_cache_is_told_when_its_limit_is_in_force(tmp_path, monkeypatch):
    def write(_path, text, is_in_force):
        answers.append(is_in_force())
        file.write_text(f"{text}\n")
        answers.append(is_in_force())

    file, answers = tmp_path / "memory.max", []
    file.write_text(f"{128 << 20}\n")
    (tmp_path / "memory.current").write_text(f"{120 << 20}\n")
    monkeypatch.setattr("components.node_agent.watcher.kernel.reclaiming.write", write)
    cgroup = CgroupFiles({"version": 2, "cpu": [], "memory": [str(tmp_path)], "cpu_time": "", "period_us": 1})
    cgroup.set_limit(MEMORY, 64)
    cgroup.close()
    assert answers == [False, True]
