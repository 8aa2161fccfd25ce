"""A baseline changes through an event of the container's owner, and through nothing else."""

import sqlite3
from contextlib import closing

import pytest

from schemas.codec import Cleared
from schemas.enums import UpdateResult
from schemas.limits import Limits
from schemas.messages.resources import Reconcile, ResourceState
from tests.resource_manager.bench import NODE, ResourceManagerDriver, container, settings

AUTOMATIC, MANUAL, TEMPORARY = {"manual": False}, {"manual": True}, {"manual": False, "temporary": True}
CREATED = Limits(cpu_limit=2000, memory_limit=1024)


def cam(cpu=2000, created=CREATED, **other):
    return container("cam", cpu, created_with=created, **other)


def start(path=None, **rules):
    """`cam` is created after the first snapshot, so its baseline is certain."""
    bench = ResourceManagerDriver(path, settings(**rules))
    bench.info()
    bench.snapshot()
    bench.snapshot(cam())
    return bench


@pytest.fixture
def bench(tmp_path):
    with closing(start(tmp_path / "ledger")) as bench:
        yield bench


def cpu(bench):
    return (bench.state().baselines or {}).get("cpu_limit")


def scale(bench, purpose, millicores, action_id="a-1"):
    bench.purpose = purpose
    bench.scaled(action_id, cpu_limit=millicores)


def release(bench):
    bench.deliver(Cleared(ResourceState, {"node": NODE, "workload_id": "cam"}))


def test_a_new_container_has_its_limits_as_baselines(bench):
    assert {name: one.value for name, one in bench.state().baselines.items()} == CREATED.numbers
    assert not (cpu(bench).assumed or cpu(bench).manual)


def test_limits_that_are_found_at_the_first_start_are_only_assumed():
    with closing(ResourceManagerDriver()) as bench:
        bench.info()
        bench.snapshot(cam(3000))

        assert (cpu(bench).value, cpu(bench).assumed) == (3000, True)


def test_an_automatic_raise_drift_and_restarts_change_no_baseline(bench):
    before = cpu(bench)
    scale(bench, AUTOMATIC, 3000)
    bench.snapshot(cam(2500))
    bench.reconciled(bench.only(Reconcile), actual=Limits(cpu_limit=3000, memory_limit=1024))
    bench.snapshot(cam(2000, started_at=2))
    bench.reopen()

    assert cpu(bench) == before


def test_a_manual_action_sets_the_baseline_of_its_limits_once_it_is_in_force(bench):
    before = bench.state().baselines
    bench.purpose = MANUAL
    generation = bench.recorded(cpu_limit=2000).generation
    assert bench.state().baselines == before

    bench.report(generation=generation, actual=CREATED)

    assert (cpu(bench).value, cpu(bench).manual) == (2000, True)
    assert cpu(bench).revision > before["cpu_limit"].revision
    assert bench.state().baselines["memory_limit"] == before["memory_limit"]


def test_a_failed_manual_action_changes_no_baseline(bench):
    before = cpu(bench)
    bench.purpose = MANUAL
    generation = bench.recorded(cpu_limit=3000).generation
    half = {
        "result": UpdateResult.FAILED,
        "reason": "BELOW_USAGE",
        "actual": CREATED.merged(Limits(cpu_limit=3000)),
    }
    bench.report(generation=generation, **half)
    bench.advance(0.25)
    bench.reconciled(bench.only(Reconcile), actual=CREATED)

    assert (bench.state().desired, cpu(bench)) == (None, before)


def test_the_baseline_is_not_known_after_an_action_of_an_older_action_controller(bench):
    scale(bench, {}, 3000)

    assert cpu(bench) is None


def test_an_update_of_an_unmanaged_limit_is_the_new_baseline(bench):
    before = cpu(bench)
    bench.snapshot(cam(2500))
    assert cpu(bench).value == 2500 and cpu(bench).revision > before.revision

    bench.snapshot(cam(None))
    assert cpu(bench) is None


