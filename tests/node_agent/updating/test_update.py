"""The update procedure on a simulated runtime: order, deadlines, intents, and what is said of the outcome."""

import itertools

import pytest

from components.node_agent.errors import RuntimeRefusedError, RuntimeTimeoutError
from components.node_agent.runtime import Container
from components.node_agent.updating.store import StoreError
from components.node_agent.updating.update import Updated, UpdateOrder, UpdateProcedure, judge, steps
from schemas.enums import Reason
from schemas.limits import Amount, Limits
from tests.fixtures.driver import Clock
from tests.fixtures.simulated import Fault, FaultyRuntime
from tests.fixtures.store import MemoryStore

FIRST = Limits(cpu_limit=500, memory_limit=256)


class App:
    """One container and the procedure that updates it, without an agent around it."""

    def __init__(self) -> None:
        self.clock = Clock(1000.0)
        self.runtime = FaultyRuntime(sleep=self.clock.sleep, clock=self.clock, epoch_ms=self.clock.epoch_ms)
        self.runtime.add("app", FIRST, usage=Amount(cpu=100, memory=100))
        self.store = MemoryStore()
        self.procedure = self.with_store(self.store)

    def with_store(self, store: MemoryStore) -> UpdateProcedure:
        return UpdateProcedure(self.runtime, store, itertools.count(1).__next__, margin_mib=32, clock=self.clock)

    def update(self, *, deadline_s: float = 10.0, **limits: int | str) -> Updated:
        target = Limits.model_validate(limits)
        return self.procedure.run(UpdateOrder("app", target, self.clock.seconds + deadline_s))

    @property
    def limits(self) -> Limits:
        return self.runtime.limits_of("app")


@pytest.fixture
def app() -> App:
    return App()


@pytest.mark.parametrize(
    ("fault", "reason", "partial", "left"),
    [
        (Fault.FAIL, Reason.RUNTIME_ERROR, False, FIRST),
        (Fault.LIE, Reason.VERIFY_FAILED, False, FIRST),
        (Fault.PARTIAL, Reason.PARTIAL, True, Limits(cpu_limit=500, memory_limit=512)),
        (Fault.HANG, Reason.RUNTIME_TIMEOUT, False, FIRST),
        (Fault.UNAVAILABLE, Reason.RUNTIME_ERROR, False, FIRST),
    ],
)
def test_the_kernel_decides_and_the_numbers_are_told(
    app: App, fault: Fault, reason: Reason, partial: bool, left: Limits
) -> None:
    app.runtime.fault("app", fault)
    result = app.update(cpu_limit=2000, memory_limit=512)
    assert (result.success, result.reason, result.partial) == (False, reason, partial)
    assert "cpu_limit 2000m desired, 500m in force" in result.message
    assert result.actual is not None
    assert result.actual.only({"cpu_limit", "memory_limit"}) == left == app.limits


def test_only_a_broken_connection_leaves_the_intent(app: App) -> None:
    for fault in (Fault.FAIL, Fault.LIE, Fault.PARTIAL, Fault.UNAVAILABLE):
        app.runtime.fault("app", fault)
        assert not app.update(cpu_limit=2000, memory_limit=512).broken
        assert list(app.store.pending()) == []
    app.runtime.fault("app", Fault.HANG)
    assert app.update(cpu_limit=2000, memory_limit=600).broken
    assert len(app.store.pending()) == 1


def test_the_intent_is_there_while_the_runtime_is_called(app: App) -> None:
    seen: list[int] = []

    class Watching(MemoryStore):
        def begin(self, container_id: str, origin: str) -> None:
            super().begin(container_id, origin)
            seen.append(app.runtime.updates)

    app.procedure = app.with_store(Watching())
    app.update(cpu_limit=2000)
    assert seen == [0]


