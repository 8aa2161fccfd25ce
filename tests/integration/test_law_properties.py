"""What the control law promises, over random nodes and loads. A seed is one node."""

import random
from contextlib import closing

import pytest

from tests.integration.queues import QueueVehicle

SEEDS = [0, 14, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(1, 30) if seed != 14)]


def populate(vehicle, rng, **fields):
    vehicle.add_job()
    return {
        f"app-{number}": vehicle.serve(
            f"app-{number}",
            labels={"priority": str(rng.choice((20, 50, 100)))},
            cost_s=rng.uniform(0.002, 0.012),
            threads=rng.choice((1, 1, 2, 4, 8)),
            sample_s=rng.choice((0.1, 0.25, 1)),
            threshold_ms=rng.choice((150, 300)),
            seed=rng.random(),
            **fields,
        )
        for number in range(rng.randint(2, 3))
    }


def draw_loads(vehicle, services, rng, headroom):
    """Loads that fit the node with their headroom, and that each service's threads can carry."""
    each = (0.9 * vehicle.runtime.total.cpu - 200) / 1000 / len(services) / headroom
    for one in services.values():
        one.load = rng.uniform(0.3, 1) * min(each, 0.7 * one.threads)


def drained(vehicle, services):
    """Whether there was no queue and no raise for 3 s. At its own limit a service may keep a short queue."""
    since = vehicle.seconds - 3
    for name, one in services.items():
        rose = any(action.cause.type == "PERF" for action in vehicle.actions(name, since))
        if rose or one.late_s(since) or (one.queued_at > since and vehicle.cpu(name) > 200):
            return False
    return True


@pytest.mark.parametrize("seed", SEEDS)
def test_needs_that_fit_are_met_with_little_more_and_come_to_rest(seed):
    rng = random.Random(seed)
    with closing(QueueVehicle(rng.choice((2, 2, 4, 8, 16)))) as vehicle:
        services = populate(vehicle, rng)
        peaks = {}
        for settle_s in (4, 7):
            draw_loads(vehicle, services, rng, headroom=1.4)
            vehicle.wait(settle_s)
            vehicle.until(lambda: drained(vehicle, services), 20)
            for name, one in services.items():
                peaks[name] = max(peaks.get(name, 0), 2000 * one.load)
                assert vehicle.cpu(name) <= max(200, peaks[name]), vehicle.history()
            vehicle.wait(8)
        since = vehicle.seconds
        vehicle.wait(120)
        for name, one in services.items():
            assert one.late_s(since - 8) == 0, vehicle.history()
            assert len(vehicle.actions(name, since)) <= 2, vehicle.history()


@pytest.mark.parametrize("seed", [SEEDS[0], *SEEDS[2:12]])
def test_under_random_arrivals_nobody_stays_late_and_the_limits_come_to_rest(seed):
    rng = random.Random(seed)
    with closing(QueueVehicle(rng.choice((4, 8, 16)))) as vehicle:
        services = populate(vehicle, rng, poisson=True)
        draw_loads(vehicle, services, rng, headroom=2.5)
        vehicle.wait(60)
        since = vehicle.seconds
        vehicle.wait(180)
        for name, one in services.items():
            assert one.late_s(since) <= 2, vehicle.history()
            # A service that nearly fits its baseline may be raised for the first time only after minutes.
            first = vehicle.actions(name)[:1]
            learnt_at = max([since, *(at + 60 for at, said in vehicle.said if said in first)])
            assert len(vehicle.actions(name, learnt_at)) <= 3, vehicle.history()