def test_an_update_that_is_first_seen_in_the_result_of_an_action_is_the_new_baseline(bench):
    bench.purpose = AUTOMATIC
    generation = bench.recorded(memory_limit=2048).generation
    bench.report(generation=generation, actual=Limits(cpu_limit=2500, memory_limit=2048))

    assert cpu(bench).value == 2500


@pytest.mark.parametrize("drift", ["enforce", "report"])
@pytest.mark.parametrize("started_at", [1, 2], ids=["while it runs", "while it is stopped"])
def test_an_increase_of_an_automatic_raise_is_the_baseline_and_so_is_the_next_update(drift, started_at):
    with closing(start(drift=drift)) as bench:
        scale(bench, AUTOMATIC, 3000)
        bench.snapshot(cam(3500, started_at=started_at))
        assert (cpu(bench).value, cpu(bench).manual, bench.state().desired) == (3500, None, None)

        bench.snapshot(cam(1000, started_at=started_at))
        assert (cpu(bench).value, bench.all(Reconcile)) == (1000, [])


def test_a_decrease_that_comes_with_an_increase_is_corrected_alone(bench):
    bench.purpose = AUTOMATIC
    bench.scaled(cpu_limit=3000, memory_limit=2048)
    bench.snapshot(cam(2500, memory=4096))

    assert bench.only(Reconcile).desired == Limits(cpu_limit=3000)
    assert (cpu(bench).value, bench.state().baselines["memory_limit"].value) == (2000, 4096)


@pytest.mark.parametrize(
    ("actions", "report"),
    [
        ([(MANUAL, 3000)], cam(3500)),
        ([(MANUAL, 2500), (AUTOMATIC, 3000)], cam(3500)),
        ([(AUTOMATIC, 1000)], cam(2000)),
        ([(AUTOMATIC, 3000)], cam(None)),
        ([(AUTOMATIC, 4000), (AUTOMATIC, 3000)], cam(4000, started_at=2)),
    ],
    ids=["manual", "raised from a manual limit", "end of a loan", "limit is lost", "start with an earlier raise"],
)
def test_other_increases_remain_drift(bench, actions, report):
    for number, (purpose, millicores) in enumerate(actions):
        scale(bench, purpose, millicores, f"a-{number}")
    before = cpu(bench)
    bench.reopen()
    bench.snapshot(report)

    assert (bench.only(Reconcile).desired.cpu_limit, cpu(bench)) == (actions[-1][1], before)


@pytest.mark.parametrize(
    ("present", "started_at", "baseline", "desired"),
    [(2000, 2, 1000, Limits(cpu_limit=1500)), (2000, 1, 2000, None), (1800, 2, 1800, None)],
    ids=["a start brings it back", "the owner sets it again", "the owner sets another while it is stopped"],
)
def test_the_created_limit_is_no_owners_increase_at_a_start(bench, present, started_at, baseline, desired):
    bench.snapshot(cam(1000))
    scale(bench, AUTOMATIC, 1500)
    bench.snapshot(cam(present, started_at=started_at))

    assert (cpu(bench).value, bench.state().desired) == (baseline, desired)


@pytest.mark.parametrize(("present", "baseline"), [(4000, 2000), (3500, 3500)])
def test_podmans_value_from_before_an_instant_decrease_is_not_the_owners(bench, present, baseline):
    scale(bench, AUTOMATIC, 4000)
    bench.snapshot(cam(3000, instant=Limits(cpu_limit=3000), instant_waits=True))
    bench.snapshot(cam(present))

    assert cpu(bench).value == baseline


@pytest.mark.parametrize(("present", "baseline"), [(4000, 2000), (3500, 3500)])
def test_systemds_value_from_before_an_instant_decrease_is_not_the_owners(bench, present, baseline):
    scale(bench, AUTOMATIC, 2500)
    for limit in (4000, 3000):
        bench.snapshot(cam(limit, instant=Limits(cpu_limit=limit), instant_waits=True))
    bench.snapshot(cam(present))

    assert cpu(bench).value == baseline


