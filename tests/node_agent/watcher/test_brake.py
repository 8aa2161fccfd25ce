"""The brake's law, with the real watcher and pool on a model of the kernel."""

from collections import defaultdict

import pytest

from components.node_agent.scheduler.plan import CPU, MEMORY
from components.node_agent.scheduler.rules.brake import AWAY_S, BRAKE_AFTER_S, CALL_S
from components.node_agent.watcher.watcher import Watcher
from tests.fixtures.memory_high import MemoryHigh
from tests.node_agent.watcher.node import STEP_S, Node


class Braked(Node):
    def __init__(self, node_mib=8192, *, is_firm=True, **member):
        super().__init__(memory=node_mib)
        self.highs = defaultdict(MemoryHigh)
        self.highs["app"].is_firm = is_firm
        self.watcher = Watcher(self._pool(), self.times, lambda key, _member: self.highs[key])
        self.app, self.high = self.add("app", **member), self.highs["app"]
        self.run(1)

    def peak(self, mib, seconds, *, watched=True):
        """Grow by 8 GiB/s. Returns the usage and the limit at the end, or at the kill."""
        for _ in range(round(seconds / STEP_S)):
            self.app.used = self.high.charge(self.app.used, min(mib, self.app.used + 40), self.now)
            if self.app.used > self.app.limits[MEMORY]:
                break
            if watched:
                self.watcher.alarm(self.now)
                self.run(STEP_S)
            else:
                self.steps += 1
        return self.app.used, self.app.limits[MEMORY]

    def fill_with_cache(self):
        self.app.cache = self.app.limits[MEMORY] - self.app.used
        self.run(1)
        assert self.high.level is None

    def grow_into_cache(self, mib, mib_s, seconds):
        """Returns the usage and the limit at the end."""
        for _ in range(round(seconds / STEP_S)):
            self.app.used = self.high.charge(self.app.used, min(mib, self.app.used + mib_s * STEP_S), self.now)
            self.app.cache = max(0, min(self.app.cache, (self.high.level or 64) - self.app.used))
            self.watcher.alarm(self.now)
            self.run(STEP_S)
        return self.app.used, self.app.limits[MEMORY]

    def end_call(self):
        self.release("app")
        self.watcher.refresh()


@pytest.mark.parametrize(("limit", "level"), [(64, 56), (256, 224), (1024, 992), (4096, 3968)])
def test_it_stands_a_band_below_the_limit(limit, level):
    assert Braked(memory=limit).high.level == level


def test_a_peak_that_is_faster_than_the_readings_is_raised_and_woken():
    node = Braked(most={MEMORY: 1024})
    used, limit = node.peak(160, 0.05)
    assert used == 160 < node.high.level < limit


def test_a_peak_waits_for_a_late_watcher_and_that_time_is_counted():
    node = Braked()
    assert node.peak(160, 1, watched=False) == (60, 64)
    assert node.peak(160, 0.05) == (160, 256)
    assert node.watcher.measurements.braked_s["app"] == pytest.approx(1, abs=0.1)
    assert node.high.level is None, "at the maximum"


def test_on_a_full_node_the_whole_limit_can_be_used_at_once():
    node = Braked(node_mib=64)
    assert node.peak(64, 0.02) == (64, 64)
    assert node.high.level is None


def test_page_cache_passes_without_a_raise_or_a_thaw_and_the_brake_returns_when_there_is_room():
    node = Braked()
    node.app.cache, node.high.events = 42, 1  # the kernel has reclaimed it to below the brake
    node.peak(10, AWAY_S / 2)
    assert (node.high.level, node.high.thaws, node.reports) == (None, 0, [])
    node.app.cache = 51
    node.run(2 * AWAY_S)
    assert node.high.level is None
    node.app.cache = 0
    node.run(1)
    assert node.high.level == 56


def test_during_a_call_the_limit_stands_still_and_the_raise_follows_it():
    node = Braked()
    node.claim("app", cpu_limit=300)
    assert node.peak(160, 5) == (64, 64)
    node.end_call()
    assert node.peak(160, 0.05) == (160, 256)


@pytest.mark.parametrize("mib_s", [20, 100, 800])
def test_it_holds_for_a_call_although_page_cache_had_driven_it_away(mib_s):
    node = Braked()
    node.fill_with_cache()
    node.claim("app", cpu_limit=300)
    used, limit = node.grow_into_cache(100, mib_s, 4)
    assert 56 < used <= limit == 64
    node.end_call()
    assert node.grow_into_cache(100, mib_s, 3) == (100, 128)


def test_a_call_without_a_raise_leaves_the_page_cache_alone():
    node = Braked()
    node.fill_with_cache()
    node.claim("app", cpu_limit=300)
    node.watcher.refresh()
    assert node.grow_into_cache(20, 20, 1) == (20, 64)
    assert node.high.level is None


def test_a_usage_that_is_past_the_level_is_raised_during_a_call():
    """What is left of the band could not hold it."""
    node = Braked(node_mib=64)
    node.peak(60, 1)
    node.size = node.size | {MEMORY: 1024}
    node.install()
    node.run(0.3)
    node.claim("app", cpu_limit=300)
    assert node.grow_into_cache(100, 100, 1) == (100, 128)


