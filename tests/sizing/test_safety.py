"""A recommendation holds the working set and the start, belongs to an image, and says what was not seen."""

import json
import sqlite3
from contextlib import closing

import pytest

from components.sizing.store import MIGRATIONS
from schemas.limits import Limits
from schemas.messages.labels import OwnPolicy
from schemas.messages.node import ContainerReport, NodeSnapshot
from tests.sizing.test_sizing import OWN, Observed

TIGHT = Limits(memory_limit=64)


def deploy(app, *names, image="one", stable=None, started_at=1, **facts):
    """Tell which containers run. Returns the workloads whose recommendation is deleted."""
    about = {"image_id": image, "started_at": started_at, "actual": OWN, "policy": OwnPolicy(name=stable)}
    reports = [ContainerReport(workload_id=name, runtime_id=f"{name}-{image}", **about, **facts) for name in names]
    snapshot = NodeSnapshot(node="hpc-1", boot_id=1, seq=1, trigger="CONTAINER", containers=reports)
    return [one.values["workload_id"] for one in app.sizing.identify(snapshot)]


def test_files_that_did_not_fit_give_at_least_until_they_were_seen_to_fit():
    app = Observed()
    told = app.run(10, memory=5, memory_working_set=63, memory_refaults=9000, limits=TIGHT)
    assert "at least 128 MiB: the files that it rereads did not fit in 64 MiB" in told.message
    told = app.run(10, memory=5, memory_working_set=150, memory_refaults=9000, memory_fill_percent=30)
    assert told.recommended.memory_limit == 196
    assert "at least" not in told.message


@pytest.mark.parametrize(("grows_for_s", "is_noted"), [(60, True), (20, False), (1, False)])
def test_a_working_set_is_in_doubt_until_it_has_levelled_off(grows_for_s, is_noted):
    app = Observed()
    for second in range(60):
        told = app.run(1, memory=5, memory_working_set=10 + round(120 * min(1, second / grows_for_s)))
    assert ("its working set still grows" in told.message) is is_noted


def test_refaults_without_a_working_set_are_no_need():
    assert Observed().run(10, memory=5, memory_refaults=9000, limits=TIGHT).recommended.memory_limit == 16


def test_a_recorder_that_once_reads_its_own_code_again_needs_no_cache():
    app = Observed()
    app.run(1, memory=5, memory_refaults=200, memory_fill_percent=100, limits=TIGHT)
    assert app.run(60, memory=5, memory_fill_percent=100, limits=TIGHT).recommended.memory_limit == 16


def test_a_full_cache_is_not_taken_away_where_the_kernel_counts_no_refaults():
    told = Observed().run(10, memory=5, memory_fill_percent=100, memory_limit_hits=0, cpu_throttled_ms=0)
    assert "cannot see whether it rereads files" in told.message
    assert told.recommended.memory_limit == OWN.memory_limit


def start(app, millicores, first_age_s=0, work_ms=0, **signs):
    for second, cpu in enumerate([*millicores, *[0] * 40], start=first_age_s + 1):
        work_ms += cpu
        told = app.run(1, cpu=cpu, age_ms=second * 1000, cpu_time_ms=work_ms, **(signs if cpu else {}))
    return told


def test_the_floor_of_a_start_that_was_not_seen_holds_until_one_is_seen():
    app = Observed()
    told = start(app, [], first_age_s=600, work_ms=1000)
    assert told.recommended.cpu_limit == 340
    assert "its start was not seen" in told.message
    told = start(app, [20])
    assert told.recommended.cpu_limit == 40
    assert "not seen" not in told.message


@pytest.mark.parametrize(("started_at", "cpu"), [(1, 140), (2, 400)], ids=["the same run", "another run"])
def test_the_work_between_two_observations_of_one_run_is_no_part_of_its_start(started_at, cpu):
    app = Observed()
    deploy(app, "app")
    assert app.run(40, cpu=0, age_ms=600_000, cpu_time_ms=100, runtime_id="app-one").recommended.cpu_limit == 140
    app.clock.sleep(60)
    deploy(app, "app", started_at=started_at)
    told = app.run(40, cpu=0, age_ms=700_000, cpu_time_ms=9000, runtime_id="app-one")
    assert told.recommended.cpu_limit == cpu


def test_a_start_needs_the_same_whether_or_not_a_limit_held_it_back():
    assert start(Observed(), [1000]).recommended.cpu_limit == 340
    held = start(Observed(), [50] * 20, cpu_throttled_percent=100, limits=Limits(cpu_limit=50))
    assert held.recommended.cpu_limit == 340


def test_a_steady_load_is_no_start():
    assert start(Observed(), [30] + [100] * 100).recommended.cpu_limit == 110


