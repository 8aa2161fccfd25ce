"""What the control law promises, over random nodes, loads and settings. A seed is one node."""

import math
import random

import pytest

from tests.integration.marks import both_ways

SEEDS = [0, 1, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(2, 24))]
CALM = 0.02


def log_uniform(rng, least, most):
    return math.exp(rng.uniform(math.log(least), math.log(most)))


def draw_settings(rng, **policy):
    """Each key is left out half of the time."""
    window = rng.randint(1, 10)
    drawn = {
        "factor": 1 + log_uniform(rng, 0.05, 99),
        "cpu_percent": rng.uniform(30, 100),
        "throttled_percent": rng.uniform(1, 100),
        "pressure_percent": rng.uniform(1, 100),
        "cooldown_s": rng.choice((0, 1, 86_400)),
        "undo": rng.random() < 0.5,
    }
    return {
        "policy": [{"workload": "app*", **{key: it for key, it in drawn.items() if rng.random() < 0.5}, **policy}],
        "node_agent": {"metrics_interval_s": rng.choice((1, log_uniform(rng, 0.2, 8)))},
        "monitoring": {"thresholds": [{"workload": "job"}], "window": window, "needed": window // 2 + 1},
    }


def populate(vehicle, rng, **fields):
    vehicle.add_job()
    services = {
        f"app-{number}": vehicle.serve(
            f"app-{number}",
            labels={"priority": str(rng.choice((20, 50, 100)))},
            load=CALM,
            cost_s=rng.uniform(0.002, 0.012),
            threads=rng.choice((1, 1, 2, 4, 8)),
            sample_s=rng.choice((0.1, 0.25, 1)),
            threshold_ms=rng.choice((150, 300)),
            seed=rng.random(),
            **fields,
        )
        for number in range(rng.randint(2, 3))
    }
    vehicle.wait(4)
    return services


def draw_loads(vehicle, services, rng, headroom):
    """Loads that fit the node with their headroom, and that each service's threads can carry."""
    each = (0.9 * vehicle.runtime.total.cpu - 200) / 1000 / len(services) / headroom
    return {name: max(0.25, rng.uniform(0.3, 1) * min(each, 0.7 * one.threads)) for name, one in services.items()}


def first_peak(vehicle, services, loads):
    """Until nobody has been late for some time. Then all are calm again."""
    for name, one in services.items():
        one.load = loads[name]
    vehicle.wait(5)
    vehicle.until(lambda: not any(one.late_s(vehicle.seconds - 10) for one in services.values()), 120)
    for one in services.values():
        one.load = CALM


@pytest.mark.thorough
@both_ways
@pytest.mark.parametrize("seed", SEEDS)
def test_under_any_settings_peaks_that_fit_are_late_once_and_the_limits_rest(queues, seed, instant):
    rng = random.Random(seed)
    vehicle = queues(rng.choice((2, 2, 4, 8, 16)), **draw_settings(rng))
    services = populate(vehicle, rng)
    loads = draw_loads(vehicle, services, rng, headroom=1.4)
    first_peak(vehicle, services, loads)
    vehicle.wait(25)
    since = vehicle.seconds
    for _ in range(8):
        for name, one in services.items():
            one.load = rng.choice((CALM, loads[name]))
        vehicle.wait(rng.uniform(2, 8))
        assert sum(map(vehicle.cpu, [*services, "job"])) <= 0.9 * vehicle.runtime.total.cpu
    for name, one in services.items():
        assert one.late_s(since) == 0, vehicle.history()
        plan = vehicle.plan(name)
        assert plan or (instant and vehicle.cpu(name) == 200), "only a service at its baseline has no demand"
        overbooked = plan and "do not fit together" in plan.message  # by the margin of a low cpu_percent
        assert overbooked or len(vehicle.actions(name, since)) <= 2, vehicle.history()
        # In samples of several seconds, these short peaks look like bursts.
        as_bursts = 3000 if vehicle.settings.node_agent.metrics_interval_s > 1 else 0
        as_load = 1.8e5 / vehicle.settings.policy[0].cpu_percent
        assert not plan or plan.peak_need <= max(as_load, as_bursts) * loads[name]


@pytest.mark.thorough
@pytest.mark.parametrize("seed", SEEDS)
def test_under_any_settings_a_raise_comes_back(queues, seed):
    rng = random.Random(-seed - 100)
    vehicle = queues(rng.choice((2, 4, 8)), **draw_settings(rng, restore_after_s=log_uniform(rng, 0.1, 5)))
    services = populate(vehicle, rng)
    first_peak(vehicle, services, draw_loads(vehicle, services, rng, headroom=1.4))
    assert all(vehicle.cpu(name) > 200 for name in services)
    vehicle.until(lambda: all(vehicle.cpu(name) == 200 for name in services), 300)


@pytest.mark.thorough
@pytest.mark.parametrize("seed", [SEEDS[0], *SEEDS[2:12]])
def test_under_random_arrivals_nobody_stays_late_and_the_limits_come_to_rest(queues, seed):
    rng = random.Random(seed)
    vehicle = queues(rng.choice((4, 8, 16)))
    services = populate(vehicle, rng, poisson=True)
    for name, load in draw_loads(vehicle, services, rng, headroom=2.5).items():
        services[name].load = load
    vehicle.wait(60)
    since = vehicle.seconds
    vehicle.wait(120)
    for name, one in services.items():
        assert one.late_s(since) <= 1, vehicle.history()
        assert len(vehicle.actions(name, since)) <= 3, vehicle.history()
