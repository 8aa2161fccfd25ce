"""Memory with `instant = false`, on a host so busy that an action takes half a second."""

import pytest

from schemas.messages.instant import InstantChange
from schemas.messages.scaling import ScalingAction
from tests.integration.test_instant import SmallNode

STEP_S = 0.025
ONE_RAISE = 3 * 64
"""Two services of 64 MiB leave room for one doubling."""


class BusyNode(SmallNode):
    update_s = 0.5

    def peak(self, name, mib, mib_s):
        """Whether the container survives. Unlike a whole MiB in each step, this can be slow."""
        used = self.needs[name].memory
        for _ in self.run(3600, STEP_S):
            assert sum(map(self.memory, self.needs)) <= self.runtime.total.memory
            used = min(mib, used + mib_s * STEP_S)
            if used > self.memory(name):
                return False
            self.need(name, memory=round(used))
            if used == mib:
                return True
        raise AssertionError


def busy_node(memory=1024, **labels):
    car = BusyNode(memory)
    car.serve("slow", instant="false", **labels)
    car.serve("fast")
    return car


def with_unused_raise(memory=ONE_RAISE, rests_at=20, **labels):
    car = busy_node(memory, **labels)
    assert car.peak("slow", 55, 20)
    assert car.memory("slow") == 128
    car.need("slow", memory=rests_at)
    return car


@pytest.mark.parametrize("mib_s", [5, 20, 50])
@pytest.mark.thorough
def test_a_peak_is_raised_in_time_and_only_by_actions(mib_s):
    car = busy_node()
    assert car.peak("slow", 140, mib_s)
    assert car.changes("slow", "memory_limit") == [128, 256]
    assert not car.all(InstantChange)


def test_a_peak_survives_an_earlier_action_that_is_still_under_way():
    car = busy_node()
    assert car.peak("slow", 32, 20)
    car.scale("slow", cpu_limit=150)
    assert car.peak("slow", 100, 20)


def test_a_single_allocation_far_below_the_limit_gets_no_raise():
    car = busy_node()
    car.need("slow", memory=22)
    car.wait(3)
    assert not car.all(ScalingAction)


def test_a_peak_gets_the_unused_raise_of_a_neighbour():
    car = busy_node(ONE_RAISE)
    assert car.peak("fast", 100, 200)
    car.need("fast", memory=10)
    car.wait(1)
    assert car.peak("slow", 100, 20)


@pytest.mark.parametrize("rests_at", [20, 55])
def test_an_unused_raise_is_out_of_the_way_before_a_neighbours_fast_peak(rests_at):
    car = with_unused_raise(rests_at=rests_at)
    car.wait(8)
    assert "a peak of fast could not wait for it" in car.all(ScalingAction)[-1].cause.message
    assert car.peak("fast", 100, 200)
    assert not car.all(InstantChange, "slow")


@pytest.mark.parametrize(("memory", "labels"), [(1024, {}), (ONE_RAISE, {"reclaim": "false"})])
def test_a_raise_stays_if_it_is_in_nobodys_way_or_its_owner_says_so(memory, labels):
    car = with_unused_raise(memory, **labels)
    car.wait(8)
    assert car.memory("slow") == 128


def test_a_raise_that_a_peak_has_used_stays_for_the_next_one():
    car = busy_node(ONE_RAISE)
    assert car.peak("slow", 100, 50)
    car.need("slow", memory=20)
    car.wait(8)
    assert car.peak("slow", 100, 200)


def test_a_raise_stays_while_its_workload_still_grows():
    car = busy_node(ONE_RAISE)
    assert car.peak("slow", 50, 20)
    assert car.peak("slow", 62, 2)
    assert car.changes("slow", "memory_limit") == [128]


def test_one_large_allocation_gets_one_step_and_not_the_maximum():
    car = busy_node()
    car.need("slow", memory=50)
    car.wait(3)
    assert car.changes("slow", "memory_limit") == [128]


def test_a_neighbour_that_grows_gets_an_unused_raise_without_that_wait():
    car = with_unused_raise(rests_at=20)
    car.wait(1)
    assert car.peak("fast", 90, 50)


def test_a_sawtooth_keeps_its_raise_instead_of_getting_it_again_and_again():
    car = busy_node(ONE_RAISE)
    for _ in range(15):
        assert car.peak("slow", 45, 50)
        car.need("slow", memory=20)
        car.wait(0.5)
    assert car.changes("slow", "memory_limit") == [128]