@pytest.mark.parametrize(
    ("mib_at", "leaks"),
    [
        (lambda s: 50 + s // 10, True),
        (lambda s: 50 + s // 10 + s % 7 * 20, True),
        (lambda s: 50 + s % 7 * 20, False),
        (lambda s: 50 + min(s, 100), False),
        (lambda s: 50 if s < 400 else 200, False),
    ],
    ids=["leak", "leak under a sawtooth", "sawtooth", "warm-up", "step"],
)
def test_only_steady_growth_is_called_a_leak(mib_at, leaks):
    app = Observed()
    for second in range(600):
        app.run(1, memory=mib_at(second))
    assert ("may leak" in app.run(20, runtime_id="restarted").message) is leaks


def test_another_image_begins_anew_whatever_is_still_reported_of_the_earlier_one():
    app = Observed()
    deploy(app, "app")
    app.run(60, memory=400)
    deploy(app, "app", image="two")
    app.run(1, memory=500, oom_kills=1, runtime_id="app-one")
    told = app.run(10)
    assert told.recommended.memory_limit == 68
    assert "too little data of this new image" in told.message


@pytest.mark.parametrize(
    ("between", "is_kept"), [(["two"], True), (["two", "three"], True), (["two", "three", "four"], False)]
)
def test_an_image_that_comes_back_has_what_was_learnt_of_it(tmp_path, between, is_kept):
    app = Observed(tmp_path / "sizing")
    deploy(app, "app")
    before = app.run(60, memory=400)
    for image in between:
        deploy(app, "app", image=image)
        app.run(2, memory=900, runtime_id=f"app-{image}")
    app.sizing.close()
    app = Observed(tmp_path / "sizing")
    deploy(app, "app", started_at=2)
    told = app.run(10)
    assert told.recommended.memory_limit == (520 if is_kept else 68)
    assert (told.observed_s > before.observed_s, "new image" not in told.message) == (is_kept, is_kept)
    assert app.sizing.run_peak("hpc-1", "app") < 400
    app.sizing.close()


def test_a_deployment_inherits_under_its_stable_name_and_replicas_keep_their_own(tmp_path):
    app = Observed(tmp_path / "sizing")
    deploy(app, "nav.1", stable="nav")
    app.run(60, memory=400, name="nav.1")
    app.sizing.close()
    app = Observed(tmp_path / "sizing")
    assert deploy(app, "nav.1", "nav.2", stable="nav") == []
    assert deploy(app, "nav.2", stable="nav") == ["nav.1"]
    told = app.run(5, name="nav.2")
    assert (told.workload_id, told.name, told.recommended.memory_limit) == ("nav.2", "nav", 520)
    app.sizing.close()


def test_the_peak_of_an_earlier_run_is_advice_but_not_of_this_run():
    app = Observed()
    deploy(app, "app")
    app.run(5, memory=195)
    deploy(app, "app", started_at=2)
    app.run(5, memory=3)
    assert (app.sizing.memory_peak("hpc-1", "app"), app.sizing.run_peak("hpc-1", "app")) == (195, 3)


def test_a_kill_by_the_pods_limit_does_not_double_the_members():
    told = Observed().run(1, memory=80, oom_kills=1, oom_cause="PARENT", oom_parent_limit=600)
    assert told.recommended.memory_limit == OWN.memory_limit, "and what it used is no reason for less"
    assert "its pod, unit or node ran out" in told.message


def test_a_file_of_version_1_keeps_every_value(tmp_path):
    window = {
        "memory": 90,
        "memory_exhausted": 64,
        "kills": 2,
        "cpu_held": 7,
        "cpu_cured": 800,
        "memory_cured": 256,
    }
    usage = {"observed_s": 7200.0, "cpu": {"78": 7200.0}, "held_s": 3.0, "windows": [window]}
    body = {"own": {"cpu_limit": 200}, "mode": "city", "modes": {"city": usage}, "starts": [100], "seen_s": 9.0}
    with closing(sqlite3.connect(tmp_path / "sizing", isolation_level=None)) as file:
        file.executescript(f"{MIGRATIONS[0]}; PRAGMA user_version = 1")
        file.execute("INSERT INTO records VALUES ('hpc-1', 'app', ?)", [json.dumps(body)])
        app = Observed(tmp_path / "sizing")
        deploy(app, "app")
        [told] = app.sizing.connected(app.clock.now())
        app.sizing.close()
        assert (told.observed_s, told.recommended) == (7200, Limits(cpu_limit=110, memory_limit=132))
        stored = json.loads(file.execute("SELECT body FROM records").fetchone()[0])
        assert stored == stored | body | {"image_id": "one"}
        assert file.execute("PRAGMA user_version").fetchone() == (len(MIGRATIONS),)


@pytest.mark.parametrize(
    "held",
    [
        {"cpu_pressure_percent": 80},
        {"memory_pressure_percent": 40},
        {"cpu_throttled_percent": 100, "limits": Limits(cpu_limit=140)},
    ],
    ids=["by other processes", "by memory", "as a lender"],
)
def test_use_that_was_held_back_is_no_reason_for_less(held):
    app = Observed()
    assert app.run(60, cpu=140, cpu_pressure_percent=3).recommended.cpu_limit < 200
    told = app.run(60, cpu=140, **held)
    assert told.recommended.cpu_limit == OWN.cpu_limit
    assert "its need for CPU was hidden" in told.message
    assert app.run(14_400, cpu=140, every_s=10).recommended.cpu_limit < 200, "it is under 1 % of the time now"


def test_a_hidden_need_is_no_reason_for_a_first_cpu_limit():
    assert Observed().run(60, cpu=140, cpu_pressure_percent=80, limits=Limits()).recommended.cpu_limit is None


def test_a_kill_is_told_with_the_limit_that_killed_and_not_with_the_raised_one():
    app, raised = Observed(), Limits(memory_limit=128)
    app.run(1, memory=60, limits=TIGHT)
    app.run(1, memory=0, oom_kills=1, limits=TIGHT)
    told = app.run(1, memory=30, memory_limit_hits=9, limits=raised)
    assert "at least 128 MiB: 1 OOM kill at 64 MiB" in told.message, "these hits are from before the raise"
    assert "peaked at 100 MiB, after 1 OOM kill at 64 MiB" in app.run(1, memory=100, limits=raised).message
    told = app.run(1, memory=127, memory_limit_hits=9, limits=raised)
    assert "at least 256 MiB: it ran out of memory at 128 MiB, after 1 OOM kill at 64 MiB" in told.message
    assert "2 OOM kills at up to 128 MiB" in app.run(1, memory=0, oom_kills=1, limits=raised).message


@pytest.mark.parametrize(
    ("limit", "throttled_ms", "processors", "advised"),
    [(900, 100, "0-7", 1000), (1600, 400, "0-7", 2000), (1600, 6400, "0-1", 2000), (1600, None, "0-1", 2000)],
    ids=["one thread", "two threads", "eight threads on two processors", "threads not known"],
)
def test_no_more_cpu_is_advised_than_threads_and_processors_can_use(limit, throttled_ms, processors, advised):
    held = {"cpu_throttled_percent": 100, "cpu_throttled_ms": throttled_ms}
    told = Observed().run(60, cpu=limit, limits=Limits(cpu_limit=limit, cpuset_cpus=processors), **held)
    assert told.recommended.cpu_limit == advised


def test_many_throttled_threads_are_still_advised_twice_their_limit():
    held = {"cpu_throttled_percent": 100, "cpu_throttled_ms": 7100}
    told = Observed().run(60, cpu=900, limits=Limits(cpu_limit=900, cpuset_cpus="0-7"), **held)
    assert 1800 <= told.recommended.cpu_limit < 2000


def test_the_bursts_of_one_thread_need_one_cpu_however_short_its_threshold_is():
    told = Observed(latency_ms=50).run(60, cpu=300, cpu_peak=1000, limits=Limits())
    assert told.recommended.cpu_limit == 1000


@pytest.mark.parametrize("used", [1130, 2190, 3100, 7190])
def test_a_steady_usage_just_above_whole_cpus_is_covered(used):
    told = Observed().run(60, cpu=used, limits=Limits(cpu_limit=9000))
    assert told.recommended.cpu_limit > used


@pytest.mark.parametrize("whole", [1000, 3000])
def test_threads_that_are_measured_too_high_still_need_one_cpu_each(whole):
    told = Observed().run(60, cpu=whole + 20, cpu_peak=whole + 150, limits=Limits(cpu_limit=4000))
    assert told.recommended.cpu_limit == whole


@pytest.mark.parametrize(
    ("shared", "kept", "words"),
    [([62], True, "try a larger --shm-size"), ([62, 90], False, "cannot see whether its 90 MiB of shared memory")],
    ids=["full", "larger than the default"],
)
def test_memory_is_not_lowered_while_dev_shm_may_be_full(shared, kept, words):
    app = Observed()
    for mib in shared:
        app.run(3, memory=mib + 8, memory_shared=mib)
    told = app.run(10, memory=8)
    assert (told.recommended.memory_limit == OWN.memory_limit, words in told.message) == (kept, True)


def test_memory_is_not_lowered_after_a_sigbus_until_a_run_has_lasted():
    app = Observed()
    app.run(10)
    died = ContainerReport(workload_id="app", running=False, exit_code=135)
    app.sizing.identify(NodeSnapshot(node="hpc-1", boot_id=1, seq=1, trigger="CONTAINER", containers=[died]))
    told = app.run(10, runtime_id="again")
    assert told.recommended.memory_limit == OWN.memory_limit
    assert "it died of SIGBUS" in told.message and "--shm-size" in told.message
    assert app.run(7 * 3600, runtime_id="again", every_s=30).recommended.memory_limit == 68


def test_a_kill_in_a_file_of_version_3_is_not_given_a_limit_that_was_not_stored(tmp_path):
    usage = {"windows": [{"memory": 60, "memory_exhausted": 128, "kills": 1}]}
    body = {"own": {"memory_limit": 64}, "modes": {"": usage}, "starts": [60]}
    with closing(sqlite3.connect(tmp_path / "sizing", isolation_level=None)) as file:
        file.executescript(f"{MIGRATIONS[0]}; PRAGMA user_version = 3")
        file.execute("INSERT INTO records VALUES ('hpc-1', 'app', ?)", [json.dumps(body)])
    app = Observed(tmp_path / "sizing")
    [told] = app.sizing.connected(app.clock.now())
    app.sizing.close()
    assert (told.recommended.memory_limit, "1 OOM kill at up to 128 MiB" in told.message) == (256, True)
