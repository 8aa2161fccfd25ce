"""The tests' model of the CPU, against the kernel's rules and against measurements on an emulated board."""

from statistics import median

import pytest

from tests.fixtures.cpu import LOWEST_SHARES, Cpu, Group, held_per_period_us

SECONDS = 5
LEVERS = {
    "no job": {"load": 0},
    "weight 1": {},
    "a limit of 2": {"cpu_limit": 2000},
    "a limit of 1": {"cpu_limit": 1000},
    "two processors": {"cpuset": frozenset({0, 1})},
    "cpu.idle": {"idle": True},
    "cpu.idle and a limit of 2": {"idle": True, "cpu_limit": 2000},
}


def run(processors, *groups, step_us=5000):
    """Returns the CPUs that each has used."""
    cpu = Cpu(processors)
    for _ in range(SECONDS * 1_000_000 // step_us):
        cpu.run(groups, step_us)
    return [one.used_us / SECONDS / 1e6 for one in groups]


def busy(threads, **fields):
    return Group(**{"threads": threads, "load": 1000 * threads, "is_job": True} | fields)


def percent(time_us):
    return time_us / SECONDS / 1e4


@pytest.mark.parametrize(
    ("is_wide", "lever", "median_ms", "wait_percent", "job_cpus"),
    [
        (False, "no job", 22, 0, 0),
        (False, "weight 1", 239, 25, 5.5),
        (False, "a limit of 2", 23, 4, 2),
        (False, "a limit of 1", 24, 2, 1),
        (False, "two processors", 23, 0, 2),
        (False, "cpu.idle", 25, 4, 5),
        (True, "no job", 24, 4, 0),
        (True, "weight 1", 372, 19, 3.2),
        (True, "a limit of 2", 78, 15, 1.9),
        (True, "a limit of 1", 36, 12, 1),
        (True, "two processors", 81, 22, 1.7),
        (True, "cpu.idle", 111, 15, 1.8),
        (True, "cpu.idle and a limit of 2", 32, 11, 2),
    ],
)
def test_it_agrees_roughly_with_single_runs_on_eight_processors(is_wide, lever, median_ms, wait_percent, job_cpus):
    wide = [Group(threads=6, load=3400, frames_hz=30), Group(threads=16, load=1900, requests_hz=200)]
    services = wide if is_wide else [Group(threads=4, load=2600, frames_hz=30)]
    *_, job = run(8, *services, busy(8, shares=LOWEST_SHARES, **LEVERS[lever]))
    found_ms = median(services[0].latencies_ms)
    assert (found_ms > 100) == (median_ms > 100)
    assert median_ms / 3 < found_ms < median_ms * 1.5
    assert percent(services[0].pressure_us) == pytest.approx(wait_percent, abs=12)
    assert job == pytest.approx(job_cpus, abs=1.1 if lever == "cpu.idle" else 0.25)


@pytest.mark.parametrize(("processors", "threads"), [(1, 1), (2, 2), (8, 1)])
def test_the_lowest_weight_protects_on_few_processors_and_a_single_thread_on_many(processors, threads):
    service = Group(threads=threads, load=650 * threads, frames_hz=30)
    assert sum(run(processors, service, busy(8, shares=LOWEST_SHARES))) == pytest.approx(processors)
    assert median(service.latencies_ms) <= 25
    assert percent(service.pressure_us) < 1


@pytest.mark.parametrize("step_us", [5000, 10_000, 200_000])
def test_throttled_time_is_a_sum_over_processors_and_counts_as_pressure(step_us):
    group = busy(4, cpu_limit=1000)
    assert run(8, group, step_us=step_us) == pytest.approx([1])
    assert group.periods == group.throttled == 10 * SECONDS
    times = [percent(one) for one in (group.throttled_us, group.run_queue_us, group.pressure_us)]
    assert times == pytest.approx([300, 300, 75])


@pytest.mark.parametrize(("threads", "load", "limit"), [(1, 400, 200), (2, 1980, 1920), (2, 1500, 1600)])
def test_the_formula_for_coarse_models_gives_the_same_throttled_time(threads, load, limit):
    service = Group(threads=threads, load=load, cpu_limit=limit, queue_us=100_000 * (load > limit))
    run(8, service)
    assert service.throttled_us == pytest.approx(service.periods * held_per_period_us(load, limit))


def test_those_who_wait_for_a_processor_share_by_weight_and_are_not_throttled():
    heavy, light = busy(4, shares=3072, cpu_limit=1900), busy(1)
    assert run(2, heavy, light) == pytest.approx([1.5, 0.5])
    assert (percent(heavy.run_queue_us), percent(heavy.pressure_us)) == pytest.approx((250, 100))
    assert (percent(light.pressure_us), heavy.throttled_us) == pytest.approx((50, 0))


def test_a_cpuset_is_shared_by_its_members_while_other_processors_are_idle():
    both = frozenset({0, 1})
    assert run(8, busy(4, cpuset=both), busy(4, cpuset=both), busy(2)) == pytest.approx([1, 1, 2])


@pytest.mark.parametrize(("limit", "threads"), [(500, 2), (2000, 2), (2100, 3)])
def test_a_go_program_takes_its_threads_from_its_limit(limit, threads):
    service = Group(go=True, cpu_limit=limit, load=3200)
    assert run(8, service) == pytest.approx([limit / 1000])
    assert service.threads == threads
    assert service.latency_ms == pytest.approx(1000 * SECONDS * (1 - limit / 3200), abs=10)
