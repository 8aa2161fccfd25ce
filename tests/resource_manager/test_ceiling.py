"""The ceiling of a node is steady, and never above what ResourceManager would grant."""

from hypothesis import given
from hypothesis import strategies as st

from components.resource_manager.ceiling import UNUSED_S, Allowance
from schemas.limits import Amount, Limits
from tests.resource_manager.bench import container

NAV = container("nav", 3000)


def ceiling_beside(bench, cpu):
    bench.snapshot(NAV, NAV.model_copy(update={**UNLIMITED, "usage": Amount(cpu=cpu)}))
    return bench.capacity().ceiling.cpu


UNLIMITED = {"workload_id": "etcd", "runtime_id": "etcd", "actual": Limits(), "created_with": None}


def test_without_containers_that_lack_a_limit_it_is_all_that_can_be_granted(bench):
    bench.snapshot(NAV)
    assert bench.capacity().ceiling == bench.capacity().allocatable
    assert bench.capacity().unlimited_usage is None


def test_it_follows_only_large_changes_of_the_usage(bench):
    most = bench.capacity().allocatable.cpu
    seen = [most - ceiling_beside(bench, cpu) for cpu in (0, 200, 390, 10, 400, 1000, 20)]
    assert seen == [0, 400, 400, 400, 400, 1400, 1400]
    assert bench.capacity().unlimited_usage == Amount(cpu=20)
    bench.advance(UNUSED_S)
    assert ceiling_beside(bench, 20) == most - 40


def test_it_rises_at_once_when_the_container_is_gone(bench):
    ceiling_beside(bench, 1000)
    bench.snapshot(NAV)
    bench.snapshot(NAV)
    assert bench.capacity().ceiling == bench.capacity().allocatable


@given(st.lists(st.tuples(st.integers(0, 3000), st.integers(0, 200), st.frozensets(st.sampled_from("ab")))))
def test_the_allowance_always_covers_the_usage(reports):
    allowance, now = Allowance(), 0
    for usage, after_s, names in reports:
        now += after_s
        allowance = allowance.following(Amount(cpu=usage), names, Amount(cpu=2000), now)
        assert allowance.amount.cpu >= usage


def test_a_limit_above_a_node_that_has_shrunk_counts_as_none_although_its_report_is_the_same(bench):
    for _ in range(3):
        bench.snapshot(NAV)
    bench.info(cpu=2000)
    bench.snapshot(NAV)
    assert bench.capacity().unlimited == ("nav",)
