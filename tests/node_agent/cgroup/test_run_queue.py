"""CPU pressure without PSI: the time that a container's tasks wait for a processor."""

import pytest

from components.node_agent.watcher.kernel import runqueue
from components.node_agent.watcher.kernel.runqueue import TASKS_MAX, RunQueue
from tests.node_agent.cgroup.test_strain import told
from tests.node_agent.live import LiveAgent
from tests.node_agent.updater import wait_for


@pytest.fixture
def processors(monkeypatch):
    """Those on which the tasks may run."""
    allowed = {0}
    monkeypatch.setattr(runqueue.os, "sched_getaffinity", lambda _tid: allowed)
    return allowed


@pytest.fixture
def waited(tmp_path, processors):
    """Takes the time and how long each task has waited, both in seconds. Returns the total in seconds."""
    queue = RunQueue(str(tmp_path), str(tmp_path / "tasks"))
    written = {}

    def read(now, tasks):
        (tmp_path / "tasks").write_text("".join(f"{tid}\n" for tid in tasks))
        for tid, seconds in tasks.items():
            (tmp_path / str(tid)).mkdir(exist_ok=True)
            if seconds is not None and written.get(tid) != seconds:
                written[tid] = seconds
                (tmp_path / f"{tid}/schedstat").write_text(f"5 {round(seconds * 1e9)} 7\n")
        total = queue.waited_us(now)
        return total and total / 1e6

    return read


def test_waits_are_added_from_the_first_reading_on(waited):
    assert waited(1, {1: 50, 2: 9}) == 0
    assert waited(2, {1: 50.25, 2: 9.5}) == 0.75


def test_a_task_that_ends_takes_nothing_back_and_a_new_one_counts_whole(waited):
    waited(1, {1: 50, 2: 9})
    assert waited(2, {2: 9.25, 3: 0.25}) == 0.5


def test_many_tasks_cannot_wait_longer_than_time_passes(waited):
    waited(1, {1: 0, 2: 0, 3: 0})
    assert waited(2, {1: 0.9, 2: 0.9, 3: 0.9}) == 1


@pytest.mark.parametrize(
    ("waits", "count", "share"),
    [([0.1] * 6, 8, 0.1), ([0.1] * 6, 2, 0.3), ([0.6, *[0.001] * 5], 8, 0.6)],
    ids=["six workers", "six workers on two processors", "one worker and five timers"],
)
def test_waiting_is_a_mean_over_the_occupied_processors_as_with_psi(waited, processors, waits, count, share):
    processors.update(range(count))
    waited(1, dict.fromkeys(range(1, 7), 0))
    assert waited(2, dict(enumerate(waits, 1))) == pytest.approx(share, abs=0.01)


def test_a_list_of_threads_is_read_beyond_its_first_page():
    """Like a cgroup's list of threads, this file comes a page at a time."""
    assert len(runqueue.read_text("/proc/self/smaps")) > 3 * 4096


@pytest.mark.parametrize(("state", "totals"), [("R", [0, 1, 2, 2.5]), ("S", [0, 0, 0, 1])])
def test_a_starved_task_counts_as_waiting_before_it_gets_a_cpu_and_not_again_afterwards(tmp_path, state, totals):
    queue, found = RunQueue(str(tmp_path), str(tmp_path / "tasks")), []
    (tmp_path / "tasks").write_text("1\n")
    (tmp_path / "1").mkdir()
    (tmp_path / "1/stat").write_text(f"1 (a) S b) {state} 0\n")
    for now, counters in enumerate(["5 0 7", "5 0 7", "5 0 7", "9 2500000000 8"]):
        (tmp_path / "1/schedstat").write_text(counters)
        found.append(queue.waited_us(now, may_starve=True) / 1e6)
    assert found == totals


def test_a_kernel_that_does_not_count_gives_no_value(waited):
    assert waited(1, {1: None}) is None


def test_the_one_waiting_task_among_hundreds_is_found_and_kept_at_a_bounded_cost(waited, monkeypatch):
    reads, read_text = [], runqueue.read_text
    monkeypatch.setattr(runqueue, "read_text", lambda path: reads.append(path) or read_text(path))
    totals = [waited(now, dict.fromkeys(range(1, 200), 0) | {200: now / 2}) for now in range(12)]
    assert [totals[-1] - totals[-2], totals[-2] - totals[-3]] == [0.5, 0.5]
    assert len(reads) <= 12 * (TASKS_MAX + 1)


@pytest.mark.alone
def test_a_real_container_below_its_limit_waits_for_its_neighbours(private_podman, box, tmp_path):
    spin, together = ("sh", "-c", "while :; do :; done"), ["--cpuset-cpus", "0"]
    idle = box(options=together).name
    name = box(None, *spin, cpus=0.9, options=[*together, "--cpu-shares", "256"]).name
    box(None, *spin, options=together)
    live = LiveAgent(private_podman.url, tmp_path, metrics_interval_s=1)

    def waits():
        return [use for use in told(live, name) if (use.cpu_pressure_percent or 0) > 60]

    try:
        wait_for(lambda: any(use.cpu_throttled_percent == 0 for use in waits()), "it waits, unthrottled", 30)
    finally:
        live.stop()
    assert waits()[-1].limits.cpu_shares == pytest.approx(256, abs=32)
    assert told(live, idle)[-1].cpu_pressure_percent == 0
