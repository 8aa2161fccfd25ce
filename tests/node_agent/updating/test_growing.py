"""An update and the watcher change the same container while its memory grows, and the runtime is slow."""

import itertools
import threading

import pytest

from components.node_agent.updating.update import UpdateOrder, UpdateProcedure
from components.node_agent.watcher.plan import MEMORY, Member, Place, Plan
from schemas.limits import Amount, Limits
from tests.fixtures.driver import Clock
from tests.fixtures.instant import InlineWatcher
from tests.fixtures.simulated import FaultyRuntime
from tests.fixtures.store import MemoryStore

STEP_S, DEADLINE_S = 0.01, 10.0
CREATED = Limits(cpu_limit=500, memory_limit=64)
SIZE = {"cpu_limit": 2000, MEMORY: 4096}


class SlowRuntime(FaultyRuntime):
    """Like Podman 5.1 and later, it writes the memory limit from the start of the call at its end."""

    call_s = 1.0

    def update(self, container, changes):
        changes = self.limits_of("app").only([MEMORY]).merged(changes)
        self._sleep(self.call_s)
        super().update(container, changes)
        self._sleep(0)


class App:
    """A watched container. Its memory in MiB is `usage` of the seconds since its start."""

    def __init__(self, usage):
        self.clock, self.usage, self.killed = Clock(0.0), usage, False
        self.runtime = SlowRuntime(sleep=self.sleep, clock=self.clock, epoch_ms=self.clock.epoch_ms)
        container = self.runtime.add("app", CREATED, usage=Amount(memory=int(usage(0))))
        self.watcher = InlineWatcher(self.runtime, self.clock, self.sleep)
        member = Member(
            name="app",
            place=Place(version=2, cpu=[], memory=[], cpu_time="", period_us=100_000),
            limits=CREATED.numbers,
            parents={},
            counts_up_to={},
            most={MEMORY: SIZE[MEMORY]},
            least={},
            factor=2.0,
            started_at=0.0,
        )
        self.watcher.pool.install(Plan(ceiling=SIZE, grantable=SIZE, members={container.id: member}))
        self.watcher.pool.permit_until(3600)
        stamp, pool = itertools.count(1).__next__, self.watcher.pool
        self.procedure = UpdateProcedure(
            self.runtime, MemoryStore(), stamp, margin_mib=8, clock=self.clock, pool=pool
        )

    def sleep(self, seconds):
        for step in range(round(seconds / STEP_S) + 1):
            self.clock.sleep(STEP_S if step else 0)
            used = int(self.usage(self.clock.seconds))
            self.runtime.set_usage("app", Amount(memory=used))
            self.killed |= used > self.runtime.limits_of("app").memory_limit
            self.watcher.look()

    def update(self, **limits):
        """The result, and for how long the call was held back."""
        began = self.clock.seconds
        result = self.procedure.run(UpdateOrder("app", Limits(**limits), began + DEADLINE_S))
        return result, self.clock.seconds - began - self.runtime.call_s


@pytest.mark.parametrize("limits", [{"cpu_shares": 2048}, {"cpu_limit": 800}, {MEMORY: 64}, {MEMORY: 128}])
@pytest.mark.parametrize("mib_s", [100, 150, 250])
def test_a_call_does_not_write_a_memory_limit_that_a_peak_has_passed(limits, mib_s):
    app = App(lambda seconds: min(400, 10 + mib_s * seconds))
    app.sleep(0.6)
    result, _ = app.update(**limits)
    assert (app.killed, result.success, result.actual.memory_limit) == (False, True, 512)
    assert app.runtime.updates == 1


def test_the_slower_the_calls_are_the_slower_growth_is_waited_for():
    app = App(lambda seconds: min(70, max(50, 50 + 2 * (seconds - 10))))
    app.runtime.call_s = 6.0
    app.update(cpu_limit=600)
    app.sleep(6.5)
    result, _ = app.update(cpu_limit=800)
    assert (app.killed, result.success, result.actual.memory_limit) == (False, True, 128)


def test_a_new_plan_does_not_end_the_wait():
    app = App(lambda seconds: 10 + 20 * seconds)
    app.sleep(0.6)
    pool, files = app.watcher.pool, app.watcher.files
    waiter = threading.Thread(
        target=pool.await_steady_memory, args=(app.runtime.find("app"), CREATED), kwargs={"call_s": 0, "until": 1}
    )

    def save_slowly(plan, save=files.save_plan):
        waiter.start()
        waiter.join(0.1)
        save(plan)

    files.save_plan = save_slowly
    pool.install(files.load_plan() | {"grantable": CREATED.numbers})
    waiter.join()
    assert app.clock.seconds >= 1


def test_more_memory_does_not_wait():
    app = App(lambda seconds: 10 + 20 * seconds)
    app.sleep(0.6)
    result, waited_s = app.update(memory_limit=256)
    assert result.success
    assert waited_s == pytest.approx(0, abs=STEP_S)


def test_growth_without_an_end_holds_an_update_back_for_half_of_its_time():
    app = App(lambda seconds: 10 + 100 * seconds)
    app.sleep(0.6)
    result, waited_s = app.update(cpu_limit=800)
    assert result.success
    assert waited_s == pytest.approx(DEADLINE_S / 2, abs=0.1)


@pytest.mark.parametrize(
    "usage", [lambda _: 30, lambda seconds: 20 + 20 * (int(seconds * 10) % 2)], ids=["steady", "swinging"]
)
def test_memory_that_reaches_no_new_high_holds_nothing_back(usage):
    app = App(usage)
    app.sleep(2)
    assert app.update(cpu_limit=800)[1] == pytest.approx(0, abs=STEP_S)


def test_a_second_peak_is_seen_although_the_first_was_higher():
    app = App(lambda seconds: 50 if seconds < 1 else max(10, min(400, 100 * (seconds - 8))))
    app.sleep(8.3)
    result, _ = app.update(cpu_limit=800)
    assert (app.killed, result.success) == (False, True)