def test_a_ledger_of_version_9_takes_an_increase_as_the_baseline(bench):
    scale(bench, AUTOMATIC, 3000)
    bench.close()
    with closing(sqlite3.connect(bench.path)) as file:
        keys = "'$.highest_desired', '$.predates_ledger', '$.doubted_baselines'"
        file.executescript(f"UPDATE workloads SET body = json_remove(body, {keys}); PRAGMA user_version = 9")  # noqa: S608
    bench.reopen()
    bench.snapshot(cam(3000))
    assert (bench.state().desired.cpu_limit, cpu(bench).value) == (3000, 2000)

    bench.snapshot(cam(3500))
    assert (bench.state().desired, cpu(bench).value) == (None, 3500)


def test_adopted_drift_is_the_new_baseline():
    with closing(start(drift="adopt")) as bench:
        scale(bench, AUTOMATIC, 3000)
        bench.snapshot(cam(700))

        assert (cpu(bench).value, cpu(bench).manual) == (700, True)


@pytest.mark.parametrize(("purpose", "baseline"), [(AUTOMATIC, 3000), (MANUAL, 3000), (TEMPORARY, 2000)])
def test_a_release_makes_the_present_limit_the_baseline_unless_it_is_temporary(bench, purpose, baseline):
    scale(bench, purpose, 3000)
    release(bench)
    bench.snapshot(cam(3000))

    assert (bench.state().desired, cpu(bench).value, cpu(bench).manual) == (None, baseline, None)


def test_a_limit_stays_temporary_until_it_is_back_at_its_baseline(bench):
    scale(bench, TEMPORARY, 3000)
    scale(bench, AUTOMATIC, 3500, "a-2")
    assert cpu(bench).temporary

    scale(bench, AUTOMATIC, 2000, "a-3")
    assert not cpu(bench).temporary


@pytest.mark.parametrize("released", [False, True])
def test_a_container_that_is_recreated_with_the_raised_limit_has_a_new_baseline(bench, released):
    scale(bench, TEMPORARY, 3000)
    before = cpu(bench)
    if released:
        release(bench)
    bench.snapshot(cam(3000, CREATED.merged(Limits(cpu_limit=3000)), runtime_id="cam-id-2"))

    assert (cpu(bench).value, cpu(bench).temporary) == (3000, None)
    assert cpu(bench).revision > before.revision


@pytest.mark.parametrize(("manual", "baseline"), [(True, 1000), (False, 2000)])
def test_only_a_manual_baseline_passes_to_a_container_that_is_recreated_alike(bench, manual, baseline):
    if manual:
        scale(bench, MANUAL, 1000)
    else:
        bench.snapshot(cam(1000))
    scale(bench, AUTOMATIC, 3000, "a-2")
    bench.snapshot(cam(runtime_id="cam-id-2"))

    assert (bench.state().desired.cpu_limit, cpu(bench).value) == (3000, baseline)


def test_a_lost_ledger_takes_the_baselines_from_the_retained_state(bench):
    scale(bench, TEMPORARY, 3000)
    retained = bench.state()
    with closing(ResourceManagerDriver()) as rebuilt:
        rebuilt.info()
        rebuilt.snapshot(cam(3000))
        rebuilt.deliver(retained)

        assert cpu(rebuilt) == retained.baselines["cpu_limit"]


def test_a_ledger_of_version_4_knows_no_baseline_of_a_desired_limit_and_assumes_the_others(bench):
    scale(bench, TEMPORARY, 3000)
    bench.snapshot(cam(3000))
    bench.close()
    with closing(sqlite3.connect(bench.path)) as file:
        keys = "'$.baselines', '$.baseline_revision', '$.left_in_force'"
        file.executescript(f"UPDATE workloads SET body = json_remove(body, {keys}); PRAGMA user_version = 4")  # noqa: S608
    bench.reopen()
    bench.snapshot(cam(3000))

    assert (bench.state().desired.cpu_limit, cpu(bench)) == (3000, None)
    assert bench.state().baselines["memory_limit"].assumed
    release(bench)
    assert (cpu(bench).value, cpu(bench).assumed) == (3000, True)