def test_no_intent_no_write(app: App) -> None:
    class Full(MemoryStore):
        def begin(self, container_id: str, origin: str) -> None:
            raise StoreError("disk full")

    app.procedure = app.with_store(Full())
    result = app.update(cpu_limit=2000)
    assert (result.reason, app.limits, app.runtime.updates) == (Reason.STORAGE_ERROR, FIRST, 0)
    assert "disk full" in result.message


def test_a_slow_disk_does_not_make_a_late_write(app: App) -> None:
    class Slow(MemoryStore):
        def begin(self, container_id: str, origin: str) -> None:
            super().begin(container_id, origin)
            app.clock.sleep(20)

    store = Slow()
    app.procedure = app.with_store(store)
    result = app.update(cpu_limit=2000)
    assert (result.reason, app.limits) == (Reason.RUNTIME_TIMEOUT, FIRST)
    assert list(store.pending()) == []


def test_a_refusal_tells_what_is_in_force(app: App) -> None:
    result = app.update(memory_limit=110)
    assert result.reason is Reason.BELOW_USAGE
    assert result.actual is not None
    assert (result.actual.memory_limit, result.wrote) == (256, False)
    assert result.seq == 1


def test_memory_is_not_lowered_below_use_and_margin_but_to_it(app: App) -> None:
    assert app.update(memory_limit=131).reason is Reason.BELOW_USAGE
    assert app.update(memory_limit=132).success


def test_memory_may_be_raised_however_much_is_in_use(app: App) -> None:
    """A container at its limit is just the one that needs more."""
    app.runtime.set_usage("app", Amount(cpu=100, memory=256))
    assert app.update(memory_limit=270).success


@pytest.mark.parametrize("more", [Limits(cpu_limit=450), Limits(memory_limit=250), Limits(cpuset_cpus="0-1")])
def test_more_than_pod_or_slice_allow_is_refused(app: App, more: Limits) -> None:
    app.runtime.set_parents("app", Limits(cpu_limit=400, memory_limit=200, cpuset_cpus="0"))
    assert app.limits == Limits(cpu_limit=400, memory_limit=200), "what binds is in force"
    result = app.update(**more.model_dump(exclude_none=True))
    assert (result.reason, app.runtime.updates) == (Reason.PARENT_LIMIT, 0)


def test_the_last_stamp_is_newer_than_the_write(app: App) -> None:
    assert app.update(cpu_limit=2000).seq == 2


def test_same_values_do_not_call_even_when_in_use_above_them(app: App) -> None:
    app.runtime.set_usage("app", Amount(cpu=100, memory=250))
    result = app.update(memory_limit=256)
    assert (result.success, result.message) == (True, "app already has memory_limit 256Mi; nothing to do")
    assert app.runtime.updates == 0


def test_a_second_writer_of_the_same_container_is_turned_away(app: App) -> None:
    """A last net below the agent's own turns: by id, whatever name it was asked for under."""
    inner: list[Updated] = []

    class Again(MemoryStore):
        def begin(self, container_id: str, origin: str) -> None:
            inner.append(app.procedure.run(UpdateOrder(container_id, Limits(cpu_limit=900), 1e9)))

    app.procedure = app.with_store(Again())
    assert app.update(cpu_limit=2000).success
    assert inner[0].reason is Reason.OVERLOADED
    assert app.limits.cpu_limit == 2000


UNLIMITED = Limits()
RISE, FALL = Limits(cpu_limit=900, memory_limit=512), Limits(cpu_limit=100, memory_limit=128)