def test_a_start_is_raised_during_a_call_and_does_not_see_it():
    node = Braked(started_at=Node().now)
    node.claim("app", cpu_limit=300)
    assert node.grow_into_cache(100, 100, 2) == (100, 128)
    assert node.high.level is None


@pytest.mark.parametrize("why", ["the owner has one", "the write fails"])
def test_a_raise_does_not_wait_for_a_brake_that_cannot_be_set(why):
    def set_level(level):
        if level and why == "the write fails":
            raise OSError
        return False

    node = Braked()
    node.fill_with_cache()
    node.high.set = set_level
    node.claim("app", cpu_limit=300)
    assert node.grow_into_cache(100, 100, 2) == (100, 128)


def test_a_call_that_hangs_does_not_hold_for_ever():
    node = Braked(memory=256)
    node.claim("app", cpu_limit=300)
    assert node.peak(400, CALL_S - 0.1)[1] == 256
    assert node.peak(400, 0.3)[0] == 400


def test_it_stands_below_the_lower_limit_that_a_call_writes():
    node = Braked(memory=256)
    node.claim("app", memory_limit=128)
    node.watcher.refresh()
    assert node.peak(200, 1)[0] < 128


def test_it_follows_a_donor_down():
    node = Braked(node_mib=576)
    node.add("donor", memory=512, least={MEMORY: 64})
    node.run(1)
    node.peak(160, 0.1)
    assert node.highs["donor"].level == node.limits(MEMORY)["donor"] - 32 < 480


@pytest.mark.parametrize("limit", [64, 120, 200, 1024])
def test_a_slow_peak_keeps_it_while_a_neighbour_has_unused_memory(limit):
    """The band of most limits is wider than the margin."""
    node = Braked(node_mib=limit + 512, memory=limit, most={MEMORY: 4 * limit})
    node.add("donor", memory=512, least={MEMORY: 64})
    node.run(1)
    for mib in range(limit // 2, limit + 100):
        node.peak(mib, 0.02)
        assert node.high.level, f"no brake at {mib} of {node.app.limits[MEMORY]} MiB"
    used, raised = node.peak(limit + 300, 0.3, watched=False)
    assert used <= raised


def beside_a_called_donor(node_mib=320, used=10):
    node = Braked(node_mib=node_mib)
    node.add("donor", memory=256, least={MEMORY: 64}).used = used
    node.run(1)
    node.claim("donor", cpu_shares=4096)
    return node


def test_it_holds_while_a_call_keeps_a_neighbour_from_giving():
    node = beside_a_called_donor()
    assert node.peak(160, 2) == (60, 64)
    node.release("donor")
    node.watcher.refresh()
    used, limit = node.peak(160, 0.2)
    assert used == 160 <= limit


def test_a_neighbours_call_holds_nobody_who_can_have_free_memory():
    assert beside_a_called_donor(node_mib=1024).peak(160, 0.05) == (160, 256)


def test_a_neighbours_call_holds_nobody_if_that_neighbour_uses_its_memory():
    node = beside_a_called_donor(used=244)
    node.peak(62, 0.05)
    assert node.high.level is None


def test_a_neighbours_call_that_hangs_does_not_hold_for_ever():
    node = beside_a_called_donor()
    node.peak(62, CALL_S - 0.1)
    assert node.high.level == 56
    node.peak(62, 0.3)
    assert node.high.level is None


def test_a_start_does_not_see_it():
    node = Braked(started_at=Node().now)
    assert node.high.level is None
    node.run(BRAKE_AFTER_S)
    assert node.high.level == 56


@pytest.mark.parametrize("most", [{}, {CPU: 1000}])
def test_it_ends_with_the_permit_and_wakes_the_sleeper(most):
    node = Braked()
    node.peak(64, 0.1, watched=False)
    node.members["app"] |= {"most": most, "least": {}}
    node.install()
    node.run(STEP_S)
    assert (node.high.level, node.high.thaws) == (None, 1)


def test_one_that_systemd_has_erased_comes_back():
    node = Braked(is_firm=False)
    node.high.level = None
    node.run(0.6)
    assert node.high.level == 56


@pytest.mark.parametrize(("is_firm", "rests_s"), [(True, 0.05), (False, 0.0135)])
def test_only_a_firm_brake_saves_the_fast_readings(is_firm, rests_s):
    node = Braked(is_firm=is_firm)
    node.run(1)
    node.watcher.look(now := node.watcher.due_at)
    assert node.watcher.due_at - now == pytest.approx(rests_s)


def test_a_watcher_that_cannot_raise_lets_go_and_goes_on_when_it_can():
    def refuse(_name, _value):
        raise OSError

    node = Braked()
    node.app.set_limit = refuse
    with pytest.raises(OSError):  # noqa: PT011 - the very error of `refuse`
        node.peak(160, 0.05)
    node.watcher.remove_brakes(node.now)
    assert (node.high.level, node.high.thaws) == (None, 1)

    del node.app.set_limit
    node.watcher.refresh()
    node.run(STEP_S)
    assert node.app.limits[MEMORY] > 64