@pytest.mark.parametrize(
    ("changes", "present", "calls"),
    [
        (RISE, FIRST, [RISE]),
        (FALL, FIRST, [FALL]),
        (RISE, UNLIMITED, [RISE]),
        (
            Limits(cpu_limit=900, memory_limit=128),
            FIRST,
            [Limits(memory_limit=128), Limits(cpu_limit=900)],
        ),
        (
            Limits(cpu_limit=100, memory_limit=512, cpuset_cpus="0", cpu_shares=9),
            FIRST,
            [Limits(cpu_limit=100, cpuset_cpus="0", cpu_shares=9), Limits(memory_limit=512)],
        ),
        (
            Limits(cpu_limit=900, memory_limit=128),
            Limits(cpu_limit=500),
            [Limits(memory_limit=128), Limits(cpu_limit=900)],
        ),
        (Limits(cpu_shares=9, memory_limit=512), FIRST, [Limits(cpu_shares=9, memory_limit=512)]),
    ],
)
def test_one_call_or_two_with_the_fall_first(changes: Limits, present: Limits, calls: list[Limits]) -> None:
    assert steps(changes, present) == calls


DONE = Updated(container=Container("app", "id", state="running"), wrote=True)  # type: ignore[arg-type]  # unused


def test_a_key_that_was_in_force_before_makes_no_partial_success() -> None:
    """Memory was right all along; of what was to change, nothing did."""
    target = Limits(cpu_limit=900, memory_limit=256)
    result = judge(target, Limits(cpu_limit=900), RuntimeRefusedError("no"), DONE, FIRST)
    assert (result.partial, result.reason) == (False, Reason.RUNTIME_ERROR)


def test_a_partial_success_after_a_broken_connection_is_partial() -> None:
    target = Limits(cpu_limit=900, memory_limit=512)
    result = judge(target, target, RuntimeTimeoutError("?"), DONE, Limits(cpu_limit=500, memory_limit=512))
    assert (result.partial, result.reason) == (True, Reason.PARTIAL)


def test_rounding_of_the_kernel_is_no_failure() -> None:
    target = Limits(cpu_limit=903, memory_limit=513)
    result = judge(target, target, None, DONE, Limits(cpu_limit=910, memory_limit=513))
    assert result.success


@pytest.mark.parametrize(
    ("name", "present", "wanted"),
    [("memory_limit", 255, 256), ("memory_limit", 257, 256), ("cpu_limit", 995, 1000), ("cpu_shares", 1024, 1100)],
)
def test_the_smallest_step_is_written(app: App, name: str, present: int, wanted: int) -> None:
    app.runtime.add("app", FIRST.merged(Limits.model_validate({name: present})))
    assert app.update(**{name: wanted}).wrote
    assert app.limits.number(name) == wanted
    assert not app.update(**{name: wanted}).wrote


def test_a_small_step_that_the_runtime_refuses_has_failed(app: App) -> None:
    app.runtime.fault("app", Fault.FAIL)
    result = app.update(cpu_limit=503)
    assert (result.success, result.partial, result.reason) == (False, False, Reason.RUNTIME_ERROR)


@pytest.mark.parametrize(
    ("limits", "reason"),
    [
        ({"memory_limit": 64}, Reason.BELOW_USAGE),
        ({"memory_limit": 131}, Reason.BELOW_USAGE),
        ({"memory_limit": 132}, None),
        ({"memory_limit": 256}, None),
        ({"cpuset_cpus": "500"}, Reason.INFEASIBLE),
        ({"cpuset_cpus": "0"}, None),
    ],
)
def test_a_check_writes_nothing_and_ends_as_the_update_does(
    app: App, limits: dict[str, int | str], reason: Reason | None
) -> None:
    checked = app.procedure.check(UpdateOrder("app", Limits.model_validate(limits), 0))
    assert (checked.success, checked.reason, app.limits) == (reason is None, reason, FIRST)
    assert app.update(**limits).reason is reason


def test_a_limit_whose_bound_is_unreadable_stays_and_others_change(app):
    app.runtime.add("app", FIRST, labels={"piriscale.memory-max": "plenty"})
    assert app.update(memory_limit=512).reason is Reason.UNSUPPORTED
    assert app.update(cpu_limit=600, memory_limit=256).success
    assert app.limits == Limits(cpu_limit=600, memory_limit=256)
